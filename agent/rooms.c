/* SPDX-License-Identifier: Apache-2.0
 * What the parts of this node are given, and what they ask of each other: none of them knows another but by this. */
#include "agent/agent.h"

#include "agent/api/vms/site_zone.h"
#include "agent/node/interruptions.h"
#include "agent/power/power.h"
#include "agent/vm_start.h"
#include "net/records.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VOTERS 3

_Static_assert(CONFIG_ENGINE_OPTIONS_MAX <= SPAWN_OPTIONS_MAX, "all of them can be passed on");

static usec_t now_cb(void *ctx)
{
	(void)ctx;
	return clock_steady();
}

static usec_t page_now_cb(void *ctx)
{
	(void)ctx;
	return clock_boottime();
}

/* What is left is given so much shorter that a slow clock is not late. Read first, it is rather too early. */
static usec_t page_time_cb(void *ctx, usec_t deadline)
{
	usec_t page = clock_boottime(), now = clock_steady();

	(void)ctx;
	return deadline > now ? page + (deadline - now) * (1000 - CLOCK_SLEW_PERMILLE) / 1000 : page;
}

static usec_t wall_cb(void *ctx)
{
	(void)ctx;
	return clock_cluster();
}

/* ---- effects of the node's decisions ---- */

static void send_cb(void *ctx, node_id_t to, const void *p, size_t n)
{
	struct agent *agent = ctx;
	int rc = to == agent->config.id ? volumes_frame(agent->volumes, p, n) : net_peer_send(agent->net, to, p, n);

	(void)rc; /* may be lost: whoever needs an answer asks again */
}

static bool is_up_cb(void *ctx, node_id_t node)
{
	return net_peer_is_up(((struct agent *)ctx)->net, node);
}

static void guard_watch_cb(void *ctx, size_t slot)
{
	guests_watch(((struct agent *)ctx)->guests, slot);
}

static void guard_drop_cb(void *ctx, size_t slot)
{
	guard_link_drop(((struct agent *)ctx)->guard, slot);
}

static void guard_kick_cb(void *ctx)
{
	guard_link_kick(((struct agent *)ctx)->guard);
}

static void freeze_cb(void *ctx, size_t slot)
{
	guests_freeze(((struct agent *)ctx)->guests, slot);
}

static void platform_cb(void *ctx, const char *vm, struct hypervisor_platform *ret)
{
	const struct agent *agent = ctx;

	platform_of(agent->store, agent->images, vm, ret);
	site_zone_set_clock(agent->store, agent->node, ret);
}

static bool hostdevs_cb(void *ctx, const char *vm, struct hypervisor_hostdevs *ret)
{
	return devices_of(((struct agent *)ctx)->api.devices, vm, ret);
}

static bool vm_may_migrate_cb(void *ctx, const struct store_vm *vm)
{
	const struct api *api = &((struct agent *)ctx)->api;

	return migrations_drain_waits(api->migrations, vm) || power_spares_guests(api->power);
}

static bool defers_plan_cb(void *ctx)
{
	return iteration_defers(ctx);
}

static void cards_cb(void *ctx, const char *vm, struct hypervisor_cards *ret)
{
	const struct agent *agent = ctx;

	cards_on(agent->store, vm, agent->config.name, ret);
}

static uint64_t changes_cb(void *ctx)
{
	return store_changes(((struct agent *)ctx)->store);
}

static void vm_resume_cb(void *ctx, const char *vm, uint64_t gen)
{
	struct agent *agent = ctx;

	guests_resume(agent->guests, vm, gen);
	service_event(agent, &(struct feature_event){.type = EVENT_VM_RESUMES});
}

static void vm_shutdown_cb(void *ctx, const char *vm, uint64_t gen)
{
	guests_shutdown(((struct agent *)ctx)->guests, vm, gen);
}

static void vm_kill_cb(void *ctx, const char *vm, uint64_t gen)
{
	guests_kill(((struct agent *)ctx)->guests, vm, gen);
}

static bool vm_lingers_cb(void *ctx, const char *vm)
{
	return guests_lingers(((struct agent *)ctx)->guests, vm);
}

static bool disks_serve_cb(void *ctx, const struct store_vm *vm)
{
	struct agent *agent = ctx;
	bool is_incoming = vm->owner != agent->config.id;

	return (is_incoming ? volumes_stand_by(agent->volumes, vm) : volumes_serve(agent->volumes, vm)) &&
	       volumes_seals_are_stored(agent->volumes, vm) && images_ready(agent->images, vm) &&
	       images_cdroms_ready(agent->images, vm);
}

static usec_t files_progress_cb(void *ctx, const struct store_vm *vm)
{
	return images_progress(((struct agent *)ctx)->images, vm);
}

static void vm_forget_cb(void *ctx, const char *vm, uint64_t gen)
{
	struct agent *agent = ctx;

	seed_file_remove(agent->guest_dir, vm);
	start_stamp_forget(agent->guest_dir, vm, gen);
	guests_forget(agent->guests, vm, gen);
}

/* ---- what volumes and images ask for ---- */

