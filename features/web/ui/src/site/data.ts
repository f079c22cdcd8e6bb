// SPDX-License-Identifier: Apache-2.0
// The VMs and volumes of recovery plans, as this site sees them.
import { jobs, query, Query, read, resources } from '../query';
import { kindNamed } from '../state';
import { Job, SiteMember, SiteMembers } from '../types';

export const SITE_JOB = 'backup-site';

export type SiteVm = SiteMember & { kind: 'vm' | 'volume' };

export function siteNeeds(): Query<SiteMembers> {
  return query('site.needs', 5000, () => read('site.vms'));
}

/** The volumes come first, as in a failover. */
export function siteVms(): Query<SiteVm[]> {
  return query('site.vms', 2000, async () => {
    const { vms, volumes } = await read('site.vms');
    return [...volumes.map((row): SiteVm => ({ ...row, kind: 'volume' })), ...vms.map((row): SiteVm => ({ ...row, kind: 'vm' }))];
  });
}

export function isStandby({ state }: SiteVm): boolean {
  return ['missing', 'syncing', 'ready', 'testing'].includes(state);
}

/** Without plans, their VMs are not polled. */
export function standbys(of: SiteVm['kind'] = 'vm'): SiteVm[] {
  const kind = kindNamed('recovery-plan');
  return kind && resources(kind).data?.length ? siteVms().data?.filter(row => row.kind === of && isStandby(row)) ?? [] : [];
}

export function siteJobs(plan?: string): Job[] {
  return (jobs().data ?? []).filter(job => job.kind === SITE_JOB && (!plan || job.object === plan));
}
