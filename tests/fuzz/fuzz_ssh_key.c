/* SPDX-License-Identifier: Apache-2.0
 * SSH public keys: any input is parsed within bounds, and a comment never invalidates a key. */
#include "proto/resource/resource.h"
#include "tests/fuzz/fuzz.h"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const options[] = {"", "no-pty,command=\"echo \\\"a b\\\"\" "};

	if (i < ARRAY_LEN(options))
		buf_printf(ret, "%sssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f",
			   options[i]);
	return i < ARRAY_LEN(options);
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct buf text = {0};

	buf_append(&text, p, n);
	buf_append(&text, "", 1);
	if (ssh_key_is_valid((char *)text.data)) {
		text.len--;
		buf_append(&text, " otto", sizeof " otto");
		CHECK(ssh_key_is_valid((char *)text.data));
	}
	buf_free(&text);
	return 0;
}
