// SPDX-License-Identifier: Apache-2.0
// The tab Hardware of a VM: one row and one small dialog for each part.
import { amend, pick, replaced, save, Subject } from '../amend';
import { toast } from '../dialog';
import { fullForm, isEqual, itemsOf, valueAt } from '../document';
import { Child, h } from '../dom';
import { errorText } from '../fault';
import { bytes, count } from '../format';
import { stateBadge, volumeState } from '../health';
import { imagesFor, isIso, visibleImage } from '../images';
import { moveToPool, poolField } from '../pools';
import { Fields } from '../prompt';
import { images, networks } from '../query';
import { pageOf } from '../route';
import { presetDiskSize, state } from '../state';
import { Doc, Json, Schema, Status, Vm } from '../types';
import { badge, card, empty, joined, link, note, soft } from '../widgets';
import { DEVICES } from '../wizards/system';
import { addButton, rowButtons } from './controls';

const NO_CHECK = 'none';
const NO_MEDIUM = 'none';
const USUAL_BOOT_ORDER = [{ device: 'disk' }, { device: 'cdrom' }];
const BACKUP: Schema = {
  type: 'boolean', default: true, 'x-kedge-computed': false, title: 'Include in backups',
  description: 'turn this off for scratch data; a restore then creates the disk blank',
};
const NOT_COMPUTED = { 'x-kedge-computed': false };

type Row = [name: Child, value: Child, buttons: Child];

export function rows(all: (Row | false)[], ifEmpty = ''): Child {
  return all.length === 0 ? empty(ifEmpty) : h('div.scroll', {}, h('table.parts', {}, h('tbody', {}, all.map(row =>
    row && h('tr', {}, h('th', { scope: 'row' }, row[0]), h('td.text', {}, row[1]), h('td.number', {}, row[2]))))));
}

function dotted(...parts: Child[]): Child {
  return parts.filter(Boolean).map((part, i) => [i > 0 && soft(' · '), part]);
}

export function firmwareText(vm: Vm): string {
  return [vm.firmware === 'uefi' ? 'UEFI' : 'BIOS', vm['secure-boot'] && 'secure boot', vm.tpm && 'TPM 2.0'].filter(Boolean).join(', ');
}

/** Only the edited fields. Other processors or memory replace a named size. */
function systemChange(initial: Doc, values: Doc): Doc {
  const edited = Object.fromEntries(Object.entries(values).filter(([name, value]) => !isEqual(value, initial[name])));
  return 'vcpus' in edited || 'memory' in edited ? { ...edited, size: undefined } : edited;
}

export function settingRow(subject: Subject, name: string, value: Child, fields: Fields, initial = subject.spec): Row {
  return [name, value, rowButtons(name.toLowerCase(), {
    Edit: () => amend(subject, {
      title: `${name} of ${subject.name}`, initial, required: ['memory'], fields: () => pick(subject.kind.schema, fields),
      change: values => systemChange(initial, values),
    }),
  })];
}

export function bootOrderRow(subject: Subject): Row | false {
  const { spec } = subject, order = itemsOf(spec, 'boot-order').length > 0 ? itemsOf(spec, 'boot-order') : USUAL_BOOT_ORDER;
  return !spec.boot && settingRow(subject, 'Boot order', order.map(({ device }) => device === 'cdrom' ? 'CD-ROM' : device).join(', '),
    { 'boot-order': {} }, { ...spec, 'boot-order': order });
}

function checkText({ type, port, path }: Doc): Child {
  if (!type) return soft('none');
  return type === 'agent' ? 'the guest agent responds' : type === 'tcp' ? `TCP port ${port}` : `HTTP on port ${port || 80}, ${path || '/'}`;
}

function healthCheckRow(subject: Subject): Row {
  const ha = (subject.spec.ha ?? {}) as Doc, check = (ha.check ?? {}) as Doc;
  const schema = fullForm(subject.kind.schema.properties?.ha ?? {}).properties?.check;
  return ['Health check', checkText(check), rowButtons('health check', {
    Edit: () => amend(subject, {
      title: `Health check of ${subject.name}`, initial: { ...check, type: check.type ?? NO_CHECK, port: check.port || undefined }, required: ['type'],
      text: () => h('p', {}, 'The guest counts as up once the check passes. If it keeps failing, the VM is restarted.'),
      fields: ({ type }) => pick(schema, {
        type: { enum: [NO_CHECK, 'agent', 'tcp', 'http'] }, port: (type === 'tcp' || type === 'http') && { default: undefined }, path: type === 'http' && {},
        'start-period': type !== NO_CHECK && {},
      }),
      change: values => ({
        ha: { ...ha, check: values.type === NO_CHECK ? undefined : { ...check, port: undefined, path: undefined, ...values.type !== 'http' && { host: undefined }, ...values } },
      }),
    }),
  })];
}

