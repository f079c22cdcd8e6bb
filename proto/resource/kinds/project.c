/* SPDX-License-Identifier: Apache-2.0
 * The fields of a project. The store reads `quota` and `images` (store/objects/project.c,
 * store/objects/apply_project.c). */
#include "proto/resource/kinds/project.h"

#include "proto/resource/table.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#define COUNT_MAX 1000000
#define BYTES_MAX (1ULL << 52)

static bool read_address(const char *text, uint32_t *ret)
{
	struct in_addr in;

	if (inet_pton(AF_INET, text, &in) != 1)
		return false;
	*ret = ntohl(in.s_addr);
	return true;
}

static bool read_range(struct project_range r, uint32_t *ret_first, uint32_t *ret_last)
{
	bool is_subnet = strchr(r.range, '/') != NULL;
	char *rest = r.range, *end;
	unsigned long bits;

	if (!read_address(strsep(&rest, "-/"), ret_first))
		return false;
	if (!is_subnet || !rest)
		return read_address(rest ? rest : r.range, ret_last) && *ret_first <= *ret_last;
	bits = strtoul(rest, &end, 10);
	if (end == rest || *end || bits > 32)
		return false;
	*ret_last = *ret_first | (uint32_t)(0xffffffffULL >> bits);
	*ret_first &= ~(uint32_t)(0xffffffffULL >> bits);
	return true;
}

bool project_has_address(const struct project_spec *project, const char *address)
{
	uint32_t wanted, first, last;

	if (!read_address(address, &wanted))
		return true;
	for (size_t i = 0; i < project->n_addresses; i++)
		if (read_range(project->addresses[i], &first, &last) && wanted >= first && wanted <= last)
			return true;
	return project->n_addresses == 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct project_spec *project = spec;
	uint32_t first, last;

	for (size_t i = 0; i < project->n_addresses; i++)
		if (!read_range(project->addresses[i], &first, &last))
			return mistake_set(
				m, unpack_key(root, "addresses"),
				"invalid range '%s': use 192.168.1.80, 192.168.1.80/28 or 192.168.1.80-192.168.1.99",
				project->addresses[i].range);
	if (strlen(project->name) <= PROJECT_NAME_LENGTH_MAX)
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
	{"snapshots", "the size of the snapshots in the cluster at which new ones are refused; 0 means unlimited",
	 SIZE(snapshots), .max = BYTES_MAX, .preset = "0"},
};
static const struct kind quota_kind = {"quota", "a quota", "the limits of a project", FIELDS(quota_fields)};
#undef S

#define S struct project_range
static const struct field range_fields[] = {
	{"range", "an IPv4 address, a subnet, or FIRST-LAST", TEXT(range), .required = true,
	 .example = "192.168.1.80/28"},
};
static const struct kind range_kind = {"range", "a range", "a range of addresses", FIELDS(range_fields)};
#undef S

#define S struct project_spec
static const struct field fields[] = {
	{"kind", "project", .type = FIELD_KIND, .required = true},
	{"name", "at most 32 characters; default exists without a definition", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .example = "shop"},
	{"quota", "limits; a lower one stops nothing, but prevents further growth", GROUP(quota, quota_kind),
	 .in_specs = true},
	{"networks", "networks of the project default, such as lan, that VMs may use besides the project's own",
	 NAMES(networks), .refers_to = "network", .in_specs = true, .example = "[lan]"},
	{"devices", "passthrough devices that VMs may use", NAMES(devices), .refers_to = "device", .in_specs = true,
	 .example = "[dongle]"},
	{"images", "images of the project default that may be used besides the project's own", NAMES(images),
	 .refers_to = "image", .in_specs = true, .example = "[debian-13]"},
	{"addresses",
	 "the IPv4 addresses that load balancers and NICs may be given outside managed networks; any if omitted",
	 LIST(addresses, range_kind), .by_name = true, .in_specs = true, .example = "[192.168.1.80/28]"},
	{"max-priority", "the highest ha.priority that a VM may be given", U32(max_priority), .min = 100, .max = 1000,
	 .preset = "1000", .in_specs = true},
	{"description", "free-form text, visible to the project's members", TEXT(description), .in_specs = true,
	 .is_column = true, .example = "the checkout team"},
	{"labels", "free-form key-value labels", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind project_kind = {"project", "a project",
				  "a team's share of the cluster, with its own roles and quotas", FIELDS(fields),
				  .check = check};
