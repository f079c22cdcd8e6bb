// SPDX-License-Identifier: Apache-2.0
// The history of tasks: jobs, scheduled backups and migrations.
import { h } from '../dom';
import { taskTable } from '../jobs';
import { tasks } from '../query';
import { Page } from '../route';
import { button, heading, loaded } from '../widgets';

const ROWS_FIRST = 100, ROWS_MAX = 1000;

export function tasksPage(): Page {
  let limit = ROWS_FIRST;
  return {
    title: 'Tasks',
    view: () => {
      const result = tasks(limit, limit === ROWS_MAX ? 10e3 : 1500);
      return [
        heading({ title: 'Tasks', lead: 'Jobs, scheduled backups and migrations. Running ones are first, and then the newest.' }),
        h('section.card', {}, loaded(result, data => [
          taskTable('tasks', data.tasks, true),
          limit < ROWS_MAX && data.tasks.length === limit && h('p.more', {}, button('Load older tasks', () => limit = ROWS_MAX)),
        ])),
      ];
    },
  };
}
