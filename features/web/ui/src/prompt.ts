// SPDX-License-Identifier: Apache-2.0
// A dialog that explains an operation and asks for its parameters.
import { ask } from './dialog';
import { toDraft } from './document';
import { Child } from './dom';
import { Fault, locate } from './fault';
import { title } from './format';
import { formView } from './form';
import { Objects } from './namesake';
import { Doc, Schema } from './types';

export type Fields = Record<string, Schema | false>;

export interface Operation {
  title: string;
  about?: Objects;
  confirm: string | (() => string);
  isDestructive?: boolean;
  text(values: Doc): Child;
  /** Called for each redraw, so choices can arrive later or depend on other values. False omits a field. */
  fields?(values: Doc): Fields;
  /** Shown below the fields. */
  outcome?(values: Doc): Child;
  required?: string[];
  initial?: Doc;
  /** Gets the fields that are shown and not blank, with their defaults. */
  submit(values: Doc): Promise<unknown>;
}

/** For the field `confirmation`. */
export function confirmationField(name: string): Schema {
  return { description: `type ${name} to confirm` };
}

export function checkConfirmation(name: string, values: Doc): void {
  if (values.confirmation !== name) throw new Error(`Type ${name} to confirm.`);
}

export function askFor(operation: Operation): void {
  const { required = [], initial = {} } = operation, draft = toDraft(initial) as Doc;
  let fault: Fault | undefined;
  const shown = (): [string, Schema][] =>
    Object.entries(operation.fields?.(draft) ?? {}).filter((entry): entry is [string, Schema] => !!entry[1]);
  const values = (): Doc => Object.fromEntries(
    shown().map(([name, field]) => [name, draft[name] === '' ? undefined : draft[name] ?? field.default]));
  const schema = (): Schema => ({ required, properties: Object.fromEntries(shown()) });
  ask({
    ...operation,
    body: () => [
      operation.text(values()),
      shown().length > 0 && formView(draft, schema(), { isNew: true, fault }),
      operation.outcome?.(values()),
    ],
    mark: error => !!(fault = locate(error, draft, initial, schema())),
    submit: async () => {
      fault = undefined;
      const missing = shown().find(([name]) => required.includes(name) && values()[name] === undefined);
      if (missing) throw new Error(`${title(missing[0])} is required.`);
      return operation.submit(values());
    },
  });
}
