// SPDX-License-Identifier: Apache-2.0
// Shows an error with its remedy as a button. Without a button for the remedy, the text names the command instead.
import { ApiError, Remedy, withConsent } from './api';
import { Child, h } from './dom';
import { errorText } from './fault';
import { button, note, withCode } from './widgets';

let remedyButton: (remedy: Remedy) => Child = () => null;

/** `view` returns the button that sends the request of a remedy, or nothing if the UI or the user's role lacks it. */
export function whenRemedy(view: (remedy: Remedy) => Child): void {
  remedyButton = view;
}

/** Wraps the call that makes the requests of an operation. */
export type Send = <T>(requests: () => Promise<T>) => Promise<T>;
/** Runs an operation again. */
export type Repeat = (send: Send) => unknown;

/** The parameters that change what a request does, so that "Proceed anyway" would mislead. */
const LABELS: Record<string, string> = {
  leftover_disks: 'Set the old disks aside', no_start: 'Proceed without starting the VMs',
  give_way: 'Shut down here, and take the other site’s version',
};

function controlFor(error: unknown, repeat?: Repeat): Child {
  if (!(error instanceof ApiError) || !error.remedy) return null;
  if (error.remedy.method) return remedyButton(error.remedy);
  const [name = '', value] = Object.entries(error.remedy.params)[0] ?? [], isConsent = value === true;
  const label = LABELS[name] ?? (isConsent && 'Proceed anyway');
  return repeat && label && button(label, () => repeat(requests => withConsent(error, requests)), { class: isConsent && 'danger' });
}

export function hasControl(error: unknown, repeat?: Repeat): boolean {
  return !!controlFor(error, repeat);
}

/** The text and the button of an error. With `repeat`, it can ask for the user's consent. */
export function failureParts(error: unknown, repeat?: Repeat): Child {
  const control = controlFor(error, repeat);
  return control ? [withCode(errorText((error as ApiError).withoutAdvice())), h('div.actions', {}, control)] : withCode(errorText(error));
}

export function failureView(error: unknown, repeat?: Repeat): Child {
  return note('bad', failureParts(error, repeat));
}
