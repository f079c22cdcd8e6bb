/* SPDX-License-Identifier: Apache-2.0
 * CRC-32C by the CPU's instruction, or else by a table of 16 entries. */
#include "base/crc32c.h"

#include <string.h>

/* The remainder of each value of four bits under the reversed polynomial 0x82f63b78. */
static const uint32_t table[16] = {
	0x00000000, 0x105ec76f, 0x20bd8ede, 0x30e349b1, 0x417b1dbc, 0x5125dad3, 0x61c69362, 0x7198540d,
	0x82f63b78, 0x92a8fc17, 0xa24bb5a6, 0xb21572c9, 0xc38d26c4, 0xd3d3e1ab, 0xe330a81a, 0xf36e6f75,
};

#ifdef __x86_64__
/* Raft snapshots are checked on kedged's event loop, where the table would take 5 ms per MiB. */
__attribute__((target("sse4.2"))) static uint32_t add_words(uint64_t crc, const uint8_t *at, size_t n)
{
	for (size_t i = 0; i < n; i += sizeof(uint64_t)) {
		uint64_t word;

		memcpy(&word, at + i, sizeof word);
		crc = __builtin_ia32_crc32di(crc, word);
	}
	return (uint32_t)crc;
}
#endif

uint32_t crc32c(uint32_t crc, const void *p, size_t n)
{
	const uint8_t *at = p;
	size_t done = 0;

	crc = ~crc;
#ifdef __x86_64__
	if (__builtin_cpu_supports("sse4.2")) {
		done = n - n % sizeof(uint64_t);
		crc = add_words(crc, at, done);
	}
#endif
	for (size_t i = done; i < n; i++) {
		crc ^= at[i];
		crc = crc >> 4 ^ table[crc & 15];
		crc = crc >> 4 ^ table[crc & 15];
	}
	return ~crc;
}
