// SPDX-License-Identifier: Apache-2.0
// The block devices of a node: making a pool of one, and importing the pool on one. A dialog keeps the ID of the disk
// that it shows, so it cannot act on another one that takes its name.
import { rpc } from './api';
import { ask, toast } from './dialog';
import { Child, h } from './dom';
import { bytes, capitalize } from './format';
import { pools } from './pools';
import { askFor, checkConfirmation, confirmationField } from './prompt';
import { query, Query } from './query';
import { hasRole, invalidate } from './state';
import { table } from './table';
import { BlockDevice, BlockDeviceList, DiskChange, Doc, DryRun, Effect, MethodOf, Previewable } from './types';
import { card, changeButton, facts, loaded, note, soft } from './widgets';

const POLL_MS = 1000;
const LIST_MS = 15e3;
const PLAN_MS = 3600e3;
const POOL_LABEL = 'kedge-pool';

let changes = 0, dialogs = 0;

function list(node: string): Promise<BlockDeviceList> {
  return rpc('node.block_devices', { node });
}

function planOf(method: Previewable, params: Doc): Query<DryRun> {
  return query(`${method} ${dialogs} ${JSON.stringify(params)}`, PLAN_MS, () => rpc(`dry_run.${method}`, params), 0);
}

function effectList(effects: Effect[]): Child {
  return h('ul', {}, effects.map(({ kind, name, text }) => h('li', {}, `${capitalize(kind)} ${name} ${text}.`)));
}

function identity({ name, size_bytes, model, serial }: BlockDevice): Child {
  return facts([['Device', name], ['Size', bytes(size_bytes)], ['Model', model], ['Serial', serial]]);
}

/** Returns the pool's name when it is mounted. */
async function change(method: MethodOf<DiskChange>, params: Doc & { node: string; disk: string }): Promise<string> {
  try {
    let last: DiskChange | null = await rpc(method, params);
    changes++;
    while (last?.disk === params.disk && last.state === 'running') {
      await new Promise(resolve => setTimeout(resolve, POLL_MS));
      last = (await list(params.node)).change;
    }
    if (last?.disk !== params.disk) throw new Error('The outcome is unknown. Check the node’s pools.');
    if (last.error) throw new Error(capitalize(last.error));
    return last.pool;
  } finally {
    changes++;
    invalidate();
  }
}

function createPool(node: string, drive: BlockDevice, erase: boolean): void {
  const own = pools().filter(pool => pool.node === node).map(pool => pool.name);
  const missing = pools().find(pool => !own.includes(pool.name))?.name;
  const params = (values: Doc) => ({ node, disk: drive.id, erase, filesystem: values.filesystem });
  const plan = (values: Doc): Query<DryRun> => planOf('node.create_pool', { ...params(values), pool: drive.id });
  dialogs++;
  askFor({
    title: `Create a pool on ${drive.name} of ${node}`, confirm: erase ? 'Erase and create' : 'Create pool', isDestructive: erase,
    required: ['pool'], initial: missing ? { pool: missing } : {},
    // The last effect is the formatting.
    text: values => [identity(drive), loaded(plan(values), ({ effects = [] }) => effects.length > 1
      ? [note('warn', 'Everything on this disk is erased. This cannot be undone.'), effectList(effects.slice(0, -1))]
      : h('p', {}, 'The disk is blank. It is formatted, and mounted now and at each boot.'))],
    fields: () => ({
      pool: { title: 'Pool', description: 'use the same name on each node that should hold replicas in it' },
      filesystem: { title: 'File system', type: 'string', enum: ['xfs', 'ext4'], default: 'xfs' },
      confirmation: erase && confirmationField(drive.name),
    }),
    submit: async values => {
      if (erase) checkConfirmation(drive.name, values);
      toast(`Created pool ${await change('node.create_pool', { ...params(values), pool: values.pool })} on ${node}`);
    },
  });
}

function importPool(node: string, drive: BlockDevice): void {
  const params = { node, disk: drive.id };
  dialogs++;
  ask({
    title: `Import the pool on ${drive.name} of ${node}`, confirm: 'Import pool',
    body: () => [identity(drive), loaded(planOf('node.mount_pool', params), ({ effects = [] }) => [effectList(effects), effects.length > 1 &&
      h('p', {}, 'The replicas of a removed node return to their volumes. Others then appear as unused files, which you can import.')])],
    submit: async () => toast(`Mounted pool ${await change('node.mount_pool', params)} on ${node}`),
  });
}

function actions(node: string, drive: BlockDevice, all: BlockDevice[]): Child {
  const isBlank = !drive.content && !all.some(other => other.parent === drive.name), small = { class: 'small' };
  return hasRole('admin') && !drive.use && [
    ['xfs', 'ext4'].includes(drive.content ?? '') && changeButton('Import pool', () => importPool(node, drive), small), ' ',
    !drive.parent && changeButton(isBlank ? 'Create pool' : 'Erase', () => createPool(node, drive, !isBlank), small),
  ];
}

function contentOf({ content, label, use, parent }: BlockDevice): Child {
  if (use) return soft(capitalize(use));
  if (label === POOL_LABEL) return `A pool (${content})`;
  return content ? `${content}${label ? ` “${label}”` : ''}` : parent ? 'Unknown' : 'Blank';
}

const running = new Set<string>();

export function drivesCard(node: string): Child {
  const listing = query(`node.block_devices ${node}`, running.has(node) ? POLL_MS : LIST_MS, () => list(node), changes);
  const last = listing.data?.change;
  running[last?.state === 'running' ? 'add' : 'delete'](node);
  return card('Block devices', null, loaded(listing, ({ disks }) => last?.state === 'running' ? h('p', {}, `Pool ${last.pool} is being set up…`) : [
    last?.error && note('bad', `Pool ${last.pool} could not be set up: ${last.error}`),
    table({
      id: 'block devices', rows: disks, key: drive => drive.name, empty: 'The node reports no block devices.',
      columns: [
        { title: 'Device', cell: drive => [drive.parent && soft('↳ '), h('b', {}, drive.name)] },
        { title: 'Size', cell: drive => bytes(drive.size_bytes), class: 'number' },
        { title: 'Model', cell: drive => drive.model, class: 'text wide' },
        { title: 'Serial', cell: drive => drive.serial, class: 'text wide' },
        { title: 'Content', cell: contentOf, class: 'text' },
        { title: 'Actions', cell: drive => actions(node, drive, disks) },
      ],
    }),
  ]));
}
