// SPDX-License-Identifier: Apache-2.0
// The results of the last vulnerability scan.
import { messageOf } from '../api';
import { toast } from '../dialog';
import { Child, h } from '../dom';
import { capitalize } from '../format';
import { runJob } from '../jobs';
import { query, read } from '../query';
import { listOf, Page } from '../route';
import { hasRole } from '../state';
import { Column, table } from '../table';
import { ScannedSystem, ScanReport } from '../types';
import { ago, badge, changeButton, empty, heading, link, loaded } from '../widgets';
import { patchButton } from './patching';

const COUNTS = ['high', 'medium', 'unrated', 'low', 'unfixed'] as const;
const TONES = { clean: 'good', vulnerable: 'warn', unknown: 'off' } as const;

type Count = typeof COUNTS[number];

function findingsOf({ reason, findings: [worst, ...others] = [] }: ScannedSystem): Child {
  return others.length > 0 ? h('details', {}, h('summary', {}, worst), others.map(text => h('div', {}, text))) : worst ?? reason;
}

function countColumn(key: Count): Column<ScannedSystem> {
  return { title: capitalize(key), cell: row => row[key], value: row => row[key] ?? -1, class: 'number wide' };
}

function systemTable({ enabled, systems }: ScanReport): Child {
  if (!enabled) return empty('Scans are not configured. ', hasRole('admin') && h('a', { href: listOf('vulnerability-scan') }, 'Set them up'));
  return table({
    id: 'vulnerabilities', rows: systems, key: row => `${row.kind}/${row.name}`, empty: 'No VM is selected.',
    columns: [
      { title: 'Name', cell: row => link(row.kind, row.name), value: row => row.name },
      { title: 'Result', cell: row => badge(row.high ? 'bad' : TONES[row.result], row.result), value: row => row.result },
      ...COUNTS.map(countColumn),
      { title: 'Worst findings', cell: findingsOf, class: 'text long' },
      { title: '', cell: row => row.kind === 'vm' && row.result === 'vulnerable' && !row.skipped && patchButton(row.name), class: 'number' },
    ],
  });
}

function scanNow(): Promise<void> {
  return runJob('The scan', 'compliance.scan', {}).catch(error => toast(messageOf(error), true));
}

export function vulnerabilitiesPage(): Page {
  return {
    title: 'Vulnerabilities',
    view: () => {
      const results = query('vulnerabilities', 10e3, () => read('compliance.vulnerabilities'));
      return [
        heading({
          title: 'Vulnerabilities', lead: results.data?.scanned && ['Scanned ', ago(results.data.scanned), '.'],
          actions: results.data?.enabled && hasRole('admin') && changeButton('Scan now', scanNow),
        }),
        h('section.card', {}, loaded(results, systemTable)),
      ];
    },
  };
}
