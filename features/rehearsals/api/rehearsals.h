/* SPDX-License-Identifier: Apache-2.0
 * What the files of this feature share. Everything runs on the service loop. */
#ifndef KEDGE_REHEARSALS_REHEARSALS_H
#define KEDGE_REHEARSALS_REHEARSALS_H

#include "agent/api/feature.h"
#include "agent/api/standby/promise.h"

/* The first pending rehearsal of a node, as the leader last saw it. */
struct rehearsal_wait {
	struct rehearsal first;
	usec_t since, looked;
};

struct rehearsals_state {
	struct rehearsal_wait of[NODES_MAX + 1];
};

extern const struct feature rehearsals_feature[];

/* feature.c: on the leader, call @visit for each record of @node, and for each VM that it has yet to rehearse. */
typedef void (*rehearsal_visit)(void *ctx, node_id_t node, const struct rehearsal *r);
void rehearsals_visit(struct api *api, const struct scheduler_node *node, rehearsal_visit visit, void *ctx);
/* Returns "pending", "passed" or "failed". */
const char *rehearsal_result_name(enum rehearsal_result result);

/* monitoring.c */
extern const struct alert_type rehearsals_alerts[];
extern const struct metric rehearsals_metrics[];
void rehearsals_find_alerts(struct trouble_list *l);
void rehearsals_collect(struct api *api, struct buf *out);

#endif
