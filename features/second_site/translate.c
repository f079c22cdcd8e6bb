/* SPDX-License-Identifier: Apache-2.0
 * Adapts the spec of an object from the other site to this site. It maps networks and addresses as the plan says, and
 * drops references to the other site's nodes and devices. */
#include "features/second_site/objects.h"

#include <errno.h>
#include <string.h>

/* Returns the plan's mapping for the network @name. A missing name means `lan`. */
static struct network_mapping mapping_of(const struct object_sync *c, const struct msgpack_object *name)
{
	char network[NAME_BYTES_MAX] = "lan";

	(void)unpack_str(name, network, sizeof network);
	return recovery_plan_mapping(c->plan, network);
}

/* Packs the spec of a network. An existing managed network keeps its subnet. A new one gets the other site's subnet,
 * unless that is taken here; then the subnet is left out, and this site chooses one. */
static void translate_network(const struct object_sync *c, const struct rebuild_item *item,
			      const struct msgpack_object *spec, const struct msgpack_object *own, struct pack *p)
{
	struct store *store = c->rebuild.task->backups->config.store;

	definition_copy(spec, " nodes subnet number ", p);
	if (!unpack_key(spec, "managed"))
		return;
	definition_copy_key(own, "number", p);
	if (own || !survey_has_clash(store, item, false))
		definition_copy_key(own ? own : spec, "subnet", p);
}

/* Packs the network @name, unless it is empty or already in @seen. */
static void add_network(const char *name, struct buf *seen, struct pack *p)
{
	char padded[NAME_BYTES_MAX] = "";

	text_fit(padded, sizeof padded, name);
	for (size_t at = 0; at < seen->len; at += sizeof padded)
		if (strcmp((const char *)seen->data + at, name) == 0)
			return;
	buf_append(seen, padded, sizeof padded);
	if (name[0])
		pack_str(p, name);
}

/* Packs the spec of a project, with its networks mapped to this site. The project also keeps the networks that it
 * already has here, because standbys at an earlier backup may use them. */
static void translate_project(const struct object_sync *c, const struct msgpack_object *spec,
			      const struct msgpack_object *own, struct pack *p)
{
	const struct msgpack_object *networks = unpack_key(spec, "networks");
	char name[NAME_BYTES_MAX];
	struct buf seen = {0};

	definition_copy(spec, " networks devices addresses ", p);
	pack_key(p, "networks");
	pack_array(p);
	for (size_t i = 0; unpack_str(unpack_at(unpack_key(own, "networks"), i), name, sizeof name); i++)
		add_network(name, &seen, p);
	for (size_t i = 0; i < unpack_count(networks); i++) {
		const struct network_mapping m = mapping_of(c, unpack_at(networks, i));

		add_network(m.to, &seen, p);
		add_network(m.test, &seen, p);
	}
	pack_end(p);
	buf_free(&seen);
}

/* Packs the spec of a load balancer, with this site's networks and address. If the load balancer was created at this
 * site, @original is its spec here, whose address and network are kept. Otherwise @original is NULL. */
static int translate_balancer(const struct object_sync *c, const char *name, const struct msgpack_object *spec,
			      const struct msgpack_object *original, struct pack *p)
{
	const struct network_mapping front = mapping_of(c, unpack_key(spec, "network")),
				     back = mapping_of(c, unpack_key(spec, "backend-network"));

	definition_copy(spec, " address network backend-network ", p);
	if (unpack_key(spec, "backend-network"))
		pack_kv_str(p, "backend-network", back.to);
	if (original) {
		definition_copy_key(original, "address", p);
		definition_copy_key(original, "network", p);
		return 0;
	}
	if (strcmp(front.to, "lan") != 0)
		pack_kv_str(p, "network", front.to);
	for (size_t i = 0; i < c->plan->n_balancers; i++)
		if (strcmp(c->plan->balancers[i].name, name) == 0) {
			pack_kv_str(p, "address", c->plan->balancers[i].address);
			return 0;
		}
	definition_copy_key(spec, "address", p);
	return front.keep_addresses
		       ? 0
		       : err_set(&c->rebuild.task->error, -EINVAL,
				 "needs an address at this site; add it to load-balancers in the recovery plan");
}

