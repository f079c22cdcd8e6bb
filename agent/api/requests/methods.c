/* SPDX-License-Identifier: Apache-2.0
 * The table of core methods, and the small ones. Those that apply documents are in apply.c. */
#include "agent/api/requests/methods.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_files.h"
#include "agent/api/apply/apply_platform.h"
#include "agent/api/apply/declared_volumes.h"
#include "agent/api/alerts/findings.h"
#include "agent/api/vms/attachments.h"
#include "agent/api/vms/hotplug.h"
#include "agent/api/objects/events.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/kinds.h"
#include "agent/api/cluster/drain.h"
#include "agent/api/cluster/members.h"
#include "agent/api/vms/migration.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/passthrough.h"
#include "agent/api/objects/observations.h"
#include "agent/api/vms/placement.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/rescue.h"
#include "agent/api/vms/screen.h"
#include "agent/api/vms/shutdown.h"
#include "agent/api/objects/views.h"
#include "agent/api/cluster/witness.h"
#include "base/codec.h"
#include "store/volumes/rollback.h"
#include "agent/node/links.h"
#include "agent/api/objects/effects.h"
#include "agent/api/apply/apply_result.h"
#include "agent/api/vms/pause.h"
#include "agent/api/vms/system_disk.h"
#include "agent/api/requests/results.h"
#include "agent/host/host.h"
#include "agent/devices/devices.h"
#include "agent/image/image.h"

#include <stdio.h>
#include <string.h>

bool method_session(const struct msgpack_object *params, uint64_t *ret_session, uint64_t *ret_num)
{
	return unpack_u64(unpack_key(params, "session"), ret_session) &&
	       unpack_u64(unpack_key(params, "num"), ret_num) && *ret_session != 0 && *ret_num != 0;
}

static int get_name(const struct msgpack_object *params, char ret[NAME_BYTES_MAX], struct err *e)
{
	if (!unpack_str(unpack_key(params, "name"), ret, NAME_BYTES_MAX))
		return err_set(e, PROTO_E_INVALID, "the request needs a name");
	return 0;
}

static bool get_flag(const struct msgpack_object *params, const char *key)
{
	bool v = false;

	(void)unpack_bool(unpack_key(params, key), &v);
	return v;
}

static uint64_t get_number(const struct msgpack_object *params, const char *key, uint64_t otherwise)
{
	(void)unpack_u64(unpack_key(params, key), &otherwise);
	return otherwise;
}

/* ---- reads ---- */

static const struct param params_status[] = {
	{"level_only", PARAM_BOOLEAN, .help = "all but the cluster feature level may be omitted"},
	{"brief", PARAM_BOOLEAN, .help = "the definitions of the VMs may be omitted"},
	{0},
};

static int status(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e)
{
	(void)e;
	if (!get_flag(params, "level_only"))
		return view_status(api, l, get_flag(params, "stale"), true, get_flag(params, "brief")) ? 0
												       : METHOD_GOES_ON;
	pack_map(&l->p);
	pack_kv_u64(&l->p, "level", store_level(api->store));
	pack_end(&l->p);
	return 0;
}

static int node_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &node_list_result, api);
	return 0;
}

static int node_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX];
	int rc = get_name(params, name, e);

	if (rc < 0)
		return rc;
	return view_node(api, out, name) ? 0
					 : err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", name);
}

static int vm_list(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e)
{
	(void)params;
	(void)e;
	return view_vms(api, l) ? 0 : METHOD_GOES_ON;
}

static int vm_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX];
	int rc = get_name(params, name, e);

	if (rc < 0)
		return rc;
	return view_vm(api, out, name) ? 0 : err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found", name);
}

/* ---- changes ---- */

static int vm_want(struct api *api, const struct msgpack_object *params, struct change *c, bool run, bool hard,
		   struct err *e)
{
	struct command_vm_want body = {.run = run, .hard = hard};
	int rc = get_name(params, body.name, e);

	if (rc < 0)
		return rc;
	change_add(c, &command_vm_want_type, &body);
	pause_end(api, body.name, c);
	system_disk_add_wish(api, body.name, run, c);
	return 0;
}

static int vm_start(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return placement_admit_start(api, params, c, e) < 0 ? e->code : vm_want(api, params, c, true, false, e);
}

