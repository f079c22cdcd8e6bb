// SPDX-License-Identifier: Apache-2.0
// The list of incidents, the timeline of one, and the list of failovers.
import { rpc } from '../api';
import { Child, h } from '../dom';
import { capitalize, count, span } from '../format';
import { incidentLink, lasted, noteText, REFRESH_MS, titleOf } from '../incidents';
import { parametersOf, Period, periodControls } from '../period';
import { askFor } from '../prompt';
import { failovers, query, read } from '../query';
import { href, Page } from '../route';
import { hasRole, invalidate } from '../state';
import { table } from '../table';
import { timeline } from '../timeline';
import { Incident, IncidentDetails, IncidentList } from '../types';
import { badge, button, card, changeButton, heading, link, loaded, note, notFound, soft, time, withCode } from '../widgets';

const LIMIT_FIRST = 100;
const LIMIT_MAX = 1000;
const NAMES_SHOWN = 3;
const FAILOVERS_SHOWN = 30;
const EVENTS_MARGIN_MINUTES = 5;
const PRECISE_ENOUGH_MS = 3000;

/** The selection outlives the page, so it is still there after a look at an incident. */
let period: Period = {}, planned = false;

function vmNames({ vms }: Incident): string {
  return vms.slice(0, NAMES_SHOWN).join(', ') + (vms.length > NAMES_SHOWN ? ` and ${vms.length - NAMES_SHOWN} more` : '');
}

function incidentTable(rows: Incident[]): Child {
  return table({
    id: 'incidents', rows, key: row => String(row.id), hasFilter: true,
    empty: period.since || period.until ? 'No incidents in this period.' : 'No incidents have been recorded.',
    columns: [
      { title: 'Began', cell: row => soft(time(row.start)), value: row => Date.parse(row.start) },
      { title: 'Cause', cell: row => [incidentLink(row), row.planned && soft(' · planned'), row.severity === 'critical' && soft(' · critical')], value: row => row.title, class: 'text long' },
      { title: 'VMs', cell: vmNames, value: row => row.vms.join(' '), class: 'text wide' },
      { title: 'Lasted', cell: lasted, value: row => row.duration_ms, class: 'number' },
    ],
  });
}

export function incidentsPage(): Page {
  let limit = LIMIT_FIRST;
  const controls = periodControls(() => period, next => period = next);
  const load = async (): Promise<IncidentList> => read('incident.list', { ...parametersOf(period), planned, limit });
  return {
    title: 'Incidents',
    view: () => [
      heading({ title: 'Incidents', lead: 'What has interrupted VMs, newest first. One cause is one incident.', actions: controls.presets() }),
      h('section.card', {},
        h('div.toolbar.period', {}, controls.bounds(), h('label.field.check', {}, 'Include planned',
          h('input', { type: 'checkbox', name: 'planned', checked: planned, onchange: event => planned = event.target.checked }))),
        loaded(query(`incidents ${JSON.stringify([period, planned, limit])}`, REFRESH_MS, load), ({ incidents, more }) => [
          incidentTable(incidents),
          more && h('p.more', {}, limit < LIMIT_MAX ? button('Load older incidents', () => limit = LIMIT_MAX) : soft('Select a period to see older ones.')),
        ])),
    ],
  };
}

function eventsAddress({ start, end }: Incident): string {
  const minute = (at: string, offset: number): string => new Date((Math.round(Date.parse(at) / 60e3) + offset) * 60e3).toISOString();
  return href('events', minute(start, -EVENTS_MARGIN_MINUTES), end ? minute(end, EVENTS_MARGIN_MINUTES) : '');
}

function timelineTable(incident: IncidentDetails): Child {
  return table({
    id: 'timeline', rows: incident.timeline.map((row, i) => ({ ...row, i })), key: row => String(row.i), empty: '',
    columns: [
      { title: 'Time', cell: row => soft(time(row.time)) },
      { title: 'After', cell: row => `+${span(row.offset_ms)}`, class: 'number' },
      { title: 'VM', cell: row => row.vm },
      { title: 'Event', cell: row => capitalize(row.text), class: 'text long' },
    ],
  });
}

function interruptionTable(incident: IncidentDetails): Child {
  return table({
    id: 'interruptions', rows: incident.interruptions.map((row, i) => ({ ...row, i })), key: row => String(row.i), empty: '',
    columns: [
      { title: 'VM', cell: row => row.deleted ? [row.vm, soft(' (deleted)')] : link('vm', row.vm), value: row => row.vm },
      { title: 'Node', cell: row => [link('node', row.from), row.to && row.to !== row.from && [' → ', link('node', row.to)]] },
      {
        title: 'Interrupted for', value: row => row.duration_ms, class: 'number',
        cell: row => [row.uncertainty_ms > PRECISE_ENOUGH_MS && 'up to ', span(row.duration_ms), !row.end && ' so far'],
      },
    ],
  });
}

function annotate({ id, planned: isPlanned, note: old, end }: Incident): void {
  askFor({
    title: `Note on incident ${id}`, confirm: 'Save', required: ['note'], initial: { note: old?.text, planned: isPlanned },
    text: () => h('p', {}, 'The availability report shows the note with your name.'),
    fields: () => ({
      note: { type: 'string', description: 'one line, such as the reason' },
      planned: !!end && { type: 'boolean', title: 'It was planned', description: 'it then does not count as downtime' },
    }),
    submit: values => rpc('incident.annotate', { id, note: String(values.note), planned: !!end && !!values.planned }).then(invalidate),
  });
}

function details(incident: IncidentDetails): Child {
  const moves = (failovers().data ?? []).filter(move => incident.interruptions.some(({ vm, start }) => vm === move.vm && start === move.time));
  return [
    heading({
      title: titleOf(incident), parent: ['Incidents', href('incidents')],
      mark: incident.planned ? badge('off', 'planned') : !incident.end && badge('bad', 'ongoing'),
      lead: [`Incident ${incident.id} began at `, time(incident.start), ` and ${incident.end ? 'lasted' : 'has lasted'} ${span(incident.duration_ms)}.`],
      actions: [
        incident.can_be_annotated && hasRole('operator', true) && changeButton(incident.note ? 'Edit note' : 'Add note', () => annotate(incident)),
        h('a.button', { href: eventsAddress(incident) }, 'Events of that time'),
      ],
    }),
    incident.note && note('off', noteText(incident.note, incident.planned)),
    incident.advice && note('busy', withCode(incident.advice)),
    h('div.columns', {},
      h('div', {}, card('Timeline', null, timelineTable(incident)), moves.length > 0 && card('Failover phases', null, timeline(moves))),
      h('div', {}, card('Affected VMs', null, interruptionTable(incident)))),
  ];
}

export function incidentPage(id: string): Page {
  const load = async (): Promise<IncidentDetails> => (await read('incident.show', { id: Number(id) })).incident;
  return {
    title: `Incident ${id}`,
    view: () => /^\d+$/.test(id) ? loaded(query(`incident.show ${id}`, REFRESH_MS, load), details) : notFound('This incident'),
  };
}

export function failoversPage(): Page {
  let limit = FAILOVERS_SHOWN;
  return {
    title: 'Failovers',
    view: () => [
      heading({ title: 'Failovers', lead: 'Each restart of a VM on another node, with the time that each phase took.' }),
      h('section.card', {}, loaded(failovers(), all => [
        timeline(all.slice(0, limit)),
        all.length > limit && h('p.more', {}, button(`Show all ${count(all.length, 'failover')}`, () => limit = Infinity)),
      ])),
    ],
  };
}
