// SPDX-License-Identifier: Apache-2.0
// The lists of maintenance windows and of silences.
import { canWrite, deleteButton } from '../actions';
import { Child, h } from '../dom';
import { maintenanceButton } from '../maintenance';
import { healthView } from '../outcome';
import { statusOf } from '../query';
import { NEW, Page, pageOf } from '../route';
import { maySilence, unsilence } from '../silences';
import { table } from '../table';
import { Kind, Labels, Resource } from '../types';
import { badge, changeButton, heading, labelText, soft, time } from '../widgets';
import { resourceTable } from './resources';

function subjects({ spec }: Resource): string {
  const nodes = (spec.nodes ?? []) as string[], vms = (spec.vms ?? []) as string[];
  return spec.site ? 'the whole site'
    : [...nodes.map(node => `node ${node}`), ...vms, labelText(spec['match-labels'] as Labels | undefined)].filter(Boolean).join(', ');
}

function stateCell(window: Resource): Child {
  const { state, opens, closes } = statusOf('maintenance-window', window);
  if (window.health && window.health.state !== 'ready') return healthView(window);
  if (state === 'open') return [badge('busy', 'open'), soft(' until ', time(String(closes)))];
  return state === 'scheduled' ? [badge('off', 'opens'), ' ', time(String(opens))] : badge('off', 'ended');
}

export function windowsPage(kind: Kind): Page {
  return {
    title: 'Maintenance',
    view: () => [
      heading({
        title: 'Maintenance', lead: 'During a window, messages are withheld, and interruptions count as planned.',
        actions: [canWrite(kind.kind) && h('a.button', { href: pageOf(kind.kind, NEW) }, 'Schedule a window'), maintenanceButton()],
      }),
      resourceTable(kind, [
        { title: 'State', cell: stateCell, value: row => statusOf('maintenance-window', row).state, class: 'text' },
        { title: 'Covers', cell: subjects, value: subjects, class: 'text long' },
        { title: 'Recurs', cell: row => String(row.spec.window ?? ''), class: 'text wide' },
        { title: 'Reason', cell: row => soft(String(row.spec.description ?? '')), value: row => String(row.spec.description ?? ''), class: 'text wide' },
        { title: '', cell: row => deleteButton(kind.kind, row.name), class: 'number wide' },
      ]),
    ],
  };
}

export function silencesPage(): Page {
  return {
    title: 'Silences',
    view: ({ silences = [], alerts }) => [
      heading({ title: 'Silences', lead: 'Alerts that stay visible, but are not sent. To add one, choose Silence on its alert.' }),
      h('section.card', {}, table({
        id: 'silences', rows: silences, key: row => `${row.code} ${row.object}`, hasFilter: true, empty: 'No alert is silenced.',
        columns: [
          {
            title: 'Alert', value: row => `${row.code} ${row.object}`, class: 'text',
            cell: row => [row.code, ' ', h('b', {}, row.object),
              !alerts.some(({ code, object }) => code === row.code && object === row.object) && h('small.detail', {}, 'not active now')],
          },
          { title: 'Until', cell: row => time(row.until), value: row => Date.parse(row.until) },
          { title: 'Reason', cell: row => [row.reason, soft(` (${row.by})`)], value: row => `${row.reason} ${row.by}`, class: 'text long' },
          { title: '', cell: row => maySilence(row) && changeButton('Unsilence', () => unsilence(row), { class: 'small' }), class: 'number' },
        ],
      })),
    ],
  };
}
