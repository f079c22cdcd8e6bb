/* SPDX-License-Identifier: Apache-2.0
 * Server operations for passthrough devices. */
#include "agent/api/kinds.h"

#include "agent/api/requests/scope.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool differ(const char *a, const char *b)
{
	return a[0] && b[0] && strcmp(a, b) != 0;
}

/* Only a USB entry accepts any ID. */
static bool ids_overlap(const struct device_node *a, const struct device_node *b)
{
	if (strcmp(a->id, DEVICE_ID_ANY) == 0 || strcmp(b->id, DEVICE_ID_ANY) == 0)
		return !a->address[0] && !b->address[0] && !a->path[0] && !b->path[0];
	return strcmp(a->id, b->id) == 0;
}

/* Could both entries select the same hardware? */
static bool overlap(const struct device_node *a, const struct device_node *b)
{
	return b && ids_overlap(a, b) && !differ(a->serial, b->serial) && !differ(a->port, b->port) &&
	       !differ(a->address, b->address) && !differ(a->path, b->path);
}

static int check_overlap(struct plan *plan, const char *other, struct mistake *m)
{
	const struct device_spec *spec = plan->spec;
	struct device_spec *theirs = xcalloc(1, sizeof *theirs);
	int rc = 0;

	(void)devices_load(plan->api->store, other, theirs);
	for (size_t i = 0; i < spec->n_nodes && rc == 0; i++)
		if (overlap(&spec->nodes[i], device_spec_on(theirs, spec->nodes[i].node)))
			rc = mistake_in(m, NULL, "nodes",
					"node %s: device '%s' may select the same hardware; give both a different "
					"serial, port or address",
					spec->nodes[i].node, other);
	free(theirs);
	return rc;
}

static int refuse_node(const struct device_spec *spec, const struct device_node *entry, struct mistake *m)
{
	char field[48];

	(void)snprintf(field, sizeof field, "nodes.%td.node", entry - spec->nodes);
	return mistake_reference(m, mistake_set(m, NULL, "node '%s' not found (kedge node ls)", entry->node), field);
}

/* The entry of a node that was removed may stay, for its replacement. */
static int validate(struct plan *plan, struct mistake *m)
{
	const struct device_spec *spec = plan->spec;
	size_t n;
	const struct store_device *all = node_devices(plan->api->node, &n);
	int rc = 0;

	for (const struct device_node *entry = spec->nodes; entry < spec->nodes + spec->n_nodes; entry++)
		if (!method_find_node(plan->api, entry->node) && !(plan->old && device_spec_on(plan->old, entry->node)))
			return refuse_node(spec, entry, m);
	for (size_t i = 0; i < n && rc == 0; i++)
		if (strcmp(all[i].name, plan->name) != 0)
			rc = check_overlap(plan, all[i].name, m);
	return rc;
}

struct device_on_node {
	const char *node, *problem;
	bool is_available;
};

#define S struct device_on_node
static const struct result_key on_node_keys[] = {
	{"node", RESULT_STRING, FROM(node)},
	{"available", RESULT_BOOLEAN, FROM(is_available)},
	{"problem", RESULT_STRING | OR_NULL, FROM(problem)},
	{0},
};
#undef S
static const struct result on_node_result = {"DeviceOnNode", on_node_keys};

struct device_row {
	struct api *api;
	const char *name, *vm;
};

static void put_nodes(const void *row, struct result_out *out)
{
	const struct device_row *d = row;
	struct device_spec *spec = xcalloc(1, sizeof *spec);

	(void)devices_load(d->api->store, d->name, spec);
	for (size_t i = 0; i < spec->n_nodes; i++) {
		struct device_on_node on = {.node = spec->nodes[i].node};
		node_id_t node = method_find_node(d->api, on.node);
		char problem[REASON_BYTES_MAX] = "";
		struct node_peer_status s = {0};

		if (node)
			node_peer_status(d->api->node, node, &s);
		on.is_available =
			(s.lease || node == d->api->self) && node_has_device(d->api->node, node, d->name, problem);
		on.problem = on.is_available ? nullptr : problem[0] ? problem : "the node has not reported";
		result_put_row(out, &on);
	}
	free(spec);
}

#define S struct device_row
static const struct result_key status_keys[] = {
	{"vm", RESULT_STRING | OR_NULL, FROM(vm), .help = "that uses it"},
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_nodes, .of = &on_node_result},
	{0},
};
#undef S
static const struct result status_result = {"DeviceStatus", status_keys};

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	struct resource_key users[PROJECTS_MAX + 1]; /* projects sort before the VM */
	size_t n = store_resource_users(api->store, device_kind.name, name, users, ARRAY_LEN(users));
	bool has_vm =
		n > 0 && strcmp(users[n - 1].kind, "vm") == 0 && scope_shows(api, api->caller, "vm", users[n - 1].name);

	result_pack(p, &status_result, &(struct device_row){api, name, has_vm ? users[n - 1].name : nullptr});
}

/* A mapping gives a guest hardware of the host, so only administrators define one. */
const struct kind_ops device_ops = {
	.kind = &device_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_OPERATOR, .grants = ACCESS_SHOWN},
	.limit = DEVICES_MAX,
	.validate = validate,
	.status = pack_status,
	.status_result = &status_result,
};
