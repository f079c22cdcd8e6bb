// SPDX-License-Identifier: Apache-2.0
// The dialogs that start backup jobs, and the download of a target's key.
import { download } from '../csv';
import { ApiError, call, messageOf, path, rpc } from '../api';
import { runBatch, selectionView, subjectText } from '../batch';
import { STAY_OPEN, toast } from '../dialog';
import { itemsOf } from '../document';
import { Child, h, redraw } from '../dom';
import { capitalize, count, moment } from '../format';
import { runJob } from '../jobs';
import { effectsView } from '../outcome';
import { askFor, checkConfirmation, confirmationField, Fields } from '../prompt';
import { namesOf, resource } from '../query';
import { pageOf } from '../route';
import { hasRole, invalidate, kindNamed, state } from '../state';
import { Backup, Doc, Json, Point, Schema, Vm } from '../types';
import { changeButton, note } from '../widgets';
import { addressOf, backups, BUILTIN, isOwn, isSnapshot, targets, vmNamed, vmOf } from './data';

/** Neither is a valid name. */
const SAME_NETWORKS = 'As before', NO_NICS = 'No NICs';
const SAME_VOLUMES = 'Like their sources', ENCRYPTED = 'Encrypted', PLAIN = 'Not encrypted';
export const IN_CLUSTER = 'In the cluster';
const USUAL_TARGET = 'Each VM’s usual target';
const ORIGINAL = 'The original VM', COPY = 'A copy', ONE_DISK = 'One disk, as a volume', ALL_DISKS = 'All disks';

const AUTOMATIC = 'Automatic', ALWAYS = 'Always, with VSS on Windows', NEVER = 'Never (crash-consistent)';
export const FREEZE: Schema = {
  enum: [AUTOMATIC, ALWAYS, NEVER], default: AUTOMATIC, description: 'a guest with an agent first writes its saved files to the disks',
};
const VOLUMES: Schema = {
  enum: [SAME_VOLUMES, ENCRYPTED, PLAIN], default: SAME_VOLUMES, description: 'encrypted volumes require an active encryption policy',
};
const INSTANT_VM = 'start the VM at once, and restore its disks while it runs';
const INSTANT_VOLUME = 'use the volume at once, while its data is being restored';
const BACKUP_TEXT = 'A VM’s disks are saved as of one instant, with its definition. The guest keeps running.';
const SNAPSHOT_TEXT = 'A snapshot stays until you delete it. It has the disks and the definition, but not the memory.';
const IDENTITY_TEXT = 'It has a new UUID, new MAC addresses and no static IP addresses. ' +
  'What is inside the guest, such as its host keys and its TPM, stays the same. ' +
  'A guest without cloud-init has its NICs unplugged, unless you choose a network.';
export const COPY_TEXT = `The copy is stopped. ${IDENTITY_TEXT}`;

export function diskNames(disks: string[]): string {
  return `the disk${disks.length > 1 ? 's' : ''} ${disks.join(', ')}`;
}

function nounOf(point: Point): string {
  return isSnapshot(point) ? 'snapshot' : 'backup';
}

function describe(point: Point): string {
  return `the ${nounOf(point)} ${point.snapshot ? `${point.snapshot} ` : ''}of ${moment(point.time)}`;
}

function skippedNote(point: Point, consequence: string): Child {
  const disks = point.skipped_disks ?? [];
  return disks.length > 0 && note('warn', `This ${nounOf(point)} does not contain ${diskNames(disks)}. ${disks.length > 1 ? 'They are' : 'It is'} ${consequence}.`);
}

/** Prefers a target of the VM's policies, then one that already has its data. */
function targetField(vm: string): Schema {
  const names = (targets() ?? []).map(target => target.name);
  const rows = (backups().data ?? []).filter(row => row.vm === vm && row.vm_exists && row.target !== BUILTIN);
  const usual = rows.find(row => row.scheduled) ?? rows[0];
  return { enum: names, default: usual?.target ?? names[0], description: 'where the backup is stored' };
}

