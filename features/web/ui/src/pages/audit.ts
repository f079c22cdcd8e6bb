// SPDX-License-Identifier: Apache-2.0
// The audit trail. Reading it is recorded in it, so the page loads on request and does not poll.
import { messageOf, rpc } from '../api';
import { Child, h, redraw } from '../dom';
import { count } from '../format';
import { Page } from '../route';
import { table } from '../table';
import { AuditEntry, AuditTrail, AuditUnreachable, AuditVerification } from '../types';
import { badge, button, empty, heading, note, segmented, soft, time } from '../widgets';

const PAGE_ENTRIES = 200;
const CONSOLES = ['vm.console', 'vm.screen'];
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

/** One row for each console session. A forwarded entry stays if the receiving node's own is missing. Both lists are newest first. */
function joinSessions(entries: AuditEntry[]): Row[] {
  const rows: Row[] = [];
  for (const entry of [...entries].reverse()) {
    const isConsole = CONSOLES.includes(entry.action);
    if (isConsole && entries.some(other => entry.via === `node ${other.node}` && isSameRequest(entry, other)
      && Math.abs(Date.parse(entry.time) - Date.parse(other.time)) < FORWARD_MS)) continue;
    const start = isConsole && entry.repeats > 0 && rows.find(row => row.node === entry.node && row.via === entry.via && isSameRequest(row, entry));
    if (start) start.until = entry.time;
    else rows.unshift({ ...entry });
  }
  return rows;
}

function extent({ until, repeats }: Row): Child {
  return until ? soft(' until ', time(until)) : repeats > 0 && soft(` ${repeats} more`);
}

function entryTable(rows: Row[]): Child {
  return table({
    id: 'audit', rows, key: entry => `${entry.hash} ${rows.indexOf(entry)}`, hasFilter: true, empty: 'No entries.',
    columns: [
      { title: 'Time', cell: entry => soft(time(entry.time)), value: entry => entry.time },
      { title: 'User', cell: entry => [entry.user, !!entry.credential && soft(` ${entry.credential}`)],
        value: entry => `${entry.user} ${entry.credential ?? ''}` },
      { title: 'From', cell: entry => [entry.source, entry.via && soft(` via ${entry.via}`)], value: entry => entry.source, class: 'wide' },
      { title: 'Action', cell: entry => [entry.action, extent(entry)], value: entry => entry.action },
      { title: 'Object', cell: entry => [entry.object, ' ', soft(entry.detail)], value: entry => `${entry.object} ${entry.detail}`, class: 'text long' },
      { title: 'Outcome', cell: ({ outcome }) => outcome && badge(outcome === 'ok' ? 'good' : outcome === 'denied' ? 'bad' : 'warn', outcome),
        value: entry => entry.outcome },
      { title: 'Node', cell: entry => entry.node, value: entry => entry.node, class: 'wide' },
    ],
  });
}

export function auditPage(): Page {
  let listing: AuditTrail | undefined, verdict: AuditVerification | undefined, error = '', outcome = '', isVerifying = false, loads = 0;
  let rows: Row[] = [];

  /** Continues `newer`, if given. Its entries are newest first. */
  async function load(newer?: AuditTrail): Promise<void> {
    const own = ++loads;
    try {
      const page = await rpc('audit.list', { limit: PAGE_ENTRIES, outcome, before: newer?.next ?? '' });
      if (own === loads) listing = { ...page, entries: [...newer?.entries ?? [], ...page.entries.reverse()] };
      rows = joinSessions(listing?.entries ?? []);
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

  void load();
  return {
    title: 'Audit trail',
    view: () => [
      heading({
        title: 'Audit trail', lead: 'Who did what from where, newest first.',
        actions: [
          segmented('Outcome', [['', 'All'], ['denied', 'Denied']], outcome, value => {
            outcome = value;
            void load();
          }),
          button('Refresh', () => load()), button('Verify', verify, { disabled: isVerifying }),
        ],
      }),
      error && note('warn', error),
      verdict ? verdictOf(verdict) : unreachable(listing?.unreachable ?? []),
      h('section.card', {}, listing ? entryTable(rows) : !error && empty('Loading…'),
        listing?.next && h('p.more', {}, button('Load older entries', () => load(listing)))),
    ],
  };
}
