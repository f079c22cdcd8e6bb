/* SPDX-License-Identifier: Apache-2.0
 * The map that the state's table `specs` has of a resource. */
#include "proto/resource/note.h"

#include "proto/resource/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

const struct kind *kind_flatten(const struct kind *k, struct flat_kind *storage)
{
	storage->kind = *k;
	storage->kind.fields = memcpy(storage->fields, k->fields, k->n * sizeof *k->fields);
	for (const struct field *group = k->fields; group < k->fields + k->n; group++) {
		for (size_t i = 0; group->type == FIELD_GROUP && !group->in_specs && i < group->of->n; i++) {
			struct field f = group->of->fields[i];

			if (!f.in_specs)
				continue;
			CHECK(storage->kind.n < ARRAY_LEN(storage->fields) && !f.stays && !f.count &&
			      !kind_field(&storage->kind, f.name));
			f.offset += group->offset;
			storage->fields[storage->kind.n++] = f;
		}
	}
	return &storage->kind;
}

/* Those of @spec, in the order that @old has and behind that in the table's: so equal values give equal bytes. With
 * @doc only the fields that it names; the others stay as they are. */
static void pack_fields(struct pack *p, const struct kind *k, const void *spec, const struct msgpack_object *old,
			const struct msgpack_object *doc);

/* What @old has of the @i-th item of a list: its first field names it, and of several the first is the first. */
static const struct msgpack_object *old_item(const struct field *f, const void *spec, uint32_t i,
					     const struct msgpack_object *old)
{
	const struct field *id = f->of->fields;
	char name[NAME_BYTES_MAX];
	uint32_t skip = 0;

	for (uint32_t before = 0; before < i; before++)
		skip += strcmp(item_name(f, spec, before), item_name(f, spec, i)) == 0;
	for (size_t at = 0; unpack_at(old, at); at++)
		if (unpack_str(unpack_key(unpack_at(old, at), id->name), name, sizeof name) &&
		    strcmp(name, item_name(f, spec, i)) == 0 && skip-- == 0)
			return unpack_at(old, at);
	return NULL;
}

static void pack_entries(struct pack *p, const struct field *f, const void *spec)
{
	pack_map(p);
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, spec, f->count); i++)
		pack_kv_str(p, ENTRY_NAME(f, spec, i), ENTRY_TEXT(f, spec, i));
	pack_end(p);
}

static void pack_items(struct pack *p, const struct field *f, const void *spec, const struct msgpack_object *old)
{
	pack_array(p);
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, spec, f->count); i++)
		if (f->type == FIELD_NAMES)
			pack_str(p, &MEMBER_AT(char, spec, f->offset + i * NAME_BYTES_MAX));
		else
			pack_fields(p, f->of, ITEM_AT(f, spec, i), old_item(f, spec, i, old), NULL);
	pack_end(p);
}

static void pack_duration(struct pack *p, usec_t duration)
{
	struct buf text = {0};

	scalar_add_duration(duration, &text);
	buf_append(&text, "", 1);
	pack_str(p, (const char *)text.data);
	buf_free(&text);
}

static void pack_value(struct pack *p, const struct field *f, const void *spec, const struct msgpack_object *old)
{
	switch (f->type) {
	case FIELD_U32:
		pack_u64(p, MEMBER_AT(uint32_t, spec, f->offset));
		break;
	case FIELD_SIZE:
		pack_u64(p, MEMBER_AT(uint64_t, spec, f->offset));
		break;
	case FIELD_BOOL:
		pack_bool(p, MEMBER_AT(bool, spec, f->offset));
		break;
	case FIELD_DURATION:
		pack_duration(p, MEMBER_AT(usec_t, spec, f->offset));
		break;
	case FIELD_GROUP:
		pack_fields(p, f->of, &MEMBER_AT(char, spec, f->offset), old, NULL);
		break;
	case FIELD_LIST:
	case FIELD_NAMES:
		pack_items(p, f, spec, old);
		break;
	case FIELD_MAP:
		pack_entries(p, f, spec);
		break;
	default:
		pack_str(p, &MEMBER_AT(char, spec, f->offset));
	}
}

