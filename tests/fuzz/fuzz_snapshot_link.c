/* SPDX-License-Identifier: Apache-2.0
 * The frames that another node sends about snapshots, after their decryption. */
#include "features/backup/repository/copies/copies.h"
#include "tests/fuzz/fuzz.h"

#include <endian.h>

struct progress progress;

bool fuzz_seed(unsigned i, struct buf *ret)
{
	struct buf message = {0};

	if (i > 1)
		return false;
	message_encode(&repository_entry_type, &(struct repository_entry){"config"}, &message);
	buf_append(ret, (uint32_t[]){htobe32((uint32_t)message.len), htobe32(i)}, 2 * sizeof(uint32_t));
	buf_append(ret, message.data, message.len);
	buf_append(ret, "x", i);
	buf_free(&message);
	return true;
}

void fuzz_begin(void)
{
}

/* The link has no socket, so it breaks when the input ends. */
int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct link link = {.fd = -1};
	struct repository_entry entry;
	struct buf payload = {0};
	struct err e;

	buf_append(&link.plain, p, n);
	while (link_receive(&link, false, &repository_entry_type, &entry, &payload, &e) == 0) {
		CHECK(link.plain.len + payload.len < n);
		n = link.plain.len;
	}
	buf_free(&link.plain);
	buf_free(&payload);
	return 0;
}
