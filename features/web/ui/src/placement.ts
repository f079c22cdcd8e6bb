// SPDX-License-Identifier: Apache-2.0
// The cards that explain a VM's placement and predict failures. Only the leader can answer, so they need a quorum.
import { rpc } from './api';
import { toast, toastFailure } from './dialog';
import { Child, h } from './dom';
import { bytes, withoutHint, words } from './format';
import { isSilent } from './health';
import { images, query } from './query';
import { pageOf } from './route';
import { hasRole, invalidate, state } from './state';
import { table } from './table';
import { Doc, FailureOutcome, MethodName, NodeCapacity, Rehearsal, Results, ZoneCapacity } from './types';
import { placementButton } from './vm/placement';
import { badge, card, changeButton, empty, facts, link, loaded, note, soft } from './widgets';

const CASUALTIES_SHOWN = 3;

function leaderCard<M extends MethodName>(title: string, method: M, parameters: Doc, view: (data: Results[M]) => Child, aside?: Child): Child {
  if (!state.status?.quorum) return card(title, null, empty('This is unknown without a quorum.'));
  return card(title, aside, loaded(query(method + JSON.stringify(parameters), 5000, () => rpc(method, parameters)), view));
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

/** The VMs that would stop, each with the cause and the way to its repair. */
function casualties(node: string): Child {
  const { data } = query(`casualties ${node}`, 5000, () => rpc('capacity.simulate', { fail: node }));
  const stopped = data?.vms.filter(vm => !vm.to) ?? [];
  return [stopped.slice(0, CASUALTIES_SHOWN).map(({ name, reason }) =>
    h('small.detail', {}, link('vm', name), `: ${withoutHint(reason ?? 'no node can run it')} `, placementButton(name))),
  stopped.length > CASUALTIES_SHOWN && h('a', { href: pageOf('node', node, 'vms') }, `All ${stopped.length} VMs`)];
}

function nodeFailure(node: NodeCapacity): Child {
  if (isSilent(node.name)) return soft('it is already off');
  return [failureText(node), node.failure.quorum && node.failure.stopped_vms > 0 && casualties(node.name)];
}

export function capacityCard(): Child {
  return leaderCard('Failure tolerance', 'capacity.show', {}, ({ nodes, zones, admission }) => h('div.spread', {}, facts([
    ...nodes.map((node): [string, Child] => [`Node ${node.name}`, nodeFailure(node)]),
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

/** A file is known by the start of its digest. */
function rehearsed({ kind, name }: Rehearsal): string {
  if (kind !== 'file') return `${words(kind)} ${name}`;
  const image = images().data?.find(({ digest }) => digest.startsWith(name));
  const vm = state.status?.vms.find(other => [other.kernel_digest, other.initrd_digest].some(digest => digest?.startsWith(name)));
  return image ? `image ${image.name}` : vm ? `${vm.kernel_digest?.startsWith(name) ? 'kernel' : 'initrd'} of ${vm.name}` : 'a boot file';
}

export function rehearseButton(): Child {
  const start = (): unknown => rpc('rehearsal.start').then(() => toast('Every node is rehearsing again'), toastFailure).finally(invalidate);
  return hasRole('operator') && changeButton('Rehearse now', start, { class: 'small' });
}

export function rehearsalCard(node: string): Child {
  return leaderCard('Rehearsals', 'rehearsal.list', {}, ({ rehearsals }) => table({
    id: 'rehearsals', rows: rehearsals.filter(row => row.node === node), key: row => `${row.kind}/${row.name}`,
    empty: 'This node is no standby for anything.',
    columns: [
      { title: 'Object', cell: rehearsed, value: rehearsed, class: 'text' },
      { title: 'Result', cell: row => badge(TONES[row.result] ?? 'busy', row.result), value: row => row.result },
      { title: 'Age', cell: ({ age_s: age }) => age === null ? '-' : `${Math.round(age / 60)} min`, value: row => row.age_s ?? 0 },
      { title: 'Cause', cell: row => row.cause ?? '', value: row => row.cause ?? '', class: 'text' },
    ],
  }), rehearseButton());
}
