/* SPDX-License-Identifier: Apache-2.0
 * Some fields keep their value when a document omits them. If one still has the value that the source set, it gets
 * that of a new object instead, as it has at a site that missed that commit. */
#include "features/gitops/api/source_plan.h"

#include "agent/api/apply/apply.h"
#include "agent/api/vms/networks.h"
#include "agent/api/apply/spec.h"
#include "base/derive.h"
#include "proto/pool.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DISK "disk" /* the kind in the record of a VM's disk, whose name is VM.DISK */

/* Stored, as the numbers of bits. */
enum kept {
	KEPT_RUN,
	KEPT_NETWORKS,
	KEPT_PROTECT,
	KEPT_LOGIN,
	KEPT_REPLICAS,
	KEPT_NODES,
	KEPT_DESCRIPTION,
	KEPT_LABELS,
	KEPT_BACKUP,
	KEPT_POOL,
	KEPT_FIELDS
};

static const char *const names[KEPT_FIELDS] = {"run",   "networks",    "protect", "login",  "replicas",
					       "nodes", "description", "labels",  "backup", "pool"};

struct stated {
	struct resource_key key;
	uint64_t fields;
	uint64_t values[KEPT_FIELDS]; /* numbers, or checksums */
	bool has_values;
	struct resource_key object; /* which has the fields; not stored */
};

static void sort(struct buf *all)
{
	if (all->len > 0)
		qsort(all->data, all->len / sizeof(struct stated), sizeof(struct stated), inventory_compare_keys);
}

static const struct stated *find(const struct buf *all, struct resource_key key)
{
	if (all->len == 0)
		return NULL;
	return bsearch(&key, all->data, all->len / sizeof(struct stated), sizeof(struct stated),
		       inventory_compare_keys);
}

void fields_load(struct source_history *h)
{
	const struct msgpack_object *records = unpack_key(h->own.root, "stated"), *record;

	for (size_t i = 0; (record = unpack_at(records, i)); i++) {
		const struct msgpack_object *values = unpack_at(record, 3);
		struct stated s = {.has_values = values != NULL};
		size_t n = 0;

		(void)unpack_str(unpack_at(record, 0), s.key.kind, sizeof s.key.kind);
		(void)unpack_str(unpack_at(record, 1), s.key.name, sizeof s.key.name);
		(void)unpack_u64(unpack_at(record, 2), &s.fields);
		for (enum kept f = 0; f < KEPT_FIELDS; f++)
			if (s.fields >> f & 1)
				(void)unpack_u64(unpack_at(values, n++), &s.values[f]);
		buf_append(&h->stated_before, &s, sizeof s);
	}
	sort(&h->stated_before);
}

/* Earlier releases recorded no values, or no fields from KEPT_BACKUP on. A record of an object that has left the source
 * never gets them. */
bool fields_are_outdated(const struct source_history *h)
{
	const struct stated *now = (const void *)h->stated.data;

	for (size_t i = 0; i < h->stated.len / sizeof *now; i++) {
		const struct stated *before = find(&h->stated_before, now[i].key);

		if (before && now[i].has_values && !before->has_values)
			return true;
		if ((now[i].fields & ~(before ? before->fields : 0)) >> KEPT_BACKUP)
			return true;
	}
	return !unpack_key(h->own.root, "stated");
}

/* ---- values ---- */

static uint64_t add_name(uint64_t checksum, const char *name)
{
	return crc32c((uint32_t)checksum, name, strlen(name) + 1);
}

