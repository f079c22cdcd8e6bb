// SPDX-License-Identifier: Apache-2.0
// Deletes VMs. On request, the cluster erases their volumes and snapshots a day later, or immediately.
import { impactOf } from '../actions';
import { call, path, rpc } from '../api';
import { backups, BUILTIN, isOwn, listing, vmOf } from '../backup/data';
import { runBatch, selectionView, subjectText } from '../batch';
import { toast } from '../dialog';
import { Child, h } from '../dom';
import { bytes, count, moment } from '../format';
import { effectsView } from '../outcome';
import { askFor, checkConfirmation } from '../prompt';
import { Query, resources } from '../query';
import { go, listOf, pageOf } from '../route';
import { hasRole, invalidate, kindNamed } from '../state';
import { Doc, Effect, Point, Resource, Vm } from '../types';
import { empty, note, soft } from '../widgets';
import { backupNote, deletedVms, lossList } from './deleted';
import { volumesOf } from './operations';

interface Loss { volumes: (Resource & { size: number })[]; snapshots: Point[]; kept: string[] }

/** The more VMs are selected, the less often each is checked. */
function effectsOf({ name }: Vm, selected: number): Effect[] {
  return impactOf('vm', name, 3000 * selected)?.effects ?? [];
}

function snapshotsOf({ name }: Vm): Query<Point[]> {
  if (backups().data?.every(row => row.vm !== name || row.points === 0)) return { data: [] };
  const { data, error } = listing({ name });
  return { error, data: data?.points.filter(point => point.target === BUILTIN && isOwn(point) && vmOf(point)) };
}

/** Without data until all of it is known. */
function lossOf(vm: Vm, selected: number, { disks, snapshots }: Doc): Query<Loss> {
  if (effectsOf(vm, selected).some(({ effect }) => effect === 'blocked')) return { data: { volumes: [], snapshots: [], kept: [] } };
  const kind = kindNamed('volume'), stored = disks && kind ? resources(kind) : { data: [] }, points = snapshots ? snapshotsOf(vm) : { data: [] };
  if (!stored.data || !points.data) return { error: stored.error ?? points.error };
  const volumes = volumesOf(vm).flatMap(({ name, size }) => stored.data?.filter(other => other.name === name).map(other => ({ ...other, size })) ?? []);
  const deletable = points.data.filter(point => point.snapshot || hasRole('admin')), scheduled = points.data.length - deletable.length;
  return {
    data: {
      volumes: volumes.filter(({ spec }) => !spec.protect), snapshots: deletable,
      kept: [...volumes.filter(({ spec }) => spec.protect).map(({ name }) => `The volume ${name} is protected, and remains.`),
        ...scheduled ? [`${vm.name} keeps ${count(scheduled, 'scheduled snapshot')}, which only an admin can delete.`] : []],
    },
  };
}

function lossView(vms: Vm[], values: Doc): Child {
  const all = vms.map(vm => lossOf(vm, vms.length, values)), losses = all.flatMap(({ data }) => data ?? []), error = all.find(loss => loss.error)?.error;
  if (losses.length < vms.length) return error ? note('bad', error) : empty('Loading…');
  const rows = losses.flatMap(({ volumes, snapshots }) => [
    ...volumes.map(({ name, size }) => [`Volume ${name}`, soft(bytes(size))]),
    ...snapshots.map(({ vm, snapshot, time }) => [`Snapshot ${snapshot ? `${snapshot} ` : ''}of ${vm}`, soft(moment(time))])]);
  return [
    lossList(values.now ? 'This is erased, and cannot be recovered:' : 'This is erased after 24 hours:', rows),
    losses.flatMap(({ kept }) => kept).map(text => note('warn', text)),
  ];
}

