/* SPDX-License-Identifier: Apache-2.0
 * kedged: the agent of a node. It wires the parts, turns once per round of its loop, and performs what is decided. */
#include "agent/agent.h"
#include "agent/link_counts.h"
#include "agent/next_hops.h"
#include "base/calendar_zone.h"
#include "base/crash.h"
#include "base/resident.h"
#include "agent/descriptors.h"
#include "agent/storage.h"
#include "agent/power/power.h"
#include "store/database/unreadable.h"

#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TURN_MS           20
#define INFO_EVERY        USEC_PER_SEC
#define CHECKPOINT_EVERY  (10 * USEC_PER_SEC)
#define REHASH_EVERY      (600 * USEC_PER_SEC) /* an unchanged state; opening it writes an inode */
#define EXIT_FATAL        70
#define GUARD_PATIENCE    (5 * USEC_PER_SEC)
#define THAW_PATIENCE     (40 * USEC_PER_SEC) /* at a stop; a freeze may take 30 s */
#define THAW_STOP_TIMEOUT "EXTEND_TIMEOUT_USEC=50000000"
#define WORKERS           "48" /* more than all uploads and peer handshakes together */

_Noreturn void agent_fatal(void *ctx, const char *why)
{
	struct agent *agent = ctx;

	if (!agent->stopping && reserve_helps(agent)) {
		log_error("%s", why);
		agent_again(agent);
	}
	log_error("%s; exiting to recover from the on-disk state", why);
	_exit(EXIT_FATAL);
}

_Noreturn void agent_again(struct agent *agent)
{
	log_info("restarting");
	notify_relax();
	(void)execvp(agent->argv[0], agent->argv);
	agent_fatal(agent, "cannot re-execute kedged");
}

/* ---- each turn ---- */

struct hashing {
	uv_work_t work;
	struct agent *agent;
	char path[PATH_BYTES_MAX + 32];
	int rc;
	uint64_t applied, hash;
};

static void hash_cb(uv_work_t *work)
{
	struct hashing *h = work->data;

	h->rc = store_hash_file(h->path, &h->applied, &h->hash);
}

static void hashed_cb(uv_work_t *work, int status)
{
	struct hashing *h = work->data;

	(void)status;
	h->agent->is_hashing = false;
	if (h->rc == 0 && !h->agent->stopping)
		store_know_hash(h->agent->store, h->applied, h->hash);
	free(h);
}

/* Nodes compare their states. In libuv's pool, each of the threads would keep a large stack and a malloc cache. */
static void hash_step(struct agent *agent, usec_t now)
{
	struct hashing *h;

	if (agent->is_hashing || (now < agent->next_hash && store_hash_known(agent->store, &(uint64_t){0})))
		return;
	agent->next_hash = now + REHASH_EVERY;
	agent->is_hashing = true;
	h = xcalloc(1, sizeof *h);
	h->work.data = h;
	h->agent = agent;
	folder_path(agent, "state.db", h->path);
	CHECK(service_queue_work(&agent->loop, &h->work, hash_cb, hashed_cb) == 0);
}

static void info_step(struct agent *agent, usec_t now)
{
	struct peer_node_info info;
	struct buf networks = {0}, doubts = {0};

	if (now < agent->next_info)
		return;
	agent->next_info = now + INFO_EVERY;
	guests_info(agent->guests, &info);
	volumes_info(agent->volumes, &info);
	info.applied = store_applied(agent->store);
	if (store_hash_known(agent->store, &info.state_hash))
		info.hash_version = STORE_HASH_VERSION;
	hash_step(agent, now);
	slow_info(agent, &info);
	power_info(agent->api.power, &info);
	marks_info(agent->marks, &info);
	hung_step(agent, now, &info);
	address_check_step(agent, now, &info);
	machine_check_clock(&agent->machine_check, now, &info);
	machine_check_memory(&agent->machine_check, agent->page, now, &info);
	calendar_zone_own(info.time_zone);
	info.is_stalled = service_is_stalled(agent);
	info.slow_sync_ms = consensus_slow_sync_ms(agent->consensus);
	memcpy(info.other_name, agent->other_name, sizeof info.other_name);
	node_set_info(agent->node, &info);
	cards_problems(agent->cards, &networks);
	node_set_networks(agent->node, networks.data, networks.len);
	cards_doubts(agent->cards, &doubts);
	node_set_doubts(agent->node, doubts.data, doubts.len);
	buf_free(&networks);
	buf_free(&doubts);
}

