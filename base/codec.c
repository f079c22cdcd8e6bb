/* SPDX-License-Identifier: Apache-2.0
 * Hex, base64, percent-encoding and FNV-1a. */
#include "base/codec.h"

#include <ctype.h>
#include <string.h>

static const char hex_digits[] = "0123456789abcdef";
static const char base64_digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

void hex_encode(const void *p, size_t n, char *ret)
{
	const uint8_t *bytes = p;

	for (size_t i = 0; i < n; i++) {
		*ret++ = hex_digits[bytes[i] >> 4];
		*ret++ = hex_digits[bytes[i] & 15];
	}
	*ret = '\0';
}

/* Without a branch: a backup index has millions of random digits. */
static unsigned hex_value(char c)
{
	return ((unsigned)c & 15) + 9 * ((unsigned)c >> 6);
}

int hex_digit(char c)
{
	return c && strchr(hex_digits, c) ? (int)hex_value(c) : -1;
}

bool hex_decode(const char *text, size_t n, uint8_t *ret)
{
	if (strspn(text, hex_digits) != 2 * n || text[2 * n])
		return false;
	for (size_t i = 0; i < n; i++)
		ret[i] = (uint8_t)(hex_value(text[2 * i]) << 4 | hex_value(text[2 * i + 1]));
	return true;
}

void base64_encode(const void *p, size_t n, char *ret)
{
	for (size_t i = 0; i < n; i += 3, ret += 4) {
		const uint8_t *group = (const uint8_t *)p + i;
		size_t left = n - i;
		uint32_t bits =
			(uint32_t)group[0] << 16 | (left > 1 ? (uint32_t)group[1] << 8 : 0) | (left > 2 ? group[2] : 0);

		memset(ret, '=', 4);
		for (size_t k = 0; k < 4 && k <= left; k++)
			ret[k] = base64_digits[bits >> (18 - 6 * k) & 63];
	}
	*ret = '\0';
}

void base64_append(const void *p, size_t n, struct buf *ret)
{
	base64_encode(p, n, (char *)buf_reserve(ret, BASE64_LENGTH(n) + 1));
	ret->len += BASE64_LENGTH(n);
}

bool base64_decode(const char *text, size_t length, struct buf *ret)
{
	size_t digits = length, n = 0;
	unsigned bits = 0, value = 0;
	uint8_t *bytes;

	while (digits > 0 && text[digits - 1] == '=')
		digits--;
	if (length % 4 != 0 || length - digits > 2)
		return false;
	bytes = buf_reserve(ret, length / 4 * 3 + 1);
	for (size_t i = 0; i < digits; i++) {
		const char *digit = memchr(base64_digits, text[i], sizeof base64_digits - 1);

		if (!digit)
			return false;
		value = (value << 6 | (unsigned)(digit - base64_digits)) & 0xffff;
		bits += 6;
		if (bits >= 8) {
			bits -= 8;
			bytes[n++] = (uint8_t)(value >> bits);
		}
	}
	ret->len += n;
	return true;
}

void percent_append(const char *text, const char *kept, struct buf *ret)
{
	for (const unsigned char *c = (const unsigned char *)text; *c; c++)
		buf_printf(ret, isalnum(*c) || strchr(kept, *c) ? "%c" : "%%%02X", *c);
	*buf_reserve(ret, 1) = '\0';
}

void form_add(struct buf *form, const char *name, const char *value)
{
	buf_printf(form, "%s%s=", form->len ? "&" : "", name);
	percent_append(value, PERCENT_COMPONENT, form);
}

uint64_t fnv64(uint64_t hash, const void *p, size_t n)
{
	for (size_t i = 0; i < n; i++)
		hash = (hash ^ ((const uint8_t *)p)[i]) * 0x100000001b3ULL;
	return hash;
}

uint32_t fnv32(const void *p, size_t n)
{
	uint32_t hash = 0x811c9dc5U;

	for (size_t i = 0; i < n; i++)
		hash = (hash ^ ((const uint8_t *)p)[i]) * 0x01000193U;
	return hash;
}

bool url_parameter(const char *url, const char *name, struct buf *ret)
{
	const char *at = strchr(url, '?');
	size_t n = strlen(name);

	while (at && (strncmp(at + 1, name, n) != 0 || at[1 + n] != '='))
		at = strchr(at + 1, '&');
	if (!at)
		return false;
	for (at += n + 2; *at && !strchr("&# ", *at); at++) {
		uint8_t c = *at == '+' ? ' ' : (uint8_t)*at;

		if (*at == '%' && isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2])) {
			c = (uint8_t)(hex_digit((char)tolower(at[1])) * 16 + hex_digit((char)tolower(at[2])));
			at += 2;
		}
		buf_append(ret, &c, 1);
	}
	buf_append(ret, "", 1);
	return true;
}
