// SPDX-License-Identifier: Apache-2.0
// The guided tasks that menus, pages and the search offer.
import { go, listOf, NEW, pageOf } from '../route';
import { hasRole } from '../state';
import { Role } from '../types';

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

const form = (kind: string) => async (): Promise<undefined> => void go(pageOf(kind, NEW));
const list = (kind: string) => async (): Promise<undefined> => void go(listOf(kind));

export const TASKS: Task[] = [
  {
    id: 'create-vm', title: 'Create VM', role: 'operator', inProject: true, open: form('vm'),
    keywords: 'new virtual machine install catalog cloud image iso linux windows clone import ova appliance run container docker',
  },
  { id: 'set-up-backups', title: 'Set up backups', role: 'admin', open: form('backup-target'), keywords: 'nightly schedule retention target policy s3 azure nfs' },
  { id: 'restore-file', title: 'Restore a file', role: 'admin', open: list('backup'), keywords: 'browse download recover backup snapshot' },
  { id: 'add-user', title: 'Add user', role: 'admin', open: form('user'), keywords: 'new create account login role' },
  { id: 'change-password', title: 'Change password', role: 'viewer', inProject: true, open: list('user'), keywords: 'my own account' },
  { id: 'set-up-alerts', title: 'Set up alerts', role: 'admin', open: form('notification'), keywords: 'notification email smtp webhook slack teams ntfy' },
  { id: 'add-node', title: 'Add node', role: 'admin', open: list('node'), keywords: 'join token machine server host' },
  { id: 'replace-node', title: 'Replace node', role: 'admin', open: list('node'), keywords: 'dead failed broken machine server host' },
  { id: 'new-secret', title: 'Create secret', role: 'admin', inProject: true, open: form('secret'), keywords: 'new password token key credential' },
];

export function canOpen(id: TaskId): boolean {
  return TASKS.some(task => task.id === id && hasRole(task.role, task.inProject));
}

export async function openTask(id: TaskId, preset?: Preset): Promise<string | undefined> {
  return TASKS.find(task => task.id === id)?.open(preset);
}
