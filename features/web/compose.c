/* SPDX-License-Identifier: Apache-2.0
 * Converts a pasted Compose file against what the cluster has of its stack. It reads neither this node's files nor its
 * environment, and changes nothing. */
#include "features/web/internal.h"

#include "features/compose/compose.h"
#include "proto/call.h"

#include <stdlib.h>
#include <string.h>

static void read_file(const json_t *body, struct compose *ret)
{
	const char *name = member_text(body, "name"), *address = member_text(body, "address");

	*ret = (struct compose){.name = name[0] ? name : NULL,
				.address = address[0] ? address : NULL,
				.encrypts = json_is_true(json_object_get(body, "encrypts"))};
	compose_define_all(ret, ".env", member_text(body, "variables"));
	compose_add(ret, "compose.yaml", member_text(body, "file"));
	compose_choose_name(ret);
}

static json_t *body_of(const struct request *r)
{
	return r->body.len ? json_loadb((const char *)r->body.data, r->body.len, 0, NULL) : NULL;
}

/* A cluster below the level of updates refuses the inventory. `exists` is then false, and a client only creates. */
static void inventory_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	json_t *body, *result;
	struct compose c;
	char *text;

	if (reply->code != PROTO_E_CONFLICT && request_failed(r, reply))
		return;
	body = body_of(r);
	read_file(body, &c);
	if (reply->code == 0)
		compose_use_inventory(&c, reply->result);
	if (compose_convert(&c) < 0) {
		request_fail(r, 400, PROTO_E_INVALID, "%s", c.error.text);
	} else {
		result = compose_result(&c);
		(void)json_object_set(result, "exists", json_boolean(c.exists));
		text = json_dumps(result, JSON_COMPACT);
		CHECK(text != NULL);
		conn_respond(r, 200, "", TYPE_JSON, text, strlen(text));
		free(text);
	}
	compose_free(&c);
	json_decref(body);
}

static void authorized_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	struct buf params = {0};
	struct compose c;
	json_t *body;

	if (request_failed(r, reply))
		return;
	body = body_of(r);
	read_file(body, &c);
	if (!member_text(body, "file")[0]) {
		request_fail(r, 400, PROTO_E_INVALID, "send a JSON object with the text of the Compose file as `file`");
	} else if (c.error.code) {
		request_fail(r, 400, PROTO_E_INVALID, "%s", c.error.text);
	} else {
		call_params(ARGS(ARG_STR("name", c.name)), &params);
		request_invoke(r, "stack.inventory", &params, inventory_cb);
	}
	compose_free(&c);
	json_decref(body);
}

void compose_start(struct request *r)
{
	request_authorize(r, authorized_cb);
}