static void checkpoint_cb(uv_work_t *work)
{
	struct agent *agent = work->data;
	char path[PATH_BYTES_MAX + 32];

	folder_path(agent, "state.db", path);
	if (store_checkpoint(path) < 0)
		log_warning("cannot checkpoint the state database; will retry");
}

static void checkpointed_cb(uv_work_t *work, int status)
{
	(void)status;
	((struct agent *)work->data)->is_checkpointing = false;
}

/* Where changes come all the time the log goes on growing after a checkpoint: only what is new is worth another one. */
static bool wal_is_long(const struct agent *agent)
{
	uint64_t bytes = store_wal_bytes(agent->store);

	return bytes >= STORE_WAL_LONG && (bytes < agent->wal_moved || bytes >= agent->wal_moved + STORE_WAL_LONG);
}

static void checkpoint_step(struct agent *agent, usec_t now)
{
	bool is_due = now >= agent->next_checkpoint || wal_is_long(agent);

	if (agent->is_checkpointing || !is_due || agent->checkpointed == store_applied(agent->store))
		return;
	agent->is_checkpointing = true;
	agent->next_checkpoint = now + CHECKPOINT_EVERY;
	agent->checkpointed = store_applied(agent->store);
	agent->wal_moved = store_wal_bytes(agent->store);
	agent->checkpointing.data = agent;
	CHECK(uv_queue_work(&agent->loop, &agent->checkpointing, checkpoint_cb, checkpointed_cb) == 0);
}

static void tell_leadership(struct agent *agent)
{
	bool leading = node_leads(agent->node);

	if (leading != agent->leading)
		log_info("this node %s", leading ? "is the leader" : "is no longer the leader");
	agent->leading = leading;
}

/* Only the leader's alerts are logged, and it may never read that row. */
static void log_unreadable(struct agent *agent)
{
	if (agent->has_logged_unreadable || !store_has_noted_unreadable())
		return;
	agent->has_logged_unreadable = true;
	log_error("a row of the cluster state cannot be read; run `kedge status --stale` on this node");
}

static void timer_cb(uv_timer_t *timer)
{
	(void)timer; /* the turn itself is check_cb() */
}

/* Everything that follows the node's decisions. */
static void parts_step(struct agent *agent, usec_t now)
{
	clock_step(agent);
	pki_step(agent->pki);
	if (!self_is_out(agent))
		volumes_step(agent->volumes);
	if (!agent->stop_by)
		marks_step(agent->marks);
	images_step(agent->images);
	devices_step(agent->api.devices);
	guests_step(agent->guests, agent->volumes);
	migrations_step(agent->api.migrations);
	consensus_step(agent->consensus);
	console_step(agent->console);
	logs_step(agent->logs);
	self_turn(agent);
	address_step(agent);
	cards_step(agent->cards);
	controllers_step(&agent->api);
	FEATURES_WITH (core.step)
		(*f)->core.step(&agent->api);
	bridge_serve(agent->core.bridge);
	if (ctl_step(agent->ctl))
		CHECK(uv_async_send(&agent->wake) == 0);
	founding_step(agent);
	level_step(agent);
	power_step(agent->api.power);
	port_step(agent);
	info_step(agent, now);
	checkpoint_step(agent, now);
	reserve_step(agent, now);
	slow_step(agent, now);
	link_counts_step(agent);
	next_hops_step(agent);
	memory_step(agent, now);
	memory_keep_gap(&agent->gap, now);
	tell_leadership(agent);
	log_unreadable(agent);
	vitals_step(agent);
	service_step(agent);
}

static void stop(struct agent *agent);

static void check_cb(uv_check_t *check)
{
	struct agent *agent = check->data;
	usec_t now = clock_boottime();

	if (agent->stop_by && (!marks_wind_down(agent->marks) || now >= agent->stop_by) && service_stop(agent)) {
		stop(agent);
		return;
	}
	notify_alive(now);
	consensus_begin(agent->consensus);
	store_hold(agent->store);
	guard_link_step(agent->guard);
	if (node_lease_valid(agent->node) && node_knows(agent->node))
		guard_link_renew(agent->guard);
	consensus_step(agent->consensus);
	bridge_begin_reads(agent->core.bridge);
	node_step(agent->node);
	if (store_awaits_level(agent->store))
		level_await_step(agent);
	else if (!iteration_defers(agent))
		parts_step(agent, now);
	store_let_go(agent->store);
	iteration_end(agent);
	CHECK(uv_timer_again(&agent->timer) == 0); /* it is only needed if nothing else wakes the loop */
}

