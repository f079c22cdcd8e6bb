// SPDX-License-Identifier: Apache-2.0
// Buttons for the methods of an object. The server lists the methods, their parameters and roles; the table below only
// adds wording and hides methods that do not apply in the object's state.
import { call, messageOf, path, rpc } from './api';
import { ask, showOnce, toast, toastFailure } from './dialog';
import { fromDraft } from './document';
import { Child, h } from './dom';
import { capitalize, count, moment, title, words } from './format';
import { formView } from './form';
import { isMoving } from './migration';
import { effectsView } from './outcome';
import { Request } from './preview';
import { query, resources } from './query';
import { collectionOf, go, listOf, NEW, pageOf } from './route';
import { hasRole, invalidate, kindNamed, state } from './state';
import { taskButton } from './tasks';
import { Action, ClusterNode, DirectoryUserStatus, Doc, FleetRolloutStatus, Job, Kind, Parameter, Plan, Schema, UserStatus, Vm, VmSetStatus, Volume } from './types';
import { deletedVms } from './vm/deleted';
import { changeButton } from './widgets';
import { TaskId } from './wizards';

interface Wording {
  label?: string;
  /** What the dialog explains. */
  text?: string;
  /** The objects that it also affects. */
  affected?(names: string[]): string[];
  /** The parameters that the dialog leaves out. The default is `project`, which the object implies. */
  hidden?: string[];
  /** The parameter that names the object, if it is not `name`. */
  subject?: string;
  isImmediate?: boolean;
  isDestructive?: boolean;
  /** The method ignores idempotency keys. */
  isUnrepeatable?: boolean;
  applies?(object: never): boolean;
  /** For a kind whose parameters the server does not list. */
  parameters?: Parameter[];
  /** Refines the form fields of parameters, for the objects called `names`. */
  fields?(names: string[]): Record<string, Schema>;
}

/** Follows a password, and is not sent. */
const REPEATED: Parameter = { name: 'repeated', type: 'string', required: true, description: '' };
const FORCE: Parameter = { name: 'force', type: 'boolean', description: 'proceed although VMs, exports or the quorum are interrupted' };

const canGoDown = (node: ClusterNode): boolean => ['up', 'draining'].includes(node.state) && node.role !== 'witness';
const isOn = (vm: Vm): boolean => vm.want === 'running' && !vm.deleting;

export function shutdownTimeout(vm: Vm): string {
  return vm['shutdown-timeout'] ?? '3m after its last write, at most 20m';
}

function moveFields(names: string[]): Record<string, Schema> {
  const vms = state.status?.vms.filter(vm => names.includes(vm.name)) ?? [];
  const targets = state.status?.nodes.filter(node =>
    node.state === 'up' && node.role !== 'witness' && !vms.some(vm => vm.node === node.name)) ?? [];
  return { to: { enum: targets.map(node => node.name), 'x-kedge-computed': true } };
}

function shutdownFields(names: string[]): Record<string, Schema> {
  const own = names.length === 1 && state.status?.vms.find(vm => vm.name === names[0]);
  const description = `for this shutdown only; if blank, ${own ? shutdownTimeout(own) : 'each VM’s own timeout'}`;
  return { shutdown_timeout_sec: { title: 'Timeout in seconds', description } };
}

function plainVolumes(vms: string[]): string[] {
  return state.status?.volumes.filter(v => !v.encrypted && vms.includes(v.vm ?? '')).map(v => v.name) ?? [];
}

const ENCRYPT_TEXT = 'A task copies each plain volume to an encrypted one, and overwrites it once that copy is verified and in sync. An SSD or a copy-on-write file system can keep old copies.';

