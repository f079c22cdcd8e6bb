/* SPDX-License-Identifier: Apache-2.0
 * Asks this node's engine to take shadows, and to fill volumes from them (docs/internals/snapshots.md).
 *
 * Everything is [worker]. Errors: -ENOTSUP, the engine has refused and changed nothing; -ECANCELED; -EIO. */
#ifndef KEDGE_AGENT_HOST_SHADOWS_H
#define KEDGE_AGENT_HOST_SHADOWS_H

#include "proto/proto.h"

struct shadow_request {
	const char *dir;    /* the data directory */
	const char *volume; /* its ID */
	uint32_t primary_since;
	const char *file, *places;
	const _Atomic bool *cancel;
};

/* Take a shadow of a volume that has no writer. */
[[nodiscard]] int shadows_take(const struct shadow_request *r, struct err *e);
/* Give the volume the content of the shadow, and flush it. */
[[nodiscard]] int shadows_restore(const struct shadow_request *r, struct err *e);
/* Wait on the socket of a mark until its shadow is durable in all places. */
[[nodiscard]] int shadows_await(int fd, const _Atomic bool *cancel, char ret_file[DIGEST_BYTES_MAX], struct err *e);

#endif
