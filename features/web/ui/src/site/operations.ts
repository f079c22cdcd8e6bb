// SPDX-License-Identifier: Apache-2.0
// The operations on a recovery plan. Each acts on this site only; the dialogs say what is left to do at the other.
import { messageOf } from '../api';
import { toast } from '../dialog';
import { Child, h } from '../dom';
import { age, moment } from '../format';
import { runJob } from '../jobs';
import { askFor, confirmationField } from '../prompt';
import { Doc, Schema } from '../types';
import { changeButton, note } from '../widgets';
import { isStandby, SiteVm, siteVms } from './data';
import { earlierFields, earlierPoints } from './earlier';

const START: Schema = { type: 'boolean', default: true, description: 'in the order of the plan' };

function vmsOf(plan: string): SiteVm[] {
  return siteVms().data?.filter(vm => vm.plan === plan) ?? [];
}

function stillRunning(): Child {
  return note('warn', 'Make sure that the other site does not run the VMs. Kedge cannot stop them there.');
}

function plannedText(vms: SiteVm[]): Child {
  return [
    h('p', {}, 'The VMs start here from their final points, so no write is lost. A failback is the same operation in the other direction.'),
    !vms.every(vm => vm.released) && note('warn', 'The failover prepares the standbys, and then waits ten minutes for you to choose Hand over at the other site.'),
  ];
}

function unplannedText(vms: SiteVm[]): Child {
  const [oldest] = vms.flatMap(vm => vm.point_time ?? []).sort();
  return [
    h('p', {}, 'The VMs start here from their newest points, without the writes made since. ',
      oldest && `The oldest of these points is from ${moment(oldest)}, ${age(oldest)} ago.`),
    vms.some(vm => vm.loss) && h('ul', {}, vms.map(vm => vm.loss && h('li', {}, h('b', {}, vm.name), ` loses ${vm.loss}`))),
    stillRunning(),
  ];
}

function earlierText(): Child {
  return [h('p', {}, 'The VMs start here from the points that you choose, without the writes made since.'), stillRunning()];
}

function failOver(plan: string): void {
  const isUnplanned = (values: Doc): boolean => values.mode === 'Unplanned';
  const standbys = (): SiteVm[] => vmsOf(plan).filter(isStandby);
  askFor({
    title: `Fail over ${plan} to this site`, confirm: 'Fail over', isDestructive: true,
    text: values => (values.earlier_point ? earlierText : isUnplanned(values) ? unplannedText : plannedText)(standbys()),
    outcome: values => earlierPoints(plan, standbys(), values),
    required: ['at'],
    fields: values => ({
      mode: { enum: ['Planned', 'Unplanned'], default: 'Planned', description: 'unplanned is for a site that is lost' },
      ...isUnplanned(values) && earlierFields(plan, standbys(), values),
      sync_first: isUnplanned(values) && !values.earlier_point && { type: 'boolean', default: true, description: 'look for newer points; turn this off if the target is lost too' },
      start_vms: START,
      confirmation: isUnplanned(values) && confirmationField(plan),
    }),
    confirmation: plan, job: `Failover of ${plan}`,
    request: values => {
      const unplanned = isUnplanned(values), wait = !unplanned && !standbys().every(vm => vm.released);
      return ['site.failover', { name: plan, unplanned, wait, at: values.at, skip_sync: unplanned && !values.at && !values.sync_first, no_start: !values.start_vms }];
    },
  });
}

function handOver(plan: string): void {
  askFor({
    title: `Hand over ${plan} to the other site`, confirm: 'Hand over', isDestructive: true,
    text: () => [
      h('p', {}, h('strong', {}, 'The VMs are shut down here, '), 'and their final points go to the target. This site then keeps them as standbys.'),
      h('p', {}, 'Choose Fail over at the other site first, which then starts them as soon as they arrive. ',
        'Otherwise they stay stopped until you do, or choose Resume here.'),
    ],
    fields: () => ({ ignore_obstacles: { type: 'boolean', default: false, description: 'stop them even if the other site reports that it could not start them' } }),
    job: `Handover of ${plan}`, request: values => ['site.handover', { name: plan, force: values.ignore_obstacles === true }],
  });
}

function failBack(plan: string): void {
  askFor({
    title: `Fail back ${plan} to this site`, confirm: 'Shut down here', isDestructive: true,
    text: () => [
      h('p', {}, h('strong', {}, 'The VMs are shut down here. '), 'This site’s version is kept as snapshots, and the disks receive the other site’s.'),
      h('p', {}, 'The failback then waits ten minutes for you to choose Hand over at the other site, and starts the VMs here.'),
    ],
    fields: () => ({ start_vms: START }),
    job: `Failback of ${plan}`, request: values => ['site.failover', { name: plan, give_way: true, wait: true, no_start: !values.start_vms }],
  });
}

function keepLocal(plan: string, label: string): void {
  askFor({
    title: `Continue ${plan} at this site`, confirm: label, isDestructive: true,
    text: () => [
      h('p', {}, 'The VMs continue here with the version that this site has written. What the other site has written is not merged.'),
      stillRunning(),
    ],
    fields: () => ({ start_vms: START, confirmation: confirmationField(plan) }),
    confirmation: plan, job: `Failover of ${plan}`, request: values => ['site.failover', { name: plan, keep_local: true, no_start: !values.start_vms }],
  });
}

function beginTest(plan: string): void {
  askFor({
    title: `Test the failover of ${plan}`, confirm: 'Start test',
    text: () => h('p', {}, 'The standbys start in the plan’s test networks; NICs without one are removed for the test. ',
      'The other site is not affected. The standbys receive no new points until you end the test.'),
    fields: values => ({ ...earlierFields(plan, vmsOf(plan), values), start_vms: START }),
    outcome: values => earlierPoints(plan, vmsOf(plan), values),
    required: ['at'],
    job: `Test of ${plan}`, request: values => ['site.test', { name: plan, at: values.at, no_start: !values.start_vms }],
  });
}

function endTest(plan: string): void {
  askFor({
    title: `End the test of ${plan}`, confirm: 'End test',
    text: () => h('p', {}, 'The VMs are forced off, and what they wrote during the test is discarded.'),
    job: `End of the test of ${plan}`, request: () => ['site.end_test', { name: plan }],
  });
}

/** The operations that the states of the plan's VMs allow. */
export function planActions(plan: string): Child {
  const vms = vmsOf(plan);
  const has = (...states: SiteVm['state'][]): boolean => vms.some(vm => states.includes(vm.state));
  const isOwnVersion = vms.every(vm => !isStandby(vm) || vm.handed_over);
  const keep = has('conflict') ? 'Keep this version' : 'Resume here';
  const sync = (): unknown => runJob(`Sync of ${plan}`, 'site.sync', { name: plan }).catch(error => toast(messageOf(error), true));
  return vms.length > 0 && [
    !has('testing') && changeButton('Sync now', sync),
    has('testing') ? changeButton('End test', () => endTest(plan), { class: 'primary' })
      : vms.every(isStandby) && changeButton('Test', () => beginTest(plan)),
    !has('conflict') && has('active', 'leaving') && changeButton('Hand over', () => handOver(plan)),
    isOwnVersion && vms.some(vm => vm.state !== 'active') && changeButton(keep, () => keepLocal(plan, keep)),
    has('conflict') && changeButton('Fail back', () => failBack(plan)),
    !isOwnVersion && !has('conflict', 'leaving') &&
      changeButton('Fail over', () => failOver(plan), { class: vms.some(vm => vm.released) && 'primary' }),
  ];
}
