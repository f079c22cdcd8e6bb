// SPDX-License-Identifier: Apache-2.0
// A VM's firmware, devices and CD-ROM drives, or the image of a container.
import { canWrite } from './actions';
import { call, messageOf, path, send } from './api';
import { toast } from './dialog';
import { Child, h } from './dom';
import { askFor } from './prompt';
import { images } from './query';
import { invalidate } from './state';
import { Change, Resource, Vm } from './types';
import { card, changeButton, facts, joined, link, note, soft } from './widgets';

const EMPTY = 'none';

/** The drive after the last one is added. */
async function setMedium(vm: string, drive: number, image: string): Promise<void> {
  const { text, etag } = await send('GET', path('vms', vm));
  const { spec } = JSON.parse(text) as Resource;
  const cdrom = [...spec.cdrom as string[] | undefined ?? []];
  cdrom[Math.min(drive, cdrom.length)] = image;
  const { changes } = await call<{ changes: Change[] }>('PUT', path('vms', vm),
    { json: { ...spec, cdrom }, headers: etag ? { 'If-Match': etag } : {} });
  invalidate();
  toast(image === EMPTY ? `Ejected the CD-ROM of ${vm}`
    : `Inserted ${image} into ${vm}${changes[0]?.restart ? '; the drive appears after a restart' : ''}`);
}

function insert(vm: Vm, drive: number): void {
  const choices = (): string[] | undefined => images().data?.filter(image => image.format === 'raw').map(image => image.name);
  askFor({
    title: `Insert a CD-ROM into ${vm.name}`, confirm: 'Insert', required: ['image'],
    text: () => [
      h('p', {}, vm.cdrom?.length ? 'A running guest sees the change immediately.' : 'The VM has no drive yet. It gets one at its next start.'),
      choices()?.length === 0 && note('warn', 'There is no ISO file yet. Add one under Images.'),
    ],
    fields: () => ({ image: { enum: choices() ?? [], description: 'an ISO file' } }),
    submit: ({ image }) => setMedium(vm.name, drive, String(image)),
  });
}

function drives(vm: Vm): Child {
  const canChange = canWrite('vm') && !vm.deleting;
  const eject = (drive: number): Promise<void> => setMedium(vm.name, drive, EMPTY).catch(error => toast(messageOf(error), true));
  if (!vm.cdrom?.length) return h('div.drive', {}, soft('no drive'), canChange && changeButton('Insert CD-ROM', () => insert(vm, 0)));
  return vm.cdrom.map((image, drive) => h('div.drive', {}, image === EMPTY ? soft('empty') : h('span', {}, image),
    canChange && (image === EMPTY ? changeButton('Insert CD-ROM', () => insert(vm, drive))
      : [changeButton('Change', () => insert(vm, drive)), changeButton('Eject', () => eject(drive))])));
}

export function hardwareCard(vm: Vm): Child {
  const passthrough: [string, Child] = ['Passthrough', !!vm.passthrough?.length && joined(vm.passthrough.map(name => link('device', name)))];
  if (vm.container?.image) {
    return card('Container', null, facts([['Image', vm.container.image], ['Digest', h('code', {}, vm.container.digest)], passthrough]));
  }
  return card('Hardware', null, facts([
    ['Firmware', [vm.firmware === 'uefi' ? 'UEFI' : 'BIOS', vm['secure-boot'] && ', secure boot', vm.tpm && ', TPM 2.0']],
    ['Devices', vm.devices === 'compatible' ? 'SATA and e1000e' : 'virtio'], passthrough, ['CD-ROM', drives(vm)],
  ]));
}
