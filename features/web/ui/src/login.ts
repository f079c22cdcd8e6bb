// SPDX-License-Identifier: Apache-2.0
// The login page, one-time links, and logins with OpenID Connect.
import { ApiError, call, fieldOf, messageOf, path, site } from './api';
import { h, redraw, VNode } from './dom';
import { capitalize } from './format';
import { preference } from './preferences';
import { logIn, REAUTHENTICATE, resume, state } from './state';
import { codeField, offerView } from './two-factor';
import { TotpOffer } from './types';
import { note } from './widgets';

interface Provider { name: string; display_name: string; type: string }

/** The ticket binds a login to the tab that began it. */
const PENDING_KEY = 'kedge-login';

let error = '';
let isBusy = false;
/** The password was right, and the user has two-factor login. */
let needsCode = false;
/** A new key for a directory user who must enrol. */
let offer: TotpOffer | undefined;
let providers: Provider[] | undefined;

function forgetCode(): void {
  needsCode = false;
  offer = undefined;
}

/** Returns normally also if the server asks for a code. */
async function attempt(data: FormData): Promise<void> {
  const user = String(data.get('user'));
  try {
    await logIn({ user, password: String(data.get('password')), ...needsCode && { totp: String(data.get('totp')) }, ...offer && { secret: offer.secret } });
    forgetCode();
  } catch (failure) {
    if (fieldOf(failure) === 'secret' && !offer) offer = await call<TotpOffer>('POST', path('session', 'totp'), { json: { user }, isForHub: true });
    else if (needsCode || fieldOf(failure) !== 'totp') throw failure;
    needsCode = true;
  }
}

async function submit(form: HTMLFormElement): Promise<void> {
  isBusy = true;
  error = '';
  await attempt(new FormData(form)).catch((failure: unknown) => {
    error = capitalize(messageOf(failure));
    form.querySelector<HTMLInputElement>('[name=totp]')?.select();
  });
  isBusy = false;
}

/** Removes the code from the address and the history first. False if the address has none. */
export function redeemLink(): boolean {
  const code = /^#code=(.+)/.exec(location.hash)?.[1];
  if (!code) return false;
  history.replaceState(null, '', '#/');
  logIn({ code }).catch(async (failure: unknown) => {
    const isRefused = failure instanceof ApiError && failure.status === 401;
    await resume(); // a session from an earlier link may still be valid
    if (!state.session) error = isRefused ? 'This link has expired or was already used, or another node has issued it. A link works only on the node that it names.' : capitalize(messageOf(failure));
  }).finally(redraw);
  return true;
}

function loadProviders(): void {
  providers = [];
  call<{ providers: Provider[] }>('GET', path('session', 'providers')).then(result => {
    providers = result.providers;
    redraw();
  }, () => {}); // the local proxy of `kedge ui` offers none
}

async function beginProviderLogin(provider: Provider): Promise<void> {
  error = '';
  try {
    const json = { provider: provider.name, redirect_uri: location.origin + '/', reauthenticate: !!preference(REAUTHENTICATE) };
    const { url, ticket } = await call<{ url: string; ticket: string }>('POST', path('session', 'authorize'), { json, isUnrepeatable: true });
    sessionStorage.setItem(PENDING_KEY, JSON.stringify({ ticket, state: new URL(url).searchParams.get('state'), hash: site ? '#/fleet' : location.hash }));
    location.assign(url);
  } catch (failure) {
    error = capitalize(messageOf(failure));
  }
}

/** Removes the provider's response from the address and the history first. False if the address has none. */
export function finishProviderLogin(): boolean {
  const response = Object.fromEntries(new URLSearchParams(location.search));
  if (!response.state) return false;
  const pending = JSON.parse(sessionStorage.getItem(PENDING_KEY) ?? '{}') as Record<string, string>;
  sessionStorage.removeItem(PENDING_KEY);
  history.replaceState(null, '', location.pathname + (pending.hash || '#/'));
  const finish = async (): Promise<void> => {
    if (response.state !== pending.state) throw new Error('This login did not begin in this tab. Log in again.');
    if (!response.code) throw new Error(`The provider refused the login: ${response.error_description ?? response.error}`);
    await logIn({ ticket: pending.ticket!, state: response.state!, authorization_code: response.code, ...response.iss && { iss: response.iss } });
  };
  finish().catch(async (failure: unknown) => {
    await resume(); // an earlier session may still be valid
    if (!state.session) error = capitalize(messageOf(failure));
  }).finally(redraw);
  return true;
}

export function loginView(): VNode {
  if (!providers) loadProviders();
  return h('main.login', {}, h('form.card', { onsubmit: event => submit(event.target) },
    h('h1', {}, h('img', { src: 'icon.svg', alt: '' }), 'Kedge'),
    error ? note('bad', error) : state.notice && note('warn', state.notice),
    h('div.providers', {}, providers?.filter(provider => provider.type === 'oidc').map(provider =>
      h('button', { type: 'button', onclick: () => beginProviderLogin(provider) }, `Log in with ${provider.display_name}`))),
    h('label.field', {}, 'User',
      h('input', { name: 'user', required: true, autocomplete: 'username', autocapitalize: 'off', mount: input => input.focus(), oninput: forgetCode })),
    h('label.field', {}, 'Password', h('input', { name: 'password', type: 'password', required: true, autocomplete: 'current-password' })),
    offer && [note('warn', 'This cluster requires two-factor login.'), offerView(offer)],
    needsCode && codeField({ mount: input => input.focus() }),
    providers?.filter(provider => provider.type === 'ldap').map(provider =>
      h('p.help', {}, `For ${provider.display_name}, enter your user as name@domain.`)),
    h('button.primary', { disabled: isBusy }, 'Log in'),
    h('p.help', {}, needsCode ? 'Lost your device? Ask an admin, or run ' : 'No password? Run ', h('code', {}, 'kedge ui'), ' on a node for a one-time link.')));
}