/* Only a peer link shows a node's level. The replicas of one that cannot follow the log must not rejoin. */
static bool excludes_cb(void *ctx, uint32_t number)
{
	const struct agent *agent = ctx;

	return self_admits(self_of(ctx), number) != NET_WELCOME ||
	       net_peer_level(agent->net, number_node(number)) < store_level_for_peers(agent->store);
}

/* ---- opening ---- */

static int open_node(struct agent *agent, struct err *e)
{
	const struct node_env env = {.ctx = agent,
				     .now = now_cb,
				     .page_now = page_now_cb,
				     .page_time = page_time_cb,
				     .wall = wall_cb,
				     .send = send_cb,
				     .is_up = is_up_cb,
				     .guard_watch = guard_watch_cb,
				     .guard_drop = guard_drop_cb,
				     .guard_kick = guard_kick_cb,
				     .freeze = freeze_cb,
				     .started_save = started_save,
				     .vm_start = vm_start_cb,
				     .vm_describe = vm_describe_cb,
				     .vm_verify = vm_verify_cb,
				     .vm_promote = vm_promote_cb,
				     .vm_rehearse = vm_rehearse_cb,
				     .rehearsal_cancel = rehearsal_cancel_cb,
				     .vm_resume = vm_resume_cb,
				     .vm_shutdown = vm_shutdown_cb,
				     .vm_kill = vm_kill_cb,
				     .vm_forget = vm_forget_cb,
				     .disks_serve = disks_serve_cb,
				     .vm_lingers = vm_lingers_cb,
				     .vm_may_migrate = vm_may_migrate_cb,
				     .defers_plan = defers_plan_cb,
				     .files_progress = files_progress_cb};
	const struct node_config config = {.self = agent->config.id,
					   .timing = agent->config.timing,
					   .store = agent->store,
					   .consensus = agent->consensus,
					   .page = agent->page,
					   .session = random_u64(),
					   .voters_max = VOTERS,
					   .replace_after = agent->config.replace_after};
	const struct guests_config guests = {.loop = &agent->loop,
					     .guest_dir = agent->guest_dir,
					     .dir = agent->config.dir,
					     .uri = agent->config.uri,
					     .accel = agent->config.accel,
					     .reconnect = agent->config.reconnect,
					     .has_quick_start = agent->config.has_quick_start,
					     .uids = {agent->config.first_guest_uid, agent->config.n_guest_uids},
					     .page = agent->page,
					     .guard = agent->guard,
					     .listen = agent->config.listen,
					     .cards = agent->cards,
					     .health = {.node = agent->config.name,
							.store = agent->store,
							.check_of = health_check_of,
							.caller = api_caller(&agent->api)},
					     .platform_of = platform_cb,
					     .hostdevs_of = hostdevs_cb,
					     .ctx = agent,
					     .answer = ctl_answer};
	int rc;

	agent->node = node_new(&config, &env);
	node_set_last_run(agent->node, agent->last_run.earliest, agent->last_run.latest,
			  guard_link_has_spawned(agent->guard));
	rc = guest_files_open(agent->config.dir, agent->guest_dir, e);
	if (rc == 0)
		rc = started_load(agent, e);
	if (rc == 0)
		rc = guests_open(&guests, &agent->guests, e);
	if (rc == 0)
		guests_adopt(agent->guests, agent->node);
	if (rc == 0)
		node_adopt_exports(agent->node);
	return rc;
}

static int open_volumes(struct agent *agent, struct err *e)
{
	struct err missing = {0};
	struct volumes_config config = {.loop = &agent->loop,
					.dir = agent->config.dir,
					.self = agent->config.id,
					.listen = agent->config.listen,
					.ca_cert = agent->config.ca,
					.cert = agent->config.cert,
					.key = agent->config.key,
					.memfd = guard_link_memfd(agent->guard),
					.overcommit = agent->config.overcommit,
					.history = self_history(agent),
					.excludes = excludes_cb,
					.store = agent->store,
					.node = agent->node,
					.net = agent->net,
					.caller = api_caller(&agent->api),
					.ctx = agent};

	if (net_records_load(&missing) < 0)
		log_info("remote imports and exports will be slower: %s", missing.text);
	for (size_t i = 0; i < agent->config.n_engine_options; i++)
		config.options[i] = agent->config.engine_options[i];
	return volumes_open(&config, &agent->volumes, e);
}

static struct marks *open_marks(struct agent *agent)
{
	const struct marks_config config = {.loop = &agent->loop,
					    .dir = agent->config.dir,
					    .self = agent->config.id,
					    .node = agent->node,
					    .engine = volumes_engine(agent->volumes),
					    .guests = agent->guests};

	return marks_open(&config);
}

static struct images *open_images(struct agent *agent)
{
	const struct images_config config = {.loop = &agent->loop,
					     .dir = agent->config.dir,
					     .self = agent->config.id,
					     .name = agent->config.name,
					     .keep_files = agent->config.keep_files,
					     .store = agent->store,
					     .consensus = agent->consensus,
					     .node = agent->node,
					     .net = agent->net,
					     .volumes = agent->volumes,
					     .ctx = agent,
					     .caller = api_caller(&agent->api),
					     .caller_for = ctl_caller_for,
					     .answer = ctl_answer,
					     .vm_waits = vm_waits_cb};

