/* SPDX-License-Identifier: Apache-2.0
 * What a guest says about itself. The guest controls all of it, so every text is cut to its field and made printable,
 * and nothing but alerts and displays may rely on it. Everything is [any]. */
#ifndef KEDGE_FEATURES_GUEST_METRICS_SAMPLE_H
#define KEDGE_FEATURES_GUEST_METRICS_SAMPLE_H

#include "proto/proto.h"

#define SAMPLE_FILE_SYSTEMS_MAX 16 /* the fullest are kept */
#define SAMPLE_CONSOLE_LINES    8
#define SAMPLE_LINE_BYTES       120
#define SAMPLE_CONSOLE_BYTES    (SAMPLE_CONSOLE_LINES * SAMPLE_LINE_BYTES + 1)
#define SAMPLE_RESPONSE_MAX     (256U << 10) /* bytes; a longer one is ignored */

enum fullness { FULLNESS_FINE, FULLNESS_LOW, FULLNESS_FULL };

struct file_system {
	char mount[NAME_BYTES_MAX], type[16];
	char serial[NAME_BYTES_MAX]; /* of its first disk, or "" */
	uint64_t used_bytes, total_bytes;
	enum fullness fullness;
};

struct guest_sample {
	char os[96], kernel[NAME_BYTES_MAX];           /* "": it has no agent that responds */
	uint64_t memory_bytes, memory_available_bytes; /* 0: unknown */
	size_t n_file_systems;
	struct file_system file_systems[SAMPLE_FILE_SYSTEMS_MAX];
	char console[SAMPLE_CONSOLE_BYTES]; /* its last lines, only while it is not responding */
};

/* These read the JSON response to guest-get-osinfo, guest-get-fsinfo, and kedge-get-memory or guest-file-read of
 * /proc/meminfo. It may be NULL or malformed. @previous may be NULL. */
void sample_read_os(const char *response, struct guest_sample *s);
void sample_read_file_systems(const char *response, const struct guest_sample *previous, struct guest_sample *s);
void sample_read_memory(const char *response, struct guest_sample *s);
/* Of guest-file-open; negative: it has failed. */
int64_t sample_read_handle(const char *response);
/* Keep the last lines of a console's @n bytes, without escape sequences. */
void sample_read_console(const char *bytes, size_t n, struct guest_sample *s);

/* NULL: there is none. */
const struct file_system *sample_file_system(const struct guest_sample *s, const char *mount);

/* The table of a struct guest_sample, for vm.inside and for the other nodes, and its reverse. */
extern const struct result sample_result;
void sample_unpack(const struct msgpack_object *map, struct guest_sample *ret);

#endif
