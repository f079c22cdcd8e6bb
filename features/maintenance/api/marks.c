/* SPDX-License-Identifier: Apache-2.0
 * The leader marks the interruptions that a maintenance window covers as planned (I7).
 *
 * The store cannot do that, because time zones differ between machines. An interruption is marked as soon as it is
 * recorded, and loses the mark if it is still open when its window has closed or is deleted. Its whole duration then
 * counts as downtime, and its messages are sent. A user's note is never replaced. */
#include "features/maintenance/api/maintenance.h"

#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY (500 * USEC_PER_MS)
#define LOOK_BACK  (600 * USEC_PER_SEC) /* for what has ended while no leader looked */
#define BODIES_MAX 256

static void judge(struct api *api, struct maintenance *m, const struct interruption *i, usec_t now, struct change *c)
{
	struct command_interruption_note mark = {.id = i->id};
	struct interruption_note note = {0};

	if (i->has_note &&
	    (i->end != END_OPEN || !store_interruption_note(api->store, i->id, &note) || !note.is_of_window))
		return;
	memcpy(mark.window, note.author, sizeof mark.window);
	for (size_t k = 0; k < m->n_windows && !mark.is_planned; k++) {
		const struct window *w = &m->windows[k];

		mark.is_planned = window_covers(api, w, i, now);
		if (mark.is_planned) {
			memcpy(mark.window, w->spec.name, sizeof mark.window);
			text_fit(mark.text, sizeof mark.text, w->spec.description);
		}
	}
	m->has_open_marks |= i->is_marked || mark.is_planned;
	if (mark.is_planned != i->is_marked && c->n_bodies < BODIES_MAX)
		change_add(c, &command_interruption_note_type, &mark);
}

/* The precondition spares one that was just extended. */
static void remove_ended(const struct maintenance *m, usec_t now, struct change *c)
{
	for (size_t i = 0; i < m->n_windows && c->n_bodies == 0; i++) {
		const struct window *w = &m->windows[i];
		struct resource_key key = resource_key(WINDOW_KIND, w->spec.name);

		if (!w->spec.temporary || w->openings.end == 0 || time_between(w->openings.end, now) < LOOK_BACK)
			continue;
		change_add(c, &command_resource_expect_type, &(struct command_resource_expect){key, w->row.revision});
		change_add(c, &command_resource_delete_type, &(struct command_resource_delete){key});
	}
}

static void proposed_cb(void *ctx, int, const struct store_result *)
{
	((struct maintenance *)ctx)->is_proposing = false; /* the next look compares again */
}

static void propose(struct api *api, struct maintenance *m, const struct change *c, usec_t now)
{
	struct command_head head = {.wall = now, .actor = "leader", .bodies = c->n_bodies};
	struct buf entry = {0};

	command_begin(&head, &entry);
	buf_append(&entry, c->bodies.data, c->bodies.len);
	m->is_proposing = consensus_propose(api->consensus, entry.data, entry.len, proposed_cb, m) == 0;
	buf_free(&entry);
}

bool maintenance_step(struct api *api)
{
	struct maintenance *m = feature_state(api, maintenance_feature);
	usec_t now = clock_cluster();
	struct consensus_view raft;
	struct interruption *recent;
	struct change c = {0};

	if (m->is_proposing || clock_boottime() < m->next_look || !node_leads(api->node))
		return false;
	m->next_look = clock_boottime() + LOOK_EVERY;
	consensus_view(api->consensus, &raft);
	if (maintenance_of(api)->n_windows == 0 && !m->has_open_marks && m->term == raft.term)
		return false;
	m->term = raft.term;
	m->has_open_marks = false;
	for (size_t i = 0, n = store_recent_interruptions(api->store, time_between(LOOK_BACK, now), &recent); i < n;
	     i++)
		judge(api, m, &recent[i], now, &c);
	free(recent);
	remove_ended(m, now, &c);
	if (c.n_bodies > 0)
		propose(api, m, &c, now);
	change_free(&c);
	return false;
}
