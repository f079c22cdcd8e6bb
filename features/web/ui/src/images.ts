// SPDX-License-Identifier: Apache-2.0
// Which images suit a disk, and which a CD-ROM drive.
import { images } from './query';
import { Image } from './types';

/** The cluster stores an ISO as a raw image, so without the suffix the answer is undefined. */
export function isIso({ name, format }: Image): boolean | undefined {
  return format === 'raw' && (/\.iso$/i.test(name) || undefined);
}

/** Null for the internal images of pulls and imports. */
export function visibleImage(name: string | null): string | null {
  return /^job-[\da-f]+-/.test(name ?? '') ? null : name;
}

/** A raw image of unknown content suits both. */
export function imagesFor(wantsIso: boolean): Image[] {
  return (images().data ?? []).filter(image => (isIso(image) ?? wantsIso) === wantsIso && visibleImage(image.name));
}