/* ---- stopping: guests go on, and are frozen unless the agent comes back within the lease ---- */

static void part_closed_cb(void *ctx)
{
	((struct agent *)ctx)->closing--;
}

static void close_rooms(struct agent *agent)
{
	console_close(agent->console);
	devices_close(agent->api.devices);
	migrations_close(agent->api.migrations);
	agent->marks = marks_close(agent->marks);
	agent->is_libvirt_busy = !guests_close(agent->guests);
	FEATURES_WITH (core.close)
		(*f)->core.close(&agent->api);
	cards_close(agent->cards);
	images_close(agent->images);
	volumes_close(agent->volumes);
}

static void stop(struct agent *agent)
{
	agent->stopping = true;
	uv_close((uv_handle_t *)&agent->check, NULL);
	uv_close((uv_handle_t *)&agent->timer, NULL);
	for (size_t i = 0; i < ARRAY_LEN(agent->signals); i++)
		uv_close((uv_handle_t *)&agent->signals[i], NULL);
	agent->closing = 2;
	pki_close(agent->pki);
	if (!agent->is_witness)
		close_rooms(agent);
	consensus_close(agent->consensus, part_closed_cb, agent);
	uv_close((uv_handle_t *)&agent->wake, NULL); /* after the threads that use it */
	net_close(agent->net, part_closed_cb, agent);
}

/* A thaw can take longer than the lease, so the loop keeps running meanwhile. A second signal ends the wait. */
static void signal_cb(uv_signal_t *handle, int number)
{
	struct agent *agent = handle->data;

	if (agent->stopping)
		_exit(EXIT_FATAL);
	notify_say("STOPPING=1");
	log_info("signal %d: stopping%s", number,
		 agent->is_witness ? "" : "; VMs keep running until the lease expires");
	if (agent->is_witness || agent->stop_by) {
		stop(agent);
		return;
	}
	agent->stop_by = clock_boottime() + THAW_PATIENCE;
	if (!marks_wind_down(agent->marks))
		return;
	log_info("waiting for guests to thaw their file systems");
	notify_say(THAW_STOP_TIMEOUT);
}

static void release(struct agent *agent)
{
	CHECK(agent->closing == 0);
	CHECK(uv_loop_close(&agent->loop) == 0);
	controllers_free(&agent->api);
	agent->ctl = ctl_free(agent->ctl);
	features_free(&agent->api);
	agent->api.migrations = migrations_free(agent->api.migrations);
	agent->api.devices = devices_free(agent->api.devices);
	agent->api.power = power_free(agent->api.power);
	agent->console = console_free(agent->console);
	agent->logs = logs_free(agent->logs);
	agent->cards = cards_free(agent->cards);
	agent->volumes = volumes_free(agent->volumes);
	agent->node = node_free(agent->node);
	agent->guests = guests_free(agent->guests);
	agent->images = images_free(agent->images);
	agent->guard = guard_link_close(agent->guard);
	agent->store = store_close(agent->store);
	self_close(agent);
	buf_free(&agent->started);
	free(agent->comparisons);
	free(agent->gap.end);
	agent->pki = pki_free(agent->pki);
}

/* ---- starting ---- */

/* A node keeps the name under which it came: others, and files, call it so. */
static void keep_name(struct agent *agent)
{
	struct config *c = &agent->config;
	struct store_node row;

	if (!store_node(agent->store, c->id, &row) || strcmp(row.name, c->name) == 0)
		return;
	log_warning("%s/kedge.conf: ignoring name = %s; this node joined as %s and cannot be renamed", c->dir, c->name,
		    row.name);
	memcpy(agent->other_name, c->name, sizeof agent->other_name);
	memcpy(c->name, row.name, sizeof c->name);
}

