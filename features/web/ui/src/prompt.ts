// SPDX-License-Identifier: Apache-2.0
// A dialog that explains an operation and asks for its parameters.
import { invalid, rpc } from './api';
import { ask } from './dialog';
import { toDraft } from './document';
import { Child } from './dom';
import { Fault, locate } from './fault';
import { title } from './format';
import { formView } from './form';
import { runJob } from './jobs';
import { Objects } from './namesake';
import { Bulk, Request } from './preview';
import { invalidate } from './state';
import { Doc, JobMethod, MethodName, Schema } from './types';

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
  /** The dialog shows its dry run once the required fields are filled in. */
  request?(values: Doc): Request | undefined;
  /** Like `request`, for an operation on several objects, which needs `submit`. */
  bulk?(values: Doc): Omit<Bulk, 'values'>;
  /** Names the job that `request` starts, for the messages about it. */
  job?: string | ((values: Doc) => string);
  /** What the user must type into the field `confirmation`, if `fields` has that. */
  confirmation?: string;
  /** Gets the fields that are shown and not blank, with their defaults. The default sends `request`. */
  submit?(values: Doc): Promise<unknown>;
}

/** For the field `confirmation`. */
export function confirmationField(name: string): Schema {
  return { description: `type ${name} to confirm` };
}

export function checkConfirmation(name: string, values: Doc): void {
  if (values.confirmation !== name) throw invalid('confirmation', `Type ${name} to confirm.`);
}

async function sendRequest({ request, job }: Operation, values: Doc): Promise<void> {
  const [method, parameters] = request?.(values) ?? [];
  if (!job) return rpc(method as MethodName, parameters).then(invalidate);
  return runJob(typeof job === 'string' ? job : job(values), method as JobMethod, parameters ?? {});
}

export function askFor(operation: Operation): void {
  const { required = [], initial = {} } = operation, draft = toDraft(initial) as Doc;
  let fault: Fault | undefined;
  const shown = (): [string, Schema][] =>
    Object.entries(operation.fields?.(draft) ?? {}).filter((entry): entry is [string, Schema] => !!entry[1]);
  const values = (): Doc => Object.fromEntries(
    shown().map(([name, field]) => [name, draft[name] === '' ? undefined : draft[name] ?? field.default]));
  const schema = (): Schema => ({ required, properties: Object.fromEntries(shown()) });
  const findMissing = (): [string, Schema] | undefined => shown().find(([name]) => required.includes(name) && values()[name] === undefined);
  ask({
    ...operation,
    request: () => findMissing() ? undefined : operation.bulk ? { ...operation.bulk(values()), values: values() } : operation.request?.(values()),
    body: () => [
      operation.text(values()),
      shown().length > 0 && formView(draft, schema(), { isNew: true, fault }),
      operation.outcome?.(values()),
    ],
    mark: error => !!(fault = locate(error, draft, initial, schema())),
    submit: async () => {
      fault = undefined;
      const missing = findMissing();
      if (missing) throw invalid(missing[0], `${missing[1].title ?? title(missing[0])} is required.`);
      if (operation.confirmation && 'confirmation' in values()) checkConfirmation(operation.confirmation, values());
      return operation.submit ? operation.submit(values()) : sendRequest(operation, values());
    },
  });
}
