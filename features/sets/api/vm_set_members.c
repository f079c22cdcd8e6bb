/* SPDX-License-Identifier: Apache-2.0
 * The members of a VM set and their disks. A set owns a volume only from the deletion of its member until it is erased.
 */
#include "agent/api/objects/effects.h"
#include "features/load_balancers/api/services.h"
#include "features/sets/api/vm_sets.h"
#include "features/sets/kinds/vm_set.h"
#include "store/vms/condition.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CRASH_RECENT (120 * USEC_PER_SEC) /* twice the longest pause before a restart */
#define ARRIVAL_MAX  (10 * USEC_PER_SEC)  /* from a migration to the report of the first check */
#define DISKS_MAX    ((size_t)GROUP_VMS_MAX * VM_DISKS_MAX)

void member_add_status(struct change *c, const struct resource_key *set, const char *vm,
		       const struct member_status *status)
{
	struct buf packed = {0};

	member_status_pack(status, &packed);
	change_add(c, &command_resource_own_type,
		   &(struct command_resource_own){resource_key("vm", vm), *set, {packed.data, packed.len}});
	buf_free(&packed);
}

static bool is_restarting(const struct store_vm *vm)
{
	return vm->spec.run && vm->fails > 0 && clock_cluster() < vm->since + CRASH_RECENT;
}

/* A balancer that is moving says nothing against a member, but a new one waits for its verdict. */
static enum set_condition judge_backend(struct api *api, struct member_vm *m)
{
	struct backend_verdict verdict = backend_verdict(api, m->vm->spec.name);

	if (!verdict.is_down && !(verdict.is_unknown && m->status.phase == SET_NEW))
		return SET_PASSING;
	text_fit(m->reason, sizeof m->reason, "a load balancer's check has not passed");
	return verdict.is_down ? SET_FAILING : SET_EXCUSED;
}

/* Nobody checks a guest from the switch of a live migration until its new node has done so. */
static bool is_switching(const struct store_vm *vm, uint64_t result)
{
	const struct store_migration *m = &vm->migration;

	if (m->state == MIGRATION_COPYING)
		return result == HEALTH_SKIPPED;
	return m->id == vm->gen && result != HEALTH_CRASHED &&
	       (m->state == MIGRATION_SWITCHED ||
		(m->state == MIGRATION_DONE && clock_cluster() < m->ended + ARRIVAL_MAX));
}

static enum set_condition judge_guest(struct api *api, struct member_vm *m)
{
	const struct msgpack_object *report = controller_report(api, m->vm->owner, "vm", m->vm->spec.name);
	uint64_t gen = 0, result = HEALTH_SKIPPED;

	if (store_is_isolated(api->store, m->vm->spec.name)) {
		text_fit(m->reason, sizeof m->reason, "isolated");
		return SET_EXCUSED;
	}
	if (unpack_u64(unpack_at(report, 0), &gen) && gen == m->vm->gen)
		(void)unpack_u64(unpack_at(report, 1), &result);
	if (result == HEALTH_PASSED || (m->status.phase == SET_PROVEN && is_switching(m->vm, result)))
		return judge_backend(api, m);
	text_fit(m->reason, sizeof m->reason,
		 result == HEALTH_UNAVAILABLE ? "ha.check cannot run" : "ha.check has not passed");
	if (result == HEALTH_SKIPPED)
		text_fit(m->reason, sizeof m->reason, "waiting for its node's report");
	return result == HEALTH_FAILED || result == HEALTH_CRASHED || m->status.phase == SET_NEW ||
			       (result == HEALTH_SKIPPED && is_restarting(m->vm))
		       ? SET_FAILING
		       : SET_EXCUSED;
}

static void judge(struct api *api, struct member_vm *m)
{
	struct node_peer_status node;
	char state[16];

	node_peer_status(api->node, m->vm->owner, &node);
	node_vm_status(api->node, m->vm, state, m->reason);
	m->is_lost = m->vm->owner && !node.lease;
	m->is_running = strcmp(state, "running") == 0 && m->vm->spec.run && !m->is_lost;
	if (m->is_running)
		m->condition = judge_guest(api, m);
	else /* the pauses of a crash loop are the guest's fault */
		m->condition = is_restarting(m->vm) && !m->is_lost ? SET_FAILING : SET_EXCUSED;
	if (m->condition != SET_PASSING && !m->reason[0])
		text_fit(m->reason, sizeof m->reason, state);
}

size_t vm_set_members(struct api *api, const char *set, struct member_vm ret[GROUP_VMS_MAX])
{
	const struct resource_key key = resource_key(VM_SET_KIND, set);
	char names[GROUP_VMS_MAX][NAME_BYTES_MAX];
	size_t n_names = store_resource_owned(api->store, &key, "vm", names, GROUP_VMS_MAX), n = 0;

	for (size_t i = 0; i < n_names; i++) {
		ret[n] = (struct member_vm){.vm = node_find_vm(api->node, names[i]),
					    .status = member_status_of(api, names[i])};
		if (ret[n].vm)
			judge(api, &ret[n++]);
	}
	return n;
}

