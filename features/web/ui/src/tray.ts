// SPDX-License-Identifier: Apache-2.0
// The tray in the top bar: running and recent tasks.
import { site } from './api';
import { Child, h, VNode } from './dom';
import { percent } from './format';
import { isActive, jobBadge, jobDetail, jobName, jobTitle, ratioOf } from './jobs';
import { tasks } from './query';
import { listOf } from './route';
import { Task } from './types';
import { ago, button, empty, icon, loaded, soft } from './widgets';

const ID = 'tray';
const ROWS = 10;

let isOpen = false;
let isBusy = false;

function close(): void {
  if (isOpen) document.querySelector<HTMLElement>(`[popovertarget=${ID}]`)?.click();
}

function row(task: Task): VNode {
  return h('li', {},
    h('p', {}, h('span', {}, jobName(task)), jobBadge(task)),
    h('p', {}, h('span', {}, jobDetail(task)), !isActive(task) && soft(ago(task.updated))));
}

function summary(active: number, [first]: Task[]): string {
  const ratio = first && ratioOf(first);
  return active !== 1 || !first ? 'Tasks' : `${jobTitle(first)} ${first.object} ${percent(ratio)}`;
}

/** While it is closed, it requests only the count and the first task. */
export function tray(): Child {
  const latest = tasks(1, isBusy || isOpen ? 2000 : site ? 30e3 : 5000).data, active = latest?.active ?? 0;
  isBusy = active > 0;
  return [
    button([icon('tasks'), h('span.label', {}, summary(active, latest?.tasks ?? [])), isBusy && h('span.count.busy', {}, active)], undefined,
      { class: 'plain tasks', popovertarget: ID, 'aria-label': isBusy && `${summary(active, latest?.tasks ?? [])}, ${active} running` }),
    h('section.tray', {
      id: ID, popover: 'auto', 'aria-label': 'Tasks', ontoggle: (event: Event) => isOpen = (event.target as Element).matches(':popover-open'),
      onclick: event => (event.target as Element).closest('a') && close(),
    }, isOpen && [
      h('header', {}, h('h2', {}, 'Tasks'), h('a', { href: listOf('job') }, 'All tasks')),
      loaded(tasks(ROWS, 2000), data => data.tasks.length > 0 ? h('ul', {}, data.tasks.map(row)) : empty('Backups, migrations and downloads appear here.')),
    ]),
  ];
}

addEventListener('hashchange', close);
