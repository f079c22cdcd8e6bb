// SPDX-License-Identifier: Apache-2.0
// The entry of wizards.js, which is loaded when the first wizard opens.
export { setUpAlerts } from './alerts';
export { setUpBackups } from './backups';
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
