// SPDX-License-Identifier: Apache-2.0
// Numbers, times and identifiers as the UI prints them.

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
const ACRONYMS = /\b(vm|vpn|cpu|vcpu|ha|dns|mac|vlan|ssh|url|id|ip|iops|smtp|starttls|tls|ca|http|sha256|totp|tpm|uuid|bios|rng|io|nic|ova|oidc|ldap|acme|gpg|hsm|pcr|usb|pci)(s?)\b/g;
const SPELLINGS: Record<string, string> = {
  'cloud init': 'cloud-init', cdrom: 'CD-ROM', qos: 'QoS', hyperv: 'Hyper-V', oauth2: 'OAuth 2', gib: 'GiB', cmdline: 'command line', sec: '(seconds)',
};
const RESPELLED = new RegExp(`\\b(${Object.keys(SPELLINGS).join('|')})\\b`, 'g');
const clockFormat = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium', hourCycle: 'h23' });
const dateFormat = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric' });
const yearFormat = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium' });

function rounded(value: number): number {
  return Number(value.toFixed(value < 10 ? 1 : 0));
}

export function bytes(value: number): string {
  let unit = 0;
  for (; value >= 1024 && unit < UNITS.length - 1; unit++) value /= 1024;
  return `${rounded(value)} ${UNITS[unit]}`;
}

/** Without rounding, in the syntax of resource files. */
export function exactBytes(value: number): string {
  let unit = 0;
  for (; value > 0 && value % 1024 === 0 && unit < 4; unit++) value /= 1024;
  return `${value}${UNITS[unit]}`;
}

/** Only the whole is 100%. */
export function percent(ratio: number | null | undefined): string {
  if (typeof ratio !== 'number') return '';
  return `${ratio > 0.99 && ratio < 1 ? Math.min(99.9, Number((ratio * 100).toFixed(1))) : rounded(ratio * 100)}%`;
}

export function duration(ms: number): string {
  if (ms < 1000) return `${rounded(ms)} ms`;
  if (ms < 60e3) return `${rounded(ms / 1000)} s`;
  if (ms < 3600e3) return `${Math.floor(ms / 60e3)} min`;
  return ms < 48 * 3600e3 ? `${Math.floor(ms / 3600e3)} h` : `${Math.floor(ms / 86400e3)} days`;
}

/** More exact than duration(), as in "1 min 58 s". */
export function span(ms: number): string {
  const sec = Math.round(ms / 1000), min = Math.floor(sec / 60), hours = Math.floor(min / 60);
  if (ms > 0 && ms < 1000) return `${Math.round(ms)} ms`;
  if (sec < 60) return `${(ms / 1000).toFixed(1)} s`;
  if (min < 60) return `${min} min ${sec % 60} s`;
  return hours < 48 ? `${hours} h ${min % 60} min` : `${Math.floor(hours / 24)} days ${hours % 24} h`;
}

/** The server has rounded `percentage` down to these digits. */
export function availabilityText(percentage: number): string {
  return percentage === 100 ? '100%' : `${percentage.toFixed(4)}%`;
}

export function latency(seconds: number): string {
  return seconds < 0.001 ? `${Number((seconds * 1000).toFixed(2))} ms` : duration(seconds * 1000);
}

export function age(time: string): string {
  const ms = Date.now() - Date.parse(time);
  return ms < 60e3 ? 'less than a minute' : duration(ms);
}

/** Local time, with the date unless it is today. */
export function moment(time: string | number): string {
  const then = new Date(time);
  if (isNaN(then.getTime())) return '';
  const now = new Date();
  if (then.toDateString() === now.toDateString()) return clockFormat.format(then);
  return `${(then.getFullYear() === now.getFullYear() ? dateFormat : yearFormat).format(then)}, ${clockFormat.format(then)}`;
}

/** The local date. */
export function date(time: string): string {
  return yearFormat.format(new Date(time));
}

/** Replaces the UTC timestamps in a message of the server. */
export function withLocalTimes(text: string): string {
  return text.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, time => moment(time));
}

/** The pages show what that command prints. */
export function withoutHint(text: string): string {
  return text.replace(/ \((see )?kedge status\)/g, '');
}

/** A refusal that only means "not yet", as a report of progress. */
export function progressText(message: string): string {
  return withLocalTimes(message).replace(/^document \d+: ([\w-]+ '[^']*': )?| \(job \w+\), so nothing has changed yet/g, '');
}

export function labelOf([name, value]: [string, unknown]): string {
  return value ? `${name}=${value}` : name;
}

export function count(n: number, noun: string): string {
  return `${n} ${noun}${n === 1 ? '' : 's'}`;
}

export function capitalize(text: string): string {
  return /^\w+:\//.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1);
}

/** "ssh-keys" becomes "SSH keys". */
export function words(identifier: string): string {
  return identifier.replace(/[-_]/g, ' ')
    .replace(ACRONYMS, (_, word: string, plural: string) => (word === 'vcpu' ? 'vCPU' : word.toUpperCase()) + plural)
    .replace(RESPELLED, word => SPELLINGS[word] ?? word);
}

export function title(identifier: string): string {
  const text = words(identifier);
  return text.startsWith('vCPU') ? text : capitalize(text);
}

export function sum<T>(items: T[], value: (item: T) => number): number {
  return items.reduce((total, item) => total + value(item), 0);
}

export function groupBy<T>(items: T[], key: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const group = groups.get(key(item));
    if (group) group.push(item);
    else groups.set(key(item), [item]);
  }
  return groups;
}
