/* SPDX-License-Identifier: Apache-2.0
 * Adds Microsoft's 2023 CAs to the secure boot variables. A variable is replaced in the same steps as edk2 takes, so
 * that the firmware finds the old or the new value after a power loss. The guest controls the store's content. */
#include "hypervisor/firmware/firmware.h"

#include <endian.h>
#include <string.h>
#include <uefi_certificates.h>

#define GUID_BYTES     16
#define GUID_STORE     "\x78\x2c\xf3\xaa\x7b\x94\x9a\x43\xa1\x80\x2e\x14\x4e\xc3\x77\x92" /* authenticated variables */
#define GUID_GLOBAL    "\x61\xdf\xe4\x8b\xca\x93\xd2\x11\xaa\x0d\x00\xe0\x98\x03\x2b\x8c"
#define GUID_SECURITY  "\xcb\xb2\x19\xd7\x3a\x3d\x96\x45\xa3\xbc\xda\xd0\x0e\x67\x65\x6f"
#define GUID_X509      "\xa1\x59\xc0\xa5\xe4\x94\xa7\x4a\x87\xb5\xab\x15\x5c\x2b\xf0\x72"
#define GUID_MICROSOFT "\xbd\x9a\xfa\x77\x59\x03\x32\x4d\xbd\x60\x28\xf4\xe7\x8f\x78\x4b"

/* A variable's vendor, followed by its name in UTF-16. */
#define KEK GUID_GLOBAL "K\0E\0K\0\0"
#define DB  GUID_SECURITY "d\0b\0\0"

#define LIST_HEADER_BYTES 28 /* of an EFI_SIGNATURE_LIST */

/* Offsets in the flash, offsets in a variable's header, and its states. */
enum { STORE_AT = 72, STORE_SIZE_AT = 88, FIRST_VARIABLE_AT = 100 };
enum { STATE_AT = 2, NAME_SIZE_AT = 36, DATA_SIZE_AT = 40, VENDOR_AT = 44, HEADER_BYTES = 60 };
enum { ERASED = 0xff, HEADER_VALID = 0x7f, ADDED = 0x3f, BEING_REPLACED = 0x3e, DELETED = 0x3c };

static const struct authority {
	const char *variable;
	size_t variable_bytes;
	const char *predecessor; /* a guest that does not trust it has chosen its own keys */
	const uint8_t *der;
	size_t der_bytes;
} authorities[] = {
	{KEK, sizeof KEK, "Microsoft Corporation KEK CA 2011", MicrosoftCorporationKEK2KCA2023,
	 sizeof MicrosoftCorporationKEK2KCA2023},
	{DB, sizeof DB, "Microsoft Windows Production PCA 2011", WindowsUEFICA2023, sizeof WindowsUEFICA2023},
	{DB, sizeof DB, "Microsoft Corporation UEFI CA 2011", MicrosoftUEFICA2023, sizeof MicrosoftUEFICA2023},
};

/* A variable with its header, and the erased space after the last one. */
struct place {
	size_t at, bytes, free_at, free_bytes;
};

static uint64_t read_u32(const uint8_t *p)
{
	uint32_t value;

	memcpy(&value, p, sizeof value);
	return le32toh(value);
}

static void append_u32(struct buf *b, uint64_t value)
{
	buf_append(b, &(uint32_t){htole32((uint32_t)value)}, sizeof(uint32_t));
}

/* 0: the format is unknown. */
static size_t store_end(const struct buf *flash)
{
	uint64_t end;

	if (flash->len < FIRST_VARIABLE_AT || memcmp(flash->data + STORE_AT, GUID_STORE, GUID_BYTES) != 0)
		return 0;
	end = STORE_AT + read_u32(flash->data + STORE_SIZE_AT);
	return end <= flash->len ? end : 0;
}

