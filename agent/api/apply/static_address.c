/* SPDX-License-Identifier: Apache-2.0
 * Validates the static address, gateway and DNS settings of a NIC. */
#include "agent/api/apply/static_address.h"

#include "agent/api/vms/firewall.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

void static_address_split(struct vm_card *nic)
{
	char *slash = strchr(nic->address, '/');
	uint32_t prefix;

	if (!slash || !is_ip(nic->address, true))
		return;
	prefix = (uint32_t)strtoul(slash + 1, NULL, 10);
	if (prefix == 0 || (nic->prefix && nic->prefix != prefix))
		return;
	nic->prefix = prefix;
	*slash = '\0';
}

static bool is_same_subnet(const uint8_t *a, const uint8_t *b, uint32_t prefix)
{
	for (uint32_t bit = 0; bit < prefix; bit++)
		if ((a[bit / 8] ^ b[bit / 8]) & 0x80 >> bit % 8)
			return false;
	return true;
}

static const char *check_gateway(const struct vm_card *nic)
{
	int family = strchr(nic->address, ':') ? AF_INET6 : AF_INET;
	struct in6_addr address = {0}, gateway = {0};

	if (inet_pton(family, nic->address, &address) != 1 || inet_pton(family, nic->gateway, &gateway) != 1)
		return "gateway must be an IP address of the same family as address";
	if (memcmp(address.s6_addr, gateway.s6_addr, sizeof address.s6_addr) == 0)
		return "gateway must differ from address";
	if (family == AF_INET6 && IN6_IS_ADDR_LINKLOCAL(&gateway))
		return NULL;
	if (!is_same_subnet(address.s6_addr, gateway.s6_addr, nic->prefix))
		return "gateway is outside the subnet of address; check both and the prefix length";
	return NULL;
}

static const char *check_ipv4(const struct vm_card *nic)
{
	struct in_addr address;
	uint32_t mask, host;

	if (inet_pton(AF_INET, nic->address, &address) != 1 || nic->prefix == 31 || nic->prefix == 32)
		return NULL;
	if (nic->prefix > 32)
		return "prefix must be from 1 to 32 for an IPv4 address";
	mask = UINT32_MAX >> nic->prefix;
	host = ntohl(address.s_addr) & mask;
	return host == 0 || host == mask ? "address is the network or broadcast address of its subnet" : NULL;
}

static const char *check_dns(const struct vm_card *nic)
{
	for (size_t i = 0; i < nic->n_dns; i++)
		if (!is_ip(nic->dns[i].text, false))
			return "dns must list IP addresses, such as [192.168.1.1]";
	return NULL;
}

const char *static_address_check(const struct vm_card *nic, bool has_dhcp, const char **ret_field)
{
	const char *error = NULL;

	*ret_field = "address";
	if (nic->prefix || nic->gateway[0]) {
		if (has_dhcp)
			return "a managed network configures its guests by DHCP; remove the prefix length and gateway";
		if (!nic->prefix && !nic->address[0]) {
			*ret_field = "gateway";
			return "a gateway requires an address with a prefix length; remove it to use DHCP";
		}
		if (nic->prefix == 0 || nic->address[0] == '\0')
			return "a static configuration requires an address with a prefix length, such as "
			       "192.168.1.50/24";
		error = check_ipv4(nic);
	}
	if (!error && nic->gateway[0]) {
		*ret_field = "gateway";
		error = check_gateway(nic);
	}
	if (!error) {
		*ret_field = "dns";
		error = check_dns(nic);
	}
	return error;
}

static void pack_list(const char *key, const struct dns_entry *entries, size_t n, struct pack *p)
{
	if (n == 0)
		return;
	pack_key(p, key);
	pack_array(p);
	for (size_t i = 0; i < n; i++)
		pack_str(p, entries[i].text);
	pack_end(p);
}

void static_address_pack(const struct vm_card *nic, struct pack *p)
{
	if (nic->prefix)
		pack_kv_u64(p, "prefix", nic->prefix);
	if (nic->gateway[0])
		pack_kv_str(p, "gateway", nic->gateway);
	pack_list("dns", nic->dns, nic->n_dns, p);
	pack_list("search", nic->search, nic->n_search, p);
}
