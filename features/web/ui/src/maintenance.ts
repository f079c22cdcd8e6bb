// SPDX-License-Identifier: Apache-2.0
// The dialog that starts a maintenance window for VMs, a node or the site.
import { rpc } from './api';
import { toast } from './dialog';
import { Child, h } from './dom';
import { moment } from './format';
import { askFor } from './prompt';
import { hasRole, invalidate, kindNamed, state } from './state';
import { Doc, Vm } from './types';
import { changeButton } from './widgets';

export const WINDOW_KIND = 'maintenance-window';
const SITE = 'The whole site';
const MINUTES: Record<string, number> = { '30 minutes': 30, '1 hour': 60, '2 hours': 120, '4 hours': 240, '8 hours': 480, '1 day': 1440 };

/** A window belongs to the project of its VMs. */
function selectionsOf(vms: Vm[]): Doc[] {
  return [...new Set(vms.map(vm => vm.project))].map(project => ({ project, vms: vms.filter(vm => vm.project === project).map(vm => vm.name) }));
}

function choices(): Map<string, Doc[]> {
  const { vms = [], nodes = [] } = state.status ?? {};
  const ofAdmins: [string, Doc[]][] = [[SITE, [{ site: true }]], ...nodes.map(({ name }): [string, Doc[]] => [`Node ${name}`, [{ nodes: [name] }]])];
  return new Map([...hasRole('admin') ? ofAdmins : [], ...vms.map((vm): [string, Doc[]] => [`VM ${vm.name}`, selectionsOf([vm])])]);
}

function documentOf(selection: Doc, end: string, description: string): Doc {
  const [subject = 'site'] = (selection.vms ?? selection.nodes ?? []) as string[];
  const stamp = new Date().toISOString().slice(5, 19).replace(/[-:]/g, '').replace('T', '-');
  return { kind: WINDOW_KIND, name: `${subject.slice(0, 47)}-${stamp}`, ...selection, end, temporary: true, description };
}

function start(vms?: Vm[]): void {
  askFor({
    title: 'Start maintenance', confirm: 'Start', required: ['subject', 'duration', 'reason'], initial: { duration: '2 hours' },
    text: () => h('p', {}, 'Meanwhile no messages are sent about ', vms ? vms.map(vm => vm.name).join(', ') : 'it',
      ', and interruptions count as planned. Nothing is drained or stopped.'),
    fields: () => ({
      subject: !vms && { type: 'string', title: 'Work on', enum: [...choices().keys()] },
      duration: { type: 'string', enum: Object.keys(MINUTES) }, reason: { type: 'string', description: 'shown with alerts and incidents' },
    }),
    submit: async ({ subject, duration, reason }) => {
      const end = new Date(Date.now() + (MINUTES[String(duration)] ?? 0) * 60e3).toISOString();
      const selections = vms ? selectionsOf(vms) : choices().get(String(subject)) ?? [];
      await rpc('resource.apply', { documents: selections.map(selection => documentOf(selection, end, String(reason))) });
      invalidate();
      toast(`Maintenance lasts until ${moment(end)}`);
    },
  });
}

/** Without `vms`, the dialog asks what the work is on. */
export function maintenanceButton(vms?: Vm[]): Child {
  return !!kindNamed(WINDOW_KIND) && hasRole('operator', true) && changeButton('Start maintenance', () => start(vms), { class: !vms && 'primary' });
}
