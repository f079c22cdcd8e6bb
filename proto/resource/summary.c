/* SPDX-License-Identifier: Apache-2.0
 * Describes specs for a record that outlives them.
 *
 * Every value is written in two ways: in full, to find what differs, and as it may be shown. Only the second reaches
 * the result, so a hidden field is reported as changed without its values. The items of a list are compared as wholes.
 */
#include "proto/resource/summary.h"

#include "proto/resource/internal.h"
#include "proto/resource/spec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HIDDEN     "(hidden)"
#define PATH_BYTES 200

enum view { VIEW_ALL, VIEW_TEXT, VIEW_NO_TEXT };

struct summary {
	struct buf *out;
	size_t start;
	enum view view;
};

/* An exact text is an argument or a variable, a long map has the values of templates, and prose may say anything. */
static bool is_hidden(const struct field *f, enum view view)
{
	bool is_text = f->type == FIELD_TEXT || f->type == FIELD_PATH || f->type == FIELD_URL || f->type == FIELD_MAP;

	if (view == VIEW_ALL)
		return false;
	return f->is_secret || f->is_exact || f->type == FIELD_LINES || (is_text && view == VIEW_NO_TEXT) ||
	       (f->type == FIELD_MAP && ENTRY_BYTES(f) > sizeof(struct named_text)) ||
	       strcmp(f->name, "description") == 0 || strcmp(f->name, "cmdline") == 0;
}

/* A URL may have a login before its host, and a signature in its query. */
static void add_without_credentials(const char *text, struct buf *ret)
{
	const char *host = strstr(text, "://");
	size_t n = strcspn(text, "?");

	if (host && memchr(host, '@', strlen("://") + strcspn(host + strlen("://"), "/")))
		buf_printf(ret, HIDDEN);
	else
		buf_printf(ret, "%.*s%s", (int)n, text, text[n] ? "?" HIDDEN : "");
}

static uint32_t count_of(const struct field *f, const void *spec)
{
	return spec ? MEMBER_AT(uint32_t, spec, f->count) : 0;
}

/* A column is shown even if it has its default. */
static bool is_notable(const struct field *f, const void *spec)
{
	return f->type == FIELD_BOOL ? value_is_used(f, spec) : f->is_column || value_is_set(f, spec);
}

static void add_item(const struct kind *k, const void *spec, enum view view, struct buf *ret);

/* Nothing if it is empty. */
static void add_value(const struct field *f, const void *spec, enum view view, struct buf *ret)
{
	struct buf text = {0};

	if (f->type == FIELD_GROUP) {
		add_item(f->of, &MEMBER_AT(char, spec, f->offset), view, ret);
	} else if (f->type == FIELD_LIST) {
		for (uint32_t i = 0; i < count_of(f, spec); i++) {
			buf_printf(ret, i ? ", " : "[");
			add_item(f->of, ITEM_AT(f, spec, i), view, ret);
		}
		buf_printf(ret, count_of(f, spec) > 0 ? "]" : "");
	} else if (f->type != FIELD_NAMES || count_of(f, spec) > 0) {
		value_add(f, spec, view == VIEW_ALL ? ret : &text);
	}
	if (text.len > 0) {
		buf_append(&text, "", 1);
		add_without_credentials(is_hidden(f, view) ? HIDDEN : (const char *)text.data, ret);
	}
	buf_free(&text);
}

static void add_item(const struct kind *k, const void *spec, enum view view, struct buf *ret)
{
	size_t start = ret->len;

	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		struct buf value = {0};

		if (f->type == FIELD_GROUP || is_notable(f, spec))
			add_value(f, spec, view, &value);
		if (value.len > 0)
			buf_printf(ret, "%s%s: %.*s", ret->len > start ? ", " : "{", f->name, (int)value.len,
				   (const char *)value.data);
		buf_free(&value);
	}
	buf_printf(ret, ret->len > start ? "}" : "");
}

static bool is_equal(const struct buf *a, const struct buf *b)
{
	return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

static void begin(struct summary *s, const char *path, const char *sign)
{
	buf_printf(s->out, "%s%s: %s", s->out->len > s->start ? SUMMARY_SEPARATOR : "", path, sign);
}

static void add_or_none(struct summary *s, const struct field *f, const void *spec)
{
	size_t start = s->out->len;

	add_value(f, spec, s->view, s->out);
	buf_printf(s->out, s->out->len == start ? "none" : "");
}

static bool differs(const struct field *f, const void *from, const void *to)
{
	struct buf a = {0}, b = {0};
	bool ret;

	if (from)
		add_value(f, from, VIEW_ALL, &a);
	if (to)
		add_value(f, to, VIEW_ALL, &b);
	ret = !is_equal(&a, &b);
	buf_free(&a);
	buf_free(&b);
	return ret;
}

/* Equal items cancel each other; those of @from come first in @items. */
static void compare_lists(struct summary *s, const struct field *f, const void *from, const void *to, const char *path)
{
	size_t n_from = count_of(f, from), n = n_from + count_of(f, to), start = s->out->len;
	struct item {
		const void *spec; /* NULL: both lists have it */
		struct buf text;
	} *items = xcalloc(n + 1, sizeof *items);

	for (size_t i = 0; i < n; i++) {
		items[i].spec = i < n_from ? ITEM_AT(f, from, i) : ITEM_AT(f, to, i - n_from);
		add_item(f->of, items[i].spec, VIEW_ALL, &items[i].text);
		for (size_t k = 0; i >= n_from && k < n_from && items[i].spec; k++)
			if (items[k].spec && is_equal(&items[k].text, &items[i].text))
				items[k].spec = items[i].spec = NULL;
	}
	for (size_t i = 0; i < n; i++) {
		if (items[i].spec) {
			begin(s, path, !from || !to ? "" : i < n_from ? "-" : "+");
			add_item(f->of, items[i].spec, s->view, s->out);
		}
		buf_free(&items[i].text);
	}
	if (s->out->len == start)
		begin(s, path, "reordered");
	free(items);
}

static void compare_values(struct summary *s, const struct field *f, const void *from, const void *to, const char *path)
{
	if (from && to) {
		begin(s, path, "");
		add_or_none(s, f, from);
		buf_printf(s->out, " -> ");
		add_or_none(s, f, to);
	} else if (is_notable(f, from ? from : to)) {
		begin(s, path, "");
		add_or_none(s, f, from ? from : to);
	}
}

static const void *group_of(const struct field *f, const void *spec)
{
	return spec ? &MEMBER_AT(char, spec, f->offset) : NULL;
}

static void compare(struct summary *s, const struct kind *k, const void *from, const void *to, const char *prefix)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		char path[PATH_BYTES];

		(void)snprintf(path, sizeof path, "%s%s%s", prefix, f->name, f->type == FIELD_GROUP ? "." : "");
		if (f->type == FIELD_KIND || f->type == FIELD_LATER || strcmp(path, "name") == 0)
			continue;
		if (f->type == FIELD_GROUP)
			compare(s, f->of, group_of(f, from), group_of(f, to), path);
		else if (differs(f, from, to))
			(f->type == FIELD_LIST ? compare_lists : compare_values)(s, f, from, to, path);
	}
}

void kind_summarize(const struct kind *k, const void *from, const void *to, bool shows_text, struct buf *ret)
{
	CHECK(from || to);
	compare(&(struct summary){ret, ret->len, shows_text ? VIEW_TEXT : VIEW_NO_TEXT}, k, from, to, "");
}
