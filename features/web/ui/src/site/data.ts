// SPDX-License-Identifier: Apache-2.0
// The VMs and volumes of recovery plans, as this site sees them.
import { jobs, query, Query, read, resources } from '../query';
import { kindNamed } from '../state';
import { Job } from '../types';

export const SITE_JOB = 'backup-site';

export interface Measurement { time: string; duration_ms: number }

export interface SiteVm {
  plan: string; name: string; state: 'active' | 'conflict' | 'leaving' | 'missing' | 'syncing' | 'ready' | 'testing';
  /** The name of its backups. */
  subject: string;
  kind: 'vm' | 'volume';
  point_time: string | null;
  /** With an `rpo`: how far the standby is behind, what an unplanned failover would lose, and why no deltas flow. */
  rpo_ms?: number | null; lag_ms?: number | null; lag_is_estimate?: boolean; loss?: string | null; delta_error?: string | null;
  /** The other site has handed it over to this one. */
  released: boolean;
  /** This site has handed it over, and the other has not taken it yet. */
  handed_over: boolean;
  diverged: boolean; snapshot: string | null; problem: string | null; blocked?: boolean; unverified?: boolean;
  last_test: Measurement | null; last_failover: Measurement | null;
  skipped_disks?: string[];
}

export interface Remark { plan: string; kind: string; name: string; problem: string | null }
/** What the VMs of a plan need. */
export interface SiteObject extends Remark { state: 'carried' | 'own' | 'missing'; blocked: boolean }
interface Needs { objects?: SiteObject[]; remarks?: Remark[] }

export function siteNeeds(): Query<Needs> {
  return query('site.needs', 5000, () => read<Needs>('site.vms'));
}

/** The volumes come first, as in a failover. */
export function siteVms(): Query<SiteVm[]> {
  return query('site.vms', 2000, async () => {
    const { vms, volumes = [] } = await read<{ vms: SiteVm[]; volumes?: SiteVm[] }>('site.vms');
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
