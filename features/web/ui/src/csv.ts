// SPDX-License-Identifier: Apache-2.0
// CSV as in RFC 4180, and downloads.
import { Child, h, VNode } from './dom';

export function download(name: string, ...parts: BlobPart[]): void {
  const url = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60e3);
}

/** Text that a spreadsheet would evaluate gets a leading apostrophe. */
export function csvField(value: string | number): string {
  return typeof value === 'number' ? String(value) : `"${value.replace(/^(?= *[=+\-@\t\r])/, '\'').replace(/"/g, '""')}"`;
}

export function csvLines(lines: string[][]): string {
  return lines.map(line => `${line.join(',')}\r\n`).join('');
}

/** What a cell shows, without its buttons, and with exact times. */
export function textOf(cell: Child): string {
  const collect = ({ selector, props, children, text }: VNode): string => {
    if (selector.startsWith('button')) return '';
    if (selector === 'time') return String(props.datetime);
    const inner = text + [...children.values()].map(collect).join('');
    return /^(div|small|span\.chip)/.test(selector) ? ` ${inner} ` : inner;
  };
  return collect(h('span', {}, cell)).replace(/ +/g, ' ').trim();
}