function systemRows(subject: Subject, vm: Vm): (Row | false)[] {
  const { spec } = subject, isMachine = !vm.container?.image;
  const row = (name: string, value: Child, fields: Fields): Row => settingRow(subject, name, value, fields);
  return [
    row('Processors', dotted(count(vm.vcpus, 'vCPU'), `${spec.cpu} model`), { vcpus: {}, sockets: {}, cpu: { title: 'Model' } }),
    row('Memory', bytes(vm.memory_bytes), { memory: { ...NOT_COMPUTED, description: 'with a unit, such as 512MiB or 4GiB' } }),
    healthCheckRow(subject),
    isMachine && row('Firmware', firmwareText(vm),
      { firmware: { ...NOT_COMPUTED, description: 'an installed system usually boots with only one of them' }, 'secure-boot': {}, tpm: {} }),
    isMachine && row('Devices', DEVICES.find(([name]) => name === vm.devices)?.[1] ?? 'virtio', { devices: {}, clock: {}, hyperv: {}, rng: {} }),
    bootOrderRow(subject),
    row('Passthrough', vm.passthrough?.length ? joined(vm.passthrough.map(name => link('device', name))) : soft('none'),
      { passthrough: { description: 'devices from Nodes, Devices. The VM runs only where all of them are. Stop it to change them.' } }),
    isMachine && row('Volume slots', Number(spec['volume-slots']) || soft('none'), { 'volume-slots': {} }),
  ];
}

/** An unchanged `backup` stays as the document has it, so a default is not written into it. */
function withBackup(disk: Doc, values: Doc): Doc {
  return { ...disk, ...values, backup: values.backup === (disk.backup ?? true) ? disk.backup : values.backup };
}

function addDisk(subject: Subject, vm: Vm, status: Status): void {
  const disks = itemsOf(subject.spec, 'disks'), NEW_VOLUME = 'A new volume';
  const unused = (): string[] =>
    state.status?.volumes.filter(volume => !volume.vm && !volume.exported && volume.project === vm.project).map(volume => volume.name) ?? [];
  const name = disks.map((_, i) => `disk${i + 2}`).find(free => !disks.some(disk => disk.name === free)) ?? 'disk1';
  const isNew = ({ volume = NEW_VOLUME }: Doc): boolean => volume === NEW_VOLUME;
  const nameFor = (volume: string): string => {
    const last = volume.slice(volume.lastIndexOf('.') + 1);
    return /^[a-z0-9]/i.test(last) && vm.name.length + last.length < 63 && !disks.some(disk => disk.name === last) ? last : name;
  };
  amend(subject, {
    title: `Add a disk to ${vm.name}`, confirm: 'Add', required: ['name', 'size'],
    initial: { name, size: presetDiskSize(), replicas: disks[0]?.replicas ?? Math.min(2, status.nodes.length) },
    fields: values => pick(subject.kind.schema.properties?.disks, {
      volume: (unused().length > 0 || !isNew(values)) && { enum: [NEW_VOLUME, ...unused()], default: NEW_VOLUME, description: 'an unused volume is attached with its data' },
      ...isNew(values) && { name: { description: 'unique in this VM' }, size: {}, replicas: {}, pool: poolField(), image: { description: 'the initial content; without one, the disk is blank' } },
      backup: BACKUP,
    }),
    change: values => ({ disks: [...disks, withBackup({}, { ...values, ...isNew(values) ? { volume: undefined } : { name: nameFor(String(values.volume)) } })] }),
  });
}

function diskRows(subject: Subject, status: Status): Row[] {
  const disks = itemsOf(subject.spec, 'disks');
  return disks.map(disk => {
    const name = String(disk.name), volume = status.volumes.find(other => other.name === (disk.volume ?? `${subject.name}.${name}`));
    return [
      volume ? h('a', { href: pageOf('volume', volume.name) }, name) : name,
      volume && dotted(bytes(volume.grow_to ?? volume.size), stateBadge(volumeState(volume, status)), volume.encrypted && 'encrypted',
        typeof disk.pool === 'string' && disk.pool !== 'default' && `pool ${disk.pool}`,
        disk.backup === false && badge('off', 'not backed up'), visibleImage(volume.image) && `from ${volume.image}`),
      rowButtons(`disk ${name}`, {
        Edit: () => amend(subject, {
          title: `Disk ${name} of ${subject.name}`, initial: disk, required: ['size'],
          fields: () => pick(subject.kind.schema.properties?.disks, {
            size: {}, replicas: {}, backup: BACKUP, nodes: { description: 'name nodes to move the replicas there; otherwise the cluster chooses' },
          }),
          change: values => ({ disks: replaced(disks, disk, withBackup(disk, values)) }),
        }),
        ...poolField() && {
          'Move to pool': () => moveToPool(subject, `disk ${name}`, disk.pool, pool => ({ disks: replaced(disks, disk, { ...disk, pool }) })),
        },
        Detach: () => amend(subject, {
          title: `Detach disk ${name} from ${subject.name}`, confirm: 'Detach', isDestructive: true, change: () => ({ disks: replaced(disks, disk) }),
          text: () => h('p', {}, 'A running guest can lose the disk immediately, so unmount it first. The volume remains under Storage.'),
        }),
      }),
    ];
  });
}

