/* SPDX-License-Identifier: Apache-2.0
 * Derives the cluster's time from the voters' clocks.
 *
 * It is their median, without the clocks that have fallen back. A clock that is earlier than the log has fallen back if
 * it shows a date before any release, or if it is not synchronized and another voter's clock confirms the log.
 * Otherwise the log itself is ahead, because an earlier leader's clock was, and the time goes back.
 *
 * The leader sends that time with each lease. A guest starts only under a lease, so its node knows the time by then. */
#include "agent/node/cluster_time.h"

#include "agent/node/node_internal.h"

static constexpr usec_t GRANT_AGE_MAX = 3600 * USEC_PER_SEC; /* the steady clock drifts */

static bool is_before(usec_t time, usec_t logged)
{
	return time < logged && logged - time > CLOCK_DIFFERS;
}

static bool is_lost(usec_t time, usec_t logged)
{
	return time < CLOCK_EARLIEST && is_before(time, logged);
}

enum clock_outcome cluster_time_vote(const struct clock_vote *votes, size_t n, usec_t now, usec_t logged,
				     int64_t *ret_behind)
{
	int64_t counted[NODES_MAX + 1];
	bool is_log_confirmed = false;
	size_t count = 0;

	CHECK(n <= ARRAY_LEN(counted));
	for (size_t i = 0; i < n; i++)
		is_log_confirmed |= !is_before(now + (usec_t)votes[i].ahead, logged);
	for (size_t i = 0; i < n; i++) {
		usec_t time = now + (usec_t)votes[i].ahead;

		if (!is_lost(time, logged) &&
		    (votes[i].is_synchronized || !is_log_confirmed || !is_before(time, logged)))
			counted[count++] = votes[i].ahead;
	}
	CHECK(count > 0 || !is_log_confirmed);
	if (count == 0) {
		*ret_behind = logged > now ? (int64_t)(logged - now) : 0;
		return CLOCKS_ARE_LOST;
	}
	*ret_behind = clock_median(counted, count);
	return clock_is_split(counted, count) ? CLOCKS_SPLIT : CLOCKS_AGREE;
}

void node_set_time_agreed(struct node *n, bool is_agreed)
{
	n->clock.is_agreed = is_agreed;
}

usec_t node_guest_time(const struct node *n, usec_t own)
{
	usec_t age = n->env.now(n->env.ctx) - n->clock.granted_at;
	struct store_cluster cluster = {};

	if (n->clock.wall && age < GRANT_AGE_MAX)
		return n->clock.wall + age;
	store_cluster(n->config.store, &cluster);
	return is_lost(own, cluster.wall) ? cluster.wall : own;
}
