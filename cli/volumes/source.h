/* SPDX-License-Identifier: Apache-2.0
 * Where an image comes from: a file, standard input or a web address, packed or not. */
#ifndef KEDGE_CLI_SOURCE_H
#define KEDGE_CLI_SOURCE_H

#include "base/base.h"

#include <stdio.h>
#include <sys/types.h>

struct source {
	FILE *file; /* what to read */
	const char *label;
	const char *sha256; /* expected before decompression; NULL: not verified */
	struct source_program {
		pid_t pid;
		const char *name;
	} programs[3]; /* that write into it */
	size_t n;
};

/* [any] */
bool source_is_url(const char *from);

/* [worker] Open @from: a path, "-", or http(s)://. What gzip, xz, zstd or bzip2 packed is unpacked on the way. */
[[nodiscard]] int source_open(const char *from, const char *sha256, struct source *ret, struct err *e);

/* [worker] Everything was read: was it whole? */
[[nodiscard]] int source_check(struct source *s, struct err *e);

/* [worker] Close it; what still runs for it is ended. */
void source_close(struct source *s);

#endif
