// SPDX-License-Identifier: Apache-2.0
// Combines the user's edits with a concurrent change. It never undoes that change: in a conflict, the user's edit is left out.
import { fingerprint, fromDraft, isDoc, isEqual, mapValues } from './document';
import { Doc, Json, Schema } from './types';

type Versions<T = Json> = [base: T, mine: T, theirs: T];

/** The lists whose items are independent, and the field that identifies an item; a new NIC has no slot yet.
 * Any other list is one value: the effect of a firewall rule, for example, depends on the other rules. */
const IDENTIFIERS = new Map([['disks', 'name'], ['networks', 'slot'], ['peers', 'name']]);

function mergeLists(versions: Versions<Doc[]>, identifier: string, path: string[], conflicts: string[]): Json {
  const maps = versions.map(items => new Map(items.map(item => [String(item[identifier] || fingerprint(item)), item])));
  const [base, mine, theirs] = maps as Versions<Map<string, Doc>>;
  const hasDuplicates = maps.some((map, i) => map.size !== versions[i]?.length);
  // An edit of an item without an identifier looks like a removal and an addition.
  const isEditedTwice = [...base].some(([id, item]) => !item[identifier] && !mine.has(id) && !theirs.has(id));
  if (hasDuplicates || isEditedTwice) {
    conflicts.push(path.join('.'));
    return versions[2];
  }
  return [...new Set([...theirs.keys(), ...mine.keys()])].flatMap(id => {
    const item: Versions = [base.get(id), mine.get(id), theirs.get(id)];
    return (item.every(isDoc) ? mergeValues : choose)(item, [...path, id], conflicts) ?? [];
  });
}

function choose([base, mine, theirs]: Versions, path: string[], conflicts: string[]): Json {
  if (isEqual(base, theirs)) return mine;
  if (!isEqual(base, mine) && !isEqual(mine, theirs)) conflicts.push(path.join('.'));
  return theirs;
}

function mergeValues(versions: Versions, path: string[], conflicts: string[]): Json {
  const [base, mine, theirs] = versions, identifier = IDENTIFIERS.get(path[path.length - 1] ?? '');
  if (isEqual(base, mine) || isEqual(base, theirs) || isEqual(mine, theirs)) return choose(versions, path, conflicts);
  if (isDoc(mine) && isDoc(theirs)) {
    const merged = mapValues({ ...theirs, ...mine }, (_, key) => mergeValues([(base as Doc | undefined)?.[key], mine[key], theirs[key]], [...path, key], conflicts));
    if (Object.keys(merged).length > 0) return merged; // an empty selector would match everything
  }
  const lists = versions.map(value => value ?? []);
  return identifier && lists.every(Array.isArray) ? mergeLists(lists as Versions<Doc[]>, identifier, path, conflicts) : choose(versions, path, conflicts);
}

/** `conflicts` has the paths of the values that both sides have changed. */
export function merge(drafts: Versions<Doc>, schema: Schema): { merged: Doc; conflicts: string[] } {
  const conflicts: string[] = [];
  return { merged: mergeValues(drafts.map(draft => fromDraft(draft, schema)) as Versions, [], conflicts) as Doc, conflicts };
}
