// SPDX-License-Identifier: Apache-2.0
// Runs the self-test of a node, and shows its last report.
import { messageOf, rpc } from './api';
import { toast } from './dialog';
import { Child, h } from './dom';
import { capitalize, moment } from './format';
import { query } from './query';
import { hasRole } from './state';
import { table } from './table';
import { SelftestReport } from './types';
import { badge, card, changeButton, loaded, note, soft, Tone } from './widgets';

const POLL_MS = 2000;
const TONES: Record<string, Tone> = { ok: 'good', warning: 'warn', unknown: 'off' };

let starts = 0;

function reportView({ state, finished, error, checks }: SelftestReport): Child {
  if (state === 'none') return h('p', {}, 'It checks KVM, the disks and the network. It then boots a small VM, takes a snapshot, migrates the VM and removes it.');
  if (state === 'running') return h('p', { role: 'status' }, 'The self-test is running…');
  return [
    error ? note('bad', error) : h('p', {}, `Failed checks: ${checks.filter(({ result }) => result === 'failed').length}. `, finished && soft(`Finished ${moment(finished)}`)),
    !error && table({
      id: 'selftest', rows: checks, key: check => String(checks.indexOf(check)), empty: 'No checks.',
      columns: [
        { title: 'Check', cell: ({ check }) => h('b', {}, check) },
        { title: 'Result', cell: ({ result }) => badge(TONES[result] ?? 'bad', result) },
        { title: 'Detail', cell: ({ detail, remedy }) => [capitalize(detail), remedy && h('small.detail', {}, capitalize(remedy))], class: 'text long' },
      ],
    }),
  ];
}

const running = new Set<string>();

export function selftestCard(node: string): Child {
  const report = query(`node.last_selftest ${node}`, running.has(node) ? POLL_MS : 30 * POLL_MS, () => rpc('node.last_selftest', { node }), starts);
  const start = (): Promise<unknown> => rpc('node.start_selftest', { node }).then(() => starts++, error => toast(messageOf(error), true));
  running[report.data?.state === 'running' ? 'add' : 'delete'](node);
  return card('Self-test', hasRole('admin') && !running.has(node) && changeButton('Run self-test', start, { class: 'small' }), loaded(report, reportView));
}
