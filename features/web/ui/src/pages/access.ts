// SPDX-License-Identifier: Apache-2.0
// Everyone who has access, with a link to the page that ends it.
import { Child, h } from '../dom';
import { date } from '../format';
import { askFor } from '../prompt';
import { query, read } from '../query';
import { href, Page, pageOf } from '../route';
import { hasRole } from '../state';
import { table } from '../table';
import { Access } from '../types';
import { ago, changeButton, heading, loaded, note, soft } from '../widgets';

const isPresence = ({ by }: Access): boolean => by === 'login' || by === 'web-session';

function link(row: Access): Child {
  const { name, by, id } = row;
  if (isPresence(row)) return [by === 'login' ? 'CLI login' : 'web session', row.source && soft(` from ${row.source}`)];
  return h('a', { href: by === 'certificate' ? href('certificates') : pageOf(id ? by : 'user', id ?? name) }, by.replace('-', ' '));
}

function revokeAll({ name, subject }: Access): void {
  const [provider, user] = name.split('/');
  askFor({
    title: `Log ${name} out everywhere`, confirm: 'Log out everywhere', isDestructive: true,
    text: () => h('p', {}, user ? 'All web sessions and CLI logins of this person end. Disable the account at the provider to prevent new ones.'
      : 'All web sessions and tokens of this user end. A password or certificate still works.'),
    request: () => ['login.revoke', { user: subject ? `${provider}/${subject}` : name }],
  });
}

function content({ access }: { access: Access[] }): Child {
  return h('section.card', {}, table({
    id: 'access', rows: access, key: row => String(access.indexOf(row)), empty: 'Only root on a node has access.',
    columns: [
      {
        title: 'Name', cell: row => [h('b', { title: row.subject ?? undefined }, row.name), row.alias && soft(` ${row.alias}`)],
        value: row => `${row.name} ${row.alias ?? ''}`.trim(), class: 'text',
      },
      { title: 'By', cell: link, value: row => row.by, class: 'text' },
      { title: 'Roles', cell: row => row.roles, value: row => row.roles, class: 'text' },
      { title: 'Last used', cell: row => row.last_used && ago(row.last_used), value: row => row.last_used ?? '', class: 'wide' },
      { title: 'Expires', cell: row => row.expires && !row.expires.startsWith('9999') ? date(row.expires) : 'never', value: row => row.expires ?? '', class: 'wide' },
      {
        title: '', class: 'number',
        cell: row => isPresence(row) && hasRole('admin') && changeButton('Revoke', () => revokeAll(row), { class: 'small', 'aria-label': `Revoke ${row.name}` }),
      },
    ],
  }));
}

export function accessPage(): Page {
  return {
    title: 'Who has access',
    view: () => [
      heading({ title: 'Who has access', lead: 'Every valid credential and rule. Root on a node always has access.' }),
      hasRole('auditor') ? loaded(query('access.list', 5000, () => read('access.list')), content)
        : note('warn', 'Only an admin or an auditor can see who has access.'),
    ],
  };
}
