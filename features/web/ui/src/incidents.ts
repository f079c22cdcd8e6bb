// SPDX-License-Identifier: Apache-2.0
// Incidents and availability on the overview and a VM's page.
import { Child, h } from './dom';
import { age, availabilityText, capitalize, span } from './format';
import { query, Query, read } from './query';
import { href } from './route';
import { AvailabilityReport, Doc, Incident, IncidentList, IncidentNote, Vm } from './types';
import { badge, card, empty, loaded, soft, time } from './widgets';

export const REFRESH_MS = 10e3;
const PER_VM = 100;

function incidents(parameters: Doc): Query<IncidentList> {
  return query(`incident.list ${JSON.stringify(parameters)}`, REFRESH_MS, () => read('incident.list', parameters));
}

export function availability(parameters: Doc): Query<AvailabilityReport> {
  return query(`availability.report ${JSON.stringify(parameters)}`, REFRESH_MS, () => read('availability.report', parameters));
}

export function titleOf({ title }: Incident): string {
  return capitalize(title.replace(/^vm /, 'VM '));
}

export function noteText({ text, by, window }: IncidentNote, isPlanned: boolean): string {
  return `${isPlanned ? 'Marked as planned' : 'Note'} by ${window ? `the maintenance window ${window}` : by}${text && `: ${text}`}`;
}

export function incidentLink(incident: Incident): Child {
  return h('a', { href: href('incidents', String(incident.id)) }, titleOf(incident));
}

export function lasted({ end, planned, duration_ms }: Incident): Child {
  return end ? span(duration_ms) : badge(planned ? 'off' : 'bad', `${span(duration_ms)} so far`);
}

function incidentList(all: Incident[]): Child {
  if (all.length === 0) return empty('No incidents have been recorded.');
  return h('ul.events.incidents', {}, all.map(incident => h('li', { key: String(incident.id) },
    time(incident.start), h('span', {}, incidentLink(incident), soft(incident.planned ? ' · planned · ' : ' · ', lasted(incident))))));
}

/** The unplanned ones, of all VMs or of one. */
export function recentIncidents(limit: number, vm?: string): Child {
  const result = incidents({ vm, limit: vm ? PER_VM : limit });
  return card('Recent incidents', h('a', { href: vm ? href('vms', vm, 'events') : href('incidents') }, 'All incidents'),
    loaded(result, data => incidentList(data.incidents.slice(0, limit))));
}

export function incidentsCard(vm: string): Child {
  const { data } = incidents({ vm, limit: PER_VM, planned: true });
  return data && card('Incidents', data.more && soft(`the latest ${PER_VM}`), incidentList(data.incidents));
}

/** When the VM's unplanned incidents began. */
export function incidentTimes(vm: string): string[] {
  return incidents({ vm, limit: PER_VM }).data?.incidents.map(incident => incident.start) ?? [];
}

export function uptimeFacts({ name, state }: Vm): [string, Child][] {
  const boot = query(`vm.show ${name}`, REFRESH_MS, () => read('vm.show', { name })).data?.vm;
  const report = availability({ vm: name }).data, latest = report?.rows[0], restart = boot?.last_restart;
  return [
    ['Uptime', state === 'running' && boot?.booted && age(boot.booted)],
    ['Last restart', restart && [time(restart.time), `, because ${restart.text}`]],
    ['Availability', latest && [
      h('a', { href: href('availability', name) }, availabilityText(latest.availability)),
      soft(new Date().toISOString().startsWith(latest.month) ? ' this month' : ` in ${latest.month}`),
      !latest.meets_target && h('div', {}, badge('warn', `below ${report?.target}%`))]],
  ];
}
