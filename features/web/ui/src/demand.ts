// SPDX-License-Identifier: Apache-2.0
// Loads wizards.js on demand. It has the wizards, and the pages that the first view can do without.
import { messageOf } from './api';
import { Child, redraw } from './dom';
import { Page } from './route';
import { hasOnlyConsoles } from './state';
import { Status } from './types';
import { button, empty, note } from './widgets';
import type * as Exports from './wizards/wizards';

export type Library = typeof Exports;

export let library: Library | undefined;
let loading: Promise<Library> | undefined;

/** A browser never repeats a failed import, hence the fetch. After an upgrade, the file does not fit a page that is still open. */
async function load(): Promise<Library> {
  if (!await fetch('wizards.js').then(async response => response.ok && response.blob()).catch(() => false)) {
    throw new Error('The node did not respond. Try again.');
  }
  const loaded = await import('./wizards/wizards').catch(() => undefined);
  if (loaded?.bundleId !== BUNDLE_ID) throw new Error('This part of the web UI cannot be loaded, probably after an upgrade. Reload the page.');
  return library = loaded;
}

export function loadLibrary(): Promise<Library> {
  return library ? Promise.resolve(library) : loading ??= load().finally(() => {
    loading = undefined;
    setTimeout(redraw); // after the callers have noted a failure
  });
}

export function isLoadingLibrary(): boolean {
  return !!loading;
}

let failure = '';

/** Loads the library if necessary. After a failure, the user starts the next attempt. */
export function whenLoaded(view: (all: Library) => Child): Child {
  if (library) return view(library);
  if (failure) return note('warn', failure, ' ', button('Try again', () => failure = '', { class: 'small' }));
  if (!loading) loadLibrary().catch(error => failure = messageOf(error));
  return empty('Loading…');
}

export function deferredPage(open: (all: Library) => Page): Page {
  let page: Page | undefined;
  const current = (): Page | undefined => page ??= library && open(library);
  failure = '';
  return {
    get title(): string {
      return current()?.title ?? '';
    },
    get isBare(): boolean {
      return hasOnlyConsoles() || !!current()?.isBare;
    },
    view: (status: Status): Child => whenLoaded(() => current()?.view(status)),
    isDirty: () => !!page?.isDirty?.(),
    dispose: () => page?.dispose?.(),
  };
}
