/* SPDX-License-Identifier: Apache-2.0
 * The parsers of HTTP responses, console output and register dumps. */
#include "hypervisor/health/health.h"
#include "tests/fuzz/fuzz.h"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {"HTTP/1.1 200 OK\r\n", "x\n---[ end Kernel panic - not syncing: x ]---\r\n",
					    "RFL=00000246 [---Z-P-] CPL=0 HLT=1\n"};

	if (i < ARRAY_LEN(seeds))
		buf_printf(ret, "%s", seeds[i]);
	return i < ARRAY_LEN(seeds);
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct buf text = {0};

	CHECK(health_http_status((const char *)p, n) < 1000);
	(void)health_ends_with_panic((const char *)p, n);
	buf_append(&text, p, n);
	buf_append(&text, "", 1);
	(void)health_registers_show_panic((const char *)text.data);
	buf_free(&text);
	return 0;
}
