/* SPDX-License-Identifier: Apache-2.0
 * Dry runs of methods. `dry_run.METHOD` is authorized and planned like METHOD, and its entry is applied and undone
 * instead of being logged. The name makes it safe: an earlier release would ignore a parameter, but refuses an unknown
 * method. Everything is [loop]. */
#ifndef KEDGE_API_DRY_RUN_H
#define KEDGE_API_DRY_RUN_H

#include "agent/api/objects/effects.h"
#include "agent/api/requests/methods.h"

#include <string.h>

#define DRY_RUN "dry_run."

static inline bool method_is_dry_run(const struct method *m)
{
	return strncmp(m->name, DRY_RUN, strlen(DRY_RUN)) == 0;
}

/* The method of which @m is the dry run; otherwise @m. */
static inline const struct method *method_real(const struct method *m)
{
	return method_is_dry_run(m) ? method_find(m->name + strlen(DRY_RUN)) : m;
}

/* Add what an accepted request for the core method @name would stop or erase. The handlers of features add theirs to
 * change.effects. */
void dry_run_describe(struct api *api, const char *name, const struct msgpack_object *params, struct buf *effects);
/* Leader only: what becomes of the VMs, and of the replicas, when @node is emptied. @effects may be NULL. */
void dry_run_drain(struct api *api, const struct store_node *node, struct buf *effects);
void dry_run_evacuate(struct api *api, const struct store_node *node, struct buf *effects);
/* Warn of each VM whose snapshots are only on @node. */
void dry_run_last_snapshots(struct api *api, const struct store_node *node, struct buf *effects);
/* Likewise, and of each volume whose newest data may be only there. */
void dry_run_last_replicas(struct api *api, const struct store_node *node, struct buf *effects);

/* ctl_work.c: the refusal that the store would give to @c, if any. */
[[nodiscard]] int ctl_try(const struct request *r, const struct change *c, struct err *e);

/* The result of every method whose name begins with DRY_RUN, whatever its row says. */
extern const struct result dry_run_result;
/* Pack the result of a dry run. It repeats the warnings in @planned, the result of the real run, which may be NULL. */
void dry_run_pack(const struct buf *effects, const struct buf *planned, struct pack *out);

/* The dry runs of methods that act without a log entry. */
int method_dry_run_drain(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_dry_run_verify(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* clang-format off */
#define DRY_RUN_METHODS \
	{DRY_RUN "node.drain", METHOD_READ, VERB_OPERATE, "node", params_drain, .read = method_dry_run_drain}, \
	{DRY_RUN "volume.verify", METHOD_READ, VERB_OPERATE, "volume", params_verify, .read = method_dry_run_verify, \
	 .scope = SCOPE_NAMED}
/* clang-format on */

#endif
