/* SPDX-License-Identifier: Apache-2.0
 * Tells the command line whether a container has its files already, and finds what their transport leaves behind. */
#include "features/containers/api/feature.h"

#include "agent/api/requests/scope.h"
#include "base/container_names.h"
#include "features/containers/api/internal.h"
#include "store/volumes/declaration.h"
#include "store/vms/protect.h"

#include <string.h>

#define ABANDONED_AFTER (USEC_PER_SEC * 6 * 3600)
#define DELETIONS_MAX   16

static const struct param params_files[] = {
	{"name", PARAM_STRING, "a container, which need not exist", .required = true},
	{"digest", PARAM_STRING, .help = "for admins: the digest of its files at their source"},
	{0},
};

static bool has_digest(struct api *api, const char *vm, const char *digest)
{
	struct buf user_data = {0}, meta_data = {0};
	size_t n = strlen(digest);
	bool has = store_vm_seed(api->store, vm, &user_data, &meta_data) && n == DIGEST_BYTES_MAX - 1 &&
		   user_data.len > n && memcmp(user_data.data + user_data.len - n, digest, n) == 0;

	buf_free(&user_data);
	buf_free(&meta_data);
	return has;
}

struct files_row {
	struct container_disks disks;
	bool is_current, has_runtime, encrypts;
};

#define S struct files_row
static const struct result_key files_keys[] = {
	{"files_disk", RESULT_STRING, FROM(disks.files), .help = "the disk that carries the files, or empty"},
	{"former_root", RESULT_STRING, FROM(disks.former), .help = "an earlier root that is still attached, or empty"},
	{"has_data_disk", RESULT_BOOLEAN, FROM(disks.has_data)},
	{"is_root_older", RESULT_BOOLEAN, FROM(disks.is_root_older)},
	{"is_former_needed", RESULT_BOOLEAN, FROM(disks.is_former_needed)},
	{"is_current", RESULT_BOOLEAN, FROM(is_current), .help = "the files have the given digest"},
	{"has_runtime", RESULT_BOOLEAN, FROM(has_runtime), .help = "always true"}, /* clients of 0.12 read it */
	{"encrypts", RESULT_BOOLEAN, FROM(encrypts), .help = "the site is encrypted"},
	{0},
};
#undef S
static const struct result files_result = {"ContainerFiles", files_keys};

/* The comparison would confirm a guessed password, so it needs the right to use secrets. */
static int show_files(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", digest[DIGEST_BYTES_MAX] = "";
	struct files_row files = {.has_runtime = true, .encrypts = store_encryption_is_active(api->store)};
	struct store_resource row;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	(void)unpack_str(unpack_key(params, "digest"), digest, sizeof digest);
	if (store_resource(api->store, "vm", name, &row) &&
	    scope_check(api, api->caller, VERB_READ, "vm", name, &(struct err){0}) == 0) {
		if (digest[0] && scope_check_in(api->caller, VERB_USE, "secret", row.project, e) < 0)
			return e->code;
		store_container_disks(api->store, name, &files.disks);
	}
	files.is_current = files.disks.are_files_original && has_digest(api, name, digest);
	result_pack(out, &files_result, &files);
	return 0;
}

bool containers_image_is_spent(struct api *api, const struct store_image *image)
{
	size_t n;
	const struct store_volume *v = node_volumes(api->node, &n);

	if (!container_is_files(image->name, CONTAINER_FILES_IMAGE))
		return false;
	for (; n > 0; v++, n--)
		if (strcmp(v->image, image->name) == 0)
			return !v->filling;
	return clock_cluster() > image->created + ABANDONED_AFTER;
}

/* Its key went with the VM's earlier user-data. The volume of a deleted VM stays, because that can be undeleted. */
static bool is_replaced(struct api *api, const struct store_volume *v)
{
	char name[NAME_BYTES_MAX];
	const struct store_vm *vm;
	struct store_resource row;

	if (v->vm[0] || v->deleting || !container_is_files_volume(v->name))
		return false;
	memcpy(name, v->name, sizeof name);
	*strrchr(name, '.') = '\0';
	vm = node_find_vm(api->node, name);
	return vm && !vm->deleting && store_resource(api->store, "vm", name, &row) &&
	       store_project_may_use(api->store, row.project, "volume", v->name) &&
	       !store_is_protected(api->store, "volume", v->name);
}

void containers_delete_replaced(struct api *api, struct change *c)
{
	size_t n;

	for (const struct store_volume *v = node_volumes(api->node, &n); n > 0 && c->n_bodies < DELETIONS_MAX;
	     v++, n--) {
		struct command_volume_delete body;

		if (!is_replaced(api, v))
			continue;
		memcpy(body.name, v->name, sizeof body.name);
		change_add(c, &command_volume_delete_type, &body);
	}
}

/* clang-format off */
static const struct method methods[] = {
	{"vm.files", METHOD_READ, VERB_READ, "vm", params_files, .is_strict = true, .read = show_files,
	 .scope = SCOPE_FILTERED, .result = &files_result, .summary = "Compare a container's files with their source"},
	{"vm.repair", METHOD_DERIVED, VERB_OPERATE, "vm", params_repair, .is_strict = true, .change = method_vm_repair,
	 .scope = SCOPE_NAMED, .summary = "Boot a container without its program, or end that"},
	{"volume.short", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_volume_short},
	{0},
};

const struct alert_type containers_alerts[] = {
	[ALERT_DISK_CANNOT_GROW] = {
		.code = "disk-cannot-grow", .severity = ALERT_WARNING,
		.cause = "A container's disk is filling up, and has reached its limit, or its nodes or its project have no room for more.",
		.remedy = "delete data, raise `container.disk-limit` (`x-kedge.disk-limit` in a Compose file), or make room",
		.object_kind = "vm",
	},
	{0},
};
/* clang-format on */

static bool step(struct api *api)
{
	space_step(api);
	repair_step(api);
	return false;
}

static void release(struct api *api)
{
	buf_free(&containers_state(api)->shortages);
	buf_free(&containers_state(api)->holders);
}

const struct feature containers_feature[] = {{
	.state_bytes = sizeof(struct containers_state),
	.methods = methods,
	.alerts = containers_alerts,
	.find_alerts = growth_find_alerts,
	.step = step,
	.close = space_free,
	.free = release,
}};
