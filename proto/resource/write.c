/* SPDX-License-Identifier: Apache-2.0
 * Specs as YAML. */
#include "proto/resource/write.h"

#include "proto/resource/internal.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* Other programs read files too: to them 101, yes and ~ are no texts. */
static bool is_plain(const char *text)
{
	static const char *const words[] = {"true", "false", "yes", "no", "on", "off", "null", "y", "n"};

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		if (strcasecmp(text, words[i]) == 0)
			return false;
	if (!isalpha((unsigned char)text[0]) && text[0] != '/' && text[0] != '(')
		return false;
	for (const char *c = text; *c; c++)
		if (!isalnum((unsigned char)*c) && !strchr("/._-()=", *c))
			return false;
	return true;
}

/* How many bytes of @c are a character that stands in no file as it is, or ends a line of YAML; 0: it may stand there.
 * @c is UTF-8. */
static size_t special(const char *c)
{
	static const char *const characters[] = {"\xe2\x80\xa8", "\xe2\x80\xa9", "\xef\xbb\xbf", "\xef\xbf\xbe",
						 "\xef\xbf\xbf"};

	if ((unsigned char)c[0] < ' ' || c[0] == 0x7f)
		return 1;
	if ((unsigned char)c[0] == 0xc2 && (unsigned char)c[1] < 0xa0)
		return 2;
	for (size_t i = 0; i < ARRAY_LEN(characters); i++)
		if (strncmp(c, characters[i], 3) == 0)
			return 3;
	return 0;
}

static unsigned code_of(const char *c, size_t n)
{
	const unsigned char *u = (const unsigned char *)c;

	return n == 1   ? u[0]
	       : n == 2 ? (u[0] & 0x1fu) << 6 | (u[1] & 0x3fu)
			: (u[0] & 0xfu) << 12 | (u[1] & 0x3fu) << 6 | (u[2] & 0x3fu);
}

/* The version of a set's template is a hash of this text, so other fields keep their spelling of a tab. */
static void write_text(const char *text, bool is_exact, struct buf *ret)
{
	if (is_plain(text)) {
		buf_printf(ret, "%s", text);
		return;
	}
	buf_printf(ret, "\"");
	while (*text) {
		size_t n = special(text);

		if (*text == '\n' || (*text == '\t' && is_exact))
			buf_printf(ret, *text == '\n' ? "\\n" : "\\t");
		else if (n > 0)
			buf_printf(ret, "\\u%04x", code_of(text, n));
		else if (*text == '"' || *text == '\\')
			buf_printf(ret, "\\%c", *text);
		else
			buf_append(ret, text, 1);
		text += n ? n : 1;
	}
	buf_printf(ret, "\"");
}

static void write_names(const struct field *f, const void *spec, struct buf *ret)
{
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, spec, f->count); i++) {
		buf_printf(ret, i ? ", " : "[");
		write_text(&MEMBER_AT(char, spec, f->offset + i * NAME_BYTES_MAX), f->is_exact, ret);
	}
	buf_printf(ret, "]");
}

static void write_entries(const struct field *f, const void *spec, struct buf *ret)
{
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, spec, f->count); i++) {
		buf_printf(ret, i ? ", " : "{");
		write_text(ENTRY_NAME(f, spec, i), f->is_exact, ret);
		buf_printf(ret, ": ");
		write_text(ENTRY_TEXT(f, spec, i), f->is_exact, ret);
	}
	buf_printf(ret, "}");
}

/* In an item of a list: [22, 53/udp]. */
static void write_list(const struct field *f, const void *spec, struct buf *ret);
static void write_item(const struct kind *k, size_t first, const void *spec, struct buf *ret);

static void write_value(const struct field *f, const void *spec, struct buf *ret)
{
	if (f->type == FIELD_GROUP)
		write_item(f->of, 0, &MEMBER_AT(char, spec, f->offset), ret);
	else if (f->type == FIELD_LIST)
		write_list(f, spec, ret);
	else if (f->type == FIELD_NAMES)
		write_names(f, spec, ret);
	else if (f->type == FIELD_MAP)
		write_entries(f, spec, ret);
	else if (field_is_string(f))
		write_text(&MEMBER_AT(char, spec, f->offset), f->is_exact, ret);
	else
		value_add(f, spec, ret);
}

