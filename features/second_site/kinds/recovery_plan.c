/* SPDX-License-Identifier: Apache-2.0
 * Defines and validates the fields of a recovery plan. */
#include "features/second_site/kinds/recovery_plan.h"
#include "base/container_names.h"
#include "proto/resource/table.h"

#include <arpa/inet.h>
#include <string.h>

#define EXAMPLE_ID "4f0c2a9b-e1d3-4c77-88a1-b5e0c6d2f913"
#define HOUR       (3600 * USEC_PER_SEC)

bool recovery_plan_lists(const struct recovery_plan_spec *plan, const char *member)
{
	for (size_t i = 0; i < plan->n_members; i++)
		if (strcmp(plan->members[i], member) == 0)
			return true;
	return false;
}

bool recovery_plan_has_selector(const struct recovery_plan_spec *plan)
{
	return plan->n_stacks > 0 || plan->n_match_labels > 0;
}

static bool has_label(const struct msgpack_object *labels, const char *name, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return unpack_str(unpack_key(labels, name), text, sizeof text) && strcmp(text, wanted) == 0;
}

bool recovery_plan_selects(const struct recovery_plan_spec *plan, const struct msgpack_object *labels)
{
	for (size_t i = 0; i < plan->n_stacks; i++)
		if (has_label(labels, STACK_LABEL, plan->stacks[i]))
			return true;
	for (size_t i = 0; i < plan->n_match_labels; i++)
		if (!has_label(labels, plan->match_labels[i].name, plan->match_labels[i].text))
			return false;
	return plan->n_match_labels > 0;
}

bool recovery_plan_has_set(const struct recovery_plan_spec *plan, const char *set)
{
	for (size_t i = 0; i < plan->n_sets; i++)
		if (strcmp(plan->sets[i], set) == 0)
			return true;
	return false;
}

struct network_mapping recovery_plan_mapping(const struct recovery_plan_spec *plan, const char *network)
{
	struct network_mapping m = {.keep_addresses = true};

	for (size_t i = 0; i < plan->n_networks; i++)
		if (strcmp(plan->networks[i].from, network) == 0)
			m = plan->networks[i];
	if (!m.to[0])
		text_fit(m.to, sizeof m.to, network);
	return m;
}

/* Checks that each entry of `load-balancers` has a valid IPv4 address and a unique name. */
static int check_balancers(const struct recovery_plan_spec *p, const struct msgpack_object *at, struct mistake *m)
{
	for (const struct balancer_mapping *b = p->balancers; b < p->balancers + p->n_balancers; b++) {
		if (inet_pton(AF_INET, b->address, &(struct in_addr){0}) != 1)
			return mistake_set(m, at, "invalid address '%s'; expected a form such as 192.168.2.80",
					   b->address);
		for (const struct balancer_mapping *other = p->balancers; other < b; other++)
			if (strcmp(other->name, b->name) == 0)
				return mistake_set(m, at, "load-balancers names '%s' twice", b->name);
	}
	return 0;
}

/* Returns the first of the @n @names that occurs twice, or NULL. */
static const char *find_repeated(const char (*names)[NAME_BYTES_MAX], size_t n)
{
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < i; k++)
			if (strcmp(names[i], names[k]) == 0)
				return names[i];
	return NULL;
}

/* Validates a plan's @spec: the peer is a full cluster ID, the plan has members or a selector, and no list has
 * duplicates. */
static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct recovery_plan_spec *p = spec;
	const char *vm = find_repeated(p->vms, p->n_vms), *volume = find_repeated(p->volumes, p->n_volumes);

	if (strlen(p->peer) != strlen(EXAMPLE_ID))
		return mistake_set(m, unpack_key(root, "peer"),
				   "peer must be a whole cluster ID, as kedge site vms prints it");
	if (p->n_vms == 0 && p->n_volumes == 0 && !recovery_plan_has_selector(p))
		return mistake_in(m, root, "vms",
				  "vms must name at least one VM, unless the plan has stacks, match-labels or volumes");
	if (vm)
		return mistake_set(m, unpack_key(root, "vms"), "vms names '%s' twice", vm);
	if (volume)
		return mistake_set(m, unpack_key(root, "volumes"), "volumes names '%s' twice", volume);
	for (size_t i = 0; i < p->n_networks; i++)
		for (size_t k = 0; k < i; k++)
			if (strcmp(p->networks[i].from, p->networks[k].from) == 0)
				return mistake_set(m, unpack_key(root, "networks"), "networks maps '%s' twice",
						   p->networks[i].from);
	return check_balancers(p, unpack_key(root, "load-balancers"), m);
}

