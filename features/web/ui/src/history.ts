// SPDX-License-Identifier: Apache-2.0
// Charts of the metrics history: averages as lines, and the peaks above them as a band.
import { canWrite } from './actions';
import { amend, subjectOf } from './amend';
import { rpc } from './api';
import { chartRange, rangeButtons, rangeForm, selectRange } from './chart-range';
import { Child, h, Props, VNode } from './dom';
import { groupBy, sum, title } from './format';
import { isSilent } from './health';
import { formatOf, outlines, plot, scaleOf, timeTicks } from './plot';
import { Query, query, resource } from './query';
import { kindNamed, state } from './state';
import { Doc, HistorySeries, MetricsHistory } from './types';
import { card, changeButton, empty, isEvident, lastKnown, loaded, soft } from './widgets';

/** Series that share a chart have the same name without this. */
const PART = /_(read|write|receive|transmit)$|^guest_|^(cpu|disk)_(?=wait|throttled)/;
const PARTS: Record<string, string> = {
  disk_read: 'Read', disk_write: 'Write', net_receive: 'In', net_transmit: 'Out', guest_memory: 'In the guest', 'vm memory': 'On the node',
  cpu_wait: 'For a CPU', disk_wait: 'For a disk', cpu_throttled: 'CPU limit', disk_throttled: 'Disk limit',
};
const TITLES: Record<string, string> = {
  up: 'Availability', net: 'Network', allocated: 'Written', disk_free: 'Free storage', wait: 'Waiting', replica_wait: 'Waiting for replicas',
};
/** These are stored only while they are notable. */
const WAITS = /_(wait|throttled)$/;
/** A VM's page has these charts of its volumes. */
const OF_DISKS = ['disk_latency', 'replica_wait'];
/** Of a chart's width. Less is a click. */
const DRAG_MIN = 0.03;
/** For these, the lowest value is the one that matters. */
const FLOORS = ['up', 'disk_free', 'lease_margin', 'replicas_in_sync'];
const timeFormat = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });

/** The position of the pointer from 0 to 1, shared by all charts. */
let pointer: number | undefined;
/** Where a drag began. */
let anchor: number | undefined;

function known(values: HistorySeries['values']): number[] {
  return values.filter((value): value is number => value !== null);
}

/** Hours that an earlier release has recorded have no peak. */
function peaksOf({ name, values, peaks }: HistorySeries): HistorySeries['values'] {
  return FLOORS.includes(name) ? values : values.map((value, i) => value === null ? null : Math.max(value, peaks?.[i] ?? 0));
}

/** The size of what a chart measures, which is its scale unless it is exceeded. */
function capacityOf(kind: string, name: string, group: string): number {
  const { vms, nodes, volumes } = state.status ?? {}, named = <T extends { name: string }>(all?: T[]): T | undefined => all?.find(one => one.name === name);
  if (group === 'memory') return (kind === 'vm' ? named(vms) : named(nodes))?.memory_bytes ?? 0;
  return (group === 'allocated' ? named(volumes)?.size : group === 'disk_free' ? named(nodes)?.disk_room_bytes : 0) ?? 0;
}

/** Of the whole range, or of the point `at`. */
function readings(kind: string, series: HistorySeries, i: number, at: number | undefined): VNode {
  const text = (value: number | null | undefined): Child => h('b', {}, typeof value === 'number' ? formatOf(series.unit)(value) : '–');
  const values = known(series.values), part = series.node ?? PARTS[`${kind} ${series.name}`] ?? PARTS[series.name], isFloor = FLOORS.includes(series.name);
  const items: [string, number | null | undefined][] = at === undefined
    ? [['average', sum(values, value => value) / values.length], isFloor ? ['lowest', Math.min(...values)] : ['peak', Math.max(...known(peaksOf(series)))]]
    : series.peaks && !isFloor ? [['average', series.values[at]], ['peak', peaksOf(series)[at]]] : [['', series.values[at]]];
  return h('li', { class: `series${i}` }, part && h('span.legend', {}, part), items.map(([name, value]) => h('span', {}, `${name} `, text(value))));
}

/** Pointing reads the values, and dragging zooms in. */
function gestures(width: number, timeAt: (i: number) => number): Props {
  const follow = (event: PointerEvent): number => {
    const box = (event.currentTarget as Element).getBoundingClientRect();
    return pointer = Math.min(1, Math.max(0, (event.clientX - box.left) / box.width));
  };
  return {
    onpointermove: follow,
    onpointerleave: () => pointer = anchor = undefined,
    onpointerdown: (event: PointerEvent) => {
      if (event.button !== 0) return;
      anchor = follow(event);
      (event.currentTarget as Element).setPointerCapture(event.pointerId);
    },
    onpointerup: (event: PointerEvent) => {
      const end = follow(event), from = Math.min(anchor ?? end, end), to = Math.max(anchor ?? end, end);
      anchor = undefined;
      if (to - from < DRAG_MIN) return;
      pointer = undefined;
      selectRange(timeAt(Math.floor(from * width)), timeAt(Math.ceil(to * width) + 1));
    },
  };
}

