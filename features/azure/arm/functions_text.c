/* SPDX-License-Identifier: Apache-2.0
 * The template functions for strings, and those that treat arrays alike. Positions count bytes. */
#include "features/azure/arm/scope.h"

#include "base/codec.h"

#include <ctype.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

/* Frees @text. */
static json_t *finish(const struct arm_call *c, struct buf *text, bool is_valid)
{
	json_t *value = is_valid ? arm_string(c->a, (const char *)text->data, text->len) : NULL;

	buf_free(text);
	return value;
}

static void append(const struct arm_call *c, json_t *value, struct buf *text)
{
	if (arm_weigh(c->a, value) || !value || json_is_null(value))
		return;
	if (json_is_string(value)) {
		buf_append(text, arm_text(value), json_string_length(value));
	} else if (json_is_boolean(value)) {
		buf_printf(text, "%s", json_is_true(value) ? "True" : "False");
	} else {
		char *json = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);

		buf_printf(text, "%s", json ? json : "");
		free(json);
	}
}

static json_t *to_string(const struct arm_call *c)
{
	struct buf text = {0};

	for (size_t i = 0; i < c->n; i++)
		append(c, c->v[i], &text);
	return finish(c, &text, true);
}

static json_t *concat(const struct arm_call *c)
{
	json_t *all = json_is_array(c->v[0]) ? arm_keep(c->a, json_array()) : NULL;

	for (size_t i = 0; i < c->n; i++)
		if (all ? json_array_extend(all, c->v[i]) < 0 : arm_weigh(c->a, c->v[i]) != NULL)
			return NULL;
	return all ? all : to_string(c);
}

/* {N} or {N:Dwidth}, after the brace. Returns the closing one, or NULL. */
static const char *append_item(const struct arm_call *c, const char *at, struct buf *text)
{
	char *end;
	size_t index = strtoul(at, &end, 10), width = 0;

	if (end == at || index >= c->n - 1)
		return NULL;
	if (strncasecmp(end, ":d", 2) == 0 && json_is_integer(c->v[index + 1]))
		width = strtoul(end + 2, &end, 10);
	if (*end != '}' || width > 20)
		return NULL;
	if (width)
		buf_printf(text, "%.*lld", (int)width, json_integer_value(c->v[index + 1]));
	else
		append(c, c->v[index + 1], text);
	return end;
}

static json_t *format(const struct arm_call *c)
{
	struct buf text = {0};

	for (const char *at = arm_text(c->v[0]); *at; at++) {
		if (strchr("{}", *at) && at[1] == *at)
			buf_append(&text, at++, 1);
		else if (*at == '{')
			at = append_item(c, at + 1, &text);
		else
			buf_append(&text, at, 1);
		if (!at || !arm_spend(c->a, 0))
			return finish(c, &text, false);
	}
	return finish(c, &text, true);
}

static json_t *change_case(const struct arm_call *c)
{
	struct buf text = {0};

	append(c, c->v[0], &text);
	for (size_t i = 0; i < text.len; i++)
		text.data[i] = (uint8_t)(c->variant == 'u' ? toupper(text.data[i]) : tolower(text.data[i]));
	return finish(c, &text, true);
}

static json_t *trim(const struct arm_call *c)
{
	const char *start = arm_text(c->v[0]) + strspn(arm_text(c->v[0]), " \t\r\n");
	size_t n = strlen(start);

	while (n > 0 && isspace((unsigned char)start[n - 1]))
		n--;
	return arm_string(c->a, start, n);
}

static json_t *pad_left(const struct arm_call *c)
{
	json_int_t width = json_integer_value(c->v[1]);
	struct buf value = {0}, text = {0};

	append(c, c->v[0], &value);
	for (json_int_t n = (json_int_t)value.len; n < width && width <= UINT8_MAX; n++)
		buf_append(&text, c->v[2] ? arm_text(c->v[2]) : " ", 1);
	buf_append(&text, value.data, value.len);
	buf_free(&value);
	return finish(c, &text, width <= UINT8_MAX && (!c->v[2] || json_string_length(c->v[2]) == 1));
}

/* The length of the delimiter at @at, or 0. */
static size_t match_delimiter(struct arm *a, const char *at, json_t *delimiter)
{
	size_t n = json_string_length(delimiter);

	for (size_t i = 0; i < json_array_size(delimiter) && n == 0; i++)
		n = match_delimiter(a, at, json_array_get(delimiter, i));
	return arm_spend(a, n + 1) && (json_is_array(delimiter) || strncmp(at, arm_text(delimiter), n) == 0) ? n : 0;
}

static json_t *split(const struct arm_call *c)
{
	json_t *parts = arm_keep(c->a, json_array());
	const char *start = arm_text(c->v[0]), *at = start;

	while (*at && arm_spend(c->a, 0)) {
		size_t n = match_delimiter(c->a, at, c->v[1]);

		if (n > 0) {
			(void)json_array_append(parts, arm_string(c->a, start, (size_t)(at - start)));
			start = at + n;
		}
		at += n ? n : 1;
	}
	(void)json_array_append(parts, arm_string(c->a, start, strlen(start)));
	return parts;
}

static json_t *join(const struct arm_call *c)
{
	json_t *parts = c->variant == 'r' ? split(c) : c->v[0];
	struct buf text = {0};

	for (size_t i = 0; i < json_array_size(parts) && arm_spend(c->a, 0); i++) {
		append(c, i ? c->v[c->n - 1] : NULL, &text);
		append(c, json_array_get(parts, i), &text);
	}
	return finish(c, &text, true);
}

/* ---- parts ---- */

