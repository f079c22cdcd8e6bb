// SPDX-License-Identifier: Apache-2.0
// Small elements that many views share.
import { forSite } from './api';
import { Child, h, Props, VNode } from './dom';
import { capitalize, duration, labelOf, moment, withLocalTimes, withoutHint } from './format';
import { collectUnseenErrors, Query } from './query';
import { href, pageOf } from './route';
import { obstacle, state } from './state';
import { Labels } from './types';

/** Each tone has its own shape as well as its own colour. */
export type Tone = 'good' | 'warn' | 'bad' | 'busy' | 'off';

const ICONS: Record<string, string> = {
  overview: 'M2 10h3.5l2-5.5 4 11 2.5-5.5h4',
  vms: 'M2.5 4h15v10h-15zM7 17h6M10 14v3',
  nodes: 'M3 3.5h14v5H3zM3 11.5h14v5H3zM6 6h.1M6 14h.1',
  volumes: 'M4 5c0-3 12-3 12 0s-12 3-12 0v10c0 3 12 3 12 0V5M4 10c0 3 12 3 12 0',
  networks: 'M8 2.5h4v4H8zM2.5 13.5h4v4h-4zM13.5 13.5h4v4h-4zM10 6.5V10M4.5 13.5V10h11v3.5',
  backups: 'M2.5 3.5h15v4h-15zM4 7.5v9h12v-9M8 11h4',
  fleet: 'M2.5 17V8l4-3 4 3v9zM10.5 17h7v-6.5L14.5 8l-4 3',
  incidents: 'M10 3l7.5 13.5h-15zM10 8v4M10 14.2h.01',
  events: 'M7 5h10M7 10h10M7 15h10M3.5 5h.1M3.5 10h.1M3.5 15h.1',
  users: 'M10 3a3.2 3.2 0 1 0 .01 0zM3.5 17c0-6 13-6 13 0',
  settings: 'M3 6h7M14 6h3M3 14h3M10 14h7M12 4a2 2 0 1 0 .01 0zM8 12a2 2 0 1 0 .01 0z',
  add: 'M10 4v12M4 10h12',
  done: 'M4 10.5l4 4 8-9',
  terminal: 'M2.5 4h15v12h-15zM6 8l2.5 2L6 12M10.5 12.5H14',
  tasks: 'M3 5.5l1.5 1.5L7 4M3 13.5l1.5 1.5L7 12M10 6h7M10 14h7',
  help: 'M10 2.5a7.5 7.5 0 1 0 .01 0zM7.7 8a2.3 2.3 0 1 1 3.4 2c-.7.4-1.1.8-1.1 1.5M10 14.2h.01',
  search: 'M9 3.5a5.5 5.5 0 1 0 .01 0zM13 13l4 4',
  menu: 'M3 5h14M3 10h14M3 15h14',
  close: 'M5 5l10 10M15 5L5 15',
  other: 'M10 2.5l6.5 3.7v7.6L10 17.5l-6.5-3.7V6.2zM3.5 6.2L10 10l6.5-3.8M10 10v7.5',
};

export function icon(name: string): VNode {
  return h('svg.icon', { viewBox: '0 0 20 20', 'aria-hidden': 'true' }, h('path', { d: ICONS[name] ?? ICONS.other }));
}

let isOutdated = false;

/** Draws `view`. With `isOld`, it shows what was reported earlier, so none of its states is good. */
export function lastKnown<T>(isOld: boolean, view: () => T): T {
  const outer = isOutdated;
  isOutdated ||= isOld;
  try {
    return view();
  } finally {
    isOutdated = outer;
  }
}

/** Whether what is being drawn rests on current evidence. */
export function isEvident(): boolean {
  return !isOutdated && !obstacle();
}

/** A badge for what is not the cluster's state, such as a preview. */
export function plainBadge(tone: Tone, text: Child): VNode {
  return h('span.state', { class: tone }, text);
}

/** A good state needs current evidence. */
export function badge(tone: Tone, text: Child): VNode {
  return tone === 'good' && !isEvident() ? plainBadge('off', [text, ' (last known)']) : plainBadge(tone, text);
}

export function soft(...text: Child[]): VNode {
  return h('span.soft', {}, text);
}

export function link(kind: string, name: string | null | undefined): Child {
  return name && h('a', { href: pageOf(kind, name) }, name);
}

export function joined(items: Child[]): Child {
  return items.map((item, i) => [i > 0 && ', ', item]);
}

export function time(value: string): VNode {
  return h('time', { datetime: value, title: value }, moment(value));
}

export function ago(value: string | null): Child {
  if (!value) return soft('never');
  const ms = Date.now() - Date.parse(value);
  return h('time', { datetime: value, title: moment(value) }, ms < 60e3 ? 'just now' : `${duration(ms)} ago`);
}

export function button(label: Child, onclick: Props['onclick'], props: Props = {}): VNode {
  return h('button', { type: 'button', onclick, ...props }, label);
}

