// SPDX-License-Identifier: Apache-2.0
// Compose stacks, and the operations on a whole stack.
import { rpc } from '../api';
import { targets } from '../backup/data';
import { FREEZE, freezeParameters, snapshotFields, snapshotRequest } from '../backup/operations';
import { Child, h, redraw } from '../dom';
import { STAY_OPEN, toast } from '../dialog';
import { bytes, capitalize, moment } from '../format';
import { runJob, watchJob } from '../jobs';
import { healthView } from '../outcome';
import { askFor, confirmationField, Fields } from '../prompt';
import { Query, query, read } from '../query';
import { RebuildPlan, Stack, StackMember } from '../results';
import { go, href, Page } from '../route';
import { hasRole, invalidate, state as cluster } from '../state';
import { table } from '../table';
import { Doc } from '../types';
import { ago, badge, card, changeButton, facts, heading, joined, link, loaded, note, notFound, soft, Tone } from '../widgets';
import { updateStack } from '../wizards/compose';
import { openWizard } from '../wizards/wizard';

const REFRESH_MS = 5000;
const TONES: Record<string, Tone> = { healthy: 'good', starting: 'busy', testing: 'busy', partial: 'warn', failing: 'bad' };

function stacks(): Query<Stack[]> {
  return query('stacks', REFRESH_MS, async () => (await read('stack.list')).stacks);
}

function stateBadge({ state }: Stack): Child {
  return cluster.status?.quorum ? badge(TONES[state] ?? 'off', state) : badge('off', 'unknown');
}

function targetFields(): Fields {
  const names = (targets() ?? []).map(({ name }) => name);
  return { target: names.length > 0 && { enum: names, default: names[0], description: 'where the backups are' } };
}

// ---- operations ----

function warn({ warning }: { warning?: string }): void {
  if (warning) toast(capitalize(warning), true);
  invalidate();
}

function askStart({ name, project }: Stack): void {
  askFor({
    title: `Start ${name}`, confirm: 'Start', text: () => h('p', {}, 'Each service starts after those that it depends on. Completed jobs do not run again.'),
    request: () => ['stack.start', { name, project }], submit: async () => warn(await rpc('stack.start', { name, project })),
  });
}

function askStop({ name, project }: Stack): void {
  askFor({
    title: `Shut down ${name}`, confirm: 'Shut down', isDestructive: true,
    text: () => h('p', {}, 'Each service stops before those that it depends on.'),
    job: `Shutdown of ${name}`, request: () => ['stack.stop', { name, project }],
  });
}

/** Without `project`, because the configuration belongs to none. */
async function takePoints(what: string, parameters: Doc): Promise<void> {
  const result = await rpc('stack.backup', parameters);
  for (const { subject, id } of result.jobs) watchJob(`${what} of ${subject}`, id);
  warn(result);
}

function askSnapshot({ name, project }: Stack): void {
  askFor({
    title: `Create a snapshot of ${name}`, confirm: 'Create snapshot', required: ['name'], fields: snapshotFields,
    text: () => h('p', {}, 'All VMs of the stack are saved together, each at its own instant.'),
    request: values => ['stack.backup', { ...snapshotRequest(name, values), project }],
    submit: values => takePoints('Snapshot', { ...snapshotRequest(name, values), project }),
  });
}

function askBackup({ name }: Stack): void {
  askFor({
    title: `Back up ${name}`, confirm: 'Back up', fields: () => ({ ...targetFields(), freeze: FREEZE }),
    text: () => h('p', {}, 'All VMs of the stack are backed up. For an admin, so are its network, secrets and load balancer.'),
    request: ({ target, freeze }) => ['stack.backup', { name, target, ...freezeParameters(freeze) }],
    submit: ({ target, freeze }) => takePoints('Backup', { name, target, ...freezeParameters(freeze) }),
  });
}

function askDrill({ name, project }: Stack): void {
  askFor({
    title: `Run a drill of ${name}`, confirm: 'Run drill', fields: targetFields,
    text: () => h('p', {}, 'Copies of the running services are restored from their newest backups into a closed network. ',
      'The drill passes once all are healthy, and removes them. It needs as much space and memory as the stack, which is not affected.'),
    job: `Drill of ${name}`, request: ({ target }) => ['stack.drill', { name, project, target }],
  });
}

function askRollback({ name, project }: Stack): void {
  askFor({
    title: `Roll back ${name}`, confirm: 'Roll back', isDestructive: true, required: ['snapshot'],
    text: () => h('p', {}, 'The stack is shut down, all its disks return to the snapshot, and it starts again. ',
      'Their current content is first saved as snapshots named before-rollback-…, so you can undo this.'),
    fields: () => ({ snapshot: { description: 'a name that every VM of the stack has a snapshot of' } }),
    job: `Rollback of ${name}`, request: ({ snapshot }) => ['stack.rollback', { name, project, at: snapshot }],
  });
}

function askRemoval({ name, project }: Stack): void {
  askFor({
    title: `Remove ${name}`, confirm: 'Remove', isDestructive: true,
    text: () => h('p', {}, 'Its containers, network and load balancer are deleted. Its volumes and secrets remain for the next import.'),
    fields: () => ({ confirmation: confirmationField(name) }),
    confirmation: name, request: () => ['stack.remove', { name, project }],
    submit: async () => {
      watchJob(`Removal of ${name}`, (await rpc('stack.remove', { name, project })).id);
      go(href('stacks'));
    },
  });
}

