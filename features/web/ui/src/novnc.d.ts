// SPDX-License-Identifier: Apache-2.0
// The part of noVNC that the UI uses. Debian 12 has version 1.3, and Debian 13 has 1.6.
export default class RFB {
  constructor(target: HTMLElement, channel: WebSocket);
  scaleViewport: boolean;
  background: string;
  addEventListener(event: 'connect' | 'disconnect', listener: () => void): void;
  /** Without `down`, presses and releases the key. */
  sendKey(keysym: number, code: string | null, down?: boolean): void;
  sendCtrlAltDel(): void;
  focus(): void;
  disconnect(): void;
}
