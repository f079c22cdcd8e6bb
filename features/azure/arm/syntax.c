/* SPDX-License-Identifier: Apache-2.0
 * Rewrites the JSON dialect of templates as strict JSON with the same line numbers. */
#include "features/azure/arm/arm.h"

#include "base/utf16.h"

#include <string.h>

static const char *copy_string(const char *at, struct buf *out)
{
	char quote = *at++;
	size_t lines = 0;

	buf_append(out, "\"", 1);
	for (; *at && *at != quote; at++) {
		lines += *at == '\n';
		if (at[0] == '\\' && at[1] == '\'')
			buf_append(out, ++at, 1);
		else if (at[0] == '\\' && at[1])
			buf_append(out, at++, 2);
		else if ((unsigned char)*at >= ' ' && *at != '"')
			buf_append(out, at, 1);
		else if (*at != '\r')
			buf_printf(out, "\\u%04x", (unsigned)*at);
	}
	buf_append(out, "\"", *at != '\0');
	while (lines-- > 0)
		buf_append(out, "\n", 1);
	return at + (*at != '\0');
}

static const char *skip_comment(const char *at, struct buf *out)
{
	if (at[1] == '/')
		return at + strcspn(at, "\n");
	for (at += 2; *at && strncmp(at, "*/", 2) != 0; at++)
		buf_append(out, at, *at == '\n');
	return *at ? at + 2 : at;
}

static void rewrite(const char *at, struct buf *out)
{
	size_t comma = 0; /* the length of @out after it, while only blanks have followed */

	while (*at) {
		if (at[0] == '/' && (at[1] == '/' || at[1] == '*')) {
			at = skip_comment(at, out);
			continue;
		}
		if (comma && strchr("]}", *at))
			out->data[comma - 1] = ' ';
		if (!strchr(" \t\r\n", *at))
			comma = *at == ',' ? out->len + 1 : 0;
		if (strchr("\"'", *at))
			at = copy_string(at, out);
		else
			buf_append(out, at++, 1);
	}
	buf_append(out, "", 1);
}

json_t *arm_parse(struct arm *a, const void *text, size_t n)
{
	struct buf source = {0}, strict = {0};
	json_error_t error;
	json_t *value;

	buf_append(&source, text, arm_spend(a, n) && n <= ARM_FILE_BYTES_MAX ? n : 0);
	utf16_normalize(&source);
	buf_append(&source, "", 1);
	rewrite((const char *)source.data, &strict);
	value = json_loads((const char *)strict.data, JSON_DECODE_ANY, &error);
	buf_free(&source);
	buf_free(&strict);
	if (!value) /* the library's message may quote a password */
		return arm_unknown(a, "invalid JSON at line %d, column %d", error.line, error.column);
	return arm_weigh(a, arm_keep(a, value)) ? arm_unknown(a, "too large") : value;
}
