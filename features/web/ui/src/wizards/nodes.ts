// SPDX-License-Identifier: Apache-2.0
// Adds a node, or replaces a dead one, and waits for the new machine.
import { rpc } from '../api';
import { Child, h } from '../dom';
import { count, moment } from '../format';
import { state } from '../state';
import { ClusterNode } from '../types';
import { badge, copyButton, note } from '../widgets';
import { Review } from './review';
import { Outcome, Wizard } from './wizard';

function nodes(): ClusterNode[] {
  return state.status?.nodes ?? [];
}

function arrival(node: ClusterNode | undefined, expires: string): Child {
  if (node) return node.state === 'up' ? badge('good', `${node.name} has joined and is up.`) : badge('busy', `${node.name} is starting…`);
  return Date.now() > Date.parse(expires) ? badge('bad', 'The token has expired.') : badge('busy', 'Waiting for the machine. You can close this dialog.');
}

function roleOf(name: string | undefined): string | undefined {
  return nodes().some(node => node.name === name && node.role === 'witness') ? 'witness' : undefined;
}

async function invite(replace?: string): Promise<Outcome> {
  const known = new Set(nodes().map(node => node.id));
  const { token, expires } = await rpc('token.create', { replace, role: roleOf(replace) });
  return {
    name: replace, message: 'Continue on the new machine',
    view: () => [
      h('p', {}, 'Install Kedge there, run ', h('code', {}, 'kedge join -'), ' as root, and paste this token:'),
      h('div.secret', {}, h('code', {}, token), copyButton(token)),
      h('p.help', {}, `It admits one machine until ${moment(expires)}, and is not shown again.`),
      h('p', { role: 'status' }, arrival(nodes().find(node => !known.has(node.id) && (!replace || node.name === replace)), expires)),
    ],
  };
}

export function addNode(): Wizard {
  return {
    title: 'Add node', confirm: 'Create token', run: () => invite(),
    *questions() {
      const down = nodes().filter(node => node.state === 'down').map(node => node.name);
      yield 'Node';
      yield h('p', {}, 'A machine joins with a token and one command. It must be able to reach the other nodes.');
      if (nodes().length === 1) yield note('busy', 'Failover needs three nodes, or two and a witness.');
      if (down.length > 0) yield note('warn', `If the machine is to take the place of ${down.join(' or ')}, use “Replace node” instead.`);
    },
  };
}

function replacement(name: string | undefined): Review {
  const volumes = state.status?.volumes.filter(volume => volume.replicas.some(replica => replica.node === name)) ?? [];
  return {
    summary: [['Node', name], ['Last address', nodes().find(node => node.name === name)?.address], ['Stores', count(volumes.length, 'replica')]],
    after: [
      'Create a token for the new machine', `When it joins, remove the old ${name} and give the machine its name`,
      volumes.length > 0 && 'Rebuild the replicas that are in sync on another node; other volumes wait until you import the old disks',
    ],
    warnings: ['After the join, the old node cannot return. Until then, nothing changes. Keep its disks until all volumes are healthy.'],
    command: `kedge token --replace ${name}${roleOf(name) ? ' --role witness' : ''}`,
  };
}

export function replaceNode(): Wizard {
  return {
    title: 'Replace node', confirm: 'Create token', review: ({ node }) => replacement(node), run: ({ node }) => invite(node),
    *questions() {
      const down = nodes().filter(node => node.state === 'down');
      yield 'Node';
      yield h('p', {}, 'A new machine, or the same one with a new system disk, takes over the name and the replicas of a node that is down. '
        + 'Keep its data disks: they may have the newest data, and can be imported.');
      if (down.length === 0) yield note('busy', 'No node is down. To replace a running node, add the new one first, and then remove the old one on its page.');
      yield {
        name: 'node', label: 'Node to replace', options: down.map(({ name, address }) => [name, `${name} (${address})`]),
        initial: down.length === 1 ? down[0]?.name : undefined,
      };
    },
    async plan({ node }) {
      const { effects = [] } = await rpc('dry_run.token.create', { replace: node, role: roleOf(node) });
      return { changes: [], effects: effects.filter(({ effect }) => effect === 'warning') };
    },
  };
}
