// SPDX-License-Identifier: Apache-2.0
// The effects that the cluster predicts for a change, and the health of an object afterwards.
import { Child, h } from './dom';
import { capitalize, withoutHint, words } from './format';
import { state } from './state';
import { Effect, Plan, Resource } from './types';
import { badge, note, soft, withCode } from './widgets';

export function effectText({ kind, name, text }: Effect): string {
  return `${capitalize(words(kind))} ${name} ${withoutHint(text)}.`;
}

export function effectTexts({ effects = [] }: Plan): string[] {
  return effects.map(effectText);
}

/** A dry run pulls no image, so some warnings come only with the result. */
export function unseenWarnings(result: Plan = {}, preview: Plan = {}): string[] {
  const seen = effectTexts(preview);
  return (result.effects ?? []).filter(({ effect }) => effect === 'warning').map(effectText).filter(text => !seen.includes(text));
}

export function effectsView({ effects = [], effects_omitted: omitted, warning }: Plan = {}): Child {
  return (effects.length > 0 || !!warning) && note('warn', [
    warning && h('div', {}, `${capitalize(warning)}.`),
    effects.map(effect => h('div', {}, withCode(effectText(effect)))),
    !!omitted && h('div', {}, `There are ${omitted} more effects.`),
  ]);
}

export function healthView(object: Pick<Resource, 'health'> | undefined): Child {
  const health = object?.health, tones = { ready: 'good', progressing: 'busy', failed: 'bad' } as const;
  if (health && !state.status?.quorum) return badge('off', 'unknown');
  return health && [badge(tones[health.state], health.state), health.reason && soft(` ${withoutHint(health.reason)}`)];
}
