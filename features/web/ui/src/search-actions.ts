// SPDX-License-Identifier: Apache-2.0
// The actions that the search offers. Each opens its page, and presses its button there.
import { canWrite, offeredLabels } from './actions';
import { words } from './format';
import { isOffered } from './navigation';
import { definitions, namesOf } from './query';
import { go, href, NEW, pageOf } from './route';
import { canRead, hasRole, state } from './state';
import { Role } from './types';

const WAIT_MS = 5000, POLL_MS = 100;

/** `target` is an address, or performs an action. */
export interface Result { name: string; detail: string; keywords: string; target: string | (() => unknown) }

/** The buttons of the sections' pages, by the role that they need. */
const PAGE_BUTTONS: Record<string, Partial<Record<Role, string[]>>> = {
  stacks: { admin: ['Restore a deleted stack'] },
  'patch-plans': { operator: ['Patch a VM'] },
  nodes: { admin: ['Change profile'] },
  'host-updates': { admin: ['Check now', 'Update all nodes'] },
  power: { admin: ['Reboot all nodes', 'Shut down the site'] },
  images: { admin: ['Download from URL'], operator: ['Add from catalog', 'Upload image'] },
  'backup-policies': { admin: ['Pause all'] },
  availability: { viewer: ['Download CSV'] },
  'maintenance-windows': { operator: ['Start maintenance', 'Schedule a window'] },
  audit: { auditor: ['Verify'] },
  compliance: { auditor: ['Assess this site'], operator: ['Apply defaults'] },
  vulnerabilities: { admin: ['Scan now'] },
  fleet: { admin: ['Add site', 'End access'] },
  'role-grants': { admin: ['Grant role'] },
  certificates: { admin: ['Revoke by name', 'Rotate CA'] },
  encryption: { admin: ['Rewrap'] },
};

/** The buttons on an object's page that are no method of its kind. */
const OBJECT_BUTTONS: Record<string, Partial<Record<Role, string[]>>> = {
  vm: { operator: ['Snapshot', 'Back up', 'Clone', 'Make a template', 'Start maintenance'], admin: ['Grant console'] },
  'vm-set': { operator: ['Scale', 'Create load balancer'] },
  'backup-target': { admin: ['Download key'] },
};

function permitted(byRole: Partial<Record<Role, string[]>> = {}): string[] {
  return Object.entries(byRole).flatMap(([role, labels]) => hasRole(role as Role, role !== 'admin') ? labels : []);
}

/** If the button does not appear, as in a state that it does not apply to, the user is left on the page. */
function press(address: string, label: string): () => Promise<void> {
  return async () => {
    go(address);
    for (let waited = 0; waited < WAIT_MS; waited += POLL_MS) {
      await new Promise(resolve => setTimeout(resolve, POLL_MS));
      const control = [...document.querySelectorAll<HTMLElement>('main :is(button:enabled, a.button)')].find(other => other.textContent === label);
      if (location.hash !== address) return;
      if (control) return control.click();
    }
  };
}

export function pageActions(): Result[] {
  const forms = state.kinds.filter(({ kind }) => canWrite(kind) && !['vm', 'network', 'user-token', 'secret'].includes(kind));
  return [
    ...Object.entries(PAGE_BUTTONS).filter(([segment]) => isOffered(segment)).flatMap(([segment, buttons]) =>
      permitted(buttons).map(name => ({ name, detail: `task in ${words(segment)}`, keywords: '', target: press(href(segment), name) }))),
    ...forms.map(({ kind }) => ({ name: `Create ${words(kind)}`, detail: 'form', keywords: 'new add', target: pageOf(kind, NEW) })),
  ];
}

function objectsOf(kind: string): { name: string }[] {
  const { vms = [], nodes = [], volumes = [] } = state.status ?? {}, registered = state.kinds.find(other => other.kind === kind);
  const inStatus: Record<string, { name: string }[]> = { vm: vms, node: nodes, volume: volumes };
  return inStatus[kind] ?? (registered && definitions(registered)) ?? namesOf(kind).map(name => ({ name }));
}

function labelsOf(kind: string, object: { name: string; state?: string; role?: string; vm?: string | null }): string[] {
  const canLeave = kind === 'node' && hasRole('admin') && object.role !== 'witness' && ['up', 'draining'].includes(object.state ?? '');
  const canDelete = kind !== 'node' && canWrite(kind) && !(kind === 'volume' && object.vm);
  return [...offeredLabels(kind, object), ...permitted(OBJECT_BUTTONS[kind]), ...canLeave ? ['Evacuate and remove'] : [], ...canDelete ? ['Delete'] : []];
}

/** Only the actions that a term asks for: an object's name alone finds just the object. */
export function objectActions(terms: string[]): Result[] {
  const isWanted = (label: string): boolean => terms.some(term => term.length > 2 && ` ${label.toLowerCase()}`.includes(` ${term}`));
  return ['node', ...state.kinds.filter(canRead).map(({ kind }) => kind)].flatMap(kind => objectsOf(kind).flatMap(object =>
    labelsOf(kind, object).filter(isWanted).map(label =>
      ({ name: `${label}: ${object.name}`, detail: `task for a ${words(kind)}`, keywords: '', target: press(pageOf(kind, object.name), label) }))));
}
