/* SPDX-License-Identifier: Apache-2.0
 * The headers of a firmware volume. */
#include "base/firmware_volume.h"

#include "base/crc32c.h"

#include <endian.h>
#include <string.h>

struct firmware_header firmware_header_make(uint64_t sequence, size_t bytes)
{
	struct firmware_header h = {.sequence = htole64(sequence), .bytes = htole32((uint32_t)bytes)};

	memcpy(h.magic, FIRMWARE_MAGIC, sizeof h.magic);
	return h;
}

uint32_t firmware_header_checksum(const struct firmware_header *h, const uint8_t *data, size_t n)
{
	uint32_t crc = crc32c(0, h, offsetof(struct firmware_header, checksum));

	return htole32(n > 0 ? crc32c(crc, data, n) : crc);
}

void firmware_volume_make(const uint8_t *variables, size_t n, struct buf *ret)
{
	struct firmware_header h = firmware_header_make(0, n);
	size_t gap = FIRMWARE_VARIABLES_AT - sizeof h;

	h.checksum = firmware_header_checksum(&h, NULL, 0);
	buf_append(ret, &h, sizeof h);
	memset(buf_reserve(ret, gap), 0, gap);
	ret->len += gap;
	buf_append(ret, variables, n);
}
