/* SPDX-License-Identifier: Apache-2.0
 * A guest's console and its agent's responses: any input leaves bounded, printable texts. */
#include "features/guest_metrics/sample.h"
#include "tests/fuzz/fuzz.h"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {
		"{\"return\": [{\"mountpoint\": \"/\", \"type\": \"ext4\", \"used-bytes\": 9, \"total-bytes\": 10}]}",
		"{\"return\": {\"pretty-name\": \"Debian\", \"buf-b64\": \"TWVtVG90YWw6IDggawo=\"}}",
		"\033[1;31mFAILED\033[0m\r\n(initramfs) ",
	};

	buf_printf(ret, "%s", seeds[i % ARRAY_LEN(seeds)]);
	return i < ARRAY_LEN(seeds);
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct guest_sample s = {0};
	struct buf text = {0};

	buf_append(&text, p, n);
	buf_append(&text, "", 1);
	sample_read_os((const char *)text.data, &s);
	sample_read_memory((const char *)text.data, &s);
	sample_read_file_systems((const char *)text.data, NULL, &s);
	sample_read_console((const char *)text.data, n, &s);
	CHECK(!text_mistake(s.os) && !text_mistake(s.console) && s.memory_available_bytes <= s.memory_bytes);
	for (size_t i = 0; i < s.n_file_systems; i++)
		CHECK(!text_mistake(s.file_systems[i].mount) && s.file_systems[i].total_bytes > 0);
	buf_free(&text);
	return 0;
}
