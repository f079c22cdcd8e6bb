/* SPDX-License-Identifier: Apache-2.0
 * Recognizes the variable store of OVMF's 4 MiB build, and reads whether it enforces secure boot. */
#include "cli/convert/machine.h"

#include <endian.h>
#include <string.h>

#define GUID_STORE  "\x78\x2c\xf3\xaa\x7b\x94\x9a\x43\xa1\x80\x2e\x14\x4e\xc3\x77\x92" /* authenticated variables */
#define GUID_GLOBAL "\x61\xdf\xe4\x8b\xca\x93\xd2\x11\xaa\x0d\x00\xe0\x98\x03\x2b\x8c"
#define GUID_ENABLE "\xc7\x0b\xa3\xf0\x08\xaf\x56\x45\x99\xc4\x00\x10\x09\xc9\x3a\x44"

/* Offsets in the flash, and in a variable's header. */
enum { LENGTH_AT = 32, SIGNATURE_AT = 40, STORE_AT = 72, FIRST_VARIABLE_AT = 100 };
enum { STATE_AT = 2, NAME_SIZE_AT = 36, DATA_SIZE_AT = 40, VENDOR_AT = 44, HEADER_BYTES = 60, ADDED = 0x3f };

static uint64_t read_u32(const uint8_t *p)
{
	uint32_t value;

	memcpy(&value, p, sizeof value);
	return le32toh(value);
}

/* The first byte of a value, or -1. @name is the vendor, followed by the terminated name. */
static int first_byte(const uint8_t *flash, const char *name, size_t name_bytes)
{
	size_t at = FIRST_VARIABLE_AT;

	while (at + HEADER_BYTES <= UEFI_FLASH_BYTES && memcmp(flash + at, "\xaa\x55", 2) == 0) {
		const uint8_t *header = flash + at;
		uint64_t value_at = HEADER_BYTES + read_u32(header + NAME_SIZE_AT);
		uint64_t end = value_at + read_u32(header + DATA_SIZE_AT);

		if (end > UEFI_FLASH_BYTES - at)
			break;
		if (header[STATE_AT] == ADDED && end > value_at && value_at == VENDOR_AT + name_bytes &&
		    memcmp(header + VENDOR_AT, name, name_bytes) == 0)
			return header[value_at];
		at += (end + 3) / 4 * 4;
	}
	return -1;
}

bool uefi_inspect(const struct buf *flash, bool *ret_has_secure_boot)
{
	static const char key[] = GUID_GLOBAL "P\0K\0\0";
	static const char enable[] = GUID_ENABLE "S\0e\0c\0u\0r\0e\0B\0o\0o\0t\0E\0n\0a\0b\0l\0e\0\0";

	if (flash->len < UEFI_FLASH_BYTES || read_u32(flash->data + LENGTH_AT) != UEFI_FLASH_BYTES ||
	    memcmp(flash->data + SIGNATURE_AT, "_FVH", 4) != 0 ||
	    memcmp(flash->data + STORE_AT, GUID_STORE, sizeof GUID_STORE - 1) != 0)
		return false;
	*ret_has_secure_boot =
		first_byte(flash->data, key, sizeof key) >= 0 && first_byte(flash->data, enable, sizeof enable) != 0;
	return true;
}
