// SPDX-License-Identifier: Apache-2.0
// The remedies of errors and alerts, as buttons where the UI has the action. An error names its request, and an alert has a code.
import { actionButtons, canWrite } from './actions';
import { forSite, Remedy, rpc } from './api';
import { adopt, backUp, downloadKey, release } from './backup/operations';
import { resumeButton } from './backup/pause';
import { clearErrorsButton } from './disks';
import { Child, h } from './dom';
import { whenRemedy } from './failure';
import { capitalize } from './format';
import { askForBundle } from './help';
import { isOffered } from './navigation';
import { rehearseButton } from './placement';
import { query } from './query';
import { href, pageOf } from './route';
import { hasRole, kindNamed, state } from './state';
import { taskButton } from './tasks';
import { Alert, Status } from './types';
import { abandonButton, discardKeptButton } from './unused-files';
import { undeleteButton } from './vm/deleted';
import { placementButton } from './vm/placement';
import { button, changeButton, copyButton, withCode } from './widgets';

const ADOPTION_CHECK_MS = 60e3;

/** `name` is that of the object. */
type Control = (name: string, status: Status) => Child;

function linkButton(label: string, address: string): Child {
  return h('a.button', { key: label, href: address }, label);
}

/** Nothing if the user's role cannot open the page. */
export function pageButton(label: string, segment: string): Child {
  return isOffered(segment) && linkButton(label, href(segment));
}

function actionButton(kind: string, method: string, name: string, status?: Status): Child {
  const lists: Record<string, { name: string }[] | undefined> = { vm: status?.vms, node: status?.nodes, volume: status?.volumes };
  return actionButtons(kind, (lists[kind] ?? [{ name }]).filter(object => object.name === name), method)[0];
}

function editButton(kind: string, name: string): Child {
  if (!kindNamed(kind) || !canWrite(kind)) return null;
  return kind === 'vm' ? linkButton(`Change the hardware of ${name}`, pageOf(kind, name, 'hardware')) : linkButton('Edit', pageOf(kind, name, 'edit'));
}

function keyButton(target: string): Child {
  return hasRole('admin') && changeButton('Download key', () => downloadKey(target));
}

function backUpButton(vm: string): Child {
  return canWrite('vm') && !!state.status?.vms.some(({ name }) => name === vm) && changeButton('Back up now', () => backUp(vm));
}

function releaseButton(vm: string): Child {
  return hasRole('admin') && changeButton('Release hold', () => release({ vm }));
}

/** The requests that are no action on an object's page. To read a definition is the first step of changing it. */
const REQUESTS: Record<string, (name: string, params: Remedy['params']) => Child> = {
  'backup.export_key': keyButton, 'backup.run': backUpButton, 'backup.release': releaseButton,
  'backup.verify': name => linkButton('Show backups', pageOf('vm', name, 'backups')),
  'job.show': () => pageButton('Show tasks', 'jobs'),
  'resource.get': (name, { kind }) => editButton(String(kind), name),
  'site.cancel_reboot': () => pageButton('Open power controls', 'power'),
  'site.handover': () => pageButton('Open the recovery plans', 'recovery-plans'),
  'site.resume': () => pageButton('Open power controls', 'power'),
  'stack.backup': name => linkButton(`Open ${name}`, href('stacks', name)),
  'vm.undelete': undeleteButton,
};

/** The button opens the action's own dialog, which explains it and asks for its parameters. */
function requestButton({ method, params }: Remedy): Child {
  const name = String(params.name ?? ''), [kind = '', verb = ''] = String(method).split('.');
  const special = REQUESTS[String(method)];
  return special ? special(name, params) : name && actionButton(kind, verb, name, state.status);
}

whenRemedy(requestButton);

const page = (label: string, segment: string): Control => () => pageButton(label, segment);
const action = (kind: string, method: string): Control => (name, status) => actionButton(kind, method, name, status);
const edit = (kind: string): Control => name => editButton(kind, name);
const vmTab = (label: string, tab: string): Control => name => canWrite('vm') && linkButton(label, pageOf('vm', name, tab));
const nodeTab = (label: string, tab: string): Control => (name, { nodes }) => nodes.some(node => node.name === name) && linkButton(label, pageOf('node', name, tab));
const journal: Control = (name, status) => hasRole('admin') && nodeTab('Show journal', 'journal')(name, status);

