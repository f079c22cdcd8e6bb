// SPDX-License-Identifier: Apache-2.0
// The state of all backups, their targets and policies, and the repositories that the targets hold.
import { createButton } from '../actions';
import { messageOf } from '../api';
import { backupJobs, backups, BUILTIN, isOwn, listing, pagedListing, pageOfRepository, stateOf, subjectName, subjectOf, targetList, targets,
  vmNamed, vmOf } from '../backup/data';
import { downloadKey, testTarget } from '../backup/operations';
import { pauseButton, resumeButton } from '../backup/pause';
import { rebuild } from '../backup/rebuild';
import { backupTable, clusterCell, jobsCard, pointCards, refreshButton } from '../backup/tables';
import { noTarget } from '../backup/vm';
import { toast } from '../dialog';
import { Child, h } from '../dom';
import { bytes, capitalize, count, labelOf, moment, sum, title } from '../format';
import { alertList } from '../health';
import { statusOf } from '../query';
import { href, Page, pageOf } from '../route';
import { standbys } from '../site/data';
import { hasRole } from '../state';
import { Column, table } from '../table';
import { taskButton } from '../tasks';
import { Backup, Doc, Kind, PointList, Repository, Resource, Status } from '../types';
import { badge, card, changeButton, heading, link, loaded, note, soft, tile } from '../widgets';
import { objectPage, resourceTable } from './resources';

const RECENT_JOBS = 3;
/** The table shows the alerts of single VMs. */
const GENERAL_ALERTS = [
  'backup-uncovered', 'backup-key-not-exported', 'backup-target-failing', 'backup-target-filling', 'backup-target-recycling', 'backup-target-erasing',
  'backup-target-at-risk', 'backup-policy-unmatched', 'backup-paused',
];

function frame(section: string, lead: string, actions: Child): Child {
  return heading({ title: title(section), lead, actions });
}

const UNPROTECTED: Omit<Backup, 'vm'> = {
  project: null, vm_exists: true, target: '', repository: '', scheduled: false, overdue: false, next_run: null, next_drill: null,
  points: 0, newest: null, stored_bytes: 0, failures: 0, error: null, problem: null, damage: null, hold: null, verified: null,
  sampled: null, pruned: null, prune_failures: 0, prune_error: null, drill: null,
};

/** Adds a row for each VM with disks that has none. The VMs of drills are temporary, and standbys are backed up by the other site. */
function withUnprotected(rows: Backup[], status: Status): Backup[] {
  const known = new Set(rows.filter(row => row.vm_exists && row.target !== BUILTIN).map(row => row.vm));
  const hasDisks = new Set(status.volumes.map(volume => volume.vm));
  const exempt = new Set([...backupJobs().map(job => `drill-${job.id}`), ...standbys().map(vm => vm.name)]);
  const others = status.vms.filter(({ name }) => hasDisks.has(name) && !known.has(name) && !exempt.has(name));
  return [...rows, ...others.map(vm => ({ ...UNPROTECTED, vm: vm.name }))].sort((a, b) => a.vm.localeCompare(b.vm));
}

function tiles(rows: Backup[]): Child {
  const vms = (test: (row: Backup) => unknown): number => new Set(rows.filter(row => row.vm_exists && subjectOf(row) === 'vm' && test(row)).map(row => row.vm)).size;
  const all = vms(() => true), problems = rows.filter(row => ['bad', 'warn'].includes(stateOf(row)[0])).length;
  return h('div.tiles', {},
    tile(href('backup-policies'), 'Protected VMs', `${vms(row => stateOf(row)[0] === 'good')} of ${all}`, 'backed up on schedule'),
    tile(href('jobs'), 'Problems', String(problems), 'need attention', problems > 0 && 'bad'),
    tile(href('events'), 'Tested VMs', `${vms(row => row.drill)} of ${all}`, 'have passed a drill'),
    tile(href('repositories'), 'Stored', bytes(sum(rows, row => row.stored_bytes)), `in ${count(sum(rows, row => row.points), 'point')}`));
}

function summary(own: Backup[], status: Status): Child {
  const rows = withUnprotected(own, status);
  return [
    targets()?.length === 0 ? noTarget() : own.every(row => row.target === BUILTIN) ? note('busy', h('p', {}, 'This cluster has no backups yet. A ', h('a', { href: href('backup-policies') }, 'policy'),
      ' takes them on a schedule. The backups of other clusters are under ', h('a', { href: href('repositories') }, 'Repositories'), '.')) : tiles(rows),
    h('section.card', {}, backupTable(rows, false)),
    jobsCard(backupJobs(), RECENT_JOBS),
  ];
}

