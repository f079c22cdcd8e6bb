// SPDX-License-Identifier: Apache-2.0
// Which page an address shows.
import { singletonName } from './document';
import { auditPage } from './pages/audit';
import { backupsPage, policiesPage, policyPage, repositoriesPage, repositoryPage, targetPage, targetsPage } from './pages/backups';
import { certificatesPage } from './pages/certificates';
import { compliancePage } from './pages/compliance';
import { encryptionPage } from './pages/encryption';
import { eventsPage, failoversPage } from './pages/events';
import { fleetPage, fleetSitePage } from './pages/fleet';
import { grantsPage } from './pages/grants';
import { imagesPage, jobsPage } from './pages/images';
import { networkPage, networksPage } from './pages/networks';
import { nodePage, nodesPage } from './pages/nodes';
import { overviewPage } from './pages/overview';
import { patchingPage } from './pages/patching';
import { planningPage } from './pages/planning';
import { powerPage } from './pages/power';
import { projectPage, projectsPage } from './pages/projects';
import { applyPage, createPage, listPage, objectPage, singletonPage } from './pages/resources';
import { setPage } from './pages/sets';
import { sitePage } from './pages/site';
import { updatesPage } from './pages/updates';
import { vmPage, vmsPage } from './pages/vms';
import { volumePage, volumesPage } from './pages/volumes';
import { vulnerabilitiesPage } from './pages/vulnerabilities';
import { NEW, Page } from './route';
import { state } from './state';
import { Kind } from './types';
import { notFound } from './widgets';

/** Kinds with pages of their own. All others get the generic ones. */
const SPECIAL = new Map<string, [typeof listPage, typeof objectPage]>([
  ['vm', [vmsPage, vmPage]], ['volume', [volumesPage, volumePage]], ['network', [networksPage, networkPage]],
  ['backup-target', [targetsPage, targetPage]], ['backup-policy', [policiesPage, policyPage]], ['recovery-plan', [sitePage, objectPage]],
  ['project', [projectsPage, projectPage]], ['vm-set', [listPage, setPage]], ['fleet-site', [listPage, fleetSitePage]],
  ['host-update', [updatesPage, objectPage]], ['patch-plan', [patchingPage, objectPage]],
]);

const FIXED = new Map<string, () => Page>([
  ['', overviewPage], ['nodes', nodesPage], ['images', imagesPage], ['jobs', jobsPage], ['events', eventsPage], ['planning', planningPage],
  ['failovers', failoversPage], ['apply', applyPage], ['backups', backupsPage], ['repositories', repositoriesPage],
  ['audit', auditPage], ['compliance', compliancePage], ['certificates', certificatesPage], ['encryption', encryptionPage],
  ['fleet', fleetPage], ['power', powerPage], ['vulnerabilities', vulnerabilitiesPage],
]);

export function isFixedPage(segment: string): boolean {
  return FIXED.has(segment);
}

function pageOfKind(kind: Kind, name: string, tab: string): Page {
  const [list, object] = SPECIAL.get(kind.kind) ?? [kind.kind === 'role-grant' ? grantsPage : listPage, objectPage];
  if (name === NEW) return createPage(kind);
  if (name) return object(kind, name, tab);
  return singletonName(kind) ? singletonPage(kind) : list(kind);
}

export function openPage([section = '', name = '', tab = '']: string[]): Page {
  const kind = state.kinds.find(candidate => candidate.path === section);
  if (kind) return pageOfKind(kind, name, tab);
  if (section === 'nodes' && name) return nodePage(name);
  if (section === 'repositories' && tab) return repositoryPage(name, tab);
  return FIXED.get(section)?.() ?? { title: 'Not found', view: () => notFound('This page') };
}