/** A VM without a node lacks either a permitted node or its resources. */
const unblock: Control = (name, status) => {
  const { state: own, reason_code: code, placement } = status.vms.find(vm => vm.name === name) ?? {};
  const hasRules = !!placement?.nodes?.length || !!placement?.zones?.length || Object.keys(placement?.['node-labels'] ?? {}).length > 0;
  if (own === 'frozen' || code === 'fenced') return null;
  return code === 'unplaced' && hasRules ? placementButton(name) : vmTab('Change hardware', 'hardware')(name, status);
};

/** Not while the primary is unreachable, because the kept replica may then be the only one. */
const discardKept: Control = (name, { volumes }) => {
  const replicas = volumes.find(volume => volume.name === name)?.replicas ?? [], kept = replicas.find(replica => replica.kept)?.node;
  return kept && replicas.some(replica => replica.primary && replica.reachable !== false) && discardKeptButton(kept);
};

/** Only the server knows whether an older copy exists, and whether it may be used. */
const adoptOlder: Control = (name, status) => hasRole('admin') && query(`backup.adopt ${name}`, ADOPTION_CHECK_MS,
  () => rpc('dry_run.backup.adopt', { name, accept_data_loss: true }).then(() => true, () => false), JSON.stringify(status.nodes.map(node => node.state))).data &&
  changeButton('Use older copy', () => adopt(name));

/** The controls of alerts, besides the link to their object. Each key lists codes; one that ends in "-" stands for all that begin so. */
const CONTROLS: Record<string, Control[]> = {
  'node-down': [node => taskButton('replace-node', {}, { node })],
  'node-down node-shut-down': [action('node', 'remove')],
  'node-drained': [action('node', 'undrain')],
  'node-link-bad node-disk-slow': [action('node', 'set_aside')],
  'node-flapping node-set-aside node-intermittent': [action('node', 'take_back')],
  'node-sleep-failed node-wake-failed': [action('node', 'wake')],
  'reboot-required': [action('node', 'reboot')],
  'agent-crashing requests-stalled node-rejected hypervisor-not-ready engine-unhealthy': [journal],
  'quorum-at-risk': [page('Open the nodes', 'nodes')],
  'link-slow disk-slow': [page('Show timing', 'nodes')],
  'failover-capacity-low': [nodeTab('Show what would stop', 'vms')],
  'rehearsal-failed': [nodeTab('Show rehearsals', 'vms'), rehearseButton],
  'disk-errors disk-failing pool-errors': [clearErrorsButton],
  'pool-space-low checksums-missing': [nodeTab('Show storage', 'storage')],
  'network-unavailable': [page('Open the networks', 'networks')],
  'management-address-down': [page('Show the address', 'management-addresses')],
  'backup-at-risk': [page('Show backups', 'backups')],
  'pool-unused-files': [nodeTab('Show files', 'storage')],
  'replicas-outdated': [abandonButton],
  'replica-kept': [discardKept],
  'replicas-differ volume-unreadable': [action('volume', 'verify')],
  'volume-active-size': [edit('volume')],
  'export-unavailable': [action('volume', 'export')],
  'site-shutdown reboot-failed': [page('Open power controls', 'power')],
  'job-failed': [name => actionButtons('job', [{ name }])],
  'state-unreadable state-diverged': [() => button('Support bundle', askForBundle)],
  'voters-in-one-zone': [page('Open the placement policy', 'placement-policies')],
  'vm-not-running': [unblock, page('Show events', 'events')],
  'vm-address-mismatch vm-file-system-full': [vmTab('Change hardware', 'hardware')],
  'vm-not-responding vm-boot-loop': [vmTab('Show screen', 'screen')],
  'vm-not-responding vm-boot-loop vm-restarting vm-unhealthy': [vmTab('Show log', 'log')],
  'nic-not-applied disk-not-released': [action('vm', 'restart')],
  'qos-not-applied disk-cannot-grow': [vmTab('Edit', 'edit')],
  'placement-violated': [action('vm', 'move'), placementButton],
  'vm-isolated': [action('vm', 'reconnect')],
  'isolation-unconfirmed backup-thaw-failing': [action('vm', 'kill')],
  'moves-recommended node-overheating memory-filling pool-filling vm-set-limited budget-': [page('Open planning', 'planning')],
  'budget-exceeded': [edit('budget')],
  'node-cpu-saturated memory-pressure': [nodeTab('Show its VMs', 'vms')],
  'backup-overdue backup-damaged': [backUpButton],
  'backup-paused': [name => resumeButton(name)],
  'backup-unusual': [releaseButton],
  'backup-key-not-exported': [keyButton],
  'backup-target-': [action('backup-target', 'test')],
  'backup-uncovered': [() => taskButton('set-up-backups'), page('Show backups', 'backups')],
  'backup-orphaned': [page('Open the repositories', 'repositories')],
  'snapshots-degraded': [adoptOlder],
  'snapshots-orphaned': [undeleteButton],
  'restore-': [page('Show tasks', 'jobs')],
  'site-conflict site-not-ready site-unconfirmed site-lagging': [page('Open the recovery plans', 'recovery-plans')],
  'vulnerabilities-': [page('Show vulnerabilities', 'vulnerabilities')],
  'patch-': [action('patch-plan', 'run'), action('patch-plan', 'cancel')],
  'host-update- update- security-updates-overdue vulnerabilities-old-image': [page('Open updates', 'host-updates')],
  'source-': [action('source', 'sync')],
  'certificate- ca-rotation-incomplete': [page('Show certificates', 'certificates')],
  'login-failures account-locked audit-retention-short': [page('Open the audit trail', 'audit')],
  'audit-retention-short': [page('Open the audit policy', 'audit-policies')],
  'audit-forward-failing': [page('Show audit targets', 'audit-targets')],
  'web- acme-failing': [page('Open the web servers', 'web-servers')],
  'encryption-pending unlock-failing volumes-unencrypted key-provider-failing': [page('Show encryption', 'encryption')],
  'secret-expires': [edit('secret')],
  'notification-failing': [action('notification', 'test')],
  'policy-': [page('Show violations', 'compliance')],
  'fleet-site- fleet-sites- fleet-rollout- fleet-values- fleet-backups- fleet-failover- fleet-update- fleet-version- fleet-address-': [page('Open the fleet', 'fleet')],
  'fleet-hub-': [page('Show the link', 'fleet-links')],
};

