// SPDX-License-Identifier: Apache-2.0
// The card Options of a VM: its notes, labels, boot order, shutdown and protection.
import { shutdownTimeout } from '../actions';
import { Subject } from '../amend';
import { Child, h } from '../dom';
import { Vm } from '../types';
import { card, labels, soft } from '../widgets';
import { rowButtons } from './controls';
import { bootOrderRow, rows, settingRow } from './hardware';
import { editPlacement, placementText } from './placement';

export function optionsCard(subject: Subject, vm: Vm): Child {
  const notes = [vm.description, subject.spec.notes].filter(Boolean).join('\n');
  return h('div.options', {}, card('Options', null, rows([
    settingRow(subject, 'Notes', notes ? h('div.lines', {}, notes) : soft('none'), {
      description: { description: 'one line, which lists show and the search finds' },
      notes: !!subject.kind.schema.properties?.notes && { description: 'for your colleagues; viewers can read them too' },
    }),
    settingRow(subject, 'Labels', labels(vm.labels) || soft('none'), { labels: { description: 'backup policies and load balancers select VMs by their labels' } }),
    ['Placement', placementText(vm) || soft('any node'), rowButtons('placement', { Edit: () => editPlacement(subject) })],
    bootOrderRow(subject),
    settingRow(subject, 'Shutdown timeout', shutdownTimeout(vm), {
      'shutdown-timeout': { description: 'the guest is forced off if its shutdown takes longer, such as 90s or 15m' }, 'on-shutdown': {},
    }),
    settingRow(subject, 'Protection', subject.spec.protect ? 'cannot be deleted' : soft('off'),
      { protect: { 'x-kedge-computed': false, description: 'refuse to delete the VM or detach its disks' } }),
  ])));
}
