// SPDX-License-Identifier: Apache-2.0
// Volumes and their replicas.
import { actionButtons, createButton, deleteButton } from '../actions';
import { charts } from '../charts';
import { Child, h } from '../dom';
import { bytes, count, duration, percent } from '../format';
import { alertsAbout, byUrgency, nodeBadge, stateBadge, volumeState } from '../health';
import { visibleImage } from '../images';
import { moveProgress, moveToPoolButton, poolOf } from '../pools';
import { top } from '../query';
import { listOf, Page, pageOf } from '../route';
import { Column, projectColumns, table } from '../table';
import { Kind, Replica, Status, Volume } from '../types';
import { formerUser } from '../vm/deleted';
import { card, facts, heading, joined, labels, labelText, link, note, notFound, soft, tabs } from '../widgets';
import { eventsAbout } from './events';
import { definitionTab } from './resources';
import { standbyNote } from './site';

function user(volume: Volume): Child {
  return link('vm', volume.vm) || (volume.exported ? ['export on ', link('node', volume.export_node)] : formerUser(volume.name) ?? soft('unused'));
}

function attachment({ attachment: found, detaching }: Volume): Child {
  return found && [found.owner, !found.plugged && soft(detaching ? ' (being unplugged)' : ' (not plugged in)')];
}

function encryption(volume: Volume): string {
  return volume.encrypted ? 'Yes' : 'No';
}

/** The space that one replica takes, by the volume's name. */
function writtenSizes(): Map<string, number | null> {
  return new Map(top('volume')?.volumes?.map(({ name, allocated_bytes }) => [name, allocated_bytes]));
}

function writtenText(written: number | null | undefined): Child {
  return typeof written === 'number' ? bytes(written) : soft('–');
}

function replicaState({ state, reachable, half_resynced }: Volume['replicas'][number]): string {
  if (state === 'in-sync' && reachable === false) return 'unreachable';
  return state === 'stale' && half_resynced ? 'half resynced' : state;
}

function replicaNodes(volume: Volume): Child {
  return joined(volume.replicas.map(r => [link('node', r.node), replicaState(r) !== 'in-sync' && soft(` (${replicaState(r)})`)]));
}

export function volumeTable(id: string, volumes: Volume[], status: Status, isFull = false): Child {
  const written = writtenSizes();
  const columns: (Column<Volume> | false)[] = [
    { title: 'Name', cell: v => link('volume', v.name), value: v => v.name },
    ...isFull ? projectColumns(volumes) : [],
    { title: 'Replicas', cell: v => stateBadge(volumeState(v, status)), value: v => volumeState(v, status)[1] },
    { title: 'Size', cell: v => bytes(v.size), value: v => v.size, class: 'number' },
    { title: 'Written', cell: v => writtenText(written.get(v.name)), value: v => written.get(v.name) ?? 0, class: 'number wide' },
    volumes.some(v => v.encrypted) && { title: 'Encrypted', cell: encryption, value: encryption },
    volumes.some(v => v.attachment) && { title: 'Attached by', cell: attachment, value: v => v.attachment?.owner ?? '' },
    { title: 'Nodes', cell: replicaNodes, value: v => v.replicas.map(r => r.node).join(' '), class: 'wide' },
    isFull && { title: 'Used by', cell: user, value: v => v.vm ?? '', class: 'wide' },
    isFull && {
      title: 'Description', cell: v => [soft(v.description), labels(v.labels)], class: 'wide text',
      value: v => `${v.description ?? ''} ${labelText(v.labels)}`,
    },
  ];
  return table({
    id, rows: byUrgency(volumes, v => volumeState(v, status)), key: v => v.name, hasFilter: isFull, empty: 'No volumes.',
    columns: columns.filter((column): column is Column<Volume> => !!column),
  });
}

export function volumesPage(kind: Kind): Page {
  return {
    title: 'Volumes',
    view: status => [
      heading({ title: 'Volumes', lead: 'Replicated disks, with or without a VM.', actions: createButton(kind) }),
      h('section.card', {}, volumeTable('volumes', status.volumes, status, true)),
    ],
  };
}

function lag(replica: Replica): string {
  if (replica.behind_bytes === null) return 'unknown';
  return bytes(replica.behind_bytes) + (replica.seconds_left ? `, about ${duration(replica.seconds_left * 1000)} left` : '');
}

function scrubText({ scrub, size }: Volume): Child {
  if (!scrub) return null;
  const progress = scrub.running ? `running, ${percent(scrub.at_bytes / size)}` : `${scrub.passes} completed`;
  return `${progress}; ${count(scrub.bad_blocks, 'bad block')}`;
}

function details(volume: Volume): Child {
  return h('div.columns', {},
    h('div', {},
      card('Replicas', null, table({
        id: 'replicas', rows: volume.replicas, key: r => r.node ?? '', empty: 'No replicas.',
        columns: [
          { title: 'Node', cell: r => [link('node', r.node), r.primary && soft(' primary')] },
          { title: 'State', cell: r => nodeBadge(r.node, replicaState(r) === 'in-sync' ? 'good' : r.state === 'damaged' ? 'bad' : ['stale', 'in-sync'].includes(r.state) ? 'warn' : 'busy', r.kept ? 'kept' : replicaState(r)) },
          { title: 'Behind', cell: r => [lag(r), moveProgress(r), r.problem && soft(` · ${r.problem}`)], class: 'text' },
        ],
      })),
      charts('volume', volume.name)),
    h('div', {},
      card('Details', null, facts([
        ['Size', bytes(volume.size) + (volume.grow_to ? `, growing to ${bytes(volume.grow_to)}` : '')],
        ['Written', writtenText(writtenSizes().get(volume.name))], ['Pool', poolOf(volume)], ['Encrypted', encryption(volume)],
        ['Used by', user(volume)], ['Attached by', attachment(volume)],
        ['Image', link('image', visibleImage(volume.image))], ['Scrub', scrubText(volume)],
        ['Active', volume.active && `${bytes(volume.active.bytes)} to compare after a crash; at most ${bytes(Math.min(volume.active.limit_bytes, volume.size))}`],
        ['Labels', labels(volume.labels)],
      ])),
      card('Events', null, eventsAbout('volume', volume.name))));
}

export function volumePage(kind: Kind, name: string, tab: string): Page {
  const definition = definitionTab(kind, name, tab);
  return {
    title: name,
    isDirty: definition.isDirty,
    view: status => {
      const volume = status.volumes.find(v => v.name === name);
      if (!volume) return notFound(`Volume ${name}`);
      return [
        heading({
          title: name, parent: ['Volumes', listOf('volume')], mark: stateBadge(volumeState(volume, status)), lead: volume.description,
          actions: [actionButtons('volume', [volume]), moveToPoolButton(volume), !volume.vm && deleteButton('volume', name)],
        }),
        alertsAbout('volume', name, status) || (volume.problem && note('busy', volume.problem)),
        standbyNote(volume, 'volume'),
        tabs(pageOf('volume', name), tab, [['', 'Overview'], definition.label]),
        tab === 'edit' ? definition.view() : details(volume),
      ];
    },
  };
}
