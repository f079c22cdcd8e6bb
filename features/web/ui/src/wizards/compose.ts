// SPDX-License-Identifier: Apache-2.0
// A stack of containers from a pasted Compose file, which the server converts.
import { call, path, rpc } from '../api';
import { count } from '../format';
import { pageOf } from '../route';
import { Doc } from '../types';
import { Source } from './machine';
import { projectQuestion } from './project';
import { dryRun } from './work';

interface Stack { name: string; documents: Doc[]; left_out: string[] }

export function composeSource(): Source {
  let stack: Stack = { name: '', documents: [], left_out: [] };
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
      yield* projectQuestion('operator');
      yield { name: 'variables', label: 'Variables', type: 'lines', example: 'TAG=1.27', isOptional: true, isExact: true, help: 'As in .env.' };
    },
    async plan({ compose, variables, published, project, stack: name }) {
      const { encrypts = false } = await rpc('vm.files', { name: 'none' });
      stack = await call<Stack>('POST', path('compose'), { json: { file: compose, variables, name, address: published, encrypts } });
      stack.documents = stack.documents.map(document => ({ ...document, project }));
      return dryRun(stack);
    },
    review: ({ project, published }) => ({
      summary: [['Stack', stack.name], ['Project', project], ['Containers', vms().join(', ')], ['Address', published]],
      definition: { documents: stack.documents.map(document => document.kind === 'secret' ? { ...document, value: '(kept)' } : document) },
      before: ['Pull the images on a node'], warnings: stack.left_out,
    }),
    async run(_answers, work) {
      const [name = ''] = vms();
      work.begin('Pulling the images');
      await work.createAfterPull(stack);
      return { name, message: `Created stack ${stack.name} with ${count(vms().length, 'container')}`, page: pageOf('vm', name) };
    },
  };
}
