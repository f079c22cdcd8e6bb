/* SPDX-License-Identifier: Apache-2.0
 * The fields of a load balancer. */
#include "features/load_balancers/kinds/load_balancer.h"
#include "proto/resource/table.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

uint16_t balancer_port_parse(const char *text, bool *ret_is_udp)
{
	const char *rest = text + strspn(text, "0123456789");
	unsigned long port = strtoul(text, NULL, 10);

	*ret_is_udp = strcmp(rest, "/udp") == 0;
	return port <= UINT16_MAX && (!rest[0] || *ret_is_udp || strcmp(rest, "/tcp") == 0) ? (uint16_t)port : 0;
}

static int check_ports(const struct balancer_spec *b, const struct msgpack_object *at, struct mistake *m)
{
	bool has_tcp = false, is_udp, other_is_udp;

	for (size_t i = 0; i < b->n_ports; i++) {
		uint16_t port = balancer_port_parse(b->ports[i].port, &is_udp);

		if (port == 0)
			return mistake_set(m, at, "invalid port '%s': use a number such as 80 or 53/udp",
					   b->ports[i].port);
		for (size_t k = 0; k < i; k++)
			if (balancer_port_parse(b->ports[k].port, &other_is_udp) == port && other_is_udp == is_udp)
				return mistake_set(m, at, "port %s appears twice", b->ports[i].port);
		has_tcp |= !is_udp;
	}
	if (!has_tcp && !b->check.port && strcmp(b->check.type, "none") != 0)
		return mistake_set(m, at,
				   "UDP ports cannot be checked: set check.port to a TCP port, or check.type to none");
	return 0;
}

static bool is_path(const char *path)
{
	for (const unsigned char *c = (const unsigned char *)path; *c; c++)
		if (*c <= ' ' || *c > '~')
			return false;
	return path[0] == '/';
}

int balancer_check_address(const char *address, const struct msgpack_object *root, struct mistake *m)
{
	uint8_t ip[4];

	if (inet_pton(AF_INET, address, ip) != 1 || ip[0] == 0 || ip[0] == 127 || ip[0] >= 224)
		return mistake_set(m, unpack_key(root, "address"),
				   "address must be an IPv4 host address without a prefix length");
	return 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct balancer_spec *b = spec;
	int rc = balancer_check_address(b->address, root, m);

	if (rc < 0)
		return rc;
	if (b->n_ports == 0 || b->n_match_labels == 0)
		return mistake_in(m, root, b->n_ports == 0 ? "ports" : "match-labels",
				  "ports and match-labels must not be empty");
	if (b->check.path[0] && (!is_path(b->check.path) || strcmp(b->check.type, "http") != 0))
		return mistake_set(m, unpack_key(root, "check"),
				   "check.path needs type: http, and must be a percent-encoded path such as /healthz");
	if (b->check.host[0] && strcmp(b->check.type, "http") != 0)
		return mistake_set(m, unpack_key(root, "check"), "check.host needs type: http");
	return check_ports(b, unpack_key(root, "ports"), m);
}

#define S struct balancer_port
static const struct field port_fields[] = {
	{"port", "a TCP port; append /udp for UDP", TEXT(port), .required = true, .example = "53/udp"},
	{"target", "the port of the VMs; 0 means the same", U32(target), .max = UINT16_MAX, .preset = "0"},
	{"match-labels", "send this port only to those selected VMs that also have these labels", MAP(match_labels),
	 .example = "{role: api}"},
};
static const struct kind port_kind = {"port", "a port", "a published port", FIELDS(port_fields)};
#undef S

#define S struct balancer_check
static const struct field check_fields[] = {
	{"type", "what must respond", ENUM(type, "tcp", "http", "none"), .preset = "tcp"},
	{"port", "a TCP port of the VMs; 0 means the first TCP target of each", U32(port), .max = UINT16_MAX,
	 .preset = "0"},
	{"path", "the HTTP path, which must return a status from 200 to 399; / if omitted", TEXT(path),
	 .example = "/healthz"},
	{"host", "the name in the HTTP Host header; the VM's address if omitted", NAME(host),
	 .example = "shop.example.com"},
	{"interval", "time between probes", DURATION(interval), .min = USEC_PER_SEC, .max = 3600 * USEC_PER_SEC,
	 .preset = "2s"},
	{"timeout", "time limit of one probe", DURATION(timeout), .min = USEC_PER_SEC, .max = 60 * USEC_PER_SEC,
	 .preset = "2s"},
	{"failures", "consecutive failures after which a VM gets no new connections", U32(failures), .min = 1,
	 .max = 100, .preset = "2"},
	{"partial", "only some VMs are expected to pass; the others get no traffic, but count as healthy",
	 BOOL(partial), .preset = "false"},
};
static const struct kind check_kind = {"check", "a health check", "a health check", FIELDS(check_fields)};
#undef S

#define S struct balancer_spec
static const struct field fields[] = {
	{"kind", BALANCER_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique in the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER, .example = "web"},
	PROJECT_FIELD,
	{"address", "an unused IPv4 address in the nodes' subnet, outside the DHCP range", TEXT(address),
	 .required = true, .counts = COUNTS_NEVER, .in_specs = true, .is_column = true, .example = "192.168.1.80"},
	{"shares-address", "other load balancers of the project may have the same address, with other ports",
	 BOOL(shares_address), .preset = "false", .in_specs = true},
	{"network", "the network of the address; not a managed one", NAME(network), .refers_to = "network",
	 .preset = "lan", .counts = COUNTS_NEVER, .in_specs = true},
	{"ports", "the published ports", LIST(ports, port_kind), .by_name = true, .required = true, .in_specs = true,
	 .example = "[80, {port: 443, target: 8443}, 53/udp]"},
	{"match-labels", "send traffic to the VMs of the project that have all these labels", MAP(match_labels),
	 .required = true, .in_specs = true, .example = "{vm-set: web}"},
	{"backend-network",
	 "the network in which the VMs are reached, such as a managed one; that of the address if omitted",
	 NAME(backend_network), .refers_to = "network", .in_specs = true, .example = "back"},
	{"algorithm", "source-hash sends a client to the same VM while the healthy VMs stay the same",
	 ENUM(algorithm, "round-robin", "source-hash"), .preset = "round-robin", .in_specs = true},
	{"check", "decides which VMs get new connections", GROUP(check, check_kind), .in_specs = true},
	{"drain", "time for open connections before a VM set shuts a member down, or a backend is patched",
	 DURATION(drain), .max = 86400 * USEC_PER_SEC, .preset = "30s", .in_specs = true},
	{"description", "free-form description", TEXT(description), .in_specs = true, .example = "the shop's web site"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind load_balancer_kind = {BALANCER_KIND, "a load balancer",
					"a highly available address that forwards TCP and UDP to VMs", FIELDS(fields),
					.check = check};
