// SPDX-License-Identifier: Apache-2.0
// Time-limited roles.
import { canWrite, deleteButton } from '../actions';
import { call, path, rpc } from '../api';
import { showOnce, STAY_OPEN, toast } from '../dialog';
import { h } from '../dom';
import { moment, withLocalTimes } from '../format';
import { askFor } from '../prompt';
import { namesOf } from '../query';
import { Page } from '../route';
import { invalidate, state } from '../state';
import { Doc, Kind, Schema } from '../types';
import { changeButton, heading, soft } from '../widgets';
import { resourceTable } from './resources';

const DURATIONS: Record<string, number> = {
  '30 minutes': 30, '1 hour': 60, '4 hours': 240, '12 hours': 720, '1 day': 1440, '7 days': 10080, '30 days': 43200,
};
const HOLDERS: Record<string, string> = {
  'local user': 'user', 'user of a provider': 'provider-user', 'group of a provider': 'provider-group',
};

function holderField(choice: unknown): string {
  return HOLDERS[String(choice)] ?? 'user';
}

function documentOf({ holder, duration, ...fields }: Doc): Doc {
  const stem = /^[A-Za-z0-9][A-Za-z0-9-]{0,39}/.exec(String(fields[holderField(holder)]))?.[0] ?? 'grant';
  const suffix = Math.floor(Math.random() * 2 ** 32).toString(16).padStart(8, '0');
  const expires = new Date(Date.now() + (DURATIONS[String(duration)] ?? 0) * 60e3).toISOString().slice(0, 19) + 'Z';
  return { kind: 'role-grant', name: `${stem}-${suffix}`, expires, ...fields };
}

/** The server creates the login of a user who has none. */
async function submitConsole({ user, vm, duration, reason }: Doc): Promise<unknown> {
  const json = { name: user, vm, reason, expires_sec: (DURATIONS[String(duration)] ?? 0) * 60 };
  const { password, expires = '' } = await rpc('user.grant', json, { isUnrepeatable: true });
  invalidate();
  if (!password) return toast(`User ${user} has the console of ${vm} until ${moment(expires)}, with the existing password.`);
  showOnce(`Password of ${user}`, password, h('p', {}, `The user ${user} can log in to this web UI until ${moment(expires)}, and is then deleted.`));
  return STAY_OPEN;
}

export function grantConsole(vm: string): void {
  askFor({
    title: `Grant console: ${vm}`, about: ['vm', vm], confirm: 'Grant', initial: { duration: '4 hours' }, required: ['user', 'duration'],
    text: () => soft('The user gets the screen, the serial console and the power of this VM, and nothing else.'),
    fields: () => ({
      user: { description: 'a local user, or a new name for a temporary login' },
      duration: { enum: Object.keys(DURATIONS) },
      reason: { description: 'for the audit trail' },
    }),
    submit: values => submitConsole({ ...values, vm }),
  });
}

function grant(kind: Kind): void {
  const field = (name: string): Schema | false => kind.schema.properties?.[name] ?? false;
  askFor({
    title: 'Grant a role', confirm: 'Grant',
    initial: { holder: 'local user', role: 'operator', duration: '1 hour' },
    required: ['holder', 'provider', ...Object.values(HOLDERS), 'role', 'vm', 'duration', 'reason'],
    text: () => soft('The role also applies to open sessions, and ends automatically.'),
    fields: values => {
      const holder = holderField(values.holder);
      return {
        holder: namesOf('identity-provider').length > 0 ? { enum: Object.keys(HOLDERS) } : { enum: ['local user'] },
        provider: holder !== 'user' && field('provider'),
        [holder]: field(holder),
        role: field('role'),
        vm: values.role === 'console' && { enum: state.status?.vms.map(vm => vm.name) ?? [] },
        'in-project': values.role !== 'console' && field('in-project'),
        duration: { enum: Object.keys(DURATIONS) },
        reason: field('reason'),
      };
    },
    submit: values => call('POST', path(kind.path), { json: documentOf(values) }).then(invalidate),
  });
}

function holderOf(spec: Doc): string {
  if (spec.user) return String(spec.user);
  return spec['provider-group'] ? `group ${spec.provider}/${spec['provider-group']}` : `${spec.provider}/${spec['provider-user']}`;
}

export function grantsPage(kind: Kind): Page {
  return {
    title: 'Role grants',
    view: () => [
      heading({
        title: 'Role grants', lead: 'Roles for a limited time. Expired grants are in the audit trail.',
        actions: canWrite(kind.kind) && changeButton('Grant role', () => grant(kind), { class: 'primary' }),
      }),
      resourceTable(kind, [
        { title: 'Holder', cell: ({ spec }) => holderOf(spec), value: ({ spec }) => holderOf(spec), class: 'text' },
        {
          title: 'Role', value: ({ spec }) => String(spec.role),
          cell: ({ spec }) => [String(spec.role), !!spec['in-project'] && soft(` in ${spec['in-project']}`), !!spec.vm && soft(` of ${spec.vm}`)],
        },
        { title: 'Expires', cell: ({ spec }) => withLocalTimes(String(spec.expires)), value: ({ spec }) => String(spec.expires) },
        { title: 'Reason', cell: ({ spec }) => String(spec.reason), value: ({ spec }) => String(spec.reason), class: 'wide text' },
        { title: '', class: 'number wide', cell: ({ name }) => deleteButton(kind.kind, name, { class: 'small' }) },
      ]),
    ],
  };
}
