/* SPDX-License-Identifier: Apache-2.0
 * What differs between two specs, field by field. Items of a list are the same when their names are. */
#include "proto/resource/diff.h"

#include "proto/resource/internal.h"
#include "proto/resource/size.h"
#include "proto/resource/spec.h"
#include "proto/result.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VALUE_BYTES   120
#define PATH_BYTES    200
#define CONTEXT_BYTES 30

struct diff {
	struct pack *p;
	size_t n;
	bool next_start;
};

static void add_names(const struct field *f, const void *spec, struct buf *ret)
{
	uint32_t n = MEMBER_AT(uint32_t, spec, f->count);

	buf_printf(ret, "[");
	for (uint32_t i = 0; i < n; i++)
		buf_printf(ret, "%s%s", i ? ", " : "", &MEMBER_AT(char, spec, f->offset + i * NAME_BYTES_MAX));
	buf_printf(ret, "]");
}

static void add_entries(const struct field *f, const void *spec, struct buf *ret)
{
	uint32_t n = MEMBER_AT(uint32_t, spec, f->count);

	for (uint32_t i = 0; i < n; i++)
		buf_printf(ret, "%s%s: %s", i ? ", " : "{", ENTRY_NAME(f, spec, i), ENTRY_TEXT(f, spec, i));
	buf_printf(ret, n > 0 ? "}" : "");
}

static void add_item(const struct kind *k, const void *spec, struct buf *ret);

static void add_list(const struct field *f, const void *spec, struct buf *ret)
{
	uint32_t n = MEMBER_AT(uint32_t, spec, f->count);

	for (uint32_t i = 0; i < n; i++) {
		buf_printf(ret, i ? ", " : "[");
		if (f->by_name && f->of->n == 1)
			value_add(f->of->fields, ITEM_AT(f, spec, i), ret);
		else
			add_item(f->of, ITEM_AT(f, spec, i), ret);
	}
	buf_printf(ret, n > 0 ? "]" : "");
}

void value_add(const struct field *f, const void *spec, struct buf *ret)
{
	char size[32];

	switch (f->type) {
	case FIELD_U32:
		buf_printf(ret, "%u", MEMBER_AT(uint32_t, spec, f->offset));
		break;
	case FIELD_SIZE:
		size_write(MEMBER_AT(uint64_t, spec, f->offset), size, sizeof size);
		buf_printf(ret, "%s", size);
		break;
	case FIELD_BOOL:
		buf_printf(ret, "%s", MEMBER_AT(bool, spec, f->offset) ? "true" : "false");
		break;
	case FIELD_DURATION:
		if (f->preset || MEMBER_AT(usec_t, spec, f->offset) > 0)
			scalar_add_duration(MEMBER_AT(usec_t, spec, f->offset), ret);
		break;
	case FIELD_NAMES:
		add_names(f, spec, ret);
		break;
	case FIELD_MAP:
		add_entries(f, spec, ret);
		break;
	case FIELD_LIST:
		add_list(f, spec, ret);
		break;
	case FIELD_GROUP:
		if (value_is_set(f, spec))
			add_item(f->of, &MEMBER_AT(char, spec, f->offset), ret);
		break;
	default:
		if (f->is_exact && memcmp(&MEMBER_AT(char, spec, f->offset), EXACT_EMPTY, sizeof EXACT_EMPTY) == 0)
			buf_printf(ret, "\"\"");
		buf_printf(ret, "%s", &MEMBER_AT(char, spec, f->offset));
	}
}

/* An item of a list: {name: root, size: 4GiB}. */
static void add_item(const struct kind *k, const void *spec, struct buf *ret)
{
	size_t begin = ret->len;

	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		bool hides_default = f->type == FIELD_BOOL || (f->type == FIELD_NAME && !f->shows_default) ||
				     (f->type == FIELD_SIZE && f->stays);
		struct buf value = {0};

		if (!hides_default || value_is_set(f, spec))
			value_add(f, spec, &value);
		if (value.len > 0 && !(f->type == FIELD_NAMES && MEMBER_AT(uint32_t, spec, f->count) == 0))
			buf_printf(ret, "%s%s: %.*s", ret->len > begin ? ", " : "{", f->name, (int)value.len,
				   (char *)value.data);
		buf_free(&value);
	}
	buf_printf(ret, "}");
}

/* Long values are truncated, so their common beginning is skipped if it could hide the first difference. */
static size_t bytes_to_skip(const struct buf *from, const struct buf *to)
{
	size_t n = 0;

	while (n < from->len && n < to->len && from->data[n] == to->data[n])
		n++;
	if (n < VALUE_BYTES / 2 || (from->len <= VALUE_BYTES && to->len <= VALUE_BYTES))
		return 0;
	n -= CONTEXT_BYTES;
	while ((to->data[n] & 0xc0) == 0x80 && n > 0)
		n--;
	return n;
}

