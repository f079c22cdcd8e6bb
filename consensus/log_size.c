/* SPDX-License-Identifier: Apache-2.0
 * Bounds a node's Raft log by bytes. libraft keeps the whole log in memory, and counts only entries.
 *
 * Once the commands since the last snapshot exceed the budget, libraft's threshold is lowered to one entry, so that it
 * takes a snapshot with its next event. That snapshot keeps only the trailing entries that fit into half the budget.
 * The budget grows with the state, so that writing snapshots never costs much more than writing the log. */
#include "consensus/internal.h"

static constexpr uint64_t BUDGET_BYTES_MIN = 8U << 20;

static uint64_t budget_of(const struct consensus *c)
{
	return c->log.image_bytes > BUDGET_BYTES_MIN ? c->log.image_bytes : BUDGET_BYTES_MIN;
}

void log_size_add(struct consensus *c, size_t bytes)
{
	struct log_size *log = &c->log;

	log->sizes[log->commands++ % LOG_TRAILING_MAX] = (uint32_t)bytes;
	log->bytes += bytes;
	if (log->bytes >= budget_of(c))
		raft_set_snapshot_threshold(&c->raft, 1);
}

/* Returns how many of the newest entries fit into half the budget. It is never 0, which libraft takes for the
 * installation of a leader's snapshot. */
static unsigned count_trailing(const struct consensus *c)
{
	const struct log_size *log = &c->log;
	uint64_t bytes = 0;

	for (unsigned n = 0; n < log->trailing_max && n < log->commands; n++) {
		bytes += log->sizes[(log->commands - 1 - n) % LOG_TRAILING_MAX];
		if (bytes > budget_of(c) / 2)
			return n > 0 ? n : 1;
	}
	return log->trailing_max;
}

void log_size_restart(struct consensus *c)
{
	CHECK(c->log.trailing_max >= 1 && c->log.trailing_max <= LOG_TRAILING_MAX);
	raft_set_snapshot_trailing(&c->raft, count_trailing(c));
	raft_set_snapshot_threshold(&c->raft, c->log.entries_max);
	c->log.bytes = 0;
}
