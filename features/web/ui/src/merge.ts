// SPDX-License-Identifier: Apache-2.0
// Combines the user's edits with a concurrent change. It never undoes that change: in a conflict, the user's edit is left out.
import { fingerprint, fromDraft, isDoc, isEqual, mapValues } from './document';
import { Doc, Json, Schema } from './types';

type Versions<T = Json> = [base: T, mine: T, theirs: T];

/** The field that identifies an item, for the lists that are merged by item. A rule, or a NIC without a slot yet, has only its content. */
const IDENTIFIERS = new Map([['disks', 'name'], ['networks', 'slot'], ['peers', 'name'], ['firewall', '']]);

function mergeLists(versions: Versions<Doc[]>, identifier: string, path: string[], conflicts: string[]): Json {
  const maps = versions.map(items => new Map(items.map(item => [String(item[identifier] || fingerprint(item)), item])));
  const [base, mine, theirs] = maps as Versions<Map<string, Doc>>;
  const hasDuplicates = maps.some((map, i) => map.size !== versions[i]?.length);
  // An edit of an item without an identifier looks like a removal and an addition.
  const isEditedTwice = [...base].some(([id, item]) => !item[identifier] && !mine.has(id) && !theirs.has(id));
  // Removing the last firewall rule of a direction opens it, which neither side may have intended.
  const isShortenedTwice = !identifier && mine.size < base.size && theirs.size < base.size;
  if (hasDuplicates || isEditedTwice || isShortenedTwice) {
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
    return mapValues({ ...theirs, ...mine }, (_, key) => mergeValues([(base as Doc | undefined)?.[key], mine[key], theirs[key]], [...path, key], conflicts));
  }
  const lists = versions.map(value => value ?? []);
  return identifier !== undefined && lists.every(Array.isArray) ? mergeLists(lists as Versions<Doc[]>, identifier, path, conflicts) : choose(versions, path, conflicts);
}

/** `conflicts` has the paths of the values that both sides have changed. */
export function merge(drafts: Versions<Doc>, schema: Schema): { merged: Doc; conflicts: string[] } {
  const conflicts: string[] = [];
  return { merged: mergeValues(drafts.map(draft => fromDraft(draft, schema)) as Versions, [], conflicts) as Doc, conflicts };
}
