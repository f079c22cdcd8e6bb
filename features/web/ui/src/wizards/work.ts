// SPDX-License-Identifier: Apache-2.0
// The requests with which a wizard plans and creates its objects. None of them changes an object that it has not created.
import { ApiError, rpc } from '../api';
import { Child, redraw } from '../dom';
import { capitalize, progressText } from '../format';
import { isActive, jobDetail } from '../jobs';
import { state } from '../state';
import { Changes, Doc, Job, JobMethod, Plan } from '../types';

const POLL_MS = 700;
const REPLICATION_MS = 10e3;
const LEFTOVER_DISKS_LEVEL = 23;

export interface Definition { documents: Doc[]; files?: Record<string, string> }

/** Revision 0 means "must not exist". Below that level, only such a condition keeps a VM from getting a deleted namesake's disks. */
function request({ documents, files }: Definition): Doc {
  const setsAside = (state.status?.level ?? 0) >= LEFTOVER_DISKS_LEVEL;
  const volumes = documents.flatMap(({ name, disks = [] }) => (disks as Doc[]).map(disk => ({ kind: 'volume', name: `${name}.${disk.name}` })));
  const preconditions = [...documents, ...setsAside ? [] : volumes].map(({ kind, name }) => ({ kind, name, revision: 0 }));
  return { documents, files, preconditions, leftover_disks: setsAside ? 'set-aside' : undefined };
}

export function dryRun(definition: Definition): Promise<Changes> {
  return rpc('resource.apply', { ...request(definition), dry_run: true });
}

/** The request may succeed after a reconnection, an election or a new login. */
export function isTransient(error: unknown): error is ApiError {
  return error instanceof ApiError && [0, 401, 503, 504].includes(error.status);
}

export function pause(): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, POLL_MS));
}

/** A test reads each node's own copy of the state, which gets a new object a moment after the leader. */
async function onceReplicated<T>(test: () => Promise<T>): Promise<T> {
  for (const end = Date.now() + REPLICATION_MS; ; await pause()) {
    try {
      return await test();
    } catch (error) {
      const isUnknown = error instanceof ApiError && (error.symbol === 'not-found' || error.detail === 'reference');
      if (!isUnknown || Date.now() > end) throw error;
    }
  }
}

export class Work {
  activity = '';
  detail: Child;
  /** Exists while the current activity can be stopped. */
  abort?: AbortController;
  /** Of the request that last created objects. */
  result?: Plan;
  /** The objects of a failed trial that are not deleted yet. */
  readonly leftovers: Doc[] = [];

  begin(activity: string): void {
    this.activity = activity;
    this.abort = undefined;
    this.report(null);
  }

  report(detail: Child): void {
    this.detail = detail;
    redraw();
  }

  allowStop(): AbortSignal {
    this.abort = new AbortController();
    return this.abort.signal;
  }

  /** Repeats `attempt` until it has a result or the user stops it. */
  async poll<T>(attempt: () => Promise<T | false>): Promise<T> {
    for (const signal = this.allowStop(); !signal.aborted; await pause()) {
      try {
        const result = await attempt();
        if (result) return result;
      } catch (error) {
        if (!isTransient(error)) throw error;
        this.report(capitalize(progressText(error.message)));
      }
    }
    throw new Error('Stopped at your request.');
  }

  async showJob(id: string): Promise<Job> {
    const { job } = await rpc('job.show', { name: id });
    this.report(jobDetail(job));
    return job;
  }

  private async awaitJob(id: string): Promise<Job> {
    const job = await this.poll(() => this.showJob(id).then(current => !isActive(current) && current));
    if (job.state !== 'succeeded') throw new Error(job.error ?? 'The job was cancelled.');
    return job;
  }

  /** A job that fails keeps its alert. */
  async completeJob(method: JobMethod, parameters: Doc): Promise<Job> {
    const { id = '' } = await rpc(method, parameters);
    return this.awaitJob(id);
  }

  /** A job that fails is cancelled, because it would leave an alert about an error that the user has seen. */
  async runJob(method: JobMethod, parameters: Doc): Promise<Job> {
    const { id = '' } = await rpc(method, parameters);
    try {
      return await this.awaitJob(id);
    } catch (error) {
      await rpc('job.cancel', { name: id }).catch(() => {}); // it stays listed under Jobs
      throw error;
    }
  }

  async create(definition: Definition): Promise<void> {
    this.result = await rpc('resource.apply', request(definition));
  }

  /** The server refuses a container until a job has pulled its image. */
  async createAfterPull(definition: Definition): Promise<void> {
    this.result = await this.poll(() => rpc('resource.apply', request(definition), { isUnrepeatable: true }));
  }

  /** Creates objects, and deletes them again unless `test` succeeds. */
  async trial<T>(documents: Doc[], test: () => Promise<T>): Promise<T> {
    const created: Doc[] = [];
    await this.create({ documents });
    try {
      for (const { kind, name } of documents) {
        created.unshift({ kind, name, revision: (await rpc('resource.get', { kind, name })).revision });
      }
      return await onceReplicated(test);
    } catch (error) {
      this.leftovers.push(...created);
      await this.cleanUp().catch(() => {}); // repeated before the next attempt
      throw error;
    }
  }

  /** An object stays if it has been changed or put to use meanwhile. */
  async cleanUp(): Promise<void> {
    for (; this.leftovers.length > 0; this.leftovers.shift()) {
      await rpc('delete', this.leftovers[0]).catch(error => {
        if (isTransient(error)) throw error;
      });
    }
  }
}
