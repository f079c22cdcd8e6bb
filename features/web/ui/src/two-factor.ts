// SPDX-License-Identifier: Apache-2.0
// Turns the user's own two-factor login on and off.
import { messageOf, rpc, site } from './api';
import { ask, toast } from './dialog';
import { Child, h, Props, redraw, VNode } from './dom';
import { capitalize } from './format';
import { changeCredentials, logOut, state } from './state';
import { MethodOf, TotpOffer, UserCredential } from './types';
import { button, changeButton, copyButton, note } from './widgets';

interface Step { body(): Child; submit(): Promise<void> }

const QUIET_MODULES = 4;

export function codeField(props: Props): VNode {
  return h('label.field', {}, 'Code from your authenticator app',
    h('input', { name: 'totp', required: true, inputmode: 'numeric', autocomplete: 'one-time-code', ...props }));
}

/** Black on white in every theme, because not every app reads an inverted code. */
function qrCode(rows: string[]): VNode {
  const size = rows.length + 2 * QUIET_MODULES;
  const d = rows.flatMap((row, y) => [...row.matchAll(/1+/g)].map(run => `M${run.index} ${y}.5h${run[0]?.length}`)).join('');
  return h('svg.qr', {
    role: 'img', 'aria-label': 'QR code of the key', viewBox: `-${QUIET_MODULES} -${QUIET_MODULES} ${size} ${size}`, 'shape-rendering': 'crispEdges',
    style: `display:block;width:${4 * size}px;max-width:100%;margin:0 auto;background:#fff;border-radius:6px;forced-color-adjust:none`,
  }, h('path', { d, stroke: '#000' }));
}

export function offerView(offer: TotpOffer): Child {
  return [
    h('p', { style: 'margin:0' }, 'Scan this with an authenticator app, ', h('a', { href: offer.uri }, 'open it on this device'), ', or type in the key.'),
    qrCode(offer.qr),
    h('div.secret', { style: 'margin:0' }, h('code', { style: 'word-break:normal' }, offer.secret.replace(/.{4}(?!$)/g, '$& ')), copyButton(offer.secret)),
  ];
}

function proofFields(answers: Record<string, string>): Child {
  return [
    codeField({ oninput: event => answers.totp = event.target.value }),
    h('label.field', {}, 'Your password',
      h('input', { name: 'current', type: 'password', required: true, autocomplete: 'current-password', oninput: event => answers.current = event.target.value })),
  ];
}

function stack(...content: Child[]): VNode {
  return h('div', { style: 'display:grid;gap:12px' }, content);
}

async function change(method: MethodOf<UserCredential>, json: Record<string, string | undefined>): Promise<void> {
  await changeCredentials(method, json).catch((error: unknown) => {
    throw new Error(capitalize(messageOf(error)));
  });
}

function enrolment(): Step {
  const answers = {};
  let offer: TotpOffer | undefined, problem = '';
  rpc('user.new_totp', {}, { isForHub: true })
    .then(result => offer = result, (error: unknown) => problem = capitalize(messageOf(error))).finally(redraw);
  return {
    body: () => problem ? note('bad', problem) : !offer ? h('p.soft', { role: 'status' }, 'Loading…') : stack(offerView(offer), proofFields(answers)),
    submit: () => change('user.enrol_totp', { ...answers, secret: offer?.secret }),
  };
}

function removal(): Step {
  const answers = {};
  return {
    body: () => stack(h('p', { style: 'margin:0' }, 'Two-factor login is on. To move it to another device, turn it off and set it up again.'), proofFields(answers)),
    submit: () => change('user.remove_totp', answers),
  };
}

function openTwoFactor(): void {
  const isOn = state.session?.totp === 'on', step = isOn ? removal() : enrolment();
  ask({
    title: 'Two-factor login', confirm: isOn ? 'Turn off' : 'Turn on', isDestructive: isOn, body: step.body,
    submit: () => step.submit().then(() => toast(`Two-factor login is ${isOn ? 'off' : 'on'}. Your other sessions have ended.`)),
  });
}

/** For the account menu. Only a local user has it. */
export function twoFactorButton(): Child {
  return !site && state.session?.totp && changeButton('Two-factor login', openTwoFactor);
}

let required: Step | undefined, error = '', isBusy = false;

async function submitRequired(): Promise<void> {
  [error, isBusy] = ['', true];
  await required?.submit().then(() => required = undefined, (failure: unknown) => error = messageOf(failure));
  isBusy = false;
}

/** Takes the place of every page. */
export function requiredEnrolmentView(): VNode {
  required ??= enrolment();
  return h('main.login', { key: 'enrolment' }, h('form.card', { onsubmit: submitRequired },
    h('h1', {}, 'Two-factor login'), h('p.soft', { style: 'margin:0' }, `This cluster requires it. Set it up for ${state.session?.user} to continue.`),
    required.body(), error && note('bad', error),
    h('button.primary', { disabled: isBusy }, 'Turn on'),
    button('Log out', () => logOut().catch((failure: unknown) => error = messageOf(failure)))));
}
