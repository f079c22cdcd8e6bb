// SPDX-License-Identifier: Apache-2.0
// Buttons that open the wizards.
import { site } from './api';
import { Child, Props } from './dom';
import { state } from './state';
import { changeButton } from './widgets';
import { canOpen, openTask, Preset, Task, TaskId, TASKS } from './wizards';

/** A site issues no credentials to its hub. */
const DIRECT_ONLY: TaskId[] = ['add-user', 'change-password', 'add-node', 'replace-node'];

export function offeredTasks(): Task[] {
  return TASKS.filter(({ id }) => canOpen(id) && !(site && DIRECT_ONLY.includes(id)) && (id !== 'change-password' || !!state.session?.totp)); // only a local user has one
}

export function taskButton(id: TaskId, props: Props = {}, preset?: Preset): Child {
  const task = offeredTasks().find(other => other.id === id);
  return task && changeButton(task.title, () => openTask(id, preset), props);
}
