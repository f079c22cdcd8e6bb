// SPDX-License-Identifier: Apache-2.0
// The last step of a wizard: a summary, the cluster's plan, and the same change as YAML or as a command.
import { forSite } from '../api';
import { toYaml } from '../document';
import { Child, h, VNode } from '../dom';
import { capitalize, words } from '../format';
import { effectsView } from '../outcome';
import { Changes, Doc } from '../types';
import { copyButton, facts, note, withCode } from '../widgets';
import { Definition } from './work';

export interface Review {
  summary: [string, Child][];
  definition?: Definition;
  /** What the wizard does before and after it applies the definition. */
  before?: string[];
  after?: (string | false | undefined)[];
  warnings?: (string | false | undefined)[];
  /** For a change that has no documents. */
  command?: string;
}

function source(label: string, text: string, remark?: Child): VNode {
  return h('details.wizard-source', { ontoggle: (event: Event) => (event.target as Element).scrollIntoView({ block: 'nearest' }) },
    h('summary', {}, label), h('div', {}, h('pre', { tabindex: 0 }, text), copyButton(text)), remark && h('p.help', {}, remark));
}

function yamlOf({ documents }: Definition): string {
  return (JSON.parse(JSON.stringify(documents)) as Doc[]).map(document => toYaml(document)).join('---\n'); // without undefined fields
}

export function reviewView({ summary, definition, before = [], after = [], warnings = [], command }: Review,
                           plan: Changes | undefined, hasSecrets: boolean): Child {
  const changes = (plan?.changes ?? []).map(({ action, kind, name }) => `${capitalize(action)} ${words(kind)} ${name}`);
  return [
    facts(summary),
    h('section.wizard-plan', { 'aria-label': 'Plan' }, h('h3', {}, 'Plan'),
      h('ol', {}, [...before, ...changes, ...after].map(text => text && h('li', {}, text)))),
    effectsView(plan),
    warnings.map(text => text && note('warn', withCode(capitalize(text)))),
    definition && source('Show YAML', yamlOf(definition), hasSecrets && 'Passwords, keys and tokens are left out. Add them before you apply this elsewhere.'),
    command && source('Show command', forSite(command)),
  ];
}
