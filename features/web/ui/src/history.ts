// SPDX-License-Identifier: Apache-2.0
// Charts of the metrics history: averages as lines, and the peaks above them as a band.
import { canWrite } from './actions';
import { amend, subjectOf } from './amend';
import { rpc } from './api';
import { Child, h, VNode } from './dom';
import { groupBy, sum, title } from './format';
import { formatOf, outlines, plot, scaleOf, timeTicks } from './plot';
import { query, resource } from './query';
import { kindNamed, state } from './state';
import { Doc, History, Series } from './types';
import { card, changeButton, empty, loaded, segmented, soft } from './widgets';

const RANGES: [number, string][] = [[3600, '1 h'], [86400, '24 h'], [7 * 86400, '7 d'], [30 * 86400, '30 d'], [365 * 86400, '1 y']];
/** Series that share a chart have the same name without this. */
const PART = /_(read|write|receive|transmit)$|^guest_/;
const PARTS: Record<string, string> = {
  disk_read: 'Read', disk_write: 'Write', net_receive: 'In', net_transmit: 'Out', guest_memory: 'In the guest', 'vm memory': 'On the node',
};
const TITLES: Record<string, string> = { up: 'Availability', net: 'Network', allocated: 'Written', disk_free: 'Free storage' };
/** For these, the lowest value is the one that matters. */
const FLOORS = ['up', 'disk_free', 'lease_margin', 'replicas_in_sync'];
const timeFormat = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });

let range = 3600;
/** The position of the pointer from 0 to 1, shared by all charts. */
let pointer: number | undefined;

function known(values: Series['values']): number[] {
  return values.filter((value): value is number => value !== null);
}

/** Hours that an earlier release has recorded have no peak. */
function peaksOf({ name, values, peaks }: Series): Series['values'] {
  return FLOORS.includes(name) ? values : values.map((value, i) => value === null ? null : Math.max(value, peaks?.[i] ?? 0));
}

/** The size of what a chart measures, which is its scale unless it is exceeded. */
function capacityOf(kind: string, name: string, group: string): number {
  const { vms, nodes, volumes } = state.status ?? {}, named = <T extends { name: string }>(all?: T[]): T | undefined => all?.find(one => one.name === name);
  if (group === 'memory') return (kind === 'vm' ? named(vms) : named(nodes))?.memory_bytes ?? 0;
  return (group === 'allocated' ? named(volumes)?.size : group === 'disk_free' ? named(nodes)?.disk_room_bytes : 0) ?? 0;
}

/** Of the whole range, or of the point `at`. */
function readings(kind: string, series: Series, i: number, at: number | undefined): VNode {
  const text = (value: number | null | undefined): Child => h('b', {}, typeof value === 'number' ? formatOf(series.unit)(value) : '–');
  const values = known(series.values), part = PARTS[`${kind} ${series.name}`] ?? PARTS[series.name], isFloor = FLOORS.includes(series.name);
  const items: [string, number | null | undefined][] = at === undefined
    ? [['average', sum(values, value => value) / values.length], isFloor ? ['lowest', Math.min(...values)] : ['peak', Math.max(...known(peaksOf(series)))]]
    : series.peaks && !isFloor ? [['average', series.values[at]], ['peak', peaksOf(series)[at]]] : [['', series.values[at]]];
  return h('li', { class: `series${i}` }, part && h('span.legend', {}, part), items.map(([name, value]) => h('span', {}, `${name} `, text(value))));
}

