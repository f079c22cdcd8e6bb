/* SPDX-License-Identifier: Apache-2.0
 * Evaluates expressions while it parses them. Both branches of if() are evaluated, since a failure is only a value.
 *
 * 	expression = (string | integer | name "(" [expression {"," expression}] ")") {"." name | "[" expression "]"} */
#include "features/azure/arm/scope.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct parser {
	const struct arm_scope *scope;
	struct arm *a;
	const char *at;
	bool is_invalid;
};

/* ---- calls ---- */

static const struct arm_function *find_function(const char *name)
{
	const struct arm_function *const tables[] = {arm_scope_functions, arm_text_functions,   arm_value_functions,
						     arm_azure_functions, arm_lambda_functions, arm_span_functions};

	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		for (const struct arm_function *f = tables[i]; f->name; f++)
			if (strcasecmp(f->name, name) == 0)
				return f;
	return NULL;
}

static bool has_type(const json_t *value, char type)
{
	switch (type) {
	case 's':
		return json_is_string(value);
	case 'i':
		return json_is_integer(value);
	case 'b':
		return json_is_boolean(value);
	case 'a':
		return json_is_array(value);
	default:
		return type != '\0';
	}
}

/* NULL: the arguments are invalid. */
static json_t *run(const struct arm_function *f, struct arm_call *c)
{
	const char *type = f->signature;

	for (size_t i = 0; i < c->n; i++) {
		json_t *unknown = arm_weigh(c->a, c->v[i]);

		type += *type == '|';
		type -= *type == '*';
		if (unknown && *type != '?' && (*type != 'x' || unknown == c->v[i]))
			return unknown;
		if (!has_type(c->v[i], *type++))
			return NULL;
	}
	c->variant = f->variant;
	return c->n >= strcspn(f->signature, "|*") && arm_spend(c->a, 0) ? f->run(c) : NULL;
}

/* ---- syntax ---- */

static bool takes(struct parser *p, char token)
{
	p->at += strspn(p->at, " \t\r\n");
	if (*p->at != token || p->is_invalid)
		return false;
	p->at++;
	return true;
}

static void expect(struct parser *p, char token)
{
	if (!takes(p, token))
		p->is_invalid = true;
}

static json_t *parse_name(struct parser *p, const char *others)
{
	const char *start = p->at += strspn(p->at, " \t\r\n");

	while (*p->at && (isalnum((unsigned char)*p->at) || strchr(others, *p->at)))
		p->at++;
	p->is_invalid |= p->at == start;
	return arm_string(p->a, start, (size_t)(p->at - start));
}

static json_t *parse_string(struct parser *p)
{
	struct buf text = {0};
	json_t *value;

	while (*p->at && (p->at[0] != '\'' || p->at[1] == '\'')) {
		p->at += *p->at == '\'';
		buf_append(&text, p->at++, 1);
	}
	expect(p, '\'');
	value = arm_string(p->a, (const char *)text.data, text.len);
	buf_free(&text);
	return value;
}

static json_t *parse_expression(struct parser *p);

static json_t *parse_call(struct parser *p, const char *name)
{
	const struct arm_function *f = find_function(name);
	struct arm_call c = {.a = p->a, .scope = p->scope};
	const char *last = NULL;
	json_t *value;

	expect(p, '(');
	while (!p->is_invalid && !takes(p, ')')) {
		if (c.n > 0)
			expect(p, ',');
		last = p->at;
		c.v[c.n++] = parse_expression(p);
		p->is_invalid |= c.n == ARM_ARGUMENTS_MAX;
	}
	if (!f) {
		value = p->is_invalid ? NULL : arm_call_own(&c, name);
		return value ? value : arm_unknown(p->a, "the function %.60s() is not supported", name);
	}
	if (last && !p->is_invalid && strcmp(f->name, "lambda") == 0) /* its body is evaluated later */
		c.v[c.n - 1] = arm_string(p->a, last, (size_t)(p->at - 1 - last));
	value = p->is_invalid ? NULL : run(f, &c);
	return value ? value : arm_unknown(p->a, "%s() has invalid or unsupported arguments", f->name);
}

static json_t *parse_operand(struct parser *p)
{
	json_int_t number;
	json_t *word;

	if (takes(p, '\''))
		return parse_string(p);
	word = parse_name(p, "_.-");
	return arm_integer(word, &number) ? arm_keep(p->a, json_integer(number)) : parse_call(p, arm_text(word));
}

