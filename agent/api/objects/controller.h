/* SPDX-License-Identifier: Apache-2.0
 * What the controllers of VM sets, load balancers and VPNs share. Everything is [loop].
 *
 * A controller runs on a settled leader, and takes each step in one log entry that is never forwarded or retried. It
 * keeps only timers in memory, so a new leader continues from the store. */
#ifndef KEDGE_API_CONTROLLER_H
#define KEDGE_API_CONTROLLER_H

#include "agent/api/kinds.h"

struct controllers {
	uint64_t term; /* that this node leads, or 0 */
	usec_t term_since, next_report;
	struct node_report {
		struct buf packed;
		struct unpack parsed;
		usec_t received;
	} reports[NODES_MAX + 1];
	struct standby_checks *standby_checks; /* on the service loop; private to agent/api/standby/checks.c */
	struct routers *routers;               /* likewise, to agent/api/standby/routers.c */
};

void node_report_keep(struct node_report *r, struct message_bin packed, usec_t received); /* copies @packed */
void node_report_forget(struct node_report *r);
/* Send @frame to each other host that is connected. It may be dropped. */
void node_report_broadcast(struct api *api, const struct buf *frame);

/* The value of @section.@name in the report that @node sent to this leader. NULL: none is recent. */
const struct msgpack_object *controller_report(struct api *api, node_id_t node, const char *section, const char *name);

/* Has this node been the leader for long enough to have everyone's reports? */
bool controller_is_informed(struct api *api);

void controller_add_event(struct change *c, const struct resource_key *key, const char *fmt, ...) KEDGE_PRINTF(3, 4);
/* Adds nothing if @status equals the stored one. */
void controller_add_status(struct api *api, struct change *c, const struct resource_key *key,
			   const struct message_type *type, const void *status);
/* Log @c in the name of @key, and free it. False: it is empty or the log accepts nothing, and @done is not called.
 * @done gets PROTO_E_NO_LEADER if the state has changed meanwhile. */
bool controller_propose(struct api *api, const struct resource_key *key, struct change *c,
			void (*done)(void *ctx, int status, const struct store_result *result), void *ctx);

#endif
