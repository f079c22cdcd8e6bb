/* SPDX-License-Identifier: Apache-2.0
 * Moves a site's messages between kedged and the hub. */
#include "features/fleet/uplink.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#define POLL_MS    500
#define SILENT_MAX (2 * CHANNEL_PING_EVERY)
#define OWN_ID     0 /* relayed calls have the number of the connection and of their slot */

void uplink_send(struct uplink *u, const struct message_type *type, const void *message)
{
	if (!u->hub.is_open)
		return;
	web_pipe_put(&u->hub.pipe, type, message);
	if (!channel_flush(&u->hub))
		channel_close(&u->hub);
}

static void load(struct uplink *u, struct message_bin state)
{
	size_t at = 0, used = 0;

	if (state.n > 0)
		CHECK(message_decode(&fleet_credential_type, state.p, state.n, &u->credential, &at) == 0);
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX && at < state.n; i++, at += used) {
		CHECK(message_decode(&fleet_record_type, state.p + at, state.n - at, &u->records[i], &used) == 0);
		u->soaks[i].applied = u->soaks[i].began = clock_boottime();
		if (u->records[i].result.outcome == FLEET_SOAKING && !u->records[i].objects[0]) /* an old record */
			u->records[i].result.outcome = FLEET_PENDING;
	}
}

static void take_link(struct uplink *u, const struct fleet_row *row)
{
	struct fleet_link_spec link = {0};
	struct unpack spec, secret;

	note_read(&fleet_link_kind, fleet_open(&spec, row->spec), &link);
	(void)unpack_str(unpack_key(fleet_open(&secret, row->secret), "token"), link.token, sizeof link.token);
	(void)unpack_str(unpack_key(secret.root, "proxy-login"), link.proxy_login, sizeof link.proxy_login);
	unpack_free(&spec);
	unpack_free(&secret);
	if (u->uid == 0)
		load(u, fleet_state_of(row->secret));
	else if (u->uid != row->uid || strcmp(link.token, u->link.token) != 0 || strcmp(link.site, u->link.site) != 0 ||
		 strcmp(link.addresses, u->link.addresses) != 0 || strcmp(link.proxy, u->link.proxy) != 0 ||
		 strcmp(link.proxy_login, u->link.proxy_login) != 0)
		exit(EXIT_SUCCESS);
	u->uid = row->uid;
	u->link = link;
}

static void take_reply(struct uplink *u, struct fleet_reply *reply)
{
	uint64_t *slot = &u->relayed[reply->id % ARRAY_LEN(u->relayed)];

	if (reply->id == OWN_ID) {
		CHECK(u->awaited);
		if (reply->error) {
			(void)err_set(&u->awaited->error, -(int)reply->error, "%s", reply->text);
			u->awaited->error.keys = reply->keys;
		}
		buf_append(&u->awaited->bytes, reply->result.p, reply->result.n);
		u->awaited = NULL;
		return;
	}
	if (reply->id / ARRAY_LEN(u->relayed) == u->connections) {
		reply->id = *slot;
		uplink_send(u, &fleet_reply_type, reply);
	}
	*slot = 0;
}

static void serve_kedged(struct uplink *u)
{
	struct message_bin frame;
	struct fleet_reply reply;
	struct fleet_read read;
	struct fleet_row row;

	if (web_pipe_fill(&u->kedged) < 0)
		exit(EXIT_SUCCESS);
	while (web_pipe_next(&u->kedged, SIZE_MAX, &frame) == 0)
		if (fleet_decode(&fleet_reply_type, frame, &reply))
			take_reply(u, &reply);
		else if (fleet_decode(&fleet_row_type, frame, &row) && row.has_changed)
			take_link(u, &row);
		else if (fleet_decode(&fleet_read_type, frame, &read))
			uplink_send(u, &fleet_read_type, &read);
}