static int vm_stop(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return vm_want(api, params, c, false, false, e) < 0 ? e->code : shutdown_plan_timeout(params, c, e);
}

static int vm_kill(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return vm_want(api, params, c, false, true, e);
}

static int check_cpu(struct api *api, const char *name, struct err *e)
{
	const struct store_vm *vm = node_find_vm(api->node, name);
	struct vm_proposal next = vm ? node_proposal_of(api->node, vm) : (struct vm_proposal){0};

	if (!next.rules.own.lack_cpu || !node_matches_none(api->node, &next.rules))
		return 0;
	return err_set(e, PROTO_E_CONFLICT, "VM '%s' could not start again: no node has its CPU model; set a lower cpu",
		       name);
}

static int vm_restart(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_vm_restart body = {.hard = get_flag(params, "hard")};
	int rc = get_name(params, body.name, e);

	if (rc == 0)
		rc = check_cpu(api, body.name, e);
	if (rc == 0)
		rc = shutdown_check_fenced(api, params, body.name, e);
	if (rc == 0)
		change_add(c, &command_vm_restart_type, &body);
	return rc < 0 ? rc : shutdown_plan_timeout(params, c, e);
}

/* ---- volumes ---- */

static int volume_list(struct api *api, const struct msgpack_object *params, struct listing *l, struct err *e)
{
	(void)params;
	(void)e;
	return view_volumes(api, l) ? 0 : METHOD_GOES_ON;
}

static int volume_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX];
	int rc = get_name(params, name, e);

	if (rc < 0)
		return rc;
	return view_volume(api, out, name) ? 0 : err_set(e, PROTO_E_NOT_FOUND, "volume '%s' not found", name);
}

/* The primary's engine does it; how far it is stands in volume.show. */
static int volume_verify(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX];
	struct store_volume v;
	int rc = get_name(params, name, e);

	if (rc < 0)
		return rc;
	if (!store_volume(api->store, name, &v))
		return err_set(e, PROTO_E_NOT_FOUND, "volume '%s' not found", name);
	volumes_verify(api->volumes, &v, get_flag(params, "primary_wins"), get_flag(params, "accept_data_loss"));
	return view_volume(api, out, name) ? 0 : PROTO_E_NOT_FOUND;
}

node_id_t method_node(struct api *api, const struct msgpack_object *params)
{
	char name[NAME_BYTES_MAX];

	return unpack_str(unpack_key(params, "node"), name, sizeof name) ? method_find_node(api, name) : 0;
}

/* Placed anew, it would be served again a moment later, and its clients would be disconnected for nothing. */
static bool is_exported_on(struct api *api, const char *volume, node_id_t node)
{
	char name[sizeof STORE_EXPORT + NAME_BYTES_MAX];
	struct store_vm row;

	(void)snprintf(name, sizeof name, STORE_EXPORT "%s", volume);
	return store_vm(api->store, name, &row) && row.node == node && row.owner == node && row.spec.run &&
	       !row.deleting && row.end_gen < row.gen;
}

static int volume_export(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_export body = {.node = method_node(api, params)};
	int rc = get_name(params, body.volume, e);

	if (rc < 0)
		return rc;
	if (body.node == 0 || witness_is(api, body.node))
		return err_set(
			e, PROTO_E_INVALID,
			"volume export: --node NODE is missing, or names a witness or an unknown node (kedge node ls)");
	if (is_exported_on(api, body.volume, body.node))
		return 0;
	change_add(c, &command_export_type, &body);
	return 0;
}

/* Of a volume that is nobody's there is nothing to end. */
static int volume_unexport(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_export body = {0};
	struct store_volume v;
	int rc = get_name(params, body.volume, e);

	if (rc == 0 && !(store_volume(api->store, body.volume, &v) && v.vm[0] == '\0'))
		change_add(c, &command_export_type, &body);
	return rc;
}

/* What engines ask for comes by these, from their nodes. */
static int get_id(const struct msgpack_object *params, char ret[VOLUME_NAME_ID], struct err *e)
{
	return unpack_str(unpack_key(params, "id"), ret, VOLUME_NAME_ID)
		       ? 0
		       : err_set(e, PROTO_E_INVALID, "the request needs a volume ID");
}

