// SPDX-License-Identifier: Apache-2.0
// Line charts of the metrics history, drawn as SVG.
import { rpc } from './api';
import { Child, h, VNode } from './dom';
import { bytes, duration, groupBy, moment, percent, title } from './format';
import { query } from './query';
import { History, Series } from './types';
import { card, empty, loaded, segmented } from './widgets';

const RANGES: [number, string][] = [[3600, '1 h'], [86400, '24 h'], [7 * 86400, '7 d'], [30 * 86400, '30 d'], [365 * 86400, '1 y']];
const PAIRS = /_(read|write|receive|transmit)$/;
const DIRECTIONS: Record<string, string> = { read: 'read', write: 'write', receive: 'in', transmit: 'out' };
const TITLES: Record<string, string> = { up: 'Availability', net: 'Network', 'vm memory': 'Memory, with QEMU' };
const FORMATS: Record<string, (value: number) => string> = {
  ratio: percent, bytes, bytes_per_second: value => `${bytes(value)}/s`, seconds: value => duration(value * 1000),
};
/** Keeps the noise of an idle series from filling its chart. */
const SCALES_MIN: Record<string, number> = { ratio: 0.1, bytes: 1024, bytes_per_second: 1024, seconds: 0.001 };

let range = 3600;
/** The position of the pointer from 0 to 1, shared by all charts. */
let pointer: number | undefined;

export function formatOf(unit: string): (value: number) => string {
  return FORMATS[unit] ?? (value => String(Number(value.toFixed(2))));
}

/** The next round number. */
export function scaleOf(peak: number, unit: string): number {
  const value = Math.max(peak, SCALES_MIN[unit] ?? 1);
  const binary = unit.startsWith('bytes');
  if (binary) return 2 ** Math.ceil(Math.log2(value));
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find(step => step * power >= value) ?? 10);
}

/** A missing sample interrupts the line. */
export function outlines(values: Series['values'], scale: number): { line: string; area: string } {
  let line = '', area = '', run: string[] = [];
  [...values, null].forEach((value, i) => {
    if (value !== null) {
      run.push(`${i} ${(100 - value / scale * 100).toFixed(1)}`);
    } else if (run.length > 0) {
      line += `M${run.join('L')}h0`;
      area += `M${i - run.length} 100L${run.join('L')}V100z`;
      run = [];
    }
  });
  return { line, area };
}

function chart(kind: string, name: string, series: Series[], history: History, marks: number[]): VNode {
  const unit = series[0]?.unit ?? '', last = Math.max(1, (series[0]?.values.length ?? 0) - 1);
  const format = formatOf(unit);
  const peak = Math.max(0, ...series.flatMap(s => s.values.map(value => value ?? 0))), scale = scaleOf(peak, unit);
  const at = pointer === undefined ? undefined : Math.round(pointer * last);
  const timeAt = (i: number): string => moment((history.start + i * history.step_sec) * 1000);
  const reading = ({ values }: Series): string => {
    const value = at === undefined ? values.slice(-3).filter(v => v !== null).pop() : values[at];
    return typeof value === 'number' ? format(value) : '–';
  };
  const rule = (style: string, x: number): Child => x >= 0 && x <= last && h(`line.${style}`, { x1: x, x2: x, y1: 0, y2: 100 });
  const heading = TITLES[`${kind} ${name}`] ?? TITLES[name] ?? title(name);
  return h('figure.chart', { key: name },
    h('figcaption', {}, h('b', {}, heading), series.map((s, i) =>
      h('span', { class: series.length > 1 && `legend series${i}` }, DIRECTIONS[PAIRS.exec(s.name)?.[1] ?? ''], ' ', reading(s)))),
    h('div.plot', {
      onpointermove: event => {
        const box = (event.currentTarget as Element).getBoundingClientRect();
        pointer = Math.min(1, Math.max(0, (event.clientX - box.left) / box.width));
      },
      onpointerleave: () => pointer = undefined,
    },
    h('svg', { viewBox: `0 0 ${last} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${heading}, peak ${format(peak)}` },
      h('path.grid', { d: `M0 0H${last}M0 50H${last}M0 100H${last}` }),
      series.map((s, i) => {
        const { line, area } = outlines(s.values, scale);
        return h('g', { class: `series${i}` }, h('path.area', { d: area }), h('path.line', { d: line }));
      }),
      marks.map(ms => rule('mark', (ms / 1000 - history.start) / history.step_sec)),
      at !== undefined && rule('pointer', at)),
    h('span.scale', {}, format(scale))),
    h('div.axis', {}, h('span', {}, timeAt(0)), h('span', {}, at === undefined ? 'now' : timeAt(at))));
}

/** `marks` are the times of failovers. */
export function charts(kind: string, name: string, marks: string[] = []): VNode {
  const seconds = range;
  const history = query(`history ${kind} ${name} ${seconds}`, seconds > 3600 ? 60e3 : 5000,
    () => rpc<History>('metrics.history', { kind, name, range_sec: seconds }));
  return card('Usage', segmented('Time range', RANGES, range, value => range = value), loaded(history, data => {
    const groups = groupBy(data.series.filter(s => s.values.some(value => value !== null)), s => s.name.replace(PAIRS, ''));
    if (groups.size === 0) return empty('No samples in this time range yet.');
    return h('div.charts', {}, [...groups].map(([group, series]) => chart(kind, group, series, data, marks.map(Date.parse))));
  }));
}
