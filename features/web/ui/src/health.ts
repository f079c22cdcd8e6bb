// SPDX-License-Identifier: Apache-2.0
// What the status means: states with their tone, and alerts with their remedies.
import { Child, h, VNode } from './dom';
import { age, count, groupBy, withoutHint } from './format';
import { remedyView } from './remedies';
import { collectionOf, href, pageOf } from './route';
import { silenceButton, silenceNote } from './silences';
import { canRead, kindNamed, state } from './state';
import { Alert, ClusterNode, Status, Vm, Volume } from './types';
import { lastLines } from './vm/guest_metrics';
import { badge, lastKnown, soft, Tone, withCode } from './widgets';

export type State = [Tone, string];

const BACKUP_ALERT = /^(backup|snapshots)-/;
/** Their object is a VM. */
const PLAN_ALERTS = ['site-conflict', 'site-not-ready'];

/** With this many alerts of one code, all but the first are folded. */
const ALERTS_FOLDED = 3;

export function stateBadge([tone, text]: State): VNode {
  return badge(tone, text);
}

/** For what a node has reported. It is only the last known state while the node cannot respond. */
export function nodeBadge(name: string | null, tone: Tone, text: Child): VNode {
  return lastKnown(isSilent(name), () => badge(tone, text));
}

export function isSilent(name: string | null): boolean {
  return !!state.status?.nodes.some(node => node.name === name && isOff(node));
}

/** Orders lists so that problems come first. */
export function byUrgency<T>(items: T[], stateOf: (item: T) => State): T[] {
  const rank = (item: T): number => ({ bad: 0, warn: 1 }[stateOf(item)[0] as string] ?? 2);
  return [...items].sort((a, b) => rank(a) - rank(b));
}

export function vmState(vm: Vm, status: Status): State {
  if (!status.quorum && vm.node && vm.node !== status.node) return ['off', 'unknown'];
  if (vm.deleting) return ['busy', 'deleting'];
  if (vm.isolated) return ['warn', `${vm.state}, isolated`];
  if (vm.state === 'running' && vm.guest === 'booting') return ['busy', 'booting'];
  if (vm.state === 'running' && vm.guest === 'not-responding') return ['bad', 'not responding'];
  const tones: Record<string, Tone> = { running: 'good', stopped: 'off', waiting: 'bad', frozen: 'bad' };
  return [tones[vm.state] ?? 'busy', vm.state];
}

/** Those whose QEMU runs, but whose guest is not up. */
export function silentGuests({ vms }: Status): Vm[] {
  return vms.filter(({ state: own, guest }) => own === 'running' && (guest === 'booting' || guest === 'not-responding'));
}

/** Why the VM is not simply running or stopped. */
export function vmReason(vm: Vm): string {
  return vm.settled || vm.state === 'stopped' ? '' : withoutHint(vm.reason);
}

/** Whether it cannot respond, on purpose or not. */
export function isOff(node: ClusterNode): boolean {
  return ['down', 'asleep', 'waking'].includes(node.state);
}

export function nodeState(node: ClusterNode, status: Status): State {
  if (!status.quorum && node.state === 'down') return ['bad', 'unreachable'];
  if (node.state === 'asleep') return ['off', 'asleep'];
  if (node.state !== 'down' && node.sleep && node.sleep !== 'awake') return ['busy', node.sleep === 'waking' ? 'waking' : 'going to sleep'];
  return [node.state === 'up' ? 'good' : node.state === 'down' ? 'bad' : 'warn', node.state];
}

export function volumeState(volume: Volume, status: Status): State {
  const inSync = volume.replicas.filter(replica => replica.state === 'in-sync').length;
  const away = volume.replicas.filter(replica => replica.state === 'in-sync' && replica.reachable === false).length;
  const count = inSync > volume.replicas_wanted ? `${inSync} in sync, ${volume.replicas_wanted} needed` : `${inSync} of ${volume.replicas_wanted} in sync`;
  const text = away ? `${count}, ${away} unreachable` : count;
  if (!status.quorum) return ['off', 'unknown'];
  if (volume.filling) return ['busy', 'initializing'];
  if (volume.restoring && !volume.problem) return ['busy', 'restoring'];
  if (inSync >= volume.replicas_wanted && !volume.problem) return [inSync - away < volume.replicas_wanted ? 'warn' : 'good', text];
  const alert = status.alerts.find(a => a.object === volume.name && /^(volume|replicas?|export)-/.test(a.code));
  return [!alert ? 'busy' : alert.severity === 'critical' ? 'bad' : 'warn', text];
}

export function clusterState(status: Status): State {
  const faults = status.alerts.filter(alert => !alert.caused_by);
  const critical = faults.filter(alert => alert.severity === 'critical').length;
  const down = status.nodes.filter(node => node.state === 'down');
  if (!status.quorum) return ['bad', 'No quorum'];
  const silent = silentGuests(status), [first] = silent;
  if (status.alerts.length === 0 && first) return ['busy', silent.length > 1 ? `${silent.length} guests are not up yet` : `${first.name} is ${vmState(first, status)[1]}`];
  if (status.alerts.length === 0 && status.failover === 'no' && status.nodes.length > 1) return ['warn', 'No failover'];
  if (status.alerts.length === 0) return ['good', 'The cluster is healthy'];
  if (down.length > 0) {
    return [critical ? 'bad' : 'warn', down.length === 1 ? `Node ${down[0]?.name} is down` : `${down.length} nodes are down`];
  }
  return critical ? ['bad', count(critical, 'critical problem')] : ['warn', count(faults.length, 'warning')];
}