static int volume_change(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_volume_change body = {.from = (uint32_t)get_number(params, "from", 0),
					     .kind = (uint32_t)get_number(params, "kind", UINT32_MAX),
					     .epoch = (uint32_t)get_number(params, "epoch", 0),
					     .node = (uint32_t)get_number(params, "node", 0),
					     .incarnation = get_number(params, "incarnation", 0)};
	int rc = get_id(params, body.id, e);
	struct store_volume v;

	if (rc == 0 && node_holds_volumes(api->node))
		rc = err_set(e, PROTO_E_CONFLICT, "the site is shut down");
	if (rc == 0 && store_volume_by_id(api->store, body.id, &v) && store_volume_awaits_cold(&v)) /* V58 */
		rc = err_set(e, PROTO_E_CONFLICT, "volume '%s' is waiting for a cold start", v.name);
	if (rc == 0 && !node_admits_change(api->node, &body)) /* L82 */
		rc = err_set(e, PROTO_E_CONFLICT, "the replica stays in sync: the fault may be the primary's own");
	if (rc == 0)
		change_add(c, &command_volume_change_type, &body);
	return rc;
}

static struct engine_found found_of(const struct msgpack_object *params)
{
	return (struct engine_found){.known = unpack_key(params, "active_epoch") != NULL,
				     .active_epoch = (uint32_t)get_number(params, "active_epoch", 0),
				     .promised_epoch = (uint32_t)get_number(params, "promised_epoch", 0),
				     .closed_incarnation = get_number(params, "closed_incarnation", 0),
				     .closed_seal = get_number(params, "closed_seal", 0)};
}

static int volume_report(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_volume_report body = {.node = (uint32_t)get_number(params, "node", 0),
					     .incarnation = get_number(params, "incarnation", 0),
					     .room = get_number(params, "room", 0),
					     .found = found_of(params)};
	int rc = get_id(params, body.id, e);
	const struct store_replica *r = NULL;
	struct store_volume v;

	if (rc == 0 && !unpack_str(unpack_key(params, "replica"), body.replica, sizeof body.replica))
		rc = err_set(e, PROTO_E_INVALID, "the request needs a replica ID");
	(void)unpack_str(unpack_key(params, "pool"), body.pool, sizeof body.pool);
	/* Its node has not seen yet that it was given up: it would join, and be overwritten. */
	if (rc == 0 && store_volume_by_id(api->store, body.id, &v) && (r = store_volume_on(&v, body.node)) &&
	    node_replica_is_kept(r))
		rc = err_set(e, PROTO_E_CONFLICT, "volume '%s': the replica on node %u is retained", v.name, body.node);
	if (rc == 0 && r && store_report_reveals_rollback(&v, r, &body))
		body.incarnation = NODE_KEPT;
	else if (rc == 0 && r && unpack_key(params, "forgotten"))
		store_report_forgotten_files(&v, r, &body);
	if (rc == 0)
		change_add(c, &command_volume_report_type, &body);
	return rc;
}

static int volume_seal(struct api *, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_volume_seal body = {.node = (uint32_t)get_number(params, "node", 0),
					   .was = get_number(params, "was", 0),
					   .seal = get_number(params, "seal", 0),
					   .state = (uint32_t)get_number(params, "state", 0),
					   .copy_epoch = (uint32_t)get_number(params, "copy_epoch", 0),
					   .copy_wall = get_number(params, "copy_wall", 0)};
	int rc = get_id(params, body.id, e);

	if (rc == 0)
		change_add(c, &command_volume_seal_type, &body);
	return rc;
}

static int volume_erased(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_volume_erased body = {.node = (uint32_t)get_number(params, "node", 0)};
	int rc = get_id(params, body.id, e);

	(void)api;
	if (rc == 0)
		change_add(c, &command_volume_erased_type, &body);
	return rc;
}

static int volume_filled(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_volume_filled body = {.primary_since = (uint32_t)get_number(params, "primary_since", 0)};
	int rc = get_id(params, body.id, e);

	(void)api;
	if (rc == 0)
		change_add(c, &command_volume_filled_type, &body);
	return rc;
}

/* ---- images ---- */