function snapshotTargetField(): Schema | false {
  const names = (targets() ?? []).map(target => target.name);
  return names.length > 0 && { enum: [IN_CLUSTER, ...names], default: IN_CLUSTER, title: 'Location', description: 'a snapshot in the cluster is lost with it' };
}

export function freezeParameters(choice: Json): Doc {
  return choice === ALWAYS ? { freeze: true } : choice === NEVER ? { crash_consistent: true } : {};
}

export function snapshotRequest(vm: string, { name, target, freeze }: Doc): Doc {
  return { name: vm, snapshot: name, target: target === IN_CLUSTER ? BUILTIN : target, ...freezeParameters(freeze) };
}

function networkField(): Schema {
  return {
    enum: [SAME_NETWORKS, ...namesOf('network'), NO_NICS], default: SAME_NETWORKS,
    description: 'another network replaces that of every NIC, and drops their static addresses',
  };
}

function networkOf(choice: Json): Json {
  return choice === SAME_NETWORKS ? undefined : choice === NO_NICS ? 'none' : choice;
}

function encryptedOf(choice: Json): Json {
  return choice === SAME_VOLUMES ? undefined : choice === ENCRYPTED;
}

function noTargetNote(): Child {
  return targets()?.length === 0 && note('warn', 'Backups need storage outside the cluster. An admin adds it with Create, Set up backups.');
}

export function backUp(vm: string): void {
  askFor({
    title: `Back up ${vm}`, about: ['vm', vm], confirm: 'Back up', required: ['target'],
    text: () => [h('p', {}, BACKUP_TEXT), noTargetNote()],
    fields: () => ({ target: targetField(vm), freeze: FREEZE }),
    job: `Backup of ${vm}`, request: ({ target, freeze }) => ['backup.run', { name: vm, target, ...freezeParameters(freeze) }],
  });
}

export function backUpAll(vms: Vm[]): void {
  const title = `Back up ${subjectText(vms)}`;
  const request = (name: string, { target, freeze }: Doc): Doc =>
    ({ name, ...freezeParameters(freeze), target: target === USUAL_TARGET ? targetField(name).default : target });
  if (vms.length === 1) return backUp(subjectText(vms));
  askFor({
    title, confirm: 'Back up', required: ['target'],
    text: () => [selectionView(vms), h('p', {}, BACKUP_TEXT), noTargetNote(), backups().error && note('warn', backups().error)],
    fields: () => {
      const names = (targets() ?? []).map(target => target.name), choices = names.length > 1 ? [USUAL_TARGET, ...names] : names;
      return { target: { enum: choices, default: choices[0] }, freeze: FREEZE };
    },
    bulk: values => ({ names: vms.map(vm => vm.name), each: name => ['backup.run', request(name, values)] }),
    submit: async values => {
      if (values.target === USUAL_TARGET && !backups().data) throw new Error('The usual targets are not known yet. Try again, or choose a target.');
      runBatch(title, vms, async ({ name }, work) => (await work.completeJob('backup.run', request(name, values))).warning);
    },
  });
}

export function snapshotFields(): Fields {
  return { name: { 'x-kedge-example': 'before-upgrade' }, target: snapshotTargetField(), freeze: FREEZE };
}

export function createSnapshot(vm: string): void {
  askFor({
    title: `Create a snapshot of ${vm}`, about: ['vm', vm], confirm: 'Create snapshot', required: ['name'],
    text: () => h('p', {}, SNAPSHOT_TEXT), fields: snapshotFields,
    job: values => `Snapshot ${values.name} of ${vm}`, request: values => ['backup.run', snapshotRequest(vm, values)],
  });
}

