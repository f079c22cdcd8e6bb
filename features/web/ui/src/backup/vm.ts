// SPDX-License-Identifier: Apache-2.0
// The backups on a VM's page.
import { canWrite } from '../actions';
import { Child, h } from '../dom';
import { isActive, jobDetail, jobTitle } from '../jobs';
import { NEW, pageOf } from '../route';
import { hasRole, isMember } from '../state';
import { taskButton } from '../tasks';
import { Status, Vm } from '../types';
import { card, changeButton, empty, loaded, note } from '../widgets';
import { backupJobs, backups, listing, targets } from './data';
import { backUp, clone, createSnapshot } from './operations';
import { backupTable, jobsCard, pointsCard } from './tables';

const RECENT_JOBS = 1;

export function noTarget(vm?: string): Child {
  return !isMember() && card('No backup target', vm && taskButton('set-up-backups', {}, { vm }),
    h('p.soft', {}, 'Backups need storage outside the cluster. ', canWrite('backup-target')
      ? [h('a', { href: pageOf('backup-target', NEW) }, 'Create a backup target'), ' with an exported key to restore the VMs of another cluster.']
      : 'An admin can set that up.'));
}

/** A restore or rollback that is writing the VM's disks. */
export function restoreProgress(vm: Vm, status: Status): Child {
  const job = status.volumes.some(volume => volume.vm === vm.name && volume.filling) &&
    backupJobs(vm.name).find(other => other.object === vm.name && isActive(other) && /restore|rollback|clone/.test(other.kind));
  return job && note('busy', h('b', {}, `${jobTitle(job)} in progress. `), jobDetail(job));
}

export function backupsTab({ name, deleting }: Vm, status: Status): Child {
  if (!targets()) return empty('Loading…');
  const hasTarget = !!targets()?.length;
  const hasDisks = status.volumes.some(volume => volume.vm === name);
  const actions = !hasDisks ? 'The VM has no disks to back up.' : hasRole('operator', true) && !deleting && h('div.actions', {},
    changeButton('Clone', () => clone(name)), changeButton('Create snapshot', () => createSnapshot(name)),
    backups().data?.some(row => row.vm === name && row.points > 0) && taskButton('restore-file', {}, { vm: name }),
    hasTarget && changeButton('Back up now', () => backUp(name), { class: 'primary' }));
  return [
    h('div', { 'data-protection': true },
      card('Protection', actions, loaded(backups(), rows => backupTable(rows.filter(row => row.vm === name && row.vm_exists), true)))),
    jobsCard(backupJobs(name), RECENT_JOBS),
    pointsCard(listing({ name })),
    !hasTarget && noTarget(name),
  ];
}
