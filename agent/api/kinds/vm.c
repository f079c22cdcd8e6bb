/* SPDX-License-Identifier: Apache-2.0
 * Server operations for VMs, which have their own tables and log commands. */
#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/kinds.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/apply/spec.h"
#include "agent/api/objects/views.h"
#include "agent/api/vms/system_disk.h"
#include "store/vms/attachments.h"
#include "agent/api/requests/scope.h"
#include "proto/resource/variables.h"

#include <stdio.h>
#include <string.h>

#define CRASHES  3                   /* in a row */
#define RECOVERY (30 * USEC_PER_SEC) /* of running after them */

static void add_deletion(const char *name, struct change *c)
{
	struct command_vm_delete body = {0};

	(void)snprintf(body.name, sizeof body.name, "%s", name);
	change_add(c, &command_vm_delete_type, &body);
}

static void add_effects(struct api *api, const char *name, struct buf *effects)
{
	const struct store_vm *vm = node_find_vm(api->node, name);
	size_t n = 0;
	const struct store_volume *disks = vm ? node_guest_disks(api->node, vm, &n) : NULL;

	effect_add(effects, EFFECT_REMOVE, "vm", name, "is %sdeleted", vm && vm->owner ? "shut down and " : "");
	for (size_t i = 0; i < n; i++)
		effect_add(effects, EFFECT_DETACH, "volume", disks[i].name, "is detached, and keeps its data");
}

/* An attachment is not the concern of those who wait for the VM. */
static const struct store_volume *find_removed_disk(struct api *api, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *v = node_detaching(api->node, vm, &n);

	for (size_t i = 0; i < n; i++)
		if (!store_attachment(api->store, &v[i], &(struct attachment){0}))
			return &v[i];
	return NULL;
}

/* Its node compares the guest with the definition once a second. */
static void judge_guest(struct api *api, const struct store_vm *vm, struct readiness *r)
{
	const struct peer_wait report = node_report_of(api->node, vm->owner, vm->spec.name);
	const struct store_volume *detaching = find_removed_disk(api, vm);

	if (vm->end_gen >= vm->gen) {
		readiness_wait(r, NEEDS_NOTHING, "restarting");
	} else if (store_is_isolated(api->store, vm->spec.name)) {
		readiness_wait(r, NEEDS_RESUME, "isolated (kedge vm reconnect)");
	} else if (detaching) {
		readiness_wait(r, NEEDS_NOTHING, "waiting for its guest to release the removed disk %s",
			       detaching->name);
	} else if (report.gen != vm->gen || report.compared != r->revision) {
		readiness_wait(r, NEEDS_NOTHING, "waiting for its node's report");
	} else if (report.pending & PENDING_DISK) {
		readiness_wait(r, NEEDS_NOTHING, "waiting for a disk to be copied to its node and plugged in");
	} else if (report.text[0]) {
		readiness_wait(r, NEEDS_RESTART, "waiting for a restart (%s)", report.text);
		r->in_effect = report.started;
	} else if (report.check == HEALTH_CRASHED) {
		readiness_fail(r, NEEDS_NOTHING, "unhealthy by its health check (kedge vm logs)");
		r->in_effect = r->revision;
	} else if (report.check != HEALTH_PASSED) {
		readiness_wait(r, report.check == HEALTH_UNAVAILABLE ? NEEDS_OTHERS : NEEDS_NOTHING, "waiting for %s",
			       report.check == HEALTH_SKIPPED ? "its guest to run" : "ha.check to pass");
		r->in_effect = r->revision;
	}
}

static void judge(struct api *api, const char *name, struct readiness *r)
{
	const struct store_vm *vm = node_find_vm(api->node, name);
	char state[16], reason[REASON_BYTES_MAX];

	if (!vm || vm->deleting) {
		readiness_wait(r, NEEDS_NOTHING, "being deleted");
		return;
	}
	node_vm_status(api->node, vm, state, reason);
	if (system_disk_find_job(api, name))
		readiness_wait(r, NEEDS_NOTHING, "getting its new system disk (kedge job ls)");
	else if (strcmp(state, vm->spec.run ? "running" : "stopped") != 0)
		readiness_wait(r, NEEDS_NOTHING, "%s%s%s", state, reason[0] ? ": " : "", reason);
	else if (vm->spec.run)
		judge_guest(api, vm, r);
	r->awaits_turn = r->state != READINESS_READY && node_awaits_turn(api->node, name);
	if (vm->spec.run && vm->fails >= CRASHES &&
	    (strcmp(state, "running") != 0 || clock_cluster() < vm->since + RECOVERY))
		readiness_fail(r, NEEDS_NOTHING, "restarting after %u failures in a row: %s", vm->fails, vm->reason);
}

static void add_live(struct api *api, const char *name, struct buf *ret)
{
	const struct readiness r = readiness_of(api, &vm_ops, name);

	buf_append(ret, &(bool){scope_shows_variables(api, api->caller, "vm", name)}, sizeof(bool));
	view_vm_live(api, name, ret);
	buf_append(ret, &r, offsetof(struct readiness, reason) + strlen(r.reason));
}

static void redact(struct api *api, void *spec)
{
	struct vm_spec *vm = spec;

	if (!scope_shows_variables(api, api->caller, "vm", vm->name))
		variables_hide(&vm->container);
}

const struct kind_ops vm_ops = {
	.kind = &vm_kind,
	.rebuild_stage = STAGE_DATA,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.is_planned_last = true,
	.status = view_vm_status,
	.status_result = &vm_status_result,
	.live = add_live,
	.redact = redact,
	.readiness = judge,
	.deletion_effects = add_effects,
	.plan = apply_vm_document,
	.load = spec_load_vm,
	.remove = add_deletion,
	.amend_yaml = spec_amend_vm,
};
