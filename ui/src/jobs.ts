// SPDX-License-Identifier: Apache-2.0
// Background jobs: starting one, waiting for it, and showing its progress.
import { actionButtons } from './actions';
import { ApiError, messageOf, rpc } from './api';
import { toast } from './dialog';
import { Child, h, VNode } from './dom';
import { bytes, capitalize, percent, title, withLocalTimes } from './format';
import { invalidate } from './state';
import { table } from './table';
import { Doc, Job } from './types';
import { badge, link, meter, soft, time, Tone, withCode } from './widgets';

const POLL_MS = 1000;
const TONES: Record<string, Tone> = { succeeded: 'good', failed: 'bad', cancelled: 'off' };
const TITLES: Record<string, string> = {
  'backup-snapshot': 'Snapshot', 'backup-verify': 'Verification', 'backup-prune': 'Pruning', 'backup-forget': 'Point deletion',
  'backup-restore': 'Restore', 'backup-rollback': 'Rollback', 'backup-drill': 'Drill', 'backup-export': 'Export',
  'backup-destroy': 'Repository deletion', 'backup-site': 'Recovery plan',
};

/** Sequences of jobs that this page drives. Closing it would leave them unfinished. */
export const sequences = new Set<Promise<unknown>>();

export function isActive(job: Job): boolean {
  return !(job.state in TONES);
}

export async function startJob(method: string, parameters: Doc): Promise<string> {
  const { id } = await rpc<{ id: string }>(method, parameters);
  invalidate();
  return id;
}

/** Outlasts a lost connection, as the job does. */
export async function endOf(id: string): Promise<Job> {
  for (;;) {
    await new Promise(resolve => setTimeout(resolve, POLL_MS));
    try {
      const { job } = await rpc<{ job: Job }>('job.show', { name: id });
      if (!isActive(job)) return job;
    } catch (error) {
      if (!(error instanceof ApiError) || (error.status > 0 && error.status < 500)) throw error;
    }
  }
}

/** Reports the outcome on whichever page is shown by then. */
export function announce(what: string, end: Promise<Job>): void {
  const report = (text: string, isError = false): void => toast(what + text, isError, what);
  report(' started');
  end.then(
    job => job.state === 'failed' ? report(` failed: ${withLocalTimes(job.error ?? '')}`, true)
      : report(job.state === 'cancelled' ? ' was cancelled' : ' succeeded'),
    error => report(`: see Jobs for the result. ${capitalize(messageOf(error))}`, true)).finally(invalidate);
}

/** Resolves once the job exists. */
export async function runJob(what: string, method: string, parameters: Doc): Promise<void> {
  announce(what, endOf(await startJob(method, parameters)));
}

export function progress(done: number, total: number): VNode {
  return h('span.usage', {}, meter(done, total, 'Progress', 1), h('span', {}, `${percent(done / total)} of ${bytes(total)}`));
}

export function jobTitle({ kind }: Job): string {
  return TITLES[kind] ?? title(kind.replace('.', ' '));
}

export function jobDetail(job: Job): Child {
  if (job.state === 'running' && job.done_bytes !== undefined) {
    return job.total_bytes ? progress(job.done_bytes, job.total_bytes) : bytes(job.done_bytes);
  }
  if (job.state === 'succeeded' || !job.error) return soft(job.summary);
  return withCode(withLocalTimes(job.attempt > 1 || isActive(job) ? `Attempt ${job.attempt}: ${job.error}` : capitalize(job.error)));
}

/** Newest first. */
export function jobTable(id: string, rows: Job[]): Child {
  return table({
    id, rows: [...rows].reverse(), key: job => job.id, empty: 'No jobs. Image downloads, backups and restores appear here.',
    columns: [
      { title: 'Job', cell: job => [jobTitle(job), ' ', h('b', {}, job.object)], value: job => job.object, class: 'text' },
      { title: 'State', cell: job => badge(TONES[job.state] ?? 'busy', job.state), value: job => job.state },
      { title: 'Details', cell: jobDetail, class: 'text long' },
      { title: 'Node', cell: job => link('node', job.node), class: 'wide' },
      { title: 'Created', cell: job => [time(job.created), soft(` by ${job.actor}`)], value: job => job.created, class: 'wide' },
      { title: '', cell: job => actionButtons('job', [{ ...job, name: job.id }]), class: 'number' },
    ],
  });
}
