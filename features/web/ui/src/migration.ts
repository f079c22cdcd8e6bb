// SPDX-License-Identifier: Apache-2.0
// The progress and the result of a VM's live migration.
import { Child, h } from './dom';
import { capitalize, duration, percent } from './format';
import { Migration, Vm } from './types';
import { card, facts, link, meter, note, withCode } from './widgets';

const STEPS: Partial<Record<Migration['state'], string>> = {
  queued: 'waiting for another move', syncing: 'syncing its disks', copying: 'copying its memory', switching: 'switching over',
};

export function isMoving(vm: Vm): boolean {
  return !!vm.migration && vm.migration.state in STEPS;
}

export function migrationProgress({ migration }: Vm): Child {
  const step = migration && STEPS[migration.state];
  return migration && step && h('div', { 'data-migration': migration.state }, note('busy',
    'Moving to ', link('node', migration.to), `: ${step}.`,
    h('span.usage', {}, meter(migration.percent, 100, 'Progress', 1), h('span', {}, percent(migration.percent / 100)))));
}

export function migrationResult(vm: Vm): Child {
  const { migration } = vm;
  if (!migration || isMoving(vm)) return null;
  const isDone = migration.state === 'done';
  return h('div', { 'data-migration': migration.state }, card('Latest move', null, facts([
    ['Nodes', [link('node', migration.from), ' to ', link('node', migration.to)]],
    ['Result', isDone ? 'Moved live' : ['Failed. ', withCode(capitalize(migration.reason ?? ''))]],
    ['Pause', isDone && !!migration.pause_ms && duration(migration.pause_ms)],
    ['Duration', !!migration.duration_ms && duration(migration.duration_ms)],
  ])));
}
