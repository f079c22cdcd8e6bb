// SPDX-License-Identifier: Apache-2.0
// The audit trail. Reading it is recorded in it, so the page loads on request and does not poll.
import { messageOf, rpc } from '../api';
import { Child, h, redraw } from '../dom';
import { capitalize, count, withLocalTimes } from '../format';
import { parametersOf, Period, periodControls } from '../period';
import { Page } from '../route';
import { state } from '../state';
import { exportRows, table, Table } from '../table';
import { AuditEntry, AuditTrail, AuditUnreachable, AuditVerification, Doc } from '../types';
import { badge, button, empty, heading, lastKnown, note, segmented, soft, time, withCode } from '../widgets';

const PAGE_ENTRIES = 200;
const TYPING_MS = 500;
const SEARCH_LEVEL = 23;
const CONSOLES = ['vm.console', 'vm.screen'];
const READS = ['resource.list', 'resource.get'];
const FORWARD_MS = 15e3; // at most between the entries of one request on two nodes

interface Row extends AuditEntry { until?: string }

function unreachable(nodes: AuditUnreachable[]): Child {
  return nodes.map(({ node, reason }) => note('warn', `Node ${node} could not be asked: ${reason}.`));
}

function verdictOf({ intact, problems, nodes, unreachable: missing }: AuditVerification): Child {
  const total = nodes.reduce((sum, node) => sum + node.entries, 0);
  return [
    intact && note('good', `The audit trail is intact on ${count(nodes.length, 'node')}. Entries checked: ${total}.`),
    problems.map(({ node, file, text }) => note('bad', `Node ${node}: ${file}: ${text}.`)),
    unreachable(missing),
  ];
}

function isSameRequest(a: AuditEntry, b: AuditEntry): boolean {
  return (['user', 'source', 'action', 'object', 'detail', 'outcome'] as const).every(key => a[key] === b[key]);
}

function isNear(a: AuditEntry, b: AuditEntry): boolean {
  return Math.abs(Date.parse(a.time) - Date.parse(b.time)) < FORWARD_MS;
}

/** Whether another entry tells the same: that of the node which has forwarded the request, or the values that it has changed. */
function isRedundant(entry: AuditEntry, all: AuditEntry[]): boolean {
  return all.some(other => isNear(entry, other) && ((entry.via === `node ${other.node}` && isSameRequest(entry, other)) ||
    (entry.action === 'resource.apply' && entry.outcome === 'ok' && other.action.startsWith('object.') &&
      other.object === entry.object && other.user === entry.user && other.credential === entry.credential)));
}

/** A dry run, or what a page has read. */
function isPassive({ action, detail, outcome }: AuditEntry): boolean {
  return outcome !== 'denied' && (READS.includes(action) || action.startsWith('dry_run.') || detail.split(' ').includes('dry_run'));
}

/** One row for each action and each console session. Both lists are newest first. */
function condense(entries: AuditEntry[]): Row[] {
  const rows: Row[] = [];
  for (const entry of entries.filter(other => !isPassive(other) && !isRedundant(other, entries)).reverse()) {
    const start = CONSOLES.includes(entry.action) && entry.repeats > 0 &&
      rows.find(row => row.node === entry.node && row.via === entry.via && isSameRequest(row, entry));
    if (start) start.until = entry.time;
    else rows.unshift({ ...entry });
  }
  return rows;
}

function extent({ until, repeats }: Row): Child {
  return until ? soft(' until ', time(until)) : repeats > 0 && soft(` ${repeats} more`);
}

function entryTable(rows: Row[]): Table<Row> {
  return {
    id: 'audit', rows, key: entry => `${entry.hash} ${rows.indexOf(entry)}`, empty: 'Nothing to show.',
    columns: [
      { title: 'Time', cell: entry => soft(time(entry.time)), value: entry => entry.time },
      { title: 'User', cell: entry => [entry.user, !!entry.credential && h('small.detail', {}, entry.credential)],
        value: entry => `${entry.user} ${entry.credential ?? ''}` },
      { title: 'From', cell: entry => [entry.source, entry.via && h('small.detail', {}, `via ${entry.via}`)], value: entry => entry.source, class: 'wide' },
      { title: 'Action', cell: entry => [entry.action, extent(entry)], value: entry => entry.action },
      { title: 'Object', cell: entry => [entry.object, ' ', soft(withLocalTimes(entry.detail))], value: entry => `${entry.object} ${entry.detail}`, class: 'text long' },
      { title: 'Outcome', cell: ({ outcome }) => outcome && badge(outcome === 'ok' ? 'good' : outcome === 'denied' ? 'bad' : 'warn', outcome),
        value: entry => entry.outcome },
      { title: 'Node', cell: entry => entry.node, value: entry => entry.node, class: 'wide' },
    ],
  };
}

/** Until all nodes can search every field, the words select the object. */
function filterOf(words: string, period: Period): Doc {
  const { since, until: before } = parametersOf(period), key = (state.status?.level ?? 0) >= SEARCH_LEVEL ? 'search' : 'object';
  return { since, before, [key]: words.trim() || undefined };
}

export function auditPage(): Page {
  let listing: AuditTrail | undefined, verdict: AuditVerification | undefined, error = '', scope = 'actions', isVerifying = false, loads = 0;
  let rows: Row[] = [], words = '', period: Period = {}, typing = 0;

  /** Continues `newer`, if given. Its entries are newest first. */
  async function load(newer?: AuditTrail): Promise<void> {
    const own = ++loads;
    try {
      const page = await rpc('audit.list', { limit: PAGE_ENTRIES, outcome: scope === 'denied' ? scope : '', ...filterOf(words, period), ...newer?.next && { before: newer.next } });
      if (own === loads) listing = { ...page, entries: [...newer?.entries ?? [], ...page.entries.reverse()] };
      rows = scope === 'all' ? listing?.entries ?? [] : condense(listing?.entries ?? []);
      error = '';
    } catch (failure) {
      error = messageOf(failure);
    }
    redraw();
  }

  async function verify(): Promise<void> {
    isVerifying = true;
    verdict = undefined;
    try {
      verdict = await rpc('audit.verify');
      error = '';
    } catch (failure) {
      error = messageOf(failure);
    }
    isVerifying = false;
  }

  const controls = periodControls(() => period, next => {
    period = next;
    void load();
  });
  const search = (text: string): void => {
    words = text;
    clearTimeout(typing);
    typing = setTimeout(load, TYPING_MS);
  };
  void load();
  return {
    title: 'Audit trail',
    view: () => [
      heading({
        title: 'Audit trail', lead: 'Who did what from where, newest first.',
        actions: [
          segmented('Entries', [['actions', 'Actions'], ['denied', 'Denied'], ['all', 'All']], scope, value => {
            scope = value;
            void load();
          }),
          button('Refresh', () => load()), button('Verify', verify, { disabled: isVerifying }),
        ],
      }),
      error && note('warn', withCode(capitalize(error))),
      verdict ? verdictOf(verdict) : unreachable(listing?.unreachable ?? []),
      h('section.card', {},
        h('div.toolbar.period', {},
          h('label.field', {}, 'Search', h('input', {
            type: 'search', name: 'search', placeholder: 'A user, an object or a value', value: words, oninput: event => search(event.target.value),
          })), controls.bounds(), rows.length > 0 && h('div.actions', {}, button('Export CSV', () => exportRows(entryTable(rows), rows), { class: 'small' }))),
        listing ? lastKnown(!!error, () => table(entryTable(rows))) : !error && empty('Loading…'),
        listing?.next && h('p.more', {}, button('Load older entries', () => load(listing)))),
    ],
  };
}
