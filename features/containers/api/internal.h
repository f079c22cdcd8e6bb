/* SPDX-License-Identifier: Apache-2.0
 * What the files of containers/api/ share. Everything is [loop]. */
#ifndef KEDGE_FEATURES_CONTAINERS_API_INTERNAL_H
#define KEDGE_FEATURES_CONTAINERS_API_INTERNAL_H

#include "features/containers/api/feature.h"

#define SHORTAGE_REPORT_EVERY (20 * USEC_PER_SEC) /* while the disk has the same size */

enum { ALERT_DISK_CANNOT_GROW };

struct space_probe;

struct containers_state {
	struct space_probe *probes;
	usec_t next_probes;
	struct buf shortages; /* that the leader has heard of */
	struct buf holders;   /* of repairs */
	usec_t next_repairs, leads_since;
	uint64_t unrepaired_at; /* store_changes() when no container was in repair */
};

extern const struct alert_type containers_alerts[];

static inline struct containers_state *containers_state(struct api *api)
{
	return feature_state(api, containers_feature);
}

/* ---- space.c ---- */

void space_step(struct api *api);
void space_free(struct api *api);
/* 0: the disks of @vm do not grow. */
uint64_t space_limit(struct store *store, const char *vm);

/* ---- growth.c ---- */

int method_volume_short(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
void growth_find_alerts(struct trouble_list *l);

/* ---- repair.c ---- */

extern const struct param params_repair[];

int method_vm_repair(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
void repair_step(struct api *api);

#endif
