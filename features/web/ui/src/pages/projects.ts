// SPDX-License-Identifier: Apache-2.0
// Projects with their usage and quotas.
import { createButton } from '../actions';
import { Child, h } from '../dom';
import { bytes } from '../format';
import { projects } from '../query';
import { Page } from '../route';
import { Column, table } from '../table';
import { Kind, Project, Quota } from '../types';
import { card, heading, link, loaded, meter, soft } from '../widgets';
import { objectPage } from './resources';

const QUOTAS: [Quota, string, (amount: number) => string][] = [
  ['vms', 'VMs', String], ['vcpus', 'vCPUs', String], ['memory', 'Memory', bytes], ['disk', 'Disk', bytes],
];

const usageColumns = QUOTAS.map(([key, title, format]): Column<Project> => ({
  title, value: project => project.used[key], class: key === 'vcpus' ? 'wide' : '',
  cell: project => {
    const used = project.used[key], quota = project.quota[key];
    return quota ? h('span.usage', {}, meter(used, quota, `${title} of ${project.name}`), h('span', {}, `${format(used)} of ${format(quota)}`)) : format(used);
  },
}));

/** The default project has a page only once it has been defined. */
export function projectTable(rows: Project[]): Child {
  return table({
    id: 'projects', rows, key: project => project.name, empty: 'You have no role in any project.',
    columns: [
      { title: 'Name', cell: ({ name, defined }) => defined ? link('project', name) : name, value: project => project.name },
      ...usageColumns,
      { title: 'Description', cell: project => soft(project.description), class: 'wide text' },
    ],
  });
}

export function projectsPage(kind: Kind): Page {
  return {
    title: 'Projects',
    view: () => [
      heading({ title: 'Projects', lead: 'Each has its own VMs, volumes, images, networks, secrets, roles and quotas.', actions: createButton(kind) }),
      h('section.card', {}, loaded(projects(), projectTable)),
    ],
  };
}

export function projectPage(kind: Kind, name: string, tab: string): Page {
  const page = objectPage(kind, name, tab);
  return {
    ...page,
    view: status => [page.view(status), !tab && card('Usage', null, loaded(projects(), rows => projectTable(rows.filter(row => row.name === name))))],
  };
}
