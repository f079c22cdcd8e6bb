/* SPDX-License-Identifier: Apache-2.0
 * Reading a spec: one walk along the table of its kind. */
#include "proto/resource/kind.h"

#include "proto/resource/inline_text.h"
#include "proto/resource/internal.h"
#include "proto/resource/size.h"
#include "proto/resource/spec.h"
#include "proto/resource/write.h"
#include "proto/resource/write_only.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define TEXT_BYTES_MAX LONG_TEXT_BYTES /* longer than any text that a field takes */

struct reader {
	const char *folder;
	struct mistake *m;
	bool is_stored; /* a newer release may have written it */
};

int mistake_set(struct mistake *m, const struct msgpack_object *at, const char *fmt, ...)
{
	va_list ap;

	m->at = at;
	m->keys = (struct err_keys){0};
	va_start(ap, fmt);
	(void)vsnprintf(m->text, sizeof m->text, fmt, ap);
	va_end(ap);
	return -EINVAL;
}

/* ---- kinds ---- */

const struct kind *kind_named(const char *name)
{
	const struct kind *k;

	for (size_t i = 0; (k = kind_at(i)); i++)
		if (strcasecmp(k->name, name) == 0)
			return k;
	return NULL;
}

const struct field *kind_field(const struct kind *k, const char *name)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (strcmp(f->name, name) == 0)
			return f;
	return NULL;
}

bool kind_said(const struct kind *k, const void *spec, const char *field)
{
	const struct field *f = kind_field(k, field);

	CHECK(f != NULL);
	return MEMBER_AT(uint64_t, spec, 0) & 1ull << (f - k->fields);
}

/* ---- values ---- */

/* The start of a string that is too long for any one-line field, so that the field's own limit is reported. */
static bool get_truncated(const struct msgpack_object *o, char ret[TEXT_BYTES_MAX + 1])
{
	char *whole = xcalloc(1, LONGEST_TEXT_BYTES + 2);
	bool is_string = unpack_str(o, whole, LONGEST_TEXT_BYTES + 2);

	(void)snprintf(ret, TEXT_BYTES_MAX + 1, "%.*s", TEXT_BYTES_MAX, whole);
	free(whole);
	return is_string;
}

/* A scalar as a text. */
static bool get_text(const struct msgpack_object *o, char ret[TEXT_BYTES_MAX + 1])
{
	uint64_t v;
	bool yes;

	if (unpack_u64(o, &v))
		(void)snprintf(ret, TEXT_BYTES_MAX + 1, "%llu", (unsigned long long)v);
	else if (unpack_bool(o, &yes))
		(void)snprintf(ret, TEXT_BYTES_MAX + 1, "%s", yes ? "true" : "false");
	else
		return unpack_str(o, ret, TEXT_BYTES_MAX + 1) || get_truncated(o, ret);
	return true;
}

static bool is_one_of(const char *text, const char *const *words)
{
	for (; *words; words++)
		if (strcasecmp(text, *words) == 0)
			return true;
	return false;
}

static bool bool_parse(const char *text, bool *ret)
{
	static const char *const yes[] = {"true", "yes", "on", NULL}, *const no[] = {"false", "no", "off", NULL};

	*ret = is_one_of(text, yes);
	return *ret || is_one_of(text, no);
}

static int set_kind(const struct reader *r, const struct msgpack_object *o, const char *text)
{
	if (kind_named(text))
		return 0;
	return kind_unknown(text, o, r->m);
}

static int set_name(const struct reader *r, const struct field *f, const struct msgpack_object *o, const char *text,
		    char *ret)
{
	if (strlen(text) >= NAME_BYTES_MAX)
		return mistake_set(r->m, o, "%s is longer than %d bytes", f->name, NAME_BYTES_MAX - 1);
	if (!name_is_valid(text) && f->refers_to)
		return mistake_set(r->m, o, "'%s' is not a valid %s name (kedge %s ls)", text, f->refers_to,
				   f->refers_to);
	if (!name_is_valid(text))
		return mistake_set(
			r->m, o,
			"invalid name '%s': use letters, digits, '.', '_' and '-', beginning with a letter or digit",
			text);
	(void)snprintf(ret, NAME_BYTES_MAX, "%s", text);
	return 0;
}

