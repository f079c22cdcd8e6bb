// SPDX-License-Identifier: Apache-2.0
// The objects that violate each policy.
import { Child } from '../dom';
import { askForFixes } from '../fixes';
import { withLocalTimes } from '../format';
import { query, read } from '../query';
import { Page } from '../route';
import { hasRole } from '../state';
import { table } from '../table';
import { ComplianceResult, Resource } from '../types';
import { badge, card, changeButton, empty, heading, link, loaded, soft, withCode } from '../widgets';
import { assessmentCard } from './assessment';

async function resultsOf(policy: string, after = ''): Promise<ComplianceResult[]> {
  const { results, next } = await read('compliance.results', { policy, after });
  return next ? [...results, ...await resultsOf(policy, next)] : results;
}

function policyCard({ name, spec }: Resource): Child {
  const results = query(`compliance ${name}`, 30e3, () => resultsOf(name), JSON.stringify(spec));
  const passed = results.data?.filter(row => row.result === 'passed').length;
  return card(name, results.data && soft(`${String(spec.effect)}; ${passed} passed`), loaded(results, rows => table({
    id: `compliance-${name}`, rows: rows.filter(row => row.result !== 'passed' || row.skipped_disks), key: row => row.name, empty: 'No violations.',
    columns: [
      { title: 'Name', cell: row => row.name.startsWith('(') ? `${row.kind} ${row.name}` : link(row.kind, row.name), value: row => row.name },
      { title: 'Result', cell: row => badge(row.result === 'violated' ? 'warn' : 'off', row.result), value: row => row.result },
      { title: 'Evidence', cell: row => row.evidence, class: 'text' },
      { title: 'Exemption', cell: row => row.exempt_until && `until ${withLocalTimes(row.exempt_until)}: ${row.exemption_reason}`, class: 'text' },
    ],
  })));
}

export function compliancePage(): Page {
  const assessment = assessmentCard();
  return {
    title: 'Compliance',
    view: () => [
      heading({
        title: 'Compliance', lead: withCode('For a report with control numbers and vulnerabilities, run `kedge compliance report`.'),
        actions: hasRole('operator', true) && changeButton('Apply defaults', askForFixes),
      }),
      hasRole('auditor') && assessment(),
      loaded(query('compliance', 30e3, () => read('resource.list', { kind: 'policy' })), ({ resources }) => {
        const checks = resources.filter(policy => policy.spec.effect !== 'default');
        return checks.length > 0 ? checks.map(policyCard) : empty('No policy audits or denies anything.');
      }),
    ],
  };
}
