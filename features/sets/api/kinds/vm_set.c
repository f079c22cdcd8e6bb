/* SPDX-License-Identifier: Apache-2.0
 * Server operations and alerts for VM sets. */
#include "agent/api/vms/holds.h"
#include "agent/api/alerts/troubles.h"
#include "agent/api/objects/readiness.h"
#include "features/sets/api/feature.h"
#include "features/sets/api/vm_sets.h"
#include "features/sets/kinds/vm_set.h"
#include "agent/api/requests/scope.h"
#include "proto/resource/variables.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

static const char *state_of(const struct member_vm *m)
{
	if (m->vm->deleting)
		return "deleting";
	if (m->status.phase == SET_PROVEN)
		return m->condition == SET_PASSING ? "ready" : "unready";
	return m->status.phase == SET_NEW ? "starting" : m->status.phase == SET_HALTED ? "failed" : "draining";
}

struct member_row {
	const char *name, *state, *reason;
	struct store_node node;
	bool is_updated, awaits_drain;
};

#define S struct member_row
static const struct result_key member_keys[] = {
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "MEMBER")},
	{"state", RESULT_STRING, FROM(state), .values = "starting|ready|unready|failed|draining|deleting|unknown",
	 COLUMN(2, "STATE")},
	{"node", RESULT_STRING | OR_NULL, FROM(node.name), COLUMN(3, "NODE")},
	{"updated", RESULT_BOOLEAN, FROM(is_updated), COLUMN(4, "TEMPLATE", COLUMN_OWN)},
	{"reason", RESULT_STRING | OR_NULL, FROM(reason), COLUMN(5, "REASON")},
	{"awaits_drain", RESULT_BOOLEAN | OR_ABSENT, FROM(awaits_drain), .help = "it leaves after `vm-set.drained`"},
	{0},
};
#undef S
static const struct result member_result = {"VmSetMember", member_keys};

struct set_row {
	struct api *api;
	struct vm_set_spec spec;
	struct vm_set_status status;
	struct vm_set_private private;
	struct member_vm members[GROUP_VMS_MAX];
	size_t n_members;
	const char *state, *error, *limit;
	struct err wait;
	usec_t next_period;
	int64_t forecast_percent; /* negative: unknown */
};

static void put_members(const void *row, struct result_out *out)
{
	const struct set_row *set = row;

	for (const struct member_vm *m = set->members; m < set->members + set->n_members; m++) {
		struct member_row member = {.name = m->vm->spec.name,
					    .state = controller_is_informed(set->api) ? state_of(m) : "unknown",
					    .reason = m->reason,
					    .is_updated = m->status.version == set->private.version,
					    .awaits_drain = member_awaits_drain(&set->spec, m)};

		if (member.awaits_drain)
			member.reason = "waiting until its guest is drained (kedge vm-set drained)";
		if (!store_node(set->api->store, m->vm->owner, &member.node))
			member.node.name[0] = '\0';
		result_put_row(out, &member);
	}
}

#define S struct set_row
static const struct result_key status_keys[] = {
	{"state", RESULT_STRING, FROM(state),
	 .values = "pending|ready|scaling|updating|degraded|limited|halted|paused|refused|standby|unknown"},
	{"desired", RESULT_INTEGER, FROM(status.desired)},
	{"ready", RESULT_INTEGER, FROM(status.ready)},
	{"updated", RESULT_INTEGER, FROM(status.updated)},
	{"scaled", RESULT_STRING | OR_NULL, FROM(status.scaled), .help = "the last scaling, and its reason"},
	{"error", RESULT_STRING | OR_NULL, FROM(error)},
	{"limit", RESULT_STRING | OR_NULL, FROM(limit), .help = "why it cannot grow"},
	{"delay", RESULT_STRING, FROM(wait.text), KNOWN(wait.code), .help = "what the removal of a member waits for"},
	{"next_period", RESULT_TIME | OR_NULL, FROM(next_period)},
	{"kernel_digest", RESULT_STRING | OR_NULL, FROM(private.kernel)},
	{"initrd_digest", RESULT_STRING | OR_NULL, FROM(private.initrd)},
	{"forecast_percent", RESULT_INTEGER | OR_UNKNOWN, FROM(forecast_percent),
	 .help = "the load, in percent of one member"},
	{"members", RESULT_OBJECT | AS_LIST, .put = put_members, .of = &member_result},
	{0},
};
#undef S
static const struct result status_result = {"VmSetStatus", status_keys};

/* Its stored error is then the cause, and no failure. */
static bool is_limited(const struct vm_set_status *s)
{
	return strcmp(s->state, "limited") == 0;
}

/* What the removal of a member waits for; empty: nothing. */
static struct err find_wait(struct api *api, const char *name, const struct vm_set_status *s)
{
	const struct resource_key key = resource_key(VM_SET_KIND, name);
	char members[GROUP_VMS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_owned(api->store, &key, "vm", members, GROUP_VMS_MAX);
	struct err why = {0};

	for (size_t i = 0; i < n && !why.code && (s->ready > s->desired || strcmp(s->state, "updating") == 0); i++)
		(void)holds_ask(api, ACTOR_SET, node_find_vm(api->node, members[i]), "", &why);
	return why;
}

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	struct set_row *set = xcalloc(1, sizeof *set);
	struct store_resource row;
	double forecast;
	usec_t next;

