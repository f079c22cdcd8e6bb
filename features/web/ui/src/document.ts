// SPDX-License-Identifier: Apache-2.0
// Resource documents while they are edited: conversion from and to the API's form, comparison, and YAML output.
import { exactBytes } from './format';
import { Doc, Json, Kind, Schema } from './types';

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

export function mapValues(doc: Doc, convert: (value: Json, key: string) => Json): Doc {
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

/** Fields of a container in which an empty text is a value. */
const MAY_BE_EMPTY = ['entrypoint', 'argument', 'variable'];

export function isEmptyValue(name: string, value: Json): boolean {
  return value === '' && MAY_BE_EMPTY.includes(name);
}

/** Drops blank fields. Empty lists and computed groups stay, because omitting them can mean "unchanged". */
export function fromDraft(value: Json, schema: Schema = {}): Json {
  const full = fullForm(schema);
  if (Array.isArray(value)) return value.map(item => fromDraft(item, full.items)).filter(item => item !== undefined);
  if (!isDoc(value)) return value === '' ? undefined : value;
  const doc = full.properties ? mapValues(value, (item, key) => isEmptyValue(key, item) ? item : fromDraft(item, full.properties?.[key])) : value;
  return Object.keys(doc).length > 0 || full['x-kedge-computed'] ? doc : undefined;
}

/** The same for equal values, whatever the order of their keys. */
export function fingerprint(value: Json): string {
  return JSON.stringify(value, (_, item: Json) => isDoc(item) ? Object.fromEntries(Object.keys(item).sort().map(key => [key, item[key]])) : item);
}

export function isEqual(a: Json, b: Json): boolean {
  return fingerprint(a) === fingerprint(b);
}

/** `path` is such as "disks.0.size". */
export function valueAt(value: Json, path: string): Json {
  return path.split('.').reduce((parent, key) => (parent as Doc | undefined)?.[key], value);
}

export function itemsOf(doc: Json, path: string): Doc[] {
  return (valueAt(doc, path) ?? []) as Doc[];
}

/** The only name that an object of this kind can have, if there is such a rule. */
export function singletonName({ schema }: Kind): string | undefined {
  return /^always ([\w-]+)/.exec(schema.properties?.name?.description ?? '')?.[1];
}

function scalar(value: Json): string {
  const isPlain = typeof value === 'string' && /^([a-z/]|\d+[KMGT]iB$)[\w./-]*$/i.test(value) &&
    !/^(true|false|null|yes|no|on|off)$/i.test(value);
  // JSON is valid YAML, except for these characters.
  return isPlain ? value : JSON.stringify(value ?? null).replace(/[\x7f-\x9f\u2028\u2029]/g, c => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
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
