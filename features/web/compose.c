/* SPDX-License-Identifier: Apache-2.0
 * Converts a pasted Compose file. It reads neither this node's files nor its environment, and changes nothing. */
#include "features/web/internal.h"

#include "features/compose/compose.h"

#include <stdlib.h>
#include <string.h>

static void convert(struct request *r, const json_t *body)
{
	const char *name = member_text(body, "name"), *address = member_text(body, "address");
	struct compose c = {.name = name[0] ? name : NULL,
			    .address = address[0] ? address : NULL,
			    .encrypts = json_is_true(json_object_get(body, "encrypts"))};
	char *text;

	compose_define_all(&c, ".env", member_text(body, "variables"));
	compose_add(&c, "compose.yaml", member_text(body, "file"));
	if (compose_convert(&c) < 0) {
		request_fail(r, 400, PROTO_E_INVALID, "%s", c.error.text);
	} else {
		text = json_dumps(compose_result(&c), JSON_COMPACT);
		CHECK(text != NULL);
		conn_respond(r, 200, "", TYPE_JSON, text, strlen(text));
		free(text);
	}
	compose_free(&c);
}

static void authorized_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	json_t *body;

	if (request_failed(r, reply))
		return;
	body = r->body.len ? json_loadb((const char *)r->body.data, r->body.len, 0, NULL) : NULL;
	if (member_text(body, "file")[0])
		convert(r, body);
	else
		request_fail(r, 400, PROTO_E_INVALID, "send a JSON object with the text of the Compose file as `file`");
	json_decref(body);
}

void compose_start(struct request *r)
{
	request_authorize(r, authorized_cb);
}
