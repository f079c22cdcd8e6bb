// SPDX-License-Identifier: Apache-2.0
// Finds the field that an error is about.
import { ApiError, fieldOf, messageOf } from './api';
import { fieldsOf, fullForm, isDoc, isEqual, valueAt } from './document';
import { capitalize } from './format';
import { Doc, Json, Schema } from './types';

/** With `isWarning`, the value is accepted. */
export interface Fault { path: string; text: string; isWarning?: boolean }

/** Without the prefixes that tell several documents apart. */
export function errorText(error: unknown): string {
  const message = messageOf(error), text = message.replace(/^document 1: ([\w-]+ '[^']*': )?/, '').replace(/^body:(\d+):\d+:/, 'line $1:');
  return text === message ? text : capitalize(text);
}

function leafPaths(value: Json, schema: Schema, path: string[]): string[] {
  if (schema.properties) {
    return isDoc(value) ? fieldsOf(schema).flatMap(([name, field]) => leafPaths(value[name], field, [...path, name])) : [];
  }
  return Array.isArray(value) ? value.flatMap((item, i) => leafPaths(item, fullForm(schema.items ?? {}), [...path, String(i)])) : [path.join('.')];
}

/** The paths at or below `field`. A dialog edits only a part of a document, so its paths lack the first steps. */
function pathsAt(field: string, all: string[]): string[] {
  const named = all.filter(path => `${path}.`.startsWith(`${field}.`) || field.startsWith(`${path}.`));
  return named.length > 0 || !field.includes('.') ? named : pathsAt(field.slice(field.indexOf('.') + 1), all);
}

/** The field that the error names. If it names a group, that is its only field that differs from `base`. */
export function locate(error: unknown, draft: Doc, base: Doc, schema: Schema): Fault | undefined {
  if (!(error instanceof ApiError) || ![400, 404, 409, 500].includes(error.status)) return undefined;
  const named = pathsAt(faultyField(error), leafPaths(draft, schema, []));
  const [only, other] = named.length > 1 ? named.filter(path => !isEqual(valueAt(draft, path), valueAt(base, path))) : named;
  return only && !other ? { path: only, text: errorText(error) } : undefined;
}

/** An object that already exists is at odds with the name. */
export function faultyField(error: unknown): string {
  return fieldOf(error) || (error instanceof ApiError && error.symbol === 'exists' ? 'name' : '');
}
