// SPDX-License-Identifier: Apache-2.0
// The list of nodes, and the page of one.
import { actionButtons } from '../actions';
import { charts } from '../charts';
import { disksCard } from '../disks';
import { Child, h } from '../dom';
import { bytes, percent } from '../format';
import { alertsAbout, isOff, nodeState, stateBadge } from '../health';
import { removalProgress, removeButton, timingCard } from '../members';
import { capacityCard, failureCard } from '../placement';
import { cpuUsage } from '../query';
import { listOf, Page } from '../route';
import { isMember } from '../state';
import { table } from '../table';
import { taskButton } from '../tasks';
import { ClusterNode, Status } from '../types';
import { card, facts, heading, labels, link, meter, notFound, soft } from '../widgets';
import { eventsAbout } from './events';
import { journalCard } from './updates';
import { vmTable } from './vms';
import { volumeTable } from './volumes';

function usage(node: ClusterNode, total: number, free: number, label: string): Child {
  if (!total || isOff(node)) return soft('–');
  return h('span.usage', {}, meter(total - free, total, label), h('span', {}, `${bytes(free)} free`));
}

export function memoryUsage(node: ClusterNode): Child {
  return usage(node, node.memory_bytes, node.memory_free_bytes, 'Memory assigned');
}

export function diskUsage(node: ClusterNode): Child {
  return usage(node, node.disk_room_bytes, node.disk_free_bytes, 'Disk space used');
}

export function roleOf(node: ClusterNode): string {
  return node.leader ? 'leader' : node.role;
}

function nodeTable(status: Status): Child {
  const cpu = cpuUsage('nodes');
  return table({
    id: 'nodes', rows: status.nodes, key: node => node.name, empty: 'No nodes.',
    columns: [
      { title: 'Name', cell: node => link('node', node.name), value: node => node.name },
      { title: 'State', cell: node => stateBadge(nodeState(node, status)), value: node => node.state },
      { title: 'Role', cell: roleOf, value: roleOf, class: 'wide' },
      { title: 'VMs', cell: node => node.vms, value: node => node.vms, class: 'number' },
      { title: 'CPU', cell: node => !isOff(node) && percent(cpu.get(node.name)), value: node => cpu.get(node.name) ?? 0, class: 'number wide' },
      { title: 'Memory', cell: memoryUsage, value: node => node.memory_free_bytes },
      { title: 'Disk', cell: diskUsage, value: node => node.disk_free_bytes, class: 'wide' },
      { title: 'Address', cell: node => node.address, class: 'wide' },
      { title: 'Version', cell: node => node.agent_version, class: 'wide' },
    ],
  });
}

export function nodesPage(): Page {
  return {
    title: 'Nodes',
    view: status => [
      heading({ title: 'Nodes', lead: status.may_fail, actions: taskButton('add-node', { class: 'primary' }) }),
      h('section.card', {}, nodeTable(status)),
      !isMember() && capacityCard(),
      !isMember() && timingCard(),
    ],
  };
}

function details(node: ClusterNode): Child {
  if (isMember()) return facts([['Address', node.address], ['Role', roleOf(node)], ['Zone', node.zone], ['Labels', labels(node.labels)]]);
  return facts([
    ['Address', node.address], ['Role', roleOf(node)], ['Zone', node.zone], ['Labels', labels(node.labels)], ['CPUs', node.cpus || null],
    ['Memory', memoryUsage(node)], ['Disk', diskUsage(node)], ['Provisioned', bytes(node.disk_promised_bytes)],
    ['Acceleration', node.accel === 'tcg' ? 'none (emulated)' : node.accel.toUpperCase()], ['Version', node.agent_version],
    ['Problems', node.problems.length > 0 && node.problems.map(problem => h('div', {}, problem))],
  ]);
}

export function nodePage(name: string): Page {
  const journal = journalCard(name);
  return {
    title: name,
    view: status => {
      const node = status.nodes.find(candidate => candidate.name === name);
      if (!node) return notFound(`Node ${name}`);
      const volumes = status.volumes.filter(volume => volume.replicas.some(replica => replica.node === name));
      return [
        heading({
          title: name, parent: ['Nodes', listOf('node')], mark: stateBadge(nodeState(node, status)),
          actions: [node.state === 'down' && taskButton('replace-node', {}, { node: name }), actionButtons('node', [node]), removeButton(node)],
        }),
        alertsAbout('node', name, status),
        !isMember() && removalProgress(node),
        card('Details', null, h('div.spread', {}, details(node))),
        card('VMs', null, vmTable(`vms on ${name}`, status.vms.filter(vm => vm.node === name), status)),
        !isMember() && failureCard(name),
        !isMember() && !isOff(node) && node.role !== 'witness' && disksCard(name),
        !isMember() && charts('node', name),
        card('Volumes with a replica here', null, volumeTable('node volumes', volumes, status)),
        !isOff(node) && node.role !== 'witness' && journal(),
        card('Events', null, eventsAbout('node', name)),
      ];
    },
  };
}
