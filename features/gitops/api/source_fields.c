/* SPDX-License-Identifier: Apache-2.0
 * Some fields keep their value when a document omits them. If the source had set one, it gets the value of a new
 * object instead, as it has at a site that missed that commit. */
#include "features/gitops/api/source_plan.h"

#include "agent/api/apply.h"
#include "agent/api/networks.h"
#include "base/derive.h"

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
	KEPT_FIELDS
};

static const char *const names[KEPT_FIELDS] = {"run",      "networks", "protect",     "login",
					       "replicas", "nodes",    "description", "labels"};

struct stated {
	struct resource_key key;
	uint64_t fields;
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
		struct stated s = {0};

		(void)unpack_str(unpack_at(record, 0), s.key.kind, sizeof s.key.kind);
		(void)unpack_str(unpack_at(record, 1), s.key.name, sizeof s.key.name);
		(void)unpack_u64(unpack_at(record, 2), &s.fields);
		buf_append(&h->stated_before, &s, sizeof s);
	}
	sort(&h->stated_before);
}

bool fields_was_stated(const struct source_history *h, const char *vm, const char *field)
{
	const struct stated *s = find(&h->stated_before, resource_key("vm", vm));

	for (enum kept f = 0; s && f < KEPT_FIELDS; f++)
		if (strcmp(names[f], field) == 0)
			return (s->fields >> f & 1) != 0;
	return false;
}

/* Returns the fields that @map no longer states. */
static uint64_t note(struct source_history *h, struct resource_key key, const struct msgpack_object *map)
{
	const struct stated *before = find(&h->stated_before, key);
	struct stated now = {.key = key};

	for (enum kept f = 0; f < KEPT_FIELDS; f++)
		now.fields |= (uint64_t)(unpack_key(map, names[f]) != NULL) << f;
	buf_append(&h->stated, &now, sizeof now);
	return before ? before->fields & ~now.fields : 0;
}

/* @fresh has the defaults of policies. */
static void pack_default(const struct source_plan *plan, enum kept f, const struct msgpack_object *fresh,
			 struct pack *p)
{
	const struct applying *a = plan->change.applying;

	if (unpack_key(fresh, names[f])) {
		pack_copy(p, unpack_key(fresh, names[f]));
	} else if (f == KEPT_RUN || f == KEPT_PROTECT) {
		pack_bool(p, f == KEPT_RUN);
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
		fields = note(&plan->history, resource_key(DISK, name), disk);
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
	uint64_t fields = note(&plan->history, inventory_key_of(set), unpack_key(set, "member")) & 1U << KEPT_NETWORKS;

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
	reset(plan, note(&plan->history, key, doc), doc, fresh, ret);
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
