// SPDX-License-Identifier: Apache-2.0
// Lists, details and editors for any resource kind, derived from the schema.
import { actionButtons, canWrite, createButton, deleteButton } from '../actions';
import { call, path, send } from '../api';
import { Context, isRelevant } from '../applies';
import { toast } from '../dialog';
import { fieldsOf, fullForm, isDoc, KEPT, mapValues, singletonName, toDraft } from '../document';
import { Child, h } from '../dom';
import { Editor, Review, yamlInput } from '../editor';
import { capitalize, count, title, withLocalTimes, words } from '../format';
import { alertsAbout } from '../health';
import { query, resource, resources } from '../query';
import { resourceState, resourceStateView } from '../resource-state';
import { href, listOf, Page, pageOf } from '../route';
import { state } from '../state';
import { Column, projectColumns, table } from '../table';
import { Doc, Json, Kind, Labels, Resource, Schema } from '../types';
import { badge, card, copyButton, empty, facts, heading, joined, labels, link, loaded, note, soft, tabs } from '../widgets';
import { eventsAbout } from './events';

const STATUS_COLUMNS: Record<string, string[]> = {
  'identity-provider': ['type'], 'vm-set': ['desired', 'ready', 'updated'], 'load-balancer': ['node', 'up', 'down'], vpn: ['node', 'up', 'down'],
  user: ['totp', 'last_login'], 'directory-user': ['user', 'last_login'],
};

/** A list in the status that is shown as a table: its key, the kind that its rows name, and its other columns. */
const STATUS_TABLES: Record<string, [key: string, kind: string, columns: string[]]> = {
  'vm-set': ['members', 'vm', ['state', 'node', 'updated', 'reason']],
  'load-balancer': ['backends', 'vm', ['state', 'reason']],
  vpn: ['tunnels', '', ['state', 'reason']],
};

/** What only the leader can count. */
const LIVE_KEYS = ['ready', 'node', 'up', 'down'];
/** What a status has for programs. */
const INTERNAL_KEYS = ['state', 'detail', 'incidents_through', 'kernel_digest', 'initrd_digest'];

export function pluralOf(kind: Kind): string {
  return title(singletonName(kind) ? kind.kind : kind.path);
}

function plainText(value: Json): string {
  if (Array.isArray(value)) return value.map(item => plainText(isDoc(item) && Object.keys(item).length === 1 ? Object.values(item) : item)).join(', ');
  if (isDoc(value)) return Object.entries(value).map(([key, item]) => `${key}=${plainText(item)}`).join(' ');
  return typeof value === 'boolean' ? (value ? 'yes' : 'no') : String(value ?? '');
}

function statusText({ status }: Resource, name: string): string {
  return status.state === 'unknown' && LIVE_KEYS.includes(name) ? 'unknown' : withLocalTimes(plainText(status[name]));
}

function statusFacts(object: Resource, worded: Record<string, Child> = {}): [string, Child][] {
  return Object.keys(object.status).filter(name => !INTERNAL_KEYS.includes(name) && name !== STATUS_TABLES[object.kind]?.[0])
    .map(name => [title(name), worded[name] ?? statusText(object, name)]);
}

function valueView(value: Json, schema: Schema | undefined): Child {
  const target = schema?.['x-kedge-refers-to'];
  if (value === KEPT) return soft('set, not shown');
  const meaningOfZero = /\b0s? (?:means|is) ([^,;]+)$/.exec(schema?.description ?? '')?.[1];
  if (meaningOfZero && (value === 0 || value === '0s')) return meaningOfZero;
  return target && typeof value === 'string' ? link(target, value) : withLocalTimes(plainText(toDraft(value, schema)));
}

/** Nested values get a line each. Those with their default are left out. */
function nestedView(context: Context, path: string, value: Json, schema: Schema = {}): Child {
  const { properties, items } = fullForm(schema);
  if (Array.isArray(value) && value.some(item => isDoc(item) && Object.keys(item).length > 1)) return value.map(item => nestedView(context, path, item, items));
  if (!isDoc(value)) return valueView(value, schema);
  if (!properties) return labels(mapValues(value, plainText) as Labels);
  const fields = fieldsOf({ properties }).filter(([name, field]) =>
    value[name] !== undefined && value[name] !== field.default && isRelevant(context, `${path}.${name}`, field, value));
  return fields.length > 0 && facts(fields.map(([name, field]) => [title(name), nestedView(context, `${path}.${name}`, value[name], field)]));
}

