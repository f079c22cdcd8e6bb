// SPDX-License-Identifier: Apache-2.0
// The sites and rollouts of a hub. Everything in a report is untrusted text.
import { actionButtons } from '../actions';
import { rpc, site as shownSite } from '../api';
import { ask, showOnce } from '../dialog';
import { Child, h, Props } from '../dom';
import { availabilityText, count, groupBy, moment } from '../format';
import { askFor } from '../prompt';
import { query } from '../query';
import { Page } from '../route';
import { hasRole, invalidate } from '../state';
import { Column, table } from '../table';
import { FleetMonth, FleetOverview, FleetReport, FleetRevocation, FleetRolloutOverview, FleetSiteOverview, Kind } from '../types';
import { badge, card, changeButton, heading, link, loaded, soft, Tone } from '../widgets';
import { objectPage } from './resources';

const TONES: Record<string, Tone> = {
  ok: 'good', complete: 'good', warning: 'warn', critical: 'bad', offline: 'bad', stopped: 'bad', running: 'busy',
  ended: 'good', open: 'warn', unmatched: 'bad', refused: 'bad', outdated: 'bad', failed: 'bad',
};

async function load(after = ''): Promise<FleetOverview> {
  const page = await rpc('fleet.status', { after });
  return page.next ? { ...page, sites: [...page.sites, ...(await load(page.next)).sites] } : page;
}

function scanOf({ scan }: FleetReport, site: FleetSiteOverview): string {
  if (!scan) return '-';
  if (scan.vulnerable) return `${scan.vulnerable} vulnerable`;
  if (scan.unknown) return `${scan.unknown} unknown`;
  return site.health === 'offline' ? 'unknown' : 'clean';
}

function reported(title: string, text: (report: FleetReport, site: FleetSiteOverview) => string): Column<FleetSiteOverview> {
  const value = (site: FleetSiteOverview): string => site.report ? text(site.report, site) : '-';
  return { title, value, cell: site => site.health === 'offline' ? soft(value(site)) : value(site), class: 'wide' };
}

function noteOf({ health, seen, report, rollouts }: FleetSiteOverview): string {
  if (health === 'offline' && seen) return `Last seen ${moment(seen)}`;
  const result = rollouts?.find(({ reason, drift }) => drift ?? reason);
  return report?.alert ?? (result ? `${result.name}: ${result.drift ?? result.reason}` : report?.risk ?? '');
}

function problemsOf({ problems = [] }: FleetSiteOverview): string {
  return problems.join(', ');
}

function openLink(name: string, style = ''): Child {
  return !shownSite && h('a.button', { class: style, href: `?site=${encodeURIComponent(name)}#/`, 'aria-label': `Open site ${name}` }, 'Open');
}

function addSite(): void {
  askFor({
    title: 'Add site', confirm: 'Create token', required: ['name'],
    text: () => h('p', {}, 'A site is another cluster that you manage from here. It connects to this one, so it can be behind NAT.'),
    fields: () => ({
      name: { 'x-kedge-example': 'shop-12' },
      address: { description: 'where the site reaches this hub; by default, at the addresses of its nodes', 'x-kedge-example': 'hub.example.com:7443' },
    }),
    submit: async values => {
      const { token, expires } = await rpc('fleet-site.token', values);
      invalidate();
      showOnce(`Enrol ${values.name}`, token, h('p', {}, 'Run ', h('code', {}, 'kedge fleet enrol --role operator -'),
        ` at the site, and paste this token before ${moment(expires)}. The role is the most that this hub may do there.`));
    },
  });
}

export function addSiteButton(props: Props = {}): Child {
  return !shownSite && hasRole('admin') && changeButton('Add site', addSite, props);
}

