/* SPDX-License-Identifier: Apache-2.0
 * Server operations and alerts for VM sets. */
#include "agent/api/vms/holds.h"
#include "agent/api/alerts/troubles.h"
#include "agent/api/objects/readiness.h"
#include "features/sets/api/feature.h"
#include "features/sets/api/vm_sets.h"
#include "features/sets/kinds/vm_set.h"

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

static void pack_members(struct api *api, const struct vm_set_spec *set, const char *name, struct pack *p)
{
	struct member_vm members[GROUP_VMS_MAX];
	size_t n = vm_set_members(api, name, members);
	double forecast = vm_set_forecast(api, name, members, n);
	struct vm_set_private private;
	struct store_node node;

	vm_set_load_private(api, name, &private);
	pack_kv_str(p, "kernel_digest", private.kernel[0] ? private.kernel : NULL);
	pack_kv_str(p, "initrd_digest", private.initrd[0] ? private.initrd : NULL);
	pack_key(p, "forecast_percent");
	if (isnan(forecast))
		pack_nil(p);
	else
		pack_u64(p, (uint64_t)(100 * forecast));
	pack_key(p, "members");
	pack_array(p);
	for (const struct member_vm *m = members; m < members + n; m++) {
		pack_map(p);
		pack_kv_str(p, "name", m->vm->spec.name);
		pack_kv_str(p, "state", controller_is_informed(api) ? state_of(m) : "unknown");
		pack_kv_str(p, "node", store_node(api->store, m->vm->owner, &node) ? node.name : NULL);
		pack_kv_bool(p, "updated", m->status.version == private.version);
		if (member_awaits_drain(set, m)) {
			pack_kv_str(p, "reason", "waiting until its guest is drained (kedge vm-set drained)");
			pack_kv_bool(p, "awaits_drain", true);
		} else {
			pack_kv_str(p, "reason", m->reason[0] ? m->reason : NULL);
		}
		pack_end(p);
	}
	pack_end(p);
	buf_free(&private.user_data);
}

static void pack_schedule(const struct vm_set_spec *set, struct pack *p)
{
	usec_t next = vm_set_next_period(&set->scale, clock_cluster());
	char time[32] = "";

	if (next != USEC_INFINITY)
		clock_format(next, time, sizeof time);
	pack_kv_str(p, "next_period", time[0] ? time : NULL);
}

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
	struct vm_set_spec *set = xcalloc(1, sizeof *set);
	struct store_resource row;
	struct vm_set_status s;
	struct err wait;

	if (!kind_load(api, &vm_set_ops, name, set))
		memset(set, 0, sizeof *set);
	(void)store_resource(api->store, VM_SET_KIND, name, &row);
	store_status_load(api->store, VM_SET_KIND, name, &vm_set_status_type, &s);
	wait = find_wait(api, name, &s);
	pack_map(p);
	pack_kv_str(p, "state", s.revision == row.revision ? s.state : "pending");
	pack_kv_u64(p, "desired", s.desired);
	pack_kv_u64(p, "ready", s.ready);
	pack_kv_u64(p, "updated", s.updated);
	pack_kv_str(p, "scaled", s.scaled[0] ? s.scaled : NULL);
	pack_kv_str(p, "error", s.error[0] && !is_limited(&s) ? s.error : NULL);
	pack_kv_str(p, "limit", is_limited(&s) ? s.error : NULL);
	pack_kv_str(p, "delay", wait.code ? wait.text : NULL);
	pack_schedule(set, p);
	pack_members(api, set, name, p);
	pack_end(p);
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
	.readiness = judge,
	.check_delete = check_delete,
	.deletion_effects = add_effects,
};