static int check_text(const struct reader *r, const char *what, size_t size, const struct msgpack_object *o,
		      const char *text)
{
	if (strlen(text) >= size)
		return mistake_set(r->m, o, "%s is longer than %zu bytes", what, size - 1);
	if (text_mistake(text))
		return mistake_set(r->m, o, "%s %s", what, text_mistake(text));
	return 0;
}

/* It becomes one line, as a kernel's command line is: a block of YAML has line ends, the last one too. */
static int set_text(const struct reader *r, const char *what, size_t size, const struct msgpack_object *o,
		    const char *text, char *ret)
{
	size_t n = strlen(text);

	if (check_text(r, what, size, o, text) < 0)
		return -EINVAL;
	while (n > 0 && text[n - 1] == '\n')
		n--;
	for (size_t i = 0; i < n; i++)
		ret[i] = text[i] == '\n' || text[i] == '\t' ? ' ' : text[i];
	ret[n] = '\0';
	return 0;
}

static int set_exact(const struct reader *r, const struct field *f, const struct msgpack_object *o, const char *text,
		     char *ret)
{
	size_t n = strlen(text);

	if (n >= f->size)
		return mistake_set(r->m, o, "%s is longer than %zu bytes", f->name, f->size - 1);
	for (size_t at = 0, bytes; at < n; at += bytes) {
		bytes = text_character(text + at, n - at);
		if (bytes == 0)
			return mistake_set(r->m, o, "%s must be UTF-8", f->name);
	}
	memcpy(ret, n ? text : EXACT_EMPTY, n ? n + 1 : sizeof EXACT_EMPTY);
	return 0;
}

static int set_path(const struct reader *r, const struct field *f, const struct msgpack_object *o, const char *text,
		    char *ret)
{
	bool is_whole = !r->folder || text[0] == '/' || strcmp(text, VALUE_KEPT) == 0;

	if (f->may_be_inline && inline_text_is(text))
		return inline_text_mark(f, o, ret, r->m);
	if (check_text(r, f->name, f->size, o, text) < 0)
		return -EINVAL;
	if (text[0] == '\0')
		return mistake_set(r->m, o, "%s must not be empty", f->name);
	if (strlen(text) + (is_whole ? 0 : strlen(r->folder) + 1) - (strncmp(text, "./", 2) == 0 ? 2 : 0) >= f->size)
		return mistake_set(r->m, o, "%s: the absolute path is longer than %zu bytes", f->name, f->size - 1);
	(void)snprintf(ret, f->size, "%s%s%s", is_whole ? "" : r->folder, is_whole ? "" : "/",
		       strncmp(text, "./", 2) == 0 ? text + 2 : text);
	return 0;
}

static int set_u32(const struct reader *r, const struct field *f, const struct msgpack_object *o, const char *text,
		   uint32_t *ret)
{
	unsigned long long v = 0;
	char *end = NULL;

	errno = 0;
	if (isdigit((unsigned char)text[0]))
		v = strtoull(text, &end, 10);
	if (errno || !end || *end || v < f->min || v > f->max)
		return mistake_set(r->m, o, "%s must be a number from %llu to %llu", f->name,
				   (unsigned long long)f->min, (unsigned long long)f->max);
	*ret = (uint32_t)v;
	return 0;
}

/* 2048 for a VM's memory are MiB to many other programs. */
static void add_hint(const struct field *f, const char *text, uint64_t bytes, struct mistake *m)
{
	size_t n = strlen(m->text);

	if (bytes > 0 && bytes < f->min && bytes <= f->max >> 20 && strspn(text, "0123456789") == strlen(text))
		(void)snprintf(m->text + n, sizeof m->text - n, "; %llu is in bytes: did you mean %lluMiB?",
			       (unsigned long long)bytes, (unsigned long long)bytes);
}

