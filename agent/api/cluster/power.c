/* SPDX-License-Identifier: Apache-2.0
 * Requests that start and end a site shutdown or a rolling reboot, and what is shown of them. */
#include "agent/api/cluster/power.h"

#include "agent/api/feature.h"
#include "agent/api/vms/migration.h"
#include "agent/api/alerts/troubles.h"
#include "agent/power/power.h"
#include "agent/api/objects/views.h"

#include <stdio.h>
#include <string.h>

#define SHUTDOWN_SEC_USUAL 300

#define CONFIRM   "confirm", PARAM_BOOLEAN, "must be true", .required = true
#define FORCE     "force", PARAM_BOOLEAN, .help = "proceed although VMs, exports or the quorum are interrupted"
#define EACH_NODE "deadline_sec", PARAM_INTEGER, .help = "the time for each node to be drained, back and in sync (3600)"

const struct param params_site_shutdown[] = {
	{CONFIRM},
	{"power_failure", PARAM_BOOLEAN, .help = "record the time as unplanned downtime"},
	{"keep_on", PARAM_BOOLEAN, .help = "stop the VMs, but do not power off the nodes"},
	{"deadline_sec", PARAM_INTEGER, .help = "the time after which the remaining VMs are forced off (300)"},
	{0},
};

const struct param params_site_reboot[] = {
	{CONFIRM},
	{FORCE},
	{EACH_NODE},
	{0},
};

const struct param params_node_reboot[] = {
	{"name", PARAM_STRING, "the node's name", .required = true},
	{FORCE},
	{EACH_NODE},
	{0},
};

const struct param params_node_shutdown[] = {
	{"name", PARAM_STRING, "the node's name", .required = true},
	{FORCE},
	{"deadline_sec", PARAM_INTEGER, .help = "the time for the node to be drained and off (3600)"},
	{0},
};

static bool can_migrate_cb(void *ctx, const struct store_vm *vm, char ret_reason[ANSWER_BYTES_MAX])
{
	return migration_can_evacuate(ctx, vm, ret_reason);
}

static bool would_stay_locked_cb(void *ctx, node_id_t node)
{
	const struct api *api = ctx;
	struct store_node row;

	return store_node(api->store, node, &row) && features_lock_of(api->store, &row).cannot_unlock;
}

struct power *site_open_power(struct api *api)
{
	const struct power_config config = {.self = api->self,
					    .store = api->store,
					    .consensus = api->consensus,
					    .node = api->node,
					    .can_migrate = can_migrate_cb,
					    .would_stay_locked = would_stay_locked_cb,
					    .ctx = api};

	return power_new(&config);
}

/* ---- shown ---- */

/* The row of every result of this file. */
struct power_row {
	struct api *api;
	uint64_t id, nodes;
	const struct store_power *record;
	const struct power_problems *problems;
	const char *operation, *state, *node, *text;
	bool is_active, is_cancelled;
};

static void put_nodes(const void *row, struct result_out *out)
{
	const struct power_row *r = row;
	struct store_node room;

	for (node_id_t i = 1; i <= NODES_MAX; i++)
		if (r->nodes & power_node_bit(i))
			result_put_text(out, view_node_name(r->api, i, &room));
}

static void put_id(const void *row, struct result_out *out)
{
	const struct power_row *r = row;
	char text[24];

	(void)snprintf(text, sizeof text, "%016llx", (unsigned long long)r->id);
	result_put_text(out, text);
}

static void put_warnings(const void *row, struct result_out *out)
{
	const struct power_row *r = row;

	for (size_t i = 0; i < r->problems->n && i < POWER_PROBLEMS_MAX; i++)
		result_put_text(out, r->problems->texts[i]);
	if (r->problems->n > POWER_PROBLEMS_MAX)
		result_put_text(out, "there are more problems than these");
}