export function snapshotAll(vms: Vm[]): void {
  const title = `Create snapshots of ${subjectText(vms)}`;
  if (vms.length === 1) return createSnapshot(subjectText(vms));
  askFor({
    title, confirm: 'Create snapshots', required: ['name'],
    text: () => [selectionView(vms), h('p', {}, SNAPSHOT_TEXT, ' Each VM is saved at its own instant.')], fields: snapshotFields,
    bulk: values => ({ names: vms.map(vm => vm.name), each: name => ['backup.run', snapshotRequest(name, values)] }),
    submit: async values => runBatch(title, vms, async (vm, work) => (await work.completeJob('backup.run', snapshotRequest(vm.name, values))).warning),
  });
}

export function clone(vm: string): void {
  askFor({
    title: `Clone ${vm}`, about: ['vm', vm], confirm: 'Clone', required: ['name'], initial: { name: `${vm}-clone` },
    text: () => [h('p', {}, `The disks of ${vm} are copied as they are now. The guest keeps running.`), h('p', {}, COPY_TEXT)],
    fields: () => ({ name: { description: 'of the new VM' }, network: networkField(), volumes: VOLUMES, freeze: FREEZE }),
    job: ({ name }) => `Cloning ${vm} as ${name}`,
    request: ({ name, network, volumes, freeze }) =>
      ['backup.clone', { name: vm, as: name, network: networkOf(network), encrypted: encryptedOf(volumes), ...freezeParameters(freeze) }],
  });
}

/** The disks that the point's VM has now, except those that the point leaves out. Empty if the VM is gone. */
function disksFor(point: Point): string[] {
  const kind = kindNamed('vm'), spec = vmOf(point) && kind && resource(kind, point.vm).data?.spec;
  return itemsOf(spec || {}, 'disks').map(disk => String(disk.name)).filter(name => !point.skipped_disks?.includes(name));
}

function originalText(point: Point, isInstant: boolean): Child {
  return [
    h('p', {}, `${point.vm} is created again with its UUID and addresses, and starts ${isInstant ? 'at once' : 'if it was running'}. Its volumes must not exist.`),
    !isOwn(point) && note('warn', 'Another cluster wrote this backup. Make sure that the VM does not run there: two clusters do not coordinate.'),
  ];
}

function volumeText(point: Point, isInstant: boolean): Child {
  return [h('p', {}, `A volume is created from ${describe(point)}.`),
    isInstant && note('warn', `Until the restore ends, the volume depends on the backup target ${point.target}.`)];
}

export function restore(point: Point): void {
  const canRecreate = !vmNamed(point.vm);
  const isCopy = (values: Doc): boolean => !canRecreate || values.restore === COPY;
  const isDisk = (values: Doc): boolean => values.restore === ONE_DISK;
  const fields = (values: Doc): Fields => ({
    restore: canRecreate ? { enum: [ORIGINAL, COPY, ONE_DISK], default: ORIGINAL } : { enum: [COPY, ONE_DISK], default: COPY },
    disk: isDisk(values) && { description: `its name in the ${nounOf(point)}`, 'x-kedge-example': disksFor(point)[0] ?? 'root' },
    name: isDisk(values) ? { description: 'of the new volume' } : isCopy(values) && { description: 'of the new VM' },
    network: !isDisk(values) && networkField(),
    volumes: VOLUMES,
    instant: point.target !== BUILTIN && { type: 'boolean', description: isDisk(values) ? INSTANT_VOLUME : INSTANT_VM },
    'ignore-policies': hasRole('admin') && { type: 'boolean', description: 'restore even if a policy denies it' },
  });
  askFor({
    title: `Restore ${point.vm}`, confirm: 'Restore', fields, required: ['disk', 'name'], initial: { name: `${point.vm}-restored` },
    text: values => isDisk(values) ? volumeText(point, !!values.instant) : [h('p', {}, `From ${describe(point)}.`), skippedNote(point, 'restored blank'),
      isCopy(values)
        ? h('p', {}, !canRecreate && `${point.vm} is not changed. `, values.instant ? `The copy starts at once. ${IDENTITY_TEXT}` : COPY_TEXT)
        : originalText(point, !!values.instant),
      !!values.instant && note('warn', `Until the restore ends, the VM depends on the backup target ${point.target} and gets no backups.`)],
    job: ({ name }) => `Restore of ${point.vm}${name ? ` as ${name}` : ''}`,
    request: ({ disk, name, network, volumes, instant, 'ignore-policies': ignores }) => ['backup.restore', {
      ...addressOf(point), ...!point.repository.includes(`/${point.vm}.`) && !name && { vm: point.vm },
      as: name, disk, network: networkOf(network), encrypted: encryptedOf(volumes), ignore_policies: ignores || undefined, instant: instant || undefined,
    }],
  });
}

