// SPDX-License-Identifier: Apache-2.0
// The menus of the top bar: Create, and the account.
import { canWrite } from './actions';
import { messageOf, site } from './api';
import { canRecallChecklist, recallChecklist } from './checklist';
import { toast } from './dialog';
import { Child, h, VNode } from './dom';
import { dropdown } from './dropdown';
import { words } from './format';
import { addSiteButton } from './pages/fleet';
import { setTheme } from './preferences';
import { href, NEW, pageOf } from './route';
import { hasRole, logOut } from './state';
import { taskButton } from './tasks';
import { twoFactorButton } from './two-factor';
import { Session } from './types';
import { button, icon, segmented } from './widgets';

export function createMenu(): Child {
  const form = (kind: string): Child => canWrite(kind) && h('a', { href: pageOf(kind, NEW) }, `Create ${words(kind)}`);
  return hasRole('operator', true) && dropdown('create', [icon('add'), h('span.label', {}, 'Create')], 'primary', () => [
    taskButton('create-vm'), taskButton('import-ova'), ['vm-set', 'volume'].map(form),
    taskButton('create-network'), form('load-balancer'), taskButton('new-secret'),
    hasRole('admin') && h('hr'),
    taskButton('set-up-backups'), taskButton('set-up-alerts'), taskButton('add-user'), taskButton('add-node'), addSiteButton(),
    h('hr'), h('a', { href: href('apply') }, 'Apply YAML'),
  ]);
}

export function accountMenu({ user, role, node }: Session): VNode {
  return dropdown('account', [icon('users'), h('b.label', {}, user)], 'plain', () => [
    h('p.soft', {}, `${user}: ${role} ${site ? `at ${site}` : `on ${node}`}`),
    segmented('Theme', [['auto', 'Auto'], ['light', 'Light'], ['dark', 'Dark']], document.documentElement.dataset.theme, setTheme),
    h('hr'), canRecallChecklist() && button('Show first steps', recallChecklist), taskButton('change-password'), twoFactorButton(), button('Log out', () => logOut().catch(error => toast(messageOf(error), true))),
  ]);
}