static json_int_t size_of(const json_t *value)
{
	size_t n = json_string_length(value) + json_array_size(value) + json_object_size(value);

	return (json_int_t)n;
}

static json_t *slice(const struct arm_call *c, json_int_t from, json_int_t to)
{
	json_t *part = arm_keep(c->a, json_array());

	if (from < 0 || from > to || to > size_of(c->v[0]))
		return NULL;
	if (json_is_string(c->v[0]))
		return arm_string(c->a, arm_text(c->v[0]) + from, (size_t)(to - from));
	while (from < to)
		(void)json_array_append(part, json_array_get(c->v[0], (size_t)from++));
	return json_is_array(c->v[0]) ? part : NULL;
}

static json_t *substring(const struct arm_call *c)
{
	json_int_t from = json_integer_value(c->v[1]), to = size_of(c->v[0]);

	return c->v[2] && ckd_add(&to, from, json_integer_value(c->v[2])) ? NULL : slice(c, from, to);
}

static json_t *take_or_skip(const struct arm_call *c)
{
	json_int_t n = json_integer_value(c->v[1]), size = size_of(c->v[0]);

	n = n < 0 ? 0 : n > size ? size : n;
	return c->variant == 't' ? slice(c, 0, n) : slice(c, n, size);
}

static json_t *first_or_last(const struct arm_call *c)
{
	json_int_t size = size_of(c->v[0]), at = c->variant == 'l' && size ? size - 1 : 0;

	if (json_is_array(c->v[0]))
		return size ? json_array_get(c->v[0], (size_t)at) : json_null();
	return slice(c, at, at + (size > 0));
}

static json_t *length(const struct arm_call *c)
{
	if (json_is_number(c->v[0]) || json_is_boolean(c->v[0]))
		return NULL;
	return c->variant == 'e' ? json_boolean(size_of(c->v[0]) == 0) : arm_keep(c->a, json_integer(size_of(c->v[0])));
}

/* ---- searching ---- */

static bool occurs_at(const struct arm_call *c, json_int_t at)
{
	size_t n = json_string_length(c->v[1]);

	if (json_is_array(c->v[0]))
		return json_equal(json_array_get(c->v[0], (size_t)at), c->v[1]);
	return at >= 0 && arm_spend(c->a, n) && strncasecmp(arm_text(c->v[0]) + at, arm_text(c->v[1]), n) == 0;
}

static json_t *has_affix(const struct arm_call *c)
{
	return json_boolean(occurs_at(c, c->variant == 'e' ? size_of(c->v[0]) - size_of(c->v[1]) : 0));
}

static json_t *index_of(const struct arm_call *c)
{
	json_int_t found = -1;

	if (!json_is_array(c->v[0]) && !(json_is_string(c->v[0]) && json_is_string(c->v[1])))
		return NULL;
	for (json_int_t at = 0; at <= size_of(c->v[0]) && (found < 0 || c->variant == 'l'); at++)
		found = occurs_at(c, at) ? at : found;
	return arm_keep(c->a, json_integer(found));
}

static json_t *contains(const struct arm_call *c)
{
	if (json_is_array(c->v[0]))
		return arm_weigh(c->a, c->v[0]) ? NULL : json_boolean(json_integer_value(index_of(c)) >= 0);
	if (!json_is_string(c->v[1]))
		return NULL;
	if (json_is_object(c->v[0]))
		return json_boolean(arm_member(c->v[0], arm_text(c->v[1])));
	return json_is_string(c->v[0]) ? json_boolean(strstr(arm_text(c->v[0]), arm_text(c->v[1]))) : NULL;
}

/* ---- encodings ---- */

static json_t *base64(const struct arm_call *c)
{
	struct buf text = {0};

	if (c->variant == 'd')
		return finish(c, &text, base64_decode(arm_text(c->v[0]), json_string_length(c->v[0]), &text));
	base64_append(arm_text(c->v[0]), json_string_length(c->v[0]), &text);
	return finish(c, &text, true);
}

/* It has the form of Azure's value, whose algorithm is not documented. */
static json_t *unique_string(const struct arm_call *c)
{
	uint64_t hash = FNV64_START;
	char text[13];

	for (size_t i = 0; i < c->n; i++)
		hash = fnv64(hash, arm_text(c->v[i]), json_string_length(c->v[i]) + 1);
	for (size_t i = 0; i < sizeof text; i++, hash /= 26)
		text[i] = (char)('a' + hash % 26);
	return arm_string(c->a, text, sizeof text);
}

const struct arm_function arm_text_functions[] = {
	{"concat", "x*", concat, 0},
	{"format", "s|v*", format, 0},
	{"string", "v", to_string, 0},
	{"toLower", "s", change_case, 'l'},
	{"toUpper", "s", change_case, 'u'},
	{"trim", "s", trim, 0},
	{"padLeft", "vi|s", pad_left, 0},
	{"split", "sv", split, 0},
	{"join", "as", join, 0},
	{"replace", "sss", join, 'r'},
	{"substring", "si|i", substring, 0},
	{"take", "xi", take_or_skip, 't'},
	{"skip", "xi", take_or_skip, 's'},
	{"first", "x", first_or_last, 'f'},
	{"last", "x", first_or_last, 'l'},
	{"length", "x", length, 0},
	{"empty", "x", length, 'e'},
	{"startsWith", "ss", has_affix, 's'},
	{"endsWith", "ss", has_affix, 'e'},
	{"indexOf", "vv", index_of, 0},
	{"lastIndexOf", "vv", index_of, 'l'},
	{"contains", "xv", contains, 0},
	{"base64", "s", base64, 0},
	{"base64ToString", "s", base64, 'd'},
	{"uniqueString", "s*", unique_string, 0},
	{0},
};