#define S struct changed_field
static const struct result_key changed_field_keys[] = {
	{"field", RESULT_STRING, FROM(field)},
	{"from", RESULT_STRING | OR_NULL, FROM(from)},
	{"to", RESULT_STRING | OR_NULL, FROM(to)},
	{"counts", RESULT_STRING, FROM(counts), .values = "at once|next start|never|first boot",
	 .help = "when it takes effect"},
	{0},
};
#undef S
const struct result changed_field_result = {"ChangedField", changed_field_keys};

/* Returns NULL if there is no value. */
static const char *shorten_value(const struct buf *value, size_t skipped, char ret[VALUE_BYTES])
{
	size_t at = skipped ? strlen("...") : 0;

	if (value->len == 0)
		return nullptr;
	text_fit(ret, VALUE_BYTES, "...");
	text_fit(ret + at, VALUE_BYTES - at, (const char *)value->data + skipped);
	return ret;
}

/* Compare two values as texts, and tell them when they differ. */
static void tell(struct diff *d, const char *path, enum field_counts counts, struct buf *from, struct buf *to)
{
	static const char *const words[] = {[COUNTS_AT_ONCE] = "at once",
					    [COUNTS_NEXT_START] = "next start",
					    [COUNTS_NEVER] = "never",
					    [COUNTS_FIRST_BOOT] = "first boot"};
	char before[VALUE_BYTES], after[VALUE_BYTES];

	if (from->len != to->len || (to->len > 0 && memcmp(from->data, to->data, to->len) != 0)) {
		buf_append(from, "", from->len > 0);
		buf_append(to, "", to->len > 0);
		result_pack(d->p, &changed_field_result,
			    &(struct changed_field){path, shorten_value(from, bytes_to_skip(from, to), before),
						    shorten_value(to, bytes_to_skip(from, to), after), words[counts]});
		d->n++;
		d->next_start |= counts == COUNTS_NEXT_START;
	}
	buf_free(from);
	buf_free(to);
}

const char *item_name(const struct field *f, const void *spec, uint32_t i)
{
	return &MEMBER_AT(char, ITEM_AT(f, spec, i), f->of->fields[0].offset);
}

static bool is_equal(const struct kind *k, const void *a, const void *b)
{
	struct buf x = {0}, y = {0};
	bool ret;

	add_item(k, a, &x);
	add_item(k, b, &y);
	ret = x.len == y.len && memcmp(x.data, y.data, x.len) == 0;
	buf_free(&x);
	buf_free(&y);
	return ret;
}

/* For each item of two lists, its counterpart in the other one, or NULL. */
struct pairs {
	const void **old, **new;
};

static void pair_items(const struct field *f, const void *from, const void *to, bool only_equal, struct pairs *pairs)
{
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, to, f->count); i++) {
		for (uint32_t k = 0; k < MEMBER_AT(uint32_t, from, f->count) && !pairs->old[i]; k++) {
			if (pairs->new[k] || strcmp(item_name(f, from, k), item_name(f, to, i)) != 0 ||
			    (only_equal && !is_equal(f->of, ITEM_AT(f, from, k), ITEM_AT(f, to, i))))
				continue;
			pairs->old[i] = ITEM_AT(f, from, k);
			pairs->new[k] = ITEM_AT(f, to, i);
		}
	}
}

static void compare(struct diff *d, const struct kind *k, const void *from, const void *to, const char *path);

/* Those of @to that @from lacks are new; the others are compared. */
static void compare_items(struct diff *d, const struct field *f, const struct pairs *pairs, const void *from,
			  const void *to, const char *path)
{
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, to, f->count); i++) {
		const void *item = ITEM_AT(f, to, i), *old = pairs->old[i];
		struct buf nothing = {0}, text = {0};
		char here[PATH_BYTES];

		(void)snprintf(here, sizeof here, "%.100s.%.63s", path, item_name(f, to, i));
		if (old) {
			(void)snprintf(here + strlen(here), sizeof here - strlen(here), ".");
			compare(d, f->of, old, item, here);
			continue;
		}
		add_item(f->of, item, &text);
		tell(d, here, f->counts, &nothing, &text);
	}
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, from, f->count); i++) {
		const void *item = ITEM_AT(f, from, i);
		struct buf nothing = {0}, text = {0};
		char here[PATH_BYTES];

		if (pairs->new[i])
			continue;
		(void)snprintf(here, sizeof here, "%.100s.%.63s", path, item_name(f, from, i));
		add_item(f->of, item, &text);
		tell(d, here, f->counts, &text, &nothing);
	}
}

