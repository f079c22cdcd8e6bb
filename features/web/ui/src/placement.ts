// SPDX-License-Identifier: Apache-2.0
// The cards that explain a VM's placement and predict failures. Only the leader can answer, so they need a quorum.
import { rpc } from './api';
import { Child, h } from './dom';
import { bytes, withoutHint } from './format';
import { query } from './query';
import { state } from './state';
import { table } from './table';
import { Doc } from './types';
import { card, facts, link, loaded, soft } from './widgets';

interface Outcome { name: string; outcome: string; to: string | null; reason: string | null }
interface Explanation { failover: Outcome | null; nodes: { name: string; eligible: boolean; reason: string | null }[] }
interface Domain { name: string; failure: { quorum: boolean; stopped_vms: number; shortfall_bytes: number; overcommitted?: string | null } }
interface Capacity { nodes: Domain[]; zones: Domain[]; admission: string }
interface Simulation { quorum: boolean; vms: Outcome[] }

function leaderCard<T>(title: string, method: string, parameters: Doc, view: (data: T) => Child): Child {
  if (!state.status?.quorum) return null;
  return card(title, null, loaded(query(method + JSON.stringify(parameters), 5000, () => rpc<T>(method, parameters)), view));
}

function outcomeText({ outcome, to, reason }: Outcome): string {
  const target = outcome === 'preempted' ? `, restarts on ${to}` : ` on ${to}`;
  return `${outcome}${to ? target : ''}${reason ? `: ${withoutHint(reason)}` : ''}`;
}

export function placementCard(name: string): Child {
  return leaderCard<Explanation>('Placement', 'vm.explain', { name }, ({ failover, nodes }) => facts([
    ['If its node fails', failover && outcomeText(failover)],
    ...nodes.map(({ name: node, eligible, reason }): [string, Child] =>
      [node, eligible ? ['eligible', reason && soft(`, but ${reason}`)] : soft(withoutHint(reason ?? ''))]),
  ]));
}

function failureText({ failure }: Domain): string {
  if (!failure.quorum) return 'quorum is lost';
  if (failure.stopped_vms === 0) return failure.overcommitted ? `overcommits the memory of ${failure.overcommitted}` : 'tolerated';
  const stopped = failure.stopped_vms === 1 ? '1 VM stops' : `${failure.stopped_vms} VMs stop`;
  return failure.shortfall_bytes ? `${stopped}; no capacity for ${bytes(failure.shortfall_bytes)}` : stopped;
}

export function capacityCard(): Child {
  return leaderCard<Capacity>('Failure tolerance', 'capacity.show', {}, ({ nodes, zones, admission }) => h('div.spread', {}, facts([
    ...nodes.map((node): [string, Child] => [`Node ${node.name}`, failureText(node)]),
    ...zones.map((zone): [string, Child] => [`Zone ${zone.name}`, failureText(zone)]),
    ['Admission', admission],
  ])));
}

export function failureCard(node: string): Child {
  return leaderCard<Simulation>('If this node fails', 'capacity.simulate', { fail: node }, ({ quorum, vms }) => table({
    id: 'simulation', rows: vms, key: vm => vm.name, empty: quorum ? 'No VM is affected.' : 'The cluster loses its quorum.',
    columns: [
      { title: 'VM', cell: vm => link('vm', vm.name), value: vm => vm.name },
      { title: 'Outcome', cell: outcomeText, value: vm => vm.outcome, class: 'text' },
    ],
  }));
}
