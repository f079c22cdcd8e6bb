/* SPDX-License-Identifier: Apache-2.0
 * Masks what a terminal would obey, or could not show. */
#include "base/mask.h"

#include "base/buf.h"
#include "base/codec.h"
#include "base/text.h"

#include <string.h>

#define RUN_BYTES 8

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

static void mask_runs(char *text, const void *secret, size_t length, size_t run)
{
	size_t n = strlen(text), end = 0;

	for (size_t at = 0; run > 0 && at < n; at++) {
		if (at + run <= n && memmem(secret, length, text + at, run))
			end = at + run;
		if (at < end)
			text[at] = '*';
	}
}

void mask_secret(char *text, const char *secret)
{
	size_t length = strlen(secret);

	while (length > 0 && strchr("\r\n", secret[length - 1]))
		length--;
	mask_runs(text, secret, length, length < RUN_BYTES ? length : RUN_BYTES);
	for (size_t skipped = 0; skipped < 3 && skipped < length;
	     skipped++) { /* a user name of any length precedes it */
		struct buf encoded = {0};

		base64_append(secret + skipped, length - skipped, &encoded);
		mask_runs(text, encoded.data, encoded.len, RUN_BYTES);
		explicit_bzero(encoded.data, encoded.len);
		buf_free(&encoded);
	}
}
