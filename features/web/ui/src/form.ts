// SPDX-License-Identifier: Apache-2.0
// Forms generated from a JSON Schema. They edit a draft in place; the server validates it.
import { forSite } from './api';
import { Context, isRelevant } from './applies';
import { fieldsOf, fromDraft, fullForm, isDoc, isEmptyValue, KEPT } from './document';
import { Child, h, Props, VNode } from './dom';
import { Fault } from './fault';
import { capitalize, moment, title, words } from './format';
import { imagesFor } from './images';
import { namesOf } from './query';
import { Doc, Json, Schema } from './types';
import { button, icon } from './widgets';
import { canOpen, openTask } from './wizards';

export interface Form {
  /** Immutable fields are read-only, except in list items that the user added. */
  isNew: boolean;
  /** Replaces the control of a field, by its path in the document or in its template. */
  custom?: Record<string, (slot: Slot) => Child>;
  /** The kind whose objects a field offers, by its name, where the schema also allows other names. */
  refersTo?: Record<string, string>;
  fault?: Fault;
}

/** One value of a draft. */
export interface Slot {
  name: string;
  /** Unique in the form, such as "disks.0.size". */
  path: string;
  schema: Schema;
  isRequired: boolean;
  value: Json;
  set(value: Json): void;
  /** The whole draft. */
  context?: Context;
  /** The form's error, which may be about another slot. */
  fault?: Fault;
}

export const VM_MAIN_FIELDS = ['description', 'vcpus', 'memory', 'disks', 'cdrom', 'networks', 'login', 'labels'];

const addedItems = new WeakSet<Doc>();
/** The fields of a mapping that the user has edited. */
const typedFields = new WeakMap<Doc, Set<string>>();
/** Rows of a mapping while it is edited: their keys may be blank or equal. */
const mappingRows = new WeakMap<Doc, [string, string][]>();

function attributes(slot: Slot, form: Form): Props {
  return {
    id: `field-${slot.path}`, name: slot.path, 'aria-describedby': `help-${slot.path}`, 'aria-invalid': slot.fault?.path === slot.path && !slot.fault.isWarning && 'true',
    'aria-required': slot.isRequired && 'true', disabled: !form.isNew && slot.schema['x-kedge-immutable'],
  };
}

function select(slot: Slot, props: Props, options: [string, Json][]): VNode {
  const { value, schema } = slot;
  const chosen = value ?? (schema['x-kedge-computed'] ? undefined : schema.default);
  const all = [...options];
  if (chosen !== undefined && chosen !== '' && !all.some(option => option[1] === chosen)) all.push([String(chosen), chosen]);
  if (schema.default === undefined || schema['x-kedge-computed']) {
    all.unshift([slot.isRequired ? 'Choose…' : schema['x-kedge-computed'] ? 'Automatic' : 'None', undefined]);
  }
  return h('select', {
    ...props, value: String(chosen ?? ''), onchange: event => slot.set(all.find(o => String(o[1] ?? '') === event.target.value)?.[1]),
  }, all.map(([text, option]) => h('option', { key: String(option), value: String(option ?? '') }, text)));
}

function placeholder({ name, schema, value }: Slot): string {
  if (isEmptyValue(name, value)) return 'empty';
  if (value === KEPT) return 'unchanged';
  if (schema['x-kedge-computed']) return 'automatic';
  if (schema.default !== undefined) return String(schema.default);
  return schema['x-kedge-example'] && !schema.writeOnly ? `e.g. ${schema['x-kedge-example']}` : '';
}

function textControl(slot: Slot, props: Props, form: Form): VNode {
  const { schema } = slot;
  const text = slot.value === KEPT && schema.writeOnly ? '' : String(slot.value ?? '');
  const isNumber = schema.type === 'integer';
  const common: Props = {
    ...props, value: text, placeholder: placeholder(slot), spellcheck: 'false', autocapitalize: 'off',
    autocomplete: schema.writeOnly ? 'new-password' : 'off',
    oninput: ({ target: { value } }) => {
      if (value === '' && schema.writeOnly && !form.isNew) slot.set(KEPT);
      else if (isEmptyValue(slot.name, value) && slot.name !== 'argument') slot.set(undefined);
      else slot.set(isNumber && /^(0|[1-9]\d{0,14})$/.test(value) ? Number(value) : value);
    },
  };
  if (schema['x-kedge-multiline'] || /[\r\n]/.test(text)) return h('textarea', { ...common, rows: 4 });
  return h('input', { ...common, type: schema.writeOnly ? 'password' : 'text', inputmode: isNumber && 'numeric' });
}

function secretControl(slot: Slot, choice: VNode): VNode {
  const create = async (): Promise<void> => {
    const name = await openTask('new-secret');
    if (name) slot.set(name);
  };
  return h('div.joined', {}, choice, canOpen('new-secret') && button('New…', create, { 'aria-label': `New secret for ${words(slot.name)}` }));
}

function choicesOf(kind: string, { path }: Slot): string[] {
  return kind === 'image' ? imagesFor(path.includes('cdrom')).map(image => image.name) : namesOf(kind);
}

