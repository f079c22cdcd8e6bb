/* SPDX-License-Identifier: Apache-2.0
 * Disk health in kedged. Each node examines its own disks, and sends the report to all others. */
#ifndef KEDGE_FEATURES_DISKS_API_DISKS_H
#define KEDGE_FEATURES_DISKS_API_DISKS_H

#include "agent/api/feature.h"
#include "agent/api/objects/controller.h"
#include "features/disks/api/error_counts.h"
#include "features/disks/devices.h"

#define DISKS_EVERY (5 * USEC_PER_SEC)

struct disks {
	struct {
		struct error_counts errors;
		bool must_clear, is_probing;
		unsigned slow_syncs; /* in a row */
		usec_t sync, sync_at;
		uint64_t unchecked; /* bytes without checksums, */
		usec_t progress_at; /* and when that last changed */
		usec_t next_probe, opened_at;
	} own;
	struct {
		bool is_asking;
		size_t vm;
		usec_t next_ask, next_retry;
	} evacuation;
	struct {
		usec_t next;
		usec_t kept_since[NODES_MAX + 1];   /* it has had replicas to set aside; 0: it has none */
		usec_t forced_since[NODES_MAX + 1]; /* likewise, those that a FORCE has kept */
	} imports;
	struct node_report reports[NODES_MAX + 1];
	bool is_failing, is_closed;
};

extern const struct feature disks_feature[];
extern const char *const disk_state_names[], *const disk_reading_names[];

static inline struct disks *disks_of(struct api *api)
{
	return feature_state(api, disks_feature);
}

/* feature.c. A report is the answer of node.disks (docs/internals/wire.md). */
void disks_publish(struct api *api, const struct buf *report);
const struct msgpack_object *disks_report(struct api *api, node_id_t node); /* NULL: none is recent */

/* probe.c */
extern const struct result node_disks_result;
void disks_probe_step(struct api *api, usec_t now);

/* evacuation.c */
void disks_evacuation_step(struct api *api, usec_t now);

/* symptoms.c */
const struct store_alert *disks_find_cause(struct api *api, const struct store_alert *alert,
					   const struct store_alert *all, size_t n);

/* monitoring.c */
extern const struct alert_type disks_alerts[];
extern const struct metric disks_metrics[];
void disks_key_of_device(const struct alert_type *code, node_id_t node, const char *device,
			 char ret[ALERT_KEY_BYTES_MAX]);
void disks_find_alerts(struct trouble_list *l);
void disks_collect(struct api *api, struct buf *out);

#endif
