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

/** Runs an operation again. `send` wraps the call that makes its requests. */
export type Repeat = (send: <T>(requests: () => Promise<T>) => Promise<T>) => unknown;

function controlFor(error: unknown, repeat?: Repeat): Child {
  if (!(error instanceof ApiError) || !error.remedy) return null;
  if (error.remedy.method) return remedyButton(error.remedy);
  if (repeat && error.remedy.params.leftover_disks) return button('Set the old disks aside', () => repeat(requests => withConsent(error, requests)));
  const isConsent = Object.values(error.remedy.params).every(value => value === true);
  return repeat && isConsent && button('Proceed anyway', () => repeat(requests => withConsent(error, requests)), { class: 'danger' });
}

export function hasControl(error: unknown, repeat?: Repeat): boolean {
  return !!controlFor(error, repeat);
}

/** The text and the button of an error. With `repeat`, it can ask for the user's consent. */
export function failureParts(error: unknown, repeat?: Repeat): Child {
  const control = controlFor(error, repeat);
  return control ? [withCode(errorText((error as ApiError).withoutAdvice())), h('div.actions', {}, control)] : errorText(error);
}

export function failureView(error: unknown, repeat?: Repeat): Child {
  return note('bad', failureParts(error, repeat));
}