function control(slot: Slot, form: Form, extra: Props = {}): VNode {
  const { schema } = slot;
  const props = { ...attributes(slot, form), ...extra };
  const target = schema['x-kedge-refers-to'] ?? form.refersTo?.[slot.name] ?? (slot.name === 'network' ? slot.name : ''); // NICs lack the annotation
  const choices = schema.enum ?? (target ? choicesOf(target, slot) : undefined);
  const choice = choices && select(slot, props, choices.map(name => [schema.format === 'date-time' ? moment(name) : name, name]));
  if (choice) return target === 'secret' ? secretControl(slot, choice) : choice;
  if (schema.type !== 'boolean') return textControl(slot, props, form);
  if (schema['x-kedge-computed']) return select(slot, props, [['Yes', true], ['No', false]]);
  return h('input', {
    ...props, type: 'checkbox', checked: !!(slot.value ?? schema.default), onchange: event => slot.set(event.target.checked),
  });
}

/** The schema describes files and commands. In a form, a stored value is visible, and a blank field is one that a file omits. */
function formWording(description: string): string {
  return description.replace(/[;.] if omitted, an existing [^;]*|,? and an existing [\w ]+ keeps[^;]*|: kedge \S+ ls --label \S+|; \[\] means none|^write-only; /gi, '')
    .replace('[] means', 'if empty,').replace('(kept) leaves', 'a blank field leaves').replace(/\bomitted\b/g, 'blank').replace('omit it', 'leave it blank');
}

function help(slot: Slot): VNode {
  return h('p.help', { id: `help-${slot.path}` }, capitalize(forSite(formWording(slot.schema.description ?? ''))));
}

function revealField(message: HTMLElement): void {
  for (let fold = message.closest('details'); fold; fold = fold.parentElement?.closest('details') ?? null) fold.open = true;
  message.parentElement?.querySelector<HTMLElement>('input, select, textarea')?.focus({ preventScroll: true });
  message.scrollIntoView({ block: 'center' });
}

function faultView({ fault, path }: Slot): Child {
  return fault?.path === path && h('p.help.fault', { key: fault.text, role: 'alert', mount: revealField }, fault.text);
}

function labelOf({ schema, name }: Slot): string {
  return schema.title ?? title(name);
}

function requiredMark({ isRequired }: Slot): Child {
  return isRequired && h('span.required', { 'aria-hidden': 'true' }, ' *');
}

export function labelled(slot: Slot, input: VNode): VNode {
  const { type } = input.props;
  return h('div.field', { class: type === 'checkbox' ? 'check' : input.selector === 'textarea' && 'full' },
    h('label', { for: `field-${slot.path}` }, labelOf(slot), requiredMark(slot)),
    input, faultView(slot), help(slot));
}

function removeButton(what: string, remove: () => void): VNode {
  return button(icon('close'), remove, { class: 'plain', 'aria-label': `Remove ${what}`, title: 'Remove' });
}

function fieldset(slot: Slot, rows: Child[], limit: number | undefined, add: () => void): VNode {
  const noun = words(slot.name);
  return h('fieldset.full', { name: slot.path }, h('legend', {}, labelOf(slot), requiredMark(slot)), help(slot), rows, faultView(slot),
    rows.length < (limit ?? Infinity) && button('Add', add, { class: 'small', 'aria-label': `Add to ${noun}` }));
}

export function mapping(slot: Slot): VNode {
  const doc = isDoc(slot.value) ? slot.value : {};
  const rows = mappingRows.get(doc) ?? Object.entries(doc).map(([key, value]): [string, string] => [key, String(value)]);
  const store = (next: [string, string][]): void => {
    const value = Object.fromEntries(next.filter(([key, text]) => key || text));
    mappingRows.set(value, next);
    slot.set(value);
  };
  const input = (row: [string, string], i: number, part: 0 | 1): VNode => h('input', {
    name: `${slot.path}.${i}.${part ? 'value' : 'key'}`, value: row[part], placeholder: part ? 'value' : 'key',
    'aria-label': `${title(slot.name)} ${i + 1} ${part ? 'value' : 'key'}`, autocapitalize: 'off', autocomplete: 'off',
    oninput: event => {
      row[part] = event.target.value;
      store(rows);
    },
  });
  return fieldset(slot, rows.map((row, i) => h('div.row', {}, input(row, i, 0), input(row, i, 1),
    removeButton(row[0], () => store(rows.filter(other => other !== row))))),
  slot.schema.maxProperties, () => store([...rows, ['', '']]));
}

/** The values that a new value of the field `name` makes obsolete: a NIC's stored addresses belong to its network, and a VM's size is a preset. */
function obsoletedBy(name: string, { properties = {} }: Schema, typed: Set<string>): Doc {
  if (name === 'network' && properties.mac) {
    return Object.fromEntries(['address', 'prefix', 'gateway', 'dns', 'search'].filter(other => !typed.has(other)).map(other => [other, undefined]));
  }
  if (['vcpus', 'memory'].includes(name) && properties.size) return { size: undefined };
  return name === 'size' && properties.vcpus ? { vcpus: undefined, memory: undefined } : {};
}

