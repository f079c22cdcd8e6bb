/* SPDX-License-Identifier: Apache-2.0
 * Derives names that fit and stay unique. */
#include "base/derive.h"

#include "base/codec.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HASH_DIGITS    12 /* at most half of a name */
#define NAME_BYTES_MIN 16

void name_add_hash(char *name, size_t size, const char *original)
{
	size_t digits = size / 2 < HASH_DIGITS ? size / 2 : HASH_DIGITS, kept;
	unsigned long long hash = fnv64(FNV64_START, original, strlen(original));

	CHECK(size >= NAME_BYTES_MIN);
	kept = strnlen(name, size - sizeof "-" - digits);
	(void)snprintf(name + kept, size - kept, "-%0*llx", (int)digits, hash & ((1ULL << 4 * digits) - 1));
}

bool name_derive(char *ret, size_t size, const char *fmt, ...)
{
	char *whole;
	va_list ap;
	bool fits;

	va_start(ap, fmt);
	CHECK(vasprintf(&whole, fmt, ap) >= 0);
	va_end(ap);
	fits = (size_t)snprintf(ret, size, "%s", whole) < size;
	if (!fits)
		name_add_hash(ret, size, whole);
	free(whole);
	return fits;
}

bool name_of_disk(const char *vm, const char *disk, char ret[NAME_BYTES_MAX])
{
	return name_derive(ret, NAME_BYTES_MAX, "%s.%s", vm, disk);
}
