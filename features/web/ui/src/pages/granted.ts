// SPDX-License-Identifier: Apache-2.0
// What the role console gives: the consoles and the power of its VMs, on a page that needs no other right.
import { call, messageOf, path } from '../api';
import { Screen, SerialConsole } from '../console';
import { ask, toast } from '../dialog';
import { Child, h } from '../dom';
import { href, Page, pageOf } from '../route';
import { hasOnlyConsoles, logOut, state } from '../state';
import { Vm } from '../types';
import { button, changeButton, empty, linkBar, soft } from '../widgets';

const CONSOLES = [['screen', 'Screen'], ['console', 'Serial console']] as const;
const STOPS = [
  ['restart', 'Restart', 'The guest shuts down and boots again.'],
  ['stop', 'Shut down', 'The guest gets an ACPI shutdown, and stays stopped.'],
  ['kill', 'Force off', 'The guest stops immediately, and loses what it has not saved.'],
] as const;

function powerButtons({ name, want }: Vm): Child {
  const send = (action: string): Promise<unknown> => call('POST', path('vms', name, action), { json: {} });
  if (want !== 'running') return changeButton('Start', () => send('start').catch(error => toast(messageOf(error), true)), { class: 'primary' });
  return STOPS.map(([action, label, text]) => changeButton(label, () => ask({
    title: `${label}: ${name}`, confirm: label, isDestructive: action === 'kill', body: () => h('p', {}, text), submit: () => send(action),
  })));
}

export function grantedPage(wanted: string, chosen: string): Page {
  const granted = (): string[] => state.session?.consoles ?? [];
  const name = granted().includes(wanted) ? wanted : granted()[0] ?? '', tab = chosen === 'console' ? chosen : 'screen';
  const console = tab === 'screen' ? new Screen(name) : new SerialConsole(name);
  return {
    title: name, isBare: true,
    dispose: () => console.dispose(),
    view: status => {
      const vm = status.vms.find(candidate => candidate.name === name && granted().includes(name));
      const others = granted().filter(other => other !== name);
      return [
        h('div.actions.granted', {},
          others.length > 0 && linkBar('pills', 'VMs', granted().map(other => [href('granted', other, tab), other, other === name])),
          vm && linkBar('pills', 'Consoles', CONSOLES.map(([other, label]) => [href('granted', name, other), label, other === tab])),
          vm && [soft(vm.state), powerButtons(vm)],
          hasOnlyConsoles() ? button('Log out', () => logOut().catch(error => toast(messageOf(error), true)))
            : h('a.button', { href: pageOf('vm', name) }, 'Back')),
        vm ? console.view(vm, true) : empty('This VM has been renamed, or your grant has ended.'),
      ];
    },
  };
}
