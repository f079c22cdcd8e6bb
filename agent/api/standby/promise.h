/* SPDX-License-Identifier: Apache-2.0
 * The one answer to "does everything continue if these nodes fail?", for every command that asks. Everything runs on
 * the leader's service loop. */
#ifndef KEDGE_API_STANDBY_PROMISE_H
#define KEDGE_API_STANDBY_PROMISE_H

#include "agent/api/api.h"
#include "agent/node/risk.h"
#include "proto/result.h"

/* Returns the answer about the quorum alone. Without a cause, too few voters would be left. */
struct promise promise_of_quorum(struct api *api, node_set_t failed);

/* Returns the whole answer. @loss is the forecast for @failed. */
struct promise promise_of_failure(struct api *api, node_set_t failed, const struct scheduler_loss *loss);

/* Returns the worst answer for the failure of any one node, and words it as a sentence. */
enum promise_answer promise_of_cluster(struct api *api, char ret[NODE_TOLERANCE_BYTES]);

/* Word the finding of @p as a clause, such as "vm till stops: ...". It is empty for PROMISE_YES. */
void promise_describe(const struct promise *p, char ret[NODE_TOLERANCE_BYTES]);

/* Returns the members that are up, and for whose failure the answer is not no. @of_cluster is the result of
 * promise_of_cluster(). */
node_set_t promise_of_members(struct api *api, enum promise_answer of_cluster);

/* Returns "yes", "unverified" or "no". */
const char *promise_answer_name(enum promise_answer answer);

/* Put @p as the row of promise_result: the keys `failover`, `cause` and `standby`. */
extern const struct result promise_result;
void promise_put(struct api *api, const struct promise *p, struct result_out *out);

/* routers.c: returns the links between members that pass through a VM or a node, valid until the next call. */
const struct routed_links *routers_find(struct api *api);
void routers_free(struct api *api);

#endif
