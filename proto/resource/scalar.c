/* SPDX-License-Identifier: Apache-2.0
 * The field types enum, duration, URL and multi-line text. */
#include "proto/resource/internal.h"

#include <ctype.h>
#include <errno.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

/* In descending order. */
static const struct unit {
	const char *name;
	usec_t length;
} units[] = {
	{"d", 86400 * USEC_PER_SEC}, {"h", 3600 * USEC_PER_SEC}, {"m", 60 * USEC_PER_SEC},
	{"s", USEC_PER_SEC},         {"ms", USEC_PER_MS},
};

bool field_is_string(const struct field *f)
{
	return f->type == FIELD_NAME || f->type == FIELD_TEXT || f->type == FIELD_PATH || f->type == FIELD_ENUM ||
	       f->type == FIELD_URL || f->type == FIELD_LINES;
}

static bool equals(const char *word, const char *text, size_t n)
{
	return strlen(word) == n && strncmp(word, text, n) == 0;
}

/* Units must descend, so "1m1m" and "30m1h" are rejected as likely typing errors. */
static bool parse_duration(const char *text, usec_t *ret)
{
	size_t unit = 0;
	usec_t sum = 0;

	do {
		usec_t part;
		char *end;
		size_t n;

		if (!isdigit((unsigned char)*text))
			return false;
		part = strtoull(text, &end, 10); /* saturates; the multiplication then overflows */
		n = strcspn(end, "0123456789");
		while (unit < ARRAY_LEN(units) && !equals(units[unit].name, end, n))
			unit++;
		if (unit == ARRAY_LEN(units) || ckd_mul(&part, part, units[unit].length) || ckd_add(&sum, sum, part))
			return false;
		unit++;
		text = end + n;
	} while (*text);
	*ret = sum;
	return true;
}

usec_t scalar_default_duration(const struct field *f)
{
	usec_t duration = 0;

	CHECK(!f->preset || parse_duration(f->preset, &duration));
	return duration;
}

void scalar_add_duration(usec_t duration, struct buf *ret)
{
	size_t i = 0;

	while (i + 1 < ARRAY_LEN(units) && duration % units[i].length != 0)
		i++;
	buf_printf(ret, "%llu%s", (unsigned long long)(duration / units[i].length), duration ? units[i].name : "s");
}

static bool is_choice(const struct field *f, const char *text, size_t n)
{
	for (const char *const *choice = f->choices; *choice; choice++)
		if (equals(*choice, text, n))
			return true;
	return false;
}

/* HOST, [IPV6], or either with :PORT, in the first @n bytes of @text. */
static bool is_authority(const char *text, size_t n)
{
	size_t host = strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_");
	unsigned long port;
	char *end;

	if (text[0] == '[') {
		host = strspn(text + 1, "0123456789abcdefABCDEF:.") + 2;
		if (host < sizeof "[::]" - 1 || text[host - 1] != ']')
			return false;
	}
	if (host == 0 || host == n)
		return host > 0;
	if (text[host] != ':' || !isdigit((unsigned char)text[host + 1]))
		return false;
	port = strtoul(text + host + 1, &end, 10);
	return end == text + n && port >= 1 && port <= UINT16_MAX;
}

static bool is_url(const struct field *f, const char *text)
{
	const char *separator = strstr(text, "://");

	for (const char *c = text; *c; c++)
		if ((unsigned char)*c <= ' ' || (unsigned char)*c >= 0x7f || *c == '\\')
			return false;
	return separator && is_choice(f, text, (size_t)(separator - text)) &&
	       is_authority(separator + 3, strcspn(separator + 3, "/?#"));
}

static void add_choices(const struct field *f, struct buf *ret)
{
	for (size_t i = 0; f->choices[i]; i++)
		buf_printf(ret, "%s%s", i == 0 ? "" : f->choices[i + 1] ? ", " : " or ", f->choices[i]);
}

void scalar_describe(const struct field *f, struct buf *ret)
{
	if (f->type == FIELD_ENUM) {
		add_choices(f, ret);
	} else if (f->type == FIELD_URL) {
		buf_printf(ret, "a URL (");
		add_choices(f, ret);
		buf_printf(ret, ") of at most %zu bytes, without credentials", f->size - 1);
	} else if (f->type == FIELD_DURATION) {
		buf_printf(ret, "a duration from ");
		scalar_add_duration(f->min, ret);
		buf_printf(ret, " to ");
		scalar_add_duration(f->max, ret);
	} else {
		buf_printf(ret, "UTF-8 text of at most %zu bytes", f->size - 1);
	}
}

/* The message never repeats the value, which may contain a password. */
static int reject(const struct field *f, const struct msgpack_object *o, struct mistake *m)
{
	struct buf expected = {0};

	scalar_describe(f, &expected);
	(void)mistake_set(m, o, "%s must be %.*s", f->name, (int)expected.len, (const char *)expected.data);
	buf_free(&expected);
	return -EINVAL;
}

int scalar_set(const struct field *f, const struct msgpack_object *o, const char *text, void *spec, struct mistake *m)
{
	size_t n = strlen(text);
	usec_t duration;

	if (f->type == FIELD_DURATION) {
		if (!parse_duration(text, &duration) || duration < f->min || duration > f->max)
			return reject(f, o, m);
		MEMBER_AT(usec_t, spec, f->offset) = duration;
		return 0;
	}
	if (n >= f->size || (f->type == FIELD_ENUM && !is_choice(f, text, n)) ||
	    (f->type == FIELD_URL && !is_url(f, text)))
		return reject(f, o, m);
	memcpy(&MEMBER_AT(char, spec, f->offset), text, n + 1);
	return 0;
}

int scalar_read_lines(const struct field *f, const struct msgpack_object *o, void *spec, struct mistake *m)
{
	CHECK(f->size <= LONGEST_TEXT_BYTES + 1);
	if (!unpack_is_text(o) || !unpack_str(o, &MEMBER_AT(char, spec, f->offset), f->size))
		return reject(f, o, m);
	return 0;
}