/* Packs the @template of a VM set, with this site's networks. Nodes and zones come from @own, the set's current
 * template here, and so do replica counts that exceed this site's nodes. */
static void translate_template(const struct object_sync *c, const struct msgpack_object *template,
			       const struct msgpack_object *own, struct pack *p)
{
	struct store_node hosts[NODES_MAX];
	size_t n_hosts = store_hosts(c->rebuild.task->backups->config.store, hosts, NODES_MAX);
	const struct msgpack_object *item;
	uint64_t replicas;

	definition_copy(template, " networks placement disks ", p);
	pack_key(p, "networks");
	pack_array(p);
	for (size_t i = 0; (item = unpack_at(unpack_key(template, "networks"), i)); i++) {
		const struct network_mapping m = mapping_of(c, unpack_key(item, "network"));

		pack_map(p);
		pack_kv_str(p, "network", m.to);
		definition_copy(item, " network ", p);
		pack_end(p);
	}
	pack_end(p);
	pack_key(p, "disks");
	pack_array(p);
	for (size_t i = 0; (item = unpack_at(unpack_key(template, "disks"), i)); i++) {
		pack_map(p);
		definition_copy(item, " nodes replicas ", p);
		definition_copy_key(unpack_u64(unpack_key(item, "replicas"), &replicas) && replicas <= n_hosts
					    ? item
					    : unpack_at(unpack_key(own, "disks"), i),
				    "replicas", p);
		definition_copy_key(unpack_at(unpack_key(own, "disks"), i), "nodes", p);
		pack_end(p);
	}
	pack_end(p);
	if (!unpack_key(template, "placement"))
		return;
	pack_key(p, "placement");
	pack_map(p);
	definition_copy(unpack_key(template, "placement"), " nodes zones ", p);
	definition_copy_key(unpack_key(own, "placement"), "nodes", p);
	definition_copy_key(unpack_key(own, "placement"), "zones", p);
	pack_end(p);
}

int translate_spec(const struct object_sync *c, const struct rebuild_item *item, const struct msgpack_object *own,
		   bool is_copy, struct buf *ret)
{
	struct pack p = {.out = ret};
	struct unpack u = {0};
	const struct msgpack_object *spec = survey_open_part(item, "spec", &u);
	int rc = 0;

	pack_map(&p);
	if (survey_is_kind(item, "network"))
		translate_network(c, item, spec, own, &p);
	else if (survey_is_kind(item, PROJECT_KIND))
		translate_project(c, spec, own, &p);
	else if (survey_is_kind(item, REBUILD_BALANCER))
		rc = translate_balancer(c, item->key.name, spec, is_copy ? NULL : own, &p);
	else
		definition_copy(spec, " vault template ", &p);
	if (survey_is_kind(item, BACKUP_SET_KIND)) {
		pack_key(&p, "template");
		pack_map(&p);
		translate_template(c, unpack_key(spec, "template"), unpack_key(own, "template"), &p);
		pack_end(&p);
	}
	pack_end(&p);
	unpack_free(&u);
	return rc;
}

void translate_references(const struct object_sync *c, const struct rebuild_item *item, struct buf *ret)
{
	struct pack p = {.out = ret};
	struct resource_key key;

	pack_array(&p);
	for (size_t i = 0; survey_reference(item, i, &key); i++) {
		const struct network_mapping m = recovery_plan_mapping(c->plan, key.name);

		plan_pack_reference(&p, key.kind, strcmp(key.kind, "network") == 0 ? m.to : key.name);
	}
	pack_end(&p);
}
