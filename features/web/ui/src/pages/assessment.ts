// SPDX-License-Identifier: Apache-2.0
// The report for an auditor. It verifies the whole audit trail, so it runs only on request.
import { messageOf, rpc } from '../api';
import { Child, h } from '../dom';
import { pageButton } from '../remedies';
import { table } from '../table';
import { Assessment, AssessmentCheck } from '../types';
import { badge, button, card, note, soft, time, Tone, withCode } from '../widgets';

const TONES: Record<string, Tone> = { passed: 'good', failed: 'bad' };

/** The page on which a check is put right, by its ID or else by its section. */
const PAGES: Record<string, [label: string, segment: string]> = {
  logins: ['Open the login policy', 'login-policies'], 'protected-factors': ['Open encryption', 'encryption'],
  'provider-rules': ['Open the identity providers', 'identity-providers'], 'token-expiry': ['Open the tokens', 'user-tokens'],
  'audit-trail': ['Open the audit trail', 'audit'], forwarding: ['Open the audit targets', 'audit-targets'], retention: ['Open the audit policy', 'audit-policies'],
  clocks: ['Open the nodes', 'nodes'], alerting: ['Open the notifications', 'notifications'],
  encryption: ['Open encryption', 'encryption'], 'new-volumes': ['Open the encryption policy', 'encryption-policies'],
  volumes: ['Open the volumes', 'volumes'], 'key-providers': ['Open the key providers', 'key-providers'],
  backups: ['Open backups', 'backups'], 'restore-drills': ['Open the backup policies', 'backup-policies'],
};

function remedyCell({ id, section, remedy }: AssessmentCheck): Child {
  const page = PAGES[id] ?? PAGES[section];
  return remedy && h('div.remedy', {}, h('p', {}, withCode(remedy)), page && h('div.actions', {}, pageButton(...page)));
}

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
        { title: 'Remedy', cell: remedyCell, class: 'long' },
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
