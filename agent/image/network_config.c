/* SPDX-License-Identifier: Apache-2.0
 * Generates cloud-init's network-config (version 2) from a VM's NICs.
 *
 * No entry has set-name: cloud-init fails if an interface that it should rename is absent. All strings were validated
 * by apply and need no escaping. */
#include "agent/image/network_config.h"

#include <string.h>

#define METRIC_STEP 100 /* the default route of an earlier NIC takes precedence */

bool network_config_is_required(const struct vm_spec *vm)
{
	for (size_t i = 0; i < vm->n_networks; i++)
		if (vm->networks[i].prefix || vm->networks[i].n_dns || vm->networks[i].n_search)
			return true;
	return false;
}

/* By default, systemd-networkd derives its identity from /etc/machine-id, which a copy shares with its original. */
static void write_dhcp(const struct vm_spec *vm, unsigned metric, bool use_dns, struct buf *ret)
{
	buf_printf(ret, "    dhcp4: true\n    dhcp4-overrides: {route-metric: %u%s}\n", metric,
		   use_dns ? "" : ", use-dns: false");
	if (vm->hardware >= VM_HARDWARE_GENERATION || vm->dhcp_by_mac)
		buf_printf(ret, "    dhcp-identifier: mac\n");
}

/* Older releases of cloud-init reject "to: default". */
static void write_static(const struct vm_card *nic, unsigned metric, struct buf *ret)
{
	buf_printf(ret, "    addresses: [\"%s/%u\"]\n", nic->address, nic->prefix);
	if (nic->gateway[0])
		buf_printf(ret, "    routes: [{to: \"%s/0\", via: \"%s\", metric: %u}]\n",
			   strchr(nic->gateway, ':') ? "::" : "0.0.0.0", nic->gateway, metric);
}

static void write_list(const char *key, const struct dns_entry *entries, size_t n, struct buf *ret)
{
	if (n > 0)
		buf_printf(ret, "      %s:\n", key);
	for (size_t i = 0; i < n; i++)
		buf_printf(ret, "      - \"%s\"\n", entries[i].text);
}

static void write_nic(const struct vm_spec *vm, unsigned position, struct buf *ret)
{
	const struct vm_card *nic = &vm->networks[position - 1];

	buf_printf(ret, "  enp%us0:\n    match: {macaddress: \"%s\"}\n", VM_CARD_BUS(nic->slot), nic->mac);
	if (position > 1)
		buf_printf(ret, "    optional: true\n");
	if (nic->prefix)
		write_static(nic, position * METRIC_STEP, ret);
	else
		write_dhcp(vm, position * METRIC_STEP, nic->n_dns == 0, ret);
	if (nic->n_dns || nic->n_search)
		buf_printf(ret, "    nameservers:\n");
	write_list("addresses", nic->dns, nic->n_dns, ret);
	write_list("search", nic->search, nic->n_search, ret);
}

void network_config_write(const struct vm_spec *vm, struct buf *ret)
{
	unsigned used = 0;

	buf_printf(ret, "version: 2\nethernets:\n");
	for (unsigned i = 0; i < vm->n_networks; i++) {
		write_nic(vm, i + 1, ret);
		used |= 1U << vm->networks[i].slot;
	}
	/* Empty slots are configured in advance, by their predictable names, so that a hot-plugged NIC comes up. */
	for (unsigned slot = 1; slot <= VM_CARDS_RESERVED; slot++) {
		if (used & 1U << slot)
			continue;
		if (strcmp(vm->devices, "legacy") == 0)
			buf_printf(ret, "  ens%u:\n", vm_legacy_pci_slot(&(struct vm_card){.slot = slot}));
		else
			buf_printf(ret, "  enp%us0:\n", slot);
		buf_printf(ret, "    optional: true\n");
		write_dhcp(vm, (VM_CARDS_RESERVED + slot) * METRIC_STEP, true, ret);
	}
}