static int image_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &image_list_result, api);
	return 0;
}

/* The store reports a missing image, or the result of an earlier attempt. One of another project gets the same text. */
static int image_rm(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_image_rm body = {0};
	int rc = get_name(params, body.name, e);

	if (rc == 0 && store_image(api->store, body.name, &(struct store_image){0}))
		rc = scope_check(api, api->caller, VERB_DELETE, "image", body.name, e);
	if (rc == PROTO_E_NOT_FOUND)
		return err_set(e, rc, "image '%s' not found", body.name);
	if (rc == 0)
		change_add(c, &command_image_rm_type, &body);
	return rc;
}

/* These two come from the node that has the file. */
static int image_add(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_image_add body = {.bytes = get_number(params, "bytes", 0),
					 .size = get_number(params, "size", 0),
					 .copies = (uint32_t)get_number(params, "copies", 0),
					 .node = (uint32_t)get_number(params, "node", 0)};
	int rc = get_name(params, body.name, e);
	char project[NAME_BYTES_MAX];
	bool needs_uefi;

	if (rc == 0)
		rc = scope_choose_project(api->caller, "image", "", project, e);
	if (rc == 0 && strcmp(project, PROJECT_DEFAULT) != 0)
		scope_enter(project, c);
	if (rc == 0 && (!unpack_str(unpack_key(params, "digest"), body.digest, sizeof body.digest) ||
			!unpack_str(unpack_key(params, "format"), body.format, sizeof body.format)))
		rc = err_set(e, PROTO_E_INVALID, "an image needs a digest and a format");
	if (rc == 0)
		change_add(c, &command_image_add_type, &body);
	if (rc == 0 && unpack_bool(unpack_key(params, "needs_uefi"), &needs_uefi) && needs_uefi)
		apply_image_needs_uefi(body.name, c);
	declared_record(params, c);
	return rc;
}

static int image_held(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_image_held body = {.node = (uint32_t)get_number(params, "node", 0),
					  .held = get_flag(params, "held"),
					  .unused = get_flag(params, "unused")};

	if (!unpack_str(unpack_key(params, "digest"), body.digest, sizeof body.digest))
		return err_set(e, PROTO_E_INVALID, "the request needs a digest");
	apply_file_held(api, &body, c);
	return 0;
}

/* From the node that runs the VM: where it answers. */
static int vm_answers(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_vm_answers body = {.gen = get_number(params, "gen", 0)};
	int rc = get_name(params, body.vm, e);

	(void)api;
	if (rc == 0 && !unpack_str(unpack_key(params, "addresses"), body.addresses, sizeof body.addresses))
		rc = err_set(e, PROTO_E_INVALID, "the request needs addresses");
	if (rc == 0)
		change_add(c, &command_vm_answers_type, &body);
	return rc;
}

/* ---- the table ---- */