/* Where the order counts, as with disks, and nothing else is told: "root, data" -> "data, root". */
static void compare_order(struct diff *d, const struct field *f, const struct pairs *pairs, const void *from,
			  const void *to, const char *path)
{
	uint32_t n = MEMBER_AT(uint32_t, to, f->count);
	struct buf a = {0}, b = {0};

	if ((f->counts != COUNTS_NEXT_START && f->counts != COUNTS_FIRST_BOOT) ||
	    n != MEMBER_AT(uint32_t, from, f->count))
		return;
	for (uint32_t i = 0; i < n; i++)
		if (!pairs->old[i])
			return;
	for (uint32_t i = 0; i < n; i++) {
		buf_printf(&a, "%s%s", i ? ", " : "", item_name(f, from, i));
		buf_printf(&b, "%s%s", i ? ", " : "", item_name(f, to, i));
	}
	tell(d, path, f->counts, &a, &b);
}

/* Of several items with one name, equal ones are paired first. If that finds no difference, they are paired by
 * position, so that a new order is reported. */
static void compare_list(struct diff *d, const struct field *f, const void *from, const void *to, const char *path)
{
	size_t n_to = MEMBER_AT(uint32_t, to, f->count), n = n_to + MEMBER_AT(uint32_t, from, f->count), n_paired = 0;
	const void **all = xcalloc(n + 1, sizeof *all);
	struct pairs pairs = {all, all + n_to};

	pair_items(f, from, to, true, &pairs);
	while (all[n_paired])
		n_paired++;
	if (n_paired == n)
		memset(all, 0, n * sizeof *all);
	pair_items(f, from, to, false, &pairs);
	compare_items(d, f, &pairs, from, to, path);
	compare_order(d, f, &pairs, from, to, path);
	free(all);
}

static const char *find_entry(const struct field *f, const void *spec, const char *name)
{
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, spec, f->count); i++)
		if (strcmp(ENTRY_NAME(f, spec, i), name) == 0)
			return ENTRY_TEXT(f, spec, i);
	return NULL;
}

static void tell_entry(struct diff *d, const struct field *f, const char *name, const char *from, const char *to,
		       const char *path)
{
	struct buf a = {0}, b = {0};
	char here[PATH_BYTES];

	(void)snprintf(here, sizeof here, "%.100s.%.63s", path, name);
	if (from)
		buf_printf(&a, "%s", from[0] ? from : "\"\"");
	if (to)
		buf_printf(&b, "%s", to[0] ? to : "\"\"");
	tell(d, here, f->counts, &a, &b);
}

static void compare_map(struct diff *d, const struct field *f, const void *from, const void *to, const char *path)
{
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, to, f->count); i++)
		tell_entry(d, f, ENTRY_NAME(f, to, i), find_entry(f, from, ENTRY_NAME(f, to, i)), ENTRY_TEXT(f, to, i),
			   path);
	for (uint32_t i = 0; i < MEMBER_AT(uint32_t, from, f->count); i++)
		if (!find_entry(f, to, ENTRY_NAME(f, from, i)))
			tell_entry(d, f, ENTRY_NAME(f, from, i), ENTRY_TEXT(f, from, i), NULL, path);
}

/* With a rule that denies, the order of all rules matters, so the list is one value. */
static bool is_ordered(const struct field *f, const void *spec)
{
	for (uint32_t i = 0; f->of == &firewall_rule_kind && i < MEMBER_AT(uint32_t, spec, f->count); i++)
		if (((const struct firewall_rule *)(const void *)ITEM_AT(f, spec, i))->deny)
			return true;
	return false;
}

static void compare(struct diff *d, const struct kind *k, const void *from, const void *to, const char *path)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		struct buf a = {0}, b = {0};
		char here[PATH_BYTES];

		(void)snprintf(here, sizeof here, "%s%s%s", path, f->name, f->type == FIELD_GROUP ? "." : "");
		if (f->type == FIELD_KIND || f->type == FIELD_LATER)
			continue;
		if (f->type == FIELD_GROUP) {
			compare(d, f->of, &MEMBER_AT(char, from, f->offset), &MEMBER_AT(char, to, f->offset), here);
		} else if (f->type == FIELD_LIST && !is_ordered(f, from) && !is_ordered(f, to)) {
			compare_list(d, f, from, to, here);
		} else if (f->type == FIELD_MAP) {
			compare_map(d, f, from, to, here);
		} else {
			value_add(f, from, &a);
			value_add(f, to, &b);
			tell(d, here, f->counts, &a, &b);
		}
	}
}

size_t kind_diff(const struct kind *k, const void *from, const void *to, struct pack *p, bool *ret_next_start)
{
	struct diff d = {.p = p};

	compare(&d, k, from, to, "");
	*ret_next_start = d.next_start;
	return d.n;
}
