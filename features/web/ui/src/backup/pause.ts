// SPDX-License-Identifier: Apache-2.0
// The dialogs that pause and resume backup policies.
import { rpc } from '../api';
import { Child, h } from '../dom';
import { askFor } from '../prompt';
import { HOURS } from '../silences';
import { hasRole, invalidate } from '../state';
import { changeButton } from '../widgets';

function pause(name?: string): void {
  askFor({
    title: name ? `Pause ${name}` : 'Pause all backups', confirm: 'Pause', required: ['duration'], initial: { duration: '8 hours' },
    text: () => h('p', {}, 'Scheduled backups, verifications and drills stop, and continue by themselves afterwards. ',
      'An alert shows the pause.', !name && ' Snapshots inside the cluster continue.'),
    fields: () => ({ duration: { type: 'string', enum: Object.keys(HOURS) }, reason: { type: 'string', description: 'shown with the pause' } }),
    submit: ({ duration, reason }) => rpc('backup.pause', { name, duration_sec: (HOURS[String(duration)] ?? 0) * 3600, reason }).then(invalidate),
  });
}

function resume(name: string): void {
  askFor({
    title: `Resume ${name}`, confirm: 'Resume',
    text: () => h('p', {}, 'The backups that were missed are taken now, if the policy’s window is open.'),
    submit: () => rpc('backup.resume', { name }).then(invalidate),
  });
}

/** Without a name, it pauses all policies. */
export function pauseButton(name?: string): Child {
  return hasRole('admin') && changeButton(name ? 'Pause' : 'Pause all', () => pause(name), name ? { 'aria-label': `Pause ${name}` } : {});
}

export function resumeButton(name: string): Child {
  return hasRole('admin') && changeButton('Resume', () => resume(name), { 'aria-label': `Resume ${name}` });
}
