// SPDX-License-Identifier: Apache-2.0
// The buttons of a VM's tabs Hardware and Firewall.
import { canWrite } from '../actions';
import { Child, h } from '../dom';
import { changeButton } from '../widgets';

export function addButton(noun: string, open: () => void): Child {
  return canWrite('vm') && changeButton(`Add ${noun}`, open, { class: 'small' });
}

/** `actions` are by label. */
export function rowButtons(row: string, actions: Record<string, (() => unknown) | false>): Child {
  return canWrite('vm') && h('div.actions.unwrapped', {}, Object.entries(actions).map(([label, open]) =>
    open && changeButton(label, open, { 'aria-label': `${label} ${row}` })));
}
