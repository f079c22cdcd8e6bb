// SPDX-License-Identifier: Apache-2.0
// The backups on a VM's page.
import { canWrite } from '../actions';
import { Child, h } from '../dom';
import { isActive, jobDetail, jobTitle } from '../jobs';
import { NEW, pageOf } from '../route';
import { hasRole, isMember } from '../state';
import { taskButton } from '../tasks';
import { Status, Vm } from '../types';
import { disksOf } from '../vm/operations';
import { ago, card, changeButton, loaded, note } from '../widgets';
import { backupJobs, backups, BUILTIN, pagedListing, targetList, targets } from './data';
import { backUp, createSnapshot, diskNames } from './operations';
import { backupTable, jobsCard, pointCards } from './tables';

const RECENT_JOBS = 1;

export function noTarget(vm?: string): Child {
  return !isMember() && card('No backup target', vm && taskButton('set-up-backups', {}, { vm }),
    h('p.soft', {}, 'Backups need storage outside the cluster. ', canWrite('backup-target')
      ? [h('a', { href: pageOf('backup-target', NEW) }, 'Create a backup target'), ' with an exported key to restore the VMs of another cluster.']
      : 'An admin can set that up.'));
}

/** A restore or rollback that is writing the VM's disks. */
export function restoreProgress(vm: Vm, status: Status): Child {
  const job = status.volumes.some(volume => volume.vm === vm.name && (volume.filling || volume.restoring)) &&
    backupJobs(vm.name).find(other => other.object === vm.name && isActive(other) && /restore|rollback|clone/.test(other.kind));
  const isInstant = status.volumes.some(volume => volume.vm === vm.name && volume.restoring);
  return job && note('busy', h('b', {}, `${jobTitle(job)} in progress. `),
    isInstant && 'Until it ends, the VM depends on the backup target and gets no backups. ', jobDetail(job));
}

/** Snapshots inside the cluster are not backups. */
export function lastBackup({ name }: Vm, status: Status): Child {
  const rows = status.volumes.some(volume => volume.vm === name) && backups().data;
  if (!rows) return null;
  const times = rows.filter(row => row.vm === name && row.vm_exists && row.target !== BUILTIN).map(row => row.newest ?? '');
  return ago(times.sort().pop() ?? null);
}

export function backupsTab(vm: Vm, status: Status): Child {
  if (!targets()) return loaded(targetList(), () => null);
  const { name } = vm, hasTarget = !!targets()?.length, hasDisks = status.volumes.some(volume => volume.vm === name && !volume.attachment);
  const canSave = hasDisks && hasRole('operator', true) && !vm.deleting, small = { class: 'small' };
  const skipped = disksOf(vm).filter(disk => disk.backup === false).map(disk => String(disk.name));
  return [
    !hasDisks && note('busy', 'The VM has no disks to back up.'),
    status.volumes.some(volume => volume.vm === name && volume.attachment) &&
      note('warn', 'Snapshots and backups of the VM leave out its attached volumes. A backup policy that includes volumes covers them.'),
    pointCards(pagedListing({ name }), {
      snapshotActions: canSave && changeButton('Create snapshot', () => createSnapshot(name), { class: 'small primary' }),
      backupActions: canSave && [
        backups().data?.some(row => row.vm === name && row.points > 0) && taskButton('restore-file', small, { vm: name }),
        hasTarget && changeButton('Back up now', () => backUp(name), { class: 'small primary' })],
      backupNote: skipped.length > 0 && h('p.lead', {}, `New backups leave out ${diskNames(skipped)}. Change that under `,
        h('a', { href: pageOf('vm', name, 'hardware') }, 'Hardware'), '.'),
    }),
    !hasTarget && noTarget(name),
    h('div', { 'data-protection': true },
      card('Protection', null, loaded(backups(), rows => backupTable(rows.filter(row => row.vm === name && row.vm_exists), true)))),
    jobsCard(backupJobs(name), RECENT_JOBS),
  ];
}