function driveRows(subject: Subject): Row[] {
  const media = (subject.spec.cdrom ?? []) as string[];
  const withMedium = (drive: number, image: string): Doc => ({ cdrom: Object.assign([...media], { [drive]: image }) });
  const insert = (drive: number): void => amend(subject, {
    title: `Insert a CD-ROM into ${subject.name}`, confirm: 'Insert', required: ['image'],
    text: () => images().data && imagesFor(true).length === 0 && note('warn', 'There is no ISO file yet. Add one under Storage, Images.'),
    fields: ({ others }) => ({
      image: { enum: imagesFor(true).filter(image => others || isIso(image)).map(image => image.name), description: 'an ISO file' },
      others: !imagesFor(true).every(isIso) && { type: 'boolean', title: 'List all raw images', description: 'for an ISO whose name does not end in .iso' },
    }),
    change: ({ image }) => withMedium(drive, String(image)),
  });
  const eject = (drive: number): unknown => save(subject, withMedium(drive, NO_MEDIUM), () => true).catch(error => toast(errorText(error), true));
  if (media.length === 0) return [['CD-ROM', soft('no drive'), rowButtons('CD-ROM', { Insert: () => insert(0) })]];
  return media.map((image, drive) => {
    const name = drive ? `CD-ROM ${drive + 1}` : 'CD-ROM';
    return image === NO_MEDIUM ? [name, soft('empty'), rowButtons(name, { Insert: () => insert(drive) })]
      : [name, image, rowButtons(name, { Change: () => insert(drive), Eject: () => eject(drive) })];
  });
}

function availabilityNote(name: Json): Child {
  const failing = networks().data?.find(network => network.name === name)?.nodes.filter(node => node.problem) ?? [];
  return failing.length > 0 && note('warn', `With a NIC in ${name}, the VM cannot start on or fail over to ${failing.map(({ node }) => node).join(', ')}. `,
    `On ${failing[0]?.node}: ${failing[0]?.problem}.`);
}

function addressOf({ address = '', prefix }: Doc = {}): string {
  return prefix ? `${address}/${prefix}` : String(address);
}

function editNic(subject: Subject, nic?: Doc): void {
  amend(subject, {
    title: nic ? `NIC of ${subject.name}` : `Add a NIC to ${subject.name}`, confirm: nic ? 'Save' : 'Add',
    initial: { ...nic, address: addressOf(nic) }, required: ['network'],
    text: ({ network }) => availabilityNote(network),
    fields: ({ address }) => {
      const isStatic = String(address).includes('/');
      return pick(subject.kind.schema.properties?.networks, {
        network: { description: 'the nodes’ own network is called lan' },
        address: { title: 'IP address', description: 'the only address that the guest may use; with a prefix such as /24, cloud-init configures it' },
        gateway: isStatic && {},
        dns: (isStatic || !!nic?.dns) && { title: 'DNS servers', description: '' },
        search: (isStatic || !!nic?.search) && { title: 'Search domains', description: '' },
        mac: { title: 'MAC address', description: '', 'x-kedge-computed': true },
        model: !!nic?.model && nic.model !== 'auto' && {},
        'pci-slot': !!nic?.['pci-slot'] && { title: 'PCI slot' },
        trunk: !!nic?.trunk && {},
        'any-mac': !!nic?.['any-mac'] && {},
        forwards: { title: 'Router' },
        'extra-addresses': { title: 'Extra addresses' },
        unplugged: {},
      });
    },
    change: values => {
      const [, address = values.address, prefix] = /^(.+)\/(\d+)$/.exec(String(values.address)) ?? [];
      return { networks: replaced(itemsOf(subject.spec, 'networks'), nic, { ...nic, gateway: undefined, ...values, address, prefix: prefix && Number(prefix) }) };
    },
  });
}

function nicRows(subject: Subject, vmStatus: Doc): Row[] {
  const nics = itemsOf(subject.spec, 'networks');
  return nics.map((nic, i) => {
    const name = `NIC ${i + 1}`, mac = nic.mac ?? valueAt(vmStatus, `macs.${i}`);
    return [
      name, dotted(link('network', String(nic.network)), addressOf(nic), !!mac && h('code', {}, String(mac)), !!nic.forwards && 'router',
        !!nic.unplugged && badge('off', 'unplugged')),
      rowButtons(name, {
        Edit: () => editNic(subject, nic),
        Remove: () => amend(subject, {
          title: `Remove ${name} from ${subject.name}`, confirm: 'Remove', isDestructive: true, change: () => ({ networks: replaced(nics, nic) }),
          text: () => h('p', {}, `The guest loses this connection to ${nic.network}.`),
        }),
      }),
    ];
  });
}

export function hardwareTab(subject: Subject, vmStatus: Doc, vm: Vm, status: Status): Child {
  return h('div.columns.even', {},
    card('System', null, rows(systemRows(subject, vm))),
    h('div', {},
      card('Disks', addButton('disk', () => addDisk(subject, vm, status)), rows([...diskRows(subject, status), ...vm.container?.image ? [] : driveRows(subject)])),
      card('Network', addButton('NIC', () => editNic(subject)), rows(nicRows(subject, vmStatus), 'The VM has no NIC.'))));
}
