/* SPDX-License-Identifier: Apache-2.0
 * Functions that a template defines. A lambda is the array of its variables' names and the text of its body. */
#include "features/azure/arm/scope.h"

#include <string.h>

static json_t *call_member(const struct arm_call *c, json_t *member)
{
	json_t *declared = arm_at(member, "parameters");
	struct arm_scope s = *c->scope;

	s.known = arm_keep(c->a, json_object());
	s.given = arm_keep(c->a, json_object());
	s.template = arm_keep(c->a, json_pack("{sO* sO*}", "functions", arm_at(s.template, "functions"), "variables",
					      arm_at(s.template, "variables")));
	for (size_t i = 0; i < c->n; i++)
		arm_put(s.given, arm_text(arm_at(json_array_get(declared, i), "name")),
			arm_keep(c->a, json_pack("{sO}", "value", c->v[i])));
	return arm_evaluate(&s, arm_at(member, "output.value"));
}

json_t *arm_call_own(const struct arm_call *c, const char *name)
{
	json_t *spaces = arm_at(c->scope->template, "functions"), *space;
	const char *dot = strchr(name, '.');

	for (size_t i = 0;
	     dot && (space = json_array_get(spaces, i)) && arm_spend(c->a, json_object_size(arm_at(space, "members")));
	     i++)
		if (arm_is(arm_at(space, "namespace"), arm_format(c->a, "%.*s", (int)(dot - name), name)))
			return call_member(c, arm_member(arm_at(space, "members"), dot + 1));
	return NULL;
}

static json_t *variable(const struct arm_call *c)
{
	return arm_member(c->scope->bound, arm_text(c->v[0]));
}

static json_t *apply(const struct arm_call *c, json_t *lambda, size_t index)
{
	json_t *values[] = {json_array_get(c->v[0], index), arm_keep(c->a, json_integer((json_int_t)index))};
	size_t n = json_array_size(lambda);
	const char *body = arm_format(c->a, "[ %s]", arm_text(json_array_get(lambda, n - 1)));
	struct arm_scope s = *c->scope;

	(void)arm_spend(c->a, ARM_VALUE_BYTES * json_object_size(s.bound));
	s.bound = arm_keep(c->a, s.bound ? json_copy(s.bound) : json_object());
	for (size_t i = 0; i + 1 < n && i < ARRAY_LEN(values); i++)
		arm_put(s.bound, arm_text(json_array_get(lambda, i)), values[i]);
	return arm_evaluate(&s, arm_string(c->a, body, strlen(body)));
}

static json_t *map_or_filter(const struct arm_call *c)
{
	json_t *results = arm_keep(c->a, json_array());

	for (size_t i = 0; i < json_array_size(c->v[0]) && arm_spend(c->a, 0); i++) {
		json_t *result = apply(c, c->v[1], i);

		if (c->variant == 'm')
			(void)json_array_append(results, result);
		else if (json_is_true(result))
			(void)json_array_append(results, json_array_get(c->v[0], i));
		else if (!json_is_false(result))
			return arm_why(result) ? result : NULL;
	}
	return json_is_array(c->v[0]) ? results : NULL;
}

static json_t *to_object(const struct arm_call *c)
{
	json_t *object = arm_keep(c->a, json_object());

	for (size_t i = 0; i < json_array_size(c->v[0]) && arm_spend(c->a, 0); i++) {
		json_t *key = apply(c, c->v[1], i);

		if (!json_is_string(key))
			return arm_why(key) ? key : NULL;
		arm_put(object, arm_text(key), c->v[2] ? apply(c, c->v[2], i) : json_array_get(c->v[0], i));
	}
	return json_is_array(c->v[0]) ? object : NULL;
}

const struct arm_function arm_lambda_functions[] = {
	{"lambdaVariables", "s", variable, 0},
	{"map", "xa", map_or_filter, 'm'},
	{"filter", "xa", map_or_filter, 'f'},
	{"toObject", "xa|a", to_object, 0},
	{0},
};