/* Equal values are stored as equal bytes, and defaults not at all. */
static void read_spec(struct message_bin spec, uint64_t ret[KEPT_FIELDS])
{
	const struct msgpack_object *map = NULL;
	struct unpack u = {0};

	if (spec.n > 0 && unpack_open(&u, spec.p, spec.n) == 0)
		map = unpack_key(u.root, "template") ? unpack_key(u.root, "template") : u.root;
	for (enum kept f = 0; f < KEPT_FIELDS; f++) {
		struct buf value = {0};

		if (f == KEPT_RUN || f == KEPT_REPLICAS || f == KEPT_NODES || f == KEPT_POOL)
			continue;
		if (unpack_key(map, names[f]))
			unpack_copy(unpack_key(map, names[f]), &value);
		ret[f] = value.len > 0 ? crc32c(0, value.data, value.len) : 0;
		buf_free(&value);
	}
	unpack_free(&u);
}

static void read_stored_spec(struct api *api, const struct resource_key *object, uint64_t ret[KEPT_FIELDS])
{
	struct buf spec = {0};

	(void)store_spec(api->store, object->kind, object->name, &spec);
	read_spec((struct message_bin){spec.data, spec.len}, ret);
	buf_free(&spec);
}

/* The fields that have columns of their own, which take a document's values as they are. */
static void read_document(const struct msgpack_object *map, uint64_t ret[KEPT_FIELDS])
{
	char node[NAME_BYTES_MAX], pool[NAME_BYTES_MAX] = "";
	bool run = false;

	(void)unpack_bool(unpack_key(map, "run"), &run);
	ret[KEPT_RUN] = run;
	(void)unpack_u64(unpack_key(map, "replicas"), &ret[KEPT_REPLICAS]);
	(void)unpack_str(unpack_key(map, "pool"), pool, sizeof pool);
	ret[KEPT_POOL] = add_name(0, pool_stored(pool));
	for (size_t i = 0; unpack_str(unpack_at(unpack_key(map, "nodes"), i), node, sizeof node); i++)
		ret[KEPT_NODES] = add_name(ret[KEPT_NODES], node);
}

static void read_object(struct api *api, const struct resource_key *object, uint64_t ret[KEPT_FIELDS])
{
	const struct store_vm *vm = strcmp(object->kind, "vm") == 0 ? node_find_vm(api->node, object->name) : NULL;
	struct volume_spec volume;

	read_stored_spec(api, object, ret);
	ret[KEPT_RUN] = vm && vm->spec.run;
	if (strcmp(object->kind, "volume") != 0 || !spec_load_volume(api, object->name, &volume))
		return;
	ret[KEPT_REPLICAS] = volume.replicas;
	ret[KEPT_POOL] = add_name(0, pool_stored(volume.pool));
	for (size_t i = 0; i < volume.n_nodes; i++)
		ret[KEPT_NODES] = add_name(ret[KEPT_NODES], volume.nodes[i]);
}

/* Those of @fields that the record of @key has, and that @object still has as the source set them. */
static uint64_t find_unchanged(const struct source_history *h, struct resource_key key, struct resource_key object,
			       uint64_t fields)
{
	const struct stated *before = find(&h->stated_before, key);
	uint64_t values[KEPT_FIELDS] = {0};

	fields &= before ? before->fields : 0;
	if (fields == 0 || !before->has_values)
		return fields;
	read_object(h->api, &object, values);
	for (enum kept f = 0; f < KEPT_FIELDS; f++)
		if (values[f] != before->values[f])
			fields &= ~(1ULL << f);
	return fields;
}

bool fields_is_from_source(const struct source_history *h, const char *vm, const char *field)
{
	const struct resource_key key = resource_key("vm", vm);

	for (enum kept f = 0; f < KEPT_FIELDS; f++)
		if (strcmp(names[f], field) == 0)
			return find_unchanged(h, key, key, 1ULL << f) != 0;
	return false;
}

/* Returns the fields to reset. */
static uint64_t note(struct source_history *h, struct resource_key key, struct resource_key object,
		     const struct msgpack_object *map)
{
	struct stated now = {.key = key, .object = object};

	for (enum kept f = 0; f < KEPT_FIELDS; f++)
		now.fields |= (uint64_t)(unpack_key(map, names[f]) != NULL) << f;
	now.has_values = now.fields != 0;
	if (now.has_values) {
		read_document(map, now.values);
		read_stored_spec(h->api, &object, now.values);
	}
	buf_append(&h->stated, &now, sizeof now);
	return find_unchanged(h, key, object, ~now.fields);
}

