/* SPDX-License-Identifier: Apache-2.0
 * The fields of a seed file. */
#include "features/fleet/files/seed.h"

#include "proto/resource/table.h"
#include "proto/resource/yaml.h"

#include <string.h>

#define S struct seed_node
static const struct field node_fields[] = {
	{"name", "the node's name", NAME(name), .required = true, .example = "n1"},
	{"listen", "its IP address and port", TEXT(listen), .required = true, .example = "10.0.12.1:7443"},
	{"zone", "its failure zone", NAME(zone), .example = "rack-1"},
};
static const struct kind node_table = {"node", "a node", "a machine of the cluster", FIELDS(node_fields)};
#undef S

#define S struct seed_fleet
static const struct field fleet_fields[] = {
	{"token", "from kedge fleet token", TEXT(token), .required = true, .example = "kedge-fleet:..."},
	{"role", "the most that the hub may do", ROLE(role), .preset = "viewer"},
	{"proxy", "[USER:PASSWORD@]HOST:PORT of an HTTP proxy", TEXT(proxy)},
	{"witness", "take a witness from a host of the hub", BOOL(witness), .preset = "false"},
	{"delegate-identity", "the hub may define identity providers", BOOL(delegate_identity), .preset = "false"},
	{"delegate-secrets", "the hub may define and use secrets", BOOL(delegate_secrets), .preset = "false"},
};
static const struct kind fleet_table = {"fleet", "a fleet", "the enrolment at a hub", FIELDS(fleet_fields)};
#undef S

#define S struct seed_file
static const struct field fields[] = {
	{"cluster", "the cluster's name", NAME(cluster), .required = true, .example = "shop-12"},
	{"secret", "lets the machines join", TEXT(secret), .required = true,
	 .example = "the output of openssl rand -hex 32"},
	{"nodes", "the first one forms the cluster", LIST(nodes, node_table), .required = true,
	 .example = "[{name: n1, listen: '10.0.12.1:7443'}]"},
	{"timing", "the timing profile; wan for a distant witness", ENUM(timing, "lan", "wan"), .preset = "lan"},
	{"fleet", "the hub to enrol at", GROUP(fleet, fleet_table)},
};
static const struct kind table = {"seed", "a seed file", "an unattended set-up", FIELDS(fields)};

static int check(const struct seed_file *s, const struct msgpack_object *root, struct mistake *m)
{
	if (!fleet_is_key(s->secret))
		return mistake_set(m, unpack_key(root, "secret"),
				   "secret must be 64 hexadecimal digits: use openssl rand -hex 32");
	if (s->fleet.witness && s->n_nodes != 2)
		return mistake_set(m, unpack_key(root, "nodes"), "fleet.witness requires exactly two nodes");
	for (size_t i = 0; i < s->n_nodes; i++)
		for (size_t k = 0; k < i; k++)
			if (strcmp(s->nodes[i].name, s->nodes[k].name) == 0 ||
			    strcmp(s->nodes[i].listen, s->nodes[k].listen) == 0)
				return mistake_set(m, unpack_key(root, "nodes"),
						   "two nodes have the same name or address");
	return 0;
}

/* Only the host image's installer has the rules for these settings. It removes them from the file that it passes on. */
static int refuse_host(const struct msgpack_object *root, struct mistake *m)
{
	const struct msgpack_object *nodes = unpack_key(root, "nodes"), *host = unpack_key(root, "host");

	for (size_t i = 0; !host && i < unpack_count(nodes); i++)
		host = unpack_key(unpack_at(nodes, i), "host");
	if (!host)
		return 0;
	return mistake_set(m, host,
			   "host is only for the host image's installer: check this file with deploy/os/kedge-os "
			   "check-seed FILE, or remove host");
}

static int take(void *arg, const struct yaml_value *v)
{
	struct seed_file *s = arg;
	struct mistake m = {0};

	if (s->said)
		return yaml_say(v->source, yaml_find(v, v->root), "a seed file has one document");
	if (refuse_host(v->root, &m) < 0 || kind_read(&table, v->root, "/", s, &m) < 0 || check(s, v->root, &m) < 0)
		return yaml_say(v->source, yaml_find(v, m.at), m.text);
	return 0;
}

int seed_file_read(const char *file, const struct buf *text, struct seed_file *ret, struct err *e)
{
	const struct yaml_source source = {file, text, e};
	int rc;

	*ret = (struct seed_file){0};
	rc = text->len > 0 ? yaml_each(&source, take, ret) : 0;
	return rc == 0 && ret->n_nodes == 0 ? yaml_say(&source, (struct yaml_place){0}, "the file lists no nodes") : rc;
}
