// SPDX-License-Identifier: Apache-2.0
// The choice of an earlier point for a test or an unplanned failover.
import { rpc } from '../api';
import { Child, h } from '../dom';
import { age, moment } from '../format';
import { Fields } from '../prompt';
import { query, Query, resources } from '../query';
import { kindNamed } from '../state';
import { Doc, Point } from '../types';
import { loaded } from '../widgets';
import { SiteVm } from './data';

const LISTING_MAX_AGE_MS = 60e3;

type Points = Map<string, Point[]>;

/** The other site's points of each standby, oldest first. A node runs only a few listings at a time. */
function pointsOf(plan: string, standbys: SiteVm[]): Query<Points> {
  const kind = kindNamed('recovery-plan');
  const spec = kind && resources(kind).data?.find(other => other.name === plan)?.spec;
  if (!spec) return {};
  return query(`site points ${plan}`, LISTING_MAX_AGE_MS, async () => {
    const all: Points = new Map();
    for (const { subject } of standbys) {
      const { points } = await rpc('backup.points', { name: subject, target: spec.target, cluster: spec.peer });
      all.set(subject, points.filter(point => !point.snapshot?.startsWith('before-rollback-')));
    }
    return all;
  }, standbys.map(row => row.subject).join());
}

export function earlierFields(plan: string, standbys: SiteVm[], values: Doc): Fields {
  const points = values.earlier_point ? pointsOf(plan, standbys).data : undefined;
  const times = new Set([...points?.values() ?? []].flat().map(point => point.time));
  return {
    earlier_point: { type: 'boolean', default: false, description: 'start from before a damage or an attack, which is replicated too' },
    at: !!values.earlier_point && { title: 'Time', enum: [...times].sort().reverse(), format: 'date-time', description: 'each standby uses its last point up to this time' },
  };
}

function choice({ subject, name }: SiteVm, points: Points, at: string): Child {
  const point = points.get(subject)?.filter(other => other.time <= at).pop();
  return h('li', {}, h('b', {}, name), point ? ` returns to ${moment(point.time)}, ${age(point.time)} ago` : ' has no point that is old enough');
}

export function earlierPoints(plan: string, standbys: SiteVm[], { earlier_point: isEarlier, at }: Doc): Child {
  return !!isEarlier && loaded(pointsOf(plan, standbys),
    points => !!at && h('ul', { 'data-earlier': plan }, standbys.map(row => choice(row, points, String(at)))));
}
