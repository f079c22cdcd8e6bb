// SPDX-License-Identifier: Apache-2.0
// The cards that explain a VM's placement and predict failures. Only the leader can answer, so they need a quorum.
import { rpc } from './api';
import { Child, h } from './dom';
import { bytes, withoutHint } from './format';
import { query } from './query';
import { state } from './state';
import { table } from './table';
import { Doc, FailureOutcome, MethodName, Results, ZoneCapacity } from './types';
import { badge, card, facts, link, loaded, note, soft } from './widgets';

function leaderCard<M extends MethodName>(title: string, method: M, parameters: Doc, view: (data: Results[M]) => Child): Child {
  if (!state.status?.quorum) return null;
  return card(title, null, loaded(query(method + JSON.stringify(parameters), 5000, () => rpc(method, parameters)), view));
}

function outcomeText({ outcome, to, reason, failover }: FailureOutcome): string {
  const target = outcome === 'preempted' ? `, restarts on ${to}` : ` on ${to}`;
  return `${outcome}${to ? target : ''}${reason ? `${failover === 'unverified' ? ', but' : ':'} ${withoutHint(reason)}` : ''}`;
}

export function placementCard(name: string): Child {
  return leaderCard('Placement', 'vm.explain', { name }, ({ failover, nodes }) => facts([
    ['If its node fails', failover && outcomeText(failover)],
    ...nodes.map(({ name: node, eligible, reason }): [string, Child] =>
      [node, eligible ? ['eligible', reason && soft(`, but ${reason}`)] : soft(withoutHint(reason ?? ''))]),
  ]));
}

function failureText({ failure }: ZoneCapacity): string {
  if (!failure.quorum) return 'quorum is lost';
  if (failure.stopped_vms === 0 && failure.overcommitted) return `overcommits the memory of ${failure.overcommitted}`;
  if (failure.failover === 'unverified') return `not verified yet: ${failure.cause}`;
  if (failure.stopped_vms === 0) return failure.cause ? withoutHint(failure.cause) : 'tolerated';
  const stopped = failure.stopped_vms === 1 ? '1 VM stops' : `${failure.stopped_vms} VMs stop`;
  return failure.shortfall_bytes ? `${stopped}; no capacity for ${bytes(failure.shortfall_bytes)}` : stopped;
}

export function capacityCard(): Child {
  return leaderCard('Failure tolerance', 'capacity.show', {}, ({ nodes, zones, admission }) => h('div.spread', {}, facts([
    ...nodes.map((node): [string, Child] => [`Node ${node.name}`, failureText(node)]),
    ...zones.map((zone): [string, Child] => [`Zone ${zone.name}`, failureText(zone)]),
    ['Admission', admission],
  ])));
}

export function failureCard(node: string): Child {
  return leaderCard('If this node fails', 'capacity.simulate', { fail: node }, ({ quorum, vms, failover, cause }) => [
    quorum && cause && vms.every(vm => vm.failover === 'yes') && note('warn', `${failover === 'no' ? 'Not tolerated' : 'Not verified yet'}: ${cause}.`),
    table({
      id: 'simulation', rows: vms, key: vm => vm.name, empty: quorum ? 'No VM is affected.' : 'The cluster loses its quorum.',
      columns: [
        { title: 'VM', cell: vm => link('vm', vm.name), value: vm => vm.name },
        { title: 'Outcome', cell: outcomeText, value: vm => vm.outcome, class: 'text' },
      ],
    }),
  ]);
}

const TONES: Record<string, 'good' | 'bad'> = { passed: 'good', failed: 'bad' };

export function rehearsalCard(node: string): Child {
  return leaderCard('Rehearsals', 'rehearsal.list', {}, ({ rehearsals }) => table({
    id: 'rehearsals', rows: rehearsals.filter(row => row.node === node), key: row => `${row.kind}/${row.name}`,
    empty: 'This node is no standby for anything.',
    columns: [
      { title: 'Object', cell: row => `${row.kind} ${row.name}`, value: row => `${row.kind} ${row.name}` },
      { title: 'Result', cell: row => badge(TONES[row.result] ?? 'busy', row.result), value: row => row.result },
      { title: 'Age', cell: ({ age_s: age }) => age === null ? '-' : `${Math.round(age / 60)} min`, value: row => row.age_s ?? 0 },
      { title: 'Cause', cell: row => row.cause ?? '', value: row => row.cause ?? '', class: 'text' },
    ],
  }));
}
