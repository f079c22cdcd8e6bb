/* SPDX-License-Identifier: Apache-2.0
 * Recognizes disk formats, and checks their headers for parents and truncation. The offsets are those of each format's
 * specification. */
#include "cli/convert/disk.h"
#include "cli/convert/vmdk.h"

#include <glob.h>
#include <string.h>

#define TRUNCATED "the %s file is truncated; copy or download it again"

#define VMDK_EMBEDDED_BYTES (20 * SECTOR_BYTES)
#define VHD_DIFFERENCING    4
#define VDI_STATIC          2 /* higher types are deltas */
#define VHDX_REGIONS_AT     (192u << 10)
#define VHDX_ENTRY_BYTES    32
#define VHDX_ENTRIES_MAX    2047
#define VHDX_METADATA       "\x06\xa2\x7c\x8b\x90\x47\x9a\x4b\xb8\xfe\x57\x5f\x05\x0f\x88\x6e"
#define VHDX_PARAMETERS     "\x37\x67\xa1\xca\x36\xfa\x43\x4d\xb3\xb6\x33\xf0\xaa\x44\xe7\x6b"
#define VHDX_HAS_PARENT     2
#define QCOW2_DATA_FILE     4
#define GUID_BYTES          16

/* 0 beyond the end of the file. */
static uint64_t number_at(const struct part *file, uint64_t at, size_t n, bool is_big_endian)
{
	uint8_t bytes[8];
	uint64_t value = 0;

	if (!part_read(file, at, bytes, n))
		return 0;
	for (size_t i = 0; i < n; i++)
		value = value << 8 | bytes[is_big_endian ? i : n - 1 - i];
	return value;
}

static uint64_t little(const struct part *file, uint64_t at, size_t n)
{
	return number_at(file, at, n, false);
}

static uint64_t big(const struct part *file, uint64_t at, size_t n)
{
	return number_at(file, at, n, true);
}

static bool has_bytes(const struct part *file, uint64_t at, const char *expected, size_t n)
{
	char found[GUID_BYTES];

	return part_read(file, at, found, n) && memcmp(found, expected, n) == 0;
}

static bool has_magic(const struct part *file, uint64_t at, const char *magic)
{
	return has_bytes(file, at, magic, strlen(magic));
}

static bool has_vhd_footer(const struct part *file)
{
	return file->size >= SECTOR_BYTES && has_magic(file, file->size - SECTOR_BYTES, "conectix");
}

/* A fixed VHD starts with guest data, so its footer takes precedence. */
enum disk_format disk_format_of(const struct part *file)
{
	if (has_vhd_footer(file) || has_magic(file, 0, "conectix"))
		return DISK_VHD;
	if (has_magic(file, 0, "QFI\xfb"))
		return DISK_QCOW2;
	if (has_magic(file, 0, "KDMV") || has_magic(file, 0, "COWD") || little(file, 0, 8) == 0xcafebabe)
		return DISK_VMDK;
	if (has_magic(file, 0, "# Disk Descript"))
		return DISK_VMDK_DESCRIPTOR;
	if (has_magic(file, 0, "vhdxfile"))
		return DISK_VHDX;
	return has_magic(file, 64, "\x7f\x10\xda\xbe") ? DISK_VDI : DISK_RAW;
}

const char *disk_format_name(enum disk_format format)
{
	static const char *const names[] = {
		[DISK_RAW] = "raw",   [DISK_QCOW2] = "qcow2", [DISK_VMDK] = "vmdk", [DISK_VMDK_DESCRIPTOR] = "vmdk",
		[DISK_VHDX] = "vhdx", [DISK_VHD] = "vhd",     [DISK_VDI] = "vdi"};

	return names[format];
}

/* With a capacity of 0, qemu-img would open the extents of the embedded descriptor. */
static int check_vmdk(const struct part *file, struct err *e)
{
	char text[VMDK_EMBEDDED_BYTES + 1] = "";

	if (!part_read(file, SECTOR_BYTES, text, sizeof text - 1))
		return err_set(e, PROTO_E_INVALID, TRUNCATED, "VMDK");
	if (!has_magic(file, 0, "KDMV") || vmdk_has_parent(text))
		return err_set(e, PROTO_E_INVALID, VMDK_SNAPSHOT);
	if (little(file, 12, 8) == 0)
		return err_set(e, PROTO_E_INVALID, "the VMDK header has a capacity of 0");
	return 0;
}