export function backupsPage(): Page {
  return {
    title: 'Backups',
    view: status => [
      frame('backups', 'The newest point of each VM on each target, and when it was last tested.',
        [backups().data?.some(row => row.points > 0) && taskButton('restore-file'), taskButton('set-up-backups', { class: 'primary' })]),
      alertList(status.alerts.filter(alert => GENERAL_ALERTS.includes(alert.code)), status),
      loaded(backups(), rows => summary(rows, status)),
    ],
  };
}

function testButton(name: string): Child {
  const test = async (): Promise<void> => {
    toast(`Testing ${name}…`, false, name);
    await testTarget(name).then(text => toast(text, false, name), error => toast(capitalize(messageOf(error)), true, name));
  };
  return hasRole('admin') && changeButton('Test', test, { 'aria-label': `Test ${name}` });
}

function keyButton(target: string): Child {
  return hasRole('admin') && changeButton('Download key', () => downloadKey(target), { 'aria-label': `Download key of ${target}` });
}

/** S3 and Azure do not report their space. */
function freeSpace(target: Resource): Child {
  const { total_bytes: total, free_bytes: free = 0, limit_in_hours: hours, recycle_bin: bin } = statusOf('backup-target', target);
  return !!total && [`${bytes(free)} of ${bytes(total)}`,
    hours !== undefined && h('small.detail', {}, `90% full in ${count(Math.round(hours / 24), 'day')}`),
    !!bin && h('small.detail', {}, `recycle bin: ${bin}`)];
}

export function targetsPage(kind: Kind): Page {
  const stored = ({ name }: Resource): number => sum((backups().data ?? []).filter(row => row.target === name), row => row.stored_bytes);
  const location = ({ spec }: Resource): string => [spec.path ?? spec.url, spec.prefix].filter(Boolean).join('/');
  const columns: Column<Resource>[] = [
    { title: 'Type', cell: row => String(row.spec.type), value: row => String(row.spec.type), class: 'wide' },
    { title: 'Location', cell: location, value: location, class: 'text wide' },
    { title: 'Stored', cell: row => bytes(stored(row)), value: stored, class: 'number wide' },
    { title: 'Free', cell: row => !statusOf('backup-target', row).problem && freeSpace(row) || soft('unknown'), value: row => statusOf('backup-target', row).free_bytes ?? 0, class: 'number' },
    { title: 'Key', cell: row => statusOf('backup-target', row).key_saved ? 'exported' : badge('warn', 'not exported') },
    { title: '', cell: row => h('div.actions', {}, testButton(row.name), keyButton(row.name)), class: 'number' },
  ];
  return {
    title: 'Backup targets',
    view: () => [frame(kind.path, 'Targets store the points, encrypted with their key.', createButton(kind)), resourceTable(kind, columns)],
  };
}

export function targetPage(kind: Kind, name: string, tab: string): Page {
  return objectPage(kind, name, tab, () => keyButton(name),
    target => ({ free_bytes: freeSpace(target), total_bytes: false, limit_in_hours: false, bucket: statusOf('backup-target', target).bucket?.summary }));
}

function selection({ spec }: Resource): string {
  const labels = Object.entries(spec['match-labels'] ?? {}).map(labelOf).join(' and ');
  return [...(spec.vms ?? []) as string[], labels].filter(Boolean).join(', ') || 'all';
}

function retention({ spec }: Resource): string {
  const rules = Object.entries(spec.keep ?? {}).filter(([, n]) => n).map(([rule, n]) => rule === 'last' ? `last ${n}` : `${n} ${rule}`);
  return rules.join(', ') || 'all points';
}

function withZone(text: string): string {
  return /:\d\d$/.test(text) ? `${text} UTC` : text;
}

function timing({ schedule, interval }: Doc): string {
  return schedule ? withZone(String(schedule)) : `every ${interval}`;
}

function policyWording(policy: Resource): Record<string, Child> {
  const { spec } = policy, include = (spec.include ?? []) as string[], drill = spec.drill as Doc | undefined;
  return {
    vms: selection(policy), 'match-labels': false, include: include.length > 0 && include.join(', '),
    schedule: timing(spec), interval: false, keep: retention(policy), 'max-age': spec['max-age'] === '0s' ? 'automatic' : undefined,
    drill: drill ? `${timing(drill)}; waits ${drill.timeout} for ${drill.console ? `“${drill.console}” on the console` : 'the guest agent'}` : 'none',
  };
}

export function policyPage(kind: Kind, name: string, tab: string): Page {
  return objectPage(kind, name, tab, undefined, policyWording);
}

