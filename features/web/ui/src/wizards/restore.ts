// SPDX-License-Identifier: Apache-2.0
// Leads to the files of a backup or snapshot.
import { backups, BUILTIN, listing, subjectOf, vmNamed, vmOf } from '../backup/data';
import { browse } from '../backup/files';
import { h } from '../dom';
import { capitalize, moment } from '../format';
import { Point } from '../types';
import { note } from '../widgets';
import { Option, optionsOf } from './fields';
import { Wizard } from './wizard';

function optionOf(point: Point): Option {
  const { id, time, snapshot, target, vm } = point, isOfNamesake = vmNamed(vm) && !vmOf(point);
  return [`${target}/${id}`, [moment(time), snapshot, target !== BUILTIN && `on ${target}`, isOfNamesake && 'of another VM with this name'].filter(Boolean).join(' · ')];
}

export function restoreFile(): Wizard {
  let points: Point[] = [];
  return {
    title: 'Restore a file', confirm: 'Browse files',
    *questions(answers) {
      const { data: rows } = backups();
      const names = [...new Set(rows?.filter(row => row.points > 0 && ['vm', 'volume'].includes(subjectOf(row))).map(row => row.vm))];
      yield 'Backup';
      yield rows && names.length === 0 ? note('warn', 'No VM has a backup or a snapshot yet.')
        : h('p', {}, 'The file is downloaded to this computer. The VM and its backup are not changed.');
      yield { name: 'vm', label: 'VM', options: optionsOf(names), initial: names.length === 1 ? names[0] : undefined };
      if (!answers.vm) return;
      const { data, error } = listing({ name: answers.vm });
      points = [...data?.points ?? []].reverse();
      const options = points.map(optionOf);
      yield { name: 'point', label: 'Backup or snapshot', options, initial: options[0]?.[0], help: !data && !error && 'Loading…' };
      for (const text of error ? [error] : data?.warnings ?? []) yield note('warn', capitalize(text));
    },
    async run(answers) {
      const point = points.find(other => optionOf(other)[0] === answers.point);
      if (point) setTimeout(() => browse(point)); // after this dialog has returned the focus
      return { name: answers.vm };
    },
  };
}
