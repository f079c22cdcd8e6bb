/* SPDX-License-Identifier: Apache-2.0
 * Requests that originate in this process. */
#include "agent/api/ctl_internal.h"

#include <stdio.h>

void ctl_request_submit(struct request *r, const char *method, const struct buf *params, submit_done done, void *ctx)
{
	struct pack p = {.out = &r->raw};

	r->done = done;
	r->ctx = ctx;
	pack_array(&p);
	pack_u64(&p, 0);
	pack_u64(&p, 0);
	pack_str(&p, method);
	pack_array(&p);
	pack_raw(&p, params->data, params->len);
	pack_end(&p);
	pack_end(&p);
	ctl_request_begin(r);
}

static void submit(struct ctl *ctl, const struct principal *who, const char *actor, const char *method,
		   const struct buf *params, submit_done done, void *ctx)
{
	ctl_request_submit(ctl_request_new(ctl, who, actor), method, params, done, ctx);
}

void ctl_submit(struct ctl *ctl, const char *method, const struct buf *params, submit_done done, void *ctx)
{
	struct principal self = {.role = NET_ROLE_NODE};

	CHECK(!method_find(method) || method_find(method)->is_internal);
	(void)snprintf(self.name, sizeof self.name, "%s", ctl->api->name);
	submit(ctl, &self, self.name, method, params, done, ctx);
}

void api_submit(void *api, const char *method, const struct buf *params, submit_done done, void *ctx)
{
	ctl_submit(((struct api *)api)->ctl, method, params, done, ctx);
}

void ctl_submit_as(struct ctl *ctl, const struct principal *who, const char *method, const struct buf *params,
		   submit_done done, void *ctx)
{
	CHECK(who->role != NET_ROLE_NODE);
	submit(ctl, who, who->name, method, params, done, ctx);
}

void ctl_submit_for(struct request *r, const char *method, const struct buf *params, submit_done done, void *ctx)
{
	struct principal who = r->who;

	who.is_relayed = true;
	submit(r->ctl, &who, r->actor, method, params, done, ctx);
}

const struct msgpack_object *ctl_open_response(struct unpack *opened, const uint8_t *response, size_t n, struct err *e)
{
	const struct msgpack_object *error;

	error = unpack_open(opened, response, n) == 0 ? unpack_at(opened->root, 2) : NULL;
	if (error && unpack_is_nil(error))
		return unpack_at(opened->root, 3);
	(void)proto_error_read(error, e);
	return NULL;
}
