// SPDX-License-Identifier: Apache-2.0
// The effects that the cluster predicts for a change, and the health of an object afterwards.
import { Child, h } from './dom';
import { capitalize, words } from './format';
import { Plan, Resource } from './types';
import { badge, note, soft } from './widgets';

export function effectsView({ effects = [], effects_omitted: omitted, warning }: Plan = {}): Child {
  return (effects.length > 0 || !!warning) && note('warn', [
    warning && h('div', {}, `${capitalize(warning)}.`),
    effects.map(({ kind, name, text }) => h('div', {}, `${capitalize(words(kind))} ${name} ${text}.`)),
    !!omitted && h('div', {}, `There are ${omitted} more effects.`),
  ]);
}

export function healthView(object: Resource | undefined): Child {
  const health = object?.health, tones = { ready: 'good', progressing: 'busy', failed: 'bad' } as const;
  return health && [badge(tones[health.state], health.state), health.reason && soft(` ${health.reason}`)];
}
