/* SPDX-License-Identifier: Apache-2.0
 * Errors: a negative errno-style code for the machine, one line of text for the human. */
#ifndef KEDGE_BASE_ERR_H
#define KEDGE_BASE_ERR_H

#include "base/types.h"

#define ERR_FIELD_BYTES 128

/* The request that removes the cause of an error, so that each client can offer it in its own form. */
struct err_remedy {
	char method[32]; /* "": the request that failed, repeated with @param */
	char name[64];   /* the parameter `name`, or "" */
	char param[32];  /* a further parameter, or "" */
	char value[64];  /* of @param; "": true */
};

/* What a program decides by, besides the code. Each may be empty. */
struct err_keys {
	char detail[32];             /* one of proto/error.h, or of a newer release */
	char field[ERR_FIELD_BYTES]; /* the path in the document, such as disks.0.size */
	uint32_t line;               /* in the text that was parsed, from 1 */
	struct err_remedy remedy;
	uint32_t advice_bytes; /* the end of the text words the remedy for the CLI */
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

/* [any] Add @remedy to the error that is there, unless @code is 0, and return @code. @fmt is the same remedy for a user
 * of the CLI, with its separator, as in " (kedge vm undelete %s)". It is appended to the text. */
int err_remedy(struct err *e, int code, const struct err_remedy *remedy, const char *fmt, ...) KEDGE_PRINTF(4, 5);

/* [any] err_remedy() for a call of @method on the object @name, which may be NULL. */
int err_suggest(struct err *e, int code, const char *method, const char *name, const char *fmt, ...) KEDGE_PRINTF(5, 6);

/* [any] err_remedy() for the same request with the boolean parameter @param, which is the user's consent. */
int err_needs_consent(struct err *e, int code, const char *param, const char *fmt, ...) KEDGE_PRINTF(4, 5);

bool err_is(const struct err *e, const char *detail);

#endif
