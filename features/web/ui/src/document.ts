// SPDX-License-Identifier: Apache-2.0
// Resource documents while they are edited: conversion from and to the API's form, merging, and YAML output.
import { exactBytes } from './format';
import { Doc, Json, Schema } from './types';

/** Stands for a stored value that the server does not return. */
export const KEPT = '(kept)';

export function isDoc(value: Json): value is Doc {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Where the schema allows a shorthand, the API returns the full form: a list, or an object as its item. */
export function fullForm(schema: Schema): Schema {
  const full = schema.anyOf?.find(option => option.type === 'array') ?? schema.anyOf?.[0];
  return { ...schema, ...full };
}

export function fieldsOf(schema: Schema): [string, Schema][] {
  return Object.entries(schema.properties ?? {}).filter(([, field]) => !field.const)
    .map(([name, field]) => [name, fullForm(field)]);
}

export function isSize(schema: Schema): boolean {
  return !!schema.pattern?.includes('KMGT');
}

function mapValues(doc: Doc, convert: (value: Json, key: string) => Json): Doc {
  return Object.fromEntries(Object.entries(doc).map(([key, value]) => [key, convert(value, key)])
    .filter(([, value]) => value !== undefined)) as Doc;
}

/** A deep copy in which sizes have units. */
export function toDraft(value: Json, schema: Schema = {}): Json {
  const full = fullForm(schema);
  if (Array.isArray(value)) return value.map(item => toDraft(item, full.items));
  if (isDoc(value)) return mapValues(value, (item, key) => toDraft(item, full.properties?.[key]));
  return typeof value === 'number' && isSize(full) ? exactBytes(value) : value;
}

/** Drops blank fields. Empty lists and computed groups stay, because omitting them can mean "unchanged". */
export function fromDraft(value: Json, schema: Schema = {}): Json {
  const full = fullForm(schema);
  if (Array.isArray(value)) return value.map(item => fromDraft(item, full.items)).filter(item => item !== undefined);
  if (!isDoc(value)) return value === '' ? undefined : value;
  const doc = full.properties ? mapValues(value, (item, key) => fromDraft(item, full.properties?.[key])) : value;
  return Object.keys(doc).length > 0 || full['x-kedge-computed'] ? doc : undefined;
}

export function isEqual(a: Json, b: Json): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

/** Applies the edits from `base` to `mine` on top of `theirs`. Where both changed a value or a list, `mine` wins. */
export function merge(base: Json, mine: Json, theirs: Json): Json {
  if (isEqual(base, mine)) return theirs;
  if (!isDoc(mine) || !isDoc(theirs)) return mine;
  const common = isDoc(base) ? base : {};
  return mapValues({ ...theirs, ...mine }, (_, key) => merge(common[key], mine[key], theirs[key]));
}

function scalar(value: Json): string {
  const isPlain = typeof value === 'string' && /^([a-z/]|\d+[KMGT]iB$)[\w./-]*$/i.test(value) &&
    !/^(true|false|null|yes|no|on|off)$/i.test(value);
  return isPlain ? value : JSON.stringify(value); // JSON is valid YAML
}

function yamlLines(value: Json): string[] {
  if (Array.isArray(value) && value.length > 0) {
    return value.flatMap(item => yamlLines(item).map((line, i) => (i ? '  ' : '- ') + line));
  }
  if (!isDoc(value) || Object.keys(value).length === 0) return [scalar(value)];
  return Object.entries(value).flatMap(([key, item]) => {
    const isBlock = typeof item === 'object' && Object.keys(item ?? {}).length > 0;
    return isBlock ? [`${scalar(key)}:`, ...yamlLines(item).map(line => '  ' + line)] : [`${scalar(key)}: ${scalar(item)}`];
  });
}

export function toYaml(value: Json): string {
  return yamlLines(value).join('\n') + '\n';
}
