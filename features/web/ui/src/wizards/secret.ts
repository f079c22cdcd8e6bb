// SPDX-License-Identifier: Apache-2.0
// Creates a secret, on its own or for an object that refers to it.
import { namesOf } from '../query';
import { Doc } from '../types';
import { Answers, Field, freeName, nameField } from './fields';
import { projectQuestion } from './project';
import { Wizard } from './wizard';

/** For a wizard that calls secretFor(): the names that are taken must be known by then. */
export function credentialField(field: Field): Field {
  namesOf('secret');
  return { type: 'password', isHalf: true, ...field };
}

/** The document for a credential that was typed into another wizard. */
export function secretFor(name: string, value: string | undefined): Doc | undefined {
  return value ? { kind: 'secret', name: freeName('secret', name), value } : undefined;
}

export function newSecret(typed: Answers): Wizard {
  return {
    title: 'Create secret', confirm: 'Create secret',
    *questions() {
      yield 'Secret';
      yield nameField('secret');
      yield* projectQuestion('admin');
      yield { name: 'value', label: 'Value', type: typed.multiline ? 'lines' : 'password', help: 'It cannot be displayed again.',
        about: /^value$/ };
      yield { name: 'multiline', label: 'The value has several lines, such as a private key', type: 'check' };
    },
    async run({ name, project }, work) {
      await work.create({ documents: [{ kind: 'secret', name, project, value: typed.value }] }); // with its final line break
      return { name, message: `Created secret ${name}` };
    },
  };
}
