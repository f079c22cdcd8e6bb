/* SPDX-License-Identifier: Apache-2.0
 * The only voter sends an entry only after it has stored it (docs/internals/members.md, M28).
 *
 * libraft writes and sends an entry at the same time, and the only voter elects itself without a new term. After a
 * crash it would therefore log another entry with the index and term of one that a standby already has. Such appends
 * wait here, oldest first, and are dropped if the leadership ends. libraft keeps their entries until the callback. */
#include "consensus/internal.h"

#include <stdlib.h>

struct unstored_message {
	struct unstored_message *next;
	struct raft_message message;
	struct raft_io_send *req;
	raft_io_send_cb cb;
};

/* Now, or after a crash that loses the latest change of the members. */
static bool is_only_voter(const struct raft *raft)
{
	return roles_only_voter(&raft->configuration) || (raft->configuration_uncommitted_index > raft->last_stored &&
							  roles_only_voter(&raft->configuration_committed));
}

static bool is_current(const struct raft *raft, const struct raft_append_entries *append)
{
	return raft->state == RAFT_LEADER && append->term == raft->current_term;
}

static bool is_stored(const struct raft *raft, const struct raft_append_entries *append)
{
	return append->prev_log_index + append->n_entries <= raft->last_stored;
}

bool unstored_hold(struct consensus *c, struct raft_io_send *req, const struct raft_message *m, raft_io_send_cb cb)
{
	struct unstored_message *held;

	if (m->type != RAFT_APPEND_ENTRIES || !is_current(&c->raft, &m->append_entries) ||
	    is_stored(&c->raft, &m->append_entries) || !is_only_voter(&c->raft) || PLANTED(unstored))
		return false;
	CHECK(cb != NULL);
	held = xcalloc(1, sizeof *held);
	*held = (struct unstored_message){.message = *m, .req = req, .cb = cb};
	held->message.server_address = NULL; /* a change of the members frees it */
	*(c->unstored.first ? &c->unstored.last->next : &c->unstored.first) = held;
	c->unstored.last = held;
	return true;
}

void unstored_step(struct consensus *c)
{
	for (struct unstored_message *held; (held = c->unstored.first); free(held)) {
		bool is_wanted = c->started && is_current(&c->raft, &held->message.append_entries);

		if (is_wanted && !is_stored(&c->raft, &held->message.append_entries))
			return;
		c->unstored.first = held->next;
		if (is_wanted)
			CHECK(links_send(c->io, held->req, &held->message, held->cb) == 0);
		else
			held->cb(held->req, RAFT_CANCELED);
	}
}
