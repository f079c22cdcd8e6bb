/* SPDX-License-Identifier: Apache-2.0
 * Host updates in kedged (docs/internals/updates.md). The leader advances each update's status; a node derives its
 * task from the replicated state, passes it to kedge-host, and reports the result to all others.
 *
 *   new --> checking --> downloading --> installing (a power record for each node) --> done
 *                                        any of them --> failed
 *
 * An update with a schedule starts as idle, and becomes new at each scheduled time unless it is running or halted. */
#ifndef KEDGE_FEATURES_UPDATES_API_UPDATES_H
#define KEDGE_FEATURES_UPDATES_API_UPDATES_H

#include "agent/api/objects/controller.h"
#include "agent/api/feature.h"
#include "agent/api/cluster/power_update.h"
#include "agent/api/vms/holds.h"
#include "features/updates/kinds/host_update.h"

#define UPDATES_MAX 8

/* Stored. */
enum update_phase {
	UPDATE_NEW,
	UPDATE_CHECKING,
	UPDATE_DOWNLOADING,
	UPDATE_INSTALLING,
	UPDATE_DONE,
	UPDATE_FAILED,
	UPDATE_IDLE
};

struct update_status {
	uint64_t digest; /* of the version and the node in the definition */
	uint64_t attempt;
	uint64_t unconfirmed; /* the node that may have a bad update; it outlasts the run */
	uint64_t phase;
	uint64_t task;      /* the ID of the check or the download */
	uint64_t node;      /* that is being updated; 0: none */
	uint64_t power;     /* the ID of the last power record */
	uint64_t confirmed; /* a bit for each node */
	char target[NAME_BYTES_MAX], error[ANSWER_BYTES_MAX];
	/* Stored only with a schedule: */
	uint64_t schedule, due;          /* see schedule_step() */
	uint64_t began;                  /* when the schedule started this run; 0 from its first node on */
	uint64_t may_recur;              /* the run has failed before a node's drain */
	uint64_t was_postponed;          /* a window has closed before a node's drain */
	char left_out[REASON_BYTES_MAX]; /* why a scheduled run was */
};

struct update {
	struct host_update_spec spec;
	struct update_status status;
};

/* Of a node that runs the host image. */
struct software_image {
	bool is_used;
	uint64_t age;
	char previous[NAME_BYTES_MAX]; /* the older version in the other slot, if it supports the feature level */
	char left[NAME_BYTES_MAX];     /* the newer version from which the node has returned or fallen back */
};

/* PEER_SOFTWARE. Ages are in seconds, and 0 stands for never. */
struct software {
	char version[NAME_BYTES_MAX], available[NAME_BYTES_MAX];
	char os[NAME_BYTES_MAX], kernel[NAME_BYTES_MAX], qemu[NAME_BYTES_MAX];
	uint64_t pending, security, checked_age, security_age;
	bool knows_security, needs_reboot, is_checking, has_backported_qemu;
	char problem[REASON_BYTES_MAX];  /* of the last check */
	uint64_t task;                   /* the last one that has ended in this boot, */
	char error[REASON_BYTES_MAX];    /* and why it failed */
	char progress[REASON_BYTES_MAX]; /* of a download */
	uint64_t offered_age, failing_age;
	bool lacks_pending;
	struct software_image image;
	char builds[ANSWER_BYTES_MAX]; /* the newest installable version of each release, separated by spaces */
};

struct updates {
	struct {
		const char *dir; /* of kedge-host; NULL: there is none */
		int fd;          /* of the request in progress; negative: none */
		uint64_t task;   /* that was requested last */
		bool wants_refresh, is_refreshing;
		usec_t next_look, next_request, next_report, checked_at;
		unsigned log_readers;
		bool holds_level, holds_drain; /* as the core was told */
	} own;
	struct {
		struct software software;
		usec_t received;
	} reports[NODES_MAX + 1];
	usec_t next_decision;
	bool is_proposing;
};

static inline bool update_is_halted(const struct update_status *s)
{
	return s->phase == UPDATE_FAILED && !s->may_recur;
}

extern const struct feature updates_feature[];

static inline struct updates *updates_of(struct api *api)
{
	return feature_state(api, updates_feature);
}

/* kind.c. A changed definition makes the status new, once no node is being updated. */
extern const struct kind_ops host_update_ops;
struct message_type update_status_type(const struct host_update_spec *spec);
/* Begin another run. */
void update_reset(struct update_status *s);
/* The cluster time of its next scheduled run; 0: there is none. */
usec_t update_next_run(const struct update *u);
size_t updates_load(struct api *api, struct update ret[UPDATES_MAX]);
node_id_t updates_unconfirmed(const struct update *all, size_t n); /* 0: none */
/* Those that it has yet to confirm. */
size_t update_nodes(struct api *api, const struct update *u, struct store_node ret[NODES_MAX]);
/* Why @u cannot take its next step, while no node is being updated. False: it can. The code is PROTO_E_NOT_YET
 * unless an administrator has to act. */
bool update_waits(struct api *api, const struct update *u, struct err *ret_why);

/* controller.c */
void updates_lead(struct api *api, usec_t now);

/* helper.c */
void updates_helper_step(struct api *api, usec_t now);
/* Send a request to kedge-host. Returns a non-blocking socket, which ends with the request, or a PROTO_E_*. */
int updates_helper_request(struct api *api, const char *line, struct err *e);
/* Replace what is not printable text with question marks. */
void updates_mask(char *text, size_t n);

/* logs.c */
extern const struct param params_node_logs[];
extern const struct result updates_log_result;
void updates_serve_logs(struct api *api, struct request *request);

/* reports.c */
extern const struct alert_type updates_alerts[];
extern const struct metric updates_metrics[];
extern const struct result updates_versions_result;
void updates_publish(struct api *api, const struct software *own);
void updates_frame(struct api *api, node_id_t from, const uint8_t *p, size_t n);
const struct software *updates_report(struct api *api, node_id_t node); /* NULL: none is recent */
int updates_list_versions(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
void updates_find_alerts(struct trouble_list *l);
void updates_collect(struct api *api, struct buf *out);

#endif
