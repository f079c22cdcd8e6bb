// SPDX-License-Identifier: Apache-2.0
// The availability of every VM in one month, or of one VM in every month.
import { csvField, csvLines, download } from '../csv';
import { Child, h } from '../dom';
import { availabilityText, span } from '../format';
import { availability, noteText } from '../incidents';
import { href, Page } from '../route';
import { Column, projectColumns, table } from '../table';
import { MonthlyAvailability } from '../types';
import { badge, button, card, heading, loaded, soft } from '../widgets';

const MONTHS = 15;
const CSV_KEYS = ['vm', 'uuid', 'project', 'month', 'availability', 'interruptions', 'downtime_sec', 'expected_sec', 'planned_sec', 'stopped_sec'] as const;

function verdict(row: MonthlyAvailability): string {
  return row.meets_target ? 'met' : 'missed';
}

/** As `kedge availability --csv` prints it. */
function csv(rows: MonthlyAvailability[]): string {
  return csvLines([[...CSV_KEYS, 'target', 'marked_planned_sec'],
    ...rows.map(row => [...CSV_KEYS.map(key => csvField(row[key])), verdict(row), csvField(row.marked_planned_sec ?? 0)])]);
}

function notesCard(accounts: MonthlyAvailability[]): Child {
  const rows = accounts.flatMap(({ vm, notes = [] }) => notes.map(entry => ({ vm, ...entry }))).map((row, i) => ({ ...row, i }));
  return rows.length > 0 && card('Notes on incidents', null, table({
    id: 'notes', rows, key: row => String(row.i), empty: '',
    columns: [
      { title: 'VM', cell: row => row.vm },
      { title: 'Incident', cell: row => h('a', { href: href('incidents', String(row.incident)) }, row.incident) },
      { title: 'Lasted', cell: row => span(row.duration_sec * 1000), class: 'number' },
      { title: 'Note', cell: row => noteText(row.note, row.planned), class: 'text long' },
    ],
  }));
}

function earlierMonths(): string[] {
  const now = new Date();
  return Array.from({ length: MONTHS - 1 }, (_, i) => new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - 1 - i)).toISOString().slice(0, 7));
}

function spanColumn(title: string, key: 'downtime_sec' | 'expected_sec' | 'planned_sec'): Column<MonthlyAvailability> {
  return { title, cell: row => row[key] ? span(row[key] * 1000) : soft('none'), value: row => row[key], class: 'number wide' };
}

function vmCell({ vm, uuid, deleted }: MonthlyAvailability): Child {
  return [h('a', { href: href('availability', deleted ? uuid : vm) }, vm), deleted && soft(' (deleted)')];
}

function accountTable(rows: MonthlyAvailability[], isOfVm: boolean): Child {
  const subject: Column<MonthlyAvailability>[] = isOfVm ? [{ title: 'Month', cell: row => row.month, value: row => row.month }]
    : [{ title: 'VM', cell: vmCell, value: row => row.vm, class: 'text' }, ...projectColumns(rows)];
  return table<MonthlyAvailability>({
    id: `availability ${isOfVm}`, rows: isOfVm ? rows : [...rows].sort((a, b) => a.availability - b.availability),
    key: row => row.uuid + row.month, hasFilter: !isOfVm, hasOwnExport: true, empty: isOfVm ? 'This VM has no records.' : 'No VM has records of this month.',
    columns: [
      ...subject,
      { title: 'Target', cell: row => badge(row.meets_target ? 'good' : 'warn', verdict(row)), value: verdict },
      { title: 'Availability', cell: row => availabilityText(row.availability), value: row => row.availability, class: 'number' },
      { title: 'Interruptions', cell: row => String(row.interruptions), value: row => row.interruptions, class: 'number wide' },
      spanColumn('Downtime', 'downtime_sec'), spanColumn('Expected up', 'expected_sec'), spanColumn('Planned', 'planned_sec'),
    ],
  });
}

/** `vm` is a name, a UUID, or empty. */
export function availabilityPage(vm: string): Page {
  let month = '';
  return {
    title: 'Availability',
    view: () => {
      const result = availability({ vm: vm || undefined, month: month || undefined }), rows = result.data?.rows ?? [], name = rows[0]?.vm ?? vm;
      return [
        heading({
          title: vm ? `Availability of ${name}` : 'Availability', parent: vm ? ['Availability', href('availability')] : undefined,
          lead: [result.data && `The target is ${result.data.target}%. `, 'Months are in UTC. Stops and planned interruptions do not count.'],
          actions: [
            !vm && h('select', { name: 'month', 'aria-label': 'Month', onchange: event => month = event.target.value },
              ['', ...earlierMonths()].map(value => h('option', { value }, value || 'This month'))),
            button('Download CSV', () => download(`availability-${vm ? name : rows[0]?.month}.csv`, csv(rows)), { disabled: rows.length === 0 }),
          ],
        }),
        h('section.card', {}, loaded(result, () => accountTable(rows, !!vm))),
        notesCard(rows),
      ];
    },
  };
}
