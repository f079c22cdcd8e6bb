// SPDX-License-Identifier: Apache-2.0
// Which page an address shows.
import { deferredPage, Library } from './demand';
import { singletonName } from './document';
import { eventsPage } from './pages/events';
import { fleetAvailabilityPage, fleetPage, fleetSitePage } from './pages/fleet';
import { imagesPage } from './pages/images';
import { nodesPage } from './pages/nodes';
import { overviewPage } from './pages/overview';
import { projectPage, projectsPage } from './pages/projects';
import { applyPage, createPage, listPage, objectPage, singletonPage } from './pages/resources';
import { sitePage } from './pages/site';
import { consolePage, vmPage, vmsPage } from './pages/vms';
import { volumePage, volumesPage } from './pages/volumes';
import { NEW, Page } from './route';
import { hasOnlyConsoles, state } from './state';
import { Kind } from './types';
import { notFound } from './widgets';

/** For a page that is loaded on demand. */
function later<A extends unknown[]>(choose: (all: Library) => (...args: A) => Page): (...args: A) => Page {
  return (...args) => deferredPage(all => choose(all)(...args));
}

/** Kinds with pages of their own. All others get the generic ones. */
const SPECIAL = new Map<string, [typeof listPage, typeof objectPage]>([
  ['vm', [vmsPage, vmPage]], ['volume', [volumesPage, volumePage]], ['network', [later(all => all.networksPage), later(all => all.networkPage)]],
  ['backup-target', [later(all => all.targetsPage), later(all => all.targetPage)]],
  ['backup-policy', [later(all => all.policiesPage), later(all => all.policyPage)]], ['recovery-plan', [sitePage, objectPage]],
  ['project', [projectsPage, projectPage]], ['vm-set', [listPage, later(all => all.setPage)]], ['fleet-site', [listPage, fleetSitePage]],
  ['host-update', [later(all => all.updatesPage), objectPage]], ['patch-plan', [later(all => all.patchingPage), objectPage]],
  ['maintenance-window', [later(all => all.windowsPage), objectPage]],
  ['role-grant', [later(all => all.grantsPage), objectPage]],
]);

const FIXED = new Map<string, (name: string, tab: string) => Page>([
  ['', overviewPage], ['nodes', nodesPage], ['images', imagesPage], ['events', eventsPage], ['apply', applyPage],
  ['incidents', later(all => all.incidentsPage)], ['availability', later(all => all.availabilityPage)], ['failovers', later(all => all.failoversPage)],
  ['stacks', later(all => all.stacksPage)], ['console', consolePage], ['granted', later(all => all.grantedPage)],
  ['silences', later(all => all.silencesPage)],
  ['fleet', fleetPage], ['fleet-availability', fleetAvailabilityPage],
  ['jobs', later(all => all.tasksPage)], ['planning', later(all => all.planningPage)], ['power', later(all => all.powerPage)],
  ['backups', later(all => all.backupsPage)], ['repositories', later(all => all.repositoriesPage)], ['audit', later(all => all.auditPage)],
  ['compliance', later(all => all.compliancePage)], ['certificates', later(all => all.certificatesPage)], ['access', later(all => all.accessPage)],
  ['encryption', later(all => all.encryptionPage)], ['vulnerabilities', later(all => all.vulnerabilitiesPage)],
]);

export function isFixedPage(segment: string): boolean {
  return FIXED.has(segment);
}

function pageOfKind(kind: Kind, name: string, tab: string): Page {
  const [list, object] = SPECIAL.get(kind.kind) ?? [listPage, objectPage];
  if (name === NEW) return createPage(kind, tab);
  if (name) return object(kind, name, tab);
  return singletonName(kind) ? singletonPage(kind) : list(kind);
}

export function openPage([section = '', name = '', tab = '']: string[]): Page {
  if (hasOnlyConsoles()) return deferredPage(all => all.grantedPage(name, tab));
  const kind = state.kinds.find(candidate => candidate.path === section);
  if (kind) return pageOfKind(kind, name, tab);
  if (section === 'nodes' && name) return deferredPage(all => all.nodePage(name, tab));
  if (section === 'repositories' && tab) return deferredPage(all => all.repositoryPage(name, tab));
  if (section === 'stacks' && name) return deferredPage(all => all.stackPage(name));
  if (section === 'incidents' && name) return deferredPage(all => all.incidentPage(name));
  return FIXED.get(section)?.(name, tab) ?? { title: 'Not found', view: () => notFound('This page') };
}
