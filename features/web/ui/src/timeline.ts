// SPDX-License-Identifier: Apache-2.0
// Failovers, each as a waterfall of its measured phases.
import { Child, h, VNode } from './dom';
import { duration, title } from './format';
import { Failover, FailoverPhase } from './types';
import { empty, link, soft, time } from './widgets';

const PHASES: Record<string, [string, string]> = {
  'lease-expiry': ['Lease expiry', 'Waiting until the failed node cannot be running the VM'],
  takeover: ['Takeover', 'Choosing a node and promoting its replicas'],
  start: ['Start', 'Starting QEMU'],
  boot: ['Boot', 'Until the guest responds'],
};

function endOf(phase: FailoverPhase): number {
  return phase.start_ms + (phase.duration_ms ?? 0);
}

function outcome({ phases }: Failover): string {
  const end = (name: string): number | undefined => {
    const phase = phases.find(candidate => candidate.name === name && candidate.duration_ms !== null);
    return phase && endOf(phase);
  };
  const started = end('start'), booted = end('boot');
  if (started === undefined) return 'start not recorded yet';
  return `running after ${duration(started)}` + (booted === undefined ? '' : `, responding after ${duration(booted)}`);
}

function summary(failover: Failover): Child {
  return [link('vm', failover.vm), ' moved', failover.from && [' from ', link('node', failover.from)], ' to ', link('node', failover.to)];
}

function waterfall(failover: Failover): VNode {
  const total = Math.max(1, ...failover.phases.map(endOf));
  const share = (ms: number): string => `${(ms / total * 100).toFixed(2)}%`;
  return h('article.failover', { key: failover.vm + failover.time },
    h('header', {}, h('h3', {}, summary(failover)), soft(time(failover.time), ` · ${outcome(failover)}`)),
    h('ol', {}, failover.phases.map(phase => {
      const [name, meaning] = PHASES[phase.name] ?? [title(phase.name), ''];
      return h('li', { 'data-phase': phase.name },
        h('span', {}, name, h('small.wide', {}, meaning)),
        h('span.track', {}, phase.duration_ms !== null &&
          h('span', { style: `left:${share(phase.start_ms)};width:${share(phase.duration_ms)}` })),
        h('span.number', {}, phase.duration_ms === null ? soft('unknown') : duration(phase.duration_ms)));
    })));
}

export function timeline(failovers: Failover[]): Child {
  return failovers.length > 0 ? failovers.map(waterfall) : empty('No failovers have been recorded.');
}