struct planned {
	struct resource_key key;
	struct message_bin spec;
};

/* Planning completes some values, such as the slots and addresses of NICs, so they are read from its commands. */
void fields_finish(struct source_plan *plan)
{
	struct stated *now = (void *)plan->history.stated.data;
	struct command_resource_put put;
	struct command_spec spec;
	struct buf all = {0};
	size_t n;

	for (size_t at = 0; apply_next_body(&plan->change, &command_spec_type, &at, &spec);)
		buf_append(&all, &(struct planned){resource_key(spec.kind, spec.name), spec.spec},
			   sizeof(struct planned));
	for (size_t at = 0; apply_next_body(&plan->change, &command_resource_put_type, &at, &put);)
		buf_append(&all, &(struct planned){put.key, put.spec}, sizeof(struct planned));
	n = all.len / sizeof(struct planned);
	if (n == 0)
		return;
	qsort(all.data, n, sizeof(struct planned), inventory_compare_keys);
	for (size_t i = 0; i < plan->history.stated.len / sizeof *now; i++) {
		const struct planned *found =
			bsearch(&now[i].object, all.data, n, sizeof *found, inventory_compare_keys);

		if (found && now[i].has_values)
			read_spec(found->spec, now[i].values);
	}
	buf_free(&all);
}

/* ---- resetting ---- */

/* @fresh has the defaults of policies. */
static void pack_default(const struct source_plan *plan, enum kept f, const struct msgpack_object *fresh,
			 struct pack *p)
{
	const struct applying *a = plan->change.applying;

	if (unpack_key(fresh, names[f])) {
		pack_copy(p, unpack_key(fresh, names[f]));
	} else if (f == KEPT_RUN || f == KEPT_PROTECT || f == KEPT_BACKUP) {
		pack_bool(p, f != KEPT_PROTECT);
	} else if (f == KEPT_POOL) {
		pack_str(p, POOL_DEFAULT);
	} else if (f == KEPT_REPLICAS) {
		uint64_t usual = strtoul(kind_field(&volume_kind, names[f])->preset, NULL, 10);
		uint64_t pinned = unpack_count(unpack_key(fresh, "nodes"));

		pack_u64(p, pinned > usual ? pinned : usual);
	} else if (f == KEPT_NETWORKS || f == KEPT_NODES) {
		pack_array(p);
		if (f == KEPT_NETWORKS && a->has_lan && apply_gets_lan(plan->api, &a->places)) {
			pack_map(p);
			pack_kv_str(p, "network", LAN);
			pack_end(p);
		}
		pack_end(p);
	} else {
		pack_nil(p);
	}
}

/* Pack @map with the defaults of @fields. */
static void reset(const struct source_plan *plan, uint64_t fields, const struct msgpack_object *map,
		  const struct msgpack_object *fresh, struct buf *ret)
{
	unpack_copy(map, ret);
	for (enum kept f = 0; f < KEPT_FIELDS; f++)
		if (fields >> f & 1) {
			struct buf value = {0};

			pack_default(plan, f, fresh, &(struct pack){.out = &value});
			history_set(ret, names[f], &value);
		}
}

