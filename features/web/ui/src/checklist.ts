// SPDX-License-Identifier: Apache-2.0
// What a new cluster still lacks.
import { site } from './api';
import { Child, h } from './dom';
import { preference, setPreference } from './preferences';
import { definitions, images } from './query';
import { go, href, listOf } from './route';
import { hasRole, kindNamed, state } from './state';
import { taskButton } from './tasks';
import { Resource, Status } from './types';
import { button, card, icon, soft } from './widgets';

type Step = [name: string, reason: string, isDone: boolean | undefined, control: Child];

/** Undefined until that is known. */
function exists(name: string, test: (object: Resource) => unknown = () => true): boolean | undefined {
  const kind = kindNamed(name);
  return kind && definitions(kind)?.some(test);
}

function isAdminWithPassword({ spec }: Resource): boolean {
  return spec.role === 'admin' && !!spec['password-hash'] && !spec.disabled;
}

function steps(): Step[] {
  return [
    ['Password', 'Log in as an admin without a one-time link.', exists('user', isAdminWithPassword) || exists('identity-provider'), taskButton('add-user', {}, { role: 'admin' })],
    ['Image', 'A cloud image or an ISO for your VMs.', images().data?.some(Boolean), h('a.button', { href: listOf('image') }, 'Add an image')],
    ['Backups', 'Keep copies outside the cluster.', exists('backup-policy'), taskButton('set-up-backups')],
    ['Alerts', 'Get a message when something fails.', exists('notification'), taskButton('set-up-alerts')],
  ];
}

/** The user has asked for it, so it stays even if all is done. */
const RECALLED = 'recalled';

export function canRecallChecklist(): boolean {
  return !site && hasRole('admin');
}

export function recallChecklist(): void {
  setPreference(`checklist.${state.status?.id}`, RECALLED);
  go(href());
}

export function checklist({ id, quorum }: Status): Child {
  const key = `checklist.${id}`, isRecalled = preference(key) === RECALLED;
  if (!canRecallChecklist() || !quorum || (preference(key) && !isRecalled)) return null;
  const all = steps(), done = all.filter(([, , isDone]) => isDone).length;
  const isOver = done === all.length && !isRecalled;
  if (isOver) setPreference(key, 'done');
  if (isOver || all.some(([, , isDone]) => isDone === undefined)) return null;
  return card(`First steps: ${done} of ${all.length} done`, button('Hide', () => setPreference(key, 'hidden'), { class: 'small plain' }),
    h('ul.checklist', {}, all.map(([name, reason, isDone, control]) =>
      h('li', {}, h('p', {}, h('b', {}, name), soft(reason)), isDone ? h('span.done', {}, icon('done'), 'Done') : control))));
}
