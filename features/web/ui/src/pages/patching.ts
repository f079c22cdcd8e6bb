// SPDX-License-Identifier: Apache-2.0
// Patch plans with their progress, and the dialog that patches one VM.
import { createButton } from '../actions';
import { rpc } from '../api';
import { Child, h } from '../dom';
import { askFor } from '../prompt';
import { query, read, statusOf } from '../query';
import { go, listOf, Page } from '../route';
import { hasRole, invalidate } from '../state';
import { table } from '../table';
import { Health, Kind, PatchPlanStatus, ResourceList } from '../types';
import { badge, changeButton, heading, link, loaded, Tone } from '../widgets';

const KIND = 'patch-plan';
const TONES: Record<string, Tone> = { done: 'good', running: 'busy', incomplete: 'warn', failed: 'warn', halted: 'bad' };

function askForPatch(vm?: string): void {
  askFor({
    title: `Patch ${vm ?? 'a VM'}`, confirm: 'Patch', required: ['vm'], about: vm ? ['vm', vm] : undefined,
    text: () => h('p', {}, 'The guest’s packages are updated with apt, and then its health is checked.'),
    fields: () => ({
      vm: !vm && { type: 'string', 'x-kedge-refers-to': 'vm' },
      reboot: { enum: ['if-needed', 'always', 'never'], default: 'if-needed' },
      window: { type: 'string', description: 'wait for these times, such as 22:00-06:00 Europe/Berlin' },
      snapshot: { type: 'boolean', default: true, description: 'take a snapshot first' },
      rollback: { type: 'boolean', default: false, description: 'after a failure, discard all writes since the snapshot' },
    }),
    submit: async ({ vm: chosen, ...options }) => {
      await rpc('vm.patch', { plan: { vms: [vm ?? String(chosen)], ...options } });
      invalidate();
      go(listOf(KIND));
    },
  });
}

export function patchButton(vm?: string): Child {
  return hasRole('operator', true) && changeButton(vm ? 'Patch' : 'Patch a VM', () => askForPatch(vm), vm ? { class: 'small' } : {});
}

function noteOf({ status, health }: { status: PatchPlanStatus; health: Health }): string {
  const counts = status.started ? `${status.patched} patched, ${status.up_to_date} up to date, ${status.skipped} skipped` : '';
  const remaining = status.state === 'incomplete' ? `${counts}, ${status.incomplete} incomplete; ${status.remaining}` : undefined;
  return status.progress ?? status.error ?? remaining ?? health.reason ?? counts;
}

function planTable({ resources }: ResourceList): Child {
  const rows = resources.map(plan => ({ ...plan, status: statusOf(KIND, plan) }));
  return table({
    id: 'patch plans', rows, key: plan => plan.name, empty: 'No patch plans.',
    columns: [
      { title: 'Name', cell: plan => link(KIND, plan.name), value: plan => plan.name },
      { title: 'State', cell: ({ status }) => badge(TONES[status.state] ?? 'off', status.state) },
      { title: 'Schedule', cell: ({ spec }) => String(spec.schedule ?? ''), class: 'wide' },
      { title: 'Window', cell: ({ spec }) => String(spec.window ?? ''), class: 'wide' },
      { title: 'Note', cell: noteOf, class: 'text long' },
    ],
  });
}

export function patchingPage(kind: Kind): Page {
  return {
    title: 'Patching',
    view: () => [
      heading({ title: 'Patching', actions: [patchButton(), createButton(kind)] }),
      h('section.card', {}, loaded(query('patching', 3000, () => read('resource.list', { kind: KIND })), planTable)),
    ],
  };
}
