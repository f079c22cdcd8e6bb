// SPDX-License-Identifier: Apache-2.0
// The sections of the sidebar, their tabs, and the pages of each tab.
import { site } from './api';
import { Child } from './dom';
import { title } from './format';
import { isFixedPage } from './pages';
import { query, read, versionOf } from './query';
import { href } from './route';
import { canRead, hasRole, isMember, state } from './state';
import { ResourceList } from './types';
import { linkBar } from './widgets';

/** The search also finds a page by its keywords. */
export type Entry = [segment: string, label: string, keywords?: string];
interface Tab { label: string; pages: Entry[] }
export interface Section { label: string; icon: string; tabs: Tab[] }

function section(label: string, icon: string, ...tabs: (Tab | Entry)[]): Section {
  return { label, icon, tabs: tabs.map(tab => Array.isArray(tab) ? { label: tab[1], pages: [tab] } : tab) };
}

function group(label: string, ...pages: Entry[]): Tab {
  return { label, pages };
}

const SECTIONS = [
  section('Overview', 'overview', ['', 'Overview', 'health alerts dashboard']),
  section('VMs', 'vms', ['vms', 'VMs', 'virtual machines containers firewall snapshots'], ['stacks', 'Stacks', 'compose applications services'],
    ['vm-sets', 'VM sets', 'scale template rolling update'],
    ['patch-plans', 'Patching', 'guest updates apt packages'], ['ova-imports', 'Imports', 'appliance vmware proxmox libvirt hyper-v']),
  section('Nodes', 'nodes', ['nodes', 'Nodes', 'hosts drain maintenance timing smart disk health interfaces nics bonds cpu uptime'], ['node-profiles', 'Profiles', 'zones labels'],
    ['devices', 'Devices', 'usb pci gpu passthrough'], ['planning', 'Planning', 'capacity forecast balance usage cost report'],
    ['host-updates', 'Updates', 'upgrade patch security versions kernel'], ['power', 'Power', 'site shutdown rolling reboot']),
  section('Storage', 'volumes', ['volumes', 'Volumes', 'disks replicas'], ['images', 'Images', 'iso upload download catalog template'],
    ['container-registries', 'Registries', 'docker']),
  section('Networks', 'networks', ['networks', 'Networks', 'vlan bridge dhcp'], ['load-balancers', 'Load balancers'], ['vpns', 'VPNs', 'wireguard']),
  section('Backups', 'backups', ['backups', 'Status', 'restore'], ['backup-policies', 'Policies', 'schedules retention'],
    ['backup-targets', 'Targets', 's3 azure nfs key'], ['repositories', 'Repositories', 'restore deleted'],
    ['recovery-plans', 'Second site', 'disaster failover failback']),
  section('Incidents', 'incidents', ['incidents', 'Incidents', 'outage crash freeze interruption'],
    ['availability', 'Availability', 'sla downtime month csv'], ['failovers', 'Failovers'],
    ['maintenance-windows', 'Maintenance', 'planned work window'], ['silences', 'Silences', 'alerts mute']),
  section('Activity', 'events', ['events', 'Events', 'log history'], ['jobs', 'Tasks', 'jobs history running migrations scheduled backups'],
    ['audit', 'Audit trail'], ['compliance', 'Compliance', 'violations report fix'], ['vulnerabilities', 'Vulnerabilities', 'scan cve security']),
  section('Fleet', 'fleet', ['fleet', 'Status', 'hub add site'], ['fleet-sites', 'Sites'], ['fleet-rollouts', 'Rollouts'],
    ['fleet-availability', 'Site availability']),
  section('Settings', 'settings',
    group('Access', ['users', 'Users', 'accounts passwords'], ['projects', 'Projects', 'quotas teams'], ['role-grants', 'Role grants'],
      ['user-tokens', 'Tokens', 'api'], ['identity-providers', 'Identity providers', 'sso oidc ldap active directory'],
      ['directory-users', 'Directory users', 'active directory two-factor totp'],
      ['login-policies', 'Login policy', 'two-factor totp mfa 2fa idle timeout session password lockout'], ['access', 'Who has access', 'credentials']),
    group('Alerts', ['notifications', 'Notifications', 'email smtp webhook'], ['metrics-targets', 'Metrics targets', 'prometheus'],
      ['audit-policies', 'Audit policy', 'retention'], ['audit-targets', 'Audit targets', 'syslog']),
    group('Security', ['secrets', 'Secrets'], ['certificates', 'Certificates', 'ca tls'], ['encryption', 'Encryption'],
      ['encryption-policies', 'Encryption policy'], ['key-providers', 'Key providers', 'tpm vault kms']),
    group('Policies', ['placement-policies', 'Placement', 'admission balancing'], ['policies', 'Compliance policies'],
      ['vulnerability-scans', 'Vulnerability scan']),
    group('Automation', ['sources', 'Git sources', 'gitops'], ['apply', 'Apply YAML'], ['image-sources', 'Image sources'],
      ['download-policies', 'Download policy', 'rate bandwidth'], ['fleet-links', 'Link to a hub']),
    group('Costs', ['price-lists', 'Prices'], ['budgets', 'Budgets']),
    group('Cluster', ['management-addresses', 'Management address', 'floating virtual ip vip'], ['web-servers', 'Web servers', 'https acme'])),
];

const LISTED = new Set(SECTIONS.flatMap(pagesOf).map(([segment]) => segment));

export function pagesOf({ tabs }: Section): Entry[] {
  return tabs.flatMap(tab => tab.pages);
}

export function isOffered(segment: string): boolean {
  const kind = state.kinds.find(candidate => candidate.path === segment);
  if (['access', 'audit', 'certificates'].includes(segment)) return hasRole('auditor');
  if (segment === 'power') return hasRole('admin');
  if (['nodes', 'recovery-plans', 'fleet', 'fleet-availability', 'encryption'].includes(segment)) return !isMember();
  if (segment === 'apply') return hasRole('operator', true);
  return kind ? segment === 'projects' || canRead(kind) : isFixedPage(segment);
}

/** What the user may open. A kind that is not listed above appears under Settings, Cluster. */
export function sections(): Section[] {
  const others = state.kinds.filter(kind => !LISTED.has(kind.path)).map((kind): Entry => [kind.path, title(kind.kind)]);
  const offered = ({ label, pages }: Tab): Tab => ({ label, pages: [...pages, ...label === 'Cluster' ? others : []].filter(([segment]) => isOffered(segment)) });
  return SECTIONS.map(all => ({ ...all, tabs: all.tabs.map(offered).filter(tab => tab.pages.length > 0) })).filter(({ tabs }) => tabs.length > 0);
}

export function contains(pages: Entry[], segment: string): boolean {
  return pages.some(([other]) => other === segment);
}

export function firstOf(pages: Entry[]): string {
  return href(pages[0]?.[0] ?? '');
}

export function isHub(): boolean {
  const load = (): Promise<ResourceList> => read('resource.list', { kind: 'fleet-site', limit: 1 });
  return !site && !!query('hub', 60e3, load, versionOf('fleet-site')).data?.resources.length;
}

export function sectionTabs(segment: string): Child {
  const { label = '', tabs = [] } = sections().find(candidate => contains(pagesOf(candidate), segment)) ?? {};
  const current = tabs.find(tab => contains(tab.pages, segment));
  return current && [
    tabs.length > 1 && linkBar('tabs.section', label, tabs.map(tab => [firstOf(tab.pages), tab.label, tab === current])),
    current.pages.length > 1 && linkBar('pills', current.label, current.pages.map(([other, text]) => [href(other), text, other === segment])),
  ];
}
