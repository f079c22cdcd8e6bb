/* SPDX-License-Identifier: Apache-2.0
 * Which IP addresses a NIC may have. An address is unique only among networks that share their addresses. Everything
 * is [loop]. */
#ifndef KEDGE_API_NIC_ADDRESSES_H
#define KEDGE_API_NIC_ADDRESSES_H

#include "agent/api/kinds.h"

struct nic_refusal {
	size_t nic;
	const char *field;
	char text[REASON_BYTES_MAX];
};

/* Check the addresses of @new, the VM @vm, and note them in @places. A NIC that gets its address from Kedge's DHCP and
 * has none gets the one from @old, or a free one. */
bool nic_addresses_assign(struct api *api, struct apply_places *places, const char *vm, const struct vm_spec *old,
			  struct vm_spec *new, struct nic_refusal *ret);

/* Whether the address of @nic could have been chosen automatically now. */
bool nic_address_is_free(struct api *api, struct apply_places *places, const struct vm_card *nic);
/* Whether a VM has @address in @network, by its definition or as it was observed. */
bool nic_address_has_vm(struct api *api, struct apply_places *places, const char *network, const char *address);

/* Refuse a change of a network that would bring two VMs with the same address into one segment. */
int nic_addresses_check_network(const struct plan *plan, struct mistake *m);

#endif