static void pack_fields(struct pack *p, const struct kind *k, const void *spec, const struct msgpack_object *old,
			const struct msgpack_object *doc)
{
	const struct msgpack_object *key, *value;

	pack_map(p);
	for (size_t i = 0; unpack_pair(old, i, &key, &value); i++) {
		char name[NAME_BYTES_MAX];
		const struct field *f = unpack_str(key, name, sizeof name) ? kind_field(k, name) : NULL;

		if (!f || (doc && !unpack_key(doc, f->name))) {
			pack_copy(p, key);
			pack_copy(p, value);
		} else if (value_is_set(f, spec)) {
			pack_key(p, f->name);
			pack_value(p, f, spec, value);
		}
	}
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if ((doc && (!f->in_specs || !unpack_key(doc, f->name))) || unpack_key(old, f->name) ||
		    !value_is_set(f, spec))
			continue;
		pack_key(p, f->name);
		pack_value(p, f, spec, NULL);
	}
	pack_end(p);
}

void field_pack(const struct field *f, const void *spec, struct pack *p)
{
	pack_value(p, f, spec, NULL);
}

int note_make(const struct kind *k, const struct msgpack_object *old, const struct msgpack_object *doc, struct buf *ret,
	      struct mistake *m)
{
	void *spec = xcalloc(1, k->size);
	int rc = kind_read_specs(k, doc, false, spec, m);
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	struct unpack u = {0};
	struct flat_kind flat;

	if (rc == 0) {
		pack_fields(&p, kind_flatten(k, &flat), spec, old, doc);
		CHECK(unpack_open(&u, packed.data, packed.len) == 0);
		if (unpack_count(u.root) > 0)
			unpack_copy(u.root, ret); /* counts in their shortest form, as in the parts that were copied */
	}
	unpack_free(&u);
	buf_free(&packed);
	free(spec);
	return rc;
}

void note_read(const struct kind *k, const struct msgpack_object *note, void *spec)
{
	struct flat_kind flat;

	k = kind_flatten(k, &flat);
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->in_specs)
			field_read_stored(f, unpack_key(note, f->name), spec);
}

void note_say(const struct kind *k, const void *spec, bool all, struct pack *p)
{
	struct flat_kind flat;

	k = kind_flatten(k, &flat);
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if (!f->in_specs || ((!all || f->stays) && !kind_said(k, spec, f->name)))
			continue;
		pack_key(p, f->name);
		/* A policy's default must not replace a built-in default that the document states. */
		if (value_is_set(f, spec) ||
		    (f->preset && (f->type == FIELD_BOOL || f->type == FIELD_ENUM) && kind_said(k, spec, f->name)))
			pack_value(p, f, spec, NULL);
		else
			pack_nil(p);
	}
}

void note_reset_missing(const struct kind *k, const struct msgpack_object *doc, struct pack *p)
{
	struct flat_kind flat;

	k = kind_flatten(k, &flat);
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->in_specs && !unpack_key(doc, f->name))
			pack_kv_str(p, f->name, NULL);
}

void note_show(const struct kind *k, const struct msgpack_object *note, struct pack *p)
{
	struct flat_kind flat;

	k = kind_flatten(k, &flat);
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if (!f->in_specs || f->is_live)
			continue;
		pack_key(p, f->name);
		if (unpack_key(note, f->name)) {
			pack_copy(p, unpack_key(note, f->name));
		} else if (f->type == FIELD_LIST || f->type == FIELD_NAMES) {
			pack_array(p);
			pack_end(p);
		} else if (f->type == FIELD_MAP) {
			pack_map(p);
			pack_end(p);
		} else {
			pack_nil(p);
		}
	}
}
