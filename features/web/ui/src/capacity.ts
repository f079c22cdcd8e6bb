// SPDX-License-Identifier: Apache-2.0
// CPU, memory and storage of nodes: what is used, what is reserved for VMs and volumes, and the total.
import { Child, h, VNode } from './dom';
import { bytes, count, percent, sum } from './format';
import { isOff } from './health';
import { query, read, top } from './query';
import { ClusterNode, Status } from './types';
import { soft } from './widgets';

export type Measure = 'CPU' | 'Memory' | 'Storage';
export const MEASURES: Measure[] = ['CPU', 'Memory', 'Storage'];

const HIGH = 0.9;

/** `used` is undefined until a node has reported it. */
interface Amounts { used?: number; reserved: number; total: number }

/** The status has only the default pool, and its total lacks a margin that its free space includes. It serves until the pools are known. */
function storageOf({ name, disk_room_bytes: room = 0, disk_free_bytes: free = 0, disk_promised_bytes: promised = 0 }: ClusterNode): Amounts {
  const all = query('pool.list', 5000, () => read('pool.list')).data?.pools ?? [], own = all.filter(pool => pool.node === name);
  if (own.every(pool => pool.size_bytes === null)) return { used: Math.max(0, room - free), reserved: promised, total: room };
  return { used: sum(own, pool => pool.used_bytes ?? 0), reserved: sum(own, pool => pool.reserved_bytes), total: sum(own, pool => pool.size_bytes ?? 0) };
}

function amountsOfNode(measure: Measure, node: ClusterNode, { vms }: Status): Amounts {
  const load = top('node')?.nodes.find(({ name }) => name === node.name);
  const { memory_bytes: memory = 0, memory_free_bytes: free = 0, cpus = 0 } = node;
  if (measure === 'Storage') return storageOf(node);
  if (measure === 'Memory') return { used: load?.memory_used_bytes ?? undefined, reserved: memory - free, total: memory };
  return { used: typeof load?.cpu === 'number' ? load.cpu * cpus : undefined, reserved: sum(vms, vm => vm.node === node.name ? vm.vcpus : 0), total: cpus };
}

/** Nodes that are off, and witnesses, have no capacity. */
export function amountsOf(measure: Measure, nodes: ClusterNode[], status: Status): Amounts {
  const all = nodes.filter(node => !isOff(node) && node.role !== 'witness').map(node => amountsOfNode(measure, node, status));
  return {
    used: all.some(({ used }) => used !== undefined) ? sum(all, ({ used }) => used ?? 0) : undefined,
    reserved: sum(all, ({ reserved }) => reserved), total: sum(all, ({ total }) => total),
  };
}

function amountText(measure: Measure, value: number | undefined, noun = 'CPU'): string {
  return value === undefined ? '–' : measure === 'CPU' ? count(Number(value.toFixed(1)), noun) : bytes(value);
}

function bar(measure: Measure, { used = 0, reserved, total }: Amounts): VNode {
  const width = (value: number): string => `width:${Math.min(100, value / total * 100).toFixed(1)}%`;
  const label = `${measure}: ${percent(used / total)} used, ${percent(reserved / total)} reserved`;
  return h('span.meter.double', { role: 'img', 'aria-label': label, title: label },
    h('span.reserved', { style: width(reserved) }), h('span', { class: used / total > HIGH && 'high', style: width(used) }));
}

/** In one line. */
export function usage(measure: Measure, node: ClusterNode, status: Status): Child {
  const amounts = amountsOf(measure, [node], status), { used, total } = amounts;
  if (!total) return soft('–');
  return h('span.usage', {}, bar(measure, amounts), h('span', {}, used === undefined ? '–' : percent(used / total), soft(` of ${amountText(measure, total)}`)));
}

/** `remarks` follow the figures. */
export function gauges(nodes: ClusterNode[], status: Status, remarks: Partial<Record<Measure, string>> = {}): Child {
  return h('div.gauges', {}, MEASURES.map(measure => {
    const amounts = amountsOf(measure, nodes, status), { used, reserved, total } = amounts;
    const figures: [string, string][] = [['Used', amountText(measure, used)], ['Reserved', amountText(measure, reserved, 'vCPU')], ['Total', amountText(measure, total)]];
    return total > 0 && h('section.card.gauge', { 'data-measure': measure },
      h('header', {}, h('h2', {}, measure), used !== undefined && h('b', {}, percent(used / total))),
      bar(measure, amounts),
      h('dl', {}, figures.map(([name, text]) => h('div', {}, h('dt', { class: name === 'Used' && (used ?? 0) / total > HIGH ? 'high' : name.toLowerCase() }, name), h('dd', {}, text)))),
      remarks[measure] && h('p.help', {}, remarks[measure]));
  }));
}