function yamlView(kind: Kind, name: string): Child {
  const yaml = query(`yaml ${kind.kind} ${name}`, 10e3, () =>
    send('GET', `${path(kind.path, name)}?stale=${!state.status?.quorum}`, { headers: { Accept: 'application/yaml' } }));
  return card('Definition', yaml.data && copyButton(yaml.data.text), loaded(yaml, ({ text }) => h('pre', { tabindex: 0 }, text)));
}

/** The tab that every kind has: an editor, or the YAML for those who may not change it. */
export function definitionTab(kind: Kind, name: string, tab: string): { label: [string, string]; view(): Child; isDirty(): boolean } {
  const editor = tab === 'edit' && canWrite(kind.kind) ? new Editor(kind, name) : undefined;
  return {
    label: ['edit', canWrite(kind.kind) ? 'Edit' : 'Definition'],
    view: () => editor ? h('section.card', {}, editor.view()) : yamlView(kind, name),
    isDirty: () => !!editor?.isDirty(),
  };
}

function stateColumns(rows: Resource[]): Column<Resource>[] {
  return rows.some(resourceState) ? [{ title: 'State', cell: resourceStateView, value: row => resourceState(row)?.state[1] ?? '', class: 'text' }] : [];
}

/** `columns` follow the name, and the state unless they have their own. */
export function resourceTable(kind: Kind, columns: Column<Resource>[]): Child {
  return h('section.card', {}, loaded(resources(kind), rows => table({
    id: kind.kind, rows, key: row => row.name, hasFilter: true,
    empty: kind.kind === 'web-server' ? 'All nodes use the default settings.' : `There are no ${words(kind.path)}.`,
    columns: [{ title: 'Name', cell: row => link(kind.kind, row.name), value: row => row.name },
      ...columns.some(column => column.title === 'State') ? [] : stateColumns(rows), ...projectColumns(rows), ...columns],
  })));
}

export function listPage(kind: Kind): Page {
  const columns = kind.columns.filter(name => name !== 'name').map((name, i): Column<Resource> => ({
    title: title(name), class: `text ${i > 0 ? 'wide' : ''}`, value: row => plainText(row.spec[name]),
    cell: ({ spec }) => {
      const field = kind.schema.properties?.[name] ?? {};
      return isRelevant({ schema: kind.schema, root: spec }, name, field, spec) && valueView(spec[name], field);
    },
  }));
  const statusColumns = (STATUS_COLUMNS[kind.kind] ?? []).map((name): Column<Resource> => ({
    title: title(name), value: row => plainText(row.status[name]), cell: row => statusText(row, name), class: name === 'last_login' ? 'wide' : '',
  }));
  return {
    title: pluralOf(kind),
    view: () => [
      heading({ title: pluralOf(kind), lead: `${capitalize(kind.description)}.`, actions: createButton(kind) }),
      resourceTable(kind, [...statusColumns, ...columns]),
    ],
  };
}

function statusTable(kind: Kind, object: Resource): Child {
  const layout = STATUS_TABLES[kind.kind];
  if (!layout) return null;
  const [key, target, columns] = layout;
  return card(title(key), null, table({
    id: key, rows: object.status[key] as Doc[], key: row => plainText(row.name), empty: `There are no ${key}.`,
    columns: ['name', ...columns].map((name): Column<Doc> => ({
      title: title(name), value: row => plainText(row[name]), class: name === 'reason' ? 'text' : '',
      cell: row => name === 'name' && target ? link(target, plainText(row.name)) : plainText(row[name]),
    })),
  }));
}

/** Replaces the values of fields and of the status. False omits a field. */
type Wording = (object: Resource) => Record<string, Child>;