static bool is_variable(const uint8_t *header, const struct authority *a)
{
	return (header[STATE_AT] == ADDED || header[STATE_AT] == BEING_REPLACED) &&
	       GUID_BYTES + read_u32(header + NAME_SIZE_AT) == a->variable_bytes &&
	       memcmp(header + VENDOR_AT, a->variable, a->variable_bytes) == 0;
}

static bool find(const struct buf *flash, const struct authority *a, struct place *ret)
{
	size_t at = FIRST_VARIABLE_AT, end = store_end(flash);
	struct place p = {0};

	while (at + HEADER_BYTES <= end && memcmp(flash->data + at, "\xaa\x55", 2) == 0) {
		const uint8_t *header = flash->data + at;
		uint64_t bytes = HEADER_BYTES;

		if (header[STATE_AT] != ERASED)
			bytes += read_u32(header + NAME_SIZE_AT) + read_u32(header + DATA_SIZE_AT);
		if (bytes > end - at)
			return false;
		if (is_variable(header, a) && (!p.at || flash->data[p.at + STATE_AT] != ADDED))
			p = (struct place){.at = at, .bytes = bytes};
		at += (bytes + 3) / 4 * 4;
	}
	for (p.free_at = at; at < end && flash->data[at] == ERASED; at++)
		p.free_bytes++;
	*ret = p;
	return p.at != 0;
}

/* The variable @old, with one more signature list. */
static void extend(const uint8_t *old, size_t bytes, const struct authority *a, struct buf *ret)
{
	size_t signature_bytes = GUID_BYTES + a->der_bytes;

	buf_append(ret, old, DATA_SIZE_AT);
	append_u32(ret, read_u32(old + DATA_SIZE_AT) + LIST_HEADER_BYTES + signature_bytes);
	buf_append(ret, old + VENDOR_AT, bytes - VENDOR_AT);
	buf_append(ret, GUID_X509, GUID_BYTES);
	append_u32(ret, LIST_HEADER_BYTES + signature_bytes);
	append_u32(ret, 0);
	append_u32(ret, signature_bytes);
	buf_append(ret, GUID_MICROSOFT, GUID_BYTES);
	buf_append(ret, a->der, a->der_bytes);
	ret->data[STATE_AT] = ERASED;
}

static int replace(struct state *s, const struct place *p, const struct buf *variable, struct err *e)
{
	const struct {
		size_t at;
		const uint8_t *data;
		size_t bytes;
	} steps[] = {
		{p->at + STATE_AT, &(uint8_t){BEING_REPLACED}, 1},
		{p->free_at, variable->data, HEADER_BYTES},
		{p->free_at + STATE_AT, &(uint8_t){HEADER_VALID}, 1},
		{p->free_at + HEADER_BYTES, variable->data + HEADER_BYTES, variable->len - HEADER_BYTES},
		{p->free_at + STATE_AT, &(uint8_t){ADDED}, 1},
		{p->at + STATE_AT, &(uint8_t){DELETED}, 1},
	};
	int rc = 0;

	for (size_t i = 0; i < ARRAY_LEN(steps) && rc == 0; i++)
		rc = state_write_variables(s, steps[i].at, steps[i].data, steps[i].bytes, e);
	return rc;
}

static int enroll(struct state *s, const struct authority *a, struct err *e)
{
	struct buf variable = {0};
	const uint8_t *old;
	struct place p;
	int rc = 0;

	if (!find(&s->variables, a, &p))
		return 0;
	old = s->variables.data + p.at;
	if (!memmem(old, p.bytes, a->predecessor, strlen(a->predecessor)) || memmem(old, p.bytes, a->der, a->der_bytes))
		return 0;
	extend(old, p.bytes, a, &variable);
	if (variable.len <= p.free_bytes) /* otherwise at the next start: the firmware compacts a full store */
		rc = replace(s, &p, &variable, e);
	buf_free(&variable);
	return rc;
}

int enroll_2023_authorities(struct state *s, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; i < ARRAY_LEN(authorities) && rc == 0; i++)
		rc = enroll(s, &authorities[i], e);
	return rc < 0 ? rc : state_flush(s, e);
}