const WORDINGS: Record<string, Wording> = {
  'vm.start': { isImmediate: true, applies: (vm: Vm) => vm.want !== 'running' && !vm.deleting },
  'vm.stop': {
    label: 'Shut down', applies: isOn, fields: shutdownFields,
    text: 'The guest gets an ACPI shutdown, and is forced off if it exceeds its timeout. It stays stopped.',
  },
  'vm.restart': { applies: isOn, fields: shutdownFields, text: 'The guest shuts down and boots again, with any pending changes.' },
  'vm.move': {
    applies: (vm: Vm) => vm.state === 'running' && isOn(vm) && !isMoving(vm), fields: moveFields,
    text: 'The guest keeps running while its memory is copied to another node, and then pauses briefly.',
  },
  'vm.cancel_move': { label: 'Cancel move', isImmediate: true, applies: isMoving },
  'vm.kill': {
    label: 'Force off', isDestructive: true, applies: (vm: Vm) => vm.state !== 'stopped',
    text: 'This is like cutting the power: data that the guest has not written to disk is lost.',
  },
  'vm.isolate': {
    isDestructive: true, applies: (vm: Vm) => !vm.isolated && !vm.deleting,
    text: 'All its network traffic is cut until you reconnect it, and a snapshot is taken. The guest keeps running, with its consoles and passthrough devices.',
  },
  'vm.boot': { label: 'Boot from an ISO', applies: (vm: Vm) => !vm.container?.image && !vm.deleting },
  'vm.password': { label: 'Reset a login', applies: (vm: Vm) => !vm.container?.image && vm.state === 'running' },
  'vm.repair': { applies: (vm: Vm) => !!vm.container?.image && !vm.deleting },
  'vm.reconnect': { applies: (vm: Vm) => !!vm.isolated, text: 'The isolation ends, and the guest can use its networks again.' },
  'vm.encrypt': {
    label: 'Encrypt disks', applies: (vm: Vm) => !vm.deleting && plainVolumes([vm.name]).length > 0, affected: plainVolumes,
    text: `${ENCRYPT_TEXT} The VM keeps its UUID, addresses and TPM. Snapshots from before encryption stay readable until you delete them all.`,
  },
  'volume.encrypt': { applies: (v: Volume) => !v.encrypted && !v.exported, text: `${ENCRYPT_TEXT} Its VM must be stopped.` },
  'volume.set_aside': {
    label: 'Set aside', text: 'The volume gets another name, so that its own is free. It keeps its data.',
    applies: (v: Volume) => !v.vm && !v.exported && !!deletedVms().data?.vms.some(vm => vm.volumes.some(({ name }) => name === v.name)),
  },
  'volume.verify': { text: 'A scrub compares all replicas in the background.' },
  'volume.attach': { applies: (v: Volume) => !v.vm && !v.exported, text: 'The VM needs a free volume slot. Its definition and its backups do not include the volume.' },
  'volume.detach': {
    isDestructive: true, applies: (v: Volume) => !!v.attachment && !v.detaching,
    text: 'The guest loses the disk, even if it is mounted. The volume keeps its data.',
  },
  'volume.export': { applies: (v: Volume) => !v.vm, text: 'A node serves the volume over NBD, without a VM.' },
  'volume.unexport': { applies: (v: Volume) => v.exported, text: 'Clients of the export are disconnected.' },
  'volume.unlock': {
    isDestructive: true, applies: (v: Volume) => v.filling,
    text: 'Use this only if a rollback cannot be completed. The volume may then hold parts of two points.',
  },
  'volume.force': {
    label: 'Force a replica', isDestructive: true, applies: (v: Volume) => !!v.problem || v.replicas.some(r => r.kept),
    text: 'The volume continues from the chosen replica, even if it is stale. Newer writes are lost.',
  },
  'node.drain': {
    applies: (node: ClusterNode) => node.state === 'up' && node.role !== 'witness',
    text: 'The node’s VMs move live to other nodes; those that cannot are shut down and restarted there. ' +
      'It accepts none until it is undrained or rebooted.',
    subject: 'node',
  },
  'node.undrain': { isImmediate: true, applies: (node: ClusterNode) => node.state === 'draining' && !node.leaving },
  'node.set_aside': {
    label: 'Set replicas aside', applies: (node: ClusterNode) => node.role !== 'witness' && !isSetAside(node),
    text: 'Its VMs migrate to other nodes, and writes no longer wait for its replicas. ' +
      'A VM with two replicas cannot fail over until the node is taken back.',
  },
  'node.take_back': { label: 'Take back', isImmediate: true, applies: (node: ClusterNode) => isSetAside(node) || !!node.unreliable },
  'node.reboot': {
    applies: canGoDown, parameters: [FORCE],
    text: 'The node’s VMs move live to other nodes, and then the machine reboots.',
  },
  'node.shutdown': {
    label: 'Shut down', isDestructive: true, applies: canGoDown, parameters: [FORCE],
    text: 'The node’s VMs move live to other nodes, and then the machine powers off. Someone must power it on again by hand.',
  },
  'node.sleep': {
    applies: (node: ClusterNode) => node.state === 'up' && node.role === 'standby' && node.sleep === 'awake',
    text: 'The node’s replicas and VMs move to other nodes, and then the machine powers off until the cluster needs it. ' +
      'If Wake-on-LAN fails, it must be powered on by hand.',
  },
  'node.wake': {
    isImmediate: true,
    applies: (node: ClusterNode) => !['awake', 'waking'].includes(node.sleep ?? 'awake') ||
      !!state.status?.alerts.some(alert => alert.code === 'node-sleep-failed' && alert.object === node.name),
  },
  'node.fence_ack': {
    label: 'Confirm powered off', isDestructive: true, applies: (node: ClusterNode) => node.state === 'down',
    text: 'Its VMs may then start elsewhere. If the machine is in fact running, they can run twice and corrupt their data.',
  },
  'node.remove': {
    label: 'Remove node', isDestructive: true, applies: (node: ClusterNode) => node.state === 'down',
    text: 'The node leaves the cluster permanently. The machine can join again only after a reset, which erases its disks, including any kept replicas.',
  },
  'job.cancel': {
    label: 'Cancel job', applies: (job: Job) => !['succeeded', 'cancelled'].includes(job.state),
    text: 'The job stops and is not retried. If it has failed, its alert clears.',
  },
  'user.token': { label: 'Create token', hidden: [], isUnrepeatable: true, text: 'A bearer token lets scripts use the REST API as this user.' },
  'user.password': {
    label: 'Set password', hidden: ['role', 'project'], text: 'The user’s sessions end. The roles do not change.',
    fields: () => ({ [REPEATED.name]: { title: 'Confirmation', writeOnly: true } }),
  },
  'user.reset_totp': {
    label: 'Reset two-factor login', isDestructive: true, applies: (user: { status?: UserStatus }) => !!user.status?.totp,
    text: 'Use this if the user has lost the device. The user’s sessions end, and the password alone is enough to enrol again.',
  },
  'user.unlock': {
    applies: (user: { status?: UserStatus }) => ['locked', 'inactive'].includes(String(user.status?.state)),
    text: 'The user can log in again with the present password.',
  },
  'directory-user.reset': {
    label: 'Reset two-factor login', isDestructive: true,
    text: 'Use this if the user has lost the device. The user’s sessions end, and the password alone is enough to enrol again.',
  },
  'directory-user.unlock': { applies: (user: { status?: DirectoryUserStatus }) => user.status?.state === 'locked', text: 'The user can try codes again.' },
  'fleet-site.token': { label: 'Create token', text: 'The site enrols with this token, once.' },
  'fleet-site.resume': {
    label: 'Start without its data', isDestructive: true, applies: (site: { status?: { replaced?: boolean } }) => !!site.status?.replaced,
    text: 'The replaced site gets its rollouts, which create blank VMs. To keep its data, rebuild it from its backups instead.',
  },
  'fleet-rollout.approve': {
    label: 'Approve', applies: (rollout: { status?: FleetRolloutStatus }) => !!rollout.status?.awaits_approval,
    text: 'The next ring gets the present documents.',
  },
  'fleet-rollout.retry': { label: 'Retry at a site', text: 'The site applies the documents again, which also corrects drift.' },
  'patch-plan.run': { label: 'Run now', text: 'One VM after another is updated, and may reboot. The run stops at the first failure.' },
  'patch-plan.cancel': { label: 'Cancel run', text: 'The run stops, or its failure is dismissed. An installation that has begun still finishes.' },
  'vm-set.drained': {
    label: 'Confirm drain', isDestructive: true, text: 'The set removes the member without waiting any longer for its drain.',
    applies: (set: { status?: VmSetStatus }) => set.status?.members?.some(member => member.awaits_drain) ?? false,
  },
  'source.sync': { label: 'Sync now', text: 'The cluster fetches the branch and applies a new commit.' },
  'backup-target.test': { label: 'Test', isUnrepeatable: true, isImmediate: true },
  'backup-target.copy': {
    label: 'Copy backups', fields: () => ({ to: { title: 'To target', 'x-kedge-refers-to': 'backup-target' } }),
    text: 'A job copies all backups to another target, and deletes nothing. Do this before a policy uses that target.',
  },
  'backup-target.reset': {
    label: 'Start afresh', isDestructive: true,
    text: 'Use this after the storage was replaced by a blank one. The cluster forgets the backups that the storage lacks, and starts them again there. '
      + 'With rotated disks, this prepares the attached disk. First check that the storage is mounted.',
  },
  'key-provider.test': { label: 'Test', isUnrepeatable: true, isImmediate: true },
  'notification.test': { label: 'Send test', isUnrepeatable: true, isImmediate: true },
};

