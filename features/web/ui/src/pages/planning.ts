// SPDX-License-Identifier: Apache-2.0
// Forecasts, balancing, advice and usage.
import { canWrite } from '../actions';
import { rpc } from '../api';
import { ask } from '../dialog';
import { Child, h } from '../dom';
import { capitalize, count, percent } from '../format';
import { Frame, outlines, plot, scaleOf, timeTicks } from '../plot';
import { Query, query } from '../query';
import { Page, pageOf } from '../route';
import { invalidate, isMember, state } from '../state';
import { table } from '../table';
import { Advice, BalanceMove, BalanceNode, BalancePlan, CapacityForecast, MethodName, ResourceForecast, Results, UsageGroup, UsageReport } from '../types';
import { badge, card, changeButton, empty, facts, heading, link, loaded, note, segmented, soft } from '../widgets';

const TITLES: Record<string, string> = { cpu: 'CPUs in use', memory: 'Assigned memory', disk: 'Fullest disk' };

let monthsAgo = 0;
let label = '';

/** These reports read weeks of history, so events do not refresh them. */
function report<M extends MethodName>(method: M, parameters = {}): Query<Results[M]> {
  return query(method + JSON.stringify(parameters), 30e3, () => rpc(method, parameters), null);
}

function figure(title: string, remark: string, frame: Omit<Frame, 'label'>, ...shapes: Child[]): Child {
  return h('figure.chart', { key: title }, h('figcaption', {}, h('b', {}, title), soft(remark)), plot({ ...frame, label: `${title}: ${remark}` }, shapes));
}

function forecastChart({ start, step_sec }: CapacityForecast, { name, unit, limit, history, forecast }: ResourceForecast): Child {
  if (!forecast) return null;
  const scale = scaleOf(Math.max(limit ?? 0, ...[...forecast.high, ...history].map(value => value ?? 0)), unit);
  const y = (value: number): string => (100 - value / scale * 100).toFixed(1);
  const points = (values: (number | null)[]): string[] => values.flatMap((value, i) => value === null ? [] : `${history.length + i} ${y(value)}`);
  const width = history.length + forecast.expected.length - 1, hours = forecast.limit_in_hours;
  const remark = hours === null ? 'stays below its limit' : `reaches its limit in ${count(Math.round(hours / 24), 'day')}`;
  return figure(TITLES[name] ?? capitalize(name), remark,
    { width, scale, unit, ticks: timeTicks(start * 1000, (start + width * step_sec) * 1000) },
    h('path.line', { d: outlines(history, scale).line }),
    h('g.series1', {}, h('path.area', { d: `M${[...points(forecast.high), ...points(forecast.low).reverse()].join('L')}z` }),
      h('path.line', { d: `M${points(forecast.expected).join('L')}` })),
    limit !== null && h('path.mark', { d: `M0 ${y(limit)}H${width}` }));
}

function forecastCard(): Child {
  return card('Forecast', soft('with its range; the limit is dashed'), loaded(report('capacity.forecast'), data =>
    data.resources.some(resource => resource.forecast)
      ? h('div.charts', {}, data.resources.map(resource => forecastChart(data, resource)))
      : empty(`The history is too short for a forecast: it has ${data.resources[0]?.history_hours} of ${data.history_hours_min} hours.`)));
}

function adviceLink({ kind, name, finding }: Advice): Child {
  const isSize = kind === 'vm' && finding !== 'idle';
  return canWrite(kind) && h('a.button.small', { href: isSize ? pageOf(kind, name, 'hardware') : pageOf(kind, name) }, isSize ? 'Change hardware' : 'Open');
}

function nodeLoad({ name, load, overheating, spare, replicas, overloaded_because }: BalanceNode): [string, Child] {
  return [name, [percent(load), ' ', overheating && badge('warn', 'overheating'),
    overloaded_because && soft(`stays above the threshold: ${overloaded_because}`),
    spare && soft(`can be switched off once its VMs${replicas ? ' and replicas' : ''} have moved`)]];
}

function movesOf({ moves, replica_moves = [] }: BalancePlan): BalanceMove[] {
  return [...moves, ...replica_moves];
}

function balanceButton(balance?: BalancePlan): Child {
  if (!balance || balance.applying === undefined || !canWrite('vm') || (!balance.applying && movesOf(balance).length === 0)) return null;
  const cancel = balance.applying;
  return changeButton(cancel ? 'Stop moving' : 'Make these moves', () => ask({
    title: cancel ? 'Stop moving' : 'Make these moves', confirm: cancel ? 'Stop' : 'Move',
    body: () => h('p', {}, cancel ? 'A migration that has begun still finishes.'
      : 'Kedge moves one VM or replica at a time, until no move is left. The guests keep running.'),
    submit: () => rpc('balance.apply', { cancel }).then(invalidate),
  }), { class: 'small' });
}

