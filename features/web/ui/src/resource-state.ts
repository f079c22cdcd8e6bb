// SPDX-License-Identifier: Apache-2.0
// The state of an object of any kind, from its health, its alerts and the evidence in its status.
import { Child, h } from './dom';
import { capitalize } from './format';
import { isSilent, kindOf, State, stateBadge } from './health';
import { statusOf } from './query';
import { state } from './state';
import { Alert, Resource } from './types';
import { withCode } from './widgets';

/** The values of `status.state` that report a check. */
const CHECKED = ['ready', 'synced', 'active', 'imported', 'done', 'complete', 'connected', 'ok'];
/** The object of these alerts is a node, and their text names the object that has failed. */
const NODE_ALERTS: Record<string, string> = { 'audit-target': 'audit-forward-failing' };
/** It has a column of its own, and says nothing about the storage. */
const SHOWN_ELSEWHERE = 'backup-key-not-exported';
const UNCHECKED: State = ['off', 'no failure reported'];

function sinceSuccess(time: unknown, word: string): State {
  return time ? ['good', word] : ['off', 'not tried yet'];
}

/** The health "ready" means only that no failure is known. These kinds have more in their status. */
const EVIDENCE: Record<string, (object: Resource) => State | undefined> = {
  'audit-target': () => UNCHECKED,
  'key-provider': () => UNCHECKED,
  'backup-target': () => ['good', 'ok'],
  'metrics-target': object => sinceSuccess(statusOf('metrics-target', object).last_success, 'delivering'),
  secret: object => object.spec.vault ? sinceSuccess(statusOf('secret', object).last_success, 'fetched') : undefined,
  notification: object => {
    const status = statusOf('notification', object);
    return sinceSuccess(status.last_sent ?? status.last_incident ?? status.last_summary ?? status.last_heartbeat, 'delivering');
  },
  device: object => {
    const { nodes } = statusOf('device', object), available = nodes.filter(row => row.available && !isSilent(row.node)).length;
    return [available > 0 && available === nodes.length ? 'good' : 'warn', `on ${available} of ${nodes.length} nodes`];
  },
};

function alertOf({ kind, name }: Resource): Alert | undefined {
  const { status } = state;
  return status?.alerts.find(alert => alert.code !== SHOWN_ELSEWHERE &&
    (alert.code === NODE_ALERTS[kind] || (alert.object === name && kindOf(alert, status) === kind)));
}

/** Undefined for an object that is only a definition. */
export function resourceState(object: Resource): { state: State; reason?: string | null } | undefined {
  const { health, kind, status } = object, word = typeof status.state === 'string' ? status.state : undefined, alert = alertOf(object);
  if (health.state !== 'ready' && !state.status?.quorum) return { state: ['off', 'unknown'] };
  const named = (fallback: string): string => word && !CHECKED.includes(word) ? word : fallback;
  if (health.state === 'failed') return { state: ['bad', named('failing')], reason: health.reason };
  if (alert) return { state: [alert.severity === 'critical' ? 'bad' : 'warn', named('needs attention')], reason: health.reason ?? alert.text };
  if (health.state === 'progressing') return { state: ['busy', named('pending')], reason: health.reason };
  const own = EVIDENCE[kind]?.(object) ?? (word ? [CHECKED.includes(word) ? 'good' : 'off', word.replaceAll('-', ' ')] as State : undefined);
  return own && { state: own };
}

export function resourceStateView(object: Resource): Child {
  const { state: own, reason } = resourceState(object) ?? {};
  return own && [stateBadge(own), reason && h('small.detail', {}, withCode(capitalize(reason)))];
}
