// SPDX-License-Identifier: Apache-2.0
// The health of a node's physical disks.
import { rpc } from './api';
import { ask } from './dialog';
import { Child, h } from './dom';
import { bytes, capitalize } from './format';
import { query } from './query';
import { hasRole, invalidate } from './state';
import { table } from './table';
import { NodeDisks } from './types';
import { badge, card, changeButton, facts, loaded, note, Tone } from './widgets';

const TONES: Record<string, Tone> = { ok: 'good', unknown: 'off', warning: 'warn', degraded: 'warn' };

export function clearErrorsButton(node: string): Child {
  return hasRole('admin') && changeButton('Clear errors', () => ask({
    title: `Clear the disk errors of ${node}`, confirm: 'Clear errors',
    body: () => h('p', {}, 'Do this after you have corrected their cause. A node whose disk kept failing then gets replicas again.'),
    submit: () => rpc('node.clear_disk_errors', { node }).then(invalidate),
  }), { class: 'small' });
}

function reportView({ errors, is_failing, unchecked_bytes, is_smart_stale, devices }: NodeDisks): Child {
  return [
    is_smart_stale && note('warn', 'The SMART data is outdated.'),
    h('div.spread', {}, facts([
      ['Errors in replicas', errors || is_failing ? badge(is_failing ? 'bad' : 'warn', `${errors}${is_failing ? '; the disk keeps failing' : ''}`) : 'none'],
      ['Checksums', unchecked_bytes ? `missing for up to ${bytes(unchecked_bytes)}` : 'complete'],
    ])),
    table({
      id: 'node disks', rows: devices, key: device => device.name, empty: 'The node reports no devices.',
      columns: [
        { title: 'Device', cell: device => h('b', {}, device.name) },
        { title: 'Model', cell: device => device.model, class: 'text wide' },
        { title: 'Serial', cell: device => device.serial, class: 'text' },
        { title: 'Holds', cell: device => [device.has_volumes && 'volumes', device.has_state && 'state'].filter(Boolean).join(', '), class: 'wide' },
        { title: 'Temperature', cell: device => device.temperature_celsius !== null && `${device.temperature_celsius} °C`, class: 'number wide' },
        { title: 'Wear', cell: device => device.wear_percent !== null && `${device.wear_percent}%`, class: 'number wide' },
        { title: 'Checked', cell: ({ health_age_sec: age }) => typeof age === 'number' && `${Math.round(age / 60)} min ago`, class: 'number wide' },
        { title: 'Health', cell: ({ health, problem }) => [badge(TONES[health] ?? 'bad', health), problem && h('small.detail', {}, capitalize(problem))], class: 'text' },
      ],
    }),
  ];
}

export function disksCard(node: string): Child {
  const report = query(`node.disks ${node}`, 5000, () => rpc('node.disks', { node }));
  return card('Disks', !!report.data?.errors && clearErrorsButton(node), loaded(report, reportView));
}
