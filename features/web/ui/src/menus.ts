// SPDX-License-Identifier: Apache-2.0
// The menus of the top bar: Create, and the account.
import { canWrite } from './actions';
import { messageOf, site } from './api';
import { toast } from './dialog';
import { Child, h, redraw, VNode } from './dom';
import { words } from './format';
import { addSiteButton } from './pages/fleet';
import { setTheme } from './preferences';
import { href, NEW, pageOf } from './route';
import { hasRole, logOut } from './state';
import { taskButton } from './tasks';
import { Session } from './types';
import { button, icon, segmented } from './widgets';

let opened = '';

/** The menu's button gets the focus, so that a dialog returns it there. */
function close(): void {
  document.querySelector<HTMLElement>(`.${opened} > button`)?.focus();
  opened = '';
}

function menu(name: string, label: Child, style: string, items: () => Child): VNode {
  const isOpen = opened === name;
  return h(`div.dropdown.${name}`, { onkeydown: event => isOpen && event.key === 'Escape' && close() },
    button(label, () => opened = isOpen ? '' : name, { class: style, 'aria-expanded': String(isOpen) }),
    h('div.items', { hidden: !isOpen }, items()));
}

export function createMenu(): Child {
  const form = (kind: string): Child => canWrite(kind) && h('a', { href: pageOf(kind, NEW) }, `Create ${words(kind)}`);
  return hasRole('operator', true) && menu('create', [icon('add'), h('span.label', {}, 'Create')], 'primary', () => [
    taskButton('create-vm'), ['vm-set', 'volume', 'network', 'load-balancer'].map(form), taskButton('new-secret'),
    hasRole('admin') && h('hr'),
    taskButton('set-up-backups'), taskButton('set-up-alerts'), taskButton('add-user'), taskButton('add-node'), addSiteButton(),
    h('hr'), h('a', { href: href('apply') }, 'Apply YAML'),
  ]);
}

export function accountMenu({ user, role, node }: Session): VNode {
  return menu('account', [icon('users'), h('b.label', {}, user)], 'plain', () => [
    h('p.soft', {}, `${user}: ${role} ${site ? `at ${site}` : `on ${node}`}`),
    segmented('Theme', [['auto', 'Auto'], ['light', 'Light'], ['dark', 'Dark']], document.documentElement.dataset.theme, setTheme),
    h('hr'), taskButton('change-password'), button('Log out', () => logOut().catch(error => toast(messageOf(error), true))),
  ]);
}

for (const type of ['click', 'focusin']) {
  addEventListener(type, event => {
    const target = event.target as Element;
    if (!opened) return;
    if (!target.closest(`.${opened}`)) opened = '';
    else if (type === 'click' && target.matches('.items > :is(a, button)')) close();
    redraw();
  }, true);
}
