/* SPDX-License-Identifier: Apache-2.0
 * The thread that runs clients' requests, alerts, jobs and features, and its supervision by the core. */
#include "agent/service_loop.h"

#include "agent/api/standby/checks.h"
#include "agent/api/standby/promise.h"

#include <stdlib.h>

#define TURN_MS           120 /* the core wakes it before that */
#define BUSY_TURN_MS      20  /* after an iteration of BUSY_TIME, which may have left work for the next */
#define BUSY_TIME         USEC_PER_MS
#define BACKLOG_BYTES_MAX (16u << 20)
#define STALL_WARNING     (10 * USEC_PER_SEC)
#define STALL_MAX         (120 * USEC_PER_SEC)
#define STOP_PATIENCE     (8 * USEC_PER_SEC)

/* ---- on the service thread ---- */

static void timer_cb(uv_timer_t *)
{
	/* The iteration itself is check_cb(). */
}

static void net_closed_cb(void *)
{
	/* The loop ends when nothing else is left. */
}

/* The core may use s->wake at any time, so service_free() closes that. */
static void close_all(struct service *s)
{
	uv_unref((uv_handle_t *)&s->wake);
	uv_close((uv_handle_t *)&s->check, NULL);
	uv_close((uv_handle_t *)&s->timer, NULL);
	bridge_close(s->api.core->bridge);
	(void)ctl_step(s->api.ctl); /* responds to the changes in flight, and audits them */
	standby_checks_close(&s->api);
	features_close(&s->api);
	jobs_close(s->api.jobs);
	net_close(s->api.net, net_closed_cb, NULL);
}

/* Runs the requests and the background work. Returns whether more is due immediately. */
static bool work_step(struct service *s)
{
	struct api *api = &s->api;
	bool has_more;

	disk_streams_step(api);
	controllers_step(api);
	has_more = ctl_step(api->ctl);
	if (store_awaits_level(api->store))
		return has_more;
	FEATURES_WITH (step)
		has_more |= (*f)->step(api);
	standby_checks_step(api);
	removals_step(api, &s->removals);
	alerts_step(s->alerts);
	jobs_step(api->jobs);
	return has_more;
}

static void check_cb(uv_check_t *check)
{
	struct service *s = check->data;
	struct api *api = &s->api;
	bool has_more = false, is_last = s->must_stop;
	usec_t began = clock_boottime();

	service_note_time(s);
	memory_keep_gap(&s->gap, began);
	FEATURES_WITH (prepare) {
		bridge_catch_up(api->core->bridge); /* it may authenticate clients */
		has_more |= (*f)->prepare(api);
	}
	bridge_take(api->core->bridge);
	store_hold(api->store);
	has_more |= work_step(s);
	service_port_step(s);
	store_let_go(api->store);
	bridge_flush(api->core->bridge);
	CHECK(uv_timer_start(&s->timer, timer_cb, clock_boottime() - began < BUSY_TIME ? TURN_MS : BUSY_TURN_MS,
			     TURN_MS) == 0);
	if (has_more)
		CHECK(uv_async_send(&s->wake) == 0);
	if (is_last)
		close_all(s);
}

static void *thread_cb(void *arg)
{
	struct service *s = arg;

	(void)pthread_setname_np(pthread_self(), "service");
	(void)uv_run(&s->loop, UV_RUN_DEFAULT);
	s->has_ended = true;
	return NULL;
}

/* ---- opening ---- */

static usec_t now_cb(void *)
{
	return clock_boottime();
}

static void wake_cb(void *ctx, enum bridge_side side)
{
	struct service *s = ctx;

	CHECK(uv_async_send(side == BRIDGE_CORE ? &s->agent->wake : &s->wake) == 0);
}

static struct bridge *open_bridge(struct service *s)
{
	struct agent *agent = s->agent;
	const struct bridge_config config = {.core = {agent->store, agent->consensus, agent->node},
					     .backlog_bytes_max = BACKLOG_BYTES_MAX,
					     .ctx = s,
					     .now = now_cb,
					     .wake = wake_cb,
					     .describe = service_describe_cb,
					     .adopt = service_adopt_cb,
					     .recipients = {&agent->api, &s->api}};

