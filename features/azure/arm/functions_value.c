/* SPDX-License-Identifier: Apache-2.0
 * The template functions for logic, numbers, arrays and objects. */
#include "features/azure/arm/scope.h"

#include <stdckdint.h>
#include <string.h>

#define RANGE_MAX 10000 /* as in Azure */

enum { LESS = 1, EQUAL = 2, GREATER = 4 };

static json_t *constant(const struct arm_call *c)
{
	return c->variant < 0 ? json_null() : json_boolean(c->variant);
}

static json_t *choose(const struct arm_call *c)
{
	return c->v[json_is_true(c->v[0]) ? 1 : 2];
}

/* One argument that equals the variant decides, even if others are unknown. */
static json_t *combine(const struct arm_call *c)
{
	json_t *result = json_boolean(!c->variant);

	for (size_t i = 0; i < c->n; i++) {
		if (!json_is_boolean(c->v[i]))
			result = arm_why(c->v[i]) ? c->v[i] : NULL;
		else if (json_is_true(c->v[i]) == c->variant)
			return c->v[i];
	}
	return result;
}

static json_t *negate(const struct arm_call *c)
{
	return json_boolean(json_is_false(c->v[0]));
}

static json_t *equals(const struct arm_call *c)
{
	return json_boolean(json_equal(c->v[0], c->v[1]));
}

static json_t *compare(const struct arm_call *c)
{
	json_int_t left = json_integer_value(c->v[0]), right = json_integer_value(c->v[1]);

	return json_boolean(c->variant & (left < right ? LESS : left == right ? EQUAL : GREATER));
}

static json_t *coalesce(const struct arm_call *c)
{
	size_t i = 0;

	while (i + 1 < c->n && json_is_null(c->v[i]))
		i++;
	return c->v[i];
}

/* ---- numbers ---- */

static json_t *calculate(const struct arm_call *c)
{
	json_int_t left = json_integer_value(c->v[0]), right = json_integer_value(c->v[1]), result = 0;
	bool fails = right == 0 || (left == INT64_MIN && right == -1);

	if (c->variant == '+')
		fails = ckd_add(&result, left, right);
	else if (c->variant == '-')
		fails = ckd_sub(&result, left, right);
	else if (c->variant == '*')
		fails = ckd_mul(&result, left, right);
	else if (!fails)
		result = c->variant == '/' ? left / right : left % right;
	return fails ? NULL : arm_keep(c->a, json_integer(result));
}

static json_t *create_array(const struct arm_call *c)
{
	json_t *items = arm_keep(c->a, json_array());

	for (size_t i = 0; i < c->n; i++)
		(void)json_array_append(items, c->v[i]);
	return items;
}

static json_t *to_array(const struct arm_call *c)
{
	return c->n == 1 && json_is_array(c->v[0]) ? c->v[0] : create_array(c);
}

static json_t *extreme(const struct arm_call *c)
{
	json_t *items = to_array(c), *best = NULL, *item;

	for (size_t i = 0; (item = json_array_get(items, i)); i++) {
		if (!json_is_integer(item))
			return NULL;
		if (!best || (json_integer_value(item) < json_integer_value(best)) == (c->variant == LESS))
			best = item;
	}
	return best;
}

static json_t *to_integer(const struct arm_call *c)
{
	json_int_t n;

	return arm_integer(c->v[0], &n) ? arm_keep(c->a, json_integer(n)) : NULL;
}

static json_t *to_boolean(const struct arm_call *c)
{
	bool is_true = json_integer_value(c->v[0]) != 0;

	return json_is_integer(c->v[0]) || arm_boolean(c->v[0], &is_true) ? json_boolean(is_true) : NULL;
}

static json_t *range(const struct arm_call *c)
{
	json_int_t first = json_integer_value(c->v[0]), n = json_integer_value(c->v[1]);
	json_t *items = arm_keep(c->a, json_array());

	if (n < 0 || n > RANGE_MAX || first > INT32_MAX)
		return NULL;
	for (json_int_t i = 0; i < n; i++)
		(void)json_array_append(items, arm_keep(c->a, json_integer(first + i)));
	return items;
}

/* ---- objects ---- */

static json_t *from_json(const struct arm_call *c)
{
	return arm_parse(c->a, arm_text(c->v[0]), json_string_length(c->v[0]));
}

static json_t *create_object(const struct arm_call *c)
{
	json_t *object = arm_keep(c->a, json_object());

	for (size_t i = 0; i < c->n; i += 2) {
		if (!json_is_string(c->v[i]) || !c->v[i + 1])
			return NULL;
		arm_put(object, arm_text(c->v[i]), c->v[i + 1]);
	}
	return object;
}

static json_t *try_get(const struct arm_call *c)
{
	json_t *value = c->v[0];

	for (size_t i = 1; value && i < c->n; i++)
		value = arm_select(c->a, value, c->v[i]);
	return value ? value : json_null();
}

