// SPDX-License-Identifier: Apache-2.0
// The frame around every page: navigation, account, and banners for a lost connection or quorum, and for power operations.
import { messageOf } from './api';
import { toast } from './dialog';
import { Child, h, VNode } from './dom';
import { moment } from './format';
import { clusterState, sectionOf } from './health';
import { Entry, entryOf, navigation } from './pages';
import { uploadList } from './pages/images';
import { href } from './route';
import { openSearch } from './search';
import { logOut, state } from './state';
import { Session, Status } from './types';
import { badge, button, icon, joined, segmented, soft, withCode } from './widgets';

const THEME_KEY = 'kedge.theme';
let isMenuOpen = false;

/** Browsers can be set to refuse storage. */
function storage(): Storage | undefined {
  try {
    return localStorage;
  } catch {
    return undefined;
  }
}

export function setTheme(theme = storage()?.getItem(THEME_KEY) ?? 'auto'): void {
  document.documentElement.dataset.theme = theme;
  storage()?.setItem(THEME_KEY, theme);
}

/** Each node serves the UI. Through `kedge ui`, the page is plain HTTP and the nodes may not be reachable. */
function otherNodes(status: Status, session: Session): Child {
  const others = status.nodes.filter(node => node.name !== session.node && node.role !== 'witness').slice(0, 5);
  return location.protocol === 'https:' && others.length > 0 && [' Try another node: ',
    joined(others.map(node => h('a', { href: `https://${node.address}/${location.hash}` }, node.name))), '.'];
}

function banner(status: Status, session: Session): Child {
  if (!state.isLive) {
    return h('div.banner', { key: 'lost', role: 'alert', 'data-problem': 'connection' },
      h('b', {}, `Connection to ${session.node} lost. `), `Reconnecting; this is the state of ${moment(state.heardAt)}.`, otherNodes(status, session));
  }
  return !status.quorum && h('div.banner', { key: 'quorum', role: 'alert', 'data-problem': 'quorum' },
    h('b', {}, `${session.node} has no quorum. `), 'Changes are refused, and this page may be outdated.', otherNodes(status, session));
}

function powerBanner({ power }: Status): Child {
  return !!power?.active && h('div.banner.planned', { key: 'power', role: 'status', 'data-power': power.operation },
    h('b', {}, power.operation === 'shutdown' ? 'Site shutdown: ' : 'Reboot: '), withCode(power.text));
}

function navigationLink([segment, label]: Entry, section: string, status: Status): VNode {
  const alerts = status.alerts.filter(alert => sectionOf(alert, status) === segment);
  return h('a', { href: href(segment), 'aria-current': segment === entryOf(section) && 'page', onclick: () => isMenuOpen = false },
    icon(segment || 'overview'), label,
    alerts.length > 0 && h('span.count', { class: alerts.some(alert => alert.severity === 'critical') && 'bad' },
      alerts.length, h('span.hidden', {}, alerts.length === 1 ? ' alert' : ' alerts')));
}

function sidebar(section: string, status: Status, session: Session): VNode {
  const [tone, verdict] = state.isLive ? clusterState(status) : ['off', 'Not connected'] as const;
  return h('header.sidebar', { class: isMenuOpen && 'open' },
    h('div.brand', {},
      h('a', { href: href() }, h('img', { src: 'icon.svg', alt: '' }),
        h('span', {}, h('b', {}, status.cluster), badge(tone, tone === 'good' ? 'Healthy' : verdict))),
      button(icon(isMenuOpen ? 'close' : 'menu'), () => isMenuOpen = !isMenuOpen,
        { class: 'plain narrow', 'aria-label': 'Menu', 'aria-expanded': String(isMenuOpen) })),
    h('div.menu', {},
      button([icon('search'), 'Search', h('kbd.wide', {}, '/')], () => {
        isMenuOpen = false;
        openSearch();
      }, { class: 'find' }),
      h('nav', { 'aria-label': 'Main' }, navigation().map(([name, entries]) =>
        [name && h('p', {}, name), entries.map(entry => navigationLink(entry, section, status))])),
      h('div.account', {},
        segmented('Theme', [['auto', 'Auto'], ['light', 'Light'], ['dark', 'Dark']], document.documentElement.dataset.theme, setTheme),
        h('div', {}, h('span', {}, h('b', {}, session.user), soft(`${session.role} on ${session.node}`)),
          button('Log out', () => logOut().catch(error => toast(messageOf(error), true)), { class: 'small' })))));
}

export function shell(section: string, status: Status, session: Session, content: Child): VNode {
  return h('div.shell', {},
    button('Skip to content', () => document.querySelector('main')?.focus(), { class: 'skip' }),
    sidebar(section, status, session),
    h('div.content', { class: !state.isLive && 'outdated' }, banner(status, session), powerBanner(status),
      h('main', { tabindex: -1 }, uploadList(), content)));
}

export function documentTitle(pageTitle: string, status: Status): string {
  const [tone, verdict] = state.isLive ? clusterState(status) : ['bad', 'Not connected'];
  return [tone !== 'good' && `${tone === 'bad' ? '■' : '▲'} ${verdict}`, pageTitle, status.cluster, 'Kedge'].filter(Boolean).join(' · ');
}
