/* SPDX-License-Identifier: Apache-2.0
 * The cluster's time: how the leader derives it from the voters' clocks, and what a node knows of it. */
#ifndef KEDGE_NODE_CLUSTER_TIME_H
#define KEDGE_NODE_CLUSTER_TIME_H

#include "base/base.h"

/* 2026-01-01, before any release. A machine or a router that has lost its time usually begins earlier. */
static constexpr usec_t CLOCK_EARLIEST = 1767225600 * USEC_PER_SEC;

struct node;

struct clock_vote {
	int64_t ahead; /* of the leader's present time */
	bool is_synchronized;
};

enum clock_outcome {
	CLOCKS_AGREE,
	CLOCKS_SPLIT,   /* two halves differ, so the time stays */
	CLOCKS_ARE_LOST /* all have fallen back, so the time continues from the log */
};

/* [any] Computes in @ret_behind by how much the leader's time @now is behind that of the @n voters. @logged is the time
 * of the log. */
enum clock_outcome cluster_time_vote(const struct clock_vote *votes, size_t n, usec_t now, usec_t logged,
				     int64_t *ret_behind);

/* A member of struct node. */
struct node_clock {
	bool is_agreed;          /* as leader: its time is the voters', so its grants carry it */
	usec_t wall, granted_at; /* of the last grant that had a time */
};

/* [loop] As leader: whether most voters have agreed on this node's time. */
void node_set_time_agreed(struct node *n, bool is_agreed);
/* [loop] Returns the time with which a guest starts here. @own is that of this machine. */
usec_t node_guest_time(const struct node *n, usec_t own);

#endif
