// SPDX-License-Identifier: Apache-2.0
// The guided tasks that menus, pages and the search offer.
import { hasRole } from '../state';
import { Role } from '../types';
import { setUpAlerts } from './alerts';
import { setUpBackups } from './backups';
import { Answers } from './fields';
import { addNode, replaceNode } from './nodes';
import { restoreFile } from './restore';
import { newSecret } from './secret';
import { addUser, changePassword } from './users';
import { createVm } from './vm';
import { openWizard, Wizard } from './wizard';

export { hasOpenWizard, wizardsView } from './wizard';

export type TaskId = 'create-vm' | 'set-up-backups' | 'restore-file' | 'add-user' | 'change-password' | 'set-up-alerts' |
  'add-node' | 'replace-node' | 'new-secret';

/** Initial answers, by the names of their fields. */
export type Preset = Record<string, string>;

export interface Task {
  id: TaskId; title: string; keywords: string; role: Role;
  /** The role in one project is sufficient. */
  inProject?: boolean;
  /** Resolves when the task closes: to the name of its object, or to undefined if it was cancelled. */
  open(preset?: Preset): Promise<string | undefined>;
}

function opener(create: (typed: Answers) => Wizard): Task['open'] {
  return preset => openWizard(create, preset);
}

export const TASKS: Task[] = [
  {
    id: 'create-vm', title: 'Create VM', role: 'operator', inProject: true, open: opener(createVm),
    keywords: 'new virtual machine install catalog cloud image iso linux windows clone import ova appliance run container docker',
  },
  { id: 'set-up-backups', title: 'Set up backups', role: 'admin', open: opener(setUpBackups), keywords: 'nightly schedule retention target policy s3 azure nfs' },
  { id: 'restore-file', title: 'Restore a file', role: 'operator', inProject: true, open: opener(restoreFile), keywords: 'browse download recover backup snapshot' },
  { id: 'add-user', title: 'Add user', role: 'admin', open: opener(addUser), keywords: 'new create account login role' },
  { id: 'change-password', title: 'Change password', role: 'viewer', inProject: true, open: opener(changePassword), keywords: 'my own account' },
  { id: 'set-up-alerts', title: 'Set up alerts', role: 'admin', open: opener(setUpAlerts), keywords: 'notification email smtp webhook slack teams ntfy' },
  { id: 'add-node', title: 'Add node', role: 'admin', open: opener(addNode), keywords: 'join token machine server host' },
  { id: 'replace-node', title: 'Replace node', role: 'admin', open: opener(replaceNode), keywords: 'dead failed broken machine server host' },
  { id: 'new-secret', title: 'Create secret', role: 'admin', inProject: true, open: opener(newSecret), keywords: 'new password token key credential' },
];

export function canOpen(id: TaskId): boolean {
  return TASKS.some(task => task.id === id && hasRole(task.role, task.inProject));
}

export async function openTask(id: TaskId, preset?: Preset): Promise<string | undefined> {
  return TASKS.find(task => task.id === id)?.open(preset);
}
