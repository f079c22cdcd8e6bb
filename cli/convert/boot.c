/* SPDX-License-Identifier: Apache-2.0
 * Tells a system disk from a data disk by its partition table. */
#include "cli/convert/disk.h"

#include <stdio.h>
#include <string.h>

#define HEAD_BYTES (34 * SECTOR_BYTES) /* an MBR and a GPT */
#define GUID_ESP   "\x28\x73\x2a\xc1\x1f\xf8\xd2\x11\xba\x4b\x00\xa0\xc9\x3e\xc9\x3b"

enum { TABLE_AT = 446, ENTRY_BYTES = 16, TYPE_AT = 4, SIGNATURE_AT = 510, ACTIVE = 0x80, TYPE_ESP = 0xef };

static bool read_head(const struct disk *d, uint8_t ret[HEAD_BYTES])
{
	char source[2 * TOOL_NAME_BYTES], target[TOOL_NAME_BYTES];
	const char *const argv[] = {"qemu-img", "convert", "-O", "raw", source, target, NULL};
	struct part head = {.fd = -1};
	struct err ignored = {0};
	bool is_read = part_create(NULL, &head, &ignored) == 0;

	(void)snprintf(source, sizeof source, "json:{\"driver\":\"raw\",\"size\":%d,\"file\":%s}", HEAD_BYTES,
		       d->name + strlen("json:"));
	tool_file_name(head.fd, target);
	head.size = HEAD_BYTES;
	is_read = is_read &&
		  tool_run(&(struct tool){argv, d->fds, d->n_fds, head.fd, d->watch, 0}, NULL, &ignored) == 0 &&
		  part_read(&head, 0, ret, HEAD_BYTES);
	part_close(&head);
	return is_read;
}

static bool has_partition(const uint8_t *head, size_t at, uint8_t value)
{
	for (at += TABLE_AT; at < SIGNATURE_AT; at += ENTRY_BYTES)
		if (head[at] == value)
			return true;
	return false;
}

/* Partitioning tools write boot code to data disks too, but mark no partition as active. GRUB needs none. */
unsigned disk_boot_rank(const struct disk *d, bool is_uefi)
{
	uint8_t head[HEAD_BYTES];

	if (d->size == 0 || !read_head(d, head) || memcmp(head + SIGNATURE_AT, "\x55\xaa", 2) != 0)
		return 0;
	if (is_uefi)
		return has_partition(head, TYPE_AT, TYPE_ESP) ||
		       memmem(head, sizeof head, GUID_ESP, sizeof GUID_ESP - 1);
	if (head[0] == 0)
		return 0;
	return has_partition(head, 0, ACTIVE) || memmem(head, TABLE_AT, "GRUB", strlen("GRUB")) ? 2 : 1;
}
