// SPDX-License-Identifier: Apache-2.0
// The first page: health and remedies, then where each VM runs.
import { gauges, MEASURES, usage } from '../capacity';
import { checklist } from '../checklist';
import { Child, h, VNode } from '../dom';
import { bytes, count, groupBy, sum } from '../format';
import { alertList, byUrgency, clusterState, nodeState, silentGuests, stateBadge, vmState, volumeState } from '../health';
import { recentIncidents } from '../incidents';
import { projects } from '../query';
import { href, listOf, Page, pageOf } from '../route';
import { isMember, state } from '../state';
import { taskButton } from '../tasks';
import { ClusterNode, Status, Vm } from '../types';
import { card, facts, isEvident, link, loaded, soft, tile } from '../widgets';
import { earlierEventsNote, eventList } from './events';
import { roleOf, toleranceOf } from './nodes';
import { projectTable } from './projects';

/** With more VMs on a node, each is a square without a name. */
const NAMED_VMS_MAX = 16;

/** The reserve is an estimate: all the memory that the largest node offers to VMs. */
function freeMemory({ nodes, vms }: Status): string {
  const hosts = nodes.filter(node => node.state === 'up' && node.role !== 'witness');
  const budgets = hosts.map(node => (node.memory_free_bytes ?? 0) + sum(vms.filter(vm => vm.node === node.name), vm => vm.memory_bytes));
  const free = sum(hosts, node => node.memory_free_bytes ?? 0), reserve = hosts.length > 1 ? Math.min(free, Math.max(...budgets)) : 0;
  return `${bytes(free - reserve)} free for VMs${reserve ? `, and ${bytes(reserve)} for a failover` : ''}`;
}

function tiles(status: Status): VNode {
  const up = status.nodes.filter(node => node.state === 'up' || node.state === 'draining');
  const asleep = status.nodes.filter(node => node.state === 'asleep' || node.state === 'waking').length;
  const wanted = status.vms.filter(vm => vm.want === 'running');
  const running = wanted.filter(vm => vmState(vm, status)[0] === 'good');
  const healthy = status.volumes.filter(volume => volumeState(volume, status)[0] === 'good');
  const stopped = status.vms.length - wanted.length;
  const has = (code: string): boolean => status.alerts.some(alert => alert.code === code);
  return h('div.tiles.three', {},
    tile(listOf('node'), 'Nodes', `${up.length} of ${status.nodes.length}`, asleep ? `up, ${asleep} asleep` : 'up',
      up.length + asleep < status.nodes.length && 'warn'),
    tile(listOf('vm'), 'VMs', `${running.length} of ${wanted.length}`, stopped ? `running, ${stopped} stopped` : 'running',
      (has('vm-not-running') || has('vm-not-responding')) && 'bad'),
    tile(listOf('volume'), 'Volumes', `${healthy.length} of ${status.volumes.length}`, 'in sync', has('volume-degraded') && 'warn'));
}

function vmChips(vms: Vm[], status: Status): VNode {
  const isDense = vms.length > NAMED_VMS_MAX;
  return h('div.vms', { class: isDense && 'dense' }, byUrgency(vms, vm => vmState(vm, status)).map(vm => {
    const [tone, text] = vmState(vm, status), label = `${vm.name}: ${text}`;
    return h('a.state', { key: vm.name, class: tone === 'good' && !isEvident() ? 'off' : tone, href: pageOf('vm', vm.name), title: label, 'aria-label': label, tabindex: isDense && -1 },
      !isDense && vm.name);
  }));
}

function nodeCard(node: ClusterNode, vms: Vm[], status: Status): VNode {
  const current = nodeState(node, status);
  return h('section.card.node', { key: node.name, class: current[0], 'data-node': node.name },
    h('header', {}, h('h3', {}, link('node', node.name), ' ', soft(roleOf(node))), stateBadge(current)),
    !isMember() && node.role !== 'witness' && facts(MEASURES.map(measure => [measure, usage(measure, node, status)])),
    vms.length > 0 ? vmChips(vms, status) : h('div.vms', {}, soft(node.role === 'witness' ? 'Only votes' : 'No VMs')));
}

function lead(status: Status): string {
  if (!status.quorum) return `${status.node} cannot reach a majority of the voters. This is its last known state.`;
  const waiting = status.vms.filter(vm => vm.want === 'running' && vm.state !== 'running').length;
  const silent = silentGuests(status).length;
  const vms = waiting ? `${count(waiting, 'VM')} ${waiting === 1 ? 'is' : 'are'} not running yet.`
    : silent ? `${count(silent, 'guest')} ${silent === 1 ? 'has' : 'have'} not responded yet.`
    : status.alerts.length > 0 && status.vms.length > 0 ? 'All VMs that should run are running.' : '';
  return `${vms} ${toleranceOf(status)}`;
}

function view(status: Status): Child {
  const [tone, verdict] = clusterState(status);
  const byNode = groupBy(status.vms, vm => vm.node ?? '');
  const unplaced = byNode.get('')?.filter(vm => vm.want === 'running') ?? [];
  return [
    h('header.heading', {},
      h('div.verdict', { role: 'status' }, h('h1', {}, stateBadge([tone, verdict])), h('p.lead', {}, lead(status))),
      h('div.actions', {}, taskButton('create-vm'))),
    alertList(status.alerts, status),
    checklist(status),
    status.quorum && [tiles(status), !isMember() && gauges(status.nodes, status, { Memory: freeMemory(status), Storage: 'Each replica counts.' })],
    isMember() && card('Your projects', null, loaded(projects(), projectTable)),
    h('h2.hidden', {}, 'Nodes'),
    h('div.nodes', {}, status.nodes.map(node => nodeCard(node, byNode.get(node.name) ?? [], status))),
    unplaced.length > 0 && card('Waiting for a node', null, vmChips(unplaced, status)),
    h('div.columns.even', {},
      card('Recent events', h('a', { href: href('events') }, 'All events'), earlierEventsNote() || eventList(state.events, 8)),
      recentIncidents(8)),
  ];
}

export function overviewPage(): Page {
  return { title: '', view };
}
