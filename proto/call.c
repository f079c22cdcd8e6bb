/* SPDX-License-Identifier: Apache-2.0
 * The calling side of the control API. */
#include "proto/call.h"

uint64_t call_new_session(void)
{
	return random_u64() | 1; /* 0 is no session */
}

static void pack_value(struct pack *p, const struct arg *a)
{
	switch (a->kind) {
	case ARG_KIND_STR:
		pack_str(p, a->text);
		break;
	case ARG_KIND_U64:
		pack_u64(p, a->number);
		break;
	case ARG_KIND_BOOL:
		pack_bool(p, a->number != 0);
		break;
	case ARG_KIND_BIN:
		pack_bin(p, a->bytes, (size_t)a->n);
		break;
	case ARG_KIND_PACKED:
		pack_raw(p, a->packed->data, a->packed->len);
		break;
	case ARG_KIND_COPY:
		pack_copy(p, a->object);
		break;
	default:
		CHECK(a->kind == ARG_KIND_LIST);
		pack_map(p);
		call_pack(p, a->list);
		pack_end(p);
	}
}

static bool is_omitted(const struct arg *a)
{
	return (a->kind == ARG_KIND_STR && !a->text) || (a->kind == ARG_KIND_PACKED && !a->packed) ||
	       (a->kind == ARG_KIND_COPY && !a->object);
}

void call_pack(struct pack *p, const struct arg *args)
{
	for (const struct arg *a = args; a && a->kind != ARG_KIND_END; a++) {
		if (a->kind == ARG_KIND_SESSION) {
			pack_kv_u64(p, "session", a->number);
			pack_kv_u64(p, "num", a->n);
		} else if (a->kind == ARG_KIND_LIST && !a->key) {
			call_pack(p, a->list);
		} else if (!is_omitted(a)) {
			pack_key(p, a->key);
			pack_value(p, a);
		}
	}
}

void call_params(const struct arg *args, struct buf *ret)
{
	pack_value(&(struct pack){.out = ret}, &ARG_ALL(args));
}

void call_request(uint64_t id, const char *method, const struct buf *params, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_array(&p);
	pack_u64(&p, 0);
	pack_u64(&p, id);
	pack_str(&p, method);
	pack_array(&p);
	pack_raw(&p, params->data, params->len);
	pack_end(&p);
	pack_end(&p);
}

int call_open(struct unpack *opened, const uint8_t *response, size_t n, struct reply *ret)
{
	*ret = (struct reply){.raw = {response, n}};
	if (unpack_open(opened, response, n) < 0 || !unpack_is_array(opened->root) || unpack_count(opened->root) != 4)
		return err_set(&ret->error, PROTO_E_INTERNAL, "invalid response from kedged");
	if (unpack_is_nil(unpack_at(opened->root, 2))) {
		ret->result = unpack_at(opened->root, 3);
		return 0;
	}
	ret->failure = unpack_at(opened->root, 2);
	if (proto_error_read(ret->failure, &ret->error) >= 0)
		ret->error.code = PROTO_E_INTERNAL;
	return ret->error.code;
}

void call_deliver(const struct buf *response, reply_fn done, void *ctx)
{
	struct unpack opened;
	struct reply reply;

	(void)call_open(&opened, response->data, response->len, &reply);
	done(ctx, &reply);
	unpack_free(&opened);
}

bool call_is_transient(int code)
{
	return code == PROTO_E_NO_LEADER || code == PROTO_E_UNKNOWN_OUTCOME || code == PROTO_E_TIMED_OUT ||
	       code == PROTO_E_UNREACHABLE;
}

/* ---- calls inside kedged ---- */

static void ignore_cb(void *, const struct reply *)
{
	/* A request without a callback would count as abandoned. */
}

void call_packed(struct caller caller, const char *method, const struct buf *params, reply_fn done, void *ctx)
{
	caller.is_raw |= !done;
	caller.send(&caller, method, params, done ? done : ignore_cb, ctx);
}

void call_send(struct caller caller, const char *method, const struct arg *args, reply_fn done, void *ctx)
{
	struct buf params = {0};

	call_params(args, &params);
	call_packed(caller, method, &params, done, ctx);
	buf_free(&params);
}

void call_change(struct caller caller, const char *method, const struct arg *args, reply_fn done, void *ctx)
{
	call_send(caller, method, ARGS(ARG_ALL(args), ARG_NEW_SESSION), done, ctx);
}

static void arrived_cb(void *ctx, const struct reply *reply)
{
	struct pending_call *c = ctx;

	buf_append(&c->response, reply->raw.p, reply->raw.n);
	c->is_waiting = false;
}

void pending_call_start(struct pending_call *c, struct caller caller, const char *method, const struct arg *args)
{
	CHECK(!c->is_waiting);
	pending_call_forget(c);
	c->is_started = c->is_waiting = caller.is_raw = true;
	call_send(caller, method, args, arrived_cb, c);
}

int pending_call_read(struct pending_call *c, const struct msgpack_object **ret_result, struct err *e)
{
	struct reply reply;

	CHECK(c->is_started && !c->is_waiting);
	unpack_free(&c->opened);
	if (call_open(&c->opened, c->response.data, c->response.len, &reply) < 0)
		*e = reply.error;
	*ret_result = reply.result;
	return reply.error.code;
}

void pending_call_forget(struct pending_call *c)
{
	unpack_free(&c->opened);
	buf_free(&c->response);
	*c = (struct pending_call){0};
}
