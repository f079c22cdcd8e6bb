// SPDX-License-Identifier: Apache-2.0
// What the cluster and the targets know about backups.
import { rpc } from '../api';
import { State } from '../health';
import { images, jobs, query, Query, read, resources } from '../query';
import { href } from '../route';
import { SITE_JOB } from '../site/data';
import { canRead, kindNamed, state } from '../state';
import { Backup, Doc, Job, Point, PointList, Repository, Resource, Vm } from '../types';

/** A listing reads the storage, which may be slow and may charge for each request. */
const LISTING_MAX_AGE_MS = 300e3;

/** The storage for snapshots inside the cluster. It is not a resource. */
export const BUILTIN = 'builtin';

export function backups(): Query<Backup[]> {
  return query('backup.list', 5000, async () =>
    (await read('backup.list')).backups.filter(row => row.target !== BUILTIN || row.points > 0));
}

export function targetList(): Query<Resource[]> {
  const kind = kindNamed('backup-target');
  return kind && canRead(kind) ? resources(kind) : { data: [] };
}

export function targets(): Resource[] | undefined {
  return targetList().data;
}

/** Is repeated when the cluster's records or the targets change, and after a change by this page, but not after other events. */
export function listing(parameters: { name?: string; target?: string; cluster?: string; before?: string }): Query<PointList> {
  const { data, error } = backups();
  if (!data) return { error };
  const own = parameters.name ? data.filter(row => row.vm === parameters.name).map(row => [row.points, row.newest])
    : data.filter(row => row.points > 0).length;
  const down = state.status?.nodes.map(node => node.state === 'down'); // nodes hold the built-in snapshots
  const version = JSON.stringify([own, down, state.changedAt, targets()?.map(target => target.revision)]);
  return query(`backup.points ${JSON.stringify(parameters)}`, LISTING_MAX_AGE_MS,
    () => rpc('backup.points', parameters), version);
}

/** For each listing that shows older points, the `before` of the pages up to the present one. */
const pagesBack = new Map<string, string[]>();

/** A page of a listing, and the functions that turn to its neighbours. */
export interface Pages { first: Query<PointList>; shown: Query<PointList>; newer?: () => void; older?: () => void }

export function pagedListing(parameters: { name: string; cluster?: string }): Pages {
  const key = JSON.stringify(parameters), back = pagesBack.get(key) ?? [], before = back[back.length - 1];
  const first = listing(parameters), shown = before ? listing({ ...parameters, before }) : first, next = shown.data?.next;
  return {
    first, shown,
    ...before && { newer: () => pagesBack.set(key, back.slice(0, -1)) },
    ...next && { older: () => pagesBack.set(key, [...back, next]) },
  };
}

/** The object of a restore is the copy; its summary begins with the original. */
export function backupJobs(vm?: string): Job[] {
  return (jobs().data ?? []).filter(job =>
    job.kind.startsWith('backup') && job.kind !== SITE_JOB && (!vm || job.object === vm || job.summary.split(/[@ ]/)[0] === vm));
}

export function stateOf(row: Backup): State {
  if (row.hold) return ['bad', 'on hold'];
  if (row.damage) return ['bad', 'damaged'];
  if (row.paused_until) return ['warn', 'paused'];
  if (row.overdue) return [row.error ? 'bad' : 'warn', 'overdue'];
  if (row.error) return ['warn', 'failing'];
  if (row.target === BUILTIN && state.status?.alerts.some(alert => alert.code === 'snapshots-degraded' && alert.object === row.vm)) {
    return ['warn', 'degraded'];
  }
  if (!row.vm_exists) return ['off', subjectOf(row) === 'vm' ? 'VM deleted' : 'deleted'];
  if (row.problem) return ['warn', 'at risk'];
  if (row.prune_error && row.scheduled) return ['warn', 'not pruned'];
  if (row.earlier_retention) return ['warn', 'shortened'];
  if (row.target === BUILTIN) return ['off', 'snapshots'];
  if (!row.scheduled) return ['off', row.points > 0 ? 'no policy' : 'no backups'];
  return row.newest ? ['good', 'protected'] : ['busy', 'scheduled'];
}

/** Other subjects have names such as volume:data. */
export function subjectOf({ vm }: { vm: string }): string {
  return vm.includes(':') ? vm.slice(0, vm.indexOf(':')) : 'vm';
}

/** An image is backed up under the start of its digest. */
export function subjectName({ vm }: { vm: string }): string {
  const digest = subjectOf({ vm }) === 'image' && vm.slice('image:'.length);
  const image = digest && images().data?.find(other => other.digest.startsWith(digest));
  return image ? `image:${image.name}` : vm;
}

export function vmNamed(name: string): Vm | undefined {
  return state.status?.vms.find(vm => vm.name === name);
}

/** A VM that merely has the same name does not count. */
export function vmOf({ vm, repository }: Pick<Repository, 'vm' | 'repository'>): Vm | undefined {
  const namesake = vmNamed(vm);
  return namesake && repository.endsWith(`.${namesake.uuid}`) ? namesake : undefined;
}

/** Scheduled snapshots have no name. */
export function isSnapshot({ snapshot, target }: Point): boolean {
  return !!snapshot || target === BUILTIN;
}

export function isOwn({ cluster }: Repository): boolean {
  return cluster === state.status?.id;
}

export function pageOfRepository({ vm, repository }: Pick<Repository, 'vm' | 'repository'>): string {
  return href('repositories', repository.split('/')[0] ?? '', vm);
}

export function addressOf({ target, repository, id }: Point): Doc {
  return { target, repository, point: id };
}
