// SPDX-License-Identifier: Apache-2.0
// The dialogs that rename a VM, get back into it, make an image of its disk, and label several VMs.
import { save, subjectOf } from '../amend';
import { call, path, rpc } from '../api';
import { vmNamed } from '../backup/data';
import { checkStopped, stopNote } from '../backup/operations';
import { runBatch, selectionView, subjectText } from '../batch';
import { toast } from '../dialog';
import { itemsOf } from '../document';
import { h } from '../dom';
import { runJob } from '../jobs';
import { effectTexts } from '../outcome';
import { askFor } from '../prompt';
import { resource } from '../query';
import { go, pageOf } from '../route';
import { invalidate, kindNamed, state } from '../state';
import { Doc, Kind, Plan, Resource, Vm, Volume } from '../types';

const SET = 'Add or change a label', REMOVE = 'Remove a label';
const PASSWORD = 'Set the password', KEY = 'Add an SSH key';

/** Without those that an owner has attached: they are neither copied nor erased with the VM. */
export function volumesOf({ name }: Vm): Volume[] {
  return state.status?.volumes.filter(volume => volume.vm === name && !volume.attachment) ?? [];
}

/** Empty until the definition has arrived. */
export function disksOf({ name }: Vm): Doc[] {
  const kind = kindNamed('vm');
  return itemsOf(kind && resource(kind, name).data?.spec || {}, 'disks');
}

export function rename({ name }: Vm): void {
  askFor({
    title: `Rename ${name}`, about: ['vm', name], confirm: 'Rename', required: ['to'], initial: { to: name },
    text: () => [
      h('p', {}, 'The VM keeps its disks, addresses, TPM, snapshots and backups. cloud-init can adopt the new host name at the next boot.'),
      stopNote(vmNamed(name)),
    ],
    fields: () => ({ to: { title: 'New name' } }),
    request: ({ to }) => to === name ? undefined : ['vm.rename', { name, to }],
    submit: async ({ to }) => {
      checkStopped(name);
      await rpc('vm.rename', { name, to });
      invalidate();
      toast(`Renamed ${name} to ${to}`);
      go(pageOf('vm', String(to)));
    },
  });
}

export function bootOnce({ name }: Vm): void {
  const isRunning = (): boolean => vmNamed(name)?.state !== 'stopped';
  askFor({
    title: `Boot ${name} from an ISO`, about: ['vm', name], confirm: () => isRunning() ? 'Restart' : 'Start', required: ['cdrom'],
    text: () => h('p', {}, isRunning() && 'The guest shuts down first. ',
      'The VM boots once from the image, such as a rescue system. When that reboots or powers off, the VM boots from its disk.'),
    fields: () => ({
      cdrom: { title: 'Image', 'x-kedge-refers-to': 'image' },
      hard: isRunning() && { title: 'Force off', type: 'boolean', description: 'for a guest that does not respond' },
    }),
    submit: async ({ cdrom, hard }) => {
      await rpc('vm.boot', { name, cdrom, restart: isRunning(), hard: String(hard) === 'true' });
      invalidate();
      go(pageOf('vm', name, 'screen'));
    },
  });
}

export function setLogin({ name }: Vm): void {
  askFor({
    title: `Reset a login of ${name}`, about: ['vm', name], confirm: 'Apply', required: ['password', 'key'],
    text: () => h('p', {}, 'The guest agent changes the login immediately, and Kedge stores nothing. Without an agent, boot a rescue system.'),
    fields: ({ change }) => ({
      change: { enum: [PASSWORD, KEY], default: PASSWORD },
      user: { description: 'if blank, the user of its login, or else root or Administrator' },
      password: change !== KEY && { writeOnly: true },
      key: change === KEY && { title: 'Public key', 'x-kedge-example': 'ssh-ed25519 AAAAC3… otto' },
    }),
    submit: async ({ user, password, key }) => {
      const changed = await rpc('vm.password', { name, user, password, ssh_keys: key && [String(key).trim()] });
      toast(`Changed the login of ${changed.user} in ${name}`);
    },
  });
}

export function makeTemplate(vm: Vm): void {
  askFor({
    title: `Make a template of ${vm.name}`, about: ['vm', vm.name], confirm: 'Make template', required: ['name'],
    initial: { name: `${vm.name.slice(0, 54)}-template` },
    text: () => [
      h('p', {}, 'The disk is copied to an image, from which Create VM makes new VMs. This VM stays as it is.'),
      h('p', {}, 'First remove what must be unique, with cloud-init clean or Sysprep. Keep the VM stopped until the copy is complete.'),
      stopNote(vmNamed(vm.name)),
    ],
    fields: () => {
      const disks = disksOf(vm).map(disk => String(disk.name));
      return {
        name: { description: 'of the image, under Storage, Images' },
        disk: disks.length > 1 && { enum: disks, default: disks[0] },
      };
    },
    submit: async values => {
      checkStopped(vm.name);
      await runJob(`Template ${values.name}`, 'image.capture', { ...values, vm: vm.name });
    },
  });
}

/** Resolves to the dry run, whose effects include the loss of a backup policy. */
async function setLabel(kind: Kind, vm: string, { change, name, value = '' }: Doc, isDryRun: boolean): Promise<Plan> {
  const subject = subjectOf(kind, await call<Resource>('GET', path(kind.path, vm)));
  const others = Object.entries(subject.spec.labels ?? {}).filter(([other]) => other !== name);
  let result: Plan = {};
  await save(subject, { labels: Object.fromEntries(change === REMOVE ? others : [...others, [String(name), String(value)]]) }, plan => {
    result = plan;
    return !isDryRun;
  }, true);
  return result;
}

export function label(vms: Vm[]): void {
  const kind = kindNamed('vm'), used = [...new Set(vms.flatMap(vm => Object.keys(vm.labels ?? {})))].sort(), title = `Label ${subjectText(vms)}`;
  if (!kind) return;
  askFor({
    title, confirm: 'Apply', required: ['name'],
    text: () => [selectionView(vms), h('p', {}, 'Other labels stay. Backup policies, firewalls and load balancers select VMs by their labels.')],
    fields: ({ change }) => ({
      change: used.length > 0 && { enum: [SET, REMOVE], default: SET },
      name: change === REMOVE ? { enum: used } : { 'x-kedge-example': 'tier' },
      value: change !== REMOVE && { 'x-kedge-example': 'gold' },
    }),
    bulk: values => ({ names: vms.map(vm => vm.name), each: name => setLabel(kind, name, values, true) }),
    submit: async values => runBatch(title, vms, async vm => effectTexts(await setLabel(kind, vm.name, values, false)).join('\n')),
  });
}
