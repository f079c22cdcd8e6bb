/* SPDX-License-Identifier: Apache-2.0
 * Sizes as people write them and as they are shown. */
#ifndef KEDGE_RESOURCE_SIZE_H
#define KEDGE_RESOURCE_SIZE_H

#include "base/base.h"

/* [any] "512MiB", "512M", "1.5GiB", "10 GB", "65536" (bytes). M, Mi and MiB are 2^20, MB is 10^6; what is no whole
 * number of bytes is rounded up. False: no size, or above 64 bits. */
bool size_parse(const char *text, uint64_t *ret);

/* [any] Bytes in the largest unit that leaves at least 1: "512 MiB". */
void size_format(uint64_t bytes, char *ret, size_t size);

/* [any] The same size without loss, so that size_parse() reads it: "512MiB", "1500MB" is 1500000000. */
void size_write(uint64_t bytes, char *ret, size_t size);

#endif