function chart(kind: string, group: string, series: Series[], history: History, capacity: number, marks: number[]): VNode {
  const unit = series[0]?.unit ?? '', width = Math.max(1, (series[0]?.values.length ?? 0) - 1);
  const heading = kind === 'vm' && series.every(one => one.name === 'memory') ? 'Memory with overhead' : TITLES[group] ?? title(group);
  const peak = Math.max(0, ...series.flatMap(one => known(peaksOf(one)))), scale = capacity && peak <= capacity ? capacity : scaleOf(peak, unit);
  const at = pointer === undefined ? undefined : Math.round(pointer * width);
  const timeAt = (i: number): number => (history.start + i * history.step_sec) * 1000;
  const rule = (style: string, x: number): Child => x >= 0 && x <= width && h(`line.${style}`, { x1: x, x2: x, y1: 0, y2: 100 });
  const follow = (event: PointerEvent): void => {
    const box = (event.currentTarget as Element).getBoundingClientRect();
    pointer = Math.min(1, Math.max(0, (event.clientX - box.left) / box.width));
  };
  const latest = known(series[0]?.values.slice(-3) ?? []).pop();
  return h('figure.chart', { key: group, 'data-chart': group },
    h('figcaption', {}, h('b', {}, heading), at !== undefined ? soft(timeFormat.format(timeAt(at)))
      : series.length === 1 && !series[0]?.peaks && latest !== undefined && soft(`now ${formatOf(unit)(latest)}`)),
    plot({
      label: `${heading}, peak ${formatOf(unit)(peak)}`, width, scale, unit, ticks: timeTicks(timeAt(0), timeAt(width)),
      props: { onpointermove: follow, onpointerdown: follow, onpointerleave: () => pointer = undefined },
    },
    series.map((one, i) => h('g', { class: `series${i}` },
      h('path.area', { d: outlines(peaksOf(one), scale).area, class: !!one.peaks && !FLOORS.includes(one.name) && 'peaks' }),
      h('path.line', { d: outlines(one.values, scale).line }))),
    marks.map(ms => rule('mark', (ms / 1000 - history.start) / history.step_sec)),
    at !== undefined && rule('pointer', at)),
    h('ul.readings', {}, series.map((one, i) => readings(kind, one, i, at))));
}

/** A guest reports its memory through a balloon device, which a VM has only with one of two settings. */
function balloonOffer(name: string): Child {
  const kind = kindNamed('vm'), vm = kind && resource(kind, name).data;
  if (!vm) return null;
  const subject = subjectOf(kind, vm), qos = (subject.spec.qos ?? {}) as Doc;
  if (qos['free-page-reporting'] || (vm.spec.scaling as Doc | undefined)?.['max-memory']) {
    return h('p.help', {}, 'The guest does not report its memory use. That takes a restart after the setting, and the virtio balloon driver.');
  }
  return h('p.help', {}, 'The memory is what QEMU occupies on the node. ', canWrite('vm') && changeButton('Measure in the guest', () => amend(subject, {
    title: `Measure the memory inside ${name}`, confirm: 'Add balloon device',
    text: () => h('p', {}, 'With a balloon device, the guest reports its memory use, and returns free memory to its node. Windows needs the virtio drivers.'),
    change: () => ({ qos: { ...qos, 'free-page-reporting': true } }),
  }), { class: 'small' }));
}

export function historyCard(kind: string, name: string, marks: string[]): VNode {
  const seconds = range;
  const history = query(`history ${kind} ${name} ${seconds}`, seconds > 3600 ? 60e3 : 5000,
    () => rpc<History>('metrics.history', { kind, name, range_sec: seconds }));
  return card('Usage', segmented('Time range', RANGES, range, value => range = value), loaded(history, data => {
    const measured = data.series.filter(one => known(one.values).length > 0), groups = groupBy(measured, one => one.name.replace(PART, ''));
    if (groups.size === 0) return empty('No samples in this time range yet.');
    return [
      h('div.charts', {}, [...groups].map(([group, series]) =>
        chart(kind, group, group === 'memory' ? series.reverse() : series, data, capacityOf(kind, name, group), marks.map(Date.parse)))),
      measured[0]?.peaks && h('p.help', {}, 'Lines are averages. The band above a line reaches up to the busiest minute.'),
      kind === 'vm' && groups.get('memory')?.length === 1 && data.series.some(one => one.name === 'guest_memory') && balloonOffer(name),
    ];
  }));
}
