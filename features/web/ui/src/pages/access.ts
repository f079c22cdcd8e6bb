// SPDX-License-Identifier: Apache-2.0
// Everyone who has access, with a link to the page that ends it.
import { Child, h } from '../dom';
import { query, read } from '../query';
import { href, Page, pageOf } from '../route';
import { hasRole } from '../state';
import { table } from '../table';
import { heading, loaded, note } from '../widgets';

interface Access { name: string; by: string; id: string | null; roles: string; expires: string | null }

function link({ name, by, id }: Access): Child {
  return h('a', { href: by === 'certificate' ? href('certificates') : pageOf(id ? by : 'user', id ?? name) }, by.replace('-', ' '));
}

function content({ access }: { access: Access[] }): Child {
  return h('section.card', {}, table({
    id: 'access', rows: access, key: row => String(access.indexOf(row)), empty: 'Only root on a node has access.',
    columns: [
      { title: 'Name', cell: row => h('b', {}, row.name), value: row => row.name, class: 'text' },
      { title: 'By', cell: link, value: row => row.by },
      { title: 'Roles', cell: row => row.roles, value: row => row.roles, class: 'text' },
      { title: 'Expires', cell: row => row.expires?.slice(0, 10) ?? 'never', value: row => row.expires ?? '', class: 'wide' },
    ],
  }));
}

export function accessPage(): Page {
  return {
    title: 'Who has access',
    view: () => [
      heading({ title: 'Who has access', lead: 'Every valid credential and rule. Root on a node always has access.' }),
      hasRole('auditor') ? loaded(query('access.list', 5000, () => read<{ access: Access[] }>('access.list')), content)
        : note('warn', 'Only an admin or an auditor can see who has access.'),
    ],
  };
}