static int set_size(const struct reader *r, const struct field *f, const struct msgpack_object *o, const char *text,
		    uint64_t *ret)
{
	char min[32], max[32];
	uint64_t v;

	if (!size_parse(text, &v))
		return mistake_set(r->m, o, "%s must be a size such as 512MiB, 1.5GiB or 10GB", f->name);
	if (v < f->min || v > f->max) {
		size_write(f->min, min, sizeof min);
		size_write(f->max, max, sizeof max);
		(void)mistake_set(r->m, o, "%s must be from %s to %s", f->name, min, max);
		add_hint(f, text, v, r->m);
		return -EINVAL;
	}
	*ret = f->step ? (v + f->step - 1) / f->step * f->step : v;
	return 0;
}

static int set_bool(const struct reader *r, const struct field *f, const struct msgpack_object *o, const char *text,
		    bool *ret)
{
	return bool_parse(text, ret) ? 0 : mistake_set(r->m, o, "%s must be true or false", f->name);
}

/* Every scalar comes through here as a text, a default too. */
static int set_scalar(const struct reader *r, const struct field *f, const struct msgpack_object *o, const char *text,
		      void *spec)
{
	switch (f->type) {
	case FIELD_KIND:
		return set_kind(r, o, text);
	case FIELD_NAME:
		return set_name(r, f, o, text, &MEMBER_AT(char, spec, f->offset));
	case FIELD_TEXT:
		if (f->is_exact)
			return set_exact(r, f, o, text, &MEMBER_AT(char, spec, f->offset));
		return set_text(r, f->name, f->size, o, text, &MEMBER_AT(char, spec, f->offset));
	case FIELD_PATH:
		return set_path(r, f, o, text, &MEMBER_AT(char, spec, f->offset));
	case FIELD_U32:
		return set_u32(r, f, o, text, &MEMBER_AT(uint32_t, spec, f->offset));
	case FIELD_SIZE:
		return set_size(r, f, o, text, &MEMBER_AT(uint64_t, spec, f->offset));
	case FIELD_BOOL:
		return set_bool(r, f, o, text, &MEMBER_AT(bool, spec, f->offset));
	default:
		return scalar_set(f, o, text, spec, r->m);
	}
}

/* ---- lists and groups ---- */

static int read_fields(const struct reader *r, const struct kind *k, const struct msgpack_object *o, void *ret);
static int read_value(const struct reader *r, const struct field *f, const struct msgpack_object *o, void *spec);

int field_read_text(const struct field *f, const char *text, void *spec, struct mistake *m)
{
	return set_scalar(&(struct reader){.m = m}, f, NULL, text, spec);
}

/* Also of groups that are not said. */
static void set_defaults(const struct kind *k, void *spec)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		struct mistake m;

		if (f->type == FIELD_GROUP)
			set_defaults(f->of, &MEMBER_AT(char, spec, f->offset));
		if (f->preset)
			CHECK(set_scalar(&(struct reader){.m = &m}, f, NULL, f->preset, spec) == 0);
	}
}

static int read_names(const struct reader *r, const struct field *f, const struct msgpack_object *o, void *spec)
{
	uint32_t *n = &MEMBER_AT(uint32_t, spec, f->count);
	char text[TEXT_BYTES_MAX + 1];

	if (!unpack_is_array(o))
		return mistake_set(r->m, o, "%s must be a list of names, as in %s", f->name, f->example);
	for (size_t i = 0; i < unpack_count(o); i++) {
		const struct msgpack_object *item = unpack_at(o, i);

		if (i == f->max)
			return mistake_set(r->m, item, "%s accepts at most %llu names", f->name,
					   (unsigned long long)f->max);
		if (!get_text(item, text))
			return f->refers_to ? mistake_set(r->m, item, "invalid %s name (kedge %s ls)", f->refers_to,
							  f->refers_to)
					    : mistake_set(r->m, item, "%s must contain only names", f->name);
		if (set_name(r, f, item, text, &MEMBER_AT(char, spec, f->offset + i * NAME_BYTES_MAX)) < 0)
			return -EINVAL;
		*n = (uint32_t)i + 1;
	}
	return 0;
}

