// SPDX-License-Identifier: Apache-2.0
// The second site: each recovery plan with its VMs, and what can be done next.
import { createButton } from '../actions';
import { vmNamed } from '../backup/data';
import { jobsCard } from '../backup/tables';
import { Child, h } from '../dom';
import { capitalize, duration, withLocalTimes } from '../format';
import { State, stateBadge } from '../health';
import { isActive, jobDetail } from '../jobs';
import { resources } from '../query';
import { listOf, Page, pageOf } from '../route';
import { siteJobs, siteNeeds, SiteVm, siteVms, standbys } from '../site/data';
import { planActions } from '../site/operations';
import { hasRole } from '../state';
import { table } from '../table';
import { Kind, Resource, SiteObject, SiteRecord, Status } from '../types';
import { ago, card, copyButton, empty, heading, link, loaded, note, soft, withCode } from '../widgets';

const RECENT_JOBS = 3;

const STATES: Record<SiteVm['state'], State> = {
  active: ['good', 'active here'], conflict: ['bad', 'active at both sites'], leaving: ['busy', 'handing over'],
  missing: ['warn', 'no point yet'], syncing: ['busy', 'syncing'], ready: ['good', 'standby'], testing: ['busy', 'testing'],
};

function stateOf(vm: SiteVm): State {
  const [tone, text] = STATES[vm.state];
  if (vm.unverified && !vm.problem && !vm.blocked) return ['busy', `${text}, not verified yet`];
  return [vm.problem && tone !== 'bad' ? 'warn' : tone, vm.blocked ? 'blocked' : text];
}

function nameCell({ kind, name, state }: SiteVm): Child {
  if (kind === 'volume') return [state === 'missing' ? h('b', {}, name) : link('volume', name), ' ', soft('volume')];
  return vmNamed(name) ? link('vm', name) : h('b', {}, name);
}

function lagCell({ state, released, handed_over: isHandedOver, rpo_ms: rpo, lag_ms: lag, lag_is_estimate: isEstimate }: SiteVm): Child {
  if (typeof lag !== 'number') return !!rpo && ['active', 'ready', 'syncing'].includes(state) && !released && !isHandedOver && soft('unknown');
  const text = `${isEstimate ? 'about ' : ''}${lag < 120e3 ? `${(lag / 1e3).toFixed(1)} s` : duration(lag)}`;
  return [h('span.soft.narrow', {}, 'lag:'), ' ', rpo && lag > rpo ? stateBadge(['warn', text]) : text];
}

function remark({ problem, diverged, snapshot, kind, name, skipped_disks: skipped, delta_error: deltaError }: SiteVm): Child {
  return [
    deltaError && !problem?.includes(deltaError) && h('div', {}, withCode(capitalize(deltaError))),
    problem && h('div', {}, withCode(capitalize(withLocalTimes(problem)))),
    skipped && h('div', {}, `Not replicated, so each site has its own: ${skipped.join(', ')}`),
    diverged && snapshot && ['Both sites ran it. This site’s version is the snapshot ', kind === 'vm' ? h('a', { href: pageOf('vm', name, 'backups') }, snapshot) : snapshot, '.'],
  ];
}

function measured(value: SiteRecord | null): Child {
  return [ago(value?.time ?? null), value && h('small.detail', {}, `running after ${duration(value.duration_ms)}`)];
}

/** The rows are in the order in which the VMs start. */
function planTable(plan: string, rows: SiteVm[]): Child {
  return table({
    id: `plan ${plan}`, rows, key: vm => `${vm.kind} ${vm.name}`, empty: 'Loading…',
    columns: [
      { title: rows.some(row => row.kind === 'volume') ? 'VM or volume' : 'VM', cell: nameCell, class: 'text' },
      { title: 'State', cell: vm => stateBadge(stateOf(vm)) },
      { title: 'Point', cell: vm => vm.point_time && [h('span.soft.narrow', {}, 'point:'), ' ', ago(vm.point_time)] },
      ...rows.some(row => row.rpo_ms) ? [{ title: 'Lag', cell: lagCell }] : [],
      { title: 'Last test', cell: vm => measured(vm.last_test), class: 'wide' },
      { title: 'Last failover', cell: vm => measured(vm.last_failover), class: 'wide' },
      { title: 'Notes', cell: remark, class: 'text long' },
    ],
  });
}