/** The remedy of these says only what their controls and their object's page do, so its text is folded. */
const REPLACED = [
  'vm-not-running', 'vm-set-refused', 'vm-set-degraded', 'volume-degraded', 'network-unavailable', 'load-balancer-down', 'load-balancer-degraded',
  'reboot-required', 'moves-recommended', 'budget-warning', 'policy-violated', 'identity-provider-failing', 'source-failing', 'notification-failing',
  'secret-fetch-failing', 'rehearsal-failed', 'fleet-sites-critical', 'fleet-site-nodes-down', 'backup-key-not-exported',
];

function controlsOf({ code, object }: Alert, status: Status): Child {
  const matches = (word: string): boolean => word.endsWith('-') ? code.startsWith(word) : code === word;
  return Object.entries(CONTROLS).filter(([codes]) => codes.split(' ').some(matches)).flatMap(([, controls]) => controls.map(control => control(object, status)));
}

function adviceView(remedy: string): Child {
  const [, command, , other] = remedy.split('`');
  return h('p', {}, withCode(capitalize(remedy)), ' ', command?.startsWith('kedge ') && !other && copyButton(forSite(command)));
}

/** `address` shows the alert's object, unless that is the present one. */
export function remedyView(alert: Alert, status: Status, address: string | false, lastAction: Child): Child {
  const { remedy } = alert, isFolded = REPLACED.includes(alert.code);
  return h('div.remedy', {}, remedy && !isFolded && adviceView(remedy), h('div.actions', {},
    address && linkButton(`Open ${alert.object}`, address), controlsOf(alert, status), lastAction,
    remedy && isFolded && h('details', {}, h('summary', {}, 'With the CLI'), adviceView(remedy))));
}
