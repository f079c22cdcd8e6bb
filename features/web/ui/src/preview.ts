// SPDX-License-Identifier: Apache-2.0
// Shows the server's dry run of a request in a dialog: what the request would cause, or why it would be refused.
import { ApiError, rpc } from './api';
import { Child, h, redraw } from './dom';
import { failureParts } from './failure';
import { errorText } from './fault';
import { effectsView } from './outcome';
import { query } from './query';
import { Doc, DryRun, Plan, Previewable } from './types';
import { loaded, note, withCode } from './widgets';

const TYPING_MS = 400;
const MAX_AGE_MS = 15e3;
const BULK_MAX = 50;
const REFUSALS_SHOWN = 5;

/** A method without a dry run has no preview. */
export type Request = [method: string, parameters: Doc];

/** One operation for several objects. `each` returns the request for one of them, or makes its dry run. It depends only on `values`. */
export interface Bulk { names: string[]; values: Doc; each(name: string): Request | Promise<Plan> }

interface Forecast { plan?: Plan & Pick<DryRun, 'warnings'>; refusal?: ApiError }

function isRefusal(error: unknown): error is ApiError {
  return error instanceof ApiError && ![0, 401, 503, 504].includes(error.status);
}

/** After a refusal that only lacks the user's consent, the plan is what that consent would cause. */
async function forecast([method, parameters]: Request): Promise<Forecast> {
  try {
    return { plan: await rpc(`dry_run.${method as Previewable}`, parameters) };
  } catch (error) {
    if (!isRefusal(error)) throw error;
    if (error.symbol === 'unknown-method') return {};
    const consent = error.remedy && !error.remedy.method ? error.remedy.params : {};
    if (Object.keys(consent).every(name => parameters[name] === consent[name])) return { refusal: error };
    return { plan: (await forecast([method, { ...parameters, ...consent }])).plan, refusal: error.withoutAdvice() };
  }
}

/** Adds up the dry runs of the objects. Each is made as if the others stayed as they are. */
async function forecastAll({ names, each }: Bulk): Promise<Forecast> {
  const effects: Plan['effects'] = [], warnings = new Set<string>(), refusals: string[] = [];
  for (const name of names.slice(0, BULK_MAX)) {
    const request = each(name);
    const { plan, refusal }: Forecast = await (Array.isArray(request) ? forecast(request)
      : request.then((own): Forecast => ({ plan: own }), (error: unknown) => isRefusal(error) ? { refusal: error } : Promise.reject(error)));
    if (refusal) refusals.push(`This would be refused for ${name}: ${errorText(refusal)}`);
    else effects.push(...plan?.effects ?? []);
    plan?.warnings?.forEach(text => warnings.add(text));
  }
  if (refusals.length > REFUSALS_SHOWN) refusals.push(`It would be refused for ${refusals.splice(REFUSALS_SHOWN).length} more.`);
  if (names.length > BULK_MAX) warnings.add(`Only the first ${BULK_MAX} are previewed.`);
  return { plan: { effects, warnings: [...refusals, ...warnings] } };
}

let previews = 0;

/** The preview of one dialog. It waits for a pause in the user's typing. */
export class Preview {
  private readonly id = ++previews;
  private key = '';
  private dueAt = 0;
  private failedKey = '';

  /** The dialog shows the refusal of the real request, which replaces the predicted one. */
  noteFailure(): void {
    this.failedKey = this.key;
  }

  view(request: Request | Bulk | undefined): Child {
    const key = JSON.stringify(request ?? []);
    if (this.key && key !== this.key) {
      this.dueAt = performance.now() + TYPING_MS;
      setTimeout(redraw, TYPING_MS + 1);
    }
    this.key = key;
    if (!request || performance.now() < this.dueAt) return null;
    const id = `preview ${this.id} ${key}`;
    const result = Array.isArray(request) ? query(id, MAX_AGE_MS, () => forecast(request))
      : query(id, MAX_AGE_MS * request.names.length, () => forecastAll(request), 0); // no event repeats so many requests
    return (result.data || result.error) && h('div.preview', { role: 'status' }, loaded(result, ({ plan, refusal }) => [
      refusal && key !== this.failedKey && note('warn', h('b', {}, 'This would be refused: '), failureParts(refusal)),
      effectsView(plan), plan?.warnings?.map(text => note('warn', withCode(text))),
    ]));
  }
}
