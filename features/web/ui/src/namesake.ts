// SPDX-License-Identifier: Apache-2.0
// Notices that an object was deleted and created again while a dialog or an editor was open.
import { ApiError, call, path } from './api';
import { kindNamed, state } from './state';
import { Resource, Status } from './types';

export type Objects = [kind: string, ...names: string[]];

/** These cost one request for any number of objects. */
const IN_STATUS: Record<string, (status: Status, name: string) => unknown> = {
  vm: ({ vms }, name) => vms.find(vm => vm.name === name)?.uuid,
  node: ({ nodes }, name) => nodes.find(node => node.name === name)?.id,
};

export function checkIdentity(name: string, seen: unknown, current: unknown): void {
  if (seen && current && seen !== current) {
    throw new ApiError(410, 'conflict', `${name} was deleted and created again after you opened it. Nothing was changed. Cancel, and check the new one.`);
  }
}

async function uidOf(kind: string, name: string): Promise<unknown> {
  const collection = kindNamed(kind)?.path;
  try {
    return collection && (await call<Resource>('GET', path(collection, name))).uid;
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return undefined; // the operation reports it
    throw error;
  }
}

async function identities([kind, ...names]: Objects, known?: Status): Promise<unknown[]> {
  const find = IN_STATUS[kind];
  if (!find) return Promise.all(names.map(name => uidOf(kind, name)));
  const status = known ?? await call<Status>('GET', path('status'));
  return names.map(name => find(status, name));
}

/** Returns a check that fails if one of the names has passed to another object since this call. */
export function pin(objects: Objects): () => Promise<void> {
  const atStart = identities(objects, state.status);
  atStart.catch(() => {}); // the check reports it
  return async () => {
    const seen = await atStart, current = await identities(objects);
    objects.slice(1).forEach((name, i) => checkIdentity(name, seen[i], current[i]));
  };
}
