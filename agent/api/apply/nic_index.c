/* SPDX-License-Identifier: Apache-2.0
 * The addresses that existing VMs use. */
#include "agent/api/apply/nic_index.h"

#include "agent/api/api.h"
#include "store/vms/deleted.h"
#include "store/database/unreadable.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void nic_index_load_assigned(struct nic_index *index, struct api *api)
{
	if (!index->assigned)
		index->assigned = networks_given(api->store, &index->n_assigned);
}

void nic_index_load_macs(struct nic_index *index, struct api *api)
{
	struct hypervisor_cards *nics;
	char (*vms)[NAME_BYTES_MAX];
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

static void former_cb(void *found, const struct buf *spec)
{
	struct unpack u = {0};
	const struct msgpack_object *nics = unpack_key(store_unpack(&u, spec), "networks");

	for (size_t i = 0; i < unpack_count(nics); i++) {
		struct former_address former = {0};
		char text[INET_ADDRSTRLEN];
		struct in_addr in;

		if (!unpack_str(unpack_key(unpack_at(nics, i), "address"), text, sizeof text) ||
		    inet_pton(AF_INET, text, &in) != 1)
			continue;
		former.ipv4 = ntohl(in.s_addr);
		former.next = former.ipv4 + (former.ipv4 < UINT32_MAX);
		buf_append(found, &former, sizeof former);
	}
	unpack_free(&u);
}

static int compare_former(const void *a, const void *b)
{
	const struct former_address *x = a, *y = b;

	return (x->ipv4 > y->ipv4) - (x->ipv4 < y->ipv4);
}

static void load_former(struct nic_index *index, struct api *api)
{
	struct former_address *all;
	struct buf found = {0};

	if (index->former)
		return;
	store_deleted_each_spec(api->store, former_cb, &found);
	index->n_former = found.len / sizeof *all;
	index->former = all = xcalloc(index->n_former + 1, sizeof *all);
	if (found.len > 0)
		memcpy(all, found.data, found.len);
	buf_free(&found);
	qsort(all, index->n_former, sizeof *all, compare_former);
	for (size_t i = index->n_former; i > 1; i--)
		if (all[i - 2].next >= all[i - 1].ipv4)
			all[i - 2].next = all[i - 1].next;
}

static uint32_t skip_former(const struct nic_index *index, uint32_t address)
{
	const struct former_address key = {.ipv4 = address};
	const struct former_address *found = bsearch(&key, index->former, index->n_former, sizeof key, compare_former);

	return found ? found->next : address;
}

static void mark_used(const uint32_t *addresses, size_t n, uint32_t from, bool *used, size_t n_used)
{
	for (size_t i = 0; i < n; i++)
		if (addresses[i] >= from && addresses[i] - from < n_used)
			used[addresses[i] - from] = true;
}

uint32_t nic_index_find_free(struct nic_index *index, struct api *api, const uint32_t *given, size_t n_given,
			     uint32_t from, uint32_t end)
{
	uint32_t lowest = from, address;
	size_t n;
	bool *used;

	load_former(index, api);
	n = n_given + index->n_former + 1; /* one of so many addresses must be unused */
	used = xcalloc(n, sizeof *used);
	mark_used(given, n_given, from, used, n);
	while (used[lowest - from])
		lowest++;
	address = skip_former(index, lowest);
	while (address < end && used[address - from])
		address = skip_former(index, address + 1);
	free(used);
	if (address < end)
		return address;
	return lowest < end ? lowest : 0;
}

void nic_index_free(struct nic_index *index)
{
	free(index->assigned);
	free(index->macs);
	free(index->observed);
	free(index->former);
	*index = (struct nic_index){0};
}
