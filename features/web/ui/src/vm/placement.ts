// SPDX-License-Identifier: Apache-2.0
// The dialog that limits the nodes on which a VM may run.
import { canWrite } from '../actions';
import { amend, pick, Subject, subjectOf } from '../amend';
import { call, path } from '../api';
import { toastFailure } from '../dialog';
import { Child, h } from '../dom';
import { kindNamed } from '../state';
import { Doc, Resource, Vm } from '../types';
import { changeButton, labelText } from '../widgets';

export function placementText({ placement }: Vm): string {
  return [placement?.nodes?.join(', '), placement?.zones?.map(zone => `zone ${zone}`).join(', '), labelText(placement?.['node-labels'])]
    .filter(Boolean).join('; ');
}

export function editPlacement(subject: Subject): void {
  const placement = (subject.spec.placement ?? {}) as Doc;
  amend(subject, {
    title: `Placement of ${subject.name}`, initial: placement,
    text: () => h('p', {}, 'The VM runs, and fails over, only where all of this holds. Further rules are in its definition.'),
    fields: () => pick(subject.kind.schema.properties?.placement, { nodes: { 'x-kedge-refers-to': 'node' }, zones: {}, 'node-labels': {} }),
    change: values => ({ placement: { ...placement, ...values } }),
  });
}

export function placementButton(name: string): Child {
  const kind = kindNamed('vm');
  const open = (): unknown => kind && call<Resource>('GET', path(kind.path, name)).then(vm => editPlacement(subjectOf(kind, vm)), toastFailure);
  return canWrite('vm') && changeButton('Change placement', open, { class: 'small' });
}
