/* SPDX-License-Identifier: Apache-2.0
 * Errors: a negative errno-style code for the machine, one line of text for the human. */
#ifndef KEDGE_BASE_ERR_H
#define KEDGE_BASE_ERR_H

#include "base/types.h"

#define ERR_FIELD_BYTES 128

/* What a program decides by, besides the code. Each may be empty. */
struct err_keys {
	char detail[32];             /* one of proto/error.h, or of a newer release */
	char field[ERR_FIELD_BYTES]; /* the path in the document, such as disks.0.size */
	uint32_t line;               /* in the text that was parsed, from 1 */
};

/* A caller that wants the text passes a struct err (zeroed), one that does not passes NULL.
 * The text reads "what: why (what to do)"; code is negative, 0 while nothing failed. */
struct err {
	int code;
	char text[480];
	struct err_keys keys;
};

/* [any] Set @e (may be NULL) and return @code, so that `return err_set(e, -EINVAL, "...")` is one line. */
int err_set(struct err *e, int code, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* [any] Put "context: " before the text that is there; @e may be NULL. Returns e->code, or @code when @e is NULL. */
int err_wrap(struct err *e, int code, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* [any] Add a key to the error that is there, unless @code is 0, and return @code; @e may be NULL.
 * err_set() clears the keys, and err_wrap() keeps them. */
int err_detail(struct err *e, int code, const char *detail);
int err_field(struct err *e, int code, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* [any] err_set() for an error that @field causes. */
int err_set_in(struct err *e, int code, const char *field, const char *fmt, ...) KEDGE_PRINTF(4, 5);

/* [any] Like err_field(), but put the path of a group or an item before the field that is there. */
int err_within(struct err *e, int code, const char *fmt, ...) KEDGE_PRINTF(3, 4);

bool err_is(const struct err *e, const char *detail);

#endif
