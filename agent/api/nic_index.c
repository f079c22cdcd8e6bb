/* SPDX-License-Identifier: Apache-2.0
 * The addresses that existing VMs use. */
#include "agent/api/nic_index.h"

#include "agent/api/api.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>

void nic_index_load_assigned(struct nic_index *index, struct api *api)
{
	if (index->assigned)
		return;
	index->assigned = networks_given(api->store, &index->n_assigned);
	index->ipv4 = xcalloc(index->n_assigned + 1, sizeof *index->ipv4);
	for (size_t i = 0; i < index->n_assigned; i++) {
		struct in_addr in;

		if (inet_pton(AF_INET, index->assigned[i].address, &in) == 1)
			index->ipv4[i] = ntohl(in.s_addr);
	}
}

void nic_index_load_macs(struct nic_index *index, struct api *api)
{
	struct hypervisor_cards *nics;
	char(*vms)[NAME_BYTES_MAX];
	size_t n;

	if (index->macs)
		return;
	nics = xcalloc(1, sizeof *nics);
	vms = xcalloc(VMS_MAX, sizeof *vms);
	n = store_vms_saying(api->store, "mac", vms, VMS_MAX);
	index->macs = xcalloc(n * VM_CARDS_MAX + 1, sizeof *index->macs);
	for (size_t i = 0; i < n; i++) {
		cards_on(api->store, vms[i], "", nics);
		for (size_t k = 0; k < nics->n; k++) {
			struct nic_owner *owner = &index->macs[index->n_macs++];

			text_fit(owner->vm, sizeof owner->vm, vms[i]);
			text_fit(owner->text, sizeof owner->text, nics->v[k].mac);
		}
	}
	free(vms);
	free(nics);
}

void nic_index_load_observed(struct nic_index *index, struct api *api)
{
	const struct store_vm *vms;
	size_t n;

	if (index->observed)
		return;
	vms = node_vms(api->node, &n);
	index->observed = xcalloc(n + 1, sizeof *index->observed);
	for (size_t i = 0; i < n; i++) {
		char addresses[REASON_BYTES_MAX];
		struct nic_owner *owner;

		if (vms[i].owner == 0)
			continue;
		owner = &index->observed[index->n_observed++];
		store_vm_answers(api->store, &vms[i], addresses);
		text_fit(owner->vm, sizeof owner->vm, vms[i].spec.name);
		(void)snprintf(owner->text, sizeof owner->text, " %s,", addresses);
	}
}

void nic_index_free(struct nic_index *index)
{
	free(index->assigned);
	free(index->ipv4);
	free(index->macs);
	free(index->observed);
	*index = (struct nic_index){0};
}
