/* SPDX-License-Identifier: Apache-2.0
 * The MAC addresses of a VM's NICs. */
#include "agent/api/vms/macs.h"

#include "agent/api/api.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The VM's own address is for the first card; the others have one that follows from it. */
void mac_of_slot(const char *mac, uint32_t slot, char ret[18])
{
	(void)snprintf(ret, 18, "%02x%.15s", (unsigned)(strtoul(mac, NULL, 16) + 4 * slot) & 0xff, mac + 2);
}

size_t macs_of_vm(struct store *store, const struct store_vm *vm, char ret[VM_CARDS_MAX][18])
{
	struct vm_spec spec;

	spec_of_vm(store, vm->spec.name, &spec);
	for (size_t i = 0; i < spec.n_networks; i++)
		if (spec.networks[i].mac[0])
			memcpy(ret[i], spec.networks[i].mac, sizeof ret[i]);
		else
			mac_of_slot(vm->mac, spec.networks[i].slot - 1, ret[i]);
	return spec.n_networks;
}
