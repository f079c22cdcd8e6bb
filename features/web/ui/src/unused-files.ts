// SPDX-License-Identifier: Apache-2.0
// The files on a node that no volume uses: importing them, and discarding what the node has kept.
import { rpc } from './api';
import { ask } from './dialog';
import { Child, h } from './dom';
import { bytes, capitalize } from './format';
import { pools } from './pools';
import { askFor, checkConfirmation, confirmationField } from './prompt';
import { query } from './query';
import { hasRole, invalidate } from './state';
import { table } from './table';
import { Doc, Previewable, UnusedFiles } from './types';
import { card, changeButton, loaded } from './widgets';

function preview(method: Previewable, params: Doc): Child {
  const plan = query(`${method} ${JSON.stringify(params)}`, 5000, () => rpc(`dry_run.${method}`, params));
  return loaded(plan, ({ effects = [] }) => h('ul', {}, effects.map(({ kind, name, text }) => h('li', {}, `${capitalize(kind)} ${name} ${text}.`))));
}

async function importFiles(params: Doc): Promise<void> {
  const { volumes: [outcome] } = await rpc('pool.import', params);
  if (outcome?.action === 'refused') throw new Error(`Volume ${outcome.name} ${outcome.text}.`);
  invalidate();
}

function importButton(node: string, { pool, id, volume, content }: UnusedFiles & { pool: string }): Child {
  const params = { name: pool, node, id };
  return hasRole('admin') && content !== 'snapshots' && changeButton('Import', () => ask({
    title: `Import ${volume ?? id}`, confirm: 'Import', body: () => preview('pool.import', params), submit: () => importFiles(params),
  }), { class: 'small' });
}

export function discardKeptButton(node: string): Child {
  const params = { name: node, accept_data_loss: true };
  return hasRole('admin') && changeButton('Discard kept replicas', () => askFor({
    title: `Discard the kept replicas of ${node}`, confirm: 'Discard', isDestructive: true,
    text: () => [h('p', {}, 'Check first that the current data is complete. This cannot be undone.'), preview('node.discard_kept', params)],
    fields: () => ({ confirmation: confirmationField(node) }),
    submit: values => {
      checkConfirmation(node, values);
      return rpc('node.discard_kept', params).then(invalidate);
    },
  }), { class: 'small' });
}

export function abandonButton(node: string): Child {
  const params = { name: node, accept_data_loss: true };
  return hasRole('admin') && changeButton('Continue without it', () => askFor({
    title: `Continue without ${node}`, confirm: 'Abandon', isDestructive: true,
    text: () => [h('p', {}, `Make sure that ${node} is powered off.`), preview('node.abandon', params)],
    fields: () => ({ confirmation: confirmationField(node) }),
    submit: values => {
      checkConfirmation(node, values);
      return rpc('node.abandon', params).then(invalidate);
    },
  }), { class: 'small' });
}

/** Nothing for a node without such files. */
export function unusedFilesCard(node: string): Child {
  const rows = pools().filter(pool => pool.node === node).flatMap(({ name, unused = [] }) => unused.map(files => ({ ...files, pool: name })));
  return rows.length > 0 && card('Unused files', rows.some(files => files.is_set_aside) && discardKeptButton(node), table({
    id: 'unused files', rows, key: files => `${files.pool}/${files.id}`, empty: 'No unused files.',
    columns: [
      { title: 'Volume', cell: files => h('b', {}, files.volume ?? files.id), class: 'text' },
      { title: 'Pool', cell: files => files.pool },
      { title: 'Content', cell: files => files.content + (files.is_set_aside ? ', set aside' : '') },
      { title: 'From', cell: files => files.from_node, class: 'wide' },
      { title: 'Used', cell: files => files.content !== 'snapshots' && bytes(files.used_bytes), class: 'number wide' },
      { title: 'Actions', cell: files => importButton(node, files) },
    ],
  }));
}
