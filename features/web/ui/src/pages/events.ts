// SPDX-License-Identifier: Apache-2.0
// The event log, and the list of failovers.
import { Child, h } from '../dom';
import { count, withLocalTimes } from '../format';
import { failovers, query, read } from '../query';
import { Page } from '../route';
import { allEvents, kindNamed } from '../state';
import { table } from '../table';
import { timeline } from '../timeline';
import { ClusterEvent } from '../types';
import { button, empty, heading, link, loaded, soft, time } from '../widgets';

const FAILOVERS_SHOWN = 30;
const REFRESH_MS = 60e3;

function objectOf({ kind, object }: ClusterEvent): Child {
  return kind === 'node' || kind === 'image' || kindNamed(kind) ? link(kind, object) : object;
}

/** The newest `limit` of `events`. */
export function eventList(events: ClusterEvent[], limit: number, showsObject = true): Child {
  if (events.length === 0) return empty('No recent events.');
  return h('ul.events', {}, events.slice(-limit).reverse().map(event => h('li', { key: String(event.id) },
    time(event.time), h('span', {},
      showsObject && !event.text.includes(`${event.object}:`) && [h('b', {}, objectOf(event)), ' '], withLocalTimes(event.text)))));
}

/** The node selects by the object's ID. One of an earlier release ignores the parameters, and returns no `selection`. */
export function eventsAbout(kind: string, name: string, limit = 12): Child {
  const result = query(`events ${kind}/${name} ${limit}`, REFRESH_MS,
    () => read<{ events: ClusterEvent[]; selection?: unknown }>('events', { kind, name, limit }));
  const byName = () => allEvents().filter(event => event.object === name && [kind, 'alert'].includes(event.kind));
  return loaded(result, ({ events, selection }) => eventList(selection ? events : byName(), limit, false));
}

export function eventsPage(): Page {
  return {
    title: 'Events',
    view: () => [heading({ title: 'Events', lead: 'The latest changes and alerts, newest first.' }), h('section.card', {}, table({
      id: 'events', rows: [...allEvents()].reverse(), key: event => String(event.id), hasFilter: true, empty: 'No events.',
      columns: [
        { title: 'Time', cell: event => soft(time(event.time)), value: event => event.id },
        { title: 'Kind', cell: event => event.kind, value: event => event.kind, class: 'wide' },
        { title: 'Object', cell: objectOf, value: event => event.object },
        { title: 'Event', cell: event => withLocalTimes(event.text), value: event => event.text, class: 'text long' },
      ],
    }))],
  };
}

export function failoversPage(): Page {
  let limit = FAILOVERS_SHOWN;
  return {
    title: 'Failovers',
    view: () => [
      heading({ title: 'Failovers', lead: 'Each restart of a VM on another node, with the time that each phase took.' }),
      h('section.card', {}, loaded(failovers(), all => [
        timeline(all.slice(0, limit)),
        all.length > limit && h('p.more', {}, button(`Show all ${count(all.length, 'failover')}`, () => limit = Infinity)),
      ])),
    ],
  };
}
