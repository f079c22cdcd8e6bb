// SPDX-License-Identifier: Apache-2.0
// The page of a node, with its tabs.
import { actionButtons } from '../actions';
import { gauges } from '../capacity';
import { charts } from '../charts';
import { disksCard } from '../disks';
import { Child, h } from '../dom';
import { drivesCard } from '../drives';
import { duration } from '../format';
import { hardwareOf, speedOf, typeOf } from '../hardware';
import { alertsAbout, isOff, nodeState, stateBadge } from '../health';
import { removalProgress, removeButton } from '../members';
import { failureCard, rehearsalCard } from '../placement';
import { poolsCard } from '../pools';
import { networks } from '../query';
import { listOf, Page, pageOf } from '../route';
import { selftestCard } from '../selftest';
import { hasRole, isMember } from '../state';
import { table } from '../table';
import { taskButton } from '../tasks';
import { ClusterNode, HostInterface, Status } from '../types';
import { unusedFilesCard } from '../unused-files';
import { badge, card, empty, facts, heading, joined, labels, lastKnown, link, loaded, note, notFound, soft, tabs } from '../widgets';
import { eventsAbout } from './events';
import { roleOf } from './nodes';
import { journalCard } from './updates';
import { vmTable } from './vms';
import { volumeTable } from './volumes';

const EVENTS_SHOWN = 100;

function uptime(seconds: number): string {
  return seconds < 2 * 86400 && seconds >= 3600 ? `${Math.floor(seconds / 3600)} h ${Math.floor(seconds / 60) % 60} min` : duration(seconds * 1000);
}

function details(node: ClusterNode): Child {
  const common: [string, Child][] = [['Address', node.address], ['Role', roleOf(node)], ['Zone', node.zone], ['Labels', labels(node.labels)]];
  if (isMember()) return facts(common);
  const machine = isOff(node) || node.role === 'witness' ? undefined : hardwareOf(node.name).data;
  return facts([
    ...common, ['Uptime', machine && uptime(machine.uptime_sec)], ['Machine', [machine?.vendor, machine?.product].filter(Boolean).join(' ')],
    ['CPU', machine?.cpu_model ? `${machine.cpus} × ${machine.cpu_model}` : node.cpus || null],
    ['Acceleration', node.accel === 'tcg' ? 'none (emulated)' : node.accel?.toUpperCase()],
    ['System', machine?.system], ['Kernel', machine?.kernel], ['Version', node.agent_version],
    ['Takeover wait', node.role !== 'witness' && !!node.takeover_wait_ms && `${(node.takeover_wait_ms / 1000).toFixed(1)} s`],
    ['Problems', !!node.problems?.length && node.problems.map(problem => h('div', {}, problem))],
  ]);
}

function summary(node: ClusterNode, status: Status): Child {
  if (isMember()) return card('Details', null, details(node));
  return [
    gauges([node], status),
    h('div.columns.reversed', {}, h('div', {}, card('Details', null, details(node)), card('Recent events', null, eventsAbout('node', node.name, 5))),
      charts('node', node.name)),
  ];
}

/** Each bond and bridge is followed by its members. */
function nested(all: HostInterface[], parent: string | null = null): HostInterface[] {
  const isListed = (name: string | null): boolean => all.some(other => other.name === name);
  return all.filter(({ member_of }) => (isListed(member_of) ? member_of : null) === parent).flatMap(one => [one, ...nested(all, one.name)]);
}

function interfacesCard({ name: node, address }: ClusterNode): Child {
  const isMain = ({ addresses }: HostInterface): boolean => addresses.some(own => own.split('/')[0] === address.replace(/:\d+$|[[\]]/g, ''));
  const networksOn = (one: HostInterface): Child => joined((networks().data ?? [])
    .filter(({ name, nodes }) => name === 'lan' ? isMain(one) : nodes.some(place => place.node === node && place.device === one.name))
    .map(({ name }) => link('network', name)));
  return card('Interfaces', taskButton('create-network', { class: 'small' }), loaded(hardwareOf(node), ({ interfaces }) => table({
    id: 'interfaces', rows: nested(interfaces), key: one => one.name, empty: 'The node reports no interfaces.',
    columns: [
      { title: 'Name', cell: one => [one.member_of && soft('↳ '), h('b', {}, one.name)] },
      { title: 'State', cell: one => [badge(one.state === 'up' ? 'good' : one.state === 'down' ? 'off' : 'warn', one.state.replace('-', ' ')), ' ', soft(speedOf(one))] },
      { title: 'Type', cell: one => typeOf(one, interfaces), class: 'text long' },
      { title: 'Addresses', cell: one => one.addresses.map(text => h('div', {}, text)), class: 'long' },
      { title: 'Networks', cell: networksOn, class: 'text long' },
      { title: 'MTU', cell: one => one.mtu, class: 'number wide' },
      { title: 'MAC address', cell: one => one.mac, class: 'wide' },
    ],
  })));
}

export function nodePage(name: string, tab: string): Page {
  const journal = journalCard(name);
  const content = (node: ClusterNode, status: Status): Child => {
    const ifOn = (view: () => Child): Child => isOff(node) ? h('section.card', {}, empty(`${name} is ${node.state}, so it cannot report this.`)) : view();
    const volumes = status.volumes.filter(volume => volume.replicas.some(replica => replica.node === name));
    const views: Record<string, () => Child> = {
      vms: () => [card('VMs', null, vmTable(`vms on ${name}`, status.vms.filter(vm => vm.node === name), status)), !isMember() && !isOff(node) && failureCard(name),
        !isMember() && lastKnown(isOff(node), () => rehearsalCard(name))],
      storage: () => [lastKnown(isOff(node), () => poolsCard(name)), unusedFilesCard(name), !isMember() && !isOff(node) && [drivesCard(name), disksCard(name)],
        card('Volumes with a replica here', null, volumeTable('node volumes', volumes, status))],
      network: () => ifOn(() => interfacesCard(node)),
      selftest: () => ifOn(() => selftestCard(name)),
      journal: () => ifOn(journal),
      events: () => h('section.card', {}, eventsAbout('node', name, EVENTS_SHOWN)),
    };
    return Object.keys(views).includes(tab) ? views[tab]?.() : summary(node, status);
  };
  return {
    title: name,
    view: status => {
      const node = status.nodes.find(candidate => candidate.name === name);
      if (!node) return notFound(`Node ${name}`);
      const isHost = node.role !== 'witness';
      return [
        heading({
          title: name, parent: ['Nodes', listOf('node')], mark: stateBadge(nodeState(node, status)),
          actions: [node.state === 'down' && taskButton('replace-node', {}, { node: name }), actionButtons('node', [node]), removeButton(node)],
        }),
        alertsAbout('node', name, status),
        !isMember() && removalProgress(node),
        tabs(pageOf('node', name), tab, [['', 'Summary'], isHost && ['vms', 'VMs'], isHost && ['storage', 'Storage'],
          isHost && !isMember() && ['network', 'Network'], isHost && !isMember() && ['selftest', 'Self-test'],
          isHost && hasRole('admin') && ['journal', 'Journal'], ['events', 'Events']]),
        isOff(node) && note('off', `${name} is ${node.state}. `,
          node.silent_us ? `This page has what it reported until ${duration(node.silent_us / 1000)} ago.` : 'This page has what it last reported.'),
        content(node, status),
      ];
    },
  };
}
