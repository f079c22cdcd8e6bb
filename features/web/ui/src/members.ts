// SPDX-License-Identifier: Apache-2.0
// The removal of a running node, and the cluster's timing profile.
import { call, messageOf, path, rpc } from './api';
import { toast } from './dialog';
import { Child, h } from './dom';
import { capitalize, duration } from './format';
import { askFor } from './prompt';
import { drainForecast, query, Query, read } from './query';
import { go, listOf } from './route';
import { hasRole, invalidate, state } from './state';
import { ClusterNode, Plan } from './types';
import { card, changeButton, facts, loaded, note, soft, withCode } from './widgets';

const STEPS = { copy: 'Copying its data', drain: 'Draining', 'hand-over': 'Handing over', remove: 'The node is empty' };

interface Removal extends Plan {
  obstacle: string | null; step: keyof typeof STEPS; progress: string; nodes_left: number;
  reduced_volumes: { name: string; replicas_wanted: number; replicas_left: number }[];
  references?: { kind: string; name: string; text: string }[];
}

interface Timing { profile: string; changing: boolean; round_trip_max_ms: number; lease_ms: number; takeover_ms: number }

export function removal(name: string): Query<Removal> {
  return query(`node.removal ${name}`, 1500, () => read<Removal>('node.removal', { name }));
}

function consequences(name: string, { obstacle, nodes_left, reduced_volumes, references = [] }: Removal): Child {
  if (obstacle) return note('bad', withCode(capitalize(obstacle)));
  const warnings = [
    ...reduced_volumes.slice(0, 3).map(v => `Volume ${v.name} will have only ${v.replicas_left} of ${v.replicas_wanted} replicas until another node joins.`),
    reduced_volumes.length > 3 && `${reduced_volumes.length} volumes lose a replica in all.`,
    ...references.slice(0, 3).map(r => `The ${r.kind} ${r.name} ${r.text}.`),
    references.length > 3 && `${references.length} objects name the node in all.`,
    nodes_left < 3 && 'Fewer than three voters will remain, so the cluster will not survive the failure of a node.',
    name === state.session?.node && 'This node serves the page. Afterwards, log in on another one.',
  ].filter(Boolean);
  return warnings.length > 0 && note('warn', warnings.join('\n'));
}

function evacuate(name: string): void {
  askFor({
    title: `Remove ${name}`, about: ['node', name], confirm: 'Start removal', isDestructive: true,
    text: () => [
      h('p', {}, 'The node’s replicas and images are first copied to other nodes. Its page then offers the next steps: to drain it, and to remove it. ',
        'Until the last one, you can cancel.'),
      loaded(removal(name), data => consequences(name, data)),
    ],
    submit: () => rpc('node.evacuate', { name }).then(invalidate),
  });
}

function finish(name: string): void {
  askFor({
    title: `Remove ${name}`, about: ['node', name], confirm: 'Remove', isDestructive: true,
    text: () => h('p', {}, 'The node leaves the cluster permanently. It keeps the CA’s key and copies of disks until you run ',
      h('code', {}, 'kedge node reset'), ' on it.'),
    submit: async () => {
      await call('DELETE', path('nodes', name));
      toast(`Removed node ${name}`);
      go(listOf('node'));
    },
  });
}

async function cancel({ name, state: current }: ClusterNode): Promise<void> {
  await rpc('node.evacuate', { name, cancel: true });
  if (current === 'draining') await call('POST', path('nodes', name, 'undrain'), { json: {} });
}

/** A node that is down is removed without these steps, and a witness has nothing to evacuate. */
export function removeButton(node: ClusterNode): Child {
  return hasRole('admin') && ['up', 'draining'].includes(node.state) && node.role !== 'witness' && !node.leaving &&
    changeButton('Evacuate and remove', () => evacuate(node.name));
}

export function removalProgress(node: ClusterNode): Child {
  const { name } = node, data = node.leaving && removal(name).data;
  if (!data) return null;
  const attempt = (change: () => Promise<unknown>) => (): unknown => change().then(invalidate, error => toast(messageOf(error), true));
  const problem = node.state === 'down' ? 'the node is down; start it, or remove it as a dead node' : data.obstacle;
  const needsDrain = data.step === 'drain' && node.state !== 'draining';
  const forecast = needsDrain ? drainForecast(name) : undefined;
  const step = needsDrain ? 'Its data is copied. Drain it to move its VMs to other nodes'
    : [STEPS[data.step], data.progress].filter(Boolean).join(': ');
  return h('div', { 'data-removal': data.step }, note(problem ? 'warn' : 'busy',
    h('p', {}, h('b', {}, 'Removal in progress. '), withCode(capitalize(problem ?? step)), '.'),
    forecast?.warning && h('p', {}, forecast.warning),
    hasRole('admin') && h('div.actions', {},
      !problem && forecast?.strandsVms === false && changeButton('Drain now', attempt(() => call('POST', path('nodes', name, 'drain'), { json: {} })), { class: 'primary' }),
      !problem && data.step === 'remove' && changeButton('Remove now', () => finish(name), { class: 'primary' }),
      changeButton('Cancel removal', attempt(() => cancel(node))))));
}

function changeTiming(current: string): void {
  askFor({
    title: 'Change the timing profile', confirm: 'Change',
    text: ({ profile }) => h('p', {}, profile === 'wan'
      ? 'With wan, a witness can be behind a slow link, but a failover begins only after about 20 s. '
      : 'With lan, a failover begins within seconds, but all nodes and witnesses need fast links. ', 'Running VMs are not interrupted.'),
    fields: () => ({ profile: { enum: ['lan', 'wan'], default: current } }),
    submit: values => rpc('timing.set', values).then(invalidate),
  });
}

export function timingCard(): Child {
  const result = query('timing.show', 5000, () => read<Timing>('timing.show')), current = result.data?.profile;
  return card('Timing', current && hasRole('admin') && changeButton('Change profile', () => changeTiming(current)),
    loaded(result, timing => facts([
      ['Profile', [timing.profile, timing.changing && soft(' (failovers stay slow until the last long lease has expired)')]],
      ['Round trip', `up to ${duration(timing.round_trip_max_ms)}`],
      ['Lease', duration(timing.lease_ms)],
      ['Failover begins', `after ${duration(timing.takeover_ms)}`],
    ])));
}
