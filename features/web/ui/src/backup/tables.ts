// SPDX-License-Identifier: Apache-2.0
// The tables that the pages about backups share.
import { Child, h } from '../dom';
import { bytes, capitalize, count, duration, moment, withLocalTimes } from '../format';
import { byUrgency, stateBadge } from '../health';
import { isActive, jobTable } from '../jobs';
import { pageOf } from '../route';
import { hasRole, invalidate } from '../state';
import { Column, table } from '../table';
import { Backup, Job, Point, PointList, Repository } from '../types';
import { ago, badge, button, card, changeButton, link, loaded, note, soft, time } from '../widgets';
import { BUILTIN, isOwn, isSnapshot, pageOfRepository, Pages, stateOf, subjectName, subjectOf, vmOf } from './data';
import { browse } from './files';
import { destroy, diskNames, drill, forget, IN_CLUSTER, prune, release, restore, restoreVolume, rollBack, shorten, verify } from './operations';

function targetLink(name: string): Child {
  return name === BUILTIN ? IN_CLUSTER : link('backup-target', name);
}

/** Includes the age of the newest point where a narrow screen hides its column. */
function stateCell(row: Backup, showsAge: boolean): Child {
  return [stateBadge(stateOf(row)), ' ', showsAge && row.newest && h('small.soft.narrow', {}, ago(row.newest)),
    row.paused_until && h('small.detail', {}, `until ${moment(row.paused_until)}`),
    [row.hold, row.damage, row.error, row.problem, row.prune_error, row.earlier_retention].map(text => text && h('small.detail', { title: text }, capitalize(withLocalTimes(text))))];
}

function lastCheck({ verified, sampled }: Backup): number {
  return Math.max(Date.parse(verified ?? '') || 0, Date.parse(sampled ?? '') || 0);
}

/** A scheduled verification reads only a sample, so some data is older than the last one. */
function verifiedCell(row: Backup): Child {
  const { verified, sampled, verified_since: since } = row;
  return [ago(verified), sampled && lastCheck(row) > (Date.parse(verified ?? '') || 0) && h('small.detail', {}, 'a sample ', ago(sampled)),
    since && since !== verified && h('small.detail', { title: 'All data was written or read back since then' }, 'oldest data ', ago(since))];
}

function nextRun(when?: string | null): Child {
  return when && h('small.detail', {}, `next ${moment(when)}`);
}

function drillCell({ drill: last, next_drill }: Backup): Child {
  return [ago(last?.passed ?? null), last && h('small.detail', {}, `restore ${duration(last.restore_ms)}, boot ${duration(last.boot_ms)}`),
    !!last?.goal_ms && h('small.detail', {}, `${last.restore_ms + last.boot_ms > last.goal_ms ? 'over' : 'within'} the goal of ${duration(last.goal_ms)}`),
    nextRun(next_drill)];
}

function maintenance(row: Backup): Child {
  const action = (label: string, open: (row: Backup) => void, props = {}): Child =>
    changeButton(label, () => open(row), { 'aria-label': `${label} ${row.vm} on ${row.target}`, ...props });
  return hasRole('operator', true) && h('div.actions', {},
    (row.points > 0 || !!row.damage) && [
      action('Verify', verify), subjectOf(row) === 'vm' && action('Drill', drill), hasRole('admin') && (row.scheduled || !!row.damage) && action('Prune', prune)],
    hasRole('admin') && !!row.earlier_retention && action('Shorten retention', shorten, { class: 'caution' }),
    hasRole('admin') && !!row.hold && action('Release hold', release, { class: 'caution' }),
    hasRole('admin') && !row.vm_exists && row.target !== BUILTIN && action('Delete all', destroy, { class: 'caution' }));
}

/** A row without a target stands for a VM that has no backups. */
export function backupTable(rows: Backup[], isOfOneVm: boolean): Child {
  const ofTarget = (cell: (row: Backup) => Child) => (row: Backup): Child => !!row.target && cell(row);
  const vm: Column<Backup> = {
    title: 'VM', value: subjectName, class: 'text',
    cell: row => h('a', { href: row.vm_exists && subjectOf(row) === 'vm' ? pageOf('vm', row.vm, 'backups') : pageOfRepository(row) }, subjectName(row)),
  };
  const columns: Column<Backup>[] = [
    { title: 'Target', cell: row => targetLink(row.target), value: row => row.target, class: isOfOneVm ? '' : 'wide' },
    { title: 'State', cell: row => stateCell(row, isOfOneVm), value: row => stateOf(row)[1], class: 'text' },
    { title: 'Newest', cell: ofTarget(row => [ago(row.newest), nextRun(row.next_run)]), value: row => Date.parse(row.newest ?? '') || 0, class: isOfOneVm ? 'wide' : '' },
    { title: 'Kept', cell: ofTarget(row => h('span', { title: row.pruned && `Pruned ${moment(row.pruned)}` }, row.points)), value: row => row.points, class: 'number wide' },
    { title: 'Stored', cell: ofTarget(row => bytes(row.stored_bytes)), value: row => row.stored_bytes, class: 'number wide' },
    { title: 'Verified', cell: ofTarget(verifiedCell), value: lastCheck, class: 'wide' },
    { title: 'Restore drill', cell: ofTarget(drillCell), value: row => Date.parse(row.drill?.passed ?? '') || 0, class: 'wide' },
  ];
  return table({
    id: `backups ${isOfOneVm}`, rows: byUrgency(rows, stateOf), key: row => `${row.vm} ${row.target} ${row.repository}`, hasFilter: !isOfOneVm,
    empty: isOfOneVm ? 'No policy selects this VM, and this cluster has not backed it up.' : 'There are no VMs with disks, and no backups.',
    columns: isOfOneVm ? [...columns, { title: '', cell: maintenance, class: 'number' }] : [vm, ...columns],
  });
}