function chart(kind: string, group: string, series: HistorySeries[], history: MetricsHistory, capacity: number, marks: number[], disk = ''): VNode {
  const unit = series[0]?.unit ?? '', width = Math.max(1, (series[0]?.values.length ?? 0) - 1);
  const heading = kind === 'vm' && series.every(one => one.name === 'memory') ? 'Memory with overhead' : TITLES[group] ?? title(group);
  const peak = Math.max(0, ...series.flatMap(one => known(peaksOf(one)))), scale = capacity && peak <= capacity ? capacity : scaleOf(peak, unit);
  const at = pointer === undefined ? undefined : Math.round(pointer * width);
  const timeAt = (i: number): number => (history.start + i * history.step_sec) * 1000;
  const rule = (style: string, x: number): Child => x >= 0 && x <= width && h(`line.${style}`, { x1: x, x2: x, y1: 0, y2: 100 });
  const latest = chartRange().end || !isEvident() ? undefined : known(series[0]?.values.slice(-3) ?? []).pop();
  return h('figure.chart', { key: group, 'data-chart': group },
    h('figcaption', {}, h('b', {}, heading, disk && soft(` ${disk}`)), at !== undefined ? soft(timeFormat.format(timeAt(at)))
      : series.length === 1 && !series[0]?.peaks && latest !== undefined && soft(`now ${formatOf(unit)(latest)}`)),
    plot({
      label: `${heading}, peak ${formatOf(unit)(peak)}`, width, scale, unit, ticks: timeTicks(timeAt(0), timeAt(width)),
      props: gestures(width, timeAt),
    },
    series.map((one, i) => h('g', { class: `series${i}` },
      h('path.area', { d: outlines(peaksOf(one), scale).area, class: !!one.peaks && !FLOORS.includes(one.name) && 'peaks' }),
      h('path.line', { d: outlines(one.values, scale).line }))),
    marks.map(ms => rule('mark', (ms / 1000 - history.start) / history.step_sec)),
    at !== undefined && anchor !== undefined && h('path.selection', { d: `M${anchor * width} 0H${at}V100H${anchor * width}z` }),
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

function historyOf(kind: string, name: string): Query<MetricsHistory> {
  const range = chartRange();
  return query(`history ${kind} ${name} ${range.range_sec} ${range.end}`, range.range_sec > 3600 || range.end ? 60e3 : 5000,
    () => rpc('metrics.history', { kind, name, ...range }));
}

/** The series that have something to show. A missing wait is 0 where the object was measured. */
function measuredIn({ series }: MetricsHistory): HistorySeries[] {
  const filled = (one: HistorySeries): HistorySeries => ({ ...one, values: one.values.map((value, i) => value ?? (series[0]?.values[i] === null ? null : 0)) });
  return series.filter(one => known(one.values).some(value => value > 0 || !one.name.endsWith('_throttled')))
    .map(one => WAITS.test(one.name) ? filled(one) : one);
}

function diskCharts(vm: string, marks: number[]): Child {
  return state.status?.volumes.filter(volume => volume.vm === vm).map(({ name }) => {
    const { data } = historyOf('volume', name);
    return data && [...groupBy(measuredIn(data).filter(one => OF_DISKS.includes(one.name)), one => one.name)]
      .map(([group, series]) => chart('volume', group, series, data, 0, marks, name));
  });
}

export function historyCard(kind: string, name: string, marks: string[]): VNode {
  const isDead = kind === 'node' ? isSilent(name) : kind === 'vm' && !state.status?.vms.some(vm => vm.name === name && vm.state === 'running');
  return card('Usage', rangeButtons(), rangeForm(), lastKnown(isDead, () => loaded(historyOf(kind, name), data => {
    const measured = measuredIn(data).filter(one => kind !== 'vm' || one.name !== 'up'), groups = groupBy(measured, one => one.name.replace(PART, ''));
    if (groups.size === 0) return empty('No samples in this time range yet.');
    return [
      h('div.charts', {}, [...groups].map(([group, series]) =>
        chart(kind, group, group === 'memory' ? series.reverse() : series, data, capacityOf(kind, name, group), marks.map(Date.parse))),
      kind === 'vm' && diskCharts(name, marks.map(Date.parse))),
      h('p.help', {}, 'Drag across a chart to zoom in.', measured[0]?.peaks && ' Lines are averages. The band above a line reaches up to the busiest minute.'),
      kind === 'vm' && groups.get('memory')?.length === 1 && data.series.some(one => one.name === 'guest_memory') && balloonOffer(name),
    ];
  })));
}
