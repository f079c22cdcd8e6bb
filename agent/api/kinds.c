/* SPDX-License-Identifier: Apache-2.0
 * Finding the operations of a kind, and loading its objects. */
#include "agent/api/kinds.h"
#include "agent/api/feature.h"
#include "store/database/unreadable.h"

#include <stdio.h>
#include <string.h>

static const struct kind_ops *find_in(const struct kind_ops *const *table, const struct kind *k)
{
	while (*table && (*table)->kind != k)
		table++;
	return *table;
}

static const struct kind_ops *find(const struct kind *k)
{
	static const struct kind_ops *const core[] = {&vm_ops,           &volume_ops,           &network_ops,
						      &secret_ops,       &project_ops,          &device_ops,
						      &node_profile_ops, &placement_policy_ops, NULL};
	const struct kind_ops *ops = find_in(core, k);

	FEATURES_WITH (kinds)
		ops = ops ? ops : find_in((*f)->kinds, k);
	CHECK(ops || !k);
	return ops;
}

const struct kind_ops *kind_ops_at(size_t i)
{
	return find(kind_at(i));
}

const struct kind_ops *kind_ops_named(const char *name)
{
	return find(kind_named(name));
}

bool kinds_own_vms(struct api *api)
{
	char name[1][NAME_BYTES_MAX];

	for (size_t i = 0; kind_at(i); i++)
		if (kind_at(i)->sample_vm && store_resource_names(api->store, kind_at(i)->name, "", name, 1) > 0)
			return true;
	return false;
}

const struct msgpack_object *kind_vm_selector(const struct kind_ops *ops, const struct msgpack_object *spec)
{
	if (ops->selects_vms == SELECTS_NEVER ||
	    (ops->selects_vms == SELECTS_WITH_SCHEDULE && !unpack_key(spec, "schedule")))
		return NULL;
	return unpack_key(spec, "match-labels");
}

const struct kind_ops *kind_ops_of(const struct msgpack_object *map, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	const struct kind_ops *ops;
	struct mistake m;

	(void)unpack_str(unpack_key(map, "kind"), name, sizeof name);
	ops = kind_ops_named(name);
	if (!ops) {
		(void)kind_unknown(name, NULL, &m);
		(void)mistake_report(&m, map, PROTO_E_INVALID, e);
	}
	return ops;
}

const struct msgpack_object *kind_open(struct unpack *u, const struct buf *stored)
{
	return store_unpack(u, stored);
}

bool kind_load(struct api *api, const struct kind_ops *ops, const char *name, void *ret)
{
	const struct kind *k = ops->kind;
	struct buf spec = {0}, secret = {0};
	struct store_resource row;
	struct unpack u;

	memset(ret, 0, k->size);
	if (ops->load)
		return ops->load(api, name, ret);
	if (!store_spec(api->store, k->name, name, &spec) && !store_resource(api->store, k->name, name, &row))
		return false;
	(void)snprintf(kind_spec_name(k, ret), NAME_BYTES_MAX, "%s", name);
	note_read(k, kind_open(&u, &spec), ret);
	unpack_free(&u);
	(void)store_resource_part(api->store, k->name, name, RESOURCE_SECRET, &secret);
	write_only_mask(k, kind_open(&u, &secret), ret);
	unpack_free(&u);
	buf_free(&spec);
	buf_free(&secret);
	return true;
}

void kind_load_secret(struct api *api, const char *kind, const char *name, const char *field, char *ret, size_t size)
{
	struct buf stored = {0};
	struct unpack u;

	ret[0] = '\0';
	(void)store_resource_part(api->store, kind, name, RESOURCE_SECRET, &stored);
	(void)unpack_str(unpack_key(kind_open(&u, &stored), field), ret, size);
	unpack_free(&u);
	buf_free(&stored);
}
