/* SPDX-License-Identifier: Apache-2.0
 * The addresses that existing VMs use, read once per apply request instead of once per document. A request restarts
 * with an empty index when the state changes. Everything is [loop]. */
#ifndef KEDGE_API_NIC_INDEX_H
#define KEDGE_API_NIC_INDEX_H

#include "net/lan/lan.h"

struct api;

struct nic_owner {
	char vm[NAME_BYTES_MAX];
	char text[REASON_BYTES_MAX + 2];
};

struct former_address {
	uint32_t ipv4;
	uint32_t next; /* the lowest higher one that no deleted VM had */
};

/* Zero it first. Each list is NULL until its function below has loaded it. */
struct nic_index {
	struct lan_given *assigned;
	size_t n_assigned;
	struct nic_owner *macs;
	size_t n_macs;
	struct nic_owner *observed;
	size_t n_observed;
	struct former_address *former; /* of deleted VMs, in ascending order */
	size_t n_former;
};

/* The IP addresses in VM definitions. */
void nic_index_load_assigned(struct nic_index *index, struct api *api);

/* All MAC addresses of the VMs that specify at least one. */
void nic_index_load_macs(struct nic_index *index, struct api *api);

/* The IP addresses at which placed guests were seen, as " A, B,": each between a space and a comma. */
void nic_index_load_observed(struct nic_index *index, struct api *api);

/* An IPv4 address from @from to below @end that is not in @given, or 0. Those of VMs that can be
 * undeleted come last. */
uint32_t nic_index_find_free(struct nic_index *index, struct api *api, const uint32_t *given, size_t n_given,
			     uint32_t from, uint32_t end);

void nic_index_free(struct nic_index *index);

#endif
