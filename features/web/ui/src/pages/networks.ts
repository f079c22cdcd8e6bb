// SPDX-License-Identifier: Apache-2.0
// Networks, including the built-in "lan", which has no definition.
import { actionButtons, createButton, deleteButton } from '../actions';
import { Child, h } from '../dom';
import { alertsAbout, isSilent, nodeBadge, State, stateBadge } from '../health';
import { networks } from '../query';
import { listOf, Page, pageOf } from '../route';
import { state } from '../state';
import { table } from '../table';
import { Kind, Network, Status } from '../types';
import { badge, card, facts, heading, labels, labelText, link, loaded, notFound, soft, tabs } from '../widgets';
import { eventsAbout } from './events';
import { definitionTab } from './resources';
import { vmTable } from './vms';

const BUILT_IN = 'lan';

function networkState({ nodes }: Network): State {
  const usable = nodes.filter(node => !node.problem && !isSilent(node.node)).length;
  const asleep = state.status?.nodes.filter(node => node.state === 'asleep').length ?? 0;
  if (!state.status?.quorum) return ['off', 'unknown'];
  return [usable + asleep >= nodes.length ? 'good' : 'warn', `${usable} of ${nodes.length} nodes`];
}

function typeOf(network: Network): string {
  if (network.name === BUILT_IN) return 'the nodes’ own network';
  return network.managed ? `managed${network.encrypt ? ', encrypted' : ''}` : 'bridge or uplink';
}

export function networksPage(kind: Kind): Page {
  return {
    title: 'Networks',
    view: () => [
      heading({ title: 'Networks', lead: 'The networks that VM NICs attach to.', actions: createButton(kind) }),
      h('section.card', {}, loaded(networks(), rows => table({
        id: 'networks', rows, key: n => n.name, empty: 'No networks.',
        columns: [
          { title: 'Name', cell: n => link('network', n.name), value: n => n.name },
          { title: 'Available on', cell: n => stateBadge(networkState(n)) },
          { title: 'Type', cell: typeOf, value: typeOf, class: 'wide' },
          { title: 'Subnet', cell: n => n.subnet, class: 'wide' },
          { title: 'VMs', cell: n => n.vms.length, value: n => n.vms.length, class: 'number' },
          { title: 'Description', cell: n => [soft(n.description), labels(n.labels)], value: n => `${n.description ?? ''} ${labelText(n.labels)}`, class: 'wide text' },
        ],
      }))),
    ],
  };
}

function details(network: Network, status: Status): Child {
  return [
    h('div.columns', {},
      card('Nodes', null, table({
        id: 'network nodes', rows: network.nodes, key: n => n.node, empty: 'No nodes.',
        columns: [
          { title: 'Node', cell: n => link('node', n.node) },
          { title: 'Interface', cell: n => [n.device, n.vlan !== null && ` VLAN ${n.vlan}`] },
          { title: 'State', cell: n => status.quorum ? nodeBadge(n.node, n.problem ? 'warn' : 'good', n.problem ?? 'available') : badge('off', 'unknown'), class: 'text' },
        ],
      })),
      h('div', {},
        card('Details', null, facts([['Type', typeOf(network)], ['Subnet', network.subnet], ['Labels', labels(network.labels)]])),
        card('Events', null, eventsAbout('network', network.name)))),
    card('VMs', null, vmTable(`vms in ${network.name}`, status.vms.filter(vm => network.vms.includes(vm.name)), status)),
  ];
}

export function networkPage(kind: Kind, name: string, tab: string): Page {
  const definition = name === BUILT_IN ? undefined : definitionTab(kind, name, tab);
  return {
    title: name,
    isDirty: definition?.isDirty,
    view: status => loaded(networks(), all => {
      const network = all.find(candidate => candidate.name === name);
      if (!network) return notFound(`Network ${name}`);
      return [
        heading({
          title: name, parent: ['Networks', listOf('network')], mark: stateBadge(networkState(network)), lead: network.description,
          actions: definition && [actionButtons('network', [network]), deleteButton('network', name)],
        }),
        alertsAbout('network', name, status),
        definition && tabs(pageOf('network', name), tab, [['', 'Overview'], definition.label]),
        definition && tab === 'edit' ? definition.view() : details(network, status),
      ];
    }),
  };
}
