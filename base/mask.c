/* SPDX-License-Identifier: Apache-2.0
 * Masks what a terminal would obey, or could not show. */
#include "base/mask.h"

#include "base/base.h"
#include "base/buf.h"
#include "base/codec.h"
#include "base/text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define RUN_BYTES     8
#define DECODINGS_MAX 2 /* as for a URL in JSON */

void mask_text(char *text, const char *allowed)
{
	text_mask_c1(text, strlen(text), NULL);
	for (char *end = text + strlen(text); text < end;) {
		size_t n = text_character(text, (size_t)(end - text));

		if (n == 0 || *text == 0x7f || ((unsigned char)*text < ' ' && !strchr(allowed, *text)))
			*text = '?';
		text += n ? n : 1;
	}
}

/* A text after some rounds of decoding. Byte i stands for the bytes from start[i] to start[i + 1] of the original. */
struct decoded {
	char *bytes;
	size_t *start, n;
};

static bool read_hex(const char *digits, uint8_t *ret)
{
	int high = hex_digit((char)tolower((unsigned char)digits[0])),
	    low = hex_digit((char)tolower((unsigned char)digits[1]));

	if (high < 0 || low < 0)
		return false;
	*ret = (uint8_t)(high << 4 | low);
	return true;
}

/* Write what the escape of a URL or of JSON at @at stands for. Returns its length, or 0 if there is none. */
static size_t unescape(const char *at, size_t left, uint8_t ret[3], size_t *ret_n)
{
	static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
	const char *letter = left >= 2 && at[0] == '\\' ? memchr(letters, at[1], sizeof letters - 1) : NULL;
	uint8_t unit[2];
	unsigned code;

	*ret_n = 1;
	if (letter) {
		ret[0] = (uint8_t)meanings[letter - letters];
		return 2;
	}
	if (left >= 3 && at[0] == '%' && read_hex(at + 1, ret))
		return 3;
	if (left < 6 || memcmp(at, "\\u", 2) != 0 || !read_hex(at + 2, &unit[0]) || !read_hex(at + 4, &unit[1]))
		return 0;
	code = (unsigned)unit[0] << 8 | unit[1];
	*ret_n += (size_t)(code >= 0x80) + (code >= 0x800);
	for (size_t i = *ret_n; i-- > 1; code >>= 6)
		ret[i] = 0x80 | (code & 0x3f);
	ret[0] = (uint8_t)((const uint8_t[]){0, 0, 0xc0, 0xe0}[*ret_n] | code);
	return 6;
}

static void decode(struct decoded *d)
{
	size_t n = 0;

	for (size_t at = 0; at < d->n;) {
		size_t count, start = d->start[at];
		uint8_t bytes[3];
		size_t length = unescape(d->bytes + at, d->n - at, bytes, &count);

		if (length == 0)
			bytes[0] = (uint8_t)d->bytes[at];
		for (size_t i = 0; i < count; i++, n++) {
			d->bytes[n] = (char)bytes[i];
			d->start[n] = start;
		}
		at += length ? length : 1;
	}
	d->start[n] = d->start[d->n];
	d->n = n;
}

/* A form writes a space as a plus sign, so the two count as equal. */
static void unify_spaces(char *bytes, size_t n)
{
	for (size_t i = 0; i < n; i++)
		bytes[i] = bytes[i] == '+' ? ' ' : bytes[i];
}

static void mask_runs(char *text, const struct decoded *d, struct buf *form, size_t run_min)
{
	size_t run = form->len < RUN_BYTES ? form->len : RUN_BYTES;

	unify_spaces((char *)form->data, form->len);
	for (size_t at = 0; run >= run_min && at + run <= d->n; at++)
		if (memmem(form->data, form->len, d->bytes + at, run))
			memset(text + d->start[at], '*', d->start[at + run] - d->start[at]);
	explicit_bzero(form->data, form->len);
	buf_free(form);
}

static void mask_forms(char *text, const struct decoded *d, const char *secret, size_t length)
{
	struct buf form = {0};

	buf_append(&form, secret, length);
	mask_runs(text, d, &form, 1);
	for (size_t skipped = 0; skipped < 3 && skipped < length;
	     skipped++) { /* a user name of any length precedes it */
		base64_append(secret + skipped, length - skipped, &form);
		mask_runs(text, d, &form, BASE64_LENGTH(1));
	}
}

void mask_secret(char *text, const char *secret)
{
	size_t length = strlen(secret), n = strlen(text);
	struct decoded d = {.n = n};

	while (length > 0 && strchr("\r\n", secret[length - 1]))
		length--;
	if (length == 0)
		return;
	d.bytes = memcpy(xcalloc(n + 1, 1), text, n);
	d.start = xcalloc(n + 1, sizeof *d.start);
	for (size_t i = 0; i <= n; i++)
		d.start[i] = i;
	for (int round = 0; round <= DECODINGS_MAX; round++) {
		unify_spaces(d.bytes, d.n);
		mask_forms(text, &d, secret, length);
		decode(&d);
	}
	explicit_bzero(d.bytes, n);
	free(d.bytes);
	free(d.start);
}