export function restoreVolume(point: Point): void {
  askFor({
    title: `Restore ${point.vm}`, confirm: 'Restore',
    text: ({ instant }) => volumeText(point, !!instant),
    fields: () => ({ name: { description: 'of the new volume; if blank, its former name' }, volumes: VOLUMES,
      instant: { type: 'boolean', description: INSTANT_VOLUME } }),
    job: `Restore of ${point.vm}`,
    request: ({ name, volumes, instant }) => ['backup.restore',
      { ...addressOf(point), ...point.renamed && { vm: point.vm }, as: name, encrypted: encryptedOf(volumes), instant: instant || undefined }],
  });
}

function isStopped(vm: Vm | undefined): boolean {
  return !vm || (vm.want === 'stopped' && vm.state === 'stopped');
}

export function checkStopped(name: string): void {
  if (!isStopped(vmNamed(name))) throw new Error(`${name} is not stopped yet.`);
}

export function stopNote(vm: Vm | undefined): Child {
  if (!vm || isStopped(vm)) return null;
  const stop = (): Promise<void> =>
    call('POST', path('vms', vm.name, 'stop'), { json: {} }).then(invalidate, error => toast(messageOf(error), true));
  return vm.want === 'stopped' ? note('busy', `${vm.name} is shutting down…`)
    : note('warn', `${vm.name} must be stopped first.`, h('div.actions', {}, changeButton('Shut down', stop)));
}

interface Verdict { obstacle: string; warning?: string }

/** The obstacle is empty if the rollback is possible once the VM has stopped, or if a slow target cannot tell. */
function judgeRollback(point: Point, disk: Json): Promise<Verdict> {
  return rpc('backup.rollback', { ...addressOf(point), disk, dry_run: true }).then(({ warning }) => ({ obstacle: '', warning }),
    error => ({ obstacle: error instanceof ApiError && ['conflict', 'denied', 'not-found'].includes(error.symbol) ? messageOf(error) : '' }));
}

function diskOf({ disk }: Doc): Json {
  return disk === ALL_DISKS ? undefined : disk;
}

