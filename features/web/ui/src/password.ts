// SPDX-License-Identifier: Apache-2.0
// The password change that the login policy demands before anything else.
import { messageOf } from './api';
import { h, VNode } from './dom';
import { capitalize } from './format';
import { changeCredentials, logOut, state } from './state';
import { codeField } from './two-factor';
import { button, note } from './widgets';

let error = '', isBusy = false;

export function passwordHelp(): string {
  return `${capitalize(state.session?.password_rule ?? 'at least 8 characters')}.`;
}

function showFailure(failure: unknown): void {
  error = capitalize(messageOf(failure));
}

async function submit(form: HTMLFormElement): Promise<void> {
  const { current, password, repeated, totp } = Object.fromEntries(new FormData(form) as unknown as Iterable<[string, string]>);
  error = password === repeated ? '' : 'The passwords differ.';
  if (error) return;
  isBusy = true;
  await changeCredentials('user.change_password', { current, password, totp }).catch(showFailure);
  isBusy = false;
}

function passwordField(label: string, name: string, autocomplete: string): VNode {
  return h('label.field', {}, label, h('input', { name, type: 'password', required: true, autocomplete }));
}

/** Takes the place of every page. */
export function requiredPasswordView(): VNode {
  const hasTotp = state.session?.totp === 'on';
  return h('main.login', { key: 'password' }, h('form.card', { onsubmit: event => submit(event.target) },
    h('h1', {}, 'Change password'),
    h('p.soft', { style: 'margin:0' }, `This cluster requires a new password for ${state.session?.user}. ${passwordHelp()}`),
    passwordField('Current password', 'current', 'current-password'),
    passwordField('New password', 'password', 'new-password'),
    passwordField('Confirmation', 'repeated', 'new-password'),
    hasTotp && [codeField({}), h('p.help', {}, 'Wait for a new code: the one from your login is used up.')],
    error && note('bad', error),
    h('button.primary', { disabled: isBusy }, 'Change password'),
    button('Log out', () => logOut().catch(showFailure))));
}
