// SPDX-License-Identifier: Apache-2.0
// The dialog that gives existing objects the defaults of policies.
import { messageOf, rpc } from './api';
import { ask, toast } from './dialog';
import { h } from './dom';
import { changeView } from './editor';
import { count } from './format';
import { effectsView } from './outcome';
import { read } from './query';
import { invalidate } from './state';
import { Changes, PolicyFix } from './types';
import { note } from './widgets';

type Fix = PolicyFix & { plan?: Changes };

function submit({ object, document = {} }: Fix, isDryRun: boolean): Promise<Changes> {
  return rpc('resource.apply', { documents: [document], preconditions: [object], dry_run: isDryRun });
}

async function planFixes(after = ''): Promise<Fix[]> {
  const page = await read('compliance.fixes', { after }), fixes: Fix[] = page.fixes;
  for (const fix of fixes.filter(({ document }) => document)) {
    await submit(fix, true).then(plan => { fix.plan = plan; }, error => { fix.note = messageOf(error); });
  }
  return page.next ? [...fixes, ...await planFixes(page.next)] : fixes;
}

function review(fixes: Fix[]): void {
  if (fixes.length === 0) return toast('No object needs a default');
  ask({
    title: 'Apply defaults', confirm: 'Apply',
    body: () => fixes.map(({ object, plan, note: text }) =>
      h('div', {}, plan?.changes.map(changeView), effectsView(plan), text && note('warn', `${object.name}: ${text}`))),
    submit: async () => {
      const planned = fixes.filter(({ plan }) => plan);
      for (const fix of planned) {
        fix.plan = undefined;
        await submit(fix, false);
      }
      invalidate();
      toast(`Fixed ${count(planned.length, 'object')}`);
    },
  });
}

export function askForFixes(): Promise<void> {
  return planFixes().then(review, error => toast(messageOf(error), true));
}