function isSetAside(node: ClusterNode): boolean {
  return !!state.status?.alerts.some(alert => alert.code === 'node-set-aside' && alert.object === node.name);
}

/** Nodes and jobs have methods, but are not resource kinds, so the schema does not list them. */
const OTHER_ACTIONS: Record<string, string[]> = { node: ['drain', 'undrain', 'set_aside', 'take_back', 'reboot', 'shutdown', 'sleep', 'wake', 'fence_ack', 'remove'], job: ['cancel'] };

/** These have views of their own, or apply to deleted VMs. */
const HIDDEN = ['show', 'console', 'screen', 'agent', 'call', 'set_totp', 'grant', 'reach', 'undelete', 'erase'];

/** Parameters that the address or the server supplies, that only programs need, or for which a refusal asks. */
const IMPLICIT = ['name', 'stale', 'session', 'num', 'if_fenced', 'remove_last_admin'];

const WIZARDS: Record<string, TaskId> = { vm: 'create-vm', network: 'create-network', user: 'add-user', notification: 'set-up-alerts' };

/** Their secret is of no use without them, so it is deleted too unless the user keeps it. */
const RECEIVERS = ['notification', 'metrics-target', 'audit-target'];

const DELETE_TEXTS: Record<string, string> = {
  volume: 'All replicas and their data are erased. This cannot be undone.',
  'backup-target': 'Its key and the cluster’s records of its points are deleted. The data stays in the storage, but can then be read only with an exported key.',
  'backup-policy': 'Its backups and drills stop. The existing points are kept.',
  source: 'The cluster stops following the repository. The objects that it defined are kept.',
  'role-grant': 'The role ends immediately, also in open sessions.',
  'directory-user': 'The user’s sessions end, and the password alone is enough to enrol again.',
  'user-token': 'The token stops working immediately.',
};

