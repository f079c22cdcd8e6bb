/* SPDX-License-Identifier: Apache-2.0
 * The fields of a VPN. Its values reach the configuration of other programs, so only canonical forms are accepted. */
#include "features/load_balancers/kinds/vpn.h"
#include "proto/resource/table.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEY_DIGITS 43

bool vpn_key_is_valid(const char *text)
{
	return strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/") == KEY_DIGITS &&
	       strchr("AEIMQUYcgkosw048", text[KEY_DIGITS - 1]) && strcmp(text + KEY_DIGITS, "=") == 0;
}

/* An IPv4 address, the @separator and a decimal number. */
static bool parse(const char *text, char separator, uint32_t *ret_address, unsigned long *ret_number)
{
	const char *at = strchr(text, separator);
	char address[64], number[24];
	struct in_addr in = {0};

	if (!at)
		return false;
	*ret_number = strtoul(at + 1, NULL, 10);
	(void)snprintf(address, sizeof address, "%.*s", (int)(at - text), text);
	(void)snprintf(number, sizeof number, "%lu", *ret_number);
	if (inet_pton(AF_INET, address, &in) != 1 || strcmp(number, at + 1) != 0)
		return false;
	*ret_address = ntohl(in.s_addr);
	return true;
}

const char *vpn_subnet_within(const struct vpn_spec *vpn, uint32_t first, uint32_t last)
{
	unsigned long prefix;
	uint32_t address;

	for (const struct vpn_peer *p = vpn->peers; p < vpn->peers + vpn->n_peers; p++)
		for (size_t i = 0; i < p->n_subnets; i++)
			if (parse(p->subnets[i].subnet, '/', &address, &prefix) && prefix <= 32 && address >= first &&
			    (address | (uint64_t)UINT32_MAX >> prefix) <= last)
				return p->subnets[i].subnet;
	return NULL;
}

static const char *find_error(const struct vpn_peer *p)
{
	unsigned long number;
	uint32_t address;

	if (!vpn_key_is_valid(p->public_key))
		return "public-key must be the output of wg pubkey";
	if (!parse(p->endpoint, ':', &address, &number) || number == 0 || number > UINT16_MAX)
		return "endpoint must be an IPv4 address and a port, such as 203.0.113.5:51820";
	for (size_t i = 0; i < p->n_subnets; i++)
		if (!parse(p->subnets[i].subnet, '/', &address, &number) || number > 32 ||
		    (uint32_t)((uint64_t)address << number) != 0)
			return "subnets must be IPv4 networks without host bits, such as 10.0.0.0/16";
	return p->n_subnets == 0 ? "subnets must not be empty" : NULL;
}

static bool collide(const struct vpn_peer *a, const struct vpn_peer *b)
{
	for (size_t i = 0; i < a->n_subnets; i++)
		for (size_t k = 0; k < b->n_subnets; k++)
			if (strcmp(a->subnets[i].subnet, b->subnets[k].subnet) == 0)
				return true;
	return strcmp(a->name, b->name) == 0 || strcmp(a->public_key, b->public_key) == 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct vpn_spec *vpn = spec;

	for (size_t i = 0; i < vpn->n_peers; i++) {
		const struct msgpack_object *at = unpack_at(unpack_key(root, "peers"), i);
		const struct vpn_peer *p = &vpn->peers[i];

		if (find_error(p))
			return mistake_set(m, at, "peer '%s': %s", p->name, find_error(p));
		for (size_t k = 0; k < i; k++)
			if (collide(p, &vpn->peers[k]))
				return mistake_set(m, at, "peer '%s' repeats the name, key or a subnet of another peer",
						   p->name);
	}
	return 0;
}

#define S struct vpn_subnet
static const struct field subnet_fields[] = {
	{"subnet", "an IPv4 network", TEXT(subnet), .required = true, .example = "10.0.0.0/16"},
};
static const struct kind subnet_kind = {"subnet", "a subnet", "a subnet", FIELDS(subnet_fields)};
#undef S

#define S struct vpn_peer
static const struct field peer_fields[] = {
	{"name", "identifies the peer in the status", NAME(name), .required = true, .example = "headquarters"},
	{"public-key", "the peer's public key", TEXT(public_key), .required = true,
	 .example = "xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg="},
	{"endpoint", "the peer's IPv4 address and UDP port", TEXT(endpoint), .required = true,
	 .example = "203.0.113.5:51820"},
	{"subnets", "the networks behind the peer; AllowedIPs in WireGuard", LIST(subnets, subnet_kind),
	 .by_name = true, .required = true, .example = "[10.0.0.0/16]"},
};
static const struct kind peer_kind = {"peer", "a peer", "a WireGuard peer", FIELDS(peer_fields)};
#undef S

#define S struct vpn_spec
static const struct field fields[] = {
	{"kind", VPN_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique in the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER, .example = "company"},
	{"network", "the managed network that the peers reach", NAME(network), .required = true, .refers_to = "network",
	 .counts = COUNTS_NEVER, .in_specs = true, .is_column = true, .example = "back"},
	{"secret", "the secret with the private key, from wg genkey", NAME(secret), .required = true,
	 .refers_to = "secret", .in_specs = true, .example = "vpn-key"},
	{"port", "the UDP port on the nodes; each VPN needs its own", U32(port), .min = 1024, .max = UINT16_MAX,
	 .preset = "51820", .in_specs = true},
	{"peers", "the WireGuard peers", LIST(peers, peer_kind), .in_specs = true,
	 .example = "[{name: hq, public-key: KEY, endpoint: '203.0.113.5:51820', subnets: [10.0.0.0/16]}]"},
	{"description", "free-form description", TEXT(description), .in_specs = true, .example = "to headquarters"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind vpn_kind = {VPN_KIND, "a VPN", "the WireGuard peers of a managed network", FIELDS(fields),
			      .check = check};
