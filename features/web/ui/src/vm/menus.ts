// SPDX-License-Identifier: Apache-2.0
// The actions on one VM, and on a selection: the frequent ones as buttons, and the others in the menus Power and More.
import { actionButtons, actionNames, canWrite } from '../actions';
import { backUpAll, clone, snapshotAll } from '../backup/operations';
import { messageOf } from '../api';
import { loadLibrary } from '../demand';
import { toast } from '../dialog';
import { Child, h } from '../dom';
import { actionMenu } from '../dropdown';
import { maintenanceButton } from '../maintenance';
import { href, pageOf } from '../route';
import { hasRole, state } from '../state';
import { Vm } from '../types';
import { changeButton, icon } from '../widgets';
import { bootOnce, label, makeTemplate, rename, setLogin, volumesOf } from './operations';
import { remove } from './removal';

const POWER = ['stop', 'restart', 'kill'];
const LAST = ['isolate', 'reconnect'];
const ELSEWHERE = ['start', 'rename', 'boot', 'password', ...POWER, ...LAST];

function buttons(vms: Vm[], methods: string[]): Child[] {
  return methods.flatMap(method => actionButtons('vm', vms, method));
}

function offer(text: string, isPossible: boolean, open: () => void, props = {}): Child {
  return isPossible && canWrite('vm') && changeButton(text, open, props);
}

/** More also gets the methods that a later release adds. */
function menus(vms: Vm[], ...groups: Child[][]): Child {
  const present = vms.filter(vm => !vm.deleting);
  return [
    actionMenu('Power', buttons(vms, POWER)),
    actionMenu('More', buttons(vms, actionNames('vm').filter(name => !ELSEWHERE.includes(name))), ...groups,
      [present.length > 0 && maintenanceButton(present)],
      [...buttons(vms, LAST), offer('Delete', present.length > 0, () => remove(present), { class: 'caution' })]),
  ];
}

function saveButtons(vms: Vm[]): Child[] {
  const isPossible = vms.some(vm => !vm.deleting && volumesOf(vm).length > 0);
  return [offer('Snapshot', isPossible, () => snapshotAll(vms)), offer('Back up', isPossible, () => backUpAll(vms))];
}

export function consoleTab({ container }: Vm): string {
  return container?.image ? 'log' : 'screen';
}

export function vmActions(vm: Vm, showsConsole: boolean): Child {
  const { name, deleting } = vm, hasDisks = !deleting && volumesOf(vm).length > 0, isGuest = !deleting && !vm.container?.image;
  return [
    vm.state !== 'stopped' && canWrite('vm') && !showsConsole && h('a.button.primary', { href: pageOf('vm', name, consoleTab(vm)) }, icon('vms'), 'Console'),
    state.session?.consoles?.includes(name) && h('a.button', { href: href('granted', name) }, 'Console and power'),
    actionButtons('vm', [vm], 'start', { class: vm.state === 'stopped' && 'primary' }),
    menus([vm], saveButtons([vm]), [
      offer('Clone', hasDisks, () => clone(name)), offer('Make a template', hasDisks && !vm.container?.image, () => makeTemplate(vm)),
      offer('Grant console', !deleting && hasRole('admin'),
        () => loadLibrary().then(all => all.grantConsole(name), error => toast(messageOf(error), true))),
      offer('Rename', !deleting && actionNames('vm').includes('rename'), () => rename(vm))], [
      offer('Reset a login', isGuest && vm.state === 'running' && actionNames('vm').includes('password'), () => setLogin(vm)),
      offer('Boot from an ISO', isGuest && actionNames('vm').includes('boot'), () => bootOnce(vm))]),
  ];
}

export function selectionActions(vms: Vm[]): Child {
  return [buttons(vms, ['start']), saveButtons(vms), offer('Label', true, () => label(vms)), menus(vms)];
}
