// SPDX-License-Identifier: Apache-2.0
// The cluster's CA and certificates, with revocation and CA rotation.
import { Child, h } from '../dom';
import { date, moment } from '../format';
import { askFor, confirmationField } from '../prompt';
import { query, read } from '../query';
import { Page } from '../route';
import { hasRole } from '../state';
import { table } from '../table';
import { CertificateEntry, CertificateList, CliLogin, CliLogins } from '../types';
import { badge, card, changeButton, facts, heading, loaded, note, soft, Tone } from '../widgets';

const TONES: Record<string, Tone> = { valid: 'good', revoked: 'off', expired: 'off' };
const ROTATIONS: Record<string, string> = { replacing: 'in progress', waiting: 'waiting for members that are down' };

function revoke({ id, name }: CertificateEntry): void {
  askFor({
    title: `Revoke the certificate of ${name}`, confirm: 'Revoke', isDestructive: true,
    text: () => h('p', {}, 'Its connections and web sessions end. This cannot be undone.'),
    request: () => ['cert.revoke', { id }],
  });
}

function revokeName(): void {
  askFor({
    title: 'Revoke by name', confirm: 'Revoke', isDestructive: true, required: ['name'],
    text: () => h('p', {}, 'All existing certificates with this name are revoked, including unlisted ones from earlier releases.'),
    fields: () => ({ name: { description: 'as given to kedge cert issue' } }),
    request: values => ['cert.revoke', values],
  });
}

function rotate(): void {
  askFor({
    title: 'Rotate the CA', confirm: 'Rotate', isDestructive: true,
    text: () => h('p', {}, 'All context files, join tokens and sessions from login links stop working, and the nodes get new web ',
      'certificates. VMs keep running. Remove a stolen node first.'),
    fields: () => ({ confirmation: confirmationField('rotate') }),
    confirmation: 'rotate', request: () => ['cert.rotate_ca', { confirm: true }],
  });
}

function day(time: string | null): string {
  return time?.startsWith('9999') ? 'never' : time ? date(time) : '';
}

function certificateTable(rows: CertificateEntry[]): Child {
  return table({
    id: 'certificates', rows, key: row => `${row.kind} ${row.name} ${row.id}`, empty: 'No certificates.',
    columns: [
      { title: 'Name', cell: row => h('b', {}, row.name), value: row => row.name, class: 'text' },
      { title: 'Kind', cell: row => row.kind, value: row => row.kind, class: 'wide' },
      { title: 'Role', cell: row => [row.role, row.project && soft(` in ${row.project}`)], value: row => row.role ?? '', class: 'wide' },
      { title: 'ID', cell: row => row.id ? h('code', {}, row.id.slice(0, 16)) : row.kind === 'user' && soft('all unlisted'), class: 'wide' },
      { title: 'Expires', cell: row => day(row.expires), value: row => row.expires ?? '' },
      { title: 'State', cell: row => badge(TONES[row.state] ?? 'warn', row.state), value: row => row.state },
      {
        title: '', class: 'number',
        cell: row => hasRole('admin') && row.role && row.state === 'valid' &&
          changeButton('Revoke', () => revoke(row), { class: 'small', 'aria-label': `Revoke ${row.name}` }),
      },
    ],
  });
}

function content({ ca, certificates }: CertificateList): Child {
  return [
    card('CA', null, facts([
      ['ID', ca.id && h('code', {}, ca.id.slice(0, 16))],
      ['Expires', day(ca.expires)],
      ['Rotation', ca.rotation ? ROTATIONS[ca.rotation] ?? ca.rotation : 'never rotated'],
    ])),
    h('section.card', {}, certificateTable(certificates)),
  ];
}

function revokeLogin({ id, user }: CliLogin): void {
  askFor({
    title: `Revoke this login of ${user}`, confirm: 'Revoke', isDestructive: true,
    text: () => h('p', {}, 'The user can log in again, unless the identity provider or its rules prevent that.'),
    request: () => ['login.revoke', { id }],
  });
}

function loginCard({ fingerprint, addresses, logins }: CliLogins): Child {
  return card('CLI logins', null,
    facts([['Command', h('code', {}, `kedge login ${addresses[0]} --fingerprint ${fingerprint}`)]]),
    table({
      id: 'logins', rows: logins, key: row => row.id, empty: 'No user of an identity provider is logged in with the CLI.',
      columns: [
        { title: 'User', cell: row => h('b', {}, row.user), value: row => row.user, class: 'text' },
        { title: 'From', cell: row => row.source, value: row => row.source, class: 'wide' },
        { title: 'Expires', cell: row => moment(row.expires), value: row => row.expires },
        {
          title: '', class: 'number',
          cell: row => hasRole('admin') && changeButton('Revoke', () => revokeLogin(row), { class: 'small', 'aria-label': `Revoke ${row.user}` }),
        },
      ],
    }));
}

export function certificatesPage(): Page {
  return {
    title: 'Certificates',
    view: () => [
      heading({
        title: 'Certificates', lead: 'The certificates of members and of the local administrator are renewed automatically.',
        actions: hasRole('admin') && [changeButton('Revoke by name', revokeName), changeButton('Rotate CA', rotate)],
      }),
      hasRole('auditor') ? loaded(query('cert.list', 5000, () => read('cert.list')), content)
        : note('warn', 'Only an admin or an auditor can see the certificates.'),
      hasRole('auditor') && loaded(query('login.list', 5000, () => read('login.list')), loginCard),
    ],
  };
}