function siteTable(rows: FleetSiteOverview[]): Child {
  return table({
    id: 'fleet', rows, key: row => row.name, hasFilter: true,
    empty: 'No sites. Add one to make this cluster a hub.',
    columns: [
      { title: 'Site', cell: row => link('fleet-site', row.name), value: row => row.name },
      { title: 'Ring', cell: row => String(row.ring), value: row => row.ring, class: 'wide' },
      { title: 'Health', cell: row => badge(TONES[row.health] ?? 'off', row.health), value: row => row.health },
      reported('Nodes', report => `${report.nodes_up}/${report.nodes}${report.nodes_asleep ? ` (${report.nodes_asleep} asleep)` : ''}`),
      reported('VMs', report => `${report.vms_running}/${report.vms}${report.vms_not_up ? ` (${report.vms_not_up} not up)` : ''}`),
      reported('Failover', report => report.failover ?? '-'),
      reported('Version', report => report.versions),
      reported('Updates', ({ updates }) =>
        (updates?.security ? `${updates.security} security` : String(updates?.pending || (updates?.security === 0 ? updates.pending ?? '-' : '-'))) + (updates?.reboots ? ', reboot' : '')),
      reported('Backups', report => report.backups),
      reported('Compliance', ({ compliance }) => !compliance ? '-' : compliance.violations ? count(compliance.violations, 'violation') : 'ok'),
      reported('Scan', scanOf),
      reported('Role', report => [report.role, report.delegate_identity && 'identity', report.delegate_secrets && 'secrets'].filter(Boolean).join(' + ')),
      { title: 'Problems', cell: problemsOf, value: problemsOf, class: 'wide' },
      { title: 'Note', cell: noteOf, value: noteOf, class: 'text long' },
      { title: '', cell: row => row.report && row.health !== 'offline' && openLink(row.name, 'small'), class: 'number' },
    ],
  });
}

function rolloutAction(row: FleetRolloutOverview): Child {
  const object = { name: row.name, status: row };
  const action = row.awaits_approval ? 'approve' : row.failed || row.state === 'stopped' ? 'retry' : '';
  return !!action && actionButtons('fleet-rollout', [object], action, { class: 'small' });
}

function rolloutTable(rows: FleetRolloutOverview[]): Child {
  return table({
    id: 'rollouts', rows, key: row => row.name, empty: 'No rollouts.',
    columns: [
      { title: 'Rollout', cell: row => hasRole('admin') ? link('fleet-rollout', row.name) : row.name, value: row => row.name },
      { title: 'State', cell: row => row.blocked ? badge('warn', 'blocked') : badge(TONES[row.state] ?? 'off', row.state), value: row => row.state },
      { title: 'Ring', cell: row => String(row.ring ?? '-') },
      { title: 'Passed', cell: row => `${row.passed} of ${row.sites}${row.failed ? `, ${row.failed} failed` : ''}` },
      { title: 'Next window', cell: row => row.next_window && moment(row.next_window), class: 'wide' },
      { title: 'Next run', cell: row => row.next_run && moment(row.next_run), class: 'wide' },
      { title: 'Reason', cell: row => row.reason ?? (row.revert && 'sends the previous documents'), class: 'text long' },
      { title: '', cell: rolloutAction, class: 'number' },
    ],
  });
}

function revoke(): void {
  askFor({
    title: 'End access', confirm: 'End access', isDestructive: true, required: ['user'],
    text: () => h('p', {}, 'Ends the sessions, logins and tokens of a person here and at every site. A site that is offline gets it when it returns. Disable the account first.'),
    fields: () => ({ user: { description: 'PROVIDER/NAME, or a local user', 'x-kedge-example': 'corp/anna' } }),
    submit: values => rpc('fleet.revoke', values).then(invalidate),
  });
}

function revokedTable({ sites = [], counts }: FleetRevocation): Child {
  return [table({
    id: 'revoked', rows: sites, key: row => row.name ?? '', empty: 'No site has matched.',
    columns: [
      { title: 'Site', cell: row => row.name ?? soft('this hub') },
      { title: 'State', cell: row => badge(TONES[row.state] ?? 'off', row.state) },
      {
        title: 'Note', class: 'text long',
        cell: row => row.reason ?? [count(row.sessions, 'session'), count(row.logins, 'login'), count(row.tokens, 'token')].join(', '),
      },
    ],
  }), !!counts.unmatched && h('p', {}, `The name matches nothing at ${count(counts.unmatched, 'site')}.`)];
}

function showRevocation(user: string): void {
  ask({
    title: `Revocation of ${user}`, confirm: 'Send to no further site', isDestructive: true,
    body: () => loaded(query(`fleet.revocations ${user}`, 2000, () => rpc('fleet.revocations', { user })), ({ revocations }) => revocations.map(revokedTable)),
    submit: () => rpc('fleet.cancel_revocation', { user }).then(invalidate),
  });
}

