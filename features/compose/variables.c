/* SPDX-License-Identifier: Apache-2.0
 * Interpolates variables, and reads the files that define them. */
#include "features/compose/internal.h"

#include <string.h>

#define BLANKS         " \t\r"
#define NO_BREAK_SPACE "\xc2\xa0" /* comes with text that is copied from a web page */

struct expansion {
	struct compose *c;
	const char *where;
	json_t *more;
	struct buf out;
};

static void expand(struct expansion *x, const char *at, const char *end, unsigned depth);

static size_t name_length(const char *at, const char *end)
{
	size_t n = 0;

	while (at + n < end && strchr(n ? LETTERS DIGITS "_" : LETTERS "_", at[n]))
		n++;
	return n;
}

static const char *look_up(const struct expansion *x, const char *name, size_t n)
{
	const json_t *value = json_object_getn(x->c->variables, name, n);

	return json_string_value(value ? value : json_object_getn(x->more, name, n));
}

static void append_variable(struct expansion *x, const char *name, size_t n)
{
	const char *value = look_up(x, name, n);

	if (!value) {
		compose_note(x->c, compose_format(x->c, "the variable %.*s is not set, so it is empty", (int)n, name));
	} else if (compose_spend(x->c, strlen(value))) {
		buf_append(&x->out, value, strlen(value));
		password_remember(x->c, compose_format(x->c, "%.*s", (int)n, name), value);
	}
}

/* The brace that closes the one at @at, or NULL. */
static const char *closing_brace(const char *at, const char *end)
{
	for (size_t open = 0; at < end; at++) {
		open += *at == '{';
		if (*at == '}' && --open == 0)
			return at;
	}
	return NULL;
}

static void fail_syntax(struct expansion *x)
{
	compose_fail(x->c, "%s: invalid variable: write ${NAME} or ${NAME:-DEFAULT}, or $$ for a dollar sign",
		     x->where);
}

/* What is between the braces of ${...}. */
static void expand_braced(struct expansion *x, const char *name, const char *end, unsigned depth)
{
	size_t n = name_length(name, end);
	const char *value = look_up(x, name, n), *sign = name + n + (name[n] == ':');
	bool is_set = value && (value[0] || name[n] != ':');

	if (n == 0 || (name + n < end && !strchr("-+?", *sign)) || depth > COMPOSE_DEPTH_MAX)
		fail_syntax(x);
	else if (name + n == end || (is_set && *sign != '+'))
		append_variable(x, name, n);
	else if (*sign == '?')
		compose_fail(x->c, "%s: set the variable %.*s in the environment or in .env: %.*s", x->where, (int)n,
			     name, (int)(end - sign - 1), sign + 1);
	else if (is_set || *sign == '-')
		expand(x, sign + 1, end, depth + 1);
}

static void expand(struct expansion *x, const char *at, const char *end, unsigned depth)
{
	while (at < end && !x->c->error.code) {
		bool is_dollar = *at == '$' && at + 1 < end;
		size_t n = is_dollar ? name_length(at + 1, end) : 0;

		if (is_dollar && at[1] == '{') {
			const char *close = closing_brace(at + 1, end);

			if (!close) {
				fail_syntax(x);
				return;
			}
			expand_braced(x, at + 2, close, depth);
			at = close + 1;
		} else if (n > 0) {
			append_variable(x, at + 1, n);
			at += 1 + n;
		} else {
			buf_append(&x->out, at, 1);
			at += 1 + (is_dollar && at[1] == '$');
		}
	}
}

static const char *take_text(struct compose *c, struct buf *b)
{
	const char *text = compose_format(c, "%.*s", (int)b->len, b->len ? (const char *)b->data : "");

	buf_free(b);
	return text;
}

const char *compose_interpolate(struct compose *c, const char *where, const char *text, json_t *more)
{
	struct expansion x = {.c = c, .where = where, .more = more};

	expand(&x, text, text + strlen(text), 0);
	return take_text(c, &x.out);
}

/* ---- .env ---- */