/** The kind of the alert's object. Codes without a known prefix are about nodes. */
export function kindOf({ code, object }: Pick<Alert, 'code' | 'object'>, status: Status): string | undefined {
  const prefixes: Record<string, string> = {
    replica: 'volume', replicas: 'volume', export: 'volume', job: 'job', import: 'ova-import', metrics: 'metrics-target', placement: 'vm', qos: 'vm',
    backup: code === 'backup-key-not-exported' ? 'backup-target' : 'vm', snapshots: 'vm', nic: 'vm',
    isolation: 'vm', patch: 'patch-plan', token: 'user-token', account: 'user',
  };
  const [named] = state.kinds.map(({ kind }) => kind).filter(kind => code.startsWith(`${kind}-`)).sort((a, b) => b.length - a.length);
  if (PLAN_ALERTS.includes(code) || ['disk-not-released', 'disk-cannot-grow'].includes(code)) return 'vm';
  if (code === 'pool-move-blocked') return 'volume';
  if (code.startsWith('restore-')) return status.vms.some(vm => vm.name === object) ? 'vm' : 'volume';
  return named ?? prefixes[code.split('-')[0] ?? ''] ?? (status.nodes.some(node => node.name === object) ? 'node' : undefined);
}

/** The page whose section counts the alert. */
export function sectionOf(alert: Alert, status: Status): string {
  if (PLAN_ALERTS.includes(alert.code)) return 'recovery-plans';
  if (/^fleet-(site|values)/.test(alert.code)) return 'fleet';
  return BACKUP_ALERT.test(alert.code) ? 'backups' : collectionOf(kindOf(alert, status) ?? 'other');
}

function pageOfAlert({ code, object }: Alert, kind: string, status: Status): string {
  if (PLAN_ALERTS.includes(code)) return href('recovery-plans');
  if (kind === 'node' && code.includes('disk')) return pageOf(kind, object, 'storage');
  if (kind !== 'vm' || !BACKUP_ALERT.test(code)) return pageOf(kind, object);
  return status.vms.some(vm => vm.name === object) ? pageOf(kind, object, 'backups') : href('repositories', status.id, object);
}

function mayOpen(kind: string): boolean {
  const registered = kindNamed(kind);
  return !registered || canRead(registered);
}

function alertView(alert: Alert, status: Status, hasLink: boolean, consequences: Alert[] = []): VNode {
  const kind = kindOf(alert, status);
  return h('li.alert', { key: alert.code + alert.object, class: alert.severity, 'data-code': alert.code },
    h('p', {}, badge(alert.severity === 'critical' ? 'bad' : 'warn', h('span.hidden', {}, `${alert.severity}: `)),
      h('strong', {}, withCode(alert.text)),
      alert.since && !alert.text.includes(' since ') && soft(` · for ${age(alert.since)}`)),
    alert.code === 'vm-not-responding' && lastLines(alert.object),
    silenceNote(alert),
    remedyView(alert, status, hasLink && !!kind && !!alert.object && mayOpen(kind) && pageOfAlert(alert, kind, status), silenceButton(alert)),
    consequences.length > 0 && h('details.consequences', {}, h('summary', {}, count(consequences.length, consequences[0]?.symptom_of ? 'symptom' : 'consequence')),
      h('ul', {}, consequences.map(other => alertView(other, status, hasLink)))));
}

/** Critical alerts come first, then those about nodes, which usually cause the rest. */
export function alertList(alerts: Alert[], status: Status, hasLinks = true): Child {
  const rank = (a: Alert): number => (a.severity === 'critical' ? 0 : 2) + (a.code.startsWith('no') ? 0 : 1);
  const causeOf = ({ caused_by: cause }: Alert): Alert | undefined =>
    cause && alerts.find(other => other.code === cause.code && other.object === cause.object && !other.caused_by);
  const groups = groupBy(alerts.filter(alert => !causeOf(alert)).sort((a, b) => rank(a) - rank(b)), alert => alert.code);
  const view = (some: Alert[]): Child => some.map(alert => alertView(alert, status, hasLinks, alerts.filter(other => causeOf(other) === alert)));
  return alerts.length > 0 && h('ul.alerts', { 'aria-label': 'Alerts' }, [...groups].map(([code, group]) => {
    if (group.length < ALERTS_FOLDED) return view(group);
    return [view(group.slice(0, 1)), h('li.others', { key: code }, h('details', {},
      h('summary', {}, `${group.length - 1} more like this (${code})`), h('ul', {}, view(group.slice(1)))))];
  }));
}

export function alertsAbout(kind: string, name: string, status: Status): Child {
  return alertList(status.alerts.filter(alert => alert.object === name && kindOf(alert, status) === kind), status, false);
}
