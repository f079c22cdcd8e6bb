// SPDX-License-Identifier: Apache-2.0
// Tables that can be filtered, sorted and navigated with the arrow keys.
import { csvField, csvLines, download, textOf } from './csv';
import { Child, h, VNode } from './dom';
import { button, empty, isEvident, soft } from './widgets';

const PAGE_ROWS = 100;
const MORE_ROWS = 1000; // every redraw visits each row that is shown
const collator = new Intl.Collator(undefined, { numeric: true });

export interface Column<T> {
  title: string;
  cell(row: T): Child;
  /** What the column is sorted and filtered by. */
  value?(row: T): string | number;
  /** "wide" columns are hidden on narrow screens; "number" aligns right; "text" wraps; "long" gets its own line on narrow screens. */
  class?: string;
}

export interface Table<T> {
  /** Tables with the same ID share their filter and order, which outlive the page. */
  id: string;
  rows: T[];
  columns: Column<T>[];
  key(row: T): string;
  empty: Child;
  /** Also offers the rows as CSV, unless the page does that itself. */
  hasFilter?: boolean;
  hasOwnExport?: boolean;
  /** Enables selection. Returns the controls for the selected rows. */
  bulk?: (rows: T[]) => Child;
}

interface View { filter: string; column: number; direction: number; limit: number; selected: Set<string>; showsAll?: boolean }

const views = new Map<string, View>();

function viewOf(id: string): View {
  const view = views.get(id) ?? { filter: '', column: -1, direction: 1, limit: PAGE_ROWS, selected: new Set() };
  views.set(id, view);
  return view;
}

function visibleRows<T>({ rows, columns }: Table<T>, view: View): T[] {
  const terms = view.filter.toLowerCase().split(' ').filter(Boolean);
  const value = columns[view.column]?.value;
  const matching = rows.filter(row => terms.every(term => columns.some(column => {
    const text = column.value?.(row);
    return typeof text === 'string' && text.toLowerCase().includes(term);
  })));
  return !value ? matching : matching.sort((a, b) => {
    const x = value(a), y = value(b);
    return view.direction * (typeof x === 'number' ? x - Number(y) : collator.compare(x, String(y)));
  });
}

function header<T>(column: Column<T>, i: number, view: View): VNode {
  const order = view.column === i && (view.direction > 0 ? 'ascending' : 'descending');
  const sort = (): void => {
    view.direction = view.column === i ? -view.direction : 1;
    view.column = i;
  };
  return h('th', { scope: 'col', class: column.class, 'aria-sort': order },
    column.value ? button(column.title, sort) : column.title || h('span.hidden', {}, 'Actions'));
}

function checkbox(label: string, keys: string[], selected: Set<string>): VNode {
  return h('input', {
    type: 'checkbox', 'aria-label': label, checked: keys.every(key => selected.has(key)),
    onchange: event => keys.forEach(key => event.target.checked ? selected.add(key) : selected.delete(key)),
  });
}

function moveFocus(event: KeyboardEvent): void {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!step) return;
  const rows = [...(event.currentTarget as Element).querySelectorAll('tbody tr')];
  const at = rows.findIndex(row => row.contains(event.target as Node));
  rows[at + step]?.querySelector<HTMLElement>('a, button')?.focus();
  event.preventDefault();
}

/** All rows that match the filter, in their order. The mark lets a spreadsheet recognize UTF-8. */
export function exportRows<T>({ id, columns }: Table<T>, rows: T[]): void {
  const titled = columns.filter(column => column.title);
  const lines = [titled.map(column => column.title), ...rows.map(row => titled.map(column => textOf(column.cell(row))))];
  download(`${id.replace(/\W+/g, '-')}.csv`, '\ufeff', csvLines(lines.map(line => line.map(csvField))));
}

function toolbar<T>(spec: Table<T>, view: View, rows: T[]): VNode {
  const chosen = rows.filter(row => view.selected.has(spec.key(row)));
  return h('div.toolbar', {},
    h('input', {
      type: 'search', placeholder: 'Filter', 'aria-label': 'Filter', value: view.filter,
      oninput: event => view.filter = event.target.value,
    }),
    soft(view.filter && `${rows.length} of ${spec.rows.length}`),
    chosen.length === 0 && !spec.hasOwnExport && h('div.actions', {}, button('Export CSV', () => exportRows(spec, rows), { class: 'small' })),
    chosen.length > 0 && h('div.actions', {}, soft(`${chosen.length} selected`), spec.bulk?.(chosen)));
}

export function table<T>(spec: Table<T>): Child {
  if (spec.rows.length === 0) return empty(isEvident() ? spec.empty : 'Nothing is known at the moment.');
  const view = viewOf(spec.id);
  const rows = visibleRows(spec, view);
  const row = (item: T): VNode => h('tr', { key: spec.key(item) },
    spec.bulk && h('td.select', {}, checkbox(`Select ${spec.key(item)}`, [spec.key(item)], view.selected)),
    spec.columns.map(column => h('td', { class: column.class, 'data-label': column.title }, column.cell(item))));
  return h('div.table', { onkeydown: moveFocus },
    spec.hasFilter && toolbar(spec, view, rows),
    rows.length === 0 ? empty('Nothing matches the filter.') : h('div.scroll', { key: String(view.showsAll), class: view.showsAll && 'all' }, h('table', {},
      h('thead', {}, h('tr', {},
        spec.bulk && h('th.select', {}, checkbox('Select all', rows.map(spec.key), view.selected)),
        spec.columns.map((column, i) => header(column, i, view)))),
      h('tbody', {}, rows.slice(0, view.limit).map(row)))),
    spec.columns.some(column => column.class?.includes('wide')) && h('p.more.narrow', {},
      button(view.showsAll ? 'Fewer columns' : 'All columns', () => view.showsAll = !view.showsAll, { class: 'small plain' })),
    rows.length > view.limit && h('p.more', {}, button(
      rows.length > view.limit + MORE_ROWS ? `Show ${MORE_ROWS} more` : `Show all ${rows.length}`, () => view.limit += MORE_ROWS)));
}

/** Makes each table fit its width: first its cells wrap, and then each row becomes a list of its cells. */
export function fitTables(): void {
  for (const box of document.hidden ? [] : document.querySelectorAll<HTMLElement>('.scroll')) {
    const overflows = (): boolean => box.scrollWidth > box.clientWidth + 1;
    if (box.dataset.width !== String(innerWidth)) delete box.dataset.fit;
    box.dataset.width = String(innerWidth);
    if (!box.dataset.fit && overflows()) box.dataset.fit = 'wrapped';
    if (overflows()) box.dataset.fit = 'stacked';
  }
}

/** The column Project, unless all rows belong to the default project. */
export function projectColumns<T extends { project: string | null }>(rows: T[]): Column<T>[] {
  const isNeeded = rows.some(({ project }) => project && project !== 'default');
  return isNeeded ? [{ title: 'Project', cell: row => row.project, value: row => row.project ?? '', class: 'wide' }] : [];
}
