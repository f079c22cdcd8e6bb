/* SPDX-License-Identifier: Apache-2.0
 * The methods and the metric of deleted VMs. */
#include "features/undelete/api/undelete.h"

#include "agent/api/objects/effects.h"

static const struct param params_deleted[] = {{0}};

static const struct param params_undelete[] = {
	{"name", PARAM_STRING, "the name or UUID of a deleted VM", .required = true},
	{"no_start", PARAM_BOOLEAN, .help = "leave it stopped, even if it was running"},
	{"without", PARAM_ARRAY, .help = "what to leave out: addresses, networks, cdrom, passthrough or placement"},
	{0},
};

static const struct param params_erase[] = {
	{"name", PARAM_STRING, "the name or UUID of a VM, which may be deleted already", .required = true},
	{"after_sec", PARAM_INTEGER, .help = "the time in which it can be undeleted; the default is a day"},
	{"volumes", PARAM_ARRAY, .help = "the names of the volumes to erase; the default is all its disks"},
	{"snapshots", PARAM_BOOLEAN,
	 .help = "also delete its snapshots in the cluster; scheduled ones only for an admin"},
	{"cancel", PARAM_BOOLEAN, .help = "keep the data of a deleted VM after all"},
	{0},
};

static const struct method methods[] = {
	{"vm.deleted", METHOD_READ, VERB_READ, "vm", params_deleted, .is_strict = true, .scope = SCOPE_FILTERED,
	 .list = method_vm_deleted, .result = &deleted_list_result,
	 .summary = "List the deleted VMs whose disks remain"},
	{"vm.undelete", METHOD_DERIVED, VERB_WRITE, "vm", params_undelete, .is_strict = true, .scope = SCOPE_FILTERED,
	 .change = method_vm_undelete, .result = &undelete_result, .summary = "Bring back a deleted VM on its disks"},
	{"vm.erase", METHOD_DERIVED, VERB_DELETE, "vm", params_erase, .is_strict = true, .scope = SCOPE_FILTERED,
	 .change = method_vm_erase, .result = &effects_result,
	 .summary = "Delete a VM, and erase its disks after a delay"},
	{0},
};

static const struct metric metrics[] = {
	{"kedge_volume_erase_timestamp_seconds",
	 "gauge",
	 "When the disk of a deleted VM will be erased.",
	 {"volume"},
	 .object_kind = "volume"},
	{0},
};

static void collect(struct api *api, struct buf *out)
{
	struct deleted_vm vm = {0};
	struct store_volume v;

	while (store_deleted_next_due(api->store, INT64_MAX, &vm))
		for (size_t i = 0; i < vm.n_disks; i++)
			if (vm.disks[i].is_to_be_erased && deleted_has_volume(api, &vm, &vm.disks[i], &v))
				metric_put(out, metrics, v.name, "", metric_seconds(vm.erase_at));
}

static void close_feature(struct api *api)
{
	((struct eraser *)feature_state(api, undelete_feature))->is_closed = true;
}

const struct feature undelete_feature[] = {{.state_bytes = sizeof(struct eraser),
					    .methods = methods,
					    .metrics = metrics,
					    .collect = collect,
					    .step = eraser_step,
					    .close = close_feature}};
