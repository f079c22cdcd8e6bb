// SPDX-License-Identifier: Apache-2.0
// Starts the UI, and follows the address.
import { closeDialog, overlays } from './dialog';
import { Child, h, redraw, render } from './dom';
import { reportActivity } from './idle';
import { finishProviderLogin, loginView, redeemLink } from './login';
import { sectionTabs } from './navigation';
import { openPage } from './pages';
import { uploads } from './pages/images';
import { requiredPasswordView } from './password';
import { setTheme } from './preferences';
import { Page, segmentsOf } from './route';
import { openSearch } from './search';
import { connectingView, documentTitle, shell } from './shell';
import { hasOnlyConsoles, resume, state } from './state';
import { fitTables } from './table';
import { requiredEnrolmentView } from './two-factor';
import { withUnseenErrors } from './widgets';
import { hasOpenWizard, wizardsView } from './wizards';

let address = '';
let page: Page | undefined;
let pagesOpened = 0;
let pageRole = '';
let tabUser: string | undefined;
let isReloading = false;

function closePage(): void {
  page?.dispose?.();
  page = undefined;
}

/** Dialogs, messages, drafts, cached responses and requests in progress all belong to the tab's first user. */
function reloadForAnotherUser(user: string): void {
  tabUser ??= user;
  if (user === tabUser || isReloading) return;
  isReloading = true;
  location.reload();
}

function view(): Child {
  const { session, status } = state;
  if (session === null) {
    if (!page?.isDirty?.()) closePage(); // unsaved edits survive an expired session
    document.title = 'Log in · Kedge';
    return loginView();
  }
  if (session) reloadForAnotherUser(session.user);
  if (session?.must_change_password && !isReloading) {
    document.title = 'Change password · Kedge';
    return requiredPasswordView();
  }
  if (session?.totp === 'required' && !isReloading) {
    document.title = 'Two-factor login · Kedge';
    return requiredEnrolmentView();
  }
  if (!session || !status || isReloading) return connectingView();
  const role = hasOnlyConsoles() ? 'console' : session.role;
  if (pageRole !== role && !page?.isDirty?.()) closePage();
  if (!page) {
    pagesOpened++;
    pageRole = role;
    page = openPage(segmentsOf(address));
  }
  document.title = documentTitle(page.title, status);
  const [segment = '', name] = segmentsOf(address);
  if (page.isBare) return [h('main.bare', { key: String(pagesOpened) }, page.view(status)), overlays()];
  const content = h('div', { key: String(pagesOpened) }, !name && sectionTabs(segment), withUnseenErrors(() => page?.view(status)));
  return [shell(segment, status, session, content), wizardsView(), overlays()];
}

function navigate(): void {
  redeemLink();
  if (location.hash === address) return;
  if (page?.isDirty?.() && !confirm('Discard your unsaved changes?')) {
    history.pushState(null, '', address);
    return;
  }
  address = location.hash;
  closePage();
  closeDialog();
  scrollTo(0, 0);
  document.querySelector('main')?.focus({ preventScroll: true });
}

addEventListener('hashchange', navigate);
addEventListener('resize', fitTables);
document.addEventListener('visibilitychange', redraw);
addEventListener('beforeunload', event => {
  if (!isReloading && (uploads.size > 0 || hasOpenWizard() || page?.isDirty?.())) event.preventDefault();
});
addEventListener('keydown', event => {
  const isTyping = (event.target as Element).closest('input:not([type=checkbox]), textarea, select, dialog, .console .host');
  if (event.key !== '/' || event.ctrlKey || event.metaKey || isTyping || !state.session || hasOnlyConsoles()) return;
  event.preventDefault();
  openSearch();
});

setTheme();
reportActivity();
if (!redeemLink() && !finishProviderLogin()) void resume();
address = location.hash;
render(document.body, view, fitTables);
