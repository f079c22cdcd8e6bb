// SPDX-License-Identifier: Apache-2.0
// Links to the manual, which the node serves, and the download of a support bundle.
import { path, site } from './api';
import { download } from './csv';
import { ask, toast } from './dialog';
import { h, VNode } from './dom';
import { segmentsOf } from './route';
import { hasRole } from './state';
import { button, icon } from './widgets';

/** For each guide, the pages that it describes, as SECTION or SECTION/TAB. */
const GUIDES: Record<string, string> = {
  vms: 'vms', snapshots: 'vms/backups', networks: 'networks vms/firewall nodes/network', 'vm-sets': 'vm-sets', patching: 'patch-plans',
  import: 'ova-imports', nodes: 'nodes', disks: 'nodes/storage', placement: 'node-profiles placement-policies', devices: 'devices',
  planning: 'planning price-lists budgets', updates: 'host-updates', power: 'power', volumes: 'volumes', images: 'images image-sources download-policies',
  containers: 'container-registries', 'load-balancers': 'load-balancers', vpn: 'vpns', backups: 'backups backup-policies repositories',
  'backup-storage': 'backup-targets',
  'second-site': 'recovery-plans', monitoring: 'events silences failovers metrics-targets', jobs: 'jobs', audit: 'audit audit-policies audit-targets',
  policies: 'compliance policies', vulnerabilities: 'vulnerabilities vulnerability-scans', fleet: 'fleet fleet-availability fleet-sites fleet-rollouts fleet-links',
  users: 'access users user-tokens role-grants', projects: 'projects', incidents: 'incidents availability', maintenance: 'maintenance-windows',
  'two-factor': 'directory-users', 'login-policy': 'login-policies', identity: 'identity-providers', notifications: 'notifications', secrets: 'secrets',
  certificates: 'certificates', encryption: 'encryption encryption-policies', 'key-providers': 'key-providers', gitops: 'sources', changes: 'apply',
  'stack-recovery': 'stacks', 'management-address': 'management-addresses', api: 'web-servers',
};

export function guideAddress(guide: string): string {
  return `manual-guides-${guide}.html`;
}

function guideOfPage(): string {
  const [section = '', , tab = ''] = segmentsOf(location.hash);
  const about = (page: string): string | undefined => Object.keys(GUIDES).find(guide => GUIDES[guide]?.split(' ').includes(page));
  return guideAddress(about(`${section}/${tab}`) ?? about(section) ?? 'web-ui');
}

async function fetchBundle(): Promise<void> {
  const response = await fetch(path('support-bundle') + (site && `?site=${encodeURIComponent(site)}`), { cache: 'no-store' })
    .catch(() => Promise.reject(new Error('The node did not respond.')));
  if (!response.ok) throw new Error((await response.json() as { error: { text: string } }).error.text);
  const name = /filename="(.*)"/.exec(response.headers.get('Content-Disposition') ?? '')?.[1] ?? 'kedge-support.tar.gz';
  download(name, await response.blob());
  toast(`Downloaded ${name}`);
}

export function askForBundle(): void {
  let isBusy = false;
  ask({
    title: 'Download a support bundle', confirm: () => isBusy ? 'Collecting…' : 'Download',
    body: () => [
      h('p', {}, `The archive has the state of ${site || 'the cluster'}${hasRole('admin') ? ' and the logs of all nodes' : ', as far as you may read it. Only an admin gets the logs'}. `,
        'Kedge sends it nowhere.'),
      h('p', {}, 'It contains no keys, passwords or disks, but names, addresses and error messages. ',
        h('a', { href: `${guideAddress('support')}#privacy`, target: '_blank' }, 'Review it'), ' before you share it.'),
    ],
    submit: () => {
      isBusy = true;
      return fetchBundle().finally(() => isBusy = false);
    },
  });
}

export function helpLink(): VNode {
  return h('a.button.plain.wide', { href: guideOfPage(), target: '_blank', 'aria-label': 'Help for this page', title: 'Help for this page' }, icon('help'));
}

export function helpFooter(): VNode {
  const links = [[guideOfPage(), 'Help for this page'], ['manual.html', 'Manual'], [guideAddress('troubleshooting'), 'Troubleshooting']];
  return h('footer', {}, links.map(([href, text]) => h('a', { href, target: '_blank' }, text)), button('Support bundle', askForBundle));
}
