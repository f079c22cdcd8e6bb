// SPDX-License-Identifier: Apache-2.0
// The page of a VM set.
import { canWrite } from '../actions';
import { amend, pick, replaced, Subject, subjectOf } from '../amend';
import { itemsOf } from '../document';
import { h } from '../dom';
import { NEW, Page, pageOf } from '../route';
import { Doc, Kind } from '../types';
import { changeButton } from '../widgets';
import { objectPage } from './resources';

function scale(subject: Subject): void {
  amend(subject, {
    title: `Scale ${subject.name}`, initial: subject.spec, required: ['count'], fields: () => pick(subject.kind.schema, { count: {} }), change: values => values,
  });
}

function changeImage(subject: Subject, disk: Doc): void {
  const template = subject.spec.template as Doc;
  amend(subject, {
    title: `Change the image of ${subject.name}`, initial: disk, required: ['image'],
    text: () => h('p', {}, 'A rolling update replaces the members. It halts if a new member fails.'),
    fields: () => ({ image: { 'x-kedge-refers-to': 'image', description: `for the disk ${disk.name}` } }),
    change: ({ image }) => ({ template: { ...template, disks: replaced(itemsOf(template, 'disks'), disk, { ...disk, image }) } }),
  });
}

export function setPage(kind: Kind, name: string, tab: string): Page {
  return objectPage(kind, name, tab, object => {
    const subject = subjectOf(kind, object), { container } = subject.spec.template as Doc;
    const disk = itemsOf(subject.spec, 'template.disks').find(({ image }) => image);
    return canWrite(kind.kind) && [changeButton('Scale', () => scale(subject)), disk && !container && changeButton('Change image', () => changeImage(subject, disk)),
      canWrite('load-balancer') && h('a.button', { href: pageOf('load-balancer', NEW, name) }, 'Create load balancer')];
  });
}