function slotsOf(parent: Slot): Slot[] {
  const doc = isDoc(parent.value) ? parent.value : {}, { context, fault } = parent;
  return fieldsOf(parent.schema).map(([name, schema]): Slot => ({
    name, schema, path: parent.path ? `${parent.path}.${name}` : name, value: doc[name], fault, context,
    isRequired: !!parent.schema.required?.includes(name),
    set: value => {
      const typed = typedFields.get(doc) ?? new Set();
      typedFields.set(doc, typed.add(name));
      parent.set(Object.assign(doc, obsoletedBy(name, parent.schema, typed), { [name]: value }));
    },
  })).filter(({ path, schema }) => !context || `${fault?.path}.`.startsWith(`${path}.`) || isRelevant(context, path, schema, doc));
}

/** Shows the fields that `isMain` selects, and the others on request. */
function split(slots: Slot[], form: Form, summary: string, isMain: (slot: Slot, i: number) => boolean): Child {
  const rest = slots.filter((slot, i) => !isMain(slot, i));
  return [
    h('div.fields', {}, slots.filter(isMain).map(slot => keyed(slot, form))),
    rest.length > 0 && h('details.more', {}, h('summary', {}, summary), h('div.fields', {}, rest.map(slot => keyed(slot, form)))),
  ];
}

function listItem(slot: Slot, form: Form, remove: VNode): VNode {
  const slots = slotsOf(slot);
  const label = { 'aria-label': `${title(slot.name)} ${slot.path.split('.').pop()}`, 'aria-describedby': undefined };
  if (fieldsOf(slot.schema).length <= 1) return h('div', {}, h('div.row', {}, control(slots[0] ?? slot, form, label), remove), faultView(slots[0] ?? slot));
  const inner = isDoc(slot.value) && addedItems.has(slot.value) ? { ...form, isNew: true } : form;
  const isMain = ({ isRequired, name }: Slot): boolean =>
    slots.length <= 4 || isRequired || ['size', 'replicas', 'image', 'encrypted', 'address'].includes(name);
  return h('div.item', {}, h('div', {}, split(slots, inner, 'More', isMain)), remove);
}

function list(slot: Slot, form: Form): VNode {
  const items = Array.isArray(slot.value) ? slot.value : [];
  const schema = { 'x-kedge-refers-to': slot.schema['x-kedge-refers-to'], ...fullForm(slot.schema.items ?? {}) };
  const rows = items.map((value, i) => listItem({
    name: slot.name, path: `${slot.path}.${i}`, schema, isRequired: true, value, fault: slot.fault, context: slot.context,
    set: next => slot.set(items.map((item, at) => at === i ? next : item)),
  }, form, removeButton(`item ${i + 1} of ${words(slot.name)}`, () => slot.set(items.filter((_, at) => at !== i)))));
  return fieldset(slot, rows, slot.schema.maxItems, () => {
    const item = schema.properties && {};
    if (item) addedItems.add(item);
    slot.set([...items, item]);
  });
}

function group(slot: Slot, form: Form): VNode {
  const isSet = Object.keys(fromDraft(slot.value, slot.schema) ?? {}).length > 0;
  return h('details.group.full', { mount: element => element.toggleAttribute('open', isSet) },
    h('summary', {}, labelOf(slot), help(slot)),
    slot.path === 'template' // it describes VMs that do not exist yet
      ? split(slotsOf(slot), { ...form, isNew: true }, 'Advanced settings', ({ name }) => VM_MAIN_FIELDS.includes(name))
      : h('div.fields', {}, slotsOf(slot).map(inner => keyed(inner, form))),
    isSet && button(`Clear ${words(slot.name)}`, () => slot.set({}), { class: 'small' }));
}

function field(slot: Slot, form: Form): Child {
  const custom = form.custom?.[slot.path.replace(/^template\./, '')];
  if (custom) return custom(slot);
  if (slot.schema.type === 'array') return list(slot, form);
  if (slot.schema.type === 'object') return slot.schema.properties ? group(slot, form) : mapping(slot);
  return labelled(slot, control(slot, form));
}

/** Fields come and go while the user types in another one, which must keep the focus. */
function keyed(slot: Slot, form: Form): Child {
  const view = field(slot, form);
  return view instanceof VNode ? new VNode(view.selector, { ...view.props, key: slot.name }, view.children) : view;
}

/** `main` lists the fields to show first; the others are then folded. */
export function formView(draft: Doc, schema: Schema, form: Form, main?: string[]): Child {
  const slots = slotsOf({ name: '', path: '', schema, isRequired: true, value: draft, set: () => {}, fault: form.fault, context: { schema, root: draft } });
  if (main) slots.sort((a, b) => main.indexOf(a.name) - main.indexOf(b.name));
  return split(slots, form, 'Advanced settings', slot => !main || main.includes(slot.name));
}
