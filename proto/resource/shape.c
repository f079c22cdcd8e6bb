/* SPDX-License-Identifier: Apache-2.0
 * Specs in the documented shape, and their references. */
#include "proto/resource/shape.h"

#include "proto/resource/internal.h"

#include <string.h>

/* An empty list is significant where omitting it keeps or chooses a value. */
static bool has_value(const struct field *f, const void *spec)
{
	return value_is_set(f, spec) || f->preset || f->type == FIELD_KIND || (f->type == FIELD_LIST && f->stays);
}

static void pack_group(const struct kind *k, const void *spec, bool only_given, struct pack *p)
{
	pack_map(p);
	shape_pack(k, spec, only_given, p);
	pack_end(p);
}

void shape_pack(const struct kind *k, const void *spec, bool only_given, struct pack *p)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if (only_given ? !kind_said(k, spec, f->name) : !has_value(f, spec))
			continue;
		pack_key(p, f->name);
		if (f->type == FIELD_KIND) {
			pack_str(p, k->name);
		} else if (f->type == FIELD_GROUP) {
			pack_group(f->of, &MEMBER_AT(char, spec, f->offset), only_given, p);
		} else if (f->type == FIELD_LIST) {
			pack_array(p);
			for (uint32_t i = 0; i < MEMBER_AT(uint32_t, spec, f->count); i++)
				pack_group(f->of, ITEM_AT(f, spec, i), only_given, p);
			pack_end(p);
		} else {
			field_pack(f, spec, p);
		}
	}
}

static void pack_reference(const struct field *f, const char *name, struct pack *p)
{
	if (!name[0] || !f->refers_to || !kind_named(f->refers_to) || (f->builtin && strcmp(name, f->builtin) == 0))
		return;
	pack_array(p);
	pack_str(p, f->refers_to);
	pack_str(p, name);
	pack_end(p);
}

void shape_pack_references(const struct kind *k, const void *spec, struct pack *p)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		const char *member = &MEMBER_AT(char, spec, f->offset);
		size_t n = f->count ? MEMBER_AT(uint32_t, spec, f->count) : 1;

		for (size_t i = 0; i < n; i++) {
			if (f->of)
				shape_pack_references(f->of, ITEM_AT(f, spec, i), p);
			else if (f->type == FIELD_NAME || f->type == FIELD_NAMES)
				pack_reference(f, member + i * NAME_BYTES_MAX, p);
		}
	}
}
