// SPDX-License-Identifier: Apache-2.0
// What a VM is waiting for, on its summary.
import { Child } from '../dom';
import { latency, percent } from '../format';
import { top } from '../query';
import { Vm, VmLoad } from '../types';
import { note, soft } from '../widgets';

/** Of the time. */
const NOTABLE = 0.1;

function waitsOf(vm: Vm): Partial<VmLoad> {
  return (vm.state === 'running' ? top()?.vms.find(row => row.name === vm.name) : undefined) ?? {};
}

export function waitFacts(vm: Vm): [string, Child][] {
  const { cpu_wait: cpu, disk_latency: disk, waits_for: node } = waitsOf(vm);
  return [
    ['CPU wait', percent(cpu)],
    ['Disk latency', typeof disk === 'number' ? [latency(disk), node && soft(` (writes wait for ${node})`)] : disk === null && soft('–')],
  ];
}

export function limitNotes(vm: Vm): Child {
  const waits = waitsOf(vm);
  const limit = (name: string, share: number | null | undefined, fields: string): Child => (share ?? 0) >= NOTABLE &&
    note('warn', `${vm.name} is at its ${name} limit ${percent(share)} of the time. If it is too slow, raise ${fields} under Definition.`);
  return [limit('CPU', waits.cpu_throttled, 'qos.cpu-limit'), limit('disk', waits.disk_throttled, 'qos.disk-iops or qos.disk-bandwidth')];
}