export function rollBack(point: Point): void {
  const verdicts = new Map<Json, Verdict | undefined>();
  let shown: Verdict | undefined;
  const check = (disk: Json): Promise<unknown> => judgeRollback(point, disk).then(verdict => verdicts.set(disk, verdict)).finally(redraw);
  const verdictOf = (values: Doc): Verdict | undefined => {
    const disk = diskOf(values);
    if (!verdicts.has(disk)) {
      verdicts.set(disk, undefined);
      void check(disk);
    }
    return shown = verdicts.get(disk);
  };
  askFor({
    title: `Roll back ${point.vm}`, confirm: () => shown?.obstacle ? 'Check again' : 'Roll back', isDestructive: true,
    fields: values => ({
      disk: (disksFor(point).length > 1 || !!verdicts.get(undefined)?.obstacle.length) && { enum: [ALL_DISKS, ...disksFor(point)], default: ALL_DISKS },
      instant: !verdictOf(values)?.obstacle && point.target !== BUILTIN && { type: 'boolean', description: INSTANT_VM },
    }),
    text: values => {
      const vm = vmNamed(point.vm), disk = diskOf(values), { obstacle, warning } = verdictOf(values) ?? {}, { instant } = values;
      if (obstacle) {
        return note('bad', `${point.vm} cannot be rolled back to ${describe(point)}: ${obstacle}`, h('div.actions', {},
          h('a.button', { href: pageOf('vm', point.vm, 'hardware') }, 'Change hardware'), changeButton('Restore a copy', () => restore(point))));
      }
      return [
        h('p', {}, h('strong', {}, disk ? `Only the disk ${disk} of ${point.vm} returns to ${describe(point)}.`
          : `${point.skipped_disks || warning ? 'The' : 'All'} disks of ${point.vm} return to ${describe(point)}.`), ' The definition does not change.'),
        !disk && skippedNote(point, 'not changed'),
        warning && note('warn', capitalize(warning)),
        instant
          ? [h('p', {}, 'The VM starts at once on new disks. The current ones stay as volumes named …-before-… until you delete them.'),
            note('warn', `Until the restore ends, the VM depends on the backup target ${point.target} and gets no backups.`)]
          : h('p', {}, 'Their current content is first saved as a snapshot named before-rollback-…, so you can undo this. ',
            'The VM stays stopped, and cannot start until the rollback has succeeded.'),
        vm && !isStopped(vm) && (obstacle === undefined ? note('busy', 'Checking that the rollback is possible…') : stopNote(vm)),
      ];
    },
    submit: async values => {
      if (verdictOf(values)?.obstacle) return check(diskOf(values)).then(() => STAY_OPEN);
      checkStopped(point.vm);
      return runJob(`Rollback of ${point.vm}`, 'backup.rollback', { ...addressOf(point), disk: diskOf(values), instant: values.instant || undefined });
    },
  });
}

export function forget(point: Point): void {
  const noun = point.snapshot ? `snapshot ${point.snapshot}` : `a ${nounOf(point)}`;
  askFor({
    title: `Delete ${noun} of ${point.vm}`, confirm: 'Delete', isDestructive: true,
    text: () => h('p', {}, `This deletes ${describe(point)}${point.target === BUILTIN ? '' : ` from ${point.target}`}, and cannot be undone. ` +
      'The VM and its other snapshots and backups are not affected.'),
    job: `Deletion of ${noun} of ${point.vm}`, request: () => ['backup.forget', addressOf(point)],
  });
}

export function verify({ vm, target }: Backup): void {
  askFor({
    title: `Verify the backups of ${vm}`, confirm: 'Verify',
    text: () => h('p', {}, `A node reads all ${target === BUILTIN ? 'snapshots in the cluster' : `backups on ${target}`}, and checks every block.`),
    job: `Verification of ${vm}`, request: () => ['backup.verify', { name: vm, target }],
  });
}

export function drill({ vm, target }: Backup): void {
  askFor({
    title: `Run a drill of ${vm}`, confirm: 'Run drill',
    text: () => h('p', {}, `The newest ${target === BUILTIN ? 'snapshot' : `backup on ${target}`} is restored as a temporary VM without NICs, booted and removed. `,
      `This needs the space and memory of a VM. ${vm} is not affected. `,
      'A container must become healthy. The VMs of a stack are drilled together, in a closed network.'),
    fields: () => ({
      console: {
        'x-kedge-example': 'login:',
        description: 'text that the guest must print on its serial console; if blank, that of the policy, or else its guest agent must respond',
      },
    }),
    job: `Drill of ${vm}`, request: values => ['backup.drill', { ...values, name: vm, target }],
  });
}

export function prune({ vm, target, damage }: Backup): void {
  askFor({
    title: `Prune the backups of ${vm}`, about: ['vm', vm], confirm: 'Prune', isDestructive: true,
    text: () => h('p', {}, `The backups on ${target} that have expired are deleted now. Snapshots and the newest backup stay.`),
    fields: () => ({
      accept_data_loss: !!damage && { type: 'boolean', description: 'also delete all damaged backups, even snapshots and the newest one' },
    }),
    job: `Pruning of ${vm}`, request: values => ['backup.prune', { ...values, name: vm, target }],
  });
}

