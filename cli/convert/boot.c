/* SPDX-License-Identifier: Apache-2.0
 * Tells a system disk from a data disk by its partition table. */
#include "cli/convert/disk.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#define HEAD_BYTES (34 * SECTOR_BYTES) /* an MBR and a GPT */
#define GUID_ESP   "\x28\x73\x2a\xc1\x1f\xf8\xd2\x11\xba\x4b\x00\xa0\xc9\x3e\xc9\x3b"
#define GUID_MSR   "\x16\xe3\xc9\xe3\x5c\x0b\xb8\x4d\x81\x7d\xf9\x2d\xf0\x02\x15\xae" /* reserved by Windows */

enum { TYPE_NTFS = 7 };
enum { TABLE_AT = 446, ENTRY_BYTES = 16, TYPE_AT = 4, SIGNATURE_AT = 510, ACTIVE = 0x80, TYPE_ESP = 0xef };

int disk_read_start(const struct disk *d, size_t n, struct buf *ret, struct err *e)
{
	char source[2 * TOOL_NAME_BYTES], target[TOOL_NAME_BYTES];
	const char *const argv[] = {"qemu-img", "convert", "-O", "raw", source, target, NULL};
	struct part start = {.fd = memfd_create("start", MFD_CLOEXEC)};
	int rc = start.fd < 0 ? err_set(e, PROTO_E_INVALID, "create a temporary file: %s", strerror(errno)) : 0;

	(void)snprintf(source, sizeof source, "json:{\"driver\":\"raw\",\"size\":%zu,\"file\":%s}", n,
		       d->name + strlen("json:"));
	tool_file_name(start.fd, target);
	start.size = n;
	if (rc == 0)
		rc = tool_run(&(struct tool){argv, d->fds, d->n_fds, start.fd, d->watch, 0}, NULL, e);
	if (rc == 0)
		rc = part_text(&start, ret, e);
	part_close(&start);
	return rc;
}

/* False without a partition table. */
static bool read_head(const struct disk *d, uint8_t ret[HEAD_BYTES])
{
	struct err ignored = {0};
	struct buf head = {0};
	bool is_read = d->size > 0 && disk_read_start(d, HEAD_BYTES, &head, &ignored) == 0;

	if (is_read)
		memcpy(ret, head.data, HEAD_BYTES);
	buf_free(&head);
	return is_read && memcmp(ret + SIGNATURE_AT, "\x55\xaa", 2) == 0;
}

static bool has_partition(const uint8_t *head, size_t at, uint8_t value)
{
	for (at += TABLE_AT; at < SIGNATURE_AT; at += ENTRY_BYTES)
		if (head[at] == value)
			return true;
	return false;
}

static bool has_esp(const uint8_t head[HEAD_BYTES])
{
	return has_partition(head, TYPE_AT, TYPE_ESP) || memmem(head, HEAD_BYTES, GUID_ESP, sizeof GUID_ESP - 1);
}

static bool has_grub(const uint8_t *head)
{
	return memmem(head, TABLE_AT, "GRUB", strlen("GRUB")) != NULL;
}

/* A disk that boots either way needs no boot entries with a BIOS. */
void disk_guess_system(const struct disk *d, bool *is_uefi, bool *is_windows)
{
	uint8_t head[HEAD_BYTES];

	if (!read_head(d, head))
		return;
	*is_uefi |= has_esp(head) && !has_grub(head);
	*is_windows |= !has_grub(head) && (memmem(head, sizeof head, GUID_MSR, sizeof GUID_MSR - 1) ||
					   (has_partition(head, TYPE_AT, TYPE_NTFS) && has_partition(head, 0, ACTIVE)));
}

/* Partitioning tools write boot code to data disks too, but mark no partition as active. GRUB needs none. */
unsigned disk_boot_rank(const struct disk *d, bool is_uefi)
{
	uint8_t head[HEAD_BYTES];

	if (!read_head(d, head))
		return 0;
	if (is_uefi)
		return has_esp(head);
	if (head[0] == 0)
		return 0;
	return has_partition(head, 0, ACTIVE) || has_grub(head) ? 2 : 1;
}