#define S struct power_row
static const struct result_key operation_keys[] = {
	{"id", RESULT_STRING, .put = put_id},
	{"operation", RESULT_STRING, FROM(operation), .values = "shutdown|reboot"},
	{"active", RESULT_BOOLEAN, FROM(is_active)},
	{"state", RESULT_STRING, FROM(state),
	 .values = "stopping|stopped|powering-off|checking|draining|installing|rebooting|syncing|confirming|done|"
		   "failed|cancelled"},
	{"node", RESULT_STRING | OR_NULL, FROM(node)},
	{"pending", RESULT_STRING | AS_LIST, .put = put_nodes, .help = "nodes"},
	{"is_update", RESULT_BOOLEAN, VIA(record, is_update)},
	{"stays_off", RESULT_BOOLEAN, VIA(record, stays_off)},
	{"keep_on", RESULT_BOOLEAN, VIA(record, keep_on)},
	{"text", RESULT_STRING, FROM(text)},
	{"since", RESULT_TIME, VIA(record, began)},
	{"deadline", RESULT_TIME, VIA(record, due)},
	{0},
};
#undef S
static const struct result operation_result = {"PowerOperation", operation_keys};

static const struct result_key site_shutdown_keys[] = {
	{"id", RESULT_STRING, .put = put_id},
	{"manual", RESULT_STRING | AS_LIST, .put = put_nodes, .help = "nodes that cannot power themselves off"},
	{0},
};
const struct result site_shutdown_result = {"SiteShutdown", site_shutdown_keys};

static const struct result_key reboot_keys[] = {
	{"id", RESULT_STRING, .put = put_id},
	{"warnings", RESULT_STRING | AS_LIST, .put = put_warnings, .help = "what `force` has overridden"},
	{0},
};
const struct result reboot_result = {"RebootStarted", reboot_keys};

#define S struct power_row
static const struct result_key power_cancelled_keys[] = {
	{"cancelled", RESULT_BOOLEAN, FROM(is_cancelled), .help = "false if there was no such operation"},
	{0},
};
#undef S
const struct result power_cancelled_result = {"PowerCancelled", power_cancelled_keys};

struct description {
	const struct store_power *record;
	char *text;
};

static void describe_cb(void *core, void *arg)
{
	const struct description *d = arg;

	power_describe(((struct api *)core)->power, d->record, d->text);
}

static void put_operation(const void *row, struct result_out *out)
{
	static const char *const states[POWER_STATES] = {
		[POWER_DONE] = "done",         [POWER_FAILED] = "failed",         [POWER_CANCELLED] = "cancelled",
		[POWER_STOPPING] = "stopping", [POWER_STOPPED] = "stopped",       [POWER_OFF] = "powering-off",
		[POWER_CHECKING] = "checking", [POWER_DRAINING] = "draining",     [POWER_REBOOTING] = "rebooting",
		[POWER_SYNCING] = "syncing",   [POWER_INSTALLING] = "installing", [POWER_CONFIRMING] = "confirming"};
	struct api *api = (struct api *)row;
	char text[EVENT_BYTES_MAX];
	struct store_power r;
	struct store_node room;

	store_power(api->store, &r);
	if (r.state == POWER_NONE)
		return;
	api_call_core(api, describe_cb, &(struct description){&r, text});
	result_put_row(out, &(struct power_row){
				    .api = api,
				    .id = r.id,
				    .nodes = r.pending,
				    .record = &r,
				    .operation = r.is_reboot ? "reboot" : "shutdown",
				    .state = states[r.stays_off && r.state == POWER_REBOOTING ? POWER_OFF : r.state],
				    .node = view_node_name(api, r.node, &room),
				    .text = text,
				    .is_active = store_power_is_active(&r)});
}

static const struct result_key site_power_keys[] = {
	{"power", RESULT_OBJECT | OR_NULL, .put = put_operation, .of = &operation_result,
	 .help = "the current or last shutdown, reboot or update"},
	{0},
};
const struct result site_power_result = {"SitePower", site_power_keys};

int method_site_show(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &site_power_result, api);
	return 0;
}

