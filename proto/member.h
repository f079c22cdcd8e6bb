/* SPDX-License-Identifier: Apache-2.0
 * Who may lead a volume, and who may join its members or leave them: the table of docs/internals/replication.md,
 * section 1, for everybody who judges by it.
 *
 * Everything is [any]. What answers with a text says why not, NULL: it may. An entry of the log is accepted or refused
 * by these rules, so another rule needs another level of the cluster. */
#ifndef KEDGE_PROTO_MEMBER_H
#define KEDGE_PROTO_MEMBER_H

#include "proto/engine.h"

/* A replica, as its volume's row has it. */
struct member {
	node_id_t node;
	bool in_sync;
	bool lost;            /* in sync by name only: its files are others now (V25) */
	bool leaving;         /* its files are to be erased */
	uint64_t incarnation; /* in which it is in sync; 0: none yet */
	uint64_t reported;    /* that its node told last; 0: none */
	uint64_t room;        /* bytes for which its node told that its files have room; 0: not told */
};

struct members {
	node_id_t primary;
	uint64_t size; /* of the volume */
	size_t n;
	struct member of[ENGINE_REPLICAS_MAX];
};

/* In sync, and what its node reported last is what was in sync: it lost nothing. */
bool member_is_good(const struct member *m);
/* In sync by the row, but its node has reported a power loss since (V25). */
bool member_lost_power(const struct member *m);

/* How a replica may come to lead. */
enum member_lead {
	MEMBER_NEVER,       /* but by FORCE */
	MEMBER_TAKEOVER,    /* it is good */
	MEMBER_COLD,        /* all that were in sync lost power, and it is one of them (V27) */
	MEMBER_COLD_SILENT, /* the others do not say whether they did: only after COLD_WAIT */
};

/* @good, @lost_power: what it is; @any_good: there is a good one in the volume. */
enum member_lead member_lead(bool good, bool lost_power, bool any_good);

/* TAKEOVER, COLD and FORCE by @node. To be read behind "node N cannot lead: ". */
const char *members_no_takeover(const struct members *v, node_id_t node);
const char *members_no_cold(const struct members *v, node_id_t node, bool silent);
const char *members_no_force(const struct members *v, node_id_t node);

/* Does @m stay in sync when another one takes over? @confirmed: the old primary has said that it stopped. */
bool members_stays(const struct members *v, const struct member *m, bool confirmed);

/* REMOVE @node from the in-sync set; to be read behind "node N ". */
const char *members_no_remove(const struct members *v, node_id_t node);
/* ADD @node to it in @incarnation; to be read behind "the replica on node N ". */
const char *members_no_add(const struct members *v, node_id_t node, uint64_t incarnation);

/* MEMBER: @node gets a replica, or gives it up. @is_known: there is such a node. To be read behind "node N: ". */
const char *members_no_join(const struct members *v, node_id_t node, bool is_known);
const char *members_no_leave(const struct members *v, node_id_t node);

#endif
