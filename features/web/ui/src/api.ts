// SPDX-License-Identifier: Apache-2.0
// Requests to the REST API of the node that served the page.
import { progressText, withoutHint } from './format';
import { Doc, MethodName, Results } from './types';

const TIMEOUT_MS = 30e3;
const ELECTION_MS = 15e3;
const RETRY_MS = 1000;
const JOB_POLL_MS = 3000;
const CSRF_HEADER = 'X-Kedge-CSRF';

/** The site that this tab shows through its hub, or the empty string. Changing it loads the page again, so no data is mixed. */
export const site = new URLSearchParams(location.search).get('site') ?? '';

/** Finds commands in a message, except those that run on a particular machine, at the hub or at a second site. */
const COMMANDS = /(?<=^|[`(]|[:;] |\b(?:run|use|with|see|from) )kedge (?=[a-z])(?!(?:init|join|recover|node reset|encryption unlock|fleet (?:status|revo\w+))\b|[^`]*` there)/g;

/** Without --site, a command that is copied from a site's page would act on the hub. */
export function forSite(text: string): string {
  return site ? text.replace(COMMANDS, `kedge --site ${encodeURIComponent(site)} `) : text;
}

export const UPGRADE_ADVICE = `This needs a newer release of Kedge. Upgrade all nodes${site && ` of the site ${site}`}.`;

/** The request that removes the cause of an error. Without `method`, it is the one that failed, with further parameters. */
export interface Remedy { method: string | null; params: Doc }

export class ApiError extends Error {
  remedy?: Remedy;
  /** The message without the remedy as a command. */
  reason?: string;
  /** The request that failed. */
  request?: { key: string; consent: Doc };

  /** `status` is 0 if there was no response. `field` is a path in the document, such as `disks.0.size`, and `line` counts from 1. */
  constructor(readonly status: number, readonly symbol: string, text: string, readonly detail = '', readonly field = '', readonly line = 0) {
    super(text);
  }

  withoutAdvice(): ApiError {
    return new ApiError(this.status, this.symbol, this.reason ?? this.message, this.detail, this.field, this.line);
  }
}

interface Options { json?: Doc; yaml?: string; headers?: Record<string, string>; isUnrepeatable?: boolean; isForHub?: boolean; timeoutMs?: number }
interface Reply { text: string; etag: string }

let onUnauthorized = (): void => {};

export function whenUnauthorized(callback: () => void): void {
  onUnauthorized = callback;
}

let onWaiting: (reason: string) => void = () => {};

/** `callback` runs once for a request that waits for a job, such as the pull of a container image. */
export function whenWaiting(callback: (reason: string) => void): void {
  onWaiting = callback;
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function hasDetail(error: unknown, detail: string): boolean {
  return error instanceof ApiError && error.detail === detail;
}

export function fieldOf(error: unknown): string {
  return error instanceof ApiError ? error.field : '';
}

/** An error in what the user has entered into `field`. */
export function invalid(field: string, text: string): ApiError {
  return new ApiError(400, 'invalid', text, '', field);
}

/** For a request that is no document: rethrows its error with the field that `fields` gives for the error's symbol. */
export function withField(fields: Record<string, string>): (error: unknown) => never {
  return error => {
    throw error instanceof ApiError ? Object.assign(error, { field: fields[error.symbol] ?? '' }) : error;
  };
}

export function path(...segments: string[]): string {
  return '/v1/' + segments.map(encodeURIComponent).join('/');
}

function relayed(url: string): string {
  if (!site || url.startsWith(path('session'))) return url;
  return `${url}${url.includes('?') ? '&' : '?'}site=${encodeURIComponent(site)}`;
}

export function socketUrl(...segments: string[]): string {
  return location.origin.replace(/^http/, 'ws') + relayed(path(...segments));
}

function failure(status: number, body: string): ApiError {
  if (status === 401) onUnauthorized();
  try {
    const { error } = JSON.parse(body) as {
      error: { symbol: string; text: string; detail?: string | null; field?: string | null; line?: number; remedy?: Remedy; cause?: string };
    };
    const text = error.symbol === 'unknown-method' ? UPGRADE_ADVICE : forSite(withoutHint(error.text));
    return Object.assign(new ApiError(status, error.symbol, text, error.detail ?? '', error.field ?? '', error.line),
      { remedy: error.remedy, reason: error.cause && forSite(error.cause) });
  } catch {
    return new ApiError(status, 'internal', `The server responded with HTTP status ${status}.`);
  }
}

let consented: ApiError['request'];

/** Runs `requests`, among which the one that `error` refused gets the parameters of its remedy, and those of earlier consents. */
export async function withConsent<T>(error: ApiError, requests: () => Promise<T>): Promise<T> {
  consented = error.request && { key: error.request.key, consent: { ...error.request.consent, ...error.remedy?.params } };
  try {
    return await requests();
  } finally {
    consented = undefined;
  }
}

/** Identifies the change that a consent is for, so it lapses if the user edits a value. A dry run and its change count as one. */
function identityOf(method: string, url: string, { json, yaml }: Options): string {
  return JSON.stringify([method, url.replace(/\?dry_run=true$/, ''), { ...json, dry_run: undefined, preconditions: undefined }, yaml]);
}

/** Adds `consent` to a request: to the body of a method's call, and to the query where the body is a document. */
function addConsent(method: string, url: string, options: Options, consent: Doc): [string, Options] {
  if (Object.keys(consent).length === 0) return [url, options];
  const isDocument = method !== 'POST' || options.yaml !== undefined || /^\/v1\/(?!apply)[^/]+$/.test(url);
  if (!isDocument) return [url, { ...options, json: { ...options.json, ...consent } }];
  return [`${url}${url.includes('?') ? '&' : '?'}${new URLSearchParams(consent as Record<string, string>)}`, options];
}

async function sendOnce(method: string, url: string, options: Options): Promise<Reply> {
  const headers: Record<string, string> = { [CSRF_HEADER]: '1', ...options.headers };
  const body = options.json ? JSON.stringify(options.json) : options.yaml;
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(), options.timeoutMs ?? TIMEOUT_MS);
  let response: Response, text: string;
  if (body !== undefined) headers['Content-Type'] = options.json ? 'application/json' : 'application/yaml';
  try {
    response = await fetch(options.isForHub ? url : relayed(url), { method, headers, body, cache: 'no-store', signal: abort.signal });
    text = await response.text();
  } catch {
    const doubt = method === 'GET' ? '' : ' The request may or may not have taken effect.';
    throw new ApiError(0, 'unreachable', 'The node did not respond.' + doubt);
  } finally {
    clearTimeout(timer);
  }
  if (!response.ok) throw failure(response.status, text);
  return { text, etag: response.headers.get('ETag') ?? '' };
}

let isImpatient = false;

/** The request that `begin` starts fails at once if the cluster has no leader. */
export function withoutRetries<T>(begin: () => T): T {
  isImpatient = true;
  try {
    return begin();
  } finally {
    isImpatient = false;
  }
}

/** Outlasts a leader election. The repetitions share an idempotency key, so a change is made once. */
export async function send(method: string, url: string, options: Options = {}): Promise<Reply> {
  let deadline = options.isUnrepeatable || isImpatient ? 0 : Date.now() + ELECTION_MS, pause = RETRY_MS;
  const key = crypto.getRandomValues(new Uint32Array(4)).join('-');
  const headers = { ...options.headers, ...method !== 'GET' && !options.isUnrepeatable && { 'Idempotency-Key': key } };
  const identity = identityOf(method, url, options);
  const request = consented?.key === identity ? consented : { key: identity, consent: {} };
  for (;;) {
    try {
      return await sendOnce(method, ...addConsent(method, url, { ...options, headers }, request.consent));
    } catch (error) {
      if (error instanceof ApiError) error.request = request;
      if (!(error instanceof ApiError) || ![503, 504].includes(error.status) || Date.now() > deadline) throw error;
      if (error.symbol === 'not-yet' && method !== 'GET') {
        if (pause !== JOB_POLL_MS) onWaiting(progressText(error.message));
        pause = JOB_POLL_MS;
        deadline = Infinity;
      } else {
        deadline = Math.min(deadline, Date.now() + ELECTION_MS);
      }
    }
    await new Promise(resolve => setTimeout(resolve, pause));
  }
}

export async function call<T = Doc>(method: string, url: string, options?: Options): Promise<T> {
  return JSON.parse((await send(method, url, options)).text || '{}') as T;
}

export function rpc<M extends MethodName>(method: M, json: Doc = {}, options?: Options): Promise<Results[M]> {
  return call('POST', path('rpc', method), { ...options, json });
}

/** Uses XMLHttpRequest because fetch() reports no upload progress. Resolves to undefined if `signal` cancelled it. */
export function upload(method: string, url: string, file: File, signal: AbortSignal, progress: (sent: number) => void): Promise<Doc | undefined> {
  if (site) return Promise.reject(new Error('Uploads do not pass through the hub. Let the site download the file from a URL.'));
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open(method, url);
    request.setRequestHeader(CSRF_HEADER, '1');
    request.setRequestHeader('Content-Type', 'application/octet-stream');
    request.upload.onprogress = event => progress(event.loaded);
    request.onload = () => request.status < 300 ? resolve(JSON.parse(request.responseText) as Doc) : reject(failure(request.status, request.responseText));
    request.onerror = () => reject(new ApiError(0, 'unreachable', 'The connection was closed during the upload. Check the network and the node’s free space, and try again.'));
    request.onabort = () => resolve(undefined);
    signal.onabort = () => request.abort();
    request.send(file);
  });
}