void site_find_alerts(struct trouble_list *l)
{
	struct store_power r;

	store_power(l->api->store, &r);
	if (store_power_holds_vms(&r))
		(void)trouble_add(l, &core_alerts[ALERT_SITE_SHUTDOWN], "", "a site shutdown keeps all VMs stopped");
	else if (r.state == POWER_FAILED && !r.is_update)
		trouble_add(l, &core_alerts[ALERT_REBOOT_FAILED], "", "%s", r.outcome)->at_once = true;
}

/* ---- changes ---- */

static bool get_flag(const struct msgpack_object *params, const char *key)
{
	bool value = false;

	(void)unpack_bool(unpack_key(params, key), &value);
	return value;
}

static int get_duration(const struct msgpack_object *params, uint64_t seconds, usec_t *ret, struct err *e)
{
	(void)unpack_u64(unpack_key(params, "deadline_sec"), &seconds);
	if (seconds < 1 || seconds > POWER_DEADLINE_SEC_MAX)
		return err_set(e, PROTO_E_INVALID, "the deadline must be from 1 s to 7 days");
	*ret = seconds * USEC_PER_SEC;
	return 0;
}

/* Never 0. */
static uint64_t request_id(const struct msgpack_object *params)
{
	uint64_t session = 0, num = 0;

	(void)method_session(params, &session, &num);
	return (session + (num << 1)) | 1;
}

static void add_change(const struct power_change *next, struct change *c)
{
	power_encode(next, &c->bodies);
	c->n_bodies++;
}

static void set_event(struct api *api, const char *what, struct power_change *next)
{
	(void)snprintf(next->command.event, sizeof next->command.event, "%.100s requested by %.63s", what,
		       api->caller->name);
}

int method_site_shutdown(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	bool keep_on = get_flag(params, "keep_on");
	struct power_change next = {0};
	usec_t duration = 0;
	int rc = get_duration(params, SHUTDOWN_SEC_USUAL, &duration, e);

	if (rc < 0)
		return rc;
	if (!get_flag(params, "confirm"))
		return err_set(e, PROTO_E_INVALID, "site.shutdown: confirm must be true");
	store_power(api->store, &next.record);
	if (next.record.id != request_id(params)) {
		power_shutdown_begin(api->power, duration, keep_on, &next);
		next.record.lacks_mains |= get_flag(params, "power_failure");
		if (next.record.id == 0)
			next.record.id = request_id(params);
		set_event(api, keep_on ? "site shutdown without power-off" : "site shutdown", &next);
		add_change(&next, c);
	}
	result_encode(&site_shutdown_result,
		      &(struct power_row){.api = api,
					  .id = next.record.id,
					  .nodes = next.record.keep_on ? 0 : power_manual_nodes(api->power)},
		      &c->result);
	return 0;
}

static void pack_cancelled(bool cancelled, struct change *c)
{
	result_encode(&power_cancelled_result, &(struct power_row){.is_cancelled = cancelled}, &c->result);
}

int method_site_resume(struct api *api, const struct msgpack_object *, struct change *c, struct err *)
{
	struct power_change next = {0};

	store_power(api->store, &next.record);
	pack_cancelled(store_power_holds_vms(&next.record), c);
	if (!store_power_holds_vms(&next.record))
		return 0;
	power_end(&next, POWER_CANCELLED, "site shutdown ended by %s: the VMs start again%s", api->caller->name,
		  next.record.state == POWER_OFF ? "; power on the nodes that are off" : "");
	add_change(&next, c);
	return 0;
}

int method_cancel_reboot(struct api *api, const struct msgpack_object *, struct change *c, struct err *)
{
	struct power_change next = {0};
	bool applies;

	store_power(api->store, &next.record);
	applies = next.record.is_reboot && (store_power_is_active(&next.record) || next.record.state == POWER_FAILED);
	pack_cancelled(applies, c);
	if (!applies)
		return 0;
	power_end(&next, POWER_CANCELLED, "%s cancelled by %s", next.record.stays_off ? "shutdown" : "reboot",
		  api->caller->name);
	add_change(&next, c);
	return 0;
}

