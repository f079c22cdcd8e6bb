// SPDX-License-Identifier: Apache-2.0
// The list of VMs, and the page of one.
import { actionButtons, canWrite, createButton, deleteButton } from '../actions';
import { backupsTab, restoreProgress } from '../backup/vm';
import { charts } from '../charts';
import { Console, Screen, SerialConsole } from '../console';
import { Child, h } from '../dom';
import { age, bytes, capitalize, count, percent } from '../format';
import { hardwareCard } from '../hardware';
import { alertsAbout, byUrgency, stateBadge, vmReason, vmState } from '../health';
import { Log } from '../log';
import { isMoving, migrationProgress, migrationResult } from '../migration';
import { healthView } from '../outcome';
import { placementCard } from '../placement';
import { cpuUsage, failovers, resource } from '../query';
import { listOf, Page, pageOf } from '../route';
import { projectColumns, table } from '../table';
import { timeline } from '../timeline';
import { Kind, Status, Vm } from '../types';
import { card, facts, heading, icon, labels, labelText, link, loaded, note, notFound, soft, tabs } from '../widgets';
import { eventsAbout } from './events';
import { definitionTab } from './resources';
import { standbyNote } from './site';
import { volumeTable } from './volumes';

function consoleLinks({ name, state }: Vm): Child {
  const shortcut = (tab: string, image: string, label: string): Child =>
    h('a.shortcut', { href: pageOf('vm', name, tab), title: label, 'aria-label': `${label} of ${name}` }, icon(image));
  return state === 'running' && canWrite('vm') && [shortcut('screen', 'vms', 'Screen'), shortcut('console', 'terminal', 'Serial console')];
}

export function vmTable(id: string, vms: Vm[], status: Status): Child {
  const cpu = cpuUsage('vms');
  return table({
    id, rows: byUrgency(vms, vm => vmState(vm, status)), key: vm => vm.name, hasFilter: true, empty: 'No VMs.',
    bulk: canWrite('vm') ? chosen => actionButtons('vm', chosen) : undefined,
    columns: [
      { title: 'Name', cell: vm => link('vm', vm.name), value: vm => vm.name },
      ...projectColumns(vms),
      { title: 'State', cell: vm => stateBadge(vmState(vm, status)), value: vm => vmState(vm, status)[1] },
      { title: 'Node', cell: vm => [link('node', vm.node), isMoving(vm) && soft(` → ${vm.migration?.to}`)], value: vm => vm.node ?? '' },
      { title: 'CPU', cell: vm => vm.state === 'running' && percent(cpu.get(vm.name)), value: vm => cpu.get(vm.name) ?? 0, class: 'number wide' },
      { title: 'vCPUs', cell: vm => vm.vcpus, value: vm => vm.vcpus, class: 'number wide' },
      { title: 'Memory', cell: vm => bytes(vm.memory_bytes), value: vm => vm.memory_bytes, class: 'number wide' },
      { title: 'Address', cell: vm => vm.answers_at, value: vm => vm.answers_at ?? '', class: 'wide' },
      {
        title: 'Description', cell: vm => [soft(vmReason(vm) || vm.description), labels(vm.labels)], class: 'wide text',
        value: vm => `${vm.description ?? ''} ${labelText(vm.labels)}`,
      },
      { title: '', cell: consoleLinks, class: 'number wide' },
    ],
  });
}

export function vmsPage(kind: Kind): Page {
  return {
    title: 'VMs',
    view: status => {
      const running = status.vms.filter(vm => vmState(vm, status)[0] === 'good').length;
      return [
        heading({ title: 'VMs', lead: `${running} of ${count(status.vms.length, 'VM')} running.`, actions: createButton(kind) }),
        h('section.card', {}, vmTable('vms', status.vms, status)),
      ];
    },
  };
}

function overview(kind: Kind, vm: Vm, status: Status): Child {
  const history = failovers(vm.name).data ?? [];
  const nics = (vm.networks ?? []).map(nic =>
    h('div', {}, link('network', nic.network), ' ', soft([nic.address, nic.mac].filter(Boolean).join(' · '))));
  return h('div.columns', {},
    h('div', {},
      charts('vm', vm.name, history.map(failover => failover.time)),
      card('Disks', null, volumeTable('disks', status.volumes.filter(volume => volume.vm === vm.name), status)),
      history.length > 0 && card('Latest failover', null, timeline(history.slice(0, 1)))),
    h('div', {},
      card('Details', null, facts([
        ['Node', vm.node && [link('node', vm.node), soft(` for ${age(vm.since)}`)]],
        ['Health', !vm.deleting && healthView(resource(kind, vm.name).data)],
        ['Last exit', vm.container?.image && vm.reason.startsWith('the program ') && capitalize(vm.reason)],
        ['Project', vm.project !== 'default' && vm.project],
        ['Address', vm.answers_at], ['vCPUs', vm.vcpus], ['Memory', bytes(vm.memory_bytes)],
        ['NICs', nics.length > 0 ? nics : soft('none')], ['HA priority', vm.priority], ['Labels', labels(vm.labels)],
      ])),
      hardwareCard(vm),
      placementCard(vm.name),
      migrationResult(vm),
      card('Events', null, eventsAbout('vm', vm.name))));
}

function openConsole(name: string, tab: string): Console | undefined {
  if (!canWrite('vm')) return undefined;
  if (tab === 'screen') return new Screen(name);
  return tab === 'console' ? new SerialConsole(name) : undefined;
}

export function vmPage(kind: Kind, name: string, tab: string): Page {
  const definition = definitionTab(kind, name, tab);
  const console = openConsole(name, tab);
  const log = tab === 'log' && canWrite('vm') && new Log();
  const content = (vm: Vm, status: Status): Child => {
    if (console) return console.view(vm);
    if (log) return log.view(vm, status);
    if (tab === 'backups') return backupsTab(vm, status);
    if (tab === 'failovers') return h('section.card', {}, loaded(failovers(name), timeline));
    return tab === 'edit' ? definition.view() : overview(kind, vm, status);
  };
  return {
    title: name,
    isDirty: definition.isDirty,
    dispose: () => console?.dispose(),
    view: status => {
      const vm = status.vms.find(candidate => candidate.name === name);
      if (!vm) return notFound(`VM ${name}`);
      return [
        heading({
          title: name, parent: ['VMs', listOf('vm')], lead: vm.description,
          mark: [stateBadge(vmState(vm, status)), vm.node && soft('on ', link('node', vm.node))],
          actions: [actionButtons('vm', [vm]), !vm.deleting && deleteButton('vm', name)],
        }),
        alertsAbout('vm', name, status) || (vmReason(vm) && note('busy', capitalize(`${vm.state}: ${vm.reason}`))),
        migrationProgress(vm),
        standbyNote(vm),
        tab !== 'backups' && restoreProgress(vm, status),
        vm.next_start && note('busy', `Pending until the next start: ${vm.next_start}`),
        tabs(pageOf('vm', name), tab, [
          ['', 'Overview'], canWrite('vm') && ['screen', 'Screen'], canWrite('vm') && ['console', 'Serial console'],
          canWrite('vm') && ['log', 'Log'], ['backups', 'Backups'], ['failovers', 'Failovers'], definition.label]),
        h('div', {}, content(vm, status)),
      ];
    },
  };
}
