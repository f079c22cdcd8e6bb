/* SPDX-License-Identifier: Apache-2.0
 * Reads the document of a volume, or of a VM's disk. */
#include "agent/api/apply/apply_encrypted.h"
#include "agent/api/apply/apply_place.h"

#include <stdlib.h>
#include <string.h>

#define REPLICAS_USUAL 2
#define SECTOR_BYTES   4096

static node_id_t node_named(struct api *api, const char *name)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	node_id_t found = 0;

	for (size_t i = 0; i < n; i++)
		if (strcmp(nodes[i].name, name) == 0 && strcmp(nodes[i].role, "witness") != 0)
			found = nodes[i].node;
	free(nodes);
	return found;
}

static const char *read_nodes(struct api *api, const struct msgpack_object *doc, struct wanted *ret,
			      bool *ret_is_unknown)
{
	const struct msgpack_object *list = unpack_key(doc, "nodes");
	size_t n = unpack_count(list);

	ret->has_nodes = list && !unpack_is_nil(list);
	if (ret->has_nodes && !unpack_is_array(list))
		return "nodes must be a list of names (kedge node ls)";
	if (n > REPLICAS_MAX || (ret->has_replicas && n > ret->replicas))
		return "nodes lists more nodes than there are replicas";
	for (size_t i = 0; i < n; i++) {
		char name[NAME_BYTES_MAX];

		if (!unpack_str(unpack_at(list, i), name, sizeof name))
			return "nodes must be a list of names (kedge node ls)";
		ret->nodes[i] = node_named(api, name);
		*ret_is_unknown = ret->nodes[i] == 0;
		if (*ret_is_unknown)
			return "nodes lists an unknown node or a witness (kedge node ls)";
		for (size_t k = 0; k < i; k++)
			if (ret->nodes[k] == ret->nodes[i])
				return "nodes lists a node twice";
	}
	if (!ret->has_replicas && n > ret->replicas)
		ret->replicas = (uint32_t)n;
	return NULL;
}

/* One that is there has its size already. */
static bool read_size(const struct msgpack_object *doc, uint64_t *ret)
{
	const struct msgpack_object *size = unpack_key(doc, "size");

	return (!size && *ret) ||
	       (unpack_u64(size, ret) && *ret && *ret % SECTOR_BYTES == 0 && *ret <= VOLUME_BYTES_MAX);
}

int wanted_read(struct api *api, const struct msgpack_object *doc, const char *where, struct wanted *ret, struct err *e)
{
	const char *wrong = encrypted_read(doc, ret);
	uint64_t replicas = REPLICAS_USUAL;
	bool is_unknown = false;

	ret->doc = doc;
	if (!read_size(doc, &ret->size))
		return wanted_refuse(e, where, ret->name, "size", "size must be a multiple of 4 KiB, at most 64 TiB");
	ret->has_replicas = unpack_key(doc, "replicas") && !unpack_is_nil(unpack_key(doc, "replicas"));
	if (ret->has_replicas &&
	    (!unpack_u64(unpack_key(doc, "replicas"), &replicas) || replicas < 1 || replicas > REPLICAS_MAX))
		return wanted_refuse(e, where, ret->name, "replicas", "replicas must be from 1 to 3");
	ret->replicas = (uint32_t)replicas;
	if (unpack_key(doc, "image") && !unpack_is_nil(unpack_key(doc, "image")) &&
	    (!unpack_str(unpack_key(doc, "image"), ret->image, sizeof ret->image) || !name_is_valid(ret->image)))
		return wanted_refuse(e, where, ret->name, "image",
				     "image must be the name of an image (kedge image ls)");
	if (wrong)
		return wanted_refuse(e, where, ret->name, "encrypted", wrong);
	wrong = read_nodes(api, doc, ret, &is_unknown);
	return wrong ? err_detail(e, wanted_refuse(e, where, ret->name, "nodes", wrong),
				  is_unknown ? DETAIL_REFERENCE : "")
		     : 0;
}
