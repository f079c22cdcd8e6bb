// SPDX-License-Identifier: Apache-2.0
// The part of xterm.js that the UI uses. Debian 12 has version 3.8, and Debian 13 has 5.3.
export class Terminal {
  constructor(options: Record<string, unknown>);
  /** Version 3. */
  on?(event: 'data', listener: (data: string) => void): void;
  /** Version 5. */
  onData?(listener: (data: string) => void): void;
  open(parent: HTMLElement): void;
  write(data: string): void;
  resize(columns: number, rows: number): void;
  reset(): void;
  focus(): void;
  dispose(): void;
}
