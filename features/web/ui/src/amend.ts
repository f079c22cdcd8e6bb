// SPDX-License-Identifier: Apache-2.0
// Small dialogs that change one part of an object. The change is merged into the current definition, and is applied
// at once unless its dry run has a consequence that the user has not seen.
import { ApiError, call, path, send } from './api';
import { STAY_OPEN, toast } from './dialog';
import { fingerprint, fullForm, isDoc, toDraft } from './document';
import { Child, h, redraw } from './dom';
import { changeView } from './editor';
import { words } from './format';
import { merge } from './merge';
import { checkIdentity } from './namesake';
import { effectsView, unseenWarnings } from './outcome';
import { askFor, Fields, Operation } from './prompt';
import { reload } from './query';
import { invalidate } from './state';
import { Changes, Doc, Kind, Resource, Schema } from './types';

const ATTEMPTS = 3;

/** An object as the user sees it. `spec` is a draft. */
export interface Subject { kind: Kind; name: string; uid: Resource['uid']; spec: Doc }

interface Amendment extends Pick<Operation, 'title' | 'fields' | 'required' | 'initial' | 'isDestructive'> {
  confirm?: string;
  text?(values: Doc): Child;
  /** Returns the top-level fields to replace. */
  change(values: Doc): Doc;
  /** Returns other fields to try once, if the server's refusal tells which. */
  instead?(error: unknown, values: Doc): Doc | false;
  /** Rewords a refusal of these fields. */
  explain?(error: unknown, fields: Doc): unknown;
}

export function subjectOf(kind: Kind, { name, uid, spec }: Resource): Subject {
  return { kind, name, uid, spec: toDraft(spec, kind.schema) as Doc };
}

/** Returns the dry run if `accepts` declines it, and nothing once the change is applied. */
export async function save({ kind, name, uid, spec }: Subject, fields: Doc, accepts: (plan: Changes) => boolean,
                           isQuiet = false): Promise<Changes | undefined> {
  const url = path(kind.path, name);
  for (let attempt = 1; ; attempt++) {
    const { text, etag } = await send('GET', url);
    const current = subjectOf(kind, JSON.parse(text) as Resource);
    checkIdentity(name, uid, current.uid);
    const { merged, conflicts } = merge([spec, { ...spec, ...fields }, current.spec], kind.schema);
    if (conflicts.length > 0) {
      await reload(kind, name);
      throw new ApiError(412, 'conflict', `Someone else has changed ${conflicts.join(', ')} of ${name}. Nothing was applied. Cancel, and check the new value.`);
    }
    const options = { json: merged, headers: etag ? { 'If-Match': etag } : undefined };
    try {
      const plan = await call<Changes>('PUT', `${url}?dry_run=true`, options);
      if (!accepts(plan)) return plan;
      for (const text of unseenWarnings(await call<Changes>('PUT', url, options), plan)) toast(text, true);
      await reload(kind, name); // the next dialog starts from it
      invalidate();
      if (!isQuiet) toast(`Updated ${words(kind.kind)} ${name}`, false, url);
      return undefined;
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== 412 || attempt === ATTEMPTS) throw error;
    }
  }
}

function consequencesOf({ effects = [], warning, changes }: Changes): string[] {
  return [...effects.map(({ effect, kind, name }) => `${effect} ${kind} ${name}`), ...warning ? ['warning'] : [],
    ...changes.flatMap(({ taken = [] }) => taken.map(({ volume }) => `reuse ${volume}`))];
}

export function amend(subject: Subject, amendment: Amendment): void {
  let shown: Changes | undefined, previewed = fingerprint({}), isCurrent = false;
  askFor({
    ...amendment,
    confirm: () => isCurrent && amendment.fields ? 'Apply' : amendment.confirm ?? 'Save',
    text: values => amendment.text?.(values),
    outcome: values => {
      isCurrent = !!shown && previewed === fingerprint(values);
      return isCurrent && h('div.outcome', { role: 'status' }, amendment.fields && shown?.changes.map(changeView), effectsView(shown));
    },
    submit: async values => {
      const seen = shown && isCurrent ? consequencesOf(shown) : [];
      const attempt = (fields: Doc, isFirst: boolean): Promise<Changes | undefined> =>
        save(subject, fields, plan => consequencesOf(plan).every(consequence => seen.includes(consequence))).catch((error: unknown) => {
          const other = isFirst && amendment.instead?.(error, values);
          return other ? attempt(other, false) : Promise.reject(amendment.explain?.(error, fields) ?? error);
        });
      shown = await attempt(amendment.change(values), true);
      previewed = fingerprint(values);
      return shown && STAY_OPEN;
    },
  });
  // Without fields, the consequences are known in advance. Confirming reports any error.
  if (!amendment.fields) save(subject, amendment.change({}), () => false).then(plan => shown = plan, () => {}).finally(redraw);
}

/** Fields of an object, or of the items of a list, with their `refinements`. */
export function pick(schema: Schema | undefined, refinements: Fields): Fields {
  const { properties = {} } = fullForm(fullForm(schema ?? {}).items ?? schema ?? {});
  return Object.fromEntries(Object.entries(refinements).map(([name, more]) => [name, more && { ...fullForm(properties[name] ?? {}), anyOf: undefined, ...more }]));
}

/** Adds `next` without `item`, and removes `item` without `next`. */
export function replaced(items: Doc[], item: Doc | undefined, next?: Doc): Doc[] {
  return (item ? items.map(other => other === item ? next : other) : [...items, next]).filter(isDoc);
}