static bool relay(struct uplink *u, struct fleet_call *call)
{
	for (size_t i = 0; i < ARRAY_LEN(u->relayed) && call->id; i++)
		if (!u->relayed[i]) {
			u->relayed[i] = call->id;
			call->id = u->connections * ARRAY_LEN(u->relayed) + i;
			web_pipe_put(&u->kedged, &fleet_call_type, call);
			return true;
		}
	return false;
}

/* The link's status and an alert show a hub that is too old. The report takes that alert to the hub. */
static void check_release(struct uplink *u, struct message_bin frame)
{
	struct fleet_piece piece;
	struct fleet_ping pong;
	const char *outdated;

	if (fleet_decode(&fleet_piece_type, frame, &piece))
		u->release.is_supported = true;
	else if (!fleet_decode(&fleet_ping_type, frame, &pong))
		return;
	else if (fleet_hub_needs_probe(&u->release))
		web_pipe_put(&u->hub.pipe, &fleet_read_type, &(struct fleet_read){.id = FLEET_PROBE_ID});
	outdated = fleet_hub_outdated(&u->release);
	text_fit(u->summary.problem, sizeof u->summary.problem, outdated ? outdated : "");
}

static void take_permit(struct uplink *u, const struct fleet_permit *permit)
{
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++) {
		if (u->records[i].result.uid != permit->uid || u->records[i].result.digest != permit->digest)
			continue;
		u->soaks[i].window_ends = clock_boottime() + FLEET_PERMIT_TIME;
		if (!permit->is_window_only)
			u->soaks[i].permit_ends = u->soaks[i].window_ends;
	}
}

/* Terms keep their place among the offers. */
static void take_order(struct uplink *u, struct message_bin frame)
{
	struct fleet_permit permit;
	struct fleet_offer offer;
	struct fleet_terms terms;
	struct fleet_piece piece;

	check_release(u, frame);
	if (fleet_decode(&fleet_piece_type, frame, &piece) && piece.id != FLEET_PROBE_ID &&
	    piece.data.n <= FLEET_PIECE_BYTES_MAX && u->kedged.out.len <= CHANNEL_QUEUE_BYTES_MAX)
		web_pipe_put(&u->kedged, &fleet_piece_type, &piece);
	if (fleet_decode(&fleet_offer_type, frame, &offer))
		message_encode(&fleet_offer_type, &offer, &u->offers);
	if (fleet_decode(&fleet_terms_type, frame, &terms))
		message_encode(&fleet_offer_type, &(struct fleet_offer){.uid = terms.uid, .digest = terms.digest},
			       &u->offers);
	if (fleet_decode(&fleet_permit_type, frame, &permit))
		take_permit(u, &permit);
}

static bool take_frame(struct uplink *u, struct message_bin frame)
{
	struct fleet_addresses addresses;
	struct fleet_witness witness;
	struct fleet_reply refusal;
	struct fleet_call call;

	if (u->hub.is_token) /* only the site's own key authorizes anything */
		return false;
	if (fleet_decode(&fleet_call_type, frame, &call)) {
		if (!u->dir)
			return relay(u, &call);
		refusal = fleet_failure(call.id, PROTO_E_DENIED, "a witness host takes no commands");
		web_pipe_put(&u->hub.pipe, &fleet_reply_type, &refusal);
		return channel_flush(&u->hub);
	}
	if (fleet_decode(&fleet_witness_type, frame, &witness)) {
		message_encode(&fleet_witness_type, &witness, &u->witnesses);
	} else if (fleet_decode(&fleet_addresses_type, frame, &addresses)) {
		u->addresses = addresses;
		u->has_addresses = true;
	} else if (!u->dir) {
		take_order(u, frame);
	}
	return u->offers.len + u->witnesses.len <= CHANNEL_QUEUE_BYTES_MAX;
}

bool uplink_next_witness(struct uplink *u, struct fleet_witness *ret)
{
	size_t used;

	if (u->witnesses.len == 0)
		return false;
	CHECK(message_decode(&fleet_witness_type, u->witnesses.data, u->witnesses.len, ret, &used) == 0);
	buf_consume(&u->witnesses, used);
	return true;
}