json_t *arm_select(struct arm *a, json_t *value, json_t *key)
{
	if (arm_why(value) || arm_why(key))
		return arm_why(value) ? value : key;
	if (json_is_integer(key))
		return json_array_get(value, (size_t)json_integer_value(key));
	return json_is_string(key) && arm_spend(a, json_object_size(value)) ? arm_member(value, arm_text(key)) : NULL;
}

/* Call it before each step of a recursion, and decrement the depth afterwards. */
static bool descend(struct arm *a)
{
	return arm_spend(a, ++a->depth > ARM_DEPTH_MAX ? SIZE_MAX : ARM_VALUE_BYTES);
}

static json_t *parse_expression(struct parser *p)
{
	json_t *value, *key;

	p->is_invalid |= !descend(p->a);
	value = parse_operand(p);
	for (;;) {
		if (takes(p, '.')) {
			key = parse_name(p, "_$");
		} else if (takes(p, '[')) {
			key = parse_expression(p);
			expect(p, ']');
		} else {
			break;
		}
		value = arm_select(p->a, value, key);
		if (!value)
			value = arm_unknown(p->a, "%.60s is missing, or known only in Azure",
					    json_is_string(key) ? arm_text(key) : "an element");
	}
	p->a->depth--;
	return value;
}

/* ---- values ---- */

static json_t *evaluate_string(const struct arm_scope *s, json_t *string)
{
	const char *text = arm_text(string);
	size_t n = json_string_length(string);
	struct parser p = {s, s->a, .at = text + 1};
	json_t *value;

	if (!arm_spend(s->a, n) || text[0] != '[' || text[n - 1] != ']')
		return string;
	if (text[1] == '[')
		return arm_string(s->a, text + 1, n - 1);
	value = parse_expression(&p);
	expect(&p, ']');
	(void)arm_weigh(s->a, value);
	if (p.is_invalid || *p.at || !arm_spend(s->a, 0))
		return arm_unknown(s->a, "an expression is invalid at character %td", p.at - text + 1);
	return value;
}

json_t *arm_count(const struct arm_scope *s, json_t *copy)
{
	json_t *count = arm_evaluate(s, arm_at(copy, "count"));
	json_int_t n;

	if (arm_integer(count, &n) && n >= 0 && n <= ARM_COPIES_MAX)
		return arm_keep(s->a, json_integer(n));
	return arm_why(count) ? count : arm_unknown(s->a, "copy.count must be from 0 to %d", ARM_COPIES_MAX);
}

json_t *arm_copies(const struct arm_scope *s, json_t *copy)
{
	json_t *name = arm_evaluate(s, arm_at(copy, "name"));
	struct arm_loop loop = {s->loop, arm_text(name), .is_default = !name};
	json_t *count = arm_count(s, copy), *items = arm_keep(s->a, json_array());
	struct arm_scope inner = *s;

	inner.loop = &loop;
	for (; loop.index < json_integer_value(count) && arm_spend(s->a, json_object_size(copy)); loop.index++)
		(void)json_array_append(items, arm_evaluate(&inner, arm_member(copy, "input")));
	return arm_why(count) ? count : items;
}

static json_t *evaluate_object(const struct arm_scope *s, json_t *object)
{
	json_t *result = arm_keep(s->a, json_object());

	for (void *at = json_object_iter(object); at && arm_spend(s->a, 0); at = json_object_iter_next(object, at)) {
		json_t *key = arm_string(s->a, json_object_iter_key(at), json_object_iter_key_len(at));
		json_t *value = json_object_iter_value(at);
		bool has_loops = arm_is(key, "copy") && json_is_array(value);

		for (size_t i = 0; i < (has_loops ? json_array_size(value) : 1); i++) {
			json_t *copy = json_array_get(value, i),
			       *name = arm_evaluate(s, has_loops ? arm_at(copy, "name") : key);

			if (arm_why(name))
				return name;
			arm_put(result, arm_text(name), has_loops ? arm_copies(s, copy) : arm_evaluate(s, value));
		}
	}
	return result;
}

json_t *arm_evaluate(const struct arm_scope *s, json_t *value)
{
	json_t *result = value;

	if (!descend(s->a)) {
		result = value ? arm_unknown(s->a, "too large") : NULL;
	} else if (json_is_string(value)) {
		result = evaluate_string(s, value);
	} else if (json_is_object(value)) {
		result = evaluate_object(s, value);
	} else if (json_is_array(value)) {
		result = arm_keep(s->a, json_array());
		for (size_t i = 0; i < json_array_size(value) && arm_spend(s->a, 0); i++)
			(void)json_array_append(result, arm_evaluate(s, json_array_get(value, i)));
	}
	s->a->depth--;
	return result;
}
