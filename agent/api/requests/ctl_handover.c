/* SPDX-License-Identifier: Apache-2.0
 * Passes a request between the two loops. The service loop limits, routes and audits every client's request, and the
 * core then runs the few methods that are its own. The core routes only the nodes' reports to those methods. */
#include "agent/api/requests/ctl_internal.h"

#include <string.h>

struct handover {
	uint64_t number;
	struct principal who;
	char actor[NAME_BYTES_MAX];
	const void *uploader; /* only compared */
	usec_t deadline;
};

static void answered_cb(void *recipient, const void *number, struct message_bin response)
{
	struct api *api = recipient;

	ctl_take_answer(api->ctl, api->self,
			&(struct peer_answer){.id = *(const uint64_t *)number, .response = response});
}

static void served_cb(void *ctx, const struct reply *reply)
{
	const struct request *r = ctx;
	const struct api *api = r->ctl->api;

	bridge_post(api->core->bridge, !api->side, answered_cb, &r->handed_number, sizeof r->handed_number, reply->raw);
}

static void received_cb(void *recipient, const void *head, struct message_bin raw)
{
	const struct handover *h = head;
	struct api *api = recipient;
	struct request *r;

	if (api->side == BRIDGE_SERVICE && clock_boottime() >= h->deadline)
		return;
	r = ctl_request_new(api->ctl, &h->who, h->actor);
	r->is_routed = api->side == BRIDGE_CORE;
	r->handed_number = h->number;
	r->uploader = h->uploader;
	r->done = served_cb;
	r->ctx = r;
	r->is_raw = true;
	buf_append(&r->raw, raw.p, raw.n);
	ctl_request_begin(r);
}

void ctl_hand_over(struct request *r)
{
	struct handover h = {r->number, r->who, .uploader = r->conn ? r->conn : r->uploader, .deadline = r->deadline};
	const struct api *api = r->ctl->api;

	memcpy(h.actor, r->actor, sizeof h.actor);
	bridge_post(api->core->bridge, !api->side, received_cb, &h, sizeof h,
		    (struct message_bin){r->raw.data, r->raw.len});
	r->asked = api->self;
	ctl_move(r, REQUEST_FORWARDED);
}

bool ctl_leave_to_core(struct request *r)
{
	if (r->ctl->api->side == BRIDGE_CORE || !r->method->on_core)
		return false;
	ctl_hand_over(r);
	return true;
}

static void end_upload_cb(void *api, const void *uploader, struct message_bin)
{
	images_conn_closed(((struct api *)api)->images, *(const void *const *)uploader);
}

void ctl_end_upload(struct api *api, const void *uploader)
{
	bridge_post(api->core->bridge, BRIDGE_CORE, end_upload_cb, &uploader, sizeof uploader, (struct message_bin){0});
}
