/* SPDX-License-Identifier: Apache-2.0
 * The redaction of support bundles: no surrounding text exposes a secret in a URL. */
#include "cli/support/support.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#define SECRET "XQZ"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	if (i == 0)
		buf_printf(ret, "get 'https://[::1]:8/a?b': user:pw@proxy failed\n");
	return i == 0;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static const char *const urls[] = {("https://h/" SECRET),    ("https://h?" SECRET),
					   ("https://" SECRET "@h"), ("https://u:" SECRET "/@h"),
					   ("https://h/@" SECRET),   ("u:" SECRET "@h")};

	for (size_t i = 0; i < ARRAY_LEN(urls) && !memmem(p, n, SECRET, strlen(SECRET)); i++) {
		struct buf text = {0}, redacted = {0};

		buf_append(&text, p, n / 2);
		buf_printf(&text, "%s", urls[i]);
		buf_append(&text, p + n / 2, n - n / 2);
		support_redact_text((const char *)text.data, text.len, &redacted);
		CHECK(!memmem(redacted.data, redacted.len, SECRET, strlen(SECRET)));
		buf_free(&text);
		buf_free(&redacted);
	}
	return 0;
}