/* The length of the blank that begins at @at, or 0. */
static size_t blank_at(const char *at)
{
	return strncmp(at, NO_BREAK_SPACE, 2) == 0 ? 2 : *at && strchr(BLANKS, *at);
}

static const char *skip_blanks(const char *at)
{
	while (blank_at(at))
		at += blank_at(at);
	return at;
}

/* Moves @at past the closing quote. Returns NULL if there is none. */
static const char *read_quoted(struct compose *c, const char **at)
{
	static const char escapes[] = "nrt\\\"$", *const meanings[] = {"\n", "\r", "\t", "\\", "\"", "$$"};
	const char quote = **at, *p = *at + 1;
	struct buf value = {0};

	for (; *p && *p != quote; p++) {
		const char *escape = *p == '\\' && p[1] && quote == '"' ? strchr(escapes, p[1]) : NULL;

		p += escape || (*p == '\\' && p[1] == quote);
		if (escape)
			buf_printf(&value, "%s", meanings[escape - escapes]);
		else
			buf_append(&value, p, 1);
	}
	*at = p + (*p != '\0');
	if (*p)
		return take_text(c, &value);
	buf_free(&value);
	return NULL;
}

static const char *read_unquoted(struct compose *c, const char **at)
{
	const char *start = *at, *end = start + strcspn(start, "\n");
	const char *comment = memmem(start, (size_t)(end - start), " #", 2);
	const char *limit = comment ? comment : end;

	*at = end;
	end = start;
	for (const char *p = start; p < limit; p = skip_blanks(p))
		end = ++p;
	return compose_format(c, "%.*s", (int)(end - start), start);
}

/* Returns the end of the definition at @at. An error quotes nothing, because the line may be a part of a password. */
static const char *read_definition(struct compose *c, const char *where, const char *at, json_t *ret)
{
	size_t n = strspn(at, LETTERS DIGITS "_.-[]");
	const char *name = compose_format(c, "%.*s", (int)n, at);
	const char *value;
	bool is_literal;

	at = skip_blanks(at + n);
	if (n > 0 && (!*at || *at == '\n')) {
		(void)json_object_set(ret, name, json_object_get(c->variables, name));
		return at;
	}
	if (n == 0 || !strchr("=:", *at)) {
		compose_fail(c, "%s: expected NAME=VALUE", where);
		return at;
	}
	at = skip_blanks(at + 1);
	is_literal = *at == '\'';
	value = is_literal || *at == '"' ? read_quoted(c, &at) : read_unquoted(c, &at);
	if (value)
		text_put(ret, name, is_literal ? value : compose_interpolate(c, where, value, ret));
	else
		compose_fail(c, "%s: the closing quote is missing", where);
	return at;
}

void compose_read_variables(struct compose *c, const char *file, const char *text, json_t *ret)
{
	static const char byte_order_mark[] = "\xef\xbb\xbf", prefix[] = "export";
	size_t line = 1;

	if (strncmp(text, byte_order_mark, strlen(byte_order_mark)) == 0)
		text += strlen(byte_order_mark);
	while (!c->error.code && *(text = skip_blanks(text))) {
		const char *end;

		if (*text == '\n')
			end = text + 1;
		else if (*text == '#')
			end = text + strcspn(text, "\n");
		else if (strncmp(text, prefix, strlen(prefix)) == 0 && blank_at(text + strlen(prefix)))
			end = text + strlen(prefix);
		else
			end = read_definition(c, compose_format(c, "%s:%zu", file, line), text, ret);
		for (; text < end; text++)
			line += *text == '\n';
	}
}

void compose_define(struct compose *c, const char *name, const char *value)
{
	if (!c->variables)
		c->variables = compose_keep(c, json_object());
	if (!json_object_get(c->variables, name))
		text_put(c->variables, name, value);
}

void compose_define_all(struct compose *c, const char *file, const char *text)
{
	json_t *all = compose_keep(c, json_object()), *value;
	const char *name;

	compose_read_variables(c, file, text, all);
	password_remember_all(c, all); /* also unused ones, because a service may mount this file */
	MEMBERS_FOREACH (all, name, value)
		compose_define(c, name, value_text(value));
}
