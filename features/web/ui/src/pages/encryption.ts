// SPDX-License-Identifier: Apache-2.0
// The state of encryption at rest on each node.
import { forSite } from '../api';
import { Child, h } from '../dom';
import { nodeBadge } from '../health';
import { askFor } from '../prompt';
import { query, read } from '../query';
import { EncryptionNode, EncryptionState } from '../results';
import { listOf, Page } from '../route';
import { hasRole } from '../state';
import { table } from '../table';
import { badge, card, changeButton, facts, heading, loaded, note, soft } from '../widgets';

function rewrap(): void {
  askFor({
    title: 'Rewrap the storage keys', confirm: 'Rewrap',
    text: () => h('p', {}, 'Every node wraps its key with the providers’ current keys. Retire an old key only after all nodes show ',
      'the policy as applied and every provider as ok.'),
    request: () => ['encryption.rewrap', {}],
  });
}

function policyBadge(node: EncryptionNode): Child {
  return node.follows_policy ? nodeBadge(node.name, 'good', 'applied') : badge('warn', node.checked ? 'failed' : 'pending');
}

function providers(node: EncryptionNode): Child {
  return [
    node.providers.map(({ name, state, error }) =>
      h('div', {}, nodeBadge(node.name, state === 'ok' ? 'good' : 'warn', `${name}: ${state}`), error && soft(` ${error}`))),
    node.problem && !node.providers.some(({ error }) => error && node.problem.includes(error)) && soft(node.problem),
    !node.follows_policy && node.depends_on.length > 0 && h('div', {}, `Still depends on: ${node.depends_on.join(', ')}`),
  ];
}

function readable({ state, unencrypted }: EncryptionNode): Child {
  if (!unencrypted) return state === 'encrypted' && soft('Not examined yet');
  const files = unencrypted.images + unencrypted.audit_files;
  return [
    files > 0 && h('div', {}, `Files still being encrypted: ${files}`),
    unencrypted.swap && h('div', {}, badge('warn', `swap ${unencrypted.swap}`)),
    unencrypted.layers > 0 && h('div', {}, `Cached container layers: ${unencrypted.layers}`),
    !files && !unencrypted.swap && !unencrypted.layers && 'None',
  ];
}

function nodeTable(rows: EncryptionNode[]): Child {
  return table({
    id: 'encryption', rows, key: row => row.name, empty: 'No nodes.',
    columns: [
      { title: 'Node', cell: row => [h('b', {}, row.name), !row.up && soft(' (down)')], value: row => row.name, class: 'text' },
      { title: 'Files', cell: row => nodeBadge(row.name, row.state === 'encrypted' ? 'good' : 'warn', row.state), value: row => row.state },
      { title: 'Unencrypted', cell: readable, class: 'text' },
      { title: 'Policy', cell: policyBadge },
      { title: 'Can unlock', cell: row => row.state === 'encrypted' && (row.can_unlock ? nodeBadge(row.name, 'good', 'yes') : badge('bad', 'no')) },
      { title: 'Recovery key', cell: row => h('code', {}, row.recovery_key_id), class: 'wide' },
      { title: 'Providers', cell: providers, class: 'text' },
    ],
  });
}

function content(status: EncryptionState): Child {
  if (status.state === 'off') {
    return note('warn', 'Encryption at rest is off. Define ', h('a', { href: listOf('key-provider') }, 'key providers'), ', then run ', h('code', {}, forSite('kedge encryption enable')), ', which shows the recovery key.');
  }
  const groups = status.require.map(group => group['any-of'].join(' or '));
  return [
    card('Policy', hasRole('admin') && changeButton('Rewrap', rewrap), facts([
      ['State', badge(status.state === 'active' ? 'good' : 'warn', status.state)],
      ['Requires', groups.map(group => groups.length > 1 && group.includes(' ') ? `(${group})` : group).join(' and ')],
      ['Recovery key', h('code', {}, status.recovery_key_id)],
      ['New volumes', status.new_volumes === 'encrypted' ? 'Encrypted' : 'Plain by default'],
      ['Unencrypted volumes', status.unencrypted_volumes.join(', ') || 'None'],
      ['VMs with unencrypted snapshots', status.unencrypted_snapshots.join(', ') || 'None'],
      ['Unencrypted images (in CD-ROM drives)', status.unencrypted_images && (status.unencrypted_images.join(', ') || 'None')],
      ['VMs with an unencrypted kernel', status.unencrypted_boot_files && (status.unencrypted_boot_files.join(', ') || 'None')],
    ])),
    h('section.card', {}, nodeTable(status.nodes)),
  ];
}

export function encryptionPage(): Page {
  return {
    title: 'Encryption',
    view: () => [
      heading({ title: 'Encryption', lead: 'Whether each node is encrypted, and could unlock at its last periodic check.' }),
      loaded(query('encryption.status', 5000, () => read('encryption.status')), content),
    ],
  };
}