static int open_store(struct agent *agent, struct err *e)
{
	struct store_cluster cluster = {0};
	char path[PATH_BYTES_MAX + 32];
	int rc;

	folder_path(agent, "state.db", path);
	rc = store_open(crashes_avoid_state(agent) ? ":memory:" : path, &agent->store, e);
	if (rc < 0)
		return rc;
	if (e->text[0])
		log_warning("%s", e->text);
	*e = (struct err){0};
	store_cluster(agent->store, &cluster);
	if (cluster.cluster[0] && strcmp(cluster.cluster, agent->config.cluster) != 0)
		return err_set(e, -EINVAL, "%s belongs to cluster %s, but kedge.conf specifies cluster %s", path,
			       cluster.cluster, agent->config.cluster);
	keep_name(agent);
	return 0;
}

void agent_open_handles(struct agent *agent, uv_check_cb turn)
{
	static const int numbers[] = {SIGTERM, SIGINT};

	CHECK(uv_check_init(&agent->loop, &agent->check) == 0 && uv_timer_init(&agent->loop, &agent->timer) == 0);
	CHECK(uv_async_init(&agent->loop, &agent->wake, NULL) == 0);
	agent->check.data = agent;
	CHECK(uv_check_start(&agent->check, turn) == 0);
	CHECK(uv_timer_start(&agent->timer, timer_cb, 0, TURN_MS) == 0);
	for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
		CHECK(uv_signal_init(&agent->loop, &agent->signals[i]) == 0);
		agent->signals[i].data = agent;
		CHECK(uv_signal_start(&agent->signals[i], signal_cb, numbers[i]) == 0);
	}
}

static int open_state(struct agent *agent, struct err *e)
{
	int rc = self_open(agent, e);

	if (rc == 0)
		rc = crashes_open(agent, e);
	if (rc == 0)
		rc = agent_convert_storage(agent, e);
	if (rc == 0)
		rc = open_store(agent, e);
	return rc < 0 ? rc : agent_open_consensus(agent, e);
}

static int start(struct agent *agent, struct err *e)
{
	int rc = folder_make(agent, e);

	if (rc == 0)
		rc = folder_lock(agent, e);
	if (rc == 0) {
		reserve_open(agent);
		FEATURES_WITH (core.before_start)
			(*f)->core.before_start(&agent->config, agent->guard);
		rc = agent_open_storage(agent, e);
	}
	if (rc == 0)
		rc = agent_open_pki(agent, e);
	if (rc == 0 && !agent->guard)
		rc = guard_link_open(agent->config.dir, GUARD_PATIENCE, &agent->guard, &agent->page, e);
	if (rc == 0)
		rc = open_state(agent, e);
	if (rc == 0)
		rc = port_open(agent, e);
	if (rc == 0)
		rc = rooms_open(agent, e);
	if (rc == 0)
		rc = net_listen(agent->net, e);
	if (rc < 0)
		return rc;
	agent_attach_pki(agent);
	agent_open_handles(agent, check_cb);
	rc = service_open(agent, e);
	if (rc < 0)
		return rc;
	service_start(agent);
	notify_say("READY=1");
	log_info("kedged %s: node %s (%u) of cluster %s, listening on %s", version_own(), agent->config.name,
		 agent->config.id, agent->config.cluster, agent->config.listen);
	if (net_address_is_all(agent->config.listen))
		log_warning("kedge.conf: listen = %s is a wildcard address, so peers use this node's previous address "
			    "and network 'lan' is unavailable; set the node's IP address",
			    agent->config.listen);
	return 0;
}

static int usage(int code)
{
	(void)fprintf(code ? stderr : stdout,
		      "usage: kedged --config FILE         run this node (FILE is DIR/kedge.conf from 'kedge init' or "
		      "'kedge join')\n"
		      "       kedged --check-config FILE   validate FILE and exit\n"
		      "       kedged --volumes FILE        run kedge-vol with the [volumes] settings of FILE\n"
		      "       kedged --end-guests FILE     kill this node's VMs when decommissioning it\n"
		      "       kedged --version\n");
	return code;
}

enum what { WHAT_NOTHING, WHAT_RUN, WHAT_CHECK, WHAT_VOLUMES, WHAT_END, WHAT_VERSION, WHAT_HELP };

