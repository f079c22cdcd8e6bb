/* SPDX-License-Identifier: Apache-2.0
 * Finds the private scalars in the documents of a rollout.
 *
 * It finds each key `user-data` with an inline value, and each key that names a write-only field of its document's
 * kind, unless the value has a placeholder. The scalar after the key ends at its closing quote, with its indentation,
 * or at the end of its line or item. Scalars do not overlap, and are found in the order of the text. */
#include "features/fleet/scan.h"

#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

#define BLANKS " \t"
#define SPACE  " \t\r\n"

/* The value after the key at @at, or NULL if @key is not there. */
static const char *value_of(const char *text, const char *at, const char *key)
{
	const size_t quotes = *at == '"' || *at == '\'';
	const char *rest;

	if ((at > text && !strchr(SPACE "{,", at[-1])) || strncmp(at + quotes, key, strlen(key)) != 0)
		return nullptr;
	rest = at + quotes + strlen(key);
	if (quotes && *rest++ != *at)
		return nullptr;
	rest += strspn(rest, BLANKS);
	return *rest == ':' ? rest + 1 + strspn(rest + 1, SPACE) : nullptr;
}

const char *scan_end_of_quoted(const char *at)
{
	const char quote = *at++;

	while (*at && (*at != quote || (quote == '\'' && at[1] == quote)))
		at += at[1] && *at == (quote == '"' ? '\\' : quote) ? 2 : 1;
	return *at ? at + 1 : at;
}

/* The end of the last line that is indented beyond @column. */
static const char *end_of_block(const char *at, size_t column)
{
	const char *end = strchrnul(at, '\n');

	for (const char *line = end; *line++; line = strchrnul(line, '\n')) {
		const size_t indent = strspn(line, " ");

		if (strchr("\r\n", line[indent]))
			continue;
		if (indent <= column)
			break;
		end = strchrnul(line, '\n');
	}
	return end;
}

/* Find the end and the kind of the document at @at. If several keys name a kind, a secret takes precedence. */
static void enter_document(const char *text, const char *at, struct private_scalar *s)
{
	const char *end = strstr(at, "\n---"), *value;
	char name[NAME_BYTES_MAX];

	s->document_end = end ? end + 1 : at + strlen(at);
	s->kind = nullptr;
	for (; at < s->document_end; at++)
		if ((value = value_of(text, at, "kind")) && s->kind != &secret_kind) {
			value += *value == '"' || *value == '\'';
			(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(value, SPACE "\"',}"), value);
			if (!s->kind || kind_named(name) == &secret_kind)
				s->kind = kind_named(name);
		}
}

/* Set the start and the field of @s for the key at @at. False: that is not the key of a private scalar. */
static bool find_value(const char *text, const char *at, struct private_scalar *s)
{
	s->field = nullptr;
	s->start = value_of(text, at, "user-data");
	for (size_t i = 0; !s->start && s->kind && i < s->kind->n; i++)
		if (s->kind->fields[i].is_secret && (s->start = value_of(text, at, s->kind->fields[i].name)))
			s->field = &s->kind->fields[i];
	return s->start != nullptr;
}

static void measure(const char *text, const char *key, struct private_scalar *s)
{
	const char *before = key;

	s->column = (size_t)(key - s->line);
	while (before > text && strchr(SPACE, before[-1]))
		before--;
	if (*s->start == '"' || *s->start == '\'')
		s->end = scan_end_of_quoted(s->start);
	else if (before > text && strchr("{,", before[-1]))
		s->end = s->start + strcspn(s->start, ",}\n");
	else
		s->end = end_of_block(s->start, s->column);
}

bool scan_contains(const struct private_scalar *s, const char *part)
{
	return memmem(s->start, (size_t)(s->end - s->start), part, strlen(part)) != nullptr;
}

static bool is_private(const struct private_scalar *s)
{
	const bool is_quoted = *s->start == '"' || *s->start == '\'';

	if (s->field)
		return s->end > s->start && !scan_contains(s, "${values.") && !scan_contains(s, "${site.");
	return *s->start == '|' || *s->start == '>' ||
	       (is_quoted && (s->start[1] == '#' || scan_contains(s, "\n") || scan_contains(s, "\\n")));
}

bool scan_next_private(const char *text, struct private_scalar *s)
{
	const char *at = s->end ? s->end : text, *newline = memrchr(text, '\n', (size_t)(at - text));

	for (s->line = newline ? newline + 1 : text; *at; at++) {
		if (!s->document_end || at >= s->document_end)
			enter_document(text, at, s);
		if (*at == '\n')
			s->line = at + 1;
		if (!find_value(text, at, s))
			continue;
		measure(text, at, s);
		CHECK(at < s->start && s->start <= s->end);
		if (is_private(s))
			return true;
	}
	return false;
}