function planView({ time, objects }: RebuildPlan): Child {
  return [h('p', {}, `The stack as it was defined${time ? ` at ${moment(time)}` : ''}:`),
    h('ul.results', {}, objects.map(({ kind, name, action, reason }) =>
      h('li', {}, h('b', {}, `${kind} ${name}`), badge(action === 'restore' ? 'good' : action === 'keep' ? 'off' : 'bad', action), reason && h('small', {}, reason))))];
}

/** The first submission shows the plan. */
function askRestore(): void {
  let planned: { key: string; plan: RebuildPlan } | undefined;
  const keyOf = ({ stack, target }: Doc): string => JSON.stringify([stack, target ?? targets()?.[0]?.name]);
  let isCurrent = false;
  askFor({
    title: 'Restore a deleted stack', confirm: () => isCurrent ? 'Restore' : 'Show plan', required: ['stack'],
    text: () => h('p', {}, 'Its VMs, network, secrets and load balancer return from the newest backups. Nothing that exists is changed.'),
    fields: () => ({ stack: { description: 'its name' }, ...targetFields() }),
    outcome: values => (isCurrent = planned?.key === keyOf(values)) && planned && planView(planned.plan),
    submit: async values => {
      if (planned?.key === keyOf(values))
        return runJob(`Restore of ${String(values.stack)}`, 'site.rebuild', { ...values, repository: planned.plan.repository, point: planned.plan.point });
      planned = { key: keyOf(values), plan: await rpc('site.rebuild_plan', values) };
      isCurrent = true;
      redraw();
      return STAY_OPEN;
    },
  });
}

// ---- pages ----

export function stacksPage(): Page {
  return {
    title: 'Stacks',
    view: () => [
      heading({
        title: 'Stacks', lead: 'Applications from Compose files. To add one, choose Create VM.',
        actions: hasRole('admin') && changeButton('Restore a deleted stack', askRestore),
      }),
      h('section.card', {}, loaded(stacks(), rows => table({
        id: 'stacks', rows, key: row => row.name, hasFilter: true, empty: 'No stacks.',
        columns: [
          { title: 'Name', cell: row => h('a', { href: href('stacks', row.name) }, row.name), value: row => row.name },
          { title: 'State', cell: stateBadge, value: row => row.state },
          { title: 'Ready VMs', cell: row => `${row.ready_vms} of ${row.vms.filter(vm => !vm.completed && !vm.disabled).length}`, class: 'number' },
          { title: 'Address', cell: row => row.address, class: 'wide' },
          { title: 'Disks', cell: row => bytes(row.reserved_bytes), value: row => row.reserved_bytes, class: 'number wide' },
          { title: 'Last backup', cell: row => ago(row.last_backup), class: 'wide' },
          { title: 'Last drill', cell: row => ago(row.last_drill), class: 'wide' },
        ],
      }))),
    ],
  };
}

function healthCell({ run, completed, state, health }: StackMember): Child {
  if (!run) return badge('off', completed ? 'completed' : state);
  return healthView({ health });
}

function actionsOf(stack: Stack): Child {
  const runs = stack.vms.some(vm => vm.run);
  return hasRole('operator', true) && !['standby', 'testing'].includes(stack.state) && [
    stack.vms.some(vm => !vm.run && !vm.completed && !vm.disabled) && changeButton('Start', () => askStart(stack)),
    runs && changeButton('Shut down', () => askStop(stack)),
    changeButton('Update', () => void openWizard(updateStack, { stack: stack.name })),
    changeButton('Snapshot', () => askSnapshot(stack)), changeButton('Roll back', () => askRollback(stack)),
    changeButton('Back up', () => askBackup(stack)), changeButton('Drill', () => askDrill(stack)),
    changeButton('Remove', () => askRemoval(stack)),
  ];
}

function stackView(stack: Stack): Child {
  return [
    heading({ title: stack.name, parent: ['Stacks', href('stacks')], mark: stateBadge(stack), actions: actionsOf(stack) }),
    card('Services', null, table({
      id: 'stack-services', rows: stack.vms, key: row => row.name, empty: 'No services.',
      columns: [
        { title: 'VM', cell: row => link('vm', row.name) },
        { title: 'Services', cell: row => row.services.map(({ name, image }) => h('div', {}, name, soft(` ${image ?? ''}`))), class: 'text' },
        { title: 'Health', cell: healthCell, class: 'text' },
        { title: 'Starts after', cell: row => joined(row.after.map(name => link('vm', name))), class: 'text wide' },
      ],
    })),
    card('Recovery', null, facts([
      ['Project', stack.project], ['Address', stack.address], ['Disks', bytes(stack.reserved_bytes)],
      ['Last backup', ago(stack.last_backup)], ['Last drill', ago(stack.last_drill)],
      ['Recovery plan', stack.recovery_plan ? link('recovery-plan', stack.recovery_plan) : soft('none has all its VMs')],
    ]), !stack.has_configuration_backup && note('warn', 'A deleted stack can be restored only if a backup policy includes the configuration.')),
  ];
}

export function stackPage(name: string): Page {
  return {
    title: name,
    view: () => loaded(stacks(), all => {
      const stack = all.find(candidate => candidate.name === name);
      return stack ? stackView(stack) : notFound(`The stack ${name}`);
    }),
  };
}