function objectState({ state, blocked, problem }: SiteObject): State {
  if (state === 'missing') return ['bad', 'missing'];
  if (blocked) return ['bad', 'blocked'];
  return [problem ? 'warn' : 'good', state === 'own' ? 'this site’s own' : 'from the other site'];
}

function needs(plan: string): Child {
  const { objects = [], remarks = [] } = siteNeeds().data ?? {};
  const rows = objects.filter(row => row.plan === plan);
  return [
    rows.length > 0 && h('h3', {}, 'What the VMs need'),
    rows.length > 0 && table({
      id: `objects ${plan}`, rows, key: row => `${row.kind} ${row.name}`, empty: '',
      columns: [
        { title: 'Object', cell: row => [row.state === 'missing' ? h('b', {}, row.name) : link(row.kind, row.name), ' ', soft(row.kind)], class: 'text' },
        { title: 'State', cell: row => stateBadge(objectState(row)) },
        { title: 'Notes', cell: row => row.problem && withCode(capitalize(row.problem)), class: 'text long' },
      ],
    }),
    remarks.filter(row => row.plan === plan).map(row => h('p', {}, h('b', {}, row.name), ': ', withCode(row.problem ?? ''))),
  ];
}

function nextStep(plan: string, vms: SiteVm[]): Child {
  const job = siteJobs(plan).find(isActive);
  if (job) return note('busy', h('b', {}, 'In progress: '), jobDetail(job));
  if (vms.some(vm => vm.state === 'conflict')) {
    return note('bad', 'The other site has taken over while these VMs were active here, so both may be running them. ',
      'Fail back to continue with its version, or keep this one.');
  }
  if (vms.some(vm => vm.state === 'leaving')) return note('warn', 'The handover is incomplete, and the VMs are stopped. Repeat it, or resume here.');
  if (vms.some(vm => vm.state === 'testing')) return note('busy', 'A test is running. The standbys receive no new points until it ends.');
  if (vms.some(vm => vm.released)) return note('warn', 'The other site has handed over. The VMs are stopped until you fail over here.');
  return vms.some(vm => vm.handed_over) && note('warn', 'This site has handed over. The VMs start with a failover at the other site, which shows here after its first backup.');
}

function planCard({ name, spec }: Resource, vms: SiteVm[]): Child {
  return h('section.card', { key: name, 'data-plan': name },
    h('header', {},
      h('h2', {}, link('recovery-plan', name), ' ', soft('through ', link('backup-target', String(spec.target)))),
      hasRole('admin') && h('div.actions', {}, planActions(name))),
    !!spec.description && h('p.lead', {}, String(spec.description)),
    nextStep(name, vms), planTable(name, vms), needs(name));
}

function plansView(plans: Resource[]): Child {
  if (plans.length === 0) {
    return h('section.card', {}, empty('There are no recovery plans. Define the same backup target, with the same key, at both sites. ',
      'Then create a plan at each, and a backup policy for its VMs.'));
  }
  return loaded(siteVms(), vms => [
    plans.map(plan => planCard(plan, vms.filter(vm => vm.plan === plan.name))),
    jobsCard(siteJobs(), RECENT_JOBS),
  ]);
}

function identity({ id }: Status): Child {
  return card('This cluster’s ID', null, h('div.secret', {}, h('code', {}, id), copyButton(id)), soft('The plans at the other site name it as their peer.'));
}

export function sitePage(kind: Kind): Page {
  return {
    title: 'Second site',
    view: status => [
      heading({ title: 'Second site', lead: 'One site runs the VMs of a recovery plan, and the other keeps them ready to start.', actions: createButton(kind) }),
      loaded(resources(kind), plansView),
      identity(status),
    ],
  };
}

export function standbyNote({ name }: { name: string }, kind: SiteVm['kind'] = 'vm'): Child {
  const vm = standbys(kind).find(other => other.name === name);
  return vm && note('busy', h('p', {}, `This ${kind === 'vm' ? 'VM' : kind} is a standby of the plan ${vm.plan}`,
    vm.point_time && [', with a point from ', ago(vm.point_time)], '. Test it or fail over under ', h('a', { href: listOf('recovery-plan') }, 'Second site'), '.'));
}
