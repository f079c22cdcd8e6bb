// SPDX-License-Identifier: Apache-2.0
// Addresses inside the UI. They are in the URL's fragment: #/vms/NAME/TAB.
import { Child } from './dom';
import { kindNamed } from './state';
import { Status } from './types';

/** Created when its address is opened, and kept until another one is. */
export interface Page {
  title: string;
  /** It fills the window, without the navigation. */
  isBare?: boolean;
  view(status: Status): Child;
  /** Leaving would discard the user's work. */
  isDirty?(): boolean;
  dispose?(): void;
}

/** Takes the place of a name; it is not a valid one. */
export const NEW = '_new';

export function href(...segments: string[]): string {
  return '#/' + segments.map(encodeURIComponent).join('/');
}

/** The first segment of a kind's addresses, here and in the API. */
export function collectionOf(kind: string): string {
  return kindNamed(kind)?.path ?? kind + 's';
}

export function listOf(kind: string): string {
  return href(collectionOf(kind));
}

export function pageOf(kind: string, name: string, ...rest: string[]): string {
  if (kind === 'image' || kind === 'job') return listOf(kind);
  return href(collectionOf(kind), name, ...rest);
}

export function go(address: string): void {
  location.hash = address;
}

export function segmentsOf(address: string): string[] {
  try {
    return address.split('/').slice(1).filter(Boolean).map(decodeURIComponent);
  } catch {
    return [address];
  }
}
