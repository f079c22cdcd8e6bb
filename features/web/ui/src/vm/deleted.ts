// SPDX-License-Identifier: Apache-2.0
// The deleted VMs whose disks remain, and the dialogs that undelete or erase them.
import { canWrite } from '../actions';
import { fieldOf, messageOf, rpc } from '../api';
import { backups, BUILTIN } from '../backup/data';
import { toast } from '../dialog';
import { Child, h } from '../dom';
import { age, bytes, capitalize, moment } from '../format';
import { askFor, checkConfirmation, confirmationField } from '../prompt';
import { query, Query, read } from '../query';
import { invalidate } from '../state';
import { projectColumns, table } from '../table';
import { DeletedVm, DeletedVmList } from '../types';
import { ago, badge, card, changeButton, joined, link, note, soft } from '../widgets';

const PARTS: Record<string, string> = {
  addresses: 'its former IP addresses', networks: 'its NICs', cdrom: 'its CD-ROM drives', passthrough: 'its devices', placement: 'its placement rules',
};

export function deletedVms(): Query<DeletedVmList> {
  return query('vm.deleted', 30e3, () => read('vm.deleted'));
}

/** Snapshots in the cluster and the backups of a namesake do not count. */
export function backupNote(vms: { name: string; uuid: string }[]): Child {
  const { data, error } = backups();
  if (!data) return error && note('warn', `Backups are unknown: ${error}`);
  const found = vms.map(({ name, uuid }) => ({
    name, row: data.filter(row => row.target !== BUILTIN && row.points > 0 && row.repository.endsWith(`.${uuid}`))
      .sort((a, b) => (b.newest ?? '').localeCompare(a.newest ?? ''))[0],
  }));
  const lacking = found.filter(({ row }) => !row?.newest).map(({ name }) => name);
  return [
    lacking.length > 0 && note('warn', `${lacking.join(', ')} ${lacking.length === 1 ? 'has' : 'have'} no backup.`),
    found.map(({ name, row }) => {
      if (!row?.newest) return null;
      const text = `The newest backup of ${name} is ${age(row.newest)} old, and is kept on ${row.target}.`;
      const flaw = row.damage ? ' Backups there are damaged.' : row.skipped_disks && ` It leaves out ${row.skipped_disks.join(', ')}.`;
      return flaw ? note('warn', text, flaw) : h('p', {}, text);
    }),
  ];
}

export function lossList(heading: string, rows: Child[]): Child {
  return rows.length > 0 && h('div.note.bad', { role: 'status' }, h('b', {}, heading),
    h('ul.doomed', { tabindex: rows.length > 4 && 0, 'aria-label': 'To be erased' }, rows.map(row => h('li', {}, row))));
}

/** `key` is the name or the UUID of a deleted VM. */
export function undeleteButton(key: string): Child {
  const [vm, namesake] = deletedVms().data?.vms.filter(({ name, uuid }) => [name, uuid].includes(key)) ?? [];
  return vm && !namesake && canWrite('vm') && changeButton('Undelete', () => undelete(vm));
}

/** A part that the cluster refuses can be left out in the next attempt. */
function undelete({ name, uuid, run }: DeletedVm): void {
  const refused = new Set<string>();
  askFor({
    title: `Undelete VM ${name}`, confirm: 'Undelete',
    text: () => h('p', {}, 'The VM returns on its disks, with its addresses, TPM, snapshots and backups.'),
    fields: () => ({
      start: run && { type: 'boolean', title: 'Start it', default: true },
      ...Object.fromEntries([...refused].map(part => [part, { type: 'boolean', title: `Leave out ${PARTS[part]}` }])),
    }),
    submit: async values => {
      const request = { name: uuid, no_start: !values.start, without: [...refused].filter(part => values[part]) };
      const { effects = [] } = await rpc('vm.undelete', request).catch((error: unknown) => {
        const [field, part] = fieldOf(error).split('.');
        if (field !== 'without' || !part) throw error;
        refused.add(part);
        throw new Error(messageOf(error).replace(/^[^:]*--without \w+: /, ''));
      });
      const warnings = effects.filter(({ effect }) => effect === 'warning').map(({ text }) => `${name} ${text}`);
      invalidate();
      toast([`Undeleted VM ${name}`, ...warnings].join('\n'), warnings.length > 0);
    },
  });
}