static int read_item(const struct reader *r, const struct field *f, const struct msgpack_object *o, void *ret)
{
	set_defaults(f->of, ret);
	if (!f->by_name || unpack_is_map(o))
		return read_fields(r, f->of, o, ret);
	MEMBER_AT(uint64_t, ret, 0) = 1;
	return read_value(r, f->of->fields, o, ret);
}

/* "n2: {bridge: br1}" says the same as "- {node: n2, bridge: br1}". */
static int read_keyed(const struct reader *r, const struct field *f, const struct msgpack_object *o, void *spec)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(o, i, &key, &value); i++) {
		void *item;

		if (i == f->max)
			return mistake_set(r->m, key, "at most %llu %s are allowed", (unsigned long long)f->max,
					   f->name);
		item = ITEM_AT(f, spec, i);
		set_defaults(f->of, item);
		MEMBER_AT(uint64_t, item, 0) = 1;
		if (read_value(r, f->of->fields, key, item) < 0 || read_fields(r, f->of, value, item) < 0)
			return -EINVAL;
		MEMBER_AT(uint32_t, spec, f->count) = (uint32_t)i + 1;
	}
	return 0;
}

static int read_list(const struct reader *r, const struct field *f, const struct msgpack_object *o, void *spec)
{
	if (f->by_key && unpack_is_map(o))
		return read_keyed(r, f, o, spec);
	if (!unpack_is_array(o))
		return mistake_set(r->m, o, "%s must be a list, as in %s", f->name,
				   f->example ? f->example : "[{name: root, size: 4GiB}]");
	for (size_t i = 0; i < unpack_count(o); i++) {
		const struct msgpack_object *item = unpack_at(o, i);

		if (i == f->max)
			return mistake_set(r->m, item, "at most %llu %s are allowed", (unsigned long long)f->max,
					   f->name);
		if (read_item(r, f, item, ITEM_AT(f, spec, i)) < 0)
			return -EINVAL;
		MEMBER_AT(uint32_t, spec, f->count) = (uint32_t)i + 1;
	}
	return 0;
}

/* Where @name stands, or belongs, in the order of the names. */
static uint32_t find_entry(const struct field *f, const void *spec, const char *name)
{
	uint32_t n = MEMBER_AT(uint32_t, spec, f->count), at = 0;

	while (at < n && strcmp(ENTRY_NAME(f, spec, at), name) < 0)
		at++;
	return at;
}

/* A name, which may have a prefix: example.com/region. */
static int set_key(const struct reader *r, const struct field *f, const struct msgpack_object *o, const char *text,
		   char ret[NAME_BYTES_MAX])
{
	size_t n = strcspn(text, "/");

	if (!text[n] || strlen(text) >= NAME_BYTES_MAX || !name_is_valid(text + n + 1))
		return set_name(r, f, o, text, ret);
	text_fit(ret, NAME_BYTES_MAX, text);
	ret[n] = '\0';
	if (!name_is_valid(ret))
		return set_name(r, f, o, text, ret);
	ret[n] = '/';
	return 0;
}

