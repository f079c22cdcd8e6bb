/* SPDX-License-Identifier: Apache-2.0
 * Checks the structure of an OpenSSH public key: "[options] type base64 [comment]".
 *
 * The decoded key is a sequence of length-prefixed fields, the first of which repeats the type (RFC 4253, 6.6). */
#include "proto/resource/cloud_init.h"

#include <string.h>

#define BLANKS " \t"
#define BASE64 "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

static bool decode_base64(const char *text, size_t length, struct buf *ret)
{
	static const char alphabet[] = BASE64;
	size_t digits = strspn(text, alphabet), padding = strspn(text + digits, "=");
	unsigned bits = 0, value = 0;

	if (length % 4 != 0 || padding > 2 || digits + padding != length)
		return false;
	for (size_t i = 0; i < digits; i++) {
		value = (value << 6 | (unsigned)(strchr(alphabet, text[i]) - alphabet)) & 0xffffu;
		bits += 6;
		if (bits >= 8) {
			uint8_t byte = (uint8_t)(value >> (bits - 8));

			buf_append(ret, &byte, 1);
			bits -= 8;
		}
	}
	return true;
}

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
	bool valid = decode_base64(encoded, strcspn(encoded, BLANKS "\r\n"), &key) && is_complete(&key, type, n);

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