#define S struct network_mapping
static const struct field mapping_fields[] = {
	{"from", "a network of the other site", NAME(from), .required = true, .example = "lan"},
	{"to", "the network at this site; if omitted, it has the same name", NAME(to), .refers_to = "network",
	 .example = "recovery"},
	{"test",
	 "the network during a test; if omitted, a carried managed network stays without its uplink, and other NICs "
	 "are removed",
	 NAME(test), .refers_to = "network", .example = "isolated"},
	{"keep-addresses", "keep the NIC's address, prefix and gateway; turn it off if the subnets differ",
	 BOOL(keep_addresses), .shows_default = true, .preset = "true"},
};
static const struct kind mapping_kind = {"mapping", "a network mapping", "where the NICs of one network are connected",
					 FIELDS(mapping_fields)};
#undef S

#define S struct balancer_mapping
static const struct field balancer_fields[] = {
	{"name", "a load balancer of the other site", NAME(name), .required = true, .example = "shop"},
	{"address", "its IPv4 address at this site", TEXT(address), .required = true, .example = "192.168.2.80"},
};
static const struct kind balancer_kind = {"address", "an address", "where a load balancer is published",
					  FIELDS(balancer_fields)};
#undef S

#define S struct recovery_plan_spec
static const struct field fields[] = {
	{"kind", "recovery-plan", .type = FIELD_KIND, .required = true},
	{"name", "unique among the recovery plans of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "shop"},
	{"target", "the backup target that both sites use, with the same key", NAME(target), .required = true,
	 .refers_to = "backup-target", .in_specs = true, .is_column = true, .example = "nas"},
	{"peer", "the ID of the other cluster, as kedge site vms prints it there", NAME(peer), .required = true,
	 .in_specs = true, .is_column = true, .example = EXAMPLE_ID},
	{"vms", "the VMs; they start in this order, but each after those that it depends on, and stop in reverse",
	 NAMES(vms), .in_specs = true, .example = "[db, web]"},
	{"stacks", "also all present and future services of these stacks", NAMES(stacks), .in_specs = true,
	 .example = "[shop]"},
	{"match-labels", "also the VMs that have all of these labels; {vm-set: NAME} selects the members of a set",
	 MAP(match_labels), .in_specs = true, .example = "{tier: gold}"},
	{"volumes", "volumes that are not disks of these VMs", NAMES(volumes), .in_specs = true,
	 .example = "[archive]"},
	{"sets", "VM sets that move with the plan, besides those that have a member in vms", NAMES(sets),
	 .in_specs = true, .example = "[workers]"},
	{"networks", "how the other site's networks map to this site's; others keep their names",
	 LIST(networks, mapping_kind), .in_specs = true},
	{"load-balancers", "this site's addresses for the other site's load balancers; others keep theirs",
	 LIST(balancers, balancer_kind), .in_specs = true},
	{"interval", "time between checks for a new point", DURATION(interval), .min = USEC_PER_SEC, .max = 24 * HOUR,
	 .preset = "30s", .in_specs = true},
	{"rpo", "the most that a standby may lag; changes are then sent continuously between the points", DURATION(rpo),
	 .min = USEC_PER_SEC, .max = HOUR, .in_specs = true, .example = "5s"},
	{"max-age", "the age of a standby's point that raises an alert", DURATION(max_age), .min = USEC_PER_SEC,
	 .max = 24000 * HOUR, .preset = "15m", .in_specs = true},
	{"delay", "pause after a VM has started, before the next one starts", DURATION(delay), .max = HOUR,
	 .preset = "0s", .in_specs = true},
	{"timeout",
	 "time for a VM to start; then the next one is started anyway. In a test, a container has as long to become "
	 "healthy",
	 DURATION(timeout), .min = USEC_PER_SEC, .max = HOUR, .preset = "2m", .in_specs = true},
	{"allow-unencrypted",
	 "allow plain volumes for the standbys of encrypted disks, if this site cannot encrypt them",
	 BOOL(allow_unencrypted), .preset = "false", .in_specs = true},
	{"test-snapshot", "copy each standby to the built-in storage before a test, so that a failover needs no target",
	 BOOL(test_snapshot), .preset = "false", .in_specs = true},
	{"description", "free-form text, visible to viewers", TEXT(description), .in_specs = true,
	 .example = "shop 12 at headquarters"},
	{"labels", "for filtering lists: kedge recovery-plan ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind recovery_plan_kind = {"recovery-plan", "a recovery plan",
					"VMs and volumes that a second site keeps ready", FIELDS(fields),
					.check = check};