/** The request confirms the retention for which the listed points were found. */
export function shorten({ vm, target }: Backup): Promise<void> {
  const params = { name: vm, target, shorten: true };
  return rpc('dry_run.backup.prune', params).then(plan => askFor({
    title: `Shorten the retention of ${vm}`, about: ['vm', vm], confirm: 'Shorten', isDestructive: true,
    text: () => [h('p', {}, 'The earlier points get the retention of the present policies. This cannot be undone.'), effectsView(plan)],
    fields: () => ({ confirmation: confirmationField(vm) }),
    submit: values => {
      checkConfirmation(vm, values);
      return runJob(`Pruning of ${vm}`, 'backup.prune', { ...params, retention: plan.retention });
    },
  }), error => toast(messageOf(error), true));
}

/** Without a repository, it applies to all targets. */
export function release({ vm, target, repository }: Pick<Backup, 'vm'> & Partial<Backup>): void {
  askFor({
    title: `Release the hold on ${vm}`, confirm: 'Release hold', isDestructive: true,
    text: () => h('p', {}, 'Check the guest’s files first. The next prune may delete all backups from before the unusual backup.'),
    fields: () => ({ expected: { type: 'boolean', description: 'so much change is normal for these disks' } }),
    submit: values => rpc('backup.release', { ...values, ...target && repository ? { target, repository } : { name: vm } }).then(invalidate),
  });
}

export function adopt(vm: string): void {
  askFor({
    title: `Use the older snapshots of ${vm}`, confirm: 'Use older copy', isDestructive: true,
    text: () => h('p', {}, 'Do this only if the current copies are lost for good. The snapshots that the older copy lacks are lost.'),
    request: () => ['backup.adopt', { name: vm, accept_data_loss: true }],
  });
}

export function destroy({ vm, target, repository, points }: Backup): void {
  askFor({
    title: `Delete all backups of ${vm}`, confirm: 'Delete all', isDestructive: true,
    text: () => h('p', {}, `The repository of the deleted VM is erased from ${target}, with its ${count(points, 'backup')}. This cannot be undone.`),
    fields: () => ({ confirmation: confirmationField(vm) }),
    confirmation: vm, job: `Deletion of the backups of ${vm}`, request: () => ['backup.destroy', { target, repository }],
  });
}

/** Resolves to a message for the user. */
export async function testTarget(name: string): Promise<string> {
  const { nodes, bucket, warnings = [] } = await rpc('backup-target.test', { name });
  const names = (tested: boolean): string => nodes.filter(row => row.tested === tested).map(row => row.node).join(', ');
  return `The target ${name} passed the test on ${names(true)}.${names(false) && ` It was not tested on ${names(false)}.`}`
    + (bucket ? ` Its rules: ${bucket.summary}.` : '') + warnings.map(text => ` Warning: ${text}.`).join('');
}

export function keyAdvice(): Child {
  return [
    h('p', {}, h('strong', {}, 'If the cluster is lost, the backups cannot be read without this key. '),
      'Store it outside the cluster and apart from the backups, for example in a password manager.'),
    h('p', {}, 'Anyone who has the key and access to the storage can read all disks.'),
  ];
}

/** Resolves to a message for the user. */
export async function saveKey(target: string): Promise<string> {
  const file = `${state.status?.cluster}-${target}.key`;
  download(file, `${(await rpc('backup.export_key', { name: target })).key}\n`);
  invalidate();
  return `Check that the browser has saved ${file}`;
}

export function downloadKey(target: string): void {
  askFor({ title: `Download the key of ${target}`, confirm: 'Download', text: keyAdvice, submit: async () => toast(await saveKey(target)) });
}
