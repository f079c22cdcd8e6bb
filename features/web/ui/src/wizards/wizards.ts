// SPDX-License-Identifier: Apache-2.0
// The entry of wizards.js, which is loaded when the first wizard or one of these views opens.
export { historyCard } from '../history';
export { auditPage } from '../pages/audit';
export { availabilityPage } from '../pages/availability';
export { backupsPage, policiesPage, policyPage, repositoriesPage, repositoryPage, targetPage, targetsPage } from '../pages/backups';
export { accessPage } from '../pages/access';
export { certificatesPage } from '../pages/certificates';
export { compliancePage } from '../pages/compliance';
export { encryptionPage } from '../pages/encryption';
export { grantedPage } from '../pages/granted';
export { grantConsole, grantsPage } from '../pages/grants';
export { failoversPage, incidentPage, incidentsPage } from '../pages/incidents';
export { silencesPage, windowsPage } from '../pages/maintenance';
export { networkPage, networksPage } from '../pages/networks';
export { nodePage } from '../pages/node';
export { patchingPage } from '../pages/patching';
export { planningPage } from '../pages/planning';
export { powerPage } from '../pages/power';
export { setPage } from '../pages/sets';
export { stackPage, stacksPage } from '../pages/stacks';
export { tasksPage } from '../pages/tasks';
export { updatesPage } from '../pages/updates';
export { vulnerabilitiesPage } from '../pages/vulnerabilities';
export { setUpAlerts } from './alerts';
export { setUpBackups } from './backups';
export { createNetwork } from './network';
export { addNode, replaceNode } from './nodes';
export { restoreFile } from './restore';
export { newSecret } from './secret';
export { addUser, changePassword } from './users';
export { createVm } from './vm';
export { hasOpenWizard, openWizard, wizardsView } from './wizard';

declare global {
  /** A checksum of the sources, from build.sh. */
  const BUNDLE_ID: string;
}

export const bundleId = BUNDLE_ID;
