/* SPDX-License-Identifier: Apache-2.0
 * The UEFI variable store. A variable is replaced in the same steps as edk2 takes, so that the firmware finds the old
 * or the new value after a power loss. The guest controls the store's content. */
#include "hypervisor/firmware/firmware.h"

#include <endian.h>
#include <string.h>

#define GUID_STORE "\x78\x2c\xf3\xaa\x7b\x94\x9a\x43\xa1\x80\x2e\x14\x4e\xc3\x77\x92" /* authenticated variables */

/* Offsets in the flash, offsets in a variable's header, and its states. */
enum { STORE_AT = 72, STORE_SIZE_AT = 88, FIRST_VARIABLE_AT = 100 };
enum { STATE_AT = 2, NAME_SIZE_AT = 36, DATA_SIZE_AT = 40, VENDOR_AT = 44, HEADER_BYTES = 60 };
enum { ERASED = 0xff, HEADER_VALID = 0x7f, ADDED = 0x3f, BEING_REPLACED = 0x3e, DELETED = 0x3c };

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

static bool is_variable(const uint8_t *header, const struct variable_name *name)
{
	return (header[STATE_AT] == ADDED || header[STATE_AT] == BEING_REPLACED) &&
	       GUID_BYTES + read_u32(header + NAME_SIZE_AT) == name->bytes &&
	       memcmp(header + VENDOR_AT, name->p, name->bytes) == 0;
}

/* False: the store is damaged. ret->at is 0 if the variable is missing. */
static bool find(const struct buf *flash, const struct variable_name *name, struct place *ret)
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
		if (is_variable(header, name) && (!p.at || flash->data[p.at + STATE_AT] != ADDED))
			p = (struct place){.at = at, .bytes = bytes};
		at += (bytes + 3) / 4 * 4;
	}
	for (p.free_at = at; at < end && flash->data[at] == ERASED; at++)
		p.free_bytes++;
	*ret = p;
	return true;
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

	for (size_t i = !p->at; i < ARRAY_LEN(steps) - !p->at && rc == 0; i++)
		rc = state_write_variables(s, steps[i].at, steps[i].data, steps[i].bytes, e);
	return rc;
}

void variable_get(const struct state *s, const struct variable_name *name, struct buf *ret)
{
	struct place p;

	if (find(&s->variables, name, &p) && p.at)
		buf_append(ret, s->variables.data + p.at + VENDOR_AT + name->bytes, p.bytes - VENDOR_AT - name->bytes);
}

int variable_set(struct state *s, const struct variable_name *name, const struct buf *value, struct err *e)
{
	static const uint8_t fresh[NAME_SIZE_AT] = {0xaa, 0x55, 0, 0, 7}; /* non-volatile, and always visible */
	struct buf variable = {0};
	struct place p;
	int rc = 0;

	if (!find(&s->variables, name, &p))
		return 0;
	buf_append(&variable, p.at ? s->variables.data + p.at : fresh, NAME_SIZE_AT);
	append_u32(&variable, name->bytes - GUID_BYTES);
	append_u32(&variable, value->len);
	buf_append(&variable, name->p, name->bytes);
	buf_append(&variable, value->data, value->len);
	variable.data[STATE_AT] = ERASED;
	if (variable.len <= p.free_bytes)
		rc = replace(s, &p, &variable, e);
	buf_free(&variable);
	return rc;
}
