/* SPDX-License-Identifier: Apache-2.0
 * Backups of Proxmox VE, and UEFI variable stores: no block is outside its disk.
 *
 * An archive is mostly zeroes and checksums. So the input has only the parts that matter, and is spread into one. */
#include "cli/convert/convert.h"
#include "tests/fuzz/fuzz.h"

#include <openssl/evp.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { HEADER = 12800, EXTENT = 512, BLOCKS = 2 * 4096 };

static const struct {
	size_t at, length;
	char seed[72];
} pieces[] = {
	{0, 8, "VMA\0\0\0\0\1"},
	{48, 12, "\0\0\x30\0\0\0\2\0\0\0\x32\0"},
	{2044, 4, "\0\0\0\1"},
	{3068, 4, "\0\0\0\x14"},
	{4128, 48, "\0\0\0\x17\0\0\0\0\0\0\0\0\0\1\0\7"},
	{12288, 64, "\0\x11\0qemu-server.conf\0\1\0#\x0b\0drive-ide0"},
	{HEADER, 8, "VMAE\0\0\0\2"},
	{HEADER + 40, 32, "\0\4\0\1\0\0\0\0\0\1\0\1\0\0\0\1"},
};

static int file;

bool fuzz_seed(unsigned i, struct buf *ret)
{
	for (size_t k = 0; i == 0 && k < ARRAY_LEN(pieces); k++)
		buf_append(ret, pieces[k].seed, pieces[k].length);
	if (i == 1)
		buf_append(ret, "\xaa\x55\x3f", 3);
	return i < 2;
}

void fuzz_begin(void)
{
	file = memfd_create("backup", 0);
	CHECK(file >= 0);
}

static int watch(unsigned percent, struct err *)
{
	CHECK(percent <= 100);
	return 0;
}

static int sink(void *vma, unsigned device, uint64_t offset, const uint8_t *, size_t n, struct err *)
{
	uint64_t size = 0;

	CHECK(n > 0 && (vma_find(vma, "ide0", &size) != device || (offset < size && n <= size - offset)));
	return 0;
}

static int read_archive(const uint8_t *p, size_t n)
{
	uint8_t whole[HEADER + EXTENT + BLOCKS] = {0};
	const struct part part = {.fd = file, .size = sizeof whole};
	struct buf text = {0};
	struct vma *v = NULL;
	int rc;

	for (size_t k = 0; k < ARRAY_LEN(pieces) && n >= pieces[k].length;
	     p += pieces[k].length, n -= pieces[k++].length)
		memcpy(whole + pieces[k].at, p, pieces[k].length);
	CHECK(EVP_Digest(whole, HEADER, whole + 32, NULL, EVP_md5(), NULL) == 1);
	CHECK(EVP_Digest(whole + HEADER, EXTENT, whole + HEADER + 24, NULL, EVP_md5(), NULL) == 1);
	CHECK(pwrite(file, whole, sizeof whole, 0) == (ssize_t)sizeof whole);
	rc = vma_open(&part, &v, NULL);
	if (rc == 0)
		rc = vma_configuration(v, "qemu-server.conf", &text, NULL);
	if (rc == 0)
		rc = vma_extract(v, sink, v, watch, NULL);
	buf_free(&text);
	(void)vma_free(v);
	return rc;
}

static void read_variables(const uint8_t *p, size_t n)
{
	static uint8_t flash[UEFI_FLASH_BYTES];
	bool has_secure_boot;

	n = n < sizeof flash - 100 ? n : sizeof flash - 100;
	memcpy(flash + 32, "\0\x40\x08\0\0\0\0\0_FVH", 13);
	memcpy(flash + 72, "\x78\x2c\xf3\xaa\x7b\x94\x9a\x43\xa1\x80\x2e\x14\x4e\xc3\x77\x92", 17);
	memcpy(flash + 100, p, n);
	CHECK(uefi_inspect(&(struct buf){.data = flash, .len = sizeof flash}, &has_secure_boot));
	memset(flash + 100, 0, n);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static bool has_run;

	if (!has_run) { /* otherwise the mutations would not get far */
		struct buf seed = {0};

		CHECK(fuzz_seed(0, &seed) && read_archive(seed.data, seed.len) == 0);
		buf_free(&seed);
		has_run = true;
	}
	(void)read_archive(p, n);
	if (n > 0)
		read_variables(p, n);
	return 0;
}