/* As many as fit. */
static int refuse_reboot(const struct power_problems *problems, struct err *e)
{
	struct buf text = {0};
	size_t shown = 0;
	int rc;

	while (shown < problems->n && shown < POWER_PROBLEMS_MAX &&
	       text.len + strlen(problems->texts[shown]) < 2 * REASON_BYTES_MAX) {
		buf_printf(&text, "%s%s", shown ? "; " : "", problems->texts[shown]);
		shown++;
	}
	if (shown < problems->n)
		buf_printf(&text, "; and %zu more", problems->n - shown);
	buf_append(&text, "", 1);
	rc = err_set(e, PROTO_E_CONFLICT, "nothing was %s: %s", problems->stays_off ? "shut down" : "rebooted",
		     (const char *)text.data);
	buf_free(&text);
	return problems->is_fatal ? rc : err_needs_consent(e, rc, "force", ". Resolve this first, or use --force");
}

static void pack_reboot(uint64_t id, const struct power_problems *problems, struct change *c)
{
	result_encode(&reboot_result, &(struct power_row){.id = id, .problems = problems}, &c->result);
}

static int reboot(struct api *api, const struct msgpack_object *params, uint64_t nodes, bool stays_off,
		  const char *what, struct change *c, struct err *e)
{
	bool force = get_flag(params, "force");
	struct power_problems problems = {.stays_off = stays_off};
	struct power_change next = {0};
	usec_t duration = 0;
	int rc = get_duration(params, POWER_REBOOT_SEC_USUAL, &duration, e);

	if (rc < 0)
		return rc;
	store_power(api->store, &next.record);
	if (next.record.id == request_id(params)) {
		pack_reboot(next.record.id, &problems, c);
		return 0;
	}
	if (store_power_is_active(&next.record) && next.record.is_reboot)
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "a reboot is in progress"), "site.cancel_reboot",
				   NULL, "; see kedge site power-status, or cancel it with kedge node reboot --cancel");
	if (store_power_is_active(&next.record))
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "the site is shut down"), "site.resume", NULL,
				   "; run kedge site resume first");
	power_reboot_check(api->power, nodes, &problems);
	if (problems.is_fatal || (problems.n > 0 && !force))
		return refuse_reboot(&problems, e);
	power_reboot_begin(api->power, nodes, duration, force, &next);
	next.record.id = request_id(params);
	next.record.stays_off = stays_off;
	set_event(api, what, &next);
	add_change(&next, c);
	pack_reboot(next.record.id, &problems, c);
	return 0;
}

int method_site_reboot(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct store_node rows[NODES_MAX];
	size_t n = store_nodes(api->store, rows, NODES_MAX);
	uint64_t nodes = 0;

	if (!get_flag(params, "confirm"))
		return err_set(e, PROTO_E_INVALID, "site.reboot: confirm must be true");
	for (size_t i = 0; i < n; i++)
		if (strcmp(rows[i].role, "witness") != 0 && !store_node_is_off(&rows[i]))
			nodes |= power_node_bit(rows[i].node);
	return reboot(api, params, nodes, false, "reboot of all nodes", c, e);
}

static int take_down(struct api *api, const struct msgpack_object *params, bool stays_off, struct change *c,
		     struct err *e)
{
	char name[NAME_BYTES_MAX] = "", what[NAME_BYTES_MAX + 16];
	node_id_t node;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	node = method_find_node(api, name);
	if (node == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", name);
	(void)snprintf(what, sizeof what, "%s of %s", stays_off ? "shutdown" : "reboot", name);
	return reboot(api, params, power_node_bit(node), stays_off, what, c, e);
}

int method_node_reboot(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return take_down(api, params, false, c, e);
}

int method_node_shutdown(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return take_down(api, params, true, c, e);
}
