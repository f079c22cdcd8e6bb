/* SPDX-License-Identifier: Apache-2.0
 * The PKI record, as in the file `trust`: whatever is accepted survives a round trip. */
#include "store/store.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const struct store_pki record = {
		.revision = 7,
		.rotations = 1,
		.ca = "PEM",
		.n_members = 2,
		.members = {{.number = 1, .key = "a"}, {.number = 2, .is_witness = true}},
		.n_secrets = 1,
		.secrets = {"b"}};

	if (i == 0)
		store_pki_encode(&record, ret);
	return i == 0;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct buf first = {0}, second = {0};
	struct store_pki record;

	if (!store_pki_decode(p, n, &record))
		return 0;
	store_pki_encode(&record, &first);
	CHECK(store_pki_decode(first.data, first.len, &record));
	store_pki_encode(&record, &second);
	CHECK(first.len == second.len && memcmp(first.data, second.data, first.len) == 0);
	buf_free(&first);
	buf_free(&second);
	return 0;
}