	return bridge_new(&config);
}

static struct jobs *open_jobs(struct api *api)
{
	const struct jobs_config config = {.loop = api->loop,
					   .self = api->self,
					   .settings = &api->config->jobs,
					   .store = api->store,
					   .consensus = api->consensus,
					   .node = api->node,
					   .core = api->core,
					   .ctx = api,
					   .caller = api_caller(api),
					   .find_kind = features_job_kind};

	return jobs_open(&config);
}

int service_open(struct agent *agent, struct err *e)
{
	struct service *s = agent->service = xcalloc(1, sizeof *s);
	int rc;

	s->agent = agent;
	CHECK(uv_loop_init(&s->loop) == 0 && uv_async_init(&s->loop, &s->wake, NULL) == 0);
	agent->core.bridge = open_bridge(s);
	service_open_api(s);
	rc = service_open_port(s, e);
	if (rc < 0)
		return rc;
	vitals_step(agent);
	bridge_publish(agent->core.bridge);
	bridge_take(agent->core.bridge);
	s->api.jobs = open_jobs(&s->api);
	s->alerts = alerts_new(&s->api);
	FEATURES_WITH (open)
		(*f)->open(&s->api);
	return 0;
}

void service_start(struct agent *agent)
{
	struct service *s = agent->service;

	CHECK(uv_check_init(&s->loop, &s->check) == 0 && uv_timer_init(&s->loop, &s->timer) == 0);
	s->check.data = s;
	CHECK(uv_check_start(&s->check, check_cb) == 0);
	CHECK(pthread_create(&s->of_core.thread, NULL, thread_cb, s) == 0);
}

/* ---- on the core loop ---- */

/* systemd's watchdog sees only the core loop. */
void service_step(struct agent *agent)
{
	struct service *s = agent->service;
	usec_t stall;

	bridge_publish(agent->core.bridge);
	stall = s->must_stop ? 0 : bridge_stall(agent->core.bridge);
	if (s->of_core.is_stalled != (stall >= STALL_WARNING) && !s->must_stop)
		log_warning("%s", s->of_core.is_stalled
					  ? "requests are served again"
					  : "requests and features are stalled; leases and failover are unaffected");
	s->of_core.is_stalled = stall >= STALL_WARNING;
	if (stall >= STALL_MAX && !agent->stop_by) {
		log_error("requests and features have been stalled for %u s", (unsigned)(stall / USEC_PER_SEC));
		agent_again(agent);
	}
}

bool service_is_stalled(const struct agent *agent)
{
	return agent->service->of_core.is_stalled;
}

bool service_stop(struct agent *agent)
{
	struct service *s = agent->service;

	if (!s->must_stop) {
		s->of_core.give_up_at = clock_boottime() + STOP_PATIENCE;
		s->must_stop = true;
		wake_cb(s, BRIDGE_SERVICE);
	}
	return s->has_ended || clock_boottime() >= s->of_core.give_up_at;
}

bool service_free(struct agent *agent)
{
	struct service *s = agent->service;

	if (!s->has_ended)
		return false;
	CHECK(pthread_join(s->of_core.thread, NULL) == 0);
	uv_close((uv_handle_t *)&s->wake, NULL);
	(void)uv_run(&s->loop, UV_RUN_DEFAULT);
	CHECK(uv_loop_close(&s->loop) == 0);
	standby_checks_free(&s->api);
	routers_free(&s->api);
	controllers_free(&s->api);
	(void)ctl_free(s->api.ctl);
	features_free(&s->api);
	(void)alerts_free(s->alerts);
	disk_streams_free(&s->api);
	(void)jobs_free(s->api.jobs);
	agent->core.bridge = bridge_free(agent->core.bridge);
	buf_free(&s->ca.cert);
	buf_free(&s->ca.cross);
	buf_free(&s->ca.key);
	free(s->gap.end);
	free(s);
	agent->service = NULL;
	return true;
}