export function clusterCell(repository: Repository): Child {
  return isOwn(repository) ? 'this cluster' : h('code', { title: repository.cluster }, repository.cluster.slice(0, 8));
}

function pointActions(point: Point): Child {
  const action = (label: string, open: (point: Point) => void, props = {}): Child =>
    changeButton(label, () => open(point), { 'aria-label': `${label} ${point.snapshot ?? moment(point.time)}`, ...props });
  return hasRole('operator', true) && h('div.actions', {},
    subjectOf(point) === 'vm' && action('Restore', restore),
    subjectOf(point) === 'volume' && action('Restore', restoreVolume),
    ['vm', 'volume'].includes(subjectOf(point)) && action('Files', browse),
    vmOf(point) && action('Roll back', rollBack),
    isOwn(point) && (!!point.snapshot || hasRole('admin')) && action('Delete', forget, { class: 'caution' }));
}

function pointCell(point: Point): Child {
  const skipped = point.skipped_disks?.length && h('small.detail', {}, `without ${diskNames(point.skipped_disks)}`);
  return [point.snapshot ? [h('b', {}, point.snapshot), h('small.detail', {}, time(point.time))] : time(point.time), skipped || null];
}

/** Tells apart the VMs that have had one name. */
function origin(point: Point): Child {
  const uuid = point.repository.slice(-36);
  const holders = point.holders?.map(({ node, available }) => available ? node : `${node} (down)`).join(', ');
  return [targetLink(point.target), holders && h('small.detail', {}, holders), !(isOwn(point) && vmOf(point)) &&
    h('small.detail', { title: point.repository }, isOwn(point) ? '' : `cluster ${point.cluster.slice(0, 8)}, `, `VM ${uuid.slice(0, 8)}`)];
}

function pointTable({ points, warnings }: PointList, ofSnapshots: boolean): Child {
  const rows = points.filter(point => isSnapshot(point) === ofSnapshots).reverse(), noun = ofSnapshots ? 'snapshot' : 'backup';
  return table({
    id: `${noun}s of one`, rows, hasFilter: rows.length > 10, key: point => `${point.target} ${point.repository} ${point.id}`,
    empty: warnings.length > 0 ? `The ${noun}s cannot be listed completely.` : `No ${noun}s.`,
    columns: [
      { title: capitalize(noun), cell: pointCell, value: point => `${point.time} ${moment(point.time)} ${point.snapshot ?? ''}`, class: 'text' },
      { title: 'ID', cell: point => h('code', { title: point.id }, point.id.slice(0, 12)), value: point => point.id, class: 'wide' },
      {
        title: 'Consistency', class: 'wide',
        cell: point => point.lost_bytes ? badge('warn', `incomplete: ${bytes(point.lost_bytes)} were unreadable`)
          : point.frozen ? 'frozen' : point.freeze_failed ? badge('warn', 'crash-consistent: freeze failed') : 'crash-consistent',
      },
      { title: 'Size', cell: point => bytes(point.bytes), value: point => point.bytes, class: 'number wide' },
      { title: 'Added', cell: point => bytes(point.added_bytes), value: point => point.added_bytes, class: 'number wide' },
      { title: 'Location', cell: origin, value: point => point.target },
      { title: '', cell: pointActions, class: 'number long' },
    ],
  });
}

function pager({ shown, newer, older }: Pages): Child {
  const omitted = shown.data?.omitted ?? 0;
  return (!!newer || omitted > 0) && h('p.more', { 'data-pager': true },
    newer && button('Newer points', newer), ' ', older && button('Older points', older), ' ',
    omitted > 0 && soft(`${count(omitted, 'older point')} not shown.`));
}

/** Only the first page has the snapshots with a name. */
function withNamed(page: PointList, { first, newer }: Pages): PointList {
  const named = newer ? first.data?.points.filter(point => point.snapshot) ?? [] : [];
  return { ...page, points: [...page.points, ...named].sort((a, b) => a.time.localeCompare(b.time)) };
}

export function refreshButton(): Child {
  return button('Refresh', invalidate, { class: 'small' });
}

/** What a page adds to the cards. */
export interface Additions { snapshotActions?: Child; backupActions?: Child; backupNote?: Child }

export function pointCards(pages: Pages, { snapshotActions, backupActions, backupNote }: Additions = {}): Child {
  const result = pages.shown;
  return h('div.points', { 'data-points': true },
    result.data?.warnings.map(text => note('warn', capitalize(text))),
    card('Snapshots', h('div.actions', {}, snapshotActions), loaded(result, listing => pointTable(withNamed(listing, pages), true))),
    card('Backups', h('div.actions', {}, refreshButton(), backupActions), backupNote, loaded(result, listing => pointTable(listing, false)), pager(pages)));
}

/** Shows the active jobs, the failures that no later job has superseded, and the `recent` latest ones. */
export function jobsCard(all: Job[], recent: number): Child {
  const isLatest = (job: Job, i: number): boolean => !all.slice(i + 1).some(later => later.kind === job.kind && later.object === job.object);
  const rows = all.filter((job, i) => isActive(job) || i >= all.length - recent || (job.state === 'failed' && isLatest(job, i)));
  return rows.length > 0 && h('div', { 'data-jobs': true }, card('Jobs', null, jobTable('backup jobs', rows)));
}