const struct method core_methods[] = {
	{"status", METHOD_STATUS, VERB_READ, "cluster", params_status, .list = status, .scope = SCOPE_FILTERED,
	 .admits_console = true, .route = "GET /v1/status", .result = &cluster_status_result,
	 .summary = "Read the cluster's health, nodes, VMs and volumes"},
	{"api.describe", METHOD_READ, VERB_READ, "cluster", .is_strict = true, .read = method_describe,
	 .scope = SCOPE_FILTERED, .result = &method_list_result, .summary = "Describe the methods"},
	{"resource.get", METHOD_READ, VERB_READ, NULL, params_object, .is_strict = true, .read = resource_get,
	 .scope = SCOPE_FILTERED, .result = &resource_result, .summary = "Read a resource"},
	{"resource.list", METHOD_READ, VERB_READ, NULL, params_list, .is_strict = true, .list = resource_list,
	 .scope = SCOPE_FILTERED, .result = &resource_list_result, .summary = "List the resources of a kind"},
	{"resource.health", METHOD_READ, VERB_READ, "cluster", params_health, .is_strict = true,
	 .read = resource_health, .scope = SCOPE_FILTERED, .result = &health_list_result,
	 .summary = "Read whether resources are in effect"},
	{"resource.impact", METHOD_READ, VERB_READ, NULL, params_object, .is_strict = true, .read = resource_impact,
	 .scope = SCOPE_FILTERED, .result = &effects_result, .summary = "List the effects of deleting a resource"},
	{"resource.apply", METHOD_DERIVED, VERB_WRITE, NULL, params_apply, .is_strict = true, .change = apply_resources,
	 .scope = SCOPE_FILTERED, .result = &apply_result, .summary = "Create or update resources"},
	{"node.list", METHOD_READ, VERB_READ, "node", .read = node_list, .scope = SCOPE_FILTERED,
	 .result = &node_list_result, .summary = "List the nodes"},
	{"node.show", METHOD_READ, VERB_READ, "node", params_name, .read = node_show, .result = &node_details_result,
	 .summary = "Read a node"},
	{"vm.list", METHOD_READ, VERB_READ, "vm", .list = vm_list, .scope = SCOPE_FILTERED, .result = &vm_list_result,
	 .summary = "List the VMs"},
	{"get", METHOD_READ, VERB_READ, NULL, params_get, .list = resource_get_yaml, .scope = SCOPE_FILTERED,
	 .result = &document_list_result, .summary = "Read resources as YAML"},
	{"vm.show", METHOD_READ, VERB_READ, "vm", params_name, .read = vm_show, .scope = SCOPE_NAMED,
	 .result = &vm_details_result, .summary = "Read a VM"},
	{"volume.list", METHOD_READ, VERB_READ, "volume", .list = volume_list, .scope = SCOPE_FILTERED,
	 .result = &volume_list_result, .summary = "List the volumes"},
	{"volume.show", METHOD_READ, VERB_READ, "volume", params_name, .read = volume_show, .scope = SCOPE_NAMED,
	 .result = &volume_details_result, .summary = "Read a volume"},
	{"volume.verify", METHOD_READ, VERB_OPERATE, "volume", params_verify, .read = volume_verify,
	 .scope = SCOPE_NAMED, .on_core = true, .result = &volume_details_result,
	 .summary = "Compare the replicas and repair them"},
	{"volume.attach", METHOD_DERIVED, VERB_WRITE, "volume", params_attach, .is_strict = true, .scope = SCOPE_NAMED,
	 .change = method_volume_attach, .summary = "Attach the volume to a VM, outside the VM's document"},
	{"volume.detach", METHOD_DERIVED, VERB_WRITE, "volume", params_detach, .is_strict = true, .scope = SCOPE_NAMED,
	 .change = method_volume_detach, .summary = "End the volume's attachment"},
	{"volume.export", METHOD_DERIVED, VERB_OPERATE, "volume", params_export, .change = volume_export,
	 .summary = "Export the volume over NBD on one node"},
	{"volume.unexport", METHOD_DERIVED, VERB_OPERATE, "volume", params_name, .change = volume_unexport,
	 .summary = "Stop the NBD export"},
	{"volume.force", METHOD_DERIVED, VERB_ADMINISTER, "volume", params_force, .change = method_volume_force,
	 .summary = "Choose the replica to continue with (discards data)"},
	{"node.fence_ack", METHOD_DERIVED, VERB_ADMINISTER, "node", params_name, .change = method_node_fence_ack,
	 .summary = "Confirm that the node is powered off"},
	{"node.drain", METHOD_NODE, VERB_OPERATE, "node", params_drain, .local = drain_request, .on_core = true,
	 .result = &node_drain_result, .summary = "Restart the node's VMs on other nodes"},
	{"node.undrain", METHOD_NODE, VERB_OPERATE, "node", params_node, .read = method_node_undrain, .on_core = true,
	 .result = &node_drain_result, .summary = "Let the node accept VMs again"},
	{"node.devices", METHOD_NODE, VERB_READ, "node", params_node, .is_strict = true, .local = method_node_devices,
	 .on_core = true, .result = &devices_list_result, .summary = "List the node's USB and PCI hardware"},
	{"node.remove", METHOD_DERIVED, VERB_DELETE, "node", params_name, .change = method_node_remove,
	 .summary = "Remove a dead or evacuated node from the cluster"},
	{"volume.change", METHOD_CHANGE, VERB_REPORT, "volume", .is_internal = true, .change = volume_change,
	 .on_core = true, .is_urgent = true},
	{"volume.report", METHOD_CHANGE, VERB_REPORT, "volume", .is_internal = true, .change = volume_report,
	 .on_core = true},
	{"volume.seal", METHOD_CHANGE, VERB_REPORT, "volume", .is_internal = true, .change = volume_seal,
	 .on_core = true, .is_urgent = true},
	{"volume.findings", METHOD_CHANGE, VERB_REPORT, "volume", .is_internal = true, .change = method_volume_findings,
	 .on_core = true},
	{"volume.erased", METHOD_CHANGE, VERB_REPORT, "volume", .is_internal = true, .change = volume_erased,
	 .on_core = true},
	{"volume.released", METHOD_CHANGE, VERB_REPORT, "volume", .is_internal = true, .change = method_volume_released,
	 .on_core = true},
	{"project.list", METHOD_READ, VERB_READ, PROJECT_KIND, .is_strict = true, .read = method_project_list,
	 .scope = SCOPE_FILTERED, .result = &project_list_result,
	 .summary = "List the projects, including default, with their usage and quotas"},
	{"network.list", METHOD_READ, VERB_READ, "network", .read = network_list, .scope = SCOPE_FILTERED,
	 .result = &network_list_result, .summary = "List the networks"},
	{"job.list", METHOD_READ, VERB_READ, "job", .is_strict = true, .read = method_job_list, .scope = SCOPE_FILTERED,
	 .result = &job_list_result, .summary = "List the background jobs"},
	{"job.show", METHOD_READ, VERB_READ, "job", params_name, .is_strict = true, .read = method_job_show,
	 .scope = SCOPE_NAMED, .result = &job_details_result, .summary = "Read a job"},
	{"job.cancel", METHOD_CHANGE, VERB_OPERATE, "job", params_name, .is_strict = true, .change = method_job_cancel,
	 .scope = SCOPE_NAMED, .result = &job_id_result, .summary = "Cancel the job"},
	{"job.progress", METHOD_READ, VERB_REPORT, "job", .is_internal = true, .read = method_job_progress},
	{"job.finish", METHOD_CHANGE, VERB_REPORT, "job", .is_internal = true, .change = method_job_finish,
	 .result = &job_id_result},
	{"vm.replace_disk", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_vm_replace_disk},
	{"image.download", METHOD_CHANGE, VERB_ADMINISTER, "image", params_download, .is_strict = true,
	 .change = method_image_download, .result = &job_id_result, .summary = "Make the cluster download an image"},
	{"image.list", METHOD_READ, VERB_READ, "image", .read = image_list, .scope = SCOPE_FILTERED,
	 .result = &image_list_result, .summary = "List the images"},
	{"image.have", METHOD_READ, VERB_USE, "image", params_have, .read = method_image_have, .scope = SCOPE_FILTERED,
	 .result = &image_copies_result, .summary = "Count the copies of files"},
	{"image.rm", METHOD_CHANGE, VERB_DELETE, "image", params_name, .change = image_rm, .scope = SCOPE_FILTERED,
	 .summary = "Remove an image"},
	{"image.add", METHOD_CHANGE, VERB_WRITE, "image", .is_internal = true, .change = image_add,
	 .scope = SCOPE_FILTERED},
	{"image.held", METHOD_CHANGE, VERB_WRITE, "image", .is_internal = true, .change = image_held,
	 .scope = SCOPE_FILTERED, .on_core = true},
	{"volume.filled", METHOD_CHANGE, VERB_REPORT, "volume", .is_internal = true, .change = volume_filled,
	 .on_core = true},
	{"upload.begin", METHOD_LOCAL, VERB_WRITE, "image", .params = params_upload_begin, .scope = SCOPE_FILTERED,
	 .on_core = true, .result = &upload_begun_result, .summary = "Begin an upload"},
	{"upload.data", METHOD_LOCAL, VERB_WRITE, "image", .params = params_upload_data, .scope = SCOPE_FILTERED,
	 .on_core = true, .summary = "Send a part of an upload"},
	{"upload.end", METHOD_LOCAL, VERB_WRITE, "image", .params = params_upload_end, .scope = SCOPE_FILTERED,
	 .on_core = true, .result = &upload_ended_result, .summary = "Complete an upload"},
	{"events", METHOD_READ, VERB_READ, "event", params_events, .read = method_events, .scope = SCOPE_FILTERED,
	 .result = &events_result, .summary = "Read the event log"},
	{"token.create", METHOD_CHANGE, VERB_WRITE, "token", params_token, .change = method_token_create,
	 .applied = method_token_created, .result = &token_result, .summary = "Create a join token"},
	{"apply", METHOD_DERIVED, VERB_WRITE, NULL, params_apply, .change = apply_documents, .scope = SCOPE_FILTERED,
	 .result = &apply_result, .summary = "Create or update resources, in either shape"},
	{"delete", METHOD_CHANGE, VERB_DELETE, NULL, params_delete, .change = resource_delete,
	 .is_derived = kinds_own_vms, .scope = SCOPE_FILTERED, .summary = "Delete a resource"},
	{"vm.console", METHOD_GUEST, VERB_OPERATE, "vm", params_console, .local = method_vm_console,
	 .scope = SCOPE_NAMED, .admits_console = true, .on_core = true, .result = &console_result,
	 .summary = "Read or write the serial console"},
	{"vm.agent", METHOD_GUEST, VERB_OPERATE, "vm", .params = params_agent, .scope = SCOPE_NAMED, .on_core = true,
	 .result = &guests_agent_result, .summary = "Send a command to the QEMU guest agent"},
	{"vm.screen", METHOD_GUEST, VERB_OPERATE, "vm", params_screen, .is_strict = true, .local = method_vm_screen,
	 .scope = SCOPE_NAMED, .admits_console = true, .on_core = true, .result = &guests_screen_result,
	 .summary = "Exchange RFB data with the screen"},
	{"vm.observed", METHOD_CHANGE, VERB_REPORT, "vm", .is_internal = true, .change = method_vm_observed,
	 .on_core = true},
	{"vm.answers", METHOD_CHANGE, VERB_REPORT, "vm", .is_internal = true, .change = vm_answers, .on_core = true},
	{"vm.start", METHOD_CHANGE, VERB_OPERATE, "vm", params_name, .change = vm_start,
	 .is_derived = placement_is_enforced, .scope = SCOPE_NAMED, .admits_console = true,
	 .result = &vm_started_result, .summary = "Start the VM"},
	{"vm.stop", METHOD_CHANGE, VERB_OPERATE, "vm", params_stop, .change = vm_stop, .scope = SCOPE_NAMED,
	 .admits_console = true, .summary = "Shut the VM down; it stays stopped"},
	{"vm.kill", METHOD_CHANGE, VERB_OPERATE, "vm", params_name, .change = vm_kill, .scope = SCOPE_NAMED,
	 .admits_console = true, .summary = "Force the VM off; it stays stopped"},
	{"vm.restart", METHOD_CHANGE, VERB_OPERATE, "vm", params_restart, .change = vm_restart, .scope = SCOPE_NAMED,
	 .admits_console = true, .summary = "Shut the VM down and start it again"},
	{"vm.boot", METHOD_DERIVED, VERB_OPERATE, "vm", params_boot, .is_strict = true, .change = method_vm_boot,
	 .scope = SCOPE_NAMED, .result = &vm_started_result, .summary = "Boot the VM once from an ISO image"},
	{"vm.password", METHOD_GUEST, VERB_OPERATE, "vm", params_password, .is_strict = true,
	 .local = method_vm_password, .scope = SCOPE_NAMED, .on_core = true, .result = &password_result,
	 .summary = "Set a password or add SSH keys through the guest agent"},
	{"node.address", METHOD_READ, VERB_WRITE, "node", params_address, .read = method_node_address, .on_core = true,
	 .summary = "Give the receiving node the new address of this node"},
	{"node.event", METHOD_CHANGE, VERB_REPORT, "node", .is_internal = true, .change = method_node_event,
	 .on_core = true},
	{"node.moved", METHOD_CHANGE, VERB_REPORT, "node", .is_internal = true, .change = method_node_moved,
	 .on_core = true},
	{"node.add", METHOD_DERIVED, VERB_JOIN, "node", .is_internal = true, .change = method_node_add,
	 .applied = method_node_added, .result = &node_added_result},
	{0},
};
