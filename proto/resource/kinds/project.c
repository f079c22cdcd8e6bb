/* SPDX-License-Identifier: Apache-2.0
 * The fields of a project. The store reads `quota` and `images` (store/project.c, store/apply_project.c). */
#include "proto/resource/kinds/project.h"

#include "proto/resource/table.h"

#include <string.h>

#define COUNT_MAX 1000000
#define BYTES_MAX (1ULL << 52)

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	if (strlen(((const struct project_spec *)spec)->name) <= PROJECT_NAME_LENGTH_MAX)
		return 0;
	return mistake_set(m, unpack_key(root, "name"), "the name of a project can have at most %d characters",
			   PROJECT_NAME_LENGTH_MAX);
}

#define S struct project_quota
static const struct field quota_fields[] = {
	{"vms", "the number of VMs, running or not; 0 means unlimited", U32(vms), .max = COUNT_MAX, .preset = "0"},
	{"vcpus", "the vCPUs of all VMs; 0 means unlimited", U32(vcpus), .max = COUNT_MAX, .preset = "0"},
	{"memory", "the memory of all VMs; 0 means unlimited", SIZE(memory), .max = BYTES_MAX, .preset = "0"},
	{"disk", "the size of all volumes and image files, without further copies; 0 means unlimited", SIZE(disk),
	 .max = BYTES_MAX, .preset = "0"},
};
static const struct kind quota_kind = {"quota", "a quota", "the limits of a project", FIELDS(quota_fields)};
#undef S

#define S struct project_spec
static const struct field fields[] = {
	{"kind", "project", .type = FIELD_KIND, .required = true},
	{"name", "at most 32 characters; default exists without a definition", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .level = FEATURE_PROJECTS, .example = "shop"},
	{"quota", "limits; a lower one stops nothing, but prevents further growth", GROUP(quota, quota_kind),
	 .in_specs = true},
	{"networks", "networks of the project default, such as lan, that VMs may use besides the project's own",
	 NAMES(networks), .refers_to = "network", .in_specs = true, .example = "[lan]"},
	{"devices", "passthrough devices that VMs may use", NAMES(devices), .refers_to = "device", .in_specs = true,
	 .example = "[dongle]"},
	{"images", "images of the project default that may be used besides the project's own", NAMES(images),
	 .refers_to = "image", .in_specs = true, .example = "[debian-13]"},
	{"description", "free-form text, visible to the project's members", TEXT(description), .in_specs = true,
	 .is_column = true, .example = "the checkout team"},
	{"labels", "free-form key-value labels", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind project_kind = {"project", "a project",
				  "a team's share of the cluster, with its own roles and quotas", FIELDS(fields),
				  .check = check};
