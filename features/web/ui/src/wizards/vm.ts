// SPDX-License-Identifier: Apache-2.0
// Creates a VM. The source decides the remaining questions.
import { hasRole } from '../state';
import { composeSource } from './compose';
import { containerSource } from './container';
import { cloneSource, ovaSource } from './copies';
import { Answers, Option } from './fields';
import { Source } from './machine';
import { systemSource } from './system';
import { Wizard } from './wizard';

const SOURCES: Option[] = [
  ['catalog', 'Linux', 'From the catalog'],
  ['windows', 'Windows', 'From your ISO'],
  ['iso', 'Installer ISO', 'Any other system'],
  ['image', 'Disk image', 'Or a template'],
  ['container', 'Container', 'From a registry'],
  ['compose', 'Compose', 'A pasted stack'],
  ['clone', 'Clone', 'A copy of a VM'],
  ['ova', 'OVA', 'An appliance, or a VM from another hypervisor'],
];

export function createVm(typed: Answers): Wizard {
  const system = systemSource(typed), others: Record<string, Source> = {
    container: containerSource(typed), compose: composeSource(), clone: cloneSource, ova: ovaSource(),
  };
  const sourceOf = ({ source = '' }: Answers): Source => others[source] ?? system;
  return {
    title: 'Create VM', confirm: 'Create VM',
    *questions(answers) {
      yield 'Source';
      const options = SOURCES.filter(([id]) => (id !== 'ova' || hasRole('admin')) && (id !== 'catalog' || hasRole('operator')));
      yield { name: 'source', label: 'Start from', type: 'cards', options, initial: hasRole('operator') ? 'catalog' : 'image' };
      yield* sourceOf(answers).questions(answers);
    },
    plan: async answers => sourceOf(answers).plan?.(answers),
    review: answers => sourceOf(answers).review(answers),
    run: (answers, work) => sourceOf(answers).run(answers, work),
  };
}