static void serve_hub(struct uplink *u)
{
	size_t buffered = u->hub.pipe.in.len - u->hub.pipe.in_used;
	bool is_alive = channel_step(&u->hub);
	struct message_bin frame;
	int rc = 0;

	if (u->hub.pipe.in.len > buffered)
		u->heard = clock_boottime();
	while (is_alive && (rc = web_pipe_next(&u->hub.pipe, FLEET_FRAME_BYTES_MAX, &frame)) == 0)
		is_alive = take_frame(u, frame);
	if (rc != -EAGAIN || !channel_flush(&u->hub))
		channel_close(&u->hub);
}

static void run_timers(struct uplink *u, usec_t now)
{
	if (now > u->heard + (u->hub.is_open ? SILENT_MAX : CHANNEL_HANDSHAKE_TIME))
		channel_close(&u->hub);
	if (now >= u->pinged + CHANNEL_PING_EVERY) {
		u->pinged = now;
		uplink_send(u, &fleet_ping_type, &(struct fleet_ping){0});
	}
	if (now >= u->next_summary && !u->dir) {
		u->next_summary = now + USEC_PER_SEC;
		u->summary.is_connected = u->hub.is_open && u->reported.len > 0;
		web_pipe_put(&u->kedged, &fleet_summary_type, &u->summary);
	}
}

void uplink_pump(struct uplink *u)
{
	struct pollfd fds[] = {{u->kedged.fd, u->kedged.out.len ? POLLIN | POLLOUT : POLLIN, 0},
			       {u->hub.tls ? u->hub.pipe.fd : -1, u->hub.wants_write ? POLLIN | POLLOUT : POLLIN, 0}};

	(void)poll(fds, ARRAY_LEN(fds), POLL_MS);
	if (fds[1].revents)
		serve_hub(u);
	if (fds[0].revents)
		serve_kedged(u);
	run_timers(u, clock_boottime());
	if (!u->dir && web_pipe_flush(&u->kedged) < 0)
		exit(EXIT_SUCCESS);
}

const struct msgpack_object *uplink_ask(struct uplink *u, const struct message_type *type, const void *message,
					struct uplink_answer *ret)
{
	*ret = (struct uplink_answer){0};
	web_pipe_put(&u->kedged, type, message);
	for (u->awaited = ret; u->awaited;)
		uplink_pump(u);
	return fleet_open(&ret->opened, fleet_view(&ret->bytes));
}

const struct msgpack_object *uplink_call(struct uplink *u, const char *user, enum net_role role, const char *method,
					 struct pack *params, struct uplink_answer *ret)
{
	struct fleet_call call = {.id = OWN_ID, .role = role};

	pack_end(params);
	call.params = fleet_view(params->out);
	text_fit(call.user, sizeof call.user, user);
	text_fit(call.method, sizeof call.method, method);
	(void)uplink_ask(u, &fleet_call_type, &call, ret);
	buf_free(params->out);
	return ret->opened.root;
}

void uplink_answer_free(struct uplink_answer *a)
{
	unpack_free(&a->opened);
	buf_free(&a->bytes);
}

void uplink_save(struct uplink *u)
{
	struct uplink_answer answer;
	struct buf state = {0};

	if (u->dir) {
		witness_host_save(u);
		return;
	}
	message_encode(&fleet_credential_type, &u->credential, &state);
	for (struct fleet_record *r = u->records; r < u->records + FLEET_ROLLOUTS_MAX; r++) {
		if (state.len > RESOURCE_LARGE_BYTES_MAX / 2 && r->result.outcome != FLEET_SOAKING)
			r->objects[0] = '\0'; /* they will not be pruned */
		if (r->result.uid)
			message_encode(&fleet_record_type, r, &state);
	}
	(void)uplink_ask(u, &fleet_save_type,
			 &(struct fleet_save){.name = FLEET_LINK_NAME, .value = fleet_view(&state)}, &answer);
	uplink_answer_free(&answer);
	buf_free(&state);
	if (answer.error.code) /* the next process continues from whatever was committed */
		exit(EXIT_FAILURE);
}