function revocationCard(): Child {
  const rows = hasRole('auditor') && query('fleet.revocations', 5000, () => rpc('fleet.revocations')).data?.revocations || [];
  const sites = ({ counts }: FleetRevocation): string =>
    Object.entries(counts).filter(([, n]) => n).map(([state, n]) => `${n} ${state}`).join(', ');
  return rows.length > 0 && card('Revocations', null, table({
    id: 'revocations', rows, key: row => row.user, empty: 'No revocations.',
    columns: [
      { title: 'User', cell: row => row.user, value: row => row.user, class: 'text' },
      { title: 'State', cell: row => badge(TONES[row.state] ?? 'busy', row.state), value: row => row.state },
      { title: 'Sites', cell: sites, class: 'text' },
      { title: 'Requested', cell: row => `${moment(row.created)} by ${row.by}`, class: 'wide' },
      {
        title: '', class: 'number',
        cell: row => !shownSite && hasRole('admin') && changeButton('Sites', () => showRevocation(row.user), { class: 'small', 'aria-label': `Sites of ${row.user}` }),
      },
    ],
  }));
}

function content({ sites, rollouts }: FleetOverview): Child {
  const totals = [...groupBy(sites, site => site.health)].map(([health, group]) => `${group.length} ${health}`);
  return [rollouts.length > 0 && card('Rollouts', null, rolloutTable(rollouts)), card('Sites', soft(totals.join(', ')), siteTable(sites)),
    revocationCard()];
}

export function fleetPage(): Page {
  return {
    title: 'Fleet',
    view: () => [
      heading({
        title: 'Fleet', lead: 'The clusters that this hub manages.',
        actions: [!shownSite && hasRole('admin') && changeButton('End access', revoke), addSiteButton({ class: 'primary' })],
      }),
      loaded(query('fleet.status', 5000, load), content),
    ],
  };
}

interface SiteMonth { site: FleetSiteOverview; month?: FleetMonth }

function linkInto({ name, health }: FleetSiteOverview, page: string, text: string): Child {
  return shownSite || health === 'offline' ? text : h('a', { href: `?site=${encodeURIComponent(name)}#/${page}` }, text);
}

function lowestCell({ site, month }: SiteMonth): Child {
  if (!month) return soft('not reported');
  return badge(month.missed ? 'warn' : site.health === 'offline' ? 'off' : 'good', linkInto(site, 'availability', availabilityText(month.lowest)));
}

function availabilityTable({ sites }: FleetOverview): Child {
  const rows = sites.flatMap((site): SiteMonth[] => {
    const months = site.report?.availability ?? [];
    return months.length > 0 ? months.map(month => ({ site, month })) : [{ site }];
  });
  return table({
    id: 'fleet-availability', rows, key: ({ site, month }) => `${site.name} ${month?.month}`, hasFilter: true, empty: 'No sites.',
    columns: [
      {
        title: 'Site', value: ({ site }) => site.name, class: 'text',
        cell: ({ site }) => [link('fleet-site', site.name), site.health === 'offline' && h('small.detail', {}, noteOf(site))],
      },
      { title: 'Month', cell: ({ month }) => month?.month, value: ({ month }) => month?.month ?? '' },
      { title: 'Lowest', cell: lowestCell, value: ({ month }) => month?.lowest ?? -1 },
      { title: 'VM', cell: ({ month }) => month?.vm, value: ({ month }) => month?.vm ?? '', class: 'wide' },
      { title: 'VMs below target', cell: ({ month }) => month && `${month.missed} of ${month.vms}`, value: ({ month }) => month?.missed ?? -1, class: 'number wide' },
      {
        title: 'Incidents', value: ({ month }) => month?.incidents ?? -1, class: 'number',
        cell: ({ site, month }) => month && linkInto(site, 'incidents', String(month.incidents)),
      },
    ],
  });
}

export function fleetAvailabilityPage(): Page {
  return {
    title: 'Site availability',
    view: () => [
      heading({ title: 'Site availability', lead: 'The lowest availability of a VM at each site, in this month and the previous one.' }),
      h('section.card', {}, loaded(query('fleet.status', 5000, load), availabilityTable)),
    ],
  };
}

export function fleetSitePage(kind: Kind, name: string, tab: string): Page {
  return objectPage(kind, name, tab, () => openLink(name, 'primary'));
}