/* The position of the table entry @guid, or 0. */
static uint64_t vhdx_entry(const struct part *file, uint64_t first, uint64_t n, const char *guid)
{
	for (uint64_t i = 0; i < n && i < VHDX_ENTRIES_MAX; i++)
		if (has_bytes(file, first + i * VHDX_ENTRY_BYTES, guid, GUID_BYTES))
			return first + i * VHDX_ENTRY_BYTES;
	return 0;
}

static int check_vhdx(const struct part *file, struct err *e)
{
	uint64_t region = vhdx_entry(file, VHDX_REGIONS_AT + 16, little(file, VHDX_REGIONS_AT + 8, 4), VHDX_METADATA);
	uint64_t table = little(file, region + GUID_BYTES, 8);
	uint64_t item = vhdx_entry(file, table + 32, little(file, table + 10, 2), VHDX_PARAMETERS);

	if (!region || !item)
		return err_set(e, PROTO_E_INVALID, "the VHDX file is truncated or damaged; copy it again");
	if (little(file, table + little(file, item + GUID_BYTES, 4) + 4, 4) & VHDX_HAS_PARENT)
		return err_set(e, PROTO_E_INVALID, DISK_CHECKPOINT);
	return 0;
}

/* qemu-img would read a differencing VHD as if it had no parent. */
static int check_vhd(const struct part *file, struct err *e)
{
	if (!has_vhd_footer(file))
		return err_set(e, PROTO_E_INVALID, TRUNCATED, "VHD");
	if (big(file, file->size - SECTOR_BYTES + 60, 4) == VHD_DIFFERENCING)
		return err_set(e, PROTO_E_INVALID, DISK_CHECKPOINT);
	return 0;
}

static int check_vdi(const struct part *file, struct err *e)
{
	uint64_t data_at = little(file, 344, 4), block_bytes = little(file, 376, 4), blocks = little(file, 388, 4);

	if (little(file, 76, 4) > VDI_STATIC)
		return err_set(e, PROTO_E_INVALID,
			       "the VDI is a snapshot of another disk; flatten it with 'VBoxManage clonemedium'");
	return file->size < data_at + blocks * block_bytes ? err_set(e, PROTO_E_INVALID, TRUNCATED, "VDI") : 0;
}

static int check_qcow2(const struct part *file, struct err *e)
{
	if (big(file, 8, 8) != 0 || (big(file, 4, 4) > 2 && big(file, 72, 8) & QCOW2_DATA_FILE))
		return err_set(e, PROTO_E_INVALID,
			       "the qcow2 image refers to another file; flatten it with 'qemu-img convert -O qcow2'");
	return big(file, 32, 4) != 0 ? err_set(e, PROTO_E_INVALID, "the qcow2 image is encrypted") : 0;
}

int disk_check_header(const struct part *file, enum disk_format format, struct err *e)
{
	switch (format) {
	case DISK_VMDK:
		return check_vmdk(file, e);
	case DISK_VHDX:
		return check_vhdx(file, e);
	case DISK_VHD:
		return check_vhd(file, e);
	case DISK_VDI:
		return check_vdi(file, e);
	case DISK_QCOW2:
		return check_qcow2(file, e);
	default:
		return 0;
	}
}

/* The parent of a checkpoint is a valid disk, but lacks all later writes. They are in NAME_GUID.avhdx. */
int disk_check_checkpoints(const char *path, struct err *e)
{
	const char *dot = strrchr(path, '.');
	struct buf pattern = {0};
	glob_t found = {0};
	int rc = 0;

	for (const char *c = path; dot && c < dot; c++)
		buf_printf(&pattern, strchr("*?[\\", *c) ? "\\%c" : "%c", *c);
	buf_printf(&pattern, "_*-*-*-*-*.[aA][vV][hH][dD]*");
	buf_append(&pattern, "", 1);
	if (glob((char *)pattern.data, 0, NULL, &found) == 0)
		rc = err_set(e, PROTO_E_INVALID, DISK_CHECKPOINT "; its newer data is in %.150s", found.gl_pathv[0]);
	globfree(&found);
	buf_free(&pattern);
	return rc;
}
