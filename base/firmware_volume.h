/* SPDX-License-Identifier: Apache-2.0
 * The format of the volume with a VM's UEFI variables and TPM state; see docs/internals/firmware.md. */
#ifndef KEDGE_BASE_FIRMWARE_VOLUME_H
#define KEDGE_BASE_FIRMWARE_VOLUME_H

#include "base/base.h"

#define FIRMWARE_VOLUME_BYTES (4u << 20)
#define FIRMWARE_MAGIC        "KEDGEFW1"
#define FIRMWARE_VARIABLES_AT ((uint64_t)64 << 10)

/* The first block of the volume and of each TPM slot. Little endian. */
struct firmware_header {
	char magic[8];
	uint64_t sequence;
	uint32_t bytes;
	uint32_t checksum; /* CRC-32C of the above, and of a slot's data */
	uint8_t zeroes[4096 - 24];
};

/* [any] A header without its checksum, and the value of that field. */
struct firmware_header firmware_header_make(uint64_t sequence, size_t bytes);
uint32_t firmware_header_checksum(const struct firmware_header *h, const uint8_t *data, size_t n);

/* [any] Append the start of a volume that has these variables and no TPM state. */
void firmware_volume_make(const uint8_t *variables, size_t n, struct buf *ret);

#endif
