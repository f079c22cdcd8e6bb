// SPDX-License-Identifier: Apache-2.0
// Data that the watch stream lacks. A view calls these functions each time it is drawn and gets the latest response;
// they request it again after an event or after a time. Nothing is requested for views that are not shown.
import { ApiError, call, hasDetail, messageOf, path, rpc, UPGRADE_ADVICE, withoutRetries } from './api';
import { redraw } from './dom';
import { words } from './format';
import { canRead, kindNamed, state } from './state';
import { Doc, Failover, Image, Job, Kind, MethodName, MetricsTop, Network, Project, Resource, ResourceList, Results, Statuses, TaskList } from './types';

const INTERVAL_MIN_MS = 500;
const AFTER_ERROR_MS = 15e3;
const DEFINITIONS_MS = 3600e3;
const UNUSED_MS = 120e3;

export interface Query<T> { data?: T; error?: string; isRefused?: boolean }
interface Entry extends Query<unknown> { version: unknown; loadedAt: number; usedAt: number; isBusy: boolean; isWanted?: boolean }

const cache = new Map<string, Entry>();
/** The failed queries that the current view has used, and those whose error it has read. */
const failed = new Set<Entry>(), seen = new Set<Entry>();

function lifetime(entry: Entry, maxAgeMs: number): number {
  return entry.error ? Math.min(maxAgeMs, AFTER_ERROR_MS) : maxAgeMs;
}

async function refresh(entry: Entry, load: () => Promise<unknown>, maxAgeMs: number): Promise<void> {
  entry.isBusy = true;
  try {
    entry.data = await (isStale() ? withoutRetries(load) : load());
    entry.error = entry.isRefused = undefined;
  } catch (error) {
    entry.isRefused = error instanceof ApiError && error.status === 403;
    entry.error = hasDetail(error, 'unknown-kind') ? UPGRADE_ADVICE : messageOf(error); // the kinds are those of the page's node
  }
  entry.loadedAt = Date.now();
  for (const [key, other] of cache) if (entry.loadedAt - other.usedAt > UNUSED_MS) cache.delete(key);
  redraw();
  setTimeout(() => {
    entry.isBusy = false;
    if (entry.isWanted) redraw();
  }, INTERVAL_MIN_MS);
  setTimeout(redraw, lifetime(entry, maxAgeMs) + 1);
}

/** A change of `version` outdates the response. */
export function query<T>(key: string, maxAgeMs: number, load: () => Promise<T>, version: unknown = state.version): Query<T> {
  const now = Date.now();
  const entry: Entry = cache.get(key) ?? { version: -1, loadedAt: 0, usedAt: now, isBusy: false };
  const isDue = entry.version !== version || now - entry.loadedAt >= lifetime(entry, maxAgeMs);
  entry.usedAt = now;
  cache.set(key, entry);
  if (isDue && !entry.isBusy && state.isLive && !(document.hidden && entry.loadedAt)) {
    entry.version = version;
    void refresh(entry, load, maxAgeMs);
  }
  entry.isWanted = entry.version !== version;
  if (entry.error && !entry.isRefused) failed.add(entry);
  return {
    get data() { return entry.data as T | undefined; },
    get isRefused() { return entry.isRefused; },
    get error() {
      seen.add(entry);
      return entry.error;
    },
  };
}

/** Runs `view`, and returns the errors that it has ignored: without them, what is missing would look like nothing. */
export function collectUnseenErrors<T>(view: () => T): [T, string[]] {
  failed.clear();
  seen.clear();
  return [view(), [...new Set([...failed].filter(entry => !seen.has(entry)).map(entry => String(entry.error)))]];
}

/** Without a quorum, only the node's own copy of the state can be read. */
function isStale(): boolean {
  return !state.status?.quorum;
}

export function read<M extends MethodName>(method: M, parameters: Doc = {}): Promise<Results[M]> {
  return rpc(method, { ...parameters, stale: isStale() });
}

async function listAll(kind: Kind): Promise<Resource[]> {
  const all: Resource[] = [];
  for (let after: string | null = ''; after !== null;) {
    const search = new URLSearchParams({ stale: String(isStale()), ...after && { after } });
    const page: ResourceList = await call('GET', `${path(kind.path)}?${search}`);
    all.push(...page.resources);
    after = page.next;
  }
  return all;
}

export function resources(kind: Kind): Query<Resource[]> {
  return canRead(kind) ? query(kind.path, 10e3, () => listAll(kind))
    : { error: `reading ${words(kind.path)} requires the role ${kind.roles.read}.`, isRefused: true };
}

/** The caller knows the kind from its request. */
export function statusOf<K extends keyof Statuses>(_kind: K, { status }: Resource): Statuses[K] {
  return status as Statuses[K];
}

/** Changes with each event about an object of `kind`. */
export function versionOf(kind: string): number {
  return state.events.filter(event => event.kind === kind).pop()?.id ?? 0;
}

/** Like resources(), but their status may be old. It makes few requests, which the audit trail records for some kinds. */
export function definitions(kind: Kind): Resource[] | undefined {
  return query(`definitions ${kind.kind}`, DEFINITIONS_MS, () => listAll(kind), versionOf(kind.kind)).data;
}

export function resource(kind: Kind, name: string): Query<Resource> {
  return query(`${kind.path}/${name}`, 10e3, () => call('GET', `${path(kind.path, name)}?stale=${isStale()}`));
}

/** Resolves when resource() returns the current definition. */
export async function reload(kind: Kind, name: string): Promise<void> {
  const entry = cache.get(`${kind.path}/${name}`);
  if (entry) entry.data = await call('GET', path(kind.path, name)).catch(() => entry.data);
}

export function networks(): Query<Network[]> {
  return query('network.list', 5000, async () => (await read('network.list')).networks);
}

export function images(): Query<Image[]> {
  return query('image.list', 3000, async () => (await read('image.list')).images);
}

export function projects(): Query<Project[]> {
  return query('project.list', 10e3, async () => (await read('project.list')).projects);
}

export function jobs(): Query<Job[]> {
  return query('job.list', 1500, async () => (await read('job.list')).jobs);
}

/** Running ones first, then the newest. */
export function tasks(limit: number, maxAgeMs: number): Query<TaskList> {
  return query(`task.list ${limit}`, maxAgeMs, () => read('task.list', { limit }));
}

export function failovers(vm?: string): Query<Failover[]> {
  return query(`failover.list ${vm}`, 5000,
    async () => (await rpc('failover.list', { vm })).failovers);
}

/** Without `kind`, the VMs and the nodes. */
export function top(kind?: 'node' | 'volume'): MetricsTop | undefined {
  return query(`metrics.top ${kind}`, 5000, () => rpc('metrics.top', { kind }), 0).data;
}

export function cpuUsage(of: 'vms' | 'nodes'): Map<string, number | null> {
  return new Map(top()?.[of].map(row => [row.name, row.cpu]));
}

/** The objects that a reference to `kind` can name. */
export function namesOf(kind: string): string[] {
  const lists: Record<string, () => { name: string }[] | undefined> = {
    node: () => state.status?.nodes,
    vm: () => state.status?.vms,
    volume: () => state.status?.volumes,
    image: () => images().data,
    network: () => networks().data,
    project: () => projects().data,
  };
  const registered = kindNamed(kind);
  const objects = lists[kind] ? lists[kind]?.() : registered && resources(registered).data;
  return (objects ?? []).map(object => object.name);
}