static int read_entry(const struct reader *r, const struct field *f, const struct msgpack_object *key,
		      const struct msgpack_object *value, void *spec)
{
	uint32_t *n = &MEMBER_AT(uint32_t, spec, f->count), at;
	char name[TEXT_BYTES_MAX + 1], text[TEXT_BYTES_MAX + 1], what[NAME_BYTES_MAX + 40];
	struct named_long_text entry = {0};

	if (!get_text(key, name))
		return mistake_set(r->m, key, "%s: names must be strings", f->name);
	if (set_key(r, f, key, name, entry.name) < 0)
		return -EINVAL;
	(void)snprintf(what, sizeof what, "%s.%s", f->name, entry.name);
	if (!get_text(value, text))
		return mistake_set(r->m, value, "%s must be a string", what);
	if (set_text(r, what, ENTRY_BYTES(f) - NAME_BYTES_MAX, value, text, entry.text) < 0)
		return -EINVAL;
	if (strlen(text) >= NAME_BYTES_MAX)
		text_fit(entry.text, sizeof entry.text, text);
	at = find_entry(f, spec, entry.name);
	if (at < *n && strcmp(ENTRY_NAME(f, spec, at), entry.name) == 0)
		return mistake_set(r->m, key, "%s appears twice", what);
	if (*n == f->max)
		return mistake_set(r->m, key, "at most %llu %s are allowed", (unsigned long long)f->max, f->name);
	memmove(ENTRY_NAME(f, spec, at + 1), ENTRY_NAME(f, spec, at), (*n - at) * ENTRY_BYTES(f));
	memcpy(ENTRY_NAME(f, spec, at), &entry, ENTRY_BYTES(f));
	++*n;
	return 0;
}

static int read_map(const struct reader *r, const struct field *f, const struct msgpack_object *o, void *spec)
{
	const struct msgpack_object *key, *value;

	if (!unpack_is_map(o))
		return mistake_set(r->m, o, "%s must be a mapping of names to strings, as in %s", f->name, f->example);
	for (size_t i = 0; unpack_pair(o, i, &key, &value); i++)
		if (read_entry(r, f, key, value, spec) < 0)
			return -EINVAL;
	return 0;
}

static int read_value(const struct reader *r, const struct field *f, const struct msgpack_object *o, void *spec)
{
	char text[TEXT_BYTES_MAX + 1] = ""; /* which no number and no word is */

	switch (f->type) {
	case FIELD_LATER:
		return mistake_set(r->m, o, "this release does not support that VM field");
	case FIELD_GROUP:
		return read_fields(r, f->of, o, &MEMBER_AT(char, spec, f->offset));
	case FIELD_LIST:
		return read_list(r, f, o, spec);
	case FIELD_NAMES:
		return read_names(r, f, o, spec);
	case FIELD_MAP:
		return read_map(r, f, o, spec);
	case FIELD_LINES:
		return scalar_read_lines(f, o, spec, r->m);
	default:
		if (!get_text(o, text) && field_is_string(f))
			return mistake_set(r->m, o, "%s must be a string", f->name);
		return set_scalar(r, f, o, text, spec);
	}
}

/* ---- mappings ---- */

/* Levenshtein's distance, for names of at most 31 letters: all others are far away. */
static unsigned distance(const char *a, const char *b)
{
	size_t n = strlen(b);
	unsigned row[32];

	if (n >= ARRAY_LEN(row) || strlen(a) >= ARRAY_LEN(row))
		return UINT_MAX;
	for (size_t j = 0; j <= n; j++)
		row[j] = (unsigned)j;
	for (; *a; a++) {
		unsigned corner = row[0]++;

		for (size_t j = 1; j <= n; j++) {
			unsigned best = corner + (*a != b[j - 1]);

			corner = row[j];
			best = row[j] + 1 < best ? row[j] + 1 : best;
			row[j] = row[j - 1] + 1 < best ? row[j - 1] + 1 : best;
		}
	}
	return row[n];
}