static void amend_disks(struct source_plan *plan, const char *vm, const struct msgpack_object *disks,
			const struct msgpack_object *fresh, struct buf *doc)
{
	const struct msgpack_object *disk;
	struct buf list = {0};
	struct pack p = {.out = &list};

	pack_array(&p);
	for (size_t i = 0; (disk = unpack_at(disks, i)); i++) {
		char name[NAME_BYTES_MAX], volume[NAME_BYTES_MAX];
		struct buf item = {0};
		uint64_t fields;

		apply_disk_volume(vm, disk, volume);
		(void)name_of_disk(vm, inventory_key_of(disk).name, name);
		name[NAME_BYTES_MAX - 1] = '\0';
		fields = note(&plan->history, resource_key(DISK, name), resource_key("volume", volume), disk);
		if (fields && apply_find(plan->change.applying->places.documents, "volume", volume))
			fields = 0; /* they may have moved to that document */
		reset(plan, fields, disk, unpack_at(fresh, i), &item);
		pack_raw(&p, item.data, item.len);
		buf_free(&item);
	}
	pack_end(&p);
	history_set(doc, "disks", &list);
}

/* Its sample member shows what the template states. A template keeps only its networks. */
static void amend_set(struct source_plan *plan, const struct msgpack_object *set, struct buf *ret)
{
	static const char *const parts[] = {"member", "template"};
	const struct resource_key key = inventory_key_of(set);
	uint64_t fields = note(&plan->history, key, key, unpack_key(set, "member")) & 1U << KEPT_NETWORKS;

	unpack_copy(set, ret);
	for (size_t i = 0; fields && i < ARRAY_LEN(parts); i++) {
		struct buf part = {0};

		reset(plan, fields, unpack_key(set, parts[i]), NULL, &part);
		history_set(ret, parts[i], &part);
	}
}

static void amend_object(struct source_plan *plan, const struct msgpack_object *doc, struct buf *ret)
{
	const struct resource_key key = inventory_key_of(doc);
	const struct msgpack_object *fresh;
	struct buf filled = {0};
	struct unpack u = {0};

	apply_fill_defaults(plan->api, &plan->change, DEFAULTS_ALL, doc, &filled);
	fresh = filled.len > 0 ? kind_open(&u, &filled) : doc;
	reset(plan, note(&plan->history, key, key, doc), doc, fresh, ret);
	if (unpack_key(doc, "disks"))
		amend_disks(plan, key.name, unpack_key(doc, "disks"), unpack_key(fresh, "disks"), ret);
	unpack_free(&u);
	buf_free(&filled);
}

void fields_amend(struct source_plan *plan, struct buf *doc)
{
	struct buf amended = {0};
	struct unpack u;

	if (unpack_key(kind_open(&u, doc), "member") && unpack_key(u.root, "template"))
		amend_set(plan, u.root, &amended);
	else
		amend_object(plan, u.root, &amended);
	unpack_free(&u);
	buf_free(doc);
	*doc = amended;
}

static void pack_record(const struct stated *s, struct buf *ret)
{
	struct pack p = {.out = ret};

	if (s->fields == 0)
		return;
	pack_array(&p);
	pack_str(&p, s->key.kind);
	pack_str(&p, s->key.name);
	pack_u64(&p, s->fields);
	if (s->has_values) {
		pack_array(&p);
		for (enum kept f = 0; f < KEPT_FIELDS; f++)
			if (s->fields >> f & 1)
				pack_u64(&p, s->values[f]);
		pack_end(&p);
	}
	pack_end(&p);
}

/* An object that has left the source keeps its record while it exists, because a later commit may define it again. */
void fields_pack(struct source_plan *plan, struct buf *ret)
{
	struct source_history *h = &plan->history;
	const struct stated *now = (const void *)h->stated.data, *before = (const void *)h->stated_before.data;
	struct store_resource row;

	sort(&h->stated);
	for (size_t i = 0; i < h->stated.len / sizeof *now; i++)
		pack_record(&now[i], ret);
	for (size_t i = 0; i < h->stated_before.len / sizeof *before; i++) {
		const struct resource_key *key = &before[i].key;

		if (!find(&h->stated, *key) &&
		    store_resource(plan->api->store, strcmp(key->kind, DISK) == 0 ? "volume" : key->kind, key->name,
				   &row))
			pack_record(&before[i], ret);
	}
}
