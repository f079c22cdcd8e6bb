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

const POLL_MIN_MS = 250, POLL_MAX_MS = 2000;
const TONES: Record<string, Tone> = { succeeded: 'good', failed: 'bad', cancelled: 'off' };
const TITLES: Record<string, string> = {
  'backup-snapshot': 'Snapshot', 'backup-verify': 'Verification', 'backup-prune': 'Pruning', 'backup-forget': 'Point deletion',
  'backup-restore': 'Restore', 'backup-rollback': 'Rollback', 'backup-drill': 'Drill', 'backup-export': 'Export',
  'backup-rebuild': 'Rebuild',
  'backup-clone': 'Clone', 'backup-destroy': 'Repository deletion', 'backup-site': 'Recovery plan',
};

export function isActive(job: Job): boolean {
  return !(job.state in TONES);
}

/** Outlasts a lost connection, as the job does. */
async function endOf(id: string): Promise<Job> {
  for (let delay = POLL_MIN_MS; ; delay = Math.min(1.5 * delay, POLL_MAX_MS)) {
    await new Promise(resolve => setTimeout(resolve, delay));
    try {
      const { job } = await rpc<{ job: Job }>('job.show', { name: id });
      if (!isActive(job)) return job;
    } catch (error) {
      if (!(error instanceof ApiError) || (error.status > 0 && error.status < 500)) throw error;
    }
  }
}

/** Resolves once the job exists. Its outcome is reported on whichever page is shown by then. */
export async function runJob(what: string, method: string, parameters: Doc): Promise<void> {
  const report = (text: string, isError = false): void => toast(what + text, isError, what);
  const { id } = await rpc<{ id: string }>(method, parameters);
  invalidate();
  report(' started');
  endOf(id).then(
    job => job.state === 'failed' ? report(` failed: ${withLocalTimes(job.error ?? '')}`, true)
      : job.warning ? report(` succeeded, but ${job.warning}`, true)
        : report(job.state === 'cancelled' ? ' was cancelled' : ' succeeded'),
    error => report(`: see Jobs for the result. ${capitalize(messageOf(error))}`, true)).finally(invalidate);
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
  if (job.warning) return withCode(`Warning: ${job.warning}`);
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
