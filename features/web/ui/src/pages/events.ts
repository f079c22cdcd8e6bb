// SPDX-License-Identifier: Apache-2.0
// The event log.
import { messageOf } from '../api';
import { Child, h, redraw } from '../dom';
import { count, withLocalTimes } from '../format';
import { parametersOf, parseBound, Period, periodControls } from '../period';
import { query, read } from '../query';
import { Page } from '../route';
import { allEvents, EVENTS_MAX, kindNamed, state } from '../state';
import { table } from '../table';
import { ClusterEvent, Doc } from '../types';
import { button, empty, heading, lastKnown, link, loaded, note, soft, time } from '../widgets';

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

export function earlierEventsNote(): Child {
  return state.eventsError && note('warn', `Earlier events could not be loaded: ${state.eventsError}`);
}

/** The node selects by the object's ID. */
export function eventsAbout(kind: string, name: string, limit = 12): Child {
  const result = query(`events ${kind}/${name} ${limit}`, REFRESH_MS,
    () => read('events', { kind, name, limit }));
  return loaded(result, ({ events }) => eventList(events, limit, false));
}

interface Listing { events: ClusterEvent[]; hasOlder: boolean }

/** Puts the preceding page in front of `newer`. */
async function readOlder(period: Period, newer: ClusterEvent[]): Promise<Listing> {
  const before = newer[0]?.id, parameters: Doc = { ...parametersOf(period), limit: EVENTS_MAX };
  if (before) parameters.before = before;
  const { events } = await read('events', parameters);
  return { events: [...events, ...newer], hasOlder: events.length === EVENTS_MAX };
}

function eventTable(events: ClusterEvent[]): Child {
  return table({
    id: 'events', rows: [...events].reverse(), key: event => String(event.id), hasFilter: true, empty: 'No events.',
    columns: [
      { title: 'Time', cell: event => soft(time(event.time)), value: event => event.id },
      { title: 'Kind', cell: event => event.kind, value: event => event.kind, class: 'wide' },
      { title: 'Object', cell: objectOf, value: event => event.object },
      { title: 'Event', cell: event => withLocalTimes(event.text), value: event => event.text, class: 'text long' },
    ],
  });
}

/** `since` and `until` come from the address, and may be empty. */
export function eventsPage(since: string, until: string): Page {
  let period: Period = {}, error = '', isLoading = false, loads = 0;
  let listing: Listing | undefined; // without one, the page follows the latest events

  async function load(newer: ClusterEvent[], isAll = false): Promise<void> {
    const own = ++loads;
    isLoading = true;
    error = '';
    try {
      let page: Listing = { events: newer, hasOlder: true };
      do {
        page = await readOlder(period, page.events);
        if (own !== loads) return;
        listing = page;
      } while (isAll && page.hasOlder);
    } catch (failure) {
      if (own !== loads) return;
      error = messageOf(failure);
    }
    isLoading = false;
    redraw();
  }

  function select(next: Period): void {
    period = next;
    loads++;
    isLoading = false;
    error = '';
    listing = period.since || period.until ? { events: [], hasOlder: false } : undefined;
    if (listing) void load([]);
  }

  const controls = periodControls(() => period, select);
  select({ since: parseBound(since), until: parseBound(until) });
  return {
    title: 'Events',
    view: () => {
      const { events, hasOlder } = listing ?? { events: allEvents(), hasOlder: allEvents().length === EVENTS_MAX };
      return [
        heading({
          title: 'Events',
          lead: listing ? `${count(events.length, 'event')}, newest first. Choose Latest to follow new ones.` : 'The latest changes and alerts, newest first.',
          actions: controls.presets(),
        }),
        error && note('warn', error),
        !listing && earlierEventsNote(),
        h('section.card', {},
          h('div.toolbar.period', {}, controls.bounds()),
          isLoading && events.length === 0 ? empty('Loading…') : lastKnown(!!(listing ? error : state.eventsError), () => eventTable(events)),
          hasOlder && h('p.more', {}, button('Load older events', () => load(events), { disabled: isLoading }), ' ',
            button('Load all', () => load(events, true), { disabled: isLoading }))),
      ];
    },
  };
}
