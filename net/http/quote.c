/* SPDX-License-Identifier: Apache-2.0
 * Turns an error response into a line that is safe to show. */
#include "net/http/http.h"

#include "base/mask.h"

#include <ctype.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#define QUOTE_BYTES_MAX  160
#define SECRET_BYTES_MIN 6 /* of a word */
#define TOKEN_BYTES_MIN  20

static const char *message_of(const json_t *json)
{
	static const char *const keys[] = {"error_description", "message", "msg", "detail", "error"};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		if (json_object_get(json, keys[i]))
			return message_of(json_object_get(json, keys[i]));
	return json_is_string(json) ? json_string_value(json) : "";
}

static size_t word_length(const char *text)
{
	size_t n = 0;

	while (isalnum((unsigned char)text[n]) || (text[n] && strchr("_~+-", text[n])))
		n++;
	return n;
}

static bool is_secret(const char *word, size_t n, const char *const *secrets)
{
	for (; *secrets && n >= SECRET_BYTES_MIN; secrets++)
		if (memmem(*secrets, strlen(*secrets), word, n))
			return true;
	return n >= TOKEN_BYTES_MIN && strcspn(word, "0123456789") < n;
}

/* Each rule reads the original, because it would miss what another one has masked in part. */
static void mask(char *text, const char *const *secrets)
{
	size_t size = strlen(text) + 1;
	char *original = memcpy(xcalloc(2, size), text, size), *masked = original + size;

	for (const char *const *secret = secrets; *secret; secret++) {
		mask_secret(memcpy(masked, original, size), *secret);
		for (size_t i = 0; i < size; i++)
			if (masked[i] == '*')
				text[i] = '*';
	}
	for (size_t at = 0, n; original[at]; at += n ? n : 1) {
		n = word_length(original + at);
		if (is_secret(original + at, n, secrets))
			memset(text + at, '*', n);
	}
	explicit_bzero(original, 2 * size);
	free(original);
}

static void append_line(const char *text, struct err *e)
{
	char line[QUOTE_BYTES_MAX + 1] = " ";
	size_t n = 1, used = strlen(e->text);

	for (; *text && n < QUOTE_BYTES_MAX; text++) {
		char c = (unsigned char)*text <= ' ' ? ' ' : (unsigned char)*text > '~' ? '?' : *text;

		if (c != line[n - 1] || !strchr(" *?", c))
			line[n++] = c;
	}
	n -= line[n - 1] == ' ';
	if (n > 0)
		(void)snprintf(e->text + used, sizeof e->text - used, ":%.*s", (int)n, line);
}

void http_quote(const void *response, size_t n, const char *const *secrets, struct err *e)
{
	json_auto_t *json = n > 0 ? json_loadb(response, n, 0, NULL) : NULL;
	char *text = json || n == 0 ? strdup(message_of(json)) : strndup(response, n);

	CHECK(text != NULL);
	mask(text, secrets);
	if (e && text[strspn(text, " \t\r\n")] != '<') /* an HTML page explains little in one line */
		append_line(text, e);
	free(text);
}
