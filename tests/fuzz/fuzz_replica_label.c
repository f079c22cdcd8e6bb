/* SPDX-License-Identifier: Apache-2.0
 * The label on a disk of unknown origin. Each input is also tried with a correct checksum. */
#include "proto/replica_label.h"
#include "tests/fuzz/fuzz.h"

#include <endian.h>

#define ID "000102030405060708090a0b0c0d0e0f"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	if (i == 0)
		replica_label_encode(
			&(struct replica_label){"c", 1, "n1", ID, ID, "web.root", "default", "web", 2, false}, ret);
	return i == 0;
}

void fuzz_begin(void)
{
}

static void check(const uint8_t *p, size_t n)
{
	struct replica_label label, again;
	struct buf encoded = {0};

	if (!replica_label_decode(p, n, &label))
		return;
	CHECK(name_is_valid(label.name) && strlen(label.key_id) == strlen(ID));
	replica_label_encode(&label, &encoded);
	CHECK(replica_label_decode(encoded.data, encoded.len, &again));
	CHECK(replica_label_owner(&again) == replica_label_owner(&label) && strcmp(again.name, label.name) == 0);
	encoded.data[n % encoded.len] ^= 1;
	CHECK(!replica_label_decode(encoded.data, encoded.len, &again));
	buf_free(&encoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	uint32_t sum = htole32(crc32c(0, p, n));
	struct buf summed = {0};

	check(p, n);
	buf_append(&summed, p, n);
	buf_append(&summed, &sum, sizeof sum);
	check(summed.data, summed.len);
	buf_free(&summed);
	return 0;
}
