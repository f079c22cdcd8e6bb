/* SPDX-License-Identifier: Apache-2.0
 * What code on the service loop uses in place of the core: calls into its modules, and worker threads. */
#ifndef KEDGE_AGENT_SERVICE_SERVICE_H
#define KEDGE_AGENT_SERVICE_SERVICE_H

#include "agent/image/image.h"
#include "agent/service/bridge.h"

struct uv_work_s;
struct volumes_health;
struct volumes_verdict;

/* Modules that only the core loop may use. */
struct core {
	struct bridge *bridge;
	struct images *images;
	struct volumes *volumes;
	struct marks *marks;
};

/* ---- calls.c: [service] ---- */

/* Run @function on the core loop with its struct api, and wait for it. It must be short. */
void core_call(const struct core *core, void (*function)(void *api, void *arg), void *arg);

/* As images_adopt(), volumes_serve_one() and marks_begin(). @done runs on the service loop, unless that stops first. */
void core_adopt_image(const struct core *core, const char *digest);
bool core_serves_volume(const struct core *core, const struct store_volume *row);
void core_begin_mark(const struct core *core, const struct mark_request *request, marks_done done, void *ctx);
/* 0, or @code with the reason why a view of the recent mark @id broke. */
int core_check_mark(const struct core *core, uint64_t id, int code, struct err *e);
/* As volumes_take_health() and volumes_set_verdict(). */
void core_take_volumes_health(const struct core *core, struct volumes_health *ret);
void core_set_volumes_verdict(const struct core *core, const struct volumes_verdict *verdict);

/* ---- work.c ---- */

/* As uv_queue_work(), but on a thread of its own: libuv's pool is shared with Raft. The caller limits their number. */
int service_queue_work(struct uv_loop_s *loop, struct uv_work_s *work, void (*run)(struct uv_work_s *work),
		       void (*done)(struct uv_work_s *work, int status));

#endif