static int unknown_key(const struct reader *r, const struct kind *k, const struct msgpack_object *key, const char *text)
{
	const char *nearest = k->fields[0].name;
	size_t n = strcspn(text, KEY_JOINTS);
	char shown[41];

	if (text[n])
		(void)snprintf(shown, sizeof shown, "%.*s...", n < 36 ? (int)n + 1 : 37, text);
	else
		(void)snprintf(shown, sizeof shown, "%.40s", text);
	for (size_t i = 1; i < k->n; i++)
		if (distance(text, k->fields[i].name) < distance(text, nearest))
			nearest = k->fields[i].name;
	if (distance(text, nearest) <= 3)
		return mistake_set(r->m, key, "unknown key '%s'; did you mean '%s'?", shown, nearest);
	return mistake_set(r->m, key, "unknown key '%s'", shown);
}

static int read_pair(const struct reader *r, const struct kind *k, const struct msgpack_object *key,
		     const struct msgpack_object *value, void *ret)
{
	uint64_t *said = &MEMBER_AT(uint64_t, ret, 0);
	char text[TEXT_BYTES_MAX + 1];
	size_t i = 0;

	if (!get_text(key, text))
		return mistake_set(r->m, key, "keys must be strings");
	while (i < k->n && strcmp(k->fields[i].name, text) != 0)
		i++;
	if (i == k->n)
		return r->is_stored ? 0 : unknown_key(r, k, key, text);
	if (*said & 1ull << i)
		return mistake_set(r->m, key, "duplicate key '%s'", text);
	*said |= 1ull << i;
	return read_value(r, &k->fields[i], value, ret);
}

static int check_required(const struct reader *r, const struct kind *k, const struct msgpack_object *o,
			  const void *spec)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		bool other = f->instead && kind_field(k, f->instead);

		if (!f->required || kind_said(k, spec, f->name) || (other && kind_said(k, spec, f->instead)))
			continue;
		(void)mistake_set(r->m, o, "%s needs the key '%s'%s%s%s", k->article, f->name, other ? ", or '" : "",
				  other ? f->instead : "", other ? "'" : "");
		return mistake_field(r->m, -EINVAL, f->name);
	}
	return 0;
}

static int read_fields(const struct reader *r, const struct kind *k, const struct msgpack_object *o, void *ret)
{
	const struct msgpack_object *key, *value;

	if (!unpack_is_map(o))
		return mistake_set(r->m, o, "%s must be a mapping of keys to values", k->article);
	if (!r->is_stored && write_only_check_keys(k, o, r->m) < 0)
		return -EINVAL;
	for (size_t i = 0; unpack_pair(o, i, &key, &value); i++)
		if (read_pair(r, k, key, value, ret) < 0)
			return -EINVAL;
	return r->is_stored ? 0 : check_required(r, k, o, ret);
}

void kind_defaults(const struct kind *k, void *ret)
{
	memset(ret, 0, k->size);
	set_defaults(k, ret);
}

int kind_read(const struct kind *k, const struct msgpack_object *o, const char *folder, void *ret, struct mistake *m)
{
	kind_defaults(k, ret);
	return read_fields(&(struct reader){.folder = folder, .m = m}, k, o, ret);
}

int kind_read_specs(const struct kind *k, const struct msgpack_object *o, bool is_stored, void *ret, struct mistake *m)
{
	const struct reader r = {.m = m, .is_stored = is_stored};
	struct flat_kind flat;

	kind_defaults(k, ret);
	k = kind_flatten(k, &flat);
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		const struct msgpack_object *value = f->in_specs ? unpack_key(o, f->name) : NULL;

		if (value && !unpack_is_nil(value) && read_value(&r, f, value, ret) < 0 && !is_stored)
			return -EINVAL;
	}
	return 0;
}

void field_read_stored(const struct field *f, const struct msgpack_object *value, void *spec)
{
	struct mistake ignored;

	memset(&MEMBER_AT(char, spec, f->offset), 0, f->size);
	if (f->count)
		MEMBER_AT(uint32_t, spec, f->count) = 0;
	set_defaults(&(struct kind){.n = 1, .fields = f}, spec);
	if (value && !unpack_is_nil(value))
		(void)read_value(&(struct reader){.m = &ignored, .is_stored = true}, f, value, spec);
}
