// SPDX-License-Identifier: Apache-2.0
// The list of VMs, and the page of one.
import { canWrite, createButton } from '../actions';
import { subjectOf } from '../amend';
import { backupsTab, lastBackup, restoreProgress } from '../backup/vm';
import { charts } from '../charts';
import { Console, Screen, SerialConsole } from '../console';
import { Child, h } from '../dom';
import { age, bytes, capitalize, count, percent } from '../format';
import { alertsAbout, byUrgency, stateBadge, vmReason, vmState } from '../health';
import { incidentsCard, incidentTimes, recentIncidents, uptimeFacts } from '../incidents';
import { Log } from '../log';
import { isMoving, migrationProgress, migrationResult } from '../migration';
import { healthView } from '../outcome';
import { placementCard } from '../placement';
import { cpuUsage, failovers, resource } from '../query';
import { listOf, Page, pageOf } from '../route';
import { projectColumns, table } from '../table';
import { taskButton } from '../tasks';
import { timeline } from '../timeline';
import { Doc, Kind, Resource, Status, Vm } from '../types';
import { deletedCard } from '../vm/deleted';
import { firewallSummary, firewallTab } from '../vm/firewall';
import { firmwareText, hardwareTab } from '../vm/hardware';
import { guestMetricsCard } from '../vm/guest_metrics';
import { consoleTab, selectionActions, vmActions } from '../vm/menus';
import { optionsCard } from '../vm/options';
import { limitNotes, waitFacts } from '../vm/waits';
import { badge, card, facts, heading, icon, labels, labelText, link, linkBar, loaded, note, notFound, soft, tabs } from '../widgets';
import { eventsAbout } from './events';
import { definitionTab } from './resources';
import { standbyNote } from './site';
import { volumeTable } from './volumes';

const CONSOLES: [tab: string, label: string][] = [['screen', 'Screen'], ['console', 'Serial console'], ['log', 'Log']];
const EVENTS_SHOWN = 100;

function consoleLinks({ name, state }: Vm): Child {
  const shortcut = (tab: string, image: string, label: string): Child =>
    h('a.shortcut', { href: pageOf('vm', name, tab), title: label, 'aria-label': `${label} of ${name}` }, icon(image));
  return state === 'running' && canWrite('vm') && [shortcut('screen', 'vms', 'Screen'), shortcut('console', 'terminal', 'Serial console')];
}

/** A running guest may keep its former size until the next start. */
function sizeCell(vm: Vm, field: 'vcpus' | 'memory'): Child {
  const [wanted, unit, format] = field === 'memory' ? [vm.memory_bytes, 2 ** 20, bytes] : [vm.vcpus, 1, String];
  const current = new RegExp(`\\b${field} (\\d+) ->`).exec(vm.next_start ?? '')?.[1];
  return current ? [format(Number(current) * unit), soft(` → ${format(wanted)}`)] : format(wanted);
}

export function vmTable(id: string, vms: Vm[], status: Status): Child {
  const cpu = cpuUsage('vms');
  return table({
    id, rows: byUrgency(vms, vm => vmState(vm, status)), key: vm => vm.name, hasFilter: true, empty: 'No VMs.',
    bulk: canWrite('vm') ? selectionActions : undefined,
    columns: [
      { title: 'Name', cell: vm => link('vm', vm.name), value: vm => vm.name },
      ...projectColumns(vms),
      {
        title: 'State', cell: vm => [stateBadge(vmState(vm, status)), vm.next_start && h('small.detail', {}, 'restart pending')],
        value: vm => vmState(vm, status)[1] + (vm.next_start ? ' restart pending' : ''),
      },
      { title: 'Node', cell: vm => [link('node', vm.node), isMoving(vm) && soft(` → ${vm.migration?.to}`)], value: vm => vm.node ?? '' },
      { title: 'CPU', cell: vm => vm.state === 'running' && percent(cpu.get(vm.name)), value: vm => cpu.get(vm.name) ?? 0, class: 'number wide' },
      { title: 'vCPUs', cell: vm => sizeCell(vm, 'vcpus'), value: vm => vm.vcpus, class: 'number wide' },
      { title: 'Memory', cell: vm => sizeCell(vm, 'memory'), value: vm => vm.memory_bytes, class: 'number wide' },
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
        heading({ title: 'VMs', lead: `${running} of ${count(status.vms.length, 'VM')} running.`, actions: [taskButton('import-ova', { class: 'wide' }), createButton(kind)] }),
        h('section.card', {}, vmTable('vms', status.vms, status)),
        deletedCard(),
      ];
    },
  };
}

/** Without a check, "ready" means only that the definition is in effect. A container's image may have a check of its own. */
function guestHealth(vm: Vm, object: Resource | undefined): Child {
  if (object?.health?.state !== 'ready') return healthView(object);
  const { ha, container } = object.spec as { ha?: { check?: Doc }; container?: Doc }, canBeChecked = vm.state === 'running' && !vm.isolated;
  if (canBeChecked && ha?.check?.type) return healthView(object);
  return badge('off', canBeChecked && container?.image && container.healthcheck !== 'none' ? 'no failure reported' : 'not checked');
}

/** Such a VM keeps the failure as its reason for some minutes. */
function hasRecovered(vm: Vm, status: Status): boolean {
  return vmState(vm, status)[0] === 'good' && vm.fails > 0;
}

