/* SPDX-License-Identifier: Apache-2.0
 * What the files of this feature share in kedged. Everything is [loop]. */
#ifndef KEDGE_FEATURES_GUEST_METRICS_API_INTERNAL_H
#define KEDGE_FEATURES_GUEST_METRICS_API_INTERNAL_H

#include "features/guest_metrics/api/guest_metrics.h"

#define PROBES_MAX         8 /* guests that are queried simultaneously */
#define PROBE_COMMANDS_MAX 4
#define PROBE_TAIL_BYTES   4096

/* Commands for one guest agent. They end early if the first one fails. */
struct probe {
	enum { PROBE_FREE, PROBE_NEW, PROBE_SENT, PROBE_DONE } state;
	char vm[NAME_BYTES_MAX], uuid[UUID_BYTES];
	uint64_t gen;
	size_t n_commands, n_answered;
	char commands[PROBE_COMMANDS_MAX][128];
	char *responses[PROBE_COMMANDS_MAX]; /* NULL: it has failed */
	bool wants_console;
	size_t tail_bytes;
	char tail[PROBE_TAIL_BYTES];
	struct guests *guests; /* on the core loop */
};

/* One VM that has a sample, or that runs here. */
struct subject {
	char uuid[UUID_BYTES];
	struct guest_sample *sample; /* may be NULL */
	usec_t sampled;

	/* Only on its node. */
	uint64_t gen;
	usec_t booted, first_seen; /* of the boot that the following belong to */
	usec_t last_probe, next_probe;
	int64_t meminfo; /* its agent's handle of /proc/meminfo; negative: it has none */
	usec_t next_open;
	bool is_probed, has_console;
};

struct waiter {
	struct waiter *next;
	struct request *request;
	char vm[NAME_BYTES_MAX];
	usec_t asked;
};

struct guest_metrics {
	struct probe *probes;      /* PROBES_MAX on each loop, from their first use */
	struct subject **subjects; /* by UUID */
	size_t n_subjects;
	struct waiter *waiters;
	usec_t next_step, next_look;
	bool is_closed;
};

extern const struct feature guest_metrics_feature[];

static inline struct guest_metrics *guest_metrics_of(struct api *api)
{
	return feature_state(api, guest_metrics_feature);
}

/* ---- probes.c ---- */

/* Hand the new probes to the core loop, and take back those that it has finished. */
void probes_exchange(struct api *api);
void probe_release(struct probe *probe);
/* [core] */
void probes_close(struct api *api);

/* ---- samples.c ---- */

/* NULL if there is none, unless it @creates one. */
struct subject *samples_find(struct api *api, const char *uuid, bool creates);
/* Keep a copy, and send it to the other hosts. */
void samples_publish(struct api *api, const char *uuid, const struct guest_sample *sample);
void samples_frame(struct api *api, node_id_t from, const uint8_t *p, size_t n);
/* Forget the VMs that have neither a recent sample nor a recent probe. */
void samples_expire(struct api *api, usec_t now);
void samples_free(struct api *api);

/* ---- sampler.c ---- */

extern const struct result vm_inside_result;

bool guest_metrics_step(struct api *api);
void guest_metrics_close(struct api *api);
void method_vm_inside(struct api *api, struct request *r);

/* ---- monitoring.c ---- */

extern const struct alert_type guest_metrics_alerts[];
extern const struct metric guest_metrics_table[];
void guest_metrics_find_alerts(struct trouble_list *l);
void guest_metrics_collect(struct api *api, struct buf *out);

#endif
