/* SPDX-License-Identifier: Apache-2.0
 * What the cluster holds against a node for a while: the leader's verdicts that it is unreliable, and the outages from
 * which it returned without a reboot (FEATURE_TAKEOVER_WAIT; L70 to L74). Both are stored, because a bad cable also
 * causes elections. Both end by the cluster's time, without an entry. No guarantee depends on them. */
#ifndef KEDGE_STORE_UNRELIABLE_H
#define KEDGE_STORE_UNRELIABLE_H

#include "store/store.h"

enum { COMMAND_NODE_UNRELIABLE = 251, COMMAND_NODE_OUTAGE };

#define OUTAGE_SHORT_MAX (60 * USEC_PER_SEC) /* no wait would have bridged a longer one */
#define OUTAGE_WAIT_MIN  (10 * USEC_PER_SEC)
#define OUTAGES_RECUR    2 /* short ones make a node unreliable */

/* Stored. */
enum unreliable_cause : uint32_t { UNRELIABLE_OUTAGES, UNRELIABLE_LINK, UNRELIABLE_SET_ASIDE, UNRELIABLE_CAUSES };

struct command_node_unreliable {
	uint32_t node;
	enum unreliable_cause cause;
	usec_t duration; /* from this entry on; 0 withdraws the verdict; USEC_INFINITY: until then */
	char detail[REASON_BYTES_MAX];
};

/* A node has a lease again, and its kedged ran all the time. A repetition changes nothing. */
struct command_node_outage {
	uint32_t node;
	uint64_t id;
	usec_t duration, age;         /* between two grants, and since the second */
	usec_t period;                /* for which it is remembered */
	char ports[REASON_BYTES_MAX]; /* their carrier losses, in words; "": there were none */
};

extern const struct message_type command_node_unreliable_type, command_node_outage_type;

/* All times are the cluster's. */
struct store_term {
	usec_t since, renewed, until;
};

struct store_unreliable {
	struct store_term term;
	char detail[REASON_BYTES_MAX];
};

struct store_outages {
	struct store_term term; /* of the short ones, */
	uint32_t count;         /* of which there were so many */
	usec_t longest;
	uint64_t id; /* this and the rest describe the last outage of any length */
	usec_t began, ended;
	char ports[REASON_BYTES_MAX];
};

/* All zero: nothing is held against the node. */
struct store_standing {
	struct store_unreliable verdicts[UNRELIABLE_CAUSES];
	struct store_outages outages;
};

/* [any] A clock that is set back ends a term instead of extending it. */
bool store_term_holds(const struct store_term *term, usec_t wall);
/* [any] L72: the takeover wait that these outages call for; 0: none. */
usec_t store_outages_wait(const struct store_outages *outages, usec_t wall);

/* [loop] By node ID, including what has ended. */
void store_standings(struct store *s, struct store_standing ret[NODES_MAX + 1]);

/* For store_apply() only. */
void store_apply_node_unreliable(struct store *s, const struct command_node_unreliable *c, struct store_result *r);
void store_apply_node_outage(struct store *s, const struct command_node_outage *c, struct store_result *r);
/* Describe the recorded outage of @node in which a guest froze at @began; @ret is unchanged if there is none. */
void store_outage_explain(struct store *s, uint32_t node, usec_t began, char ret[REASON_BYTES_MAX]);

#endif