function parameterSchema({ name, type, description }: Parameter): Schema {
  return {
    type, description, writeOnly: name === 'password',
    enum: name === 'role' ? ['viewer', 'auditor', 'operator', 'admin'] : undefined,
    'x-kedge-computed': name === 'role',
    'x-kedge-refers-to': name === 'node' || kindNamed(name) ? name : undefined,
  };
}

/** A form for `parameters`, and the values entered in it. */
export function parameterForm(parameters: Parameter[], fields: Record<string, Schema> = {}): { view(): Child; values(): Doc; isComplete(): boolean } {
  const draft: Doc = {};
  const schema: Schema = {
    required: parameters.filter(parameter => parameter.required).map(parameter => parameter.name),
    properties: Object.fromEntries(parameters.map(parameter => [parameter.name, { ...parameterSchema(parameter), ...fields[parameter.name] }])),
  };
  const values = (): Doc => (fromDraft(draft, schema) ?? {}) as Doc;
  return {
    view: () => parameters.length > 0 && formView(draft, schema, { isNew: true }), values,
    isComplete: () => !!schema.required?.every(name => name in values()),
  };
}

/** Continues after a failure, and reports all of them together. */
async function forEach(names: string[], request: (name: string) => Promise<void>): Promise<void> {
  const errors: string[] = [], [only, other] = names;
  if (only !== undefined && other === undefined) return request(only).finally(invalidate); // its error keeps the remedy
  for (const name of names) {
    await request(name).catch(error => errors.push(`${name}: ${messageOf(error)}`));
  }
  invalidate();
  if (errors.length > 0) throw new Error(errors.slice(0, 5).join('\n') + (errors.length > 5 ? `\n… ${errors.length} failed` : ''));
}

