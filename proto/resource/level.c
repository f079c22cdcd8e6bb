/* SPDX-License-Identifier: Apache-2.0
 * The cluster feature level that a spec requires. */
#include "proto/resource/internal.h"

#include <string.h>

bool value_is_used(const struct field *f, const void *spec)
{
	if (f->type == FIELD_BOOL)
		return MEMBER_AT(bool, spec, f->offset) != (f->preset && strcmp(f->preset, "true") == 0);
	if (f->type != FIELD_GROUP)
		return value_is_set(f, spec);
	for (size_t i = 0; i < f->of->n; i++)
		if (value_is_used(&f->of->fields[i], &MEMBER_AT(char, spec, f->offset)))
			return true;
	return false;
}

static void find_highest(const struct kind *k, const void *spec, uint32_t *level, const char **field)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if (f->level > *level && value_is_used(f, spec)) {
			*level = f->level;
			*field = f->name;
		}
		if (f->type == FIELD_GROUP)
			find_highest(f->of, &MEMBER_AT(char, spec, f->offset), level, field);
		for (uint32_t i = 0; f->type == FIELD_LIST && i < MEMBER_AT(uint32_t, spec, f->count); i++)
			find_highest(f->of, ITEM_AT(f, spec, i), level, field);
	}
}

uint32_t kind_level(const struct kind *k, const void *spec, const char **ret_field)
{
	uint32_t level = 0;

	find_highest(k, spec, &level, ret_field);
	return level;
}
