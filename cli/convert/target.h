/* SPDX-License-Identifier: Apache-2.0
 * Writes to an exported volume, with many requests in flight. One thread at a time may use a target. After any failure,
 * all calls fail. */
#ifndef KEDGE_CONVERT_TARGET_H
#define KEDGE_CONVERT_TARGET_H

#include "cli/convert/part.h"

struct target;

/* Allocate it with malloc(), with space for the data of a write. */
struct target_request {
	enum { TARGET_WRITE, TARGET_ZERO, TARGET_FLUSH, TARGET_READ } kind;
	uint64_t offset, length;
	bool is_durable;
	void (*done)(void *ctx, uint64_t cookie); /* after a success; may be NULL */
	void *ctx;
	uint64_t cookie;
	struct target *target; /* private */
	uint8_t data[];
};

/* @fd is a socket that leads to the volume engine. It stays the caller's. */
int target_open(int fd, const char *volume, watch_fn watch, struct target **ret, struct err *e);
/* NULL is allowed; returns NULL. */
struct target *target_close(struct target *t);

/* Takes ownership of @r. Zeroing frees space. */
int target_submit(struct target *t, struct target_request *r, struct err *e);
/* Make progress for a short time. Returns 1 if @fd, which may be -1, is readable and another request is welcome. */
int target_step(struct target *t, int fd, struct err *e);
bool target_is_idle(const struct target *t);

/* Blocking forms. Adjacent writes are merged, and may remain buffered until the flush. */
int target_write(struct target *t, uint64_t offset, const uint8_t *data, size_t n, watch_fn watch, struct err *e);
int target_flush(struct target *t, watch_fn watch, struct err *e);
/* After a flush: read samples of those writes back. PROTO_E_CONFLICT: one differs. */
int target_compare(struct target *t, watch_fn watch, struct err *e);

#endif
