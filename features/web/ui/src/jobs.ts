// SPDX-License-Identifier: Apache-2.0
// Background jobs: starting one, waiting for it, and showing its progress.
import { actionButtons } from './actions';
import { ApiError, messageOf, rpc } from './api';
import { subjectName } from './backup/data';
import { toast } from './dialog';
import { Child, h, VNode } from './dom';
import { bytes, capitalize, duration, percent, title, withLocalTimes } from './format';
import { invalidate, state } from './state';
import { table } from './table';
import { Doc, Job, JobMethod, Task } from './types';
import { badge, link, meter, soft, time, Tone, withCode } from './widgets';

const POLL_MIN_MS = 250, POLL_MAX_MS = 2000;
const FIRST_PROGRESS_MS = 8000;
/** Only the job can read the repository, and so find that a name is taken. */
const CHECKED_BY_JOB: JobMethod[] = ['backup.run', 'backup.clone', 'backup.restore'];
const TONES: Record<string, Tone> = { succeeded: 'good', failed: 'bad', cancelled: 'off' };
const TITLES: Record<string, string> = {
  'backup-snapshot': 'Snapshot', 'backup-verify': 'Verification', 'backup-prune': 'Pruning', 'backup-forget': 'Deletion',
  'backup-restore': 'Restore', 'backup-rollback': 'Rollback', 'backup-drill': 'Drill', 'backup-export': 'Export',
  'backup-rebuild': 'Rebuild', 'image-convert': 'Conversion', 'image-capture': 'Template', 'volume-encrypt': 'Encryption',
  'backup-clone': 'Clone', 'backup-destroy': 'Repository deletion', 'backup-site': 'Recovery plan',
  'backup-copy': 'Copy of a target', 'backup-reset': 'Reset of a target', 'system-disk': 'New system disk',
};

export function isActive(job: Task): boolean {
  return !(job.state in TONES);
}

/** Outlasts a lost connection, as the job does. */
async function endOf(id: string): Promise<Job> {
  for (let delay = POLL_MIN_MS; ; delay = Math.min(1.5 * delay, POLL_MAX_MS)) {
    await new Promise(resolve => setTimeout(resolve, delay));
    try {
      const { job } = await rpc('job.show', { name: id });
      if (!isActive(job)) return job;
    } catch (error) {
      if (!(error instanceof ApiError) || (error.status > 0 && error.status < 500)) throw error;
    }
  }
}

/** Rejects if the job fails before it has done anything. It is then cancelled, so that it leaves no alert. */
async function awaitFirstProgress(id: string): Promise<void> {
  for (const end = Date.now() + FIRST_PROGRESS_MS; Date.now() < end;) {
    await new Promise(resolve => setTimeout(resolve, POLL_MIN_MS));
    const job = (await rpc('job.show', { name: id }).catch(() => undefined))?.job;
    if (job?.state === 'failed' && !job.done_bytes) {
      await rpc('job.cancel', { name: id }).catch(() => {}); // it stays listed under Tasks
      throw new Error(capitalize(job.error ?? 'the job has failed'));
    }
    if (!job || !isActive(job) || job.done_bytes || job.waiting || job.error) return;
  }
}

/** Resolves once the job exists. Its outcome is reported on whichever page is shown by then. */
export async function runJob(what: string, method: JobMethod, parameters: Doc): Promise<void> {
  const { id = '' } = await rpc(method, parameters);
  if (CHECKED_BY_JOB.includes(method)) await awaitFirstProgress(id);
  watchJob(what, id);
}

export function watchJob(what: string, id: string): void {
  const report = (text: string, isError = false): void => toast(what + text, isError, what);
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

export function jobTitle({ kind }: Task): string {
  return TITLES[kind] ?? title(kind.replace('.', ' '));
}

export function jobName(job: Task): Child {
  const isVm = state.status?.vms.some(vm => vm.name === job.object);
  return [jobTitle(job), ' ', h('b', {}, isVm ? link('vm', job.object) : subjectName({ vm: job.object }))];
}

export function jobBadge(job: Task): VNode {
  return badge(TONES[job.state] ?? 'busy', job.state);
}

/** How far it is, if that is known. */
export function ratioOf({ done_bytes: done = 0, total_bytes: total, percent: share }: Task): number | undefined {
  return total ? done / total : share && share / 100;
}

export function jobDetail(job: Task): Child {
  if (job.percent !== undefined) return h('span.usage', {}, soft(job.summary), meter(job.percent, 100, 'Progress', 1), `${job.percent}%`);
  if (job.waiting) return withCode(capitalize(job.waiting));
  if (job.state === 'running' && job.done_bytes !== undefined) {
    return job.total_bytes ? progress(job.done_bytes, job.total_bytes) : bytes(job.done_bytes);
  }
  if (job.warning) return withCode(`Warning: ${job.warning}`);
  if (job.state === 'succeeded' || !job.error) return soft(job.summary);
  return withCode(withLocalTimes(job.attempt > 1 || isActive(job) ? `Attempt ${job.attempt}: ${job.error}` : capitalize(job.error)));
}

function elapsed(job: Task): number {
  const end = isActive(job) || !job.updated ? Date.now() : Date.parse(job.updated);
  return job.created ? Math.max(0, end - Date.parse(job.created)) : 0;
}

export function taskTable(id: string, rows: Task[], hasFilter = false): Child {
  return table({
    id, rows, hasFilter, key: job => job.id ?? `${job.object} ${job.summary} ${job.created}`, empty: 'No tasks. Backups, migrations and downloads appear here.',
    columns: [
      { title: 'Task', cell: jobName, value: job => `${job.object} ${jobTitle(job)}`, class: 'text' },
      { title: 'State', cell: jobBadge, value: job => job.state },
      { title: 'Details', cell: jobDetail, value: job => job.error ?? job.summary, class: 'text long' },
      { title: 'Node', cell: job => link('node', job.node), value: job => job.node ?? '', class: 'wide' },
      { title: 'Started', cell: job => [job.created && time(job.created), job.actor && soft(` by ${job.actor}`)], value: job => `${job.created} ${job.actor ?? ''}`, class: 'long' },
      { title: 'Duration', cell: job => duration(elapsed(job)), value: elapsed, class: 'number wide' },
      { title: '', cell: job => job.id && actionButtons('job', [{ ...job, name: job.id }]), class: 'number' },
    ],
  });
}

/** Newest first. */
export function jobTable(id: string, rows: Task[]): Child {
  return taskTable(id, [...rows].reverse());
}