function details(kind: Kind, object: Resource, wording?: Wording): Child {
  const worded = wording?.(object) ?? {}, { spec } = object, context = { schema: kind.schema, root: spec };
  const fields = fieldsOf(kind.schema).filter(([name, field]) => name !== 'name' && (name in worded || isRelevant(context, name, field, spec)));
  return h('div.columns', {},
    card('Details', null, facts([
      ['State', resourceStateView(object)],
      ...fields.map(([name, schema]): [string, Child] => [title(name), worded[name] ?? nestedView(context, name, spec[name], schema)]),
      ...statusFacts(object, worded),
      ['Used by', object.used_by.length > 0 && joined(object.used_by.map(user => link(user.kind, user.name)))],
    ])),
    card('Events', null, eventsAbout(kind.kind, object.name)));
}

export function objectPage(kind: Kind, name: string, tab: string, moreActions?: (object: Resource) => Child, wording?: Wording): Page {
  const definition = definitionTab(kind, name, tab);
  return {
    title: name,
    isDirty: definition.isDirty,
    view: status => {
      const object = resource(kind, name);
      return [
        heading({
          title: name, parent: [pluralOf(kind), listOf(kind.kind)],
          actions: object.data && [moreActions?.(object.data), actionButtons(kind.kind, [object.data]), deleteButton(kind.kind, name)],
        }),
        alertsAbout(kind.kind, name, status),
        tabs(pageOf(kind.kind, name), tab, [['', 'Overview'], definition.label]),
        tab === 'edit' ? definition.view() : loaded(object, data => [statusTable(kind, data), details(kind, data, wording)]),
      ];
    },
  };
}

/** The settings of a kind that has at most one object. */
export function singletonPage(kind: Kind): Page {
  let editor: Editor | undefined, existed = false;
  const content = ([object]: Resource[]): Child => {
    if (!canWrite(kind.kind)) return object ? details(kind, object) : h('section.card', {}, empty('This is not configured.'));
    if (!editor || (existed !== !!object && !editor.isDirty())) [editor, existed] = [new Editor(kind, object?.name), !!object];
    const status = object ? statusFacts(object) : [];
    return [status.length > 0 && card('Status', null, facts(status)), h('section.card', {}, editor.view())];
  };
  return {
    title: title(kind.kind),
    isDirty: () => !!editor?.isDirty(),
    view: () => {
      const all = resources(kind), object = all.data?.[0];
      return [
        heading({
          title: title(kind.kind), lead: `${capitalize(kind.description)}.`, mark: all.data && (object ? resourceStateView(object) || badge('off', 'configured') : badge('off', 'not configured')),
          actions: object && [h('a.button', { href: pageOf(kind.kind, object.name) }, 'Details'), deleteButton(kind.kind, object.name)],
        }),
        loaded(all, content),
      ];
    },
  };
}

/** `preset` names an object that the new one is for. */
export function createPage(kind: Kind, preset = ''): Page {
  const editor = new Editor(kind, undefined, preset), text = `Create ${words(kind.kind)}`;
  return {
    title: text,
    isDirty: () => editor.isDirty(),
    view: () => [
      heading({ title: text, parent: [pluralOf(kind), listOf(kind.kind)] }),
      canWrite(kind.kind) ? h('section.card', {}, editor.view()) : note('warn', `This requires the role ${kind.roles.write}.`),
    ],
  };
}

export function applyPage(): Page {
  let yaml = '';
  const review = new Review({
    content: () => yaml,
    submit: isDryRun => call('POST', path('apply') + (isDryRun ? '?dry_run=true' : ''), { yaml }),
    done: changes => {
      yaml = '';
      toast(`Applied ${count(changes.length, 'document')}`);
    },
  });
  return {
    title: 'Apply YAML',
    isDirty: () => yaml !== '',
    view: () => [
      heading({ title: 'Apply YAML', lead: 'Create or update objects of any kind. All documents are applied together, or none is.' }),
      h('section.card', {}, review.view(yamlInput(yaml, text => yaml = text, 'kind: volume\nname: data\nsize: 4GiB\n---\n…'), href())),
    ],
  };
}
