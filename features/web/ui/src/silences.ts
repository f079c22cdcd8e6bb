// SPDX-License-Identifier: Apache-2.0
// The silence of an alert, and the dialogs that begin and end it.
import { rpc } from './api';
import { Child, h } from './dom';
import { moment, withLocalTimes } from './format';
import { askFor } from './prompt';
import { hasRole, invalidate, state } from './state';
import { Alert } from './types';
import { changeButton, link, soft, withCode } from './widgets';

export const HOURS: Record<string, number> = { '1 hour': 1, '8 hours': 8, '1 day': 24, '3 days': 72, '7 days': 168, '30 days': 720 };

function silence({ code, object, text }: Alert): void {
  askFor({
    title: 'Silence this alert', confirm: 'Silence', required: ['duration', 'reason'], initial: { duration: '1 day' },
    text: () => [h('p', {}, withCode(withLocalTimes(text))),
      h('p', {}, 'The alert stays visible. It is sent again if it outlasts the silence or becomes more severe. ',
        'The silence of an outage ends with it, and that of a node covers its consequences.')],
    fields: () => ({ duration: { type: 'string', enum: Object.keys(HOURS) }, reason: { type: 'string', description: 'shown with the alert' } }),
    submit: ({ duration, reason }) =>
      rpc('alert.silence', { alert: code, object, duration_sec: (HOURS[String(duration)] ?? 0) * 3600, reason: String(reason) }).then(invalidate),
  });
}

export function unsilence({ code, object }: Pick<Alert, 'code' | 'object'>): void {
  askFor({
    title: 'End the silence', confirm: 'Unsilence',
    text: () => h('p', {}, 'Notifications will include this alert again.'),
    submit: () => rpc('alert.unsilence', { alert: code, object }).then(invalidate),
  });
}

/** An alert without a project is the cluster's own. */
export function maySilence({ project }: Pick<Alert, 'project'>): boolean {
  return hasRole('admin') || (!!project && (hasRole('operator') || ['operator', 'admin'].includes(state.session?.projects[project] ?? '')));
}

export function silenceButton(alert: Alert): Child {
  return maySilence(alert) && alert.code !== 'no-quorum' && !alert.silence?.node && !alert.silence?.window
    && changeButton(alert.silence ? 'Unsilence' : 'Silence', () => (alert.silence ? unsilence : silence)(alert), { class: 'small' });
}

export function silenceNote({ silence: terms }: Alert): Child {
  const by = terms?.window ? ['the maintenance window ', link('maintenance-window', terms.window)] : [terms?.by, terms?.node && ` with ${terms.node}`];
  return terms && h('p', {}, soft(`Silenced until ${moment(terms.until)} by `, by, `: ${terms.reason}`));
}