bool value_is_set(const struct field *f, const void *spec)
{
	struct buf value = {0};
	bool is_default;

	switch (f->type) {
	case FIELD_LATER:
	case FIELD_KIND:
		return false;
	case FIELD_GROUP:
		for (size_t i = 0; i < f->of->n; i++)
			if (value_is_set(&f->of->fields[i], &MEMBER_AT(char, spec, f->offset)))
				return true;
		return false;
	case FIELD_LIST:
	case FIELD_NAMES:
	case FIELD_MAP:
		return MEMBER_AT(uint32_t, spec, f->count) > 0;
	case FIELD_BOOL: /* the default of a later field must not change the stored bytes of older objects */
		return f->shows_default ||
		       MEMBER_AT(bool, spec, f->offset) != (f->preset && strcmp(f->preset, "true") == 0);
	case FIELD_DURATION:
		return MEMBER_AT(usec_t, spec, f->offset) != scalar_default_duration(f);
	default:
		if (f->type == FIELD_SIZE && MEMBER_AT(uint64_t, spec, f->offset) == 0)
			return false;
		value_add(f, spec, &value);
		is_default = value.len == 0 || (f->preset && value.len == strlen(f->preset) &&
						memcmp(value.data, f->preset, value.len) == 0);
		buf_free(&value);
		return !is_default;
	}
}

/* The fields from @first on. */
static void write_item(const struct kind *k, size_t first, const void *spec, struct buf *ret)
{
	const char *separator = "{";

	for (const struct field *f = k->fields + first; f < k->fields + k->n; f++) {
		if (!value_is_set(f, spec))
			continue;
		buf_printf(ret, "%s%s: ", separator, f->name);
		write_value(f, spec, ret);
		separator = ", ";
	}
	buf_printf(ret, "%s}", separator[0] == '{' ? "{" : "");
}

static void write_list(const struct field *f, const void *spec, struct buf *ret)
{
	buf_printf(ret, "[");
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, spec, f->count); i++) {
		buf_printf(ret, i ? ", " : "");
		if (f->by_name && f->of->n == 1)
			write_value(f->of->fields, ITEM_AT(f, spec, i), ret);
		else
			write_item(f->of, 0, ITEM_AT(f, spec, i), ret);
	}
	buf_printf(ret, "]");
}

static void write_items(const struct field *f, const void *spec, const char *indent, struct buf *ret)
{
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, spec, f->count); i++) {
		buf_printf(ret, "%s%s", indent, f->by_key ? "  " : "- ");
		if (f->by_key) {
			write_value(f->of->fields, ITEM_AT(f, spec, i), ret);
			buf_printf(ret, ": ");
		}
		write_item(f->of, f->by_key, ITEM_AT(f, spec, i), ret);
		buf_printf(ret, "\n");
	}
}

/* Is a literal block read as exactly @text? */
static bool fits_block(const char *text)
{
	size_t n = strlen(text);

	for (const char *c = text; *c; c++)
		if (*c != '\n' && special(c))
			return false;
	return n >= 2 && !strchr(" \n", text[0]) && text[n - 1] == '\n' && text[n - 2] != '\n';
}

static void write_block(const char *text, struct buf *ret)
{
	buf_printf(ret, " |\n");
	for (int n; *text; text += n + 1) {
		n = (int)strcspn(text, "\n");
		buf_printf(ret, "%s%.*s\n", n ? "  " : "", n, text);
	}
}

static void write_fields(const struct kind *k, const void *spec, const char *indent, struct buf *ret)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if (!value_is_set(f, spec))
			continue;
		buf_printf(ret, "%s%s:", indent, f->name);
		if (f->type == FIELD_GROUP) {
			char deeper[2 * UNPACK_DEPTH_MAX];

			(void)snprintf(deeper, sizeof deeper, "%.28s  ", indent);
			buf_printf(ret, "\n");
			write_fields(f->of, &MEMBER_AT(char, spec, f->offset), deeper, ret);
		} else if (f->type == FIELD_LIST) {
			buf_printf(ret, "\n");
			write_items(f, spec, indent, ret);
		} else if (k->writes_blocks && f->type == FIELD_LINES &&
			   fits_block(&MEMBER_AT(char, spec, f->offset))) {
			write_block(&MEMBER_AT(char, spec, f->offset),
				    ret); /* other kinds keep their released format */
		} else {
			buf_printf(ret, " ");
			write_value(f, spec, ret);
			buf_printf(ret, "\n");
		}
	}
}

void kind_write(const struct kind *k, const void *spec, struct buf *ret)
{
	buf_printf(ret, "kind: %s\n", k->name);
	write_fields(k, spec, "", ret);
}
