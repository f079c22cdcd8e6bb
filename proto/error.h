/* SPDX-License-Identifier: Apache-2.0
 * Every error that crosses a process border: code, symbol in JSON, exit code of the CLI, what to do about it. */
#ifndef KEDGE_PROTO_ERROR_H
#define KEDGE_PROTO_ERROR_H

#include "base/base.h"

/* X(name, code, symbol, exit code, text) */
#define PROTO_ERRORS(X)                                                                                       \
	X(INVALID, -1001, "invalid", 2, "invalid request")                                                    \
	X(NOT_FOUND, -1002, "not-found", 3, "object not found")                                               \
	X(EXISTS, -1003, "exists", 4, "the name is already in use")                                           \
	X(CONFLICT, -1004, "conflict", 5, "the object was modified concurrently; read it again")              \
	X(DENIED, -1005, "denied", 6, "permission denied: your role does not allow this")                     \
	X(NO_LEADER, -1006, "no-leader", 7, "the cluster has no leader: a majority of the voters must be up") \
	X(UNKNOWN_OUTCOME, -1007, "unknown-outcome", 8,                                                       \
	  "the leader was lost; the change may or may not have been applied")                                 \
	X(OLD_REQUEST, -1008, "old-request", 9, "the request is too old to determine whether it was applied") \
	X(TOO_MANY, -1009, "too-many", 10, "a limit was reached")                                             \
	X(TIMED_OUT, -1010, "timed-out", 11, "the request timed out")                                         \
	X(UNKNOWN_METHOD, -1011, "unknown-method", 12, "this node does not support the method")               \
	X(UNREACHABLE, -1012, "unreachable", 13, "kedged cannot be reached")                                  \
	X(INTERNAL, -1013, "internal", 14, "unexpected error; see the kedged log")                            \
	X(NOT_YET, -1014, "not-yet", 15, "timed out while waiting; the change is committed and still in progress")

enum proto_error {
#define X(name, code, symbol, exit_code, text) PROTO_E_##name = (code),
	PROTO_ERRORS(X)
#undef X
};

/* Details tell apart the errors that have one code (docs/guides/api.md). */
#define DETAIL_MODIFIED       "modified"       /* the object no longer has the revision of the precondition */
#define DETAIL_REFERENCE      "reference"      /* the request refers to another object, which does not exist */
#define DETAIL_POLICY         "policy"         /* a policy denies the object */
#define DETAIL_UNKNOWN_KIND   "unknown-kind"   /* this release has no such kind */
#define DETAIL_ENCRYPTION_OFF "encryption-off" /* the request requires encryption at rest */
#define DETAIL_ADDRESS_TAKEN  "address-taken"  /* in a load balancer's status: its IP address is another host's */

struct msgpack_object;
struct pack;

/* [any] Pack the map {code, symbol, text, detail, field}, with line, cause and remedy if @keys has them. @keys may be
 * NULL. */
void proto_error_pack(struct pack *p, int code, const char *text, const struct err_keys *keys);

/* [any] Set @e, which may be NULL, from such a map, and return the code. */
int proto_error_read(const struct msgpack_object *error, struct err *e);

/* [any] Add DETAIL_REFERENCE and @field to the error that is there, and return @code. */
int proto_error_reference(struct err *e, int code, const char *field);

/* [any] "not-found" for PROTO_E_NOT_FOUND; "internal" for what is not in the table. */
const char *proto_error_symbol(int code);

/* [any] One line for humans. */
const char *proto_error_text(int code);

/* [any] 0 for 0, else what the CLI exits with; 1 for what is not in the table. */
int proto_error_exit(int code);

#endif
