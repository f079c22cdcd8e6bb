/* SPDX-License-Identifier: Apache-2.0
 * The calling side of the control API, without I/O: parameters, sessions, requests and responses.
 *
 *   call_params(ARGS(ARG_STR("name", name), ARG_IF(force, ARG_BOOL("force", true)), ARG_NEW_SESSION), &params); */
#ifndef KEDGE_PROTO_CALL_H
#define KEDGE_PROTO_CALL_H

#include "proto/proto.h"

enum arg_kind {
	ARG_KIND_END,
	ARG_KIND_STR,
	ARG_KIND_U64,
	ARG_KIND_BOOL,
	ARG_KIND_BIN,
	ARG_KIND_PACKED,
	ARG_KIND_COPY,
	ARG_KIND_LIST,
	ARG_KIND_SESSION,
};

/* One parameter. Use the macros. It points to its value, and a list lasts until the end of the enclosing block. */
struct arg {
	enum arg_kind kind;
	const char *key;
	union {
		uint64_t number;
		const char *text;
		const void *bytes;
		const struct buf *packed;
		const struct msgpack_object *object;
		const struct arg *list;
	};
	uint64_t n;
};

/* A list of parameters. NULL is the empty list. */
#define ARGS(...) ((const struct arg[]){__VA_ARGS__, {.kind = ARG_KIND_END}})

/* A string, packed value (struct buf) or copied value that is NULL is omitted. */
#define ARG_STR(k, v)       ((struct arg){ARG_KIND_STR, (k), {.text = (v)}, 0})
#define ARG_U64(k, v)       ((struct arg){ARG_KIND_U64, (k), {.number = (v)}, 0})
#define ARG_BOOL(k, v)      ((struct arg){ARG_KIND_BOOL, (k), {.number = (v) ? 1 : 0}, 0})
#define ARG_BIN(k, v, size) ((struct arg){ARG_KIND_BIN, (k), {.bytes = (v)}, (size)})
#define ARG_PACKED(k, v)    ((struct arg){ARG_KIND_PACKED, (k), {.packed = (v)}, 0})
#define ARG_COPY(k, v)      ((struct arg){ARG_KIND_COPY, (k), {.object = (v)}, 0})

/* Another list: as a nested map, or as part of this list. */
#define ARG_MAP(k, args) ((struct arg){ARG_KIND_LIST, (k), {.list = (args)}, 0})
#define ARG_ALL(args)    ARG_MAP(NULL, args)

/* @arg is evaluated only if @condition holds. */
#define ARG_IF(condition, arg) ((condition) ? (arg) : ARG_ALL(NULL))

/* A change is applied once for each session and number, so a retry must repeat both. */
#define ARG_SESSION(id, num) ((struct arg){ARG_KIND_SESSION, NULL, {.number = (id)}, (num)})
#define ARG_NEW_SESSION      ARG_SESSION(call_new_session(), 1)

uint64_t call_new_session(void);

/* Add @args to the map that is open in @p. */
void call_pack(struct pack *p, const struct arg *args);

/* Append @args to @ret as one map. */
void call_params(const struct arg *args, struct buf *ret);

/* Append the request for @method to @ret. @params is one packed map. */
void call_request(uint64_t id, const char *method, const struct buf *params, struct buf *ret);

/* A response. */
struct reply {
	struct err error;                     /* its code is 0 on success */
	const struct msgpack_object *result;  /* NULL on failure */
	const struct msgpack_object *failure; /* the packed error, whose text may be longer than @error holds */
	struct message_bin raw;               /* all of it, for a relay */
};

/* @reply is valid during the call. */
typedef void (*reply_fn)(void *ctx, const struct reply *reply);

/* Read @response into @ret, and return the code of its error: PROTO_E_INTERNAL if it is malformed.
 * @ret points into @response and @opened. unpack_free() @opened in any case. */
int call_open(struct unpack *opened, const uint8_t *response, size_t n, struct reply *ret);

/* Open @response, and pass it to @done. */
void call_deliver(const struct buf *response, reply_fn done, void *ctx);

/* Can a retry with the same session succeed? True for no-leader, unknown-outcome, timed-out and unreachable. */
bool call_is_transient(int code);

/* ---- calls inside kedged: [loop] ---- */

/* Who sends a request, and how. It finds the leader, or the node that the method needs. */
struct caller {
	void (*send)(const struct caller *caller, const char *method, const struct buf *params, reply_fn done,
		     void *ctx);
	void *ctx;
	const void *principal; /* for @send */
	bool is_raw;           /* only reply.raw is set, so that a long list is not parsed */
};

/* Send a request. @done may be NULL. It is called once, never from inside, unless kedged stops first. */
void call_send(struct caller caller, const char *method, const struct arg *args, reply_fn done, void *ctx);
/* The same in a new session. */
void call_change(struct caller caller, const char *method, const struct arg *args, reply_fn done, void *ctx);
/* As call_send(), with one packed map. */
void call_packed(struct caller caller, const char *method, const struct buf *params, reply_fn done, void *ctx);

/* One request of a controller, which polls it. Zero-initialize, and keep it in place while it waits. */
struct pending_call {
	bool is_started; /* and not forgotten */
	bool is_waiting; /* for its response */
	/* private */
	struct buf response;
	struct unpack opened;
};

/* Forget the previous response, and send a request. */
void pending_call_start(struct pending_call *c, struct caller caller, const char *method, const struct arg *args);
/* Read the response that has arrived, as often as needed. Returns 0 or a PROTO_E_*.
 * @ret_result is NULL on failure, and otherwise valid until @c is used again. */
[[nodiscard]] int pending_call_read(struct pending_call *c, const struct msgpack_object **ret_result, struct err *e);
/* Free the response. While it waits, this is allowed only after the loop has ended. */
void pending_call_forget(struct pending_call *c);

#endif