/** A button that changes the cluster, and is disabled while that is impossible. */
export function changeButton(label: string, onclick: Props['onclick'], props: Props = {}): VNode {
  return button(label, onclick, { key: label, ...props, ...obstacle() && { disabled: true, title: obstacle() } });
}

export function copyButton(text: string): VNode {
  return h('button.small', {
    type: 'button',
    onclick: (event: MouseEvent) => {
      const source = event.currentTarget as HTMLElement;
      return navigator.clipboard.writeText(text).then(() => source.classList.add('done'), () => {});
    },
  }, 'Copy');
}

export function meter(used: number, total: number, label: string, warnAbove = 0.9): VNode {
  const ratio = total > 0 ? Math.max(0, Math.min(1, used / total)) : 0;
  return h('span.meter', { role: 'img', 'aria-label': `${label}: ${Math.round(ratio * 100)}%` },
    h('span', { class: ratio > warnAbove && 'high', style: `width:${(ratio * 100).toFixed(1)}%` }));
}

export function labels(values: Labels | null | undefined): Child {
  const entries = Object.entries(values ?? {});
  return entries.length > 0 && entries.map(entry => h('span.chip', {}, labelOf(entry)));
}

export function labelText(values: Labels | null | undefined): string {
  return Object.entries(values ?? {}).map(entry => entry.join('=')).join(' ');
}

/** Omits rows without a value. */
export function facts(rows: [string, Child][]): VNode {
  return h('dl.facts', {}, rows.map(([name, value]) => (value || value === 0) && [h('dt', {}, name), h('dd', {}, value)]));
}

export function card(heading: string, aside: Child, ...content: Child[]): VNode {
  return h('section.card', {}, h('header', {}, h('h2', {}, heading), aside), content);
}

export function tile(address: string, label: string, value: string, detail: string, tone?: Tone | false): VNode {
  return h('a.tile', { href: address, class: tone }, soft(label), h('b', {}, value), h('span', {}, detail));
}

export function note(tone: Tone, ...content: Child[]): VNode {
  return h('div.note', { class: tone, role: tone === 'bad' && 'alert' }, content);
}

export function empty(...text: Child[]): VNode {
  return h('p.empty', {}, text);
}

export function loaded<T>({ data, error, isRefused }: Query<T>, view: (data: T) => Child): Child {
  if (data !== undefined) return [error && note('warn', withCode(`This may be outdated: ${error}`)), lastKnown(!!error, () => view(data))];
  return error ? note('warn', h('b', {}, isRefused ? 'No permission. ' : 'This could not be loaded. '), withCode(capitalize(error))) : empty('Loading…');
}

/** Draws `view`, below the errors of the queries that it has used without showing their errors. */
export function withUnseenErrors(view: () => Child): Child {
  const [content, errors] = collectUnseenErrors(view);
  return [errors.length > 0 && note('warn', h('b', {}, 'Some of this could not be loaded. '), withCode(capitalize(errors.join('; ')))), content];
}

export interface Heading { title: string; parent?: [string, string]; mark?: Child; lead?: Child; actions?: Child }

export function heading({ title, parent, mark, lead, actions }: Heading): VNode {
  return h('header.heading', {},
    h('div', {},
      parent && h('a.parent', { href: parent[1] }, parent[0]),
      h('div.line', {}, h('h1', {}, title), mark),
      lead && h('p.lead', {}, lead)),
    h('div.actions', {}, actions));
}

export function notFound(what: string): Child {
  if (Date.now() - state.changedAt < 3000) return empty('Loading…'); // a new object reaches the watch stream a moment later
  return [heading({ title: 'Not found' }), empty(`${what} does not exist. `, h('a', { href: href() }, 'Go to the overview'))];
}

export function linkBar(style: string, label: string, items: [address: string, text: string, isCurrent: boolean][]): VNode {
  return h(`nav.${style}`, { 'aria-label': label }, items.map(([address, text, isCurrent]) =>
    h('a', { href: address, 'aria-current': isCurrent && 'page', mount: isCurrent ? centre : undefined }, text)));
}

/** A narrow screen scrolls a bar of links. */
function centre(item: HTMLElement): void {
  item.parentElement?.scrollTo(item.offsetLeft - (innerWidth - item.offsetWidth) / 2, 0);
}

/** Each tab is [its segment of the address, its label]. */
export function tabs(base: string, current: string, items: ([string, string] | false)[]): VNode {
  return linkBar('tabs', 'Sections', items.flatMap(item => item ? [[item[0] ? `${base}/${item[0]}` : base, item[1], item[0] === current]] : []));
}

export function segmented<T>(label: string, options: [T, string][], current: T, choose: (value: T) => void): VNode {
  return h('div.segmented', { role: 'group', 'aria-label': label },
    options.map(([value, text]) => button(text, () => choose(value), { 'aria-pressed': String(value === current) })));
}

/** Server messages put commands in backticks. */
export function withCode(text: string): Child {
  return forSite(withoutHint(withLocalTimes(text))).split('`').map((part, i) => i % 2 ? h('code', {}, part) : part);
}
