/* SPDX-License-Identifier: Apache-2.0
 * The placement rules of a VM. */
#ifndef KEDGE_RESOURCE_PLACEMENT_H
#define KEDGE_RESOURCE_PLACEMENT_H

#include "proto/resource/kind.h"

#define PLACEMENT_NAMES_MAX  16
#define PLACEMENT_LABELS_MAX 4
#define TAKEOVER_WAIT_MAX    (600 * USEC_PER_SEC)

struct vm_group {
	uint64_t said;
	char group[NAME_BYTES_MAX]; /* "": none */
	char mode[8], scope[8];
};

struct vm_placement {
	uint64_t said;
	uint32_t n_nodes, n_zones, n_node_labels, n_prefer_labels, n_after, n_after_healthy, n_after_completed;
	char nodes[PLACEMENT_NAMES_MAX][NAME_BYTES_MAX], zones[PLACEMENT_NAMES_MAX][NAME_BYTES_MAX];
	struct named_text node_labels[PLACEMENT_LABELS_MAX], prefer_labels[PLACEMENT_LABELS_MAX];
	struct vm_group affinity, anti_affinity;
	bool spread_replicas, preemptible, skip_balancing;
	char after[VM_AFTER_MAX][NAME_BYTES_MAX];
	char after_healthy[VM_AFTER_MAX][NAME_BYTES_MAX], after_completed[VM_AFTER_MAX][NAME_BYTES_MAX];
	usec_t after_delay, after_timeout;
};

extern const struct kind placement_kind;

/* [any] Read only the placement from a VM's stored spec, which may be NULL. */
void placement_read(const struct msgpack_object *stored, struct vm_placement *ret);
/* [any] Likewise its ha.takeover-wait; 0: it has none. */
usec_t placement_read_takeover_wait(const struct msgpack_object *stored);

#endif
