// SPDX-License-Identifier: Apache-2.0
// The questions of a wizard: their description, validation and controls.
import { Child, h, Props, VNode } from '../dom';
import { words } from '../format';
import { namesOf } from '../query';

/** By field name. A field that is blank, unchecked or not asked is undefined. */
export type Answers = Record<string, string | undefined>;
export type Option = [value: string, label: string, detail?: string];

export interface Field {
  name: string;
  label: string;
  /** The default is a line of text, or a list if there are options. `checks` has one chosen option per line. */
  type?: 'password' | 'number' | 'time' | 'size' | 'lines' | 'check' | 'checks' | 'cards' | 'file';
  options?: Option[];
  /** Applies until the user edits the field, so it can follow other answers. */
  initial?: string;
  suggestions?: string[];
  example?: string;
  help?: Child;
  /** A button next to the control. */
  action?: Child;
  autocomplete?: string;
  isOptional?: boolean;
  /** Keeps the white space around the answer. */
  isExact?: boolean;
  isHalf?: boolean;
  /** Folded under "More options". */
  isAdvanced?: boolean;
  /** Returns what is wrong with an answer that is not blank. */
  check?(value: string): string | false | undefined;
  /** Matches the `field` of the server's errors that concern this one. */
  about?: RegExp;
  /** It names an outside server that the wizard tries. A failure returns to its step. */
  isRemote?: boolean;
  /** Removes credentials from the answer, for the review. Passwords need none. */
  mask?(value: string): string;
  onfile?(file: File, all: File[]): Promise<void>;
  takesSeveral?: boolean;
}

export const YES = 'yes';
const UNITS = ['MiB', 'GiB', 'TiB'];

export function optionsOf(names: string[]): Option[] {
  return names.map(name => [name, name]);
}

export function linesOf(text: string | undefined): string[] | undefined {
  return text?.split('\n').map(line => line.trim()).filter(Boolean);
}

export function sizeInBytes(size: string): number {
  return Number(size.slice(0, -3)) * 1024 ** (2 + UNITS.indexOf(size.slice(-3)));
}

export function freeName(kind: string, wanted: string): string {
  const taken = namesOf(kind), stem = wanted.slice(0, 60);
  let name = stem;
  for (let i = 2; taken.includes(name); i++) name = `${stem}-${i}`;
  return name;
}

/** The name of a new object. */
export function nameField(kind: string, rest: Partial<Field> = {}): Field {
  const taken = namesOf(kind);
  return {
    name: 'name', label: 'Name', about: /^name$/, ...rest,
    check: name => {
      if (!/^[A-Za-z0-9][\w.-]{0,62}$/.test(name)) return 'Use at most 63 letters, digits, ".", "_" and "-", and begin with a letter or digit.';
      return taken.includes(name) ? `The ${words(kind)} ${name} already exists. Choose another name.` : rest.check?.(name);
    },
  };
}

export function checkUrl(url: string): string | false {
  return !/^https?:\/\/[^\s/@]+(\/\S*)?$/.test(url) && 'Enter an address that begins with https:// or http://, without a login.';
}

export function problemOf({ type, label, options, isOptional, check }: Field, value: string | undefined): string | false | undefined {
  if (value === undefined) return !isOptional && type !== 'check' && (options ? 'Select an option.' : `${label} is required.`);
  if (type === 'number' && !/^[1-9]\d*$/.test(value)) return 'Enter a whole number above 0.';
  if (type === 'size' && !/^[1-9]\d*.iB$/.test(value)) return 'Enter a whole number above 0. For a fraction, use a smaller unit.';
  return check?.(value);
}

interface Control { field: Field; value: string; props: Props; set(value: string): void }

function select(options: Option[], value: string, props: Props, set: Control['set']): VNode {
  return h('select', { ...props, value, onchange: event => set(event.target.value) },
    !options.some(option => option[0] === value) && h('option', { value }, 'Select…'),
    options.map(([key, label]) => h('option', { key, value: key }, label)));
}

function sizeInput({ field, value, props, set }: Control): Child {
  const amount = value.slice(0, -3), unit = value.slice(-3);
  return [
    h('input', { ...props, inputmode: 'numeric', value: amount, oninput: event => set(event.target.value + unit) }),
    select(optionsOf(UNITS), unit, { name: `${field.name}-unit`, 'aria-label': `Unit of ${field.label}` }, next => set(amount + next)),
  ];
}

/** A file input cannot be given its file back when its step is shown again, so the name is drawn separately. */
function fileInput({ field, value, props, set }: Control): VNode {
  const onchange: Props['onchange'] = async ({ target }) => {
    const files = [...target.files ?? []], [file] = files;
    if (!file) return;
    await field.onfile?.(file, files);
    set(files.map(({ name }) => name).join(', '));
  };
  return h('div.wizard-file', {}, value ? h('b', {}, value) : 'Choose a file, or drop it here', h('input', { ...props, type: 'file', multiple: field.takesSeveral, onchange }));
}

function choices({ field, value, props, set }: Control): Child {
  const isMultiple = field.type === 'checks', chosen = linesOf(value) ?? [];
  const toggled = (key: string): string => (chosen.includes(key) ? chosen.filter(other => other !== key) : [...chosen, key]).join('\n');
  return h(`div.wizard-${field.type}`, {}, field.options?.map(([key, label, detail]) => h('label', { key },
    h('input', {
      ...props, id: undefined, type: isMultiple ? 'checkbox' : 'radio', value: key, checked: chosen.includes(key),
      onchange: () => set(isMultiple ? toggled(key) : key),
    }),
    h('span', {}, label), detail && h('small', {}, detail))));
}

function input(control: Control): Child {
  const { field: { type, options, suggestions, example }, value, props, set } = control;
  if (options) return select(options, value, props, set);
  if (type === 'size') return sizeInput(control);
  if (type === 'file') return fileInput(control);
  const text: Props = { ...props, value, placeholder: example, spellcheck: 'false', autocapitalize: 'off', oninput: event => set(event.target.value) };
  if (suggestions) return [h('input', { ...text, list: `${props.id}-list` }), h('datalist', { id: `${props.id}-list` }, suggestions.map(item => h('option', {}, item)))];
  return type === 'lines' ? h('textarea', { ...text, rows: 3 }) : h('input', { ...text, ...type === 'number' ? { inputmode: 'numeric' } : { type } });
}

export function fieldView(id: string, field: Field, value: string, error: string | undefined, set: Control['set']): VNode {
  const { name, type, label } = field, key = name;
  const props: Props = { id, name, 'aria-invalid': !!error && 'true', 'aria-describedby': `${id}-help` };
  const help = h('div', { id: `${id}-help` }, error && h('div.wizard-error', { role: 'alert' }, error), field.help && h('div.help', {}, field.help));
  if (type === 'cards' || type === 'checks') return h('fieldset', { key }, h('legend', {}, label), choices({ field, value, props, set }), help);
  if (type === 'check') {
    return h('div.wizard-check', { key }, h('input', { ...props, type: 'checkbox', checked: !!value, onchange: () => set(value ? '' : YES) }),
      h('label', { for: id }, label), help);
  }
  props.autocomplete = field.autocomplete ?? (type === 'password' ? 'new-password' : 'off');
  return h('div.field', { key, class: field.isHalf && 'half' },
    h('label', { for: id }, label, field.isOptional && h('span.soft', {}, ' (optional)')),
    h('div.wizard-control', {}, input({ field, value, props, set }), field.action), help);
}