/** The dialog's own text says that each VM is deleted, and the list replaces what is said about erased volumes. */
function impactView(vms: Vm[], { disks }: Doc): Child {
  const effects = vms.flatMap(vm => effectsOf(vm, vms.length).filter(({ effect, kind, name }) =>
    !(effect === 'remove' && kind === 'vm' && name === vm.name) && !(disks && kind === 'volume')));
  return effectsView({ effects });
}

async function removeOne({ name, uuid }: Vm, { volumes, snapshots }: Loss, { now }: Doc): Promise<void> {
  if (volumes.length + snapshots.length === 0) await call('DELETE', path('vms', name));
  else await rpc('vm.erase', { name: uuid, volumes: volumes.map(volume => volume.name), snapshots: snapshots.length > 0, after_sec: now ? 0 : undefined });
}

/** Resolves after the navigation, which closes any dialog. */
async function leavePageOf(vms: Vm[]): Promise<void> {
  if (!vms.some(({ name }) => `${location.hash}/`.startsWith(`${pageOf('vm', name)}/`))) return;
  go(listOf('vm'));
  await new Promise(resolve => addEventListener('hashchange', resolve, { once: true }));
}

export function remove(vms: Vm[]): void {
  const subject = subjectText(vms), isOne = vms.length === 1, its = isOne ? 'its' : 'their', word = isOne ? subject : 'erase';
  const title = `Delete ${isOne ? 'VM ' : ''}${subject}`, erases = ({ disks, snapshots }: Doc): boolean => !!(disks || snapshots);
  const ending = ({ disks, now }: Doc): string => vms.every(vm => vm.state === 'stopped') ? '' : disks && now ? 'forced off and ' : 'shut down and ';
  const withDisks = vms.filter(vm => volumesOf(vm).length > 0);
  const undoing = ({ disks, now }: Doc): string => !deletedVms().data?.available || withDisks.length === 0 || (disks && now) ? ''
    : ` You can undelete ${isOne ? 'it' : 'them'} in the list of VMs while ${its} disks exist.`;
  const canErase = (): boolean => deletedVms().data?.available !== false;
  let confirmation = '';
  askFor({
    title, about: ['vm', ...vms.map(vm => vm.name)], confirm: 'Delete', isDestructive: true,
    text: values => [selectionView(vms), h('p', {}, `${isOne ? 'The VM is' : 'The VMs are'} ${ending(values)}deleted.${undoing(values)}`), backupNote(withDisks)],
    fields: draft => ({
      disks: canErase() && withDisks.length > 0 && { type: 'boolean', title: `Also erase ${its} disks`, description: 'otherwise they remain as volumes, under Storage' },
      snapshots: canErase() && !!backups().data?.some(row => row.target === BUILTIN && vms.some(vm => vm.name === row.vm)) &&
        { type: 'boolean', title: `Also delete ${its} snapshots`, description: 'otherwise they remain under Backups, and can be restored' },
      now: erases(draft) && { type: 'boolean', title: 'Erase immediately', description: 'frees the space now, and cannot be undone' },
    }),
    outcome: values => [lossView(vms, values), impactView(vms, values), erases(values) && h('label.field', {}, `Type ${word} to confirm`,
      h('input', { name: 'confirmation', value: confirmation, autocomplete: 'off', autocapitalize: 'off', oninput: event => confirmation = event.target.value }))],
    submit: async values => {
      const losses = new Map(vms.map(vm => [vm, lossOf(vm, vms.length, values).data]));
      if (erases(values)) checkConfirmation(word, { confirmation });
      if ([...losses.values()].includes(undefined)) throw new Error('The list of what is erased is not complete yet.');
      const removeChosen = (vm: Vm): Promise<void> => removeOne(vm, losses.get(vm) as Loss, values);
      if (isOne) {
        await Promise.all(vms.map(removeChosen));
        invalidate();
        toast(`Deleted VM ${subject}`);
        return leavePageOf(vms);
      }
      await leavePageOf(vms);
      runBatch(title, vms, removeChosen);
    },
  });
}
