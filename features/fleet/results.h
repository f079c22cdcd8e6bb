/* SPDX-License-Identifier: Apache-2.0
 * The results that kedge-fleet packs and kedged describes, and their rows. [any] */
#ifndef KEDGE_FLEET_RESULTS_H
#define KEDGE_FLEET_RESULTS_H

#include "features/fleet/fleet.h"
#include "proto/result.h"

struct rollout_status;

struct fleet_report_row {
	const struct fleet_report *report;
	uint64_t alerts;
	const char *alert, *backups, *failover;
	bool is_witness_host, knows_updates, knows_security, has_scan, has_policies;
};

struct fleet_site_row {
	const char *name, *health;
	uint32_t ring, n_labels;
	const struct named_text *labels;
	usec_t seen;
	unsigned problems; /* a bit for each enum fleet_trouble_type */
	struct fleet_report_row report;
	struct fleet_outcome_row {
		const char *name, *state, *reason, *previous, *drift;
	} rollouts[FLEET_ROLLOUTS_MAX];
	size_t n_rollouts;
};

struct fleet_page {
	const char *next;
	struct fleet_rollout_row {
		const struct fleet_rollout_spec *spec;
		const struct rollout_status *status;
		const char *state, *reason;
		uint64_t revision;
		uint32_t ring, sites, passed, failed;
		usec_t next_window, next_run;
	} rollouts[FLEET_ROLLOUTS_MAX];
	size_t n_rollouts;
};

/* The stored status of a rollout. After a rebuild, it has only @rebuilt and what fleet_read_lasting() reads. */
struct fleet_saved_row {
	const struct rollout_status *status;
	const char *rebuilt, *state, *reason, *site;
	bool has_reason;
	uint64_t ring, version, revision, proven, id, epoch;
	const uint64_t *digests;
	size_t n_digests;
};

/* Their rows are struct fleet_page, whose sites are streamed, struct fleet_site_row and struct fleet_saved_row. */
extern const struct result fleet_page_result, fleet_site_result, fleet_saved_result;

/* Read what the stored @status of a rollout keeps across new documents, and across a rebuild of the hub. */
void fleet_read_lasting(const struct msgpack_object *status, struct rollout_status *ret);
/* Append the status that a rollout with the status @old gets in a rebuilt hub. */
void fleet_restore_status(const struct msgpack_object *old, struct buf *ret);

static inline bool fleet_month_is_known(const struct fleet_month *m)
{
	return m->vms > 0 && m->lowest_ppm <= FLEET_PPM;
}

#endif