export function policiesPage(kind: Kind): Page {
  const pausedUntil = (row: Resource): string | undefined => statusOf('backup-policy', row).paused_until;
  const schedule = (row: Resource): Child => {
    const until = pausedUntil(row);
    return [timing(row.spec), !!row.spec.window && h('small.detail', {}, withZone(String(row.spec.window))),
      until && h('small.detail', {}, badge('warn', `paused until ${moment(until)}`))];
  };
  const drill = ({ spec }: Resource): Child => spec.drill ? timing(spec.drill as Doc) : soft('none');
  const columns: Column<Resource>[] = [
    { title: 'VMs', cell: selection, value: selection, class: 'text' },
    { title: 'Target', cell: row => link('backup-target', String(row.spec.target)), value: row => String(row.spec.target), class: 'wide' },
    { title: 'Schedule', cell: schedule },
    { title: 'Keeps', cell: retention, class: 'text wide' },
    { title: 'Drills', cell: drill, class: 'wide' },
    { title: '', cell: row => h('div.actions', {}, pausedUntil(row) ? resumeButton(row.name) : pauseButton(row.name)), class: 'number' },
  ];
  return {
    title: 'Backup policies',
    view: () => [frame(kind.path, 'Policies select VMs, and set their schedule, retention and drills.', [pauseButton(), createButton(kind)]), resourceTable(kind, columns)],
  };
}

function presence(repository: Repository): string {
  if (vmOf(repository) || backups().data?.some(row => row.vm_exists && row.repository === repository.repository)) return 'exists here';
  return !isOwn(repository) ? 'not in this cluster' : vmNamed(repository.vm) ? 'deleted; the name is reused' : 'deleted';
}

function repositoryTable(target: string, { repositories, warnings }: Pick<PointList, 'repositories' | 'warnings'>): Child {
  return [warnings.map(text => note('warn', capitalize(text))), table({
    id: `repositories ${target}`, rows: [...repositories].sort((a, b) => a.vm.localeCompare(b.vm)), key: row => row.repository,
    hasFilter: repositories.length > 10, empty: warnings.length > 0 ? 'The repositories cannot be listed.' : 'The target has no repositories.',
    columns: [
      {
        title: 'VM', value: row => `${subjectName(row)} ${row.description ?? ''}`, class: 'text',
        cell: row => [h('a', { href: pageOfRepository(row) }, subjectName(row)), !!row.description && h('small.detail', {}, row.description)],
      },
      { title: 'State', cell: presence, value: presence, class: 'text' },
      { title: 'Written by', cell: clusterCell, value: row => row.cluster },
      { title: 'UUID', cell: row => h('code', {}, row.repository.slice(-36)), value: row => row.repository.slice(-36), class: 'wide' },
      { title: '', cell: row => subjectOf(row) === 'site' && !isOwn(row) && hasRole('admin') && changeButton('Rebuild site', () => rebuild(row)) },
    ],
  })];
}

function builtinCard({ id }: Status): Child {
  const repositories = (backups().data ?? []).filter(row => row.target === BUILTIN).map(row => ({ ...row, cluster: id, uuid: row.repository.slice(-36) }));
  return repositories.length > 0 && card('Snapshots inside the cluster', null, repositoryTable(BUILTIN, { repositories, warnings: [] }));
}

export function repositoriesPage(): Page {
  return {
    title: 'Repositories',
    view: status => [
      frame('repositories', 'What the targets hold, including the backups of deleted VMs and of other clusters.', refreshButton()),
      targets()?.length === 0 && noTarget(),
      loaded(targetList(), all => all.map(({ name }) => h('div', { key: name },
        card(`Target ${name}`, null, loaded(listing({ target: name }), result => repositoryTable(name, result)))))),
      builtinCard(status),
    ],
  };
}

/** The points that one cluster has written for the VMs called `name`. */
export function repositoryPage(cluster: string, name: string): Page {
  return {
    title: `Backups of ${name}`,
    view: status => {
      const rows = (backups().data ?? []).filter(row => row.vm === name && cluster === status.id);
      // Naming a cluster searches the targets, which misses the built-in snapshots.
      const points = pagedListing(rows.some(row => row.points > 0) ? { name } : { name, cluster });
      return [
        heading({
          title: `Backups of ${subjectName({ vm: name })}`, parent: ['Repositories', href('repositories')],
          lead: cluster === status.id ? 'Written by this cluster.' : `Written by the cluster ${cluster}. This cluster only reads them.`,
          actions: vmNamed(name) && h('a.button', { href: pageOf('vm', name) }, `Open VM ${name}`),
        }),
        pointCards(points),
        rows.length > 0 && card('Protection', null, backupTable(rows, true)),
        jobsCard(backupJobs(name), RECENT_JOBS),
      ];
    },
  };
}
