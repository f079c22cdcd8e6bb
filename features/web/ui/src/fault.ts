// SPDX-License-Identifier: Apache-2.0
// Finds the field that an error is about.
import { ApiError, fieldOf, messageOf } from './api';
import { fieldsOf, fullForm, isDoc, isEqual, valueAt } from './document';
import { capitalize, words } from './format';
import { Doc, Json, Schema } from './types';

export interface Fault { path: string; text: string }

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

/**
 * Where the error has no field, as for the parameters of a method, or only a whole group, the words of its message choose among
 * the fields that differ from `base` or are missing. Undefined if several fit equally well.
 */
export function locate(error: unknown, draft: Doc, base: Doc, schema: Schema): Fault | undefined {
  if (error instanceof ApiError && ![400, 404, 409, 500].includes(error.status)) return undefined;
  const text = errorText(error), all = leafPaths(draft, schema, []), named = pathsAt(fieldOf(error), all);
  const isEdited = (path: string): boolean => !isEqual(valueAt(draft, path), valueAt(base, path));
  const [only, other] = named.length > 1 ? named.filter(isEdited) : named;
  if (only && !other) return { path: only, text };
  const message = ` ${words(text).toLowerCase().replace(/\W+/g, ' ')} `;
  const position = (phrase: string): number => message.indexOf(` ${words(phrase).toLowerCase().replace(/\W+/g, ' ')} `);
  const score = (path: string): number => {
    const names = path.split('.').filter(name => !/^\d+$/.test(name)), name = names.pop() ?? '';
    const at = Math.max(position(name), position(name.replace(/s$/, '')));
    const isDemanded = !valueAt(draft, path) && [`key ${name}`, `requires a ${name}`, `${name} is required`].some(phrase => position(phrase) >= 0);
    if (at < 0 || !(isEdited(path) || isDemanded)) return 0;
    return 2 * Number(isDemanded) + names.filter(parent => position(parent) >= 0 || position(parent.slice(0, -1)) >= 0).length + 1 / (2 + at);
  };
  const [best, next] = (named.length > 0 ? named : all).map(path => ({ path, score: score(path) })).sort((a, b) => b.score - a.score);
  return best && best.score > (next?.score ?? 0) ? { path: best.path, text } : undefined;
}
