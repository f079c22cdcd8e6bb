// SPDX-License-Identifier: Apache-2.0
// Storage pools: those of a node, the choice of one, and moving a volume to another.
import { amend, Subject, subjectOf } from './amend';
import { Child, h } from './dom';
import { bytes, percent } from './format';
import { query, Query, read, resource } from './query';
import { hasRole, isMember, kindNamed } from './state';
import { table } from './table';
import { Doc, Pool, PoolList, Replica, Schema, Volume } from './types';
import { badge, card, changeButton, meter, soft, Tone } from './widgets';

const DEFAULT = 'default';
const TONES: Record<string, Tone> = { ok: 'good', checking: 'busy', unknown: 'off', failing: 'warn' };

export function pools(): Pool[] {
  const list: Query<PoolList> = isMember() ? {} : query('pool.list', 5000, () => read('pool.list'));
  return list.data?.pools ?? [];
}

function poolNames(): string[] {
  return [...new Set([DEFAULT, ...pools().map(pool => pool.name)])];
}

function share(part: number | null, { size_bytes: size }: Pool, label: string): Child {
  return part === null || !size ? soft('–') : h('span.usage', {}, meter(part, size, label), h('span', {}, bytes(part)));
}

/** Nothing for a node that has only the default pool. */
export function poolsCard(node: string): Child {
  const rows = pools().filter(pool => pool.node === node);
  return rows.length > 1 && card('Pools', null, table({
    id: 'node pools', rows, key: pool => pool.name, empty: 'No pools.',
    columns: [
      { title: 'Pool', cell: pool => h('b', {}, pool.name) },
      { title: 'State', cell: pool => badge(TONES[pool.state] ?? 'bad', pool.state) },
      { title: 'Used', cell: pool => share(pool.used_bytes, pool, 'Space used') },
      { title: 'Reserved', cell: pool => share(pool.reserved_bytes, pool, 'Space reserved'), class: 'wide' },
      { title: 'Total', cell: pool => pool.size_bytes !== null && bytes(pool.size_bytes), class: 'number' },
      { title: 'Replicas', cell: pool => String(pool.replicas), class: 'number wide' },
    ],
  }));
}

/** The field `pool` for a form, or false while there is no choice. */
export function poolField(): Schema | false {
  const names = poolNames();
  return names.length > 1 && { type: 'string', enum: names, default: DEFAULT, description: 'The storage pool of every replica.' };
}

/** Null for the default pool, unless there are others. */
export function poolOf(volume: Volume): Child {
  const { pool = DEFAULT } = volume;
  return pool !== DEFAULT || poolNames().length > 1 ? pool : null;
}

/** The progress of a replica that is moving to another pool. */
export function moveProgress(replica: Replica): Child {
  const { pool, move } = replica;
  return move && soft(` · leaving pool ${pool}: ${move.problem ?? percent(move.copied_bytes / (move.total_bytes || 1))}`);
}

/** `change` returns the top-level fields of `subject` for a pool. */
export function moveToPool(subject: Subject, what: string, current: Doc[string], change: (pool: string) => Doc): void {
  amend(subject, {
    title: `Move ${what} to a pool`, confirm: 'Move', fields: () => ({ pool: poolField() }), required: ['pool'], initial: { pool: current ?? DEFAULT },
    text: () => h('p', {}, 'Each node copies its replica in the background. The volume stays in use, and keeps all its replicas.'),
    change: values => change(String(values.pool)),
  });
}

export function moveToPoolButton({ name }: Volume): Child {
  const kind = kindNamed('volume');
  const definition = kind && hasRole('operator') && poolField() && resource(kind, name).data;
  return kind && definition && changeButton('Move to pool', () =>
    moveToPool(subjectOf(kind, definition), name, definition.spec.pool, pool => ({ pool })));
}
