// SPDX-License-Identifier: Apache-2.0
// The dialog that shows the plan for rebuilding a lost site, and starts it.
import { rpc } from '../api';
import { Child, h } from '../dom';
import { count, moment } from '../format';
import { runJob } from '../jobs';
import { askFor } from '../prompt';
import { query, Query } from '../query';
import { table } from '../table';
import { Doc, RebuildPlan, Repository } from '../types';
import { loaded, note } from '../widgets';

const PLAN_MAX_AGE_MS = 3600e3;

function planView({ time, objects, omitted, not_included }: RebuildPlan): Child {
  return [
    h('p', {}, `What is missing here is created from the configuration${time ? ` of ${moment(time)}` : ''}. Not in any backup: ${not_included}.`),
    table({
      id: 'rebuild', rows: objects, key: item => `${item.kind} ${item.name}`, empty: 'No objects.',
      columns: [
        { title: 'Object', cell: item => `${item.kind} ${item.name}`, value: item => `${item.kind} ${item.name}`, class: 'text' },
        {
          title: 'Action', value: item => item.action, class: 'text',
          cell: item => [item.action, h('small.detail', {}, [item.time && moment(item.time), item.reason].filter(Boolean).join('; '))],
        },
      ],
    }),
    omitted > 0 && h('p', {}, `${count(omitted, 'more object')} not shown.`),
    note('warn', 'Make sure that the lost cluster is off: two clusters do not coordinate.'),
  ];
}

/** Uses the newest points, because the VMs' points may be newer than the configuration's. */
export function rebuild({ target, cluster, repository }: Repository): void {
  const opened = Date.now();
  const plan = ({ restore_access, accept_data_loss }: Doc): Query<RebuildPlan> =>
    query(`rebuild ${opened} ${!!restore_access} ${!!accept_data_loss}`, PLAN_MAX_AGE_MS,
      () => rpc('site.rebuild_plan', { target, cluster, restore_access, accept_data_loss }), opened);
  askFor({
    title: 'Rebuild the site', confirm: 'Rebuild',
    text: values => loaded(plan(values), planView),
    fields: () => ({
      restore_access: { type: 'boolean', description: 'also restore users, tokens and other access, even if it was revoked later' },
      instant: { type: 'boolean', description: 'start the VMs at once, and restore their disks while they run' },
      accept_data_loss: { type: 'boolean', description: 'finish even if some objects cannot be restored, and take older data where the newest is unavailable' },
    }),
    submit: async values => {
      const point = plan(values).data?.point;
      if (!point) throw new Error('The plan is not available yet.');
      await runJob('Rebuild of the site', 'site.rebuild', { ...values, target, repository, point });
    },
  });
}
