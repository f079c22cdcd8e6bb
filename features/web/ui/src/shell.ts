// SPDX-License-Identifier: Apache-2.0
// The frame around every page: top bar, navigation, links to the manual, and banners for a lost connection or quorum, and for power operations.
import { site } from './api';
import { Child, h, VNode } from './dom';
import { capitalize, moment } from './format';
import { clusterState, sectionOf } from './health';
import { helpFooter, helpLink } from './help';
import { accountMenu, createMenu } from './menus';
import { contains, firstOf, isHub, pagesOf, Section, sections } from './navigation';
import { uploadList } from './pages/images';
import { href } from './route';
import { openSearch } from './search';
import { state } from './state';
import { tray } from './tray';
import { Session, Status } from './types';
import { badge, button, icon, joined, note, withCode } from './widgets';

let isMenuOpen = false;

/** Each node serves the UI. Through `kedge ui`, the page is plain HTTP and the nodes may not be reachable. */
function otherNodes(status: Status, session: Session): Child {
  const others = status.nodes.filter(node => node.name !== session.node && node.role !== 'witness').slice(0, 5);
  return !site && location.protocol === 'https:' && others.length > 0 && [' Try another node: ',
    joined(others.map(node => h('a', { href: `https://${node.address}/${location.hash}`, target: '_blank' }, node.name))), '.'];
}

/** The browser refuses the next node at a shared address until the user accepts its certificate. Another tab keeps the edits in this one. */
function certificateHint(status: Status): Child {
  return !site && location.protocol === 'https:' && !status.nodes.some(node => node.address === location.host) &&
    [' If this lasts, ', h('a', { href: location.href, target: '_blank' }, 'check the certificate in a new tab'), '.'];
}

function banner(status: Status, session: Session): Child {
  if (!state.isLive) {
    return h('div.banner', { key: 'lost', role: 'alert', 'data-problem': 'connection' },
      h('b', {}, `Connection to ${site || session.node} lost. `), `Reconnecting; your edits are kept. This is the state of ${moment(state.heardAt)}.`,
      certificateHint(status), otherNodes(status, session));
  }
  return !status.quorum && h('div.banner', { key: 'quorum', role: 'alert', 'data-problem': 'quorum' },
    h('b', {}, `${site || session.node} has no quorum. `), 'Changes are refused, and this page may be outdated.', otherNodes(status, session));
}

function powerBanner({ power }: Status): Child {
  return !!power?.active && h('div.banner.planned', { key: 'power', role: 'status', 'data-power': power.operation },
    h('b', {}, power.operation === 'shutdown' ? 'Site shutdown: ' : power.is_update ? 'Update: ' : power.stays_off ? 'Shutdown: ' : 'Reboot: '), withCode(power.text));
}

function hubLink(): Child {
  return site && h('a', { href: location.pathname + href('fleet') }, 'Back to the hub');
}

/** Shown until the first status arrives. */
export function connectingView(): VNode {
  return h('main.login', {}, !state.notice ? h('p.soft', { role: 'status' }, 'Connecting…')
    : h('div.card', {}, h('h1', {}, 'Not connected'), note('bad', capitalize(state.notice)), h('p.soft', {}, 'This page keeps trying. ', hubLink())));
}

function siteBanner({ role }: Session): Child {
  return site && h('div.banner.site', {}, h('span', {}, 'You are at the site ', h('b', {}, site), ` as ${role}.`), hubLink());
}

function navigationLink(section: Section, segment: string, status: Status): Child {
  const pages = pagesOf(section), isCurrent = contains(pages, segment);
  const alerts = status.alerts.filter(alert => !alert.symptom_of && contains(pages, sectionOf(alert, status)));
  if (contains(pages, 'fleet') && !isHub() && !isCurrent) return null;
  return h('a', { href: firstOf(pages), 'aria-current': isCurrent && 'page', onclick: () => isMenuOpen = false },
    icon(section.icon), h('span', {}, section.label),
    alerts.length > 0 && h('span.count', { class: alerts.some(alert => alert.severity === 'critical') && 'bad' },
      alerts.length, h('span.hidden', {}, alerts.length === 1 ? ' alert' : ' alerts')));
}

function topBar(status: Status, session: Session): VNode {
  const [tone, verdict] = state.isLive ? clusterState(status) : ['off', 'Not connected'] as const;
  return h('div.topbar', {},
    button(icon(isMenuOpen ? 'close' : 'menu'), () => isMenuOpen = !isMenuOpen,
      { class: 'plain narrow', 'aria-label': 'Menu', 'aria-expanded': String(isMenuOpen) }),
    h('a.brand', { href: href() }, h('img', { src: 'icon.svg', alt: '' }),
      h('span', {}, h('b', {}, site || status.cluster), badge(tone, tone === 'good' ? 'Healthy' : verdict))),
    button([icon('search'), h('span.label', {}, 'Search, also in the manual'), h('kbd.wide', {}, '/')], openSearch, { class: 'find' }),
    tray(), helpLink(), createMenu(), accountMenu(session));
}

export function shell(segment: string, status: Status, session: Session, content: Child): VNode {
  return h('div.shell', { class: !state.isLive && 'outdated' },
    h('header', {}, button('Skip to content', () => document.querySelector('main')?.focus(), { class: 'skip' }),
      topBar(status, session), siteBanner(session), banner(status, session), powerBanner(status)),
    h('nav.sidebar', { 'aria-label': 'Main', class: isMenuOpen && 'open' }, h('div', {}, sections().map(section => navigationLink(section, segment, status)))),
    h('main', { tabindex: -1 }, uploadList(), content),
    helpFooter());
}

export function documentTitle(pageTitle: string, status: Status): string {
  const [tone, verdict] = state.isLive ? clusterState(status) : ['bad', 'Not connected'];
  return [tone !== 'good' && `${tone === 'bad' ? '■' : '▲'} ${verdict}`, pageTitle, site || status.cluster, 'Kedge'].filter(Boolean).join(' · ');
}

addEventListener('hashchange', () => isMenuOpen = false);