	return images_open(&config);
}

static struct migrations *open_migrations(struct agent *agent)
{
	const struct migrations_config config = {.loop = &agent->loop,
						 .self = agent->config.id,
						 .name = agent->config.name,
						 .listen = agent->config.listen,
						 .ca_cert = agent->config.ca,
						 .cert = agent->config.cert,
						 .key = agent->config.key,
						 .store = agent->store,
						 .node = agent->node,
						 .net = agent->net,
						 .guests = agent->guests,
						 .caller = api_caller(&agent->api)};

	return migrations_open(&config);
}

static struct devices *open_devices(struct agent *agent)
{
	const struct devices_config config = {.loop = &agent->loop,
					      .self = agent->config.id,
					      .store = agent->store,
					      .node = agent->node,
					      .answer = ctl_answer};

	return devices_open(&config);
}

static void addresses_cb(void *ctx, const char *vm, uint64_t gen, char ret[REASON_BYTES_MAX])
{
	struct store_vm row = {.gen = gen};

	text_fit(row.spec.name, sizeof row.spec.name, vm);
	if (gen == 0)
		store_vm_last_addresses(((struct agent *)ctx)->store, vm, ret);
	else
		store_vm_answers(((struct agent *)ctx)->store, &row, ret);
}

static struct cards *open_cards(struct agent *agent)
{
	char root[PATH_BYTES_MAX];
	const struct cards_config config = {.loop = &agent->loop,
					    .root = root,
					    .listen = agent->config.listen,
					    .secret = &pki_ca(agent->pki)->secret,
					    .node = agent->config.name,
					    .addresses = addresses_cb,
					    .of_vm = cards_cb,
					    .changes = changes_cb,
					    .caller = api_caller(&agent->api),
					    .ctx = agent};

	(void)snprintf(root, sizeof root, "%.900s/libvirt", agent->config.dir); /* as guests.c has it */
	return cards_open(&config);
}

/* ---- what requests need ---- */

static void refused_cb(void *ctx, const char *from, const char *what)
{
	port_refused(ctx, from, what);
}

static const char *out_problem_cb(void *ctx)
{
	return out_problem(ctx);
}

static bool hint_cb(void *ctx, node_id_t node, const char *address)
{
	return address_hint(ctx, node, address);
}

static usec_t level_rises_at_cb(void *ctx)
{
	return level_rises_at(ctx);
}

static bool is_founding_cb(void *ctx)
{
	return ((const struct agent *)ctx)->founding != FOUNDING_OVER;
}

static struct api api_of(struct agent *agent)
{
	return (struct api){.loop = &agent->loop,
			    .self = agent->config.id,
			    .name = agent->config.name,
			    .listen = agent->config.listen,
			    .cluster = agent->config.cluster,
			    .timing = node_timing(agent->node),
			    .way_back = agent->config.way_back,
			    .ca_fingerprint = pki_ca(agent->pki)->fingerprint,
			    .ca_cert = &pki_ca(agent->pki)->cert,
			    .ca_key = &pki_ca(agent->pki)->key,
			    .pki = agent->pki,
			    .membership = self_of(agent),
			    .store = agent->store,
			    .consensus = agent->consensus,
			    .node = agent->node,
			    .net = agent->net,
			    .guests = agent->guests,
			    .volumes = agent->volumes,
			    .images = agent->images,
			    .core = &agent->core,
			    .dir = agent->config.dir,
			    .console = agent->console,
			    .cards = agent->cards,
			    .config = &agent->config,
			    .ca = pki_ca(agent->pki),
			    .number = agent->number,
			    .ctx = agent,
			    .refused = refused_cb,
			    .out_problem = out_problem_cb,
			    .hint = hint_cb,
			    .skip_entry = crashes_skip,
			    .level_rises_at = level_rises_at_cb,
			    .is_founding = is_founding_cb};
}

int rooms_open(struct agent *agent, struct err *e)
{
	int rc;

	agent->cards = open_cards(agent);
	rc = open_node(agent, e);
	agent->console = console_open(&agent->loop, agent->config.dir, agent->guest_dir, ctl_answer);
	agent->logs = logs_new(&agent->loop, agent->config.dir, agent->node);
	if (rc == 0)
		logs_set_guest_dir(agent->logs, agent->guest_dir, agent->guests);
	if (rc == 0)
		rc = open_volumes(agent, e);
	if (rc == 0)
		agent->marks = open_marks(agent);
	if (rc == 0)
		agent->images = open_images(agent);
	agent->core = (struct core){.images = agent->images, .volumes = agent->volumes, .marks = agent->marks};
	agent->api = api_of(agent);
	agent->ctl = agent->api.ctl = ctl_new(&agent->api);
	agent->api.devices = open_devices(agent);
	if (rc == 0)
		agent->api.migrations = open_migrations(agent);
	agent->api.power = site_open_power(&agent->api);
	return rc;
}
