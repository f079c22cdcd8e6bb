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

static bool exceeds_level_10(const struct field *f, const void *spec)
{
	for (uint32_t i = 0; f->type == FIELD_MAP && i < MEMBER_AT(uint32_t, spec, f->count); i++)
		if (strchr(ENTRY_NAME(f, spec, i), '/') || strlen(ENTRY_TEXT(f, spec, i)) >= NAME_BYTES_MAX)
			return true;
	return f->max_10 && MEMBER_AT(uint32_t, spec, f->count ? f->count : f->offset) > f->max_10;
}

static uint32_t level_of(const struct field *f, const void *spec)
{
	if (exceeds_level_10(f, spec))
		return FEATURE_AUTOMATION;
	for (size_t i = 0; f->levels && f->type == FIELD_ENUM && f->choices[i]; i++)
		if (strcmp(f->choices[i], &MEMBER_AT(char, spec, f->offset)) == 0)
			return f->levels[i];
	if (f->levels && f->type == FIELD_U32 && MEMBER_AT(uint32_t, spec, f->offset) <= f->max)
		return f->levels[MEMBER_AT(uint32_t, spec, f->offset)];
	return f->level;
}

static void find_highest(const struct kind *k, const void *spec, uint32_t *level, const char **field)
{
	const char *by_value = NULL;
	uint32_t of_values = k->level ? k->level(spec, &by_value) : 0;

	if (of_values > *level) {
		*level = of_values;
		*field = by_value;
	}
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if (level_of(f, spec) > *level && value_is_used(f, spec)) {
			*level = level_of(f, spec);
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