function eraseNow(vm: DeletedVm): void {
  const volumes = vm.volumes.filter(({ erase }) => erase || !vm.erase_at);
  askFor({
    title: `Erase the deleted VM ${vm.name}`, confirm: 'Erase', isDestructive: true,
    text: () => [backupNote([vm]), lossList('This is erased, and cannot be recovered:',
      [...volumes.map(({ name, size }) => [`Volume ${name}`, soft(bytes(size))]), ...vm.erase_snapshots ? ['Its snapshots'] : []])],
    fields: () => ({ confirmation: confirmationField(vm.name) }),
    submit: async values => {
      checkConfirmation(vm.name, values);
      await rpc('vm.erase', { name: vm.uuid, after_sec: 0, volumes: volumes.map(({ name }) => name), snapshots: vm.erase_snapshots });
      invalidate();
    },
  });
}

function keepData({ name, uuid }: DeletedVm): void {
  askFor({
    title: `Keep the data of ${name}`, confirm: 'Keep',
    text: () => h('p', {}, 'The VM stays deleted. Its disks and snapshots remain until you erase them.'),
    submit: () => rpc('vm.erase', { name: uuid, cancel: true }).then(invalidate),
  });
}

function actions(vm: DeletedVm): Child {
  const action = (label: string, act: (vm: DeletedVm) => void, disabled = false): Child =>
    changeButton(label, () => act(vm), { class: 'small', disabled, 'aria-label': `${label} ${vm.name}` });
  return canWrite('vm') && h('div.actions', {}, action('Undelete', undelete, !!vm.obstacle), vm.erase_at && action('Keep data', keepData), action('Erase now', eraseNow));
}

function fate(eraseAt: string | null): Child {
  return eraseAt ? [badge('warn', 'kept until'), h('small.detail', {}, moment(eraseAt))] : soft('kept');
}

/** For a volume that nothing uses. */
export function formerUser(volume: string): Child {
  const owners = deletedVms().data?.vms.filter(vm => vm.volumes.some(({ name }) => name === volume)) ?? [];
  const erasing = owners.find(vm => vm.volumes.some(({ name, erase }) => name === volume && erase)), owner = erasing ?? owners[0];
  return owner && [soft(`deleted VM ${owner.name} `), erasing && fate(erasing.erase_at)];
}

export function deletedCard(): Child {
  const rows = [...deletedVms().data?.vms ?? []].sort((a, b) => (b.deleted ?? '').localeCompare(a.deleted ?? ''));
  return rows.length > 0 && card('Deleted VMs', null, table({
    id: 'deleted-vms', rows, key: vm => vm.uuid, empty: '',
    columns: [
      {
        title: 'Name', value: vm => vm.name,
        cell: vm => [vm.name, vm.deleted && h('div', {}, h('small.narrow', {}, soft(`deleted ${moment(vm.deleted)}`))), vm.obstacle && h('small.detail', {}, capitalize(vm.obstacle))],
      },
      ...projectColumns(rows),
      { title: 'Deleted', cell: vm => [ago(vm.deleted), soft(` by ${vm.deleted_by}`)], value: vm => vm.deleted ?? '', class: 'wide' },
      { title: 'Disks', cell: vm => joined(vm.volumes.map(({ name }) => link('volume', name))), class: 'wide text' },
      { title: 'Data', cell: vm => fate(vm.erase_at) },
      { title: '', cell: actions, class: 'number' },
    ],
  }));
}
