/* SPDX-License-Identifier: Apache-2.0
 * Vulnerability scans in kedged. The leader creates a job when one is due. The job reads the package lists through the
 * control API, and its effect replaces the stored results. Everything is [loop] unless noted. */
#ifndef KEDGE_FEATURES_SCANS_API_SCANS_H
#define KEDGE_FEATURES_SCANS_API_SCANS_H

#include "agent/api/feature.h"
#include "features/scans/kinds/scan.h"

#define SCAN_RESULTS_KIND "scan-results" /* an internal resource: {uid, time, records} */

/* A node or a selected VM. */
struct scan_system {
	const char *kind;
	char name[NAME_BYTES_MAX];
	const char *obstacle; /* see guest_obstacle() */
	bool has_record;
	struct scan_record record;
};

/* The stored results, matched with the systems that exist now. */
struct scan_view {
	uint64_t changes; /* of the store, when it was loaded */
	bool is_defined;
	struct store_resource row;
	struct scan_spec spec;
	usec_t time; /* of the results; 0: there are none */
	struct buf stored;
	struct scan_system *systems;
	size_t n;
};

struct scans {
	struct scan_view view;
	_Atomic bool is_collecting; /* a thread has @call; that of a cancelled job may still have it */
	struct pending_call call;
	usec_t next_decision;
	bool is_proposing;
};

extern const struct feature scans_feature[];

static inline struct scans *scans_of(struct api *api)
{
	return feature_state(api, scans_feature);
}

/* job.c */
extern const struct job_kind scan_job_kind;

/* results.c */
extern const struct alert_type scans_alerts[];
extern const struct metric scans_metrics[];
extern const struct result scans_list_result, scans_status_result;
const struct scan_view *scans_view(struct api *api);
void scans_free_view(struct scan_view *v);
bool scans_are_stale(const struct scan_view *v);
int scans_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
void scans_pack_status(struct api *api, const char *name, struct pack *p);
void scans_find_alerts(struct trouble_list *l);
void scans_collect(struct api *api, struct buf *out);

#endif
