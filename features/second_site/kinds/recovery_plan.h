/* SPDX-License-Identifier: Apache-2.0
 * The spec of a recovery plan. */
#ifndef KEDGE_RESOURCE_KINDS_RECOVERY_PLAN_H
#define KEDGE_RESOURCE_KINDS_RECOVERY_PLAN_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define RECOVERY_PLANS_MAX    8
#define RECOVERY_VMS_MAX      64
#define RECOVERY_VOLUMES_MAX  64
#define RECOVERY_MEMBERS_MAX  (RECOVERY_VMS_MAX + RECOVERY_VOLUMES_MAX)
#define RECOVERY_NETWORKS_MAX 16
#define RECOVERY_OBJECTS_MAX  32 /* the limit for each of stacks, VM sets and load balancer addresses */
#define CLUSTER_ID_BYTES      40

/* Maps the other site's network @from to this site's network @to, or to @test during a test. */
struct network_mapping {
	uint64_t said;
	char from[NAME_BYTES_MAX], to[NAME_BYTES_MAX], test[NAME_BYTES_MAX];
	bool keep_addresses;
};

/* The address that a load balancer of the other site gets at this site. */
struct balancer_mapping {
	uint64_t said;
	char name[NAME_BYTES_MAX], address[16];
};

struct recovery_plan_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char target[NAME_BYTES_MAX];
	char peer[CLUSTER_ID_BYTES];
	uint32_t n_vms;
	char vms[RECOVERY_VMS_MAX][NAME_BYTES_MAX];
	uint32_t n_stacks, n_match_labels;
	char stacks[RECOVERY_OBJECTS_MAX][NAME_BYTES_MAX];
	struct named_text match_labels[LABELS_MAX];
	uint32_t n_volumes;
	char volumes[RECOVERY_VOLUMES_MAX][NAME_BYTES_MAX];
	uint32_t n_networks;
	struct network_mapping networks[RECOVERY_NETWORKS_MAX];
	uint32_t n_sets, n_balancers;
	char sets[RECOVERY_OBJECTS_MAX][NAME_BYTES_MAX];
	struct balancer_mapping balancers[RECOVERY_OBJECTS_MAX];
	usec_t interval, max_age, delay, timeout;
	usec_t rpo; /* the recovery point objective; 0: no deltas are sent */
	bool allow_unencrypted, test_snapshot;
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];

	/* site_plans_refresh() derives these fields. The first @n_named of @vms are named in the spec, and the VMs
	 * selected by stack or label follow. @members has the volumes, named by site_volume_member(), and then all
	 * VMs. */
	uint32_t n_named, n_members;
	char members[RECOVERY_MEMBERS_MAX][NAME_BYTES_MAX];
};

/* [any] Returns true if @member is one of the plan's members. */
bool recovery_plan_lists(const struct recovery_plan_spec *plan, const char *member);
/* [any] Returns true if the plan selects VMs by stack or label. */
bool recovery_plan_has_selector(const struct recovery_plan_spec *plan);
/* [any] Returns true if the plan's stacks or match-labels select a VM with these @labels. */
bool recovery_plan_selects(const struct recovery_plan_spec *plan, const struct msgpack_object *labels);
/* [any] Returns true if the plan's `sets` field names @set. */
bool recovery_plan_has_set(const struct recovery_plan_spec *plan, const char *set);
/* [any] Returns the plan's mapping for the other site's @network. If the plan specifies no `to`, that field is @network
 * itself. */
struct network_mapping recovery_plan_mapping(const struct recovery_plan_spec *plan, const char *network);

extern const struct kind recovery_plan_kind;

#endif