/* A clock that is set back must not prolong the wait without a bound. */
bool member_awaits_drain(const struct vm_set_spec *set, const struct member_vm *m)
{
	usec_t now = clock_cluster(), since = m->status.drain_since;

	return since && m->is_running && (now > since ? now - since : since - now) < set->drain_timeout;
}

static const struct param params_drained[] = {
	{"name", PARAM_STRING, "the VM set", .required = true},
	{"member", PARAM_STRING, "the member that is leaving", .required = true},
	{0},
};

static int confirm_drain(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", member[NAME_BYTES_MAX] = "";
	struct store_resource row;
	struct member_status status;
	struct resource_key key;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	(void)unpack_str(unpack_key(params, "member"), member, sizeof member);
	if (!store_resource(api->store, VM_SET_KIND, name, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "vm-set '%s' not found (kedge vm-set ls)", name);
	if (!store_resource(api->store, "vm", member, &row) || strcmp(row.owner.kind, VM_SET_KIND) != 0 ||
	    strcmp(row.owner.name, name) != 0)
		return err_set_in(e, PROTO_E_NOT_FOUND, "member",
				  "vm-set '%s' has no member '%s' (kedge vm-set show %s)", name, member, name);
	status = member_status_of(api, member);
	if (status.phase != SET_DRAINING)
		return err_set_in(e, PROTO_E_CONFLICT, "member",
				  "VM '%s' is not leaving its set; to replace it, run `kedge vm rm %s`", member,
				  member);
	if (!status.drain_since)
		return 0;
	effect_add(c->effects, EFFECT_REMOVE, "vm", member, "is removed from its set");
	status.drain_since = 0;
	key = resource_key(VM_SET_KIND, name);
	member_add_status(c, &key, member, &status);
	controller_add_event(c, &key, "%s is drained", member);
	return 0;
}

const struct method sets_methods[] = {
	{"vm-set.drained", METHOD_DERIVED, VERB_OPERATE, VM_SET_KIND, params_drained, .is_strict = true,
	 .scope = SCOPE_NAMED, .change = confirm_drain, .summary = "Let the set remove a member that is leaving"},
	{0},
};

/* A new VM would attach the volumes that have its name. */
static bool is_taken(struct api *api, const char *set, uint32_t number)
{
	char name[NAME_BYTES_MAX], volume[1][NAME_BYTES_MAX];
	size_t n = (size_t)snprintf(name, sizeof name, "%.*s-%u.", VM_SET_NAME_MAX, set, number);

	if (store_resource_names(api->store, "volume", name, volume, 1) > 0 && strncmp(volume[0], name, n) == 0)
		return true;
	name[n - 1] = '\0';
	return node_find_vm(api->node, name) != NULL;
}

uint32_t member_next_number(struct api *api, const char *set, uint32_t last)
{
	do
		last = last % VM_SET_NUMBER_MAX + 1;
	while (is_taken(api, set, last));
	return last;
}

bool member_disk_is_disposable(struct api *api, const struct vm_set_spec *set, const struct store_volume *disk)
{
	return !set->keep_disks && store_disk_is_from_template(api->store, disk);
}

void member_add_deletion(struct api *api, const struct vm_set_spec *set, const struct store_vm *vm, struct change *c)
{
	size_t n;
	const struct store_volume *disks = node_disks(api->node, vm, &n);

	for (size_t i = 0; i < n; i++)
		if (member_disk_is_disposable(api, set, &disks[i]))
			change_add(c, &command_resource_own_type,
				   &(struct command_resource_own){.key = resource_key("volume", disks[i].name),
								  .owner = resource_key(VM_SET_KIND, set->name)});
	vm_ops.remove(vm->spec.name, c);
}

static void disown(const char *kind, const char *name, struct change *c)
{
	change_add(c, &command_resource_own_type, &(struct command_resource_own){.key = resource_key(kind, name)});
}

bool vm_set_erase_disk(struct api *api, const struct vm_set_spec *set, struct change *c, struct resource_key *ret)
{
	const struct resource_key key = resource_key(VM_SET_KIND, set->name);
	char names[DISKS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_owned(api->store, &key, "volume", names, DISKS_MAX);
	struct store_volume v;

	for (size_t i = 0; i < n && store_volume(api->store, names[i], &v); i++) {
		const struct store_vm *user = node_find_vm(api->node, v.vm);

		if (user && user->deleting && member_status_of(api, v.vm).phase == SET_DRAINING)
			continue;
		disown("volume", v.name, c);
		if (!user && !v.deleting && !set->keep_disks && !store_is_protected(api->store, "volume", v.name)) {
			*ret = resource_key("volume", v.name);
			volume_ops.remove(v.name, c);
		}
		return true;
	}
	return false;
}

void vm_set_release(struct api *api, const char *name, struct change *c)
{
	const struct resource_key key = resource_key(VM_SET_KIND, name);
	char names[DISKS_MAX][NAME_BYTES_MAX];

	for (size_t i = 0, n = store_resource_owned(api->store, &key, "volume", names, DISKS_MAX); i < n; i++)
		disown("volume", names[i], c);
	for (size_t i = 0, n = store_resource_owned(api->store, &key, "vm", names, DISKS_MAX); i < n; i++) {
		disown("vm", names[i], c);
		vm_ops.remove(names[i], c);
	}
}
