/* SPDX-License-Identifier: Apache-2.0
 * The names of a guest's files: any bytes become text, and that text names the same file. */
#include "features/backup/browse/files.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

bool fuzz_seed(unsigned i, struct buf *ret)
{
	if (i == 0)
		buf_printf(ret, "caf\xe9\n\\x2d\xc2\x9b");
	return i == 0;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct buf name = {0}, text = {0};

	buf_append(&name, p, n);
	buf_append(&name, "", 1);
	CHECK(text_mistake(names_escape((char *)name.data, &text)) == NULL);
	names_unescape((char *)text.data);
	CHECK(strcmp((char *)text.data, (char *)name.data) == 0);
	names_unescape((char *)name.data);
	buf_free(&name);
	buf_free(&text);
	return 0;
}
