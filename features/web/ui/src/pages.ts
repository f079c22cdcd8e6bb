// SPDX-License-Identifier: Apache-2.0
// Which page an address shows, and the entries of the navigation.
import { auditPage } from './pages/audit';
import { BACKUP_SECTIONS, backupsPage, policiesPage, repositoriesPage, repositoryPage, targetPage, targetsPage } from './pages/backups';
import { certificatesPage } from './pages/certificates';
import { compliancePage } from './pages/compliance';
import { encryptionPage } from './pages/encryption';
import { eventsPage, failoversPage } from './pages/events';
import { fleetPage } from './pages/fleet';
import { grantsPage } from './pages/grants';
import { imagesPage, jobsPage } from './pages/images';
import { networkPage, networksPage } from './pages/networks';
import { nodePage, nodesPage } from './pages/nodes';
import { overviewPage } from './pages/overview';
import { planningPage } from './pages/planning';
import { projectPage, projectsPage } from './pages/projects';
import { applyPage, createPage, listPage, objectPage, pluralOf } from './pages/resources';
import { sitePage } from './pages/site';
import { vmPage, vmsPage } from './pages/vms';
import { volumePage, volumesPage } from './pages/volumes';
import { NEW, Page } from './route';
import { canRead, hasRole, isMember, state } from './state';
import { Kind } from './types';
import { notFound } from './widgets';

/** Kinds with pages of their own. All others get the generic ones. */
const SPECIAL = new Map<string, [typeof listPage, typeof objectPage]>([
  ['vm', [vmsPage, vmPage]], ['volume', [volumesPage, volumePage]], ['network', [networksPage, networkPage]],
  ['backup-target', [targetsPage, targetPage]], ['backup-policy', [policiesPage, objectPage]], ['recovery-plan', [sitePage, objectPage]],
  ['project', [projectsPage, projectPage]],
]);

const FIXED = new Map<string, () => Page>([
  ['', overviewPage], ['nodes', nodesPage], ['images', imagesPage], ['jobs', jobsPage], ['events', eventsPage], ['planning', planningPage],
  ['failovers', failoversPage], ['apply', applyPage], ['backups', backupsPage], ['repositories', repositoriesPage],
  ['audit', auditPage], ['compliance', compliancePage], ['certificates', certificatesPage], ['encryption', encryptionPage],
  ['fleet', fleetPage],
]);

export type Entry = [segment: string, label: string];

export function navigation(): [heading: string, entries: Entry[]][] {
  const others = state.kinds.filter(kind => !SPECIAL.has(kind.kind) && canRead(kind));
  const apply: Entry[] = hasRole('operator', true) ? [['apply', 'Apply YAML']] : [];
  const audit: Entry[] = hasRole('admin') ? [['audit', 'Audit trail']] : [];
  const certificates: Entry[] = hasRole('admin') ? [['certificates', 'Certificates']] : [];
  const security: Entry[] = isMember() ? [] : [['encryption', 'Encryption']];
  const main: Entry[] = [
    ['', 'Overview'], ['vms', 'VMs'], ['nodes', 'Nodes'], ['volumes', 'Volumes'], ['networks', 'Networks'], ['images', 'Images'],
    ['backups', 'Backups'], ['recovery-plans', 'Second site'], ['fleet', 'Fleet']];
  return [
    ['', main.filter(([segment]) => !isMember() || !['nodes', 'recovery-plans', 'fleet'].includes(segment))],
    ['Activity', [['events', 'Events'], ['failovers', 'Failovers'], ['jobs', 'Jobs'], ['planning', 'Planning'], ...audit]],
    ['Configuration', [['projects', 'Projects'], ...others.map((kind): Entry => [kind.path, pluralOf(kind)]), ...certificates,
      ...security, ['compliance', 'Compliance'], ...apply]],
  ];
}

/** Pages that the search finds, although they have no entry. */
export const SUBPAGES: Entry[] = [['backup-targets', 'Backup targets'], ['backup-policies', 'Backup policies'], ['repositories', 'Repositories']];

/** The entry that is current while `section` is shown. */
export function entryOf(section: string): string {
  return BACKUP_SECTIONS.some(([segment]) => segment === section) ? 'backups' : section;
}

function pageOfKind(kind: Kind, name: string, tab: string): Page {
  const [list, object] = SPECIAL.get(kind.kind) ?? [kind.kind === 'role-grant' ? grantsPage : listPage, objectPage];
  if (name === NEW) return createPage(kind);
  return name ? object(kind, name, tab) : list(kind);
}

export function openPage([section = '', name = '', tab = '']: string[]): Page {
  const kind = state.kinds.find(candidate => candidate.path === section);
  if (kind) return pageOfKind(kind, name, tab);
  if (section === 'nodes' && name) return nodePage(name);
  if (section === 'repositories' && tab) return repositoryPage(name, tab);
  return FIXED.get(section)?.() ?? { title: 'Not found', view: () => notFound('This page') };
}
