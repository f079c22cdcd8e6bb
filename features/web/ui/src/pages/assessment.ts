// SPDX-License-Identifier: Apache-2.0
// The report for an auditor. It verifies the whole audit trail, so it runs only on request.
import { messageOf, rpc } from '../api';
import { Child } from '../dom';
import { table } from '../table';
import { Assessment } from '../types';
import { badge, button, card, note, soft, time, Tone, withCode } from '../widgets';

const TONES: Record<string, Tone> = { passed: 'good', failed: 'bad' };

function reportOf(report: Assessment): Child {
  return [
    note(report.failed ? 'warn' : 'good', `${report.passed} passed, ${report.failed} failed, and ${report.manual} are manual: Kedge cannot check them. `,
      time(report.time)),
    table({
      id: 'assessment', rows: report.checks, key: row => row.id, empty: 'No checks.', hasFilter: true,
      columns: [
        { title: 'PCI DSS', cell: row => row.pci_dss, value: row => row.pci_dss ?? '', class: 'text' },
        { title: 'Requirement', cell: row => row.title, value: row => row.title, class: 'text' },
        { title: 'Result', cell: row => badge(TONES[row.result] ?? 'off', row.result), value: row => row.result },
        { title: 'Evidence', cell: row => withCode(row.evidence), class: 'long' },
        { title: 'Remedy', cell: row => row.remedy && withCode(row.remedy), class: 'long' },
      ],
    }),
    soft(report.notice),
  ];
}

export function assessmentCard(): () => Child {
  let report: Assessment | undefined;
  let error = '';
  let isBusy = false;

  async function assess(): Promise<void> {
    isBusy = true;
    report = undefined;
    error = '';
    try {
      report = await rpc('compliance.assess');
    } catch (failure) {
      error = messageOf(failure);
    }
    isBusy = false;
  }

  return () => card('Assessment', button('Assess this site', assess, { disabled: isBusy }), error && note('warn', error),
    report ? reportOf(report) : soft('Checks logins, the audit trail, encryption and backups against PCI DSS.'));
}