function objectPath(kind: string, ...segments: string[]): string {
  return path(collectionOf(kind), ...segments);
}

function subject(kind: string, names: string[]): string {
  return names.length === 1 ? String(names[0]) : count(names.length, words(kind));
}

export function chips(names: string[]): Child {
  return names.length > 0 && h('p', {}, names.map(name => [h('span.chip', {}, name), ' ']));
}

function perform(kind: string, action: Action, wording: Wording, names: string[]): unknown {
  const label = wording.label ?? title(action.name);
  const fields = wording.fields?.(names) ?? {}, hidden = [...IMPLICIT, ...wording.hidden ?? ['project']], [only = '', other] = names;
  const parameters = (action.parameters ?? wording.parameters ?? []).filter(parameter => !hidden.includes(parameter.name));
  const form = parameterForm(REPEATED.name in fields ? [...parameters, REPEATED] : parameters, fields);
  const isRemoval = action.name === 'remove';
  const each = (name: string): Request => [`${kind}.${action.name}`, { [wording.subject ?? 'name']: name, ...form.values() }];
  const submit = async (): Promise<void> => {
    const { repeated, ...json } = form.values();
    let result: Doc = {};
    if (REPEATED.name in fields && repeated !== json.password) throw new Error('The passwords differ.');
    await forEach(names, async name => {
      result = isRemoval ? await call('DELETE', objectPath(kind, name))
        : await call('POST', objectPath(kind, name, action.name), { json, isUnrepeatable: wording.isUnrepeatable });
    });
    if (isRemoval) go(listOf(kind));
    if (kind === 'volume' && action.name === 'set_aside') go(pageOf(kind, String(result.to)));
    if (typeof result.token !== 'string') return toast(`${label}: ${action.name === 'test' ? 'succeeded' : 'accepted'} for ${subject(kind, names)}`);
    showOnce(`Token for ${subject(kind, names)}`, result.token,
      typeof result.expires === 'string' && h('p', {}, `It expires ${moment(result.expires)}.`));
  };
  if (wording.isImmediate) return submit().catch(toastFailure);
  return ask({
    title: `${label}: ${subject(kind, names)}`, about: [kind, ...names], confirm: label, isDestructive: wording.isDestructive, submit,
    body: () => [names.length > 1 && chips(names), h('p', {}, wording.text ?? capitalize(action.description ?? '')),
      chips(wording.affected?.(names) ?? []), form.view()],
    request: () => !form.isComplete() || 'password' in form.values() ? undefined : other ? { names, values: form.values(), each } : each(only),
  });
}

function actionsOf(kind: string): Action[] {
  const actions = kindNamed(kind)?.actions ?? (OTHER_ACTIONS[kind] ?? []).map((name): Action => ({ name, role: 'admin', projects: kind === 'job' }));
  return actions.filter(action => hasRole(action.role, action.projects) && action.verb !== 'read' && !HIDDEN.includes(action.name));
}

export function actionNames(kind: string): string[] {
  return actionsOf(kind).map(action => action.name);
}

/** The labels of the buttons that actionButtons() has for `object`. */
export function offeredLabels(kind: string, object: { name: string }): string[] {
  return actionsOf(kind).flatMap(({ name }) => {
    const { applies, label = title(name) } = WORDINGS[`${kind}.${name}`] ?? {};
    return applies?.(object as never) ?? true ? label : [];
  });
}