	if (!kind_load(api, &vm_set_ops, name, &set->spec))
		memset(&set->spec, 0, sizeof set->spec);
	(void)store_resource(api->store, VM_SET_KIND, name, &row);
	store_status_load(api->store, VM_SET_KIND, name, &vm_set_status_type, &set->status);
	vm_set_load_private(api, name, &set->private);
	set->api = api;
	set->state = set->status.revision == row.revision ? set->status.state : "pending";
	if (!node_leads(api->node)) { /* only the leader notices that a member has failed */
		set->state = "unknown";
		set->status.ready = 0;
	}
	*(is_limited(&set->status) ? &set->limit : &set->error) = set->status.error;
	set->wait = find_wait(api, name, &set->status);
	next = vm_set_next_period(&set->spec.scale, clock_cluster());
	set->next_period = next == USEC_INFINITY ? 0 : next;
	set->n_members = vm_set_members(api, name, set->members);
	forecast = vm_set_forecast(api, name, set->members, set->n_members);
	set->forecast_percent = isnan(forecast) ? -1 : (int64_t)(100 * forecast);
	result_pack(p, &status_result, set);
	buf_free(&set->private.user_data);
	free(set);
}

static size_t list_members(struct api *api, const char *name, char ret[GROUP_VMS_MAX][NAME_BYTES_MAX])
{
	const struct resource_key key = resource_key(VM_SET_KIND, name);

	return store_resource_owned(api->store, &key, "vm", ret, GROUP_VMS_MAX);
}

/* The stored state lags behind the members, most of all during a failover. */
static void judge(struct api *api, const char *name, struct readiness *r)
{
	char members[GROUP_VMS_MAX][NAME_BYTES_MAX];
	size_t n = list_members(api, name, members);
	struct vm_set_status s;

	store_status_load(api->store, VM_SET_KIND, name, &vm_set_status_type, &s);
	if (strcmp(s.state, "standby") == 0)
		return;
	if (s.revision != r->revision)
		readiness_wait(r, NEEDS_NOTHING, "pending");
	else if (strcmp(s.state, "paused") == 0)
		readiness_wait(r, NEEDS_RESUME, "paused");
	else if (s.error[0] && !is_limited(&s))
		readiness_fail(r, NEEDS_REPAIR, "%s", s.error);
	else if (strcmp(s.state, "halted") == 0)
		readiness_fail(r, NEEDS_REPAIR, "a new member failed, and the update is halted (kedge vm-set show %s)",
			       name);
	else if (is_limited(&s) ? n < s.ready : strcmp(s.state, "ready") != 0 || n < s.desired)
		readiness_wait(r, NEEDS_NOTHING, "%s: %u desired, %u ready, %u updated", s.state, (unsigned)s.desired,
			       (unsigned)s.ready, (unsigned)s.updated);
	else
		for (size_t i = 0; i < n; i++)
			if (member_status_of(api, members[i]).phase != SET_DRAINING)
				readiness_include(r, api, &vm_ops, members[i]);
}

static void add_effects(struct api *api, const char *name, struct buf *effects)
{
	char members[GROUP_VMS_MAX][NAME_BYTES_MAX];

	for (size_t i = 0, n = list_members(api, name, members); i < n; i++)
		vm_ops.deletion_effects(api, members[i], effects);
}

static int check_delete(struct api *api, const struct resource_key *key, struct err *e)
{
	char members[GROUP_VMS_MAX][NAME_BYTES_MAX];

	for (size_t i = 0, n = list_members(api, key->name, members); i < n; i++)
		if (store_check_unprotected(api->store, "vm", members[i], e) < 0)
			return PROTO_E_CONFLICT;
	return 0;
}

void vm_sets_find_alerts(struct trouble_list *l)
{
	char names[VM_SETS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(l->api->store, VM_SET_KIND, "", names, VM_SETS_MAX);
	struct vm_set_status s;

	for (size_t i = 0; i < n; i++) {
		store_status_load(l->api->store, VM_SET_KIND, names[i], &vm_set_status_type, &s);
		if (strcmp(s.state, "standby") == 0) /* its recovery plan has the alert */
			continue;
		if (is_limited(&s) && vm_set_stays_limited(l->api, names[i]))
			(void)trouble_add(l, &sets_alerts[ALERT_VM_SET_LIMITED], names[i], "vm-set %s cannot grow: %s",
					  names[i], s.error);
		else if (s.error[0] && !is_limited(&s))
			(void)trouble_add(l, &sets_alerts[ALERT_VM_SET_REFUSED], names[i], "vm-set %s: %s", names[i],
					  s.error);
		else if (strcmp(s.state, "halted") == 0)
			(void)trouble_add(l, &sets_alerts[ALERT_VM_SET_HALTED], names[i],
					  "vm-set %s: a new member failed, and the update is halted", names[i]);
		else if (strcmp(s.state, "degraded") == 0 && s.ready < s.desired)
			(void)trouble_add(l, &sets_alerts[ALERT_VM_SET_DEGRADED], names[i],
					  "vm-set %s: %u of %u members are ready", names[i], (unsigned)s.ready,
					  (unsigned)s.desired);
	}
}

static void redact(struct api *api, void *spec)
{
	struct vm_set_spec *set = spec;

	if (!scope_shows_variables(api, api->caller, VM_SET_KIND, set->name))
		variables_hide(&set->template.container);
}

const struct kind_ops vm_set_ops = {
	.kind = &vm_set_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.limit = VM_SETS_MAX,
	.keeps_status = true,
	.is_planned_last = true,
	.validate = vm_set_validate,
	.references = vm_set_pack_references,
	.release = vm_set_release,
	.status = pack_status,
	.status_result = &status_result,
	.readiness = judge,
	.redact = redact,
	.check_delete = check_delete,
	.deletion_effects = add_effects,
};
