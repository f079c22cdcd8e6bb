// SPDX-License-Identifier: Apache-2.0
// The software of the nodes, their updates and their journals.
import { messageOf, rpc } from '../api';
import { toast } from '../dialog';
import { Child, h } from '../dom';
import { nodeBadge } from '../health';
import { askFor } from '../prompt';
import { query, resources, statusOf } from '../query';
import { Page } from '../route';
import { hasRole, invalidate } from '../state';
import { table } from '../table';
import { Kind, NodeVersions, Resource, SiteVersions } from '../types';
import { badge, card, changeButton, heading, link, loaded, segmented, soft, time, Tone, withCode } from '../widgets';

const KIND = 'host-update', MANUAL = 'manual', SCHEDULED = 'scheduled';
const TONES: Record<string, Tone> = { done: 'good', failed: 'bad', waiting: 'off', idle: 'off' };
const LOGS: [string, string][] = [['kedge', 'Kedge'], ['updates', 'Updates'], ['kernel', 'Kernel'], ['system', 'System']];

function stateOf(node: NodeVersions): Child {
  if (node.is_checking) return badge('busy', 'checking');
  if (node.needs_reboot) return badge('warn', 'reboot required');
  if (node.security) return badge('warn', 'security fixes');
  if (node.available && (node.pending || node.available !== node.version)) return badge('off', 'updates available');
  if (node.pending === null || node.problem) return badge('off', 'unknown');
  return node.security === null ? badge('off', 'security fixes unknown') : nodeBadge(node.name, 'good', 'up to date');
}

function versionOf(node: NodeVersions): Child {
  const notes = [node.image_age_sec && `built ${Math.floor(node.image_age_sec / 86400)} days ago`, node.previous && `previous: ${node.previous}`];
  return [node.version, ...notes.map(note => note ? h('small.detail', {}, note) : null)];
}

function softwareTable({ nodes }: { nodes: NodeVersions[] }): Child {
  return table({
    id: 'software', rows: nodes, key: node => node.name, empty: 'No nodes.',
    columns: [
      { title: 'Node', cell: node => link('node', node.name) },
      { title: 'State', cell: node => [stateOf(node), node.problem && h('small.detail', {}, node.problem)], class: 'text' },
      { title: 'Version', cell: versionOf },
      { title: 'Available', cell: node => node.available, class: 'wide' },
      { title: 'Updates', cell: node => node.pending ?? 'unknown', class: 'number wide' },
      { title: 'Security', cell: node => node.security ?? 'unknown', class: 'number' },
      { title: 'Kernel', cell: node => node.kernel, class: 'wide' },
      { title: 'QEMU', cell: node => node.qemu, class: 'wide' },
      { title: 'OS', cell: node => node.os, class: 'text wide' },
    ],
  });
}

function witnessLine({ witness }: SiteVersions): Child {
  return witness && h('p', {}, 'The witness ', link('node', witness.name),
    witness.version ? ` runs ${witness.version}.` : ' has not reported its version.', ' It is upgraded by hand.');
}

function updateTable(updates: Resource[]): Child {
  const rows = updates.map(update => ({ ...update, status: statusOf(KIND, update) }));
  return table({
    id: 'host updates', rows, key: update => update.name, empty: 'No update has been requested.',
    columns: [
      { title: 'Name', cell: update => link(KIND, update.name) },
      { title: 'State', cell: ({ status }) => badge(TONES[status.state] ?? 'busy', status.state) },
      { title: 'Version', cell: ({ status }) => status.target ?? '' },
      { title: 'Next run', cell: ({ status }) => status.next_run ? time(status.next_run) : '', class: 'wide' },
      { title: 'Note', cell: ({ health, status }) => withCode(health?.reason || (status.left_out ? `A run was left out: ${status.left_out}` : '')), class: 'text long' },
    ],
  });
}

function askForUpdate(): void {
  askFor({
    title: 'Update all nodes', confirm: 'Update',
    text: () => h('p', {}, 'One node after another is drained, updated and, if necessary, rebooted. The update stops at the first failure.'),
    fields: () => ({
      version: { description: 'of Kedge, or the previous one of a host image; the newest if empty' },
      window: { description: 'such as Sun 02:00-05:00 Europe/Berlin; now if empty' },
      schedule: { description: 'repeat it, such as Sun 02:00 Europe/Berlin; once if empty' },
      'allow-restart': { type: 'boolean', default: false, description: 'proceed although VMs or the quorum are interrupted' },
    }),
    submit: async values => {
      const name = values.schedule ? SCHEDULED : MANUAL;
      const last = (await rpc('resource.list', { kind: KIND })).resources.find(update => update.name === name);
      const attempt = last ? Number(last.spec.attempt ?? 1) + (name === MANUAL ? 1 : 0) : 1;
      await rpc('resource.apply', { documents: [{ kind: KIND, name, ...values, attempt }] });
      invalidate();
    },
  });
}

function checkNow(nodes: NodeVersions[]): Promise<void> {
  return Promise.all(nodes.map(({ name }) => rpc('node.check_updates', { node: name }))).then(invalidate, error => toast(messageOf(error), true));
}

export function updatesPage(kind: Kind): Page {
  return {
    title: 'Updates',
    view: () => {
      const software = query('site.versions', 3000, () => rpc('site.versions'));
      const reporting = software.data?.nodes.filter(node => node.os) ?? [];
      return [
        heading({
          title: 'Updates',
          actions: reporting.length > 0 && hasRole('admin') && [
            changeButton('Check now', () => checkNow(reporting)),
            changeButton('Update all nodes', askForUpdate, { class: 'primary' }),
          ],
        }),
        h('section.card', {}, loaded(software, softwareTable), software.data && witnessLine(software.data)),
        card('Host updates', null, loaded(resources(kind), updateTable)),
      ];
    },
  };
}

/** Reads only on a click, because the audit trail records each request. */
export function journalCard(node: string): () => Child {
  let log = '', clicked = 0;
  const choose = (name: string): void => {
    log = name;
    clicked = Date.now();
  };
  const lines = (): Child => loaded(
    query(`node.logs ${node} ${log}`, 3600e3, () => rpc('node.logs', { node, log }), clicked),
    ({ text }) => h('div.scrolled', { tabindex: 0 }, h('pre.log', {}, text)));
  return () => hasRole('admin') && card('Journal', segmented('Log', LOGS, log, choose), log ? lines() : h('p', {}, soft('Choose a log to read its last 200 lines.')));
}