static json_t *merge(struct arm *a, json_t *old, json_t *new, bool is_deep)
{
	json_t *result;

	if (!json_is_object(old) || !json_is_object(new) || arm_why(new) ||
	    !arm_spend(a, json_object_size(old) * (ARM_VALUE_BYTES + json_object_size(new))))
		return new;
	result = arm_keep(a, json_copy(old));
	for (void *at = json_object_iter(new); at; at = json_object_iter_next(new, at)) {
		const char *key = json_object_iter_key(at);

		for (void *other = json_object_iter(old); other; other = json_object_iter_next(old, other))
			if (strcasecmp(json_object_iter_key(other), key) == 0)
				key = json_object_iter_key(other);
		arm_put(result, key,
			merge(a, is_deep ? json_object_get(old, key) : NULL, json_object_iter_value(at), true));
	}
	return result;
}

static void add_distinct(struct arm *a, json_t *items, json_t *item)
{
	for (size_t i = 0; i < json_array_size(items) && !arm_weigh(a, item); i++)
		if (json_equal(json_array_get(items, i), item))
			return;
	(void)json_array_append(items, item);
}

static json_t *unite(const struct arm_call *c)
{
	json_t *result = arm_keep(c->a, json_is_array(c->v[0]) ? json_array() : json_object());

	for (size_t i = 0; i < c->n; i++) {
		if (json_typeof(c->v[i]) != json_typeof(result))
			return NULL;
		if (json_is_object(result))
			result = merge(c->a, result, c->v[i], true);
		for (size_t k = 0; k < json_array_size(c->v[i]) && arm_spend(c->a, 0); k++)
			add_distinct(c->a, result, json_array_get(c->v[i], k));
	}
	return result;
}

static json_t *shallow_merge(const struct arm_call *c)
{
	json_t *result = json_is_array(c->v[0]) ? arm_keep(c->a, json_object()) : NULL, *item;

	for (size_t i = 0; (item = json_array_get(c->v[0], i)); i++) {
		if (!json_is_object(item) || arm_why(item))
			return arm_why(item) ? item : NULL;
		result = merge(c->a, result, item, false);
	}
	return result;
}

static json_t *flatten(const struct arm_call *c)
{
	json_t *all = arm_keep(c->a, json_array());

	for (size_t i = 0; i < json_array_size(c->v[0]); i++)
		if (json_array_extend(all, json_array_get(c->v[0], i)) < 0)
			return NULL;
	return all;
}

/* In alphabetical order. */
static json_t *list_members(const struct arm_call *c)
{
	json_t *keys = arm_keep(c->a, json_array()), *items = arm_keep(c->a, json_array());

	for (void *at = json_object_iter(c->v[0]);
	     at && arm_spend(c->a, json_array_size(keys) * json_object_iter_key_len(at));
	     at = json_object_iter_next(c->v[0], at)) {
		json_t *key = arm_string(c->a, json_object_iter_key(at), json_object_iter_key_len(at));
		size_t i = json_array_size(keys);

		while (i > 0 && strcasecmp(arm_text(json_array_get(keys, i - 1)), arm_text(key)) > 0)
			i--;
		(void)json_array_insert(keys, i, key);
		(void)json_array_insert_new(items, i,
					    json_pack("{sO sO}", "key", key, "value", json_object_iter_value(at)));
	}
	return !json_is_object(c->v[0]) ? NULL : c->variant == 'k' ? keys : items;
}

const struct arm_function arm_value_functions[] = {
	{"true", "", constant, true},
	{"false", "", constant, false},
	{"null", "", constant, -1},
	{"if", "b??", choose, 0},
	{"and", "??*", combine, false},
	{"or", "??*", combine, true},
	{"not", "b", negate, 0},
	{"equals", "vv", equals, 0},
	{"less", "ii", compare, LESS},
	{"lessOrEquals", "ii", compare, LESS | EQUAL},
	{"greater", "ii", compare, GREATER},
	{"greaterOrEquals", "ii", compare, GREATER | EQUAL},
	{"coalesce", "?*", coalesce, 0},
	{"add", "ii", calculate, '+'},
	{"sub", "ii", calculate, '-'},
	{"mul", "ii", calculate, '*'},
	{"div", "ii", calculate, '/'},
	{"mod", "ii", calculate, '%'},
	{"min", "v*", extreme, LESS},
	{"max", "v*", extreme, GREATER},
	{"int", "v", to_integer, 0},
	{"bool", "v", to_boolean, 0},
	{"range", "ii", range, 0},
	{"array", "x", to_array, 0},
	{"createArray", "|?*", create_array, 0},
	{"createObject", "|?*", create_object, 0},
	{"json", "s", from_json, 0},
	{"tryGet", "xv*", try_get, 0},
	{"union", "xx*", unite, 0},
	{"shallowMerge", "x", shallow_merge, 0},
	{"flatten", "a", flatten, 0},
	{"items", "x", list_members, 0},
	{"objectKeys", "x", list_members, 'k'},
	{"lambda", "ss*", create_array, 0},
	{0},
};
