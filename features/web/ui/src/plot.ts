// SPDX-License-Identifier: Apache-2.0
// The frame of a chart, drawn as SVG: its scale, the grid, and the ticks of both axes.
import { Child, h, Props, VNode } from './dom';
import { bytes, latency, percent } from './format';
import { HistorySeries } from './types';

const HOUR_MS = 3600e3, DAY_MS = 24 * HOUR_MS;
const FORMATS: Record<string, (value: number) => string> = {
  ratio: percent, bytes, bytes_per_second: value => `${bytes(value)}/s`, seconds: latency,
};
/** Keeps the noise of an idle series from filling its chart. */
const SCALES_MIN: Record<string, number> = { ratio: 0.1, bytes: 1024, bytes_per_second: 1024, seconds: 0.001 };
const CLOCK: Intl.DateTimeFormatOptions = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' };
const DATE: Intl.DateTimeFormatOptions = { month: 'short', day: 'numeric' };

/** For a span of up to so long: how its ticks are labelled, and which local times have one. */
const TIME_TICKS: [spanMs: number, label: Intl.DateTimeFormatOptions, isTick: (time: Date) => boolean][] = [
  [HOUR_MS / 4, CLOCK, time => time.getMinutes() % 2 === 0],
  [2 * HOUR_MS, CLOCK, time => time.getMinutes() % 10 === 0],
  [8 * HOUR_MS, CLOCK, time => time.getMinutes() === 0],
  [16 * HOUR_MS, CLOCK, time => time.getMinutes() === 0 && time.getHours() % 2 === 0],
  [2 * DAY_MS, CLOCK, time => time.getMinutes() === 0 && time.getHours() % 4 === 0],
  [10 * DAY_MS, DATE, () => true],
  [45 * DAY_MS, DATE, time => time.getDate() % 7 === 1 && time.getDate() < 29],
  [120 * DAY_MS, DATE, time => time.getDate() === 1 || time.getDate() === 15],
  [Infinity, { month: 'short' }, time => time.getDate() === 1 && time.getMonth() % 2 === 0],
];

/** `at` is from 0 to 1. */
interface Tick { at: number; text: string }

export interface Frame {
  label: string;
  /** The shapes' x is from 0 to this, and their y from 100 up to 0. */
  width: number;
  scale: number;
  unit: string;
  ticks: Tick[];
  props?: Props;
}

export function formatOf(unit: string): (value: number) => string {
  return FORMATS[unit] ?? (value => String(Number(value.toFixed(value < 100 ? 2 : 0))));
}

/** The next round number. */
export function scaleOf(peak: number, unit: string): number {
  const value = Math.max(peak, SCALES_MIN[unit] ?? 1);
  if (unit.startsWith('bytes')) return 2 ** Math.ceil(Math.log2(value));
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 4, 8].find(step => step * power >= value) ?? 10);
}

/** A missing sample interrupts the line. */
export function outlines(values: HistorySeries['values'], scale: number): { line: string; area: string } {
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

export function timeTicks(fromMs: number, toMs: number): Tick[] {
  const span = toMs - fromMs, ticks: Tick[] = [], time = new Date(fromMs);
  const [, options, isTick] = TIME_TICKS.find(([limit]) => span <= limit) ?? [];
  const format = new Intl.DateTimeFormat(undefined, options);
  for (time.setHours(0, 0, 0, 0); time.getTime() <= toMs; options === CLOCK ? time.setTime(time.getTime() + 120e3) : time.setDate(time.getDate() + 1)) {
    if (time.getTime() >= fromMs && isTick?.(time)) ticks.push({ at: (time.getTime() - fromMs) / span, text: format.format(time) });
  }
  return ticks;
}

export function plot({ label, width, scale, unit, ticks, props }: Frame, ...shapes: Child[]): VNode {
  const leadingDigit = Number(scale.toExponential()[0]);
  const steps = unit === 'count' && scale <= 2 ? scale : unit === 'ratio' && scale === 1 || unit.startsWith('bytes') || leadingDigit > 1 ? 4 : 5;
  const levels = Array.from({ length: steps + 1 }, (_, i) => i / steps), format = formatOf(unit);
  return h('div.frame', {},
    h('div.levels', { 'aria-hidden': 'true' }, levels.map(level => h('span', { style: `bottom:${level * 100}%` }, level ? format(level * scale) : '0'))),
    h('div.plot', props, h('svg', { viewBox: `0 0 ${width} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
      h('path.grid', { d: levels.map(level => `M0 ${level * 100}H${width}`).join('') + ticks.map(({ at }) => `M${(at * width).toFixed(2)} 0V103`).join('') }),
      shapes)),
    h('div.ticks', { 'aria-hidden': 'true', class: ticks.length > 6 && 'many' }, ticks.map(({ at, text }) =>
      h('span', { style: `left:${(at * 100).toFixed(1)}%`, class: at > 0.95 && 'last' }, text))));
}
