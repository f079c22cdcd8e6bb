/* SPDX-License-Identifier: Apache-2.0
 * The partition table of a raw disk, as far as it says how large the disk is: UEFI's specification, chapter 5. */
#include "agent/image/image_file.h"

#include "base/storage/data_file.h"

#include <string.h>

#define SECTOR        512
#define MBR_ENTRIES   446
#define MBR_PROTECTS  0xee /* there is a GPT */
#define GPT_ENTRY_MIN 128
#define GPT_ENTRY_MAX 4096
#define GPT_MAX       1024 /* entries that are looked at; usual are 128 */

static uint64_t little_endian(const uint8_t *p, size_t n)
{
	uint64_t v = 0;

	while (n-- > 0)
		v = v << 8 | p[n];
	return v;
}

/* A GPT has a copy of itself in the last sectors; what was cut off begins with that. */
static uint64_t end_of_gpt(int fd)
{
	uint8_t head[SECTOR], entry[GPT_ENTRY_MIN];
	uint64_t at, n, size, end;

	if (data_file_read(fd, head, sizeof head, SECTOR) != sizeof head || memcmp(head, "EFI PART", 8) != 0)
		return 0;
	end = little_endian(head + 32, 8) + 1;
	at = little_endian(head + 72, 8);
	n = little_endian(head + 80, 4);
	size = little_endian(head + 84, 4);
	if (end >= UINT64_MAX / SECTOR)
		return 0;
	if (at > UINT32_MAX || size < GPT_ENTRY_MIN || size > GPT_ENTRY_MAX)
		return end * SECTOR;
	for (uint64_t i = 0; i < n && i < GPT_MAX; i++) {
		uint64_t last;

		if (data_file_read(fd, entry, sizeof entry, at * SECTOR + i * size) != sizeof entry)
			break;
		last = little_endian(entry + 40, 8);
		if (little_endian(entry, 8) && last < UINT64_MAX / SECTOR && last >= end)
			end = last + 1;
	}
	return end * SECTOR;
}

/* The first sector of a file system ends like an MBR, but has code where that has four marks, each 0 or 128. */
uint64_t image_table_end(int fd)
{
	uint8_t mbr[SECTOR];
	uint64_t end = 0;

	if (data_file_read(fd, mbr, sizeof mbr, 0) != sizeof mbr || mbr[510] != 0x55 || mbr[511] != 0xaa)
		return 0;
	for (size_t i = 0; i < 4; i++) {
		const uint8_t *entry = mbr + MBR_ENTRIES + 16 * i;
		uint64_t sectors = little_endian(entry + 12, 4), last = little_endian(entry + 8, 4) + sectors;

		if (entry[0] & 0x7f)
			return 0;
		if (entry[4] == MBR_PROTECTS)
			return end_of_gpt(fd);
		if (entry[4] && sectors && last > end)
			end = last;
	}
	return end * SECTOR;
}