static enum what parse(int argc, char **argv, const char **ret_path)
{
	static const struct option options[] = {{"config", required_argument, NULL, WHAT_RUN},
						{"check-config", required_argument, NULL, WHAT_CHECK},
						{"volumes", required_argument, NULL, WHAT_VOLUMES},
						{"end-guests", required_argument, NULL, WHAT_END},
						{"version", no_argument, NULL, WHAT_VERSION},
						{"help", no_argument, NULL, WHAT_HELP},
						{NULL, 0, NULL, 0}};
	enum what what = WHAT_NOTHING;
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (c == '?' || what != WHAT_NOTHING)
			return WHAT_NOTHING;
		what = (enum what)c;
		*ret_path = optarg;
	}
	return optind == argc ? what : WHAT_NOTHING;
}

static int run(char **argv, const char *path, bool only_check)
{
	static struct agent agent;
	struct err e = {0};

	agent.argv = argv;
	if (!only_check) {
		log_setup(LOG_LEVEL_INFO, getenv("JOURNAL_STREAM") != NULL);
		(void)signal(SIGPIPE, SIG_IGN);
		crash_log_backtraces("kedged");
		descriptors_prepare();
		folder_care(&agent, path);
	}
	if (config_load(path, &agent.config, &e) < 0) {
		(void)fprintf(stderr, "kedged: %s\n", e.text);
		return 2;
	}
	if (only_check) {
		(void)printf("%s is valid\n", path);
		return 0;
	}
	log_setup(agent.config.level, getenv("JOURNAL_STREAM") != NULL);
	if (net_pki_is_witness(agent.config.cert))
		return witness_run(&agent);
	resident_lock_code();
	memory_limit_arenas();
	(void)setenv("UV_THREADPOOL_SIZE", WORKERS,
		     0); /* before the first: long work must not keep short work waiting */
	CHECK(uv_loop_init(&agent.loop) == 0 && uv_loop_configure(&agent.loop, UV_METRICS_IDLE_TIME) == 0);
	if (start(&agent, &e) < 0) {
		log_error("%s", e.text);
		if (reserve_helps_start(&agent, &e))
			agent_again(&agent);
		return 1;
	}
	(void)uv_run(&agent.loop, UV_RUN_DEFAULT);
	if (!service_free(&agent)) {
		(void)store_close(agent.store);
		_exit(0);
	}
	release(&agent);
	if (agent.is_libvirt_busy)
		_exit(0); /* the libraries' destructors would free what that thread uses */
	return 0;
}

/* For a service manager, which starts the engine itself. A mistake in the file stops the next start of kedged, but does
 * not take the disks of guests away that run. */
static int become_engine(const char *path)
{
	const char *options[CONFIG_ENGINE_OPTIONS_MAX + 1] = {NULL};
	struct config config = {0};
	struct err e = {0};
	int rc = 0;

	log_setup(LOG_LEVEL_INFO, getenv("JOURNAL_STREAM") != NULL);
	if (config_load(path, &config, &e) < 0) {
		log_error("%s; starting the volume engine with default settings", e.text);
		rc = config_folder(path, config.dir, &e);
	}
	for (size_t i = 0; i < config.n_engine_options; i++)
		options[i] = config.engine_options[i];
	if (rc == 0)
		rc = spawn_instead("kedge-vol", config.dir, options, &e);
	log_error("%s", e.text);
	return 1;
}

/* Without agent and guard a guest that was frozen stays so, while its VM runs elsewhere. */
static int end_guests(const char *path)
{
	char dir[PATH_BYTES_MAX];
	struct err e = {0};
	size_t n;

	if (config_folder(path, dir, &e) < 0) {
		(void)fprintf(stderr, "kedged: %s\n", e.text);
		return 2;
	}
	n = strays_end(dir);
	if (n > 0)
		(void)printf("Killed %zu %s that had not shut down.\n", n, n == 1 ? "guest" : "guests");
	return 0;
}

int main(int argc, char **argv)
{
	const char *path = NULL;
	enum what what = parse(argc, argv, &path);

	switch (what) {
	case WHAT_RUN:
	case WHAT_CHECK:
		return run(argv, path, what == WHAT_CHECK);
	case WHAT_VOLUMES:
		return become_engine(path);
	case WHAT_END:
		return end_guests(path);
	case WHAT_VERSION:
		(void)printf("kedged %s\n", version_own());
		return 0;
	default:
		return usage(what == WHAT_HELP ? 0 : 2);
	}
}
