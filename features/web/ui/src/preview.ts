// SPDX-License-Identifier: Apache-2.0
// Shows the server's dry run of a request in a dialog: what the request would cause, or why it would be refused.
import { ApiError, rpc } from './api';
import { Child, h, redraw } from './dom';
import { failureParts } from './failure';
import { effectsView } from './outcome';
import { query } from './query';
import { Doc, DryRun, Previewable } from './types';
import { loaded, note } from './widgets';

const TYPING_MS = 400;
const MAX_AGE_MS = 15e3;

/** A method without a dry run has no preview. */
export type Request = [method: string, parameters: Doc];

interface Forecast { plan?: DryRun; refusal?: ApiError }

/** After a refusal that only lacks the user's consent, the plan is what that consent would cause. */
async function forecast([method, parameters]: Request): Promise<Forecast> {
  try {
    return { plan: await rpc(`dry_run.${method as Previewable}`, parameters) };
  } catch (error) {
    if (!(error instanceof ApiError) || [0, 401, 503, 504].includes(error.status)) throw error;
    if (error.symbol === 'unknown-method') return {};
    const consent = error.remedy && !error.remedy.method ? error.remedy.params : {};
    if (Object.keys(consent).every(name => parameters[name] === consent[name])) return { refusal: error };
    return { plan: (await forecast([method, { ...parameters, ...consent }])).plan, refusal: error.withoutAdvice() };
  }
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

  view(request: Request | undefined): Child {
    const key = JSON.stringify(request ?? []);
    if (this.key && key !== this.key) {
      this.dueAt = performance.now() + TYPING_MS;
      setTimeout(redraw, TYPING_MS + 1);
    }
    this.key = key;
    if (!request || performance.now() < this.dueAt) return null;
    const result = query(`preview ${this.id} ${key}`, MAX_AGE_MS, () => forecast(request));
    return (result.data || result.error) && h('div.preview', { role: 'status' }, loaded(result, ({ plan, refusal }) => [
      refusal && key !== this.failedKey && note('warn', h('b', {}, 'This would be refused: '), failureParts(refusal)),
      effectsView(plan), plan?.warnings?.map(text => note('warn', text)),
    ]));
  }
}
