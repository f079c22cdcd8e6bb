/* SPDX-License-Identifier: Apache-2.0
 * Checks the structure of an OpenSSH public key: "[options] type base64 [comment]".
 *
 * The decoded key is a sequence of length-prefixed fields, the first of which repeats the type (RFC 4253, 6.6). */
#include "proto/resource/cloud_init.h"

#include "base/codec.h"

#include <string.h>

#define BLANKS " \t"

/* Includes the type field. Types that are not listed, such as future ones, need at least one more. */
static size_t fields_required(const char *type)
{
	static const struct {
		const char *prefix;
		size_t fields;
	} types[] = {{"ssh-rsa", 3}, {"ssh-dss", 5}, {"ecdsa-sha2-", 3}, {"sk-ssh-ed25519", 3}, {"sk-ecdsa-sha2-", 4}};

	for (size_t i = 0; i < ARRAY_LEN(types); i++)
		if (strncmp(type, types[i].prefix, strlen(types[i].prefix)) == 0)
			return types[i].fields;
	return 2;
}

static bool is_complete(const struct buf *key, const char *type, size_t type_length)
{
	size_t at = 0, fields = 0;

	for (; key->len - at >= 4; fields++) {
		const uint8_t *p = key->data + at;
		size_t n = (size_t)p[0] << 24 | (size_t)p[1] << 16 | (size_t)p[2] << 8 | p[3];

		if (n == 0 || n > key->len - at - 4)
			return false;
		if (fields == 0 && (n != type_length || memcmp(p + 4, type, n) != 0))
			return false;
		at += 4 + n;
	}
	return at == key->len && fields >= fields_required(type);
}

static bool starts_with_key(const char *text)
{
	const char *type = text + strspn(text, BLANKS);
	size_t n = strcspn(type, BLANKS);
	const char *encoded = type + n + strspn(type + n, BLANKS);
	struct buf key = {0};
	bool valid = base64_decode(encoded, strcspn(encoded, BLANKS "\r\n"), &key) && is_complete(&key, type, n);

	buf_free(&key);
	return valid;
}

/* Options end at the first blank outside double quotes. */
static const char *skip_options(const char *c)
{
	for (bool quoted = false; *c && (quoted || !strchr(BLANKS, *c)); c++)
		if (c[0] == '\\' && c[1] == '"')
			c++;
		else if (c[0] == '"')
			quoted = !quoted;
	return c;
}

bool ssh_key_is_valid(const char *line)
{
	line += strspn(line, BLANKS);
	return line[0] != '#' && (starts_with_key(line) || starts_with_key(skip_options(line)));
}
