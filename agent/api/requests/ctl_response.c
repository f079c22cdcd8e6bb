/* SPDX-License-Identifier: Apache-2.0
 * The state transitions of a request, and its response. */
#include "agent/api/requests/ctl_internal.h"

#include "agent/api/requests/results.h"

#define LAG_MAX USEC_PER_SEC /* a follower is briefly behind after every change */

void ctl_move(struct request *r, enum request_state to)
{
	static const bool legal[REQUEST_STATES][REQUEST_STATES] = {
		[REQUEST_LOOKING] = {[REQUEST_READING] = true,
				     [REQUEST_PROPOSED] = true,
				     [REQUEST_FORWARDED] = true,
				     [REQUEST_LOCAL] = true,
				     [REQUEST_ANSWERED] = true},
		[REQUEST_READING] = {[REQUEST_LOCAL] = true,
				     [REQUEST_FORWARDED] = true,
				     [REQUEST_LOOKING] = true,
				     [REQUEST_ANSWERED] = true},
		[REQUEST_PROPOSED] = {[REQUEST_LOOKING] = true, [REQUEST_ANSWERED] = true},
		[REQUEST_LOCAL] = {[REQUEST_LOOKING] = true, [REQUEST_ANSWERED] = true},
		[REQUEST_FORWARDED] = {[REQUEST_LOOKING] = true, [REQUEST_ANSWERED] = true},
	};

	CHECK(legal[r->state][to]);
	r->state = to;
	CHECK(to != REQUEST_ANSWERED || r->response.len > 0);
	CHECK(to != REQUEST_FORWARDED || r->asked != 0);
}

void ctl_begin_result(struct pack *p)
{
	pack_array(p);
	pack_u64(p, 1);
	pack_u64(p, 0);
	pack_nil(p);
	pack_map(p);
}

static void pack_error(struct buf *out, uint64_t msgid, int code, const char *text, const struct err_keys *keys)
{
	struct pack p = {.out = out};

	pack_array(&p);
	pack_u64(&p, 1);
	pack_u64(&p, msgid);
	proto_error_pack(&p, code, text, keys);
	pack_nil(&p);
	pack_end(&p);
}

void ctl_pack_error(struct buf *out, uint64_t msgid, int code, const char *text)
{
	pack_error(out, msgid, code, text, NULL);
}

void ctl_fail_with(struct request *r, int code, const char *text, const struct err_keys *keys)
{
	pack_error(&r->response, r->msgid, code, text, keys);
	ctl_move(r, REQUEST_ANSWERED);
}

void ctl_fail(struct request *r, int code, const char *text)
{
	ctl_fail_with(r, code, text, NULL);
}

/* Is @r a read of the local state, on a node that has no lease or has been behind the leader for a while? A single
 * document stays as it is, so that it can be applied. */
static bool is_outdated(const struct request *r)
{
	const struct method *m = r->method;

	if (!m || !(ctl_is_stale(r) || (m->kind == METHOD_LOCAL && m->verb == VERB_READ)) ||
	    strcmp(m->name, "resource.get") == 0)
		return false;
	return !node_lease_valid(r->ctl->api->node) ||
	       (!node_knows(r->ctl->api->node) && clock_boottime() > r->ctl->current_at + LAG_MAX);
}

static void pack_outdated(struct pack *p, const struct buf *result)
{
	const struct msgpack_object *key, *value;
	struct unpack u = {0};

	if (unpack_open(&u, result->data, result->len) == 0 && unpack_is_map(u.root)) {
		pack_map(p);
		for (size_t i = 0; unpack_pair(u.root, i, &key, &value); i++) {
			pack_copy(p, key);
			pack_copy(p, value);
		}
		pack_kv_bool(p, "outdated", true);
		pack_end(p);
	} else {
		pack_raw(p, result->data, result->len);
	}
	unpack_free(&u);
}

/* @result: one packed value, or nothing for {}. */
void ctl_succeed(struct request *r, const struct buf *result)
{
	struct pack p = {.out = &r->response};

	if (r->method)
		results_audit(r->method, r->params, result);
	pack_array(&p);
	pack_u64(&p, 1);
	pack_u64(&p, r->msgid);
	pack_nil(&p);
	if (result->len > 0 && is_outdated(r)) {
		pack_outdated(&p, result);
	} else if (result->len > 0) {
		pack_raw(&p, result->data, result->len);
	} else {
		pack_map(&p);
		pack_end(&p);
	}
	pack_end(&p);
	ctl_move(r, REQUEST_ANSWERED);
}
