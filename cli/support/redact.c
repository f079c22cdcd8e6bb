/* SPDX-License-Identifier: Apache-2.0
 * Removes what may be secret. The API never returns write-only fields, but users also put passwords into URLs, kernel
 * command lines, environment variables and descriptions. */
#include "proto/resource/resource.h"
#include "cli/support/support.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define PRIVATE_KEYS_MAX 512

/* Free-text fields that hold names, addresses or times. All others are private, so a new field is private too. */
static const char *const public_fields[] = {"address", "branch",  "bridge", "cidr",  "digest",  "directory", "expires",
					    "from",    "gateway", "group",  "id",    "image",   "mac",       "mount",
					    "pcrs",    "port",    "reason", "scope", "secret",  "server",    "subnet",
					    "to",      "uplink",  "url",    "user",  "version", "window"};

struct redaction {
	const char *private_keys[PRIVATE_KEYS_MAX];
	size_t n_private_keys;
	char string[FRAME_BYTES_MAX];
};

static bool is_host_character(char c)
{
	return isalnum((unsigned char)c) || (c != '\0' && strchr(".-_:[]", c));
}

/* The length of the prefix of @word that may be shown. */
static size_t public_length(const char *word, size_t n)
{
	const char *colon = memchr(word, ':', n), *scheme_end = memmem(word, n, "://", 3);
	size_t length = scheme_end ? (size_t)(scheme_end - word) + 3 : n;

	/* A password can contain any character, so the host cannot be located reliably. */
	if (colon && memchr(colon, '@', n - (size_t)(colon - word)))
		return colon == scheme_end ? length : 0;
	while (length < n && is_host_character(word[length]))
		length++;
	return length;
}

void support_redact_text(const char *text, size_t n, struct buf *ret)
{
	for (size_t start = 0, end = 0; start < n; start = ++end) {
		size_t length;

		while (end < n && !isspace((unsigned char)text[end]))
			end++;
		length = public_length(text + start, end - start);
		buf_append(ret, text + start, length);
		if (start + length < end)
			buf_printf(ret, "%s" SUPPORT_REDACTED, text[start + length] == '/' ? "/" : "");
		if (end < n)
			buf_append(ret, text + end, 1);
	}
}

static bool contains(const char *const *names, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(names[i], name) == 0)
			return true;
	return false;
}

static bool is_private(const struct field *f)
{
	if (f->of && f->by_name) /* an item can appear without its key */
		f = f->of->fields;
	if (f->type == FIELD_MAP)
		return !strstr(f->name, "labels") && strcmp(f->name, "selector") != 0;
	return (f->type == FIELD_TEXT || f->type == FIELD_LINES) &&
	       !contains(public_fields, ARRAY_LEN(public_fields), f->name);
}

static void find_private_keys(struct redaction *r, const struct kind *k)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		if (f->of)
			find_private_keys(r, f->of);
		if (is_private(f) && !contains(r->private_keys, r->n_private_keys, f->name)) {
			CHECK(r->n_private_keys < PRIVATE_KEYS_MAX);
			r->private_keys[r->n_private_keys++] = f->name;
		}
	}
}

static void copy_string(const char *string, struct pack *p)
{
	struct buf text = {0};

	support_redact_text(string, strlen(string), &text);
	buf_append(&text, "", 1);
	pack_str(p, (const char *)text.data);
	buf_free(&text);
}

/* Keys match at any depth, because status objects repeat fields of the definition. */
static void copy(struct redaction *r, const struct msgpack_object *o, bool is_hidden, struct pack *p)
{
	const struct msgpack_object *key, *value;
	const uint8_t *bytes;
	size_t n;

	if (unpack_is_map(o)) {
		pack_map(p);
		for (size_t i = 0; unpack_pair(o, i, &key, &value); i++) {
			if (!unpack_str(key, r->string, sizeof r->string))
				continue;
			pack_key(p, r->string);
			copy(r, value, is_hidden || contains(r->private_keys, r->n_private_keys, r->string), p);
		}
		pack_end(p);
	} else if (unpack_is_array(o)) {
		pack_array(p);
		for (size_t i = 0; unpack_at(o, i); i++)
			copy(r, unpack_at(o, i), is_hidden, p);
		pack_end(p);
	} else if (unpack_str(o, r->string, sizeof r->string) && !(is_hidden && r->string[0])) {
		copy_string(r->string, p);
	} else if (unpack_is_str(o) || unpack_bin(o, &bytes, &n)) {
		pack_str(p, SUPPORT_REDACTED);
	} else {
		pack_copy(p, o);
	}
}

void support_redact_value(const struct msgpack_object *value, struct pack *ret)
{
	struct redaction *r = xcalloc(1, sizeof *r);

	for (size_t i = 0; kind_at(i); i++)
		find_private_keys(r, kind_at(i));
	copy(r, value, false, ret);
	free(r);
}
