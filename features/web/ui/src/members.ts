// SPDX-License-Identifier: Apache-2.0
// The removal of a running node, and the cluster's timing profile.
import { messageOf, rpc } from './api';
import { toast } from './dialog';
import { Child, h } from './dom';
import { capitalize, duration } from './format';
import { askFor } from './prompt';
import { query, Query, read } from './query';
import { hasRole, invalidate, state } from './state';
import { ClusterNode, NodeRemoval } from './types';
import { card, changeButton, facts, loaded, note, soft, withCode } from './widgets';

const STEPS = { copy: 'Copying its data', drain: 'Draining', 'hand-over': 'Handing over', remove: 'The node is empty' };

function removal(name: string): Query<NodeRemoval> {
  return query(`node.removal ${name}`, 1500, () => read('node.removal', { name }));
}

function remove(name: string, isStart: boolean): void {
  askFor({
    title: `Remove ${name}`, about: ['node', name], confirm: isStart ? 'Start removal' : 'Confirm removal', isDestructive: true,
    text: () => [
      h('p', {}, 'The cluster copies the node’s data to other nodes, drains it, and removes it permanently. Until then, you can cancel. ',
        'It keeps the CA’s key and copies of disks until you run ', h('code', {}, 'kedge node reset'), ' on it.'),
      name === state.session?.node && note('warn', 'This node serves the page. Afterwards, log in on another one.'),
    ],
    request: () => ['node.evacuate', { name, remove: true }],
  });
}

/** A node that is down is removed without these steps, and a witness has nothing to evacuate. */
export function removeButton(node: ClusterNode): Child {
  return hasRole('admin') && ['up', 'draining'].includes(node.state) && node.role !== 'witness' && !node.leaving &&
    changeButton('Evacuate and remove', () => remove(node.name, true));
}

export function removalProgress(node: ClusterNode): Child {
  const { name } = node, data = node.leaving && removal(name).data;
  if (!data) return null;
  const cancel = (): unknown => rpc('node.evacuate', { name, cancel: true }).then(invalidate, error => toast(messageOf(error), true));
  const problem = node.state === 'down' ? 'the node is down; start it, or remove it as a dead node' : data.obstacle;
  const step = [STEPS[data.step], data.progress].filter(Boolean).join(': ');
  return h('div', { 'data-removal': data.step }, note(problem ? 'warn' : 'busy',
    h('p', {}, h('b', {}, 'Removal in progress. '), withCode(capitalize(problem ?? step)), '.'),
    hasRole('admin') && h('div.actions', {},
      !data.confirmed && changeButton('Finish removal', () => remove(name, false), { class: 'primary' }), changeButton('Cancel removal', cancel))));
}

function changeTiming(current: string): void {
  askFor({
    title: 'Change the timing profile', confirm: 'Change',
    text: ({ profile }) => h('p', {}, profile === 'wan'
      ? 'With wan, a witness can be behind a slow link, but a failover begins only after about 20 s. '
      : 'With lan, a failover begins within seconds, but all nodes and witnesses need fast links. ', 'Running VMs are not interrupted.'),
    fields: () => ({ profile: { enum: ['lan', 'wan'], default: current } }),
    request: values => ['timing.set', values],
  });
}

export function timingCard(): Child {
  const result = query('timing.show', 5000, () => read('timing.show')), current = result.data?.profile;
  return card('Timing', current && hasRole('admin') && changeButton('Change profile', () => changeTiming(current)),
    loaded(result, timing => facts([
      ['Profile', [timing.profile, timing.changing && soft(' (failovers stay slow until the last long lease has expired)')]],
      ['Round trip', `up to ${duration(timing.round_trip_max_ms)}`],
      ['Lease', duration(timing.lease_ms)],
      ['Failover begins', `after ${duration(timing.takeover_ms)}`],
    ])));
}
