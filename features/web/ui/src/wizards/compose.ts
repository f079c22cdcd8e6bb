// SPDX-License-Identifier: Apache-2.0
// A stack of containers from a pasted Compose file. The server converts it, and creates or updates the stack.
import { call, path, rpc } from '../api';
import { count } from '../format';
import { href, pageOf } from '../route';
import { state } from '../state';
import { Doc } from '../types';
import { Source } from './machine';
import { projectQuestion } from './project';
import { Wizard } from './wizard';
import { Changes } from '../results';
import { dryRun } from './work';

interface Stack { name: string; documents: Doc[]; left_out: string[]; exists: boolean }

const STACK_JOBS_LEVEL = 23;

/** Below that level, only preconditions keep the documents from taking over what exists. */
function isChecked(): boolean {
  return (state.status?.level ?? 0) >= STACK_JOBS_LEVEL;
}

export function composeSource(isUpdate = false): Source {
  let stack: Stack = { name: '', documents: [], left_out: [], exists: false }, unmount = false;
  const update = (): Doc => ({ documents: stack.documents, restart_stacks: true, start_stacks: true });
  const vms = (): string[] => stack.documents.filter(({ kind }) => kind === 'vm').map(({ name }) => String(name));
  return {
    *questions() {
      yield {
        name: 'compose', label: 'Compose file', type: 'lines', isExact: true,
        help: 'Each service becomes a container. If the stack needs configuration files beside this one, use kedge import.',
      };
      yield 'Stack';
      yield { name: 'stack', label: 'Stack name', example: 'shop', isHalf: true };
      yield {
        name: 'published', label: 'Address for published ports', example: '192.168.1.80', isOptional: true, isHalf: true,
        about: /^address$/, help: 'An unused address outside the DHCP range.',
      };
      if (!isUpdate) yield* projectQuestion('operator');
      yield { name: 'variables', label: 'Variables', type: 'lines', example: 'TAG=1.27', isOptional: true, isExact: true, help: 'As in .env.' };
    },
    async plan({ compose, variables, published, project, stack: name }) {
      if (isUpdate && !isChecked()) throw new Error(`Updating a stack requires cluster feature level ${STACK_JOBS_LEVEL}: upgrade all nodes, and wait until the rollback window has ended.`);
      stack = await call<Stack>('POST', path('compose'), { json: { file: compose, variables, name, address: published } });
      if (isUpdate && !stack.exists) throw new Error(`There is no stack named ${stack.name}.`);
      if (!stack.exists) stack.documents = stack.documents.map(document => ({ ...document, project }));
      if (!isChecked()) return dryRun(stack);
      // The review lists a volume that is no longer mounted, and confirming it is the consent.
      const plan = await rpc('resource.apply', { ...update(), unmount: true, dry_run: true });
      unmount = (plan.effects ?? []).some(({ effect }) => effect === 'detach');
      return plan;
    },
    review: ({ project, published }) => ({
      summary: [['Stack', stack.name], ['Project', stack.exists ? undefined : project], ['Containers', vms().join(', ')], ['Address', published]],
      definition: { documents: stack.documents.map(document => document.kind === 'secret' ? { ...document, value: '(kept)' } : document) },
      before: ['Pull the images on a node'],
      warnings: [...stack.exists && !isUpdate ? [`The stack ${stack.name} exists, and this file replaces its definition.`] : [], ...stack.left_out],
    }),
    async run(_answers, work) {
      const [name = ''] = vms();
      work.begin('Pulling the images');
      if (!isChecked()) await work.createAfterPull(stack);
      else work.result = await work.poll(() => call<Changes>('POST', path('rpc', 'resource.apply'), { json: { ...update(), unmount }, isUnrepeatable: true }));
      if (stack.exists) return { name, message: `Updated stack ${stack.name}`, page: href('stacks', stack.name) };
      return { name, message: `Created stack ${stack.name} with ${count(vms().length, 'container')}`, page: pageOf('vm', name) };
    },
  };
}

export function updateStack(): Wizard {
  const source = composeSource(true);
  return {
    ...source, title: 'Update stack', confirm: 'Update stack',
    *questions(answers) {
      yield 'File';
      yield* source.questions(answers);
    },
  };
}