/** `only` selects one method. */
export function actionButtons(kind: string, objects: { name: string }[], only?: string, props = {}): Child[] {
  const wordingOf = (action: Action): Wording => WORDINGS[`${kind}.${action.name}`] ?? {};
  const rank = (action: Action): number => Number(!!wordingOf(action).isDestructive);
  return actionsOf(kind).filter(({ name }) => !only || name === only).sort((a, b) => rank(a) - rank(b)).map(action => {
    const wording = wordingOf(action);
    const names = objects.filter(object => wording.applies?.(object as never) ?? true).map(object => object.name);
    return names.length > 0 && changeButton(wording.label ?? title(action.name), () => perform(kind, action, wording, names), props);
  });
}

export function canWrite(kind: string): boolean {
  const roles = kindNamed(kind)?.roles;
  return hasRole(roles?.write ?? 'operator', roles?.project_write ?? true);
}

/** What deleting the object would cause. */
export function impactOf(kind: string, name: string, maxAgeMs = 3000): Plan | undefined {
  return query(`impact ${kind} ${name}`, maxAgeMs, () => rpc('resource.impact', { kind, name }).catch(
    (error): Plan => ({ effects: [{ effect: 'blocked', kind, name, text: `cannot be deleted now: ${messageOf(error)}` }] })), 0).data;
}

/** The secrets that only this object uses. */
function ownSecrets(kind: string, name: string): string[] {
  const secrets = kindNamed('secret');
  return (secrets && canWrite('secret') && resources(secrets).data || [])
    .filter(({ used_by: [user, other] }) => user?.kind === kind && user.name === name && !other).map(secret => secret.name);
}

export function deleteButton(kind: string, name: string, props = {}): Child {
  const choices = new Map<string, boolean>(), isDoomed = (secret: string): boolean => choices.get(secret) ?? RECEIVERS.includes(kind);
  let typed = '', shown: string[] = [];
  const secretField = (secret: string): Child => h('label.field.check', {}, `Also delete the secret ${secret}, which nothing else uses`, h('input', {
    type: 'checkbox', name: `secret-${secret}`, checked: isDoomed(secret), onchange: event => choices.set(secret, event.target.checked),
  }));
  const needsName = kind === 'volume' || kind === 'backup-target';
  const submit = async (): Promise<void> => {
    if (needsName && typed !== name) throw new Error('The name does not match.');
    const doomed = shown.filter(isDoomed);
    await call('DELETE', objectPath(kind, name));
    for (const secret of doomed) await call('DELETE', objectPath('secret', secret)).catch(toastFailure);
    invalidate();
    toast(`Deleted ${words(kind)} ${name}`);
    go(listOf(kind));
  };
  return canWrite(kind) && changeButton('Delete', () => ask({
    title: `Delete ${words(kind)} ${name}`, about: [kind, name], confirm: 'Delete', isDestructive: true, submit,
    body: () => [
      h('p', {}, DELETE_TEXTS[kind] ?? 'This cannot be undone.'),
      kindNamed(kind) && effectsView(impactOf(kind, name)),
      kindNamed(kind) && (shown = ownSecrets(kind, name)).map(secretField),
      needsName && h('label.field', {}, 'Type the name to confirm',
        h('input', { name: 'confirmation', autocomplete: 'off', autocapitalize: 'off', oninput: event => typed = event.target.value })),
    ],
  }), { class: 'caution', ...props });
}

export function createButton(kind: Kind | undefined): Child {
  // A token's digest cannot be typed in: the user's page creates tokens.
  if (!kind || kind.kind === 'user-token' || !canWrite(kind.kind)) return null;
  const form = { href: pageOf(kind.kind, NEW) }, task = WIZARDS[kind.kind], wizard = task && taskButton(task, { class: 'primary' });
  return wizard ? [h('a.button.wide', form, 'Advanced form'), wizard] : h('a.button.primary', form, `Create ${words(kind.kind)}`);
}
