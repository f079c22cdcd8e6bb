/* SPDX-License-Identifier: Apache-2.0
 * The unlock file, a node's report and the text of a recovery key: any input is read within bounds. */
#include "features/encryption/encryption.h"
#include "tests/fuzz/fuzz.h"

static const uint8_t key[UNLOCK_KEY_BYTES] = {1};

static void seed_file(struct buf *ret)
{
	struct unlock_content content = {.n_groups = 2};

	recovery_public(&(struct recovery_key){0}, content.recovery);
	for (size_t g = 0; g < content.n_groups; g++) {
		content.groups[g].n = 1;
		content.groups[g].slots[0] = (struct unlock_slot){.provider = "tang"};
		buf_printf(&content.groups[g].slots[0].blob, "blob");
	}
	CHECK(unlock_encode(&content, key, ret, NULL) == 0);
	unlock_content_free(&content);
}

bool fuzz_seed(unsigned i, struct buf *ret)
{
	char text[RECOVERY_TEXT_BYTES];

	recovery_format(&(struct recovery_key){0}, text);
	if (i == 0)
		seed_file(ret);
	else if (i == 1)
		encryption_report_encode(&(struct encryption_report){.n_providers = 2}, ret);
	else if (i == 2)
		buf_printf(ret, "%s", text);
	return i <= 2;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	const struct buf file = {.data = (uint8_t *)p, .len = n};
	struct encryption_report report;
	struct unlock_content content;
	struct unlock_reader reader;
	struct recovery_key found;
	struct unlock_group group;

	if (unlock_reader_open(&reader, &file, NULL) == 0) {
		do {
			unlock_reader_slots(&reader, &group);
			unlock_group_free(&group);
		} while (unlock_reader_advance(&reader, 0, (uint8_t[UNLOCK_KEY_BYTES]){0}));
	}
	unlock_reader_close(&reader);
	if (unlock_decode(&file, key, &content))
		unlock_content_free(&content);
	(void)encryption_report_decode(p, n, &report);
	(void)recovery_find(p, n < 128 ? n : 128, &(size_t){0}, &found);
	return 0;
}