function balanceCard(): Child {
  const result = query('balance.show', 10e3, () => rpc('balance.show'));
  return card('Balancing', balanceButton(result.data), loaded(result, balance => [
    h('div.spread', {}, facts([['Mode', `${balance.mode}, ${balance.strategy}`], ...balance.nodes.map(nodeLoad)])),
    balance.moving ? note('busy', `Moving ${balance.moving}.`) : balance.failure && note('warn', `Could not move ${balance.failure}.`),
    table({
      id: 'moves', rows: movesOf(balance), key: move => move.vm, empty: 'No move is recommended.',
      columns: [
        { title: 'VM', cell: move => link('vm', move.vm) }, { title: 'Move', cell: move => move.text, class: 'text' },
        { title: 'Reason', cell: move => move.reason, class: 'text' },
      ],
    })]));
}

function adviceCard(): Child {
  const result = report('advice.list'), unknown = result.data?.vms_with_short_history;
  return card('Advice', !!unknown && soft(`too little history for ${count(unknown, 'VM')}`), loaded(result, ({ advice }) => table({
    id: 'advice', rows: advice, key: row => `${row.kind} ${row.name}`, empty: 'No findings.',
    columns: [
      { title: 'Name', cell: row => row.kind === 'image' ? row.name : link(row.kind, row.name), value: row => row.name },
      { title: 'Finding', cell: row => row.finding, value: row => row.finding },
      { title: 'Reason', cell: row => [row.reason, h('small.detail', {}, h('code', {}, row.command))], class: 'text' }, { title: '', cell: adviceLink, class: 'number' },
    ],
  })));
}

const AMOUNTS = [['cost', 'Cost'], ['vcpu_hours', 'vCPU hours'], ['memory_gib_hours', 'Memory GiB hours'], ['disk_gib_hours', 'Disk GiB hours'],
  ['energy_kwh', 'Energy (kWh)']] as const;

function usageView({ currency, availability_target, days, groups }: UsageReport): Child {
  const amounts = AMOUNTS.filter(([key]) => key !== 'cost' || currency !== null)
    .filter(([key]) => key !== 'energy_kwh' || days.some(day => day.energy_kwh))
    .map(([key, title]) => ({ key, title: key === 'cost' && currency ? `Cost (${currency})` : title }));
  return [
    h('div.charts', {}, amounts.map(({ key, title }) => {
      const values = days.map(day => day[key] ?? 0), scale = scaleOf(Math.max(...values), 'count');
      const first = Date.parse(`${days[0]?.date}T00:00`), ticks = timeTicks(first, first + Math.max(3, days.length) * 86400e3);
      return figure(title, 'per day', { width: Math.max(3, days.length), scale, unit: 'count', ticks },
        h('path.bars', { d: values.map((value, i) => `M${i + 0.1} 100v${-value / scale * 100}h0.8V100z`).join('') }));
    })),
    table<UsageGroup>({
      id: 'usage', rows: groups, key: row => JSON.stringify(row.name), empty: 'No usage in this month.',
      columns: [
        { title: label || 'Project', cell: row => row.name ?? soft('other'), value: row => row.name ?? '' },
        ...amounts.map(({ key, title }) => ({ title, cell: (row: UsageGroup) => row[key]?.toFixed(2), value: (row: UsageGroup) => row[key] ?? 0 })),
        {
          title: `Availability (target ${availability_target}%)`,
          cell: row => row.availability !== null && badge(row.meets_target ? 'good' : 'warn', `${row.availability}%${row.meets_target ? '' : ', missed'}`),
        },
      ],
    }),
  ];
}

function usageCard(): Child {
  const now = new Date(), month = (ago: number): string => new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - ago)).toISOString().slice(0, 7);
  const names = [...new Set(state.status?.vms.flatMap(vm => Object.keys(vm.labels ?? {})))].sort();
  return card('Usage', [
    h('select', { 'aria-label': 'Group by', onchange: event => label = event.target.value },
      ['', ...names].map(name => h('option', { value: name, selected: name === label }, name ? `By label ${name}` : 'By project'))),
    segmented('Month', [2, 1, 0].map((ago): [number, string] => [ago, month(ago)]), monthsAgo, ago => monthsAgo = ago),
  ], loaded(report('usage.report', { month: month(monthsAgo), by: label ? `label:${label}` : 'project' }), usageView));
}

export function planningPage(): Page {
  return {
    title: 'Planning',
    view: () => [
      heading({ title: 'Planning' }), !isMember() && [forecastCard(), state.status?.quorum && balanceCard()], adviceCard(), usageCard(),
    ],
  };
}
