// SPDX-License-Identifier: Apache-2.0
// What a guest reports about itself, and the last lines of one that is not responding.
import { rpc } from '../api';
import { Child, h } from '../dom';
import { bytes } from '../format';
import { guideAddress } from '../help';
import { query } from '../query';
import { GuestFileSystem, Vm, VmInside } from '../types';
import { ago, badge, card, empty, facts, meter, soft } from '../widgets';

const REFRESH_MS = 10e3;

function inside(name: string): VmInside | undefined {
  const { data, error } = query(`vm.inside ${name}`, REFRESH_MS, () => rpc('vm.inside', { name }));
  return error ? undefined : data;
}

function use(label: string, used: number, total: number, warning?: Child): Child {
  return h('div.use', {}, meter(used, total, label), h('span', {}, bytes(used), soft(` of ${bytes(total)} `), warning));
}

function fileSystemRow({ mount, used_bytes, total_bytes, space }: GuestFileSystem): [string, Child] {
  return [mount, use(mount, used_bytes, total_bytes, space !== 'fine' && badge(space === 'full' ? 'bad' : 'warn', space === 'full' ? 'full' : 'nearly full'))];
}

export function guestMetricsCard(vm: Vm): Child {
  const sample = vm.state === 'running' ? inside(vm.name) : undefined;
  if (!sample) return null;
  const { os, kernel, memory_bytes: total, memory_available_bytes: available = 0 } = sample;
  if (!os) {
    return card('Inside the guest', null,
      empty('No guest agent has responded. ', h('a', { href: guideAddress('inside'), target: '_blank' }, 'Install one'), ' to see memory and file systems.'));
  }
  return h('div.inside', {}, card('Inside the guest', soft(ago(sample.time)), facts([
    ['System', [os, kernel && soft(` · ${kernel}`)]],
    ['Memory', !!total && use('Memory', total - available, total)],
    ...sample.file_systems.map(fileSystemRow),
  ])));
}

/** Only those who may open the console get them. */
export function lastLines(name: string): Child {
  const text = inside(name)?.console;
  return text && h('pre.log', { tabindex: 0, 'aria-label': `Last lines of the console of ${name}` }, text);
}