function summary(kind: Kind, vm: Vm, status: Status): Child {
  const marks = incidentTimes(vm.name), object = vm.deleting ? undefined : resource(kind, vm.name).data;
  const nics = (vm.networks ?? []).map(nic => h('div', {}, nic.network, ' ', soft(nic.address)));
  const { image, digest } = vm.container ?? {};
  return h('div.columns.reversed', {},
    h('div', {},
      card('Details', null, facts([
        ['Node', vm.node && [vm.node, soft(` for ${age(vm.since)}`), hasRecovered(vm, status) && vmReason(vm) && soft(` (${vmReason(vm)})`)]],
        ['Health', guestHealth(vm, object)],
        ...uptimeFacts(vm),
        ['Last backup', lastBackup(vm, status)],
        ['Last exit', image && vm.program_ended && capitalize(vm.reason)],
        ['Project', vm.project !== 'default' && vm.project],
        ['Address', vm.answers_at], ['vCPUs', sizeCell(vm, 'vcpus')], ['Memory', sizeCell(vm, 'memory')],
        ...waitFacts(vm),
        ['Image', image], ['Digest', image && h('code', {}, digest)], ['Firmware', !image && firmwareText(vm)],
        ['CD-ROM', vm.cdrom?.filter(medium => medium !== 'none').join(', ')], ['NICs', nics.length > 0 ? nics : soft('none')],
        ['Firewall', object && h('a', { href: pageOf('vm', vm.name, 'firewall') }, firewallSummary(object.spec))],
        ['HA priority', vm.priority],
      ])),
      guestMetricsCard(vm),
      object && optionsCard(subjectOf(kind, object), vm),
      placementCard(vm.name),
      migrationResult(vm)),
    h('div', {},
      marks.length > 0 && recentIncidents(3, vm.name),
      charts('vm', vm.name, marks),
      card('Disks', null, volumeTable('disks', status.volumes.filter(volume => volume.vm === vm.name), status))));
}

function forcedOffNote(kind: Kind, vm: Vm): Child {
  return !vm.deleting && !!resource(kind, vm.name).data?.status.forced_off && note('warn',
    'The last shutdown timed out, so the guest was forced off and may have lost data. ',
    'Check that it reacts to the power button, or raise its shutdown timeout under Options.');
}

function bootNote(kind: Kind, vm: Vm): Child {
  const image = !vm.deleting && resource(kind, vm.name).data?.status.boot_image;
  return !!image && note('busy', `The VM boots once from the image ${image}. Restart it to boot from its disk.`);
}

function isConsoleTab(tab: string): boolean {
  return canWrite('vm') && CONSOLES.some(([other]) => other === tab);
}

function vmTabs(vm: Vm, tab: string): Child {
  const { name } = vm, isConsole = isConsoleTab(tab);
  return [
    tabs(pageOf('vm', name), tab === 'failovers' ? 'events' : tab, [
      ['', 'Summary'], canWrite('vm') && [isConsole ? tab : consoleTab(vm), 'Console'], ['hardware', 'Hardware'], ['firewall', 'Firewall'],
      ['backups', 'Snapshots and backups'], ['events', 'Events'], ['edit', 'Definition']]),
    isConsole && linkBar('pills', 'Consoles', CONSOLES.map(([other, label]) => [pageOf('vm', name, other), label, other === tab])),
  ];
}

function openConsole(name: string, tab: string): Console | undefined {
  if (!canWrite('vm')) return undefined;
  if (tab === 'screen') return new Screen(name);
  return tab === 'console' ? new SerialConsole(name) : undefined;
}

/** A console without the frame of the UI, for a window of its own. */
export function consolePage(name: string, tab: string): Page {
  const console = openConsole(name, tab);
  return {
    title: name, isBare: true,
    dispose: () => console?.dispose(),
    view: status => {
      const vm = status.vms.find(candidate => candidate.name === name);
      return vm && console ? console.view(vm, true) : notFound(`A console of VM ${name}`);
    },
  };
}

export function vmPage(kind: Kind, name: string, tab: string): Page {
  const definition = definitionTab(kind, name, tab);
  const console = openConsole(name, tab);
  const log = tab === 'log' && canWrite('vm') && new Log();
  const content = (vm: Vm, status: Status): Child => {
    if (console) return console.view(vm);
    if (log) return log.view(vm, status);
    if (tab === 'backups') return backupsTab(vm, status);
    if (tab === 'hardware') return loaded(resource(kind, name), object => hardwareTab(subjectOf(kind, object), object.status, vm, status));
    if (tab === 'firewall') return loaded(resource(kind, name), object => firewallTab(subjectOf(kind, object), vm.state === 'running'));
    if (tab === 'events' || tab === 'failovers') {
      return h('div.columns.even', {}, card('Events', null, eventsAbout('vm', name, EVENTS_SHOWN)),
        h('div', {}, incidentsCard(name), card('Failovers', null, loaded(failovers(name), timeline))));
    }
    return tab === 'edit' ? definition.view() : summary(kind, vm, status);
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
          actions: vmActions(vm, isConsoleTab(tab)),
        }),
        alertsAbout('vm', name, status) || (!hasRecovered(vm, status) && vmReason(vm) && note('busy', capitalize(`${vm.state}: ${vmReason(vm)}`))),
        !tab && forcedOffNote(kind, vm),
        !tab && bootNote(kind, vm),
        !tab && limitNotes(vm),
        migrationProgress(vm),
        standbyNote(vm),
        tab !== 'backups' && restoreProgress(vm, status),
        vm.next_start && note('busy', `Pending until the next start: ${vm.next_start}`),
        vmTabs(vm, tab),
        h('div', {}, content(vm, status)),
      ];
    },
  };
}
