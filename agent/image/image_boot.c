/* SPDX-License-Identifier: Apache-2.0
 * Determines from its GPT (UEFI specification, chapter 5) whether an image needs UEFI. */
#include "agent/image/image_file.h"

#include "base/storage/data_file.h"

#include <endian.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define SECTOR          512
#define HEAD_SECTORS    128
#define ENTRY_BYTES     128
#define ATTRIBUTES_AT   48
#define LEGACY_BOOTABLE 4 /* syslinux's MBR starts such a partition */
#define DD_PATIENCE     (60 * USEC_PER_SEC)

#define TYPE_EFI_SYSTEM "\x28\x73\x2a\xc1\x1f\xf8\xd2\x11\xba\x4b\x00\xa0\xc9\x3e\xc9\x3b"
#define TYPE_BIOS_BOOT  "Hah!IdontNeedEFI" /* GRUB's */

bool image_head_needs_uefi(const uint8_t *head, size_t n)
{
	const uint8_t *gpt = head + SECTOR;
	bool has_esp = false;
	uint32_t count, size;
	uint64_t at;

	if (n < (size_t)2 * SECTOR || memcmp(gpt, "EFI PART", 8) != 0)
		return false;
	memcpy(&at, gpt + 72, sizeof at);
	memcpy(&count, gpt + 80, sizeof count);
	memcpy(&size, gpt + 84, sizeof size);
	if (le64toh(at) >= HEAD_SECTORS || le32toh(size) < ENTRY_BYTES)
		return false;
	at = le64toh(at) * SECTOR;
	for (count = le32toh(count); count > 0 && at + ENTRY_BYTES <= n; count--, at += le32toh(size)) {
		if (memcmp(head + at, TYPE_BIOS_BOOT, 16) == 0 || head[at + ATTRIBUTES_AT] & LEGACY_BOOTABLE)
			return false;
		has_esp |= memcmp(head + at, TYPE_EFI_SYSTEM, 16) == 0;
	}
	return has_esp;
}

/* The head of a qcow2 image is extracted to memory, which is CHILD_OUTPUT_FD. */
bool image_needs_uefi(const char *path, const char *format, const _Atomic bool *cancel)
{
	static const char input[] = "if=" IMAGE_TOOL_FILE;
	char count[24];
	const char *const argv[] = {"qemu-img", "dd", "-f", format, "-O", "raw", count, input, "of=/dev/fd/4", NULL};
	const struct child dd = {.argv = argv, .patience = DD_PATIENCE, .cancel = cancel};
	const bool is_raw = strcmp(format, "raw") == 0;
	int fd = is_raw ? open(path, O_RDONLY | O_CLOEXEC) : memfd_create("head", MFD_CLOEXEC);
	uint8_t head[HEAD_SECTORS * SECTOR];
	struct buf said = {0};
	ssize_t n = 0;

	if (fd < 0)
		return false;
	(void)snprintf(count, sizeof count, "count=%d", HEAD_SECTORS);
	if (is_raw || image_run_tool(&dd, path, fd, &said) == 0)
		n = data_file_read(fd, head, sizeof head, 0);
	(void)close(fd);
	buf_free(&said);
	return n > 0 && image_head_needs_uefi(head, (size_t)n);
}
