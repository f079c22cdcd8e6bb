/* SPDX-License-Identifier: Apache-2.0
 * The service loop of kedged, for the files that run it. See docs/internals/two-loops.md. */
#ifndef KEDGE_AGENT_SERVICE_LOOP_H
#define KEDGE_AGENT_SERVICE_LOOP_H

#include "agent/agent.h"
#include "agent/api/cluster/removals.h"

#include <pthread.h>

/* What the core publishes besides the store and the node. The state of the links follows it. */
struct core_status {
	struct vitals vitals;
	bool is_founding;
	const char *out_problem; /* static */
	usec_t level_rises_at;
	usec_t slow[NODES_MAX + 1];
	uint64_t link_lives[NODES_MAX + 1];
};

struct service {
	struct agent *agent; /* the service may read only its configuration */
	struct {
		pthread_t thread;
		usec_t give_up_at; /* 0: it was not told to stop */
		bool is_stalled;
	} of_core;
	_Atomic bool must_stop, has_ended;
	_Atomic unsigned n_sockets; /* on their way from the core */
	uv_loop_t loop;
	uv_async_t wake;
	uv_check_t check;
	uv_timer_t timer;
	usec_t active_at, resumed_at; /* when the loop last ran, and last did so after a stall */
	struct api api;
	struct alerts *alerts;
	struct removals removals;
	struct memory_gap gap;
	struct refusals refusals;
	struct core_status status;
	struct pki_ca ca; /* without the secret */
	char peer_problem[2 * REASON_BYTES_MAX];
};

/* service_status.c. The first two are as struct bridge_config has them. */
void service_describe_cb(void *service, struct buf *status);
void service_adopt_cb(void *service, const struct buf *status);
/* Fill in s->api. */
void service_open_api(struct service *s);

/* service_port.c */
[[nodiscard]] int service_open_port(struct service *s, struct err *e);
/* Update s->active_at and s->resumed_at. */
void service_note_time(struct service *s);
void service_port_step(struct service *s);
/* As struct api has it. */
void service_refused_cb(void *service, const char *from, const char *what);

#endif
