/* SPDX-License-Identifier: Apache-2.0
 * Requests: from administrators on a connection, from other nodes that forwarded them, from this node itself. Each is
 * one struct with one state; its tick goes on whenever something may have changed. A request that meets no leader, or
 * loses it, looks for one again until its deadline: reads may be repeated, and changes carry session and number. */
#include "agent/api/ctl_internal.h"

#include "agent/api/apply_spec.h"
#include "agent/api/feature.h"
#include "agent/api/list_cache.h"
#include "agent/api/views.h"
#include "agent/api/witness.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REQUEST_MAX_TIME    (10 * USEC_PER_SEC)
#define STATUS_MAX_TIME     (1500 * USEC_PER_MS) /* then this node tells what it knows itself */
#define RESEND_EVERY        (100 * USEC_PER_MS)
#define REQUESTS_MAX        1024
#define CLIENT_REQUESTS_MAX 256                   /* of one connection */
#define PART_BYTES          (FRAME_BYTES_MAX / 2) /* of an answer to another node */
#define TURN_TIME           (3 * USEC_PER_MS)     /* for requests; one more may begin just before it is over */

/* ---- the life of a request ---- */

struct request *ctl_request_new(struct ctl *ctl, const struct principal *who, const char *actor)
{
	struct request *r = xcalloc(1, sizeof *r);

	r->ctl = ctl;
	r->number = ++ctl->numbers;
	r->who = *who;
	text_fit(r->actor, sizeof r->actor, actor);
	*ctl->end = r; /* in the order in which they came: a report never overtakes an older one */
	ctl->end = &r->next;
	return r;
}

static struct client *client_of(const struct request *r)
{
	return r->conn ? net_conn_data(r->conn) : NULL;
}

/* One who asks without waiting for answers leaves room for others, and everybody for the nodes themselves. */
static bool take_place(struct request *r)
{
	struct client *c = client_of(r);

	if (r->who.role != NET_ROLE_NODE && !r->who.is_relayed &&
	    (r->ctl->n_requests >= REQUESTS_MAX || (c && c->n_requests >= CLIENT_REQUESTS_MAX)))
		return false;
	r->has_place = true;
	r->ctl->n_requests++;
	if (c)
		c->n_requests++;
	return true;
}

static void leave_place(struct request *r)
{
	struct client *c = client_of(r);

	if (!r->has_place)
		return;
	r->ctl->n_requests--;
	if (c)
		c->n_requests--;
}

static void request_free(struct request *r)
{
	struct request **at = &r->ctl->requests;

	while (*at != r)
		at = &(*at)->next;
	*at = r->next;
	if (!*at)
		r->ctl->end = at;
	leave_place(r);
	unpack_free(&r->unpacked);
	buf_free(&r->raw);
	buf_free(&r->listed);
	ctl_forget_change(r);
	buf_free(&r->response);
	free(r);
}

static void send_back(struct request *r)
{
	size_t most = r->in_parts ? PART_BYTES : r->response.len, at = 0;
	int rc = 0;

	do {
		size_t left = r->response.len - at, n = left < most ? left : most;
		struct peer_answer part = {
			.id = r->from_number, .response = {r->response.data + at, n}, .more = n < left};
		struct buf frame = {0};

		message_encode(&peer_answer_type, &part, &frame);
		rc = net_peer_send(r->ctl->api->net, r->from, frame.data, frame.len);
		buf_free(&frame);
		at += n;
	} while (rc == 0 && at < r->response.len);
	if (rc < 0)
		log_debug("dropped a response to node %u; it will retry", r->from);
}

static void hand_out(struct request *r)
{
	CHECK(r->state == REQUEST_ANSWERED);
	FEATURES_WITH (on.response)
		(*f)->on.response(r);
	if (r->conn && (net_conn_send(r->conn, r->response.data, r->response.len) < 0 || net_conn_is_surplus(r->conn)))
		net_conn_close(r->conn);
	if (r->from)
		send_back(r);
	if (r->done)
		r->done(r->ctx, r->response.data, r->response.len);
}

static bool is_change(const struct request *r)
{
	return r->method->kind == METHOD_CHANGE || r->method->kind == METHOD_DERIVED;
}

static bool is_stale(const struct request *r)
{
	bool stale = false;

	(void)unpack_bool(unpack_key(r->params, "stale"), &stale);
	return stale && (r->method->kind == METHOD_READ || r->method->kind == METHOD_STATUS);
}

/* Somebody tries what his role does not allow: that is for the log too. */
static void deny(struct request *r, const char *text)
{
	char from[ADDRESS_BYTES_MAX], what[160];

	if (r->from)
		(void)snprintf(from, sizeof from, "node %u", r->from);
	else
		text_fit(from, sizeof from, r->who.source);
	(void)snprintf(what, sizeof what, "%s:%s requested %s", role_name(r->who.role), r->actor, r->method->name);
	r->ctl->api->refused(r->ctl->api->ctx, r->conn ? net_conn_host(r->conn) : r->host ? r->host : from, what);
	ctl_fail(r, PROTO_E_DENIED, text);
}

void ctl_reject(struct request *r, int code, const char *text)
{
	if (code == PROTO_E_DENIED)
		deny(r, text);
	else
		ctl_fail(r, code, text);
}

/* A new cluster rises through all feature levels, and a node that has just joined replays that. */
static bool is_level_pending(const struct api *api)
{
	struct store_node self;

	return api->is_founding(api->ctx) || !store_node(api->store, api->self, &self);
}

/* [0, msgid, method, [params]]. False: an answer that says why is there. */
static bool parse(struct request *r)
{
	const struct msgpack_object *root;
	char name[32], text[80];
	uint64_t session, num;
	struct err e = {0};

	if (unpack_open(&r->unpacked, r->raw.data, r->raw.len) < 0) {
		ctl_fail(r, PROTO_E_INVALID, "the request is not msgpack");
		return false;
	}
	root = r->unpacked.root;
	(void)unpack_u64(unpack_at(root, 1), &r->msgid);
	r->params = unpack_at(unpack_at(root, 3), 0);
	if (unpack_count(root) != 4 || !unpack_is_map(r->params) ||
	    !unpack_str(unpack_at(root, 2), name, sizeof name)) {
		ctl_fail(r, PROTO_E_INVALID,
			 "malformed request: expected [0, id, method, [params]] where params is a map");
		return false;
	}
	if (r->who.role != NET_ROLE_NODE &&
	    !unpack_is_text(root)) { /* it would come back in answers, and stay in the state */
		ctl_fail(r, PROTO_E_INVALID, "the request contains a string that is not UTF-8");
		return false;
	}
	r->who.project[0] = '\0';
	(void)unpack_str(unpack_key(r->params, "project"), r->who.project, sizeof r->who.project);
	r->method = method_find(name);
	if (!r->method) {
		(void)snprintf(text, sizeof text, "this node does not support the method '%s'", name);
		ctl_fail(r, PROTO_E_UNKNOWN_METHOD, text);
	} else if (method_check(r->ctl->api, r->method, &r->who, r->params, &e) < 0) {
		if (e.code == PROTO_E_CONFLICT && is_level_pending(r->ctl->api))
			(void)err_set(&e, PROTO_E_NO_LEADER,
				      "this node is still creating or joining its cluster; retry");
		ctl_reject(r, e.code, e.text);
	} else if (is_change(r) && !method_session(r->params, &session, &num)) {
		ctl_fail(r, PROTO_E_INVALID, "a write request requires session and num");
	}
	return r->state != REQUEST_ANSWERED;
}

/* Only for who is connected here: what is uploaded belongs to the connection. */
static void run_local(struct request *r)
{
	if (!ctl_admit(r))
		return;
	if (r->method->local) {
		ctl_move(r, REQUEST_LOCAL);
		r->method->local(r->ctl->api, r);
		return;
	}
	if (!r->conn && !r->uploader) {
		ctl_fail(r, PROTO_E_INVALID, "this request cannot be forwarded; connect to the node directly");
		return;
	}
	ctl_move(r, REQUEST_LOCAL);
	images_request(r->ctl->api->images, r, r->conn ? r->conn : r->uploader, r->method->name, r->params);
}

void ctl_request_begin(struct request *r)
{
	char text[80];

	if (!take_place(r)) {
		ctl_fail(r, PROTO_E_TOO_MANY, "too many concurrent requests");
		return;
	}
	if (!parse(r))
		return;
	if (r->conn && net_conn_is_surplus(r->conn)) {
		(void)snprintf(text, sizeof text, "this node has reached its limit of %u connections; use another node",
			       CTL_CLIENTS_MAX);
		ctl_fail(r, PROTO_E_TOO_MANY, text);
		return;
	}
	r->deadline = clock_boottime() + (r->method->kind == METHOD_STATUS ? STATUS_MAX_TIME : REQUEST_MAX_TIME);
	if (r->method->kind == METHOD_LOCAL)
		run_local(r);
}

static void reading(struct request *r)
{
	switch (node_read_poll(r->ctl->api->node, &r->read)) {
	case NODE_READ_READY:
		ctl_answer_now(r);
		break;
	case NODE_READ_LOST:
		ctl_move(r, REQUEST_LOOKING);
		break;
	case NODE_READ_WAIT:
		break;
	}
}

/* ---- elsewhere ---- */

static bool forward(struct request *r, node_id_t leader)
{
	struct peer_forward f = {.id = r->number,
				 .role = r->who.is_relayed ? NET_ROLE_NODE : r->who.role,
				 .is_relayed = r->who.is_relayed,
				 .relayed_role = r->who.role,
				 .request = {r->raw.data, r->raw.len},
				 .parts = true};
	struct buf frame = {0}, grants = {0};
	int rc;

	if (ctl_must_yield(r, leader))
		return false;
	memcpy(f.principal, r->who.name, sizeof f.principal);
	memcpy(f.actor, r->actor, sizeof f.actor);
	memcpy(f.source, r->who.source, sizeof f.source);
	principal_pack_grants(&r->who, &grants);
	f.grants = (struct message_bin){grants.data, grants.len};
	message_encode(&peer_forward_type, &f, &frame);
	buf_free(&grants);
	rc = net_peer_send(r->ctl->api->net, leader, frame.data, frame.len);
	buf_free(&frame);
	return rc == 0;
}

static void look_for_leader(struct request *r)
{
	struct api *api = r->ctl->api;
	struct consensus_view raft;
	struct err e = {0};

	if (clock_boottime() < r->not_before)
		return;
	if (!r->conn && !r->from && !r->done) { /* who asked is gone */
		ctl_fail(r, PROTO_E_UNREACHABLE, "");
		return;
	}
	if (node_leads(api->node)) {
		if (is_change(r))
			ctl_change(r);
		else if (node_read_begin(api->node, &r->read))
			ctl_move(r, REQUEST_READING);
		return;
	}
	if (r->from) { /* forwarded once already: its sender looks further */
		ctl_fail(r, PROTO_E_NO_LEADER, "");
		return;
	}
	consensus_view(api->consensus, &raft);
	if (!raft.leader || raft.leader == api->self) /* a new leader first commits its barrier */
		return;
	if (apply_check_leader(api, raft.leader, r->params, &e) < 0) {
		ctl_fail(r, e.code, e.text);
	} else if (forward(r, raft.leader)) {
		r->asked = raft.leader;
		ctl_move(r, REQUEST_FORWARDED);
	}
}

/* Asked of the node that runs the VM, whoever leads. */
static void look_for_guest(struct request *r)
{
	struct api *api = r->ctl->api;
	char name[NAME_BYTES_MAX] = "", text[2 * NAME_BYTES_MAX + 32];
	struct store_vm vm = {0};

	if (clock_boottime() < r->not_before || !ctl_admit(r))
		return;
	(void)unpack_str(unpack_key(r->params, "name"), name, sizeof name);
	if (!console_find_vm(api->store, r->method->name, name, r->params, &vm)) {
		(void)snprintf(text, sizeof text, "VM '%s' not found", name);
		ctl_fail(r, PROTO_E_NOT_FOUND, text);
	} else if (vm.owner == api->self) {
		ctl_move(r, REQUEST_LOCAL);
		if (r->method->local)
			r->method->local(api, r);
		else
			guests_ask_agent(api->guests, r, &vm, r->params);
	} else if (r->from) { /* its sender looks further */
		ctl_fail(r, PROTO_E_NO_LEADER, "");
	} else if (vm.owner == 0) {
		(void)snprintf(text, sizeof text, "%s is stopped: kedge vm start %s", name, name);
		ctl_fail(r, PROTO_E_CONFLICT, text);
	} else if (forward(r, vm.owner)) {
		r->asked = vm.owner;
		ctl_move(r, REQUEST_FORWARDED);
	}
}

static void look_for_node(struct request *r)
{
	struct api *api = r->ctl->api;
	node_id_t node = unpack_key(r->params, "node") ? method_node(api, r->params) : api->self;

	if (node == api->self) {
		ctl_answer_now(r);
	} else if (node == 0 || r->from) {
		ctl_fail(r, PROTO_E_NOT_FOUND, "node not found (kedge node ls)");
	} else if (witness_is(api, node)) {
		ctl_fail(r, PROTO_E_CONFLICT, "the request does not apply to a witness, which only votes");
	} else if (forward(r, node)) {
		r->asked = node;
		ctl_move(r, REQUEST_FORWARDED);
	}
}

static void time_out(struct request *r)
{
	static const char *const words[] = {[REQUEST_LOOKING] = "",
					    [REQUEST_READING] =
						    "timed out waiting for a majority to confirm the leader",
					    [REQUEST_FORWARDED] = "timed out waiting for the target node"};

	buf_consume(&r->response, r->response.len); /* a part of an answer */
	if (r->method->kind == METHOD_STATUS)
		ctl_answer_locally(r);
	else if (r->method->kind == METHOD_NODE)
		ctl_fail(r, PROTO_E_TIMED_OUT, words[REQUEST_FORWARDED]);
	else
		ctl_fail(r, r->state == REQUEST_LOOKING ? PROTO_E_NO_LEADER : PROTO_E_TIMED_OUT, words[r->state]);
}

/* For whoever can answer it. */
static void look(struct request *r)
{
	if (is_stale(r))
		ctl_answer_now(r);
	else if (r->method->kind == METHOD_GUEST)
		look_for_guest(r);
	else if (r->method->kind == METHOD_NODE)
		look_for_node(r);
	else
		look_for_leader(r);
}

static void request_tick(struct request *r)
{
	enum request_state before;

	r->goes_on = false;
	do {
		before = r->state;
		if (ctl_must_yield(r, r->from))
			break;
		if (r->state == REQUEST_LOOKING)
			look(r);
		else if (r->state == REQUEST_READING)
			reading(r);
	} while (r->state != before && r->state != REQUEST_ANSWERED);
	if (r->state != REQUEST_ANSWERED && r->state != REQUEST_PROPOSED && r->state != REQUEST_LOCAL && !r->goes_on &&
	    clock_boottime() >= r->deadline)
		time_out(r);
}

/* Those of nodes, or all others: these share a turn's time, whatever is asked. */
static void step_some(struct ctl *ctl, bool of_nodes)
{
	for (struct request *r = ctl->requests, *next; r; r = next) {
		next = r->next;
		if ((r->who.role == NET_ROLE_NODE) != of_nodes)
			continue;
		if (r->state != REQUEST_ANSWERED && !of_nodes && clock_boottime() >= ctl->until)
			ctl->goes_on = true;
		else if (r->state != REQUEST_ANSWERED)
			request_tick(r);
		if (r->state == REQUEST_ANSWERED) {
			hand_out(r);
			next = r->next; /* done() may have added one */
			request_free(r);
		}
	}
}

bool ctl_step(struct ctl *ctl)
{
	ctl->waits = ctl->goes_on = false;
	list_cache_step(ctl->api);
	step_some(ctl, true); /* first: guests may wait for what their nodes ask */
	ctl->until = clock_boottime() + TURN_TIME;
	step_some(ctl, false);
	if (!ctl->waits && !ctl->goes_on)
		ctl->waits_since = 0;
	return ctl->goes_on;
}

/* ---- other nodes ---- */

static void receive_forward(struct ctl *ctl, node_id_t from, const struct peer_forward *f)
{
	struct principal who = {.role = (enum net_role)(f->is_relayed ? f->relayed_role : f->role),
				.is_relayed = f->is_relayed};
	struct request *r;

	(void)snprintf(who.name, sizeof who.name, "%s", f->principal[0] ? f->principal : f->actor);
	memcpy(who.source, f->source, sizeof who.source);
	principal_read_grants(&who, &f->grants);
	r = ctl_request_new(ctl, &who, f->actor);
	r->from = from;
	r->from_number = f->id;
	r->in_parts = f->parts;
	buf_append(&r->raw, f->request.p, f->request.n);
	ctl_request_begin(r);
}

/* "No leader" from whom we took for one is no answer yet. */
static bool says_no_leader(const struct peer_answer *a)
{
	struct unpack u;
	int64_t code = 0;

	if (unpack_open(&u, a->response.p, a->response.n) == 0)
		(void)unpack_i64(unpack_key(unpack_at(u.root, 2), "code"), &code);
	unpack_free(&u);
	return code == PROTO_E_NO_LEADER;
}

static void receive_answer(struct ctl *ctl, node_id_t from, const struct peer_answer *a)
{
	for (struct request *r = ctl->requests; r; r = r->next) {
		if (r->number != a->id || r->state != REQUEST_FORWARDED || r->asked != from)
			continue;
		if (a->more || r->response.len > 0) {
			buf_append(&r->response, a->response.p, a->response.n);
			if (!a->more)
				ctl_move(r, REQUEST_ANSWERED);
			return;
		}
		if (says_no_leader(a) || a->response.n == 0) {
			r->not_before = clock_boottime() + RESEND_EVERY;
			ctl_move(r, REQUEST_LOOKING);
			return;
		}
		buf_append(&r->response, a->response.p, a->response.n);
		ctl_move(r, REQUEST_ANSWERED);
		return;
	}
}

bool ctl_frame(struct ctl *ctl, node_id_t from, const uint8_t *p, size_t n)
{
	struct peer_forward forward_msg;
	struct peer_answer answer;
	uint32_t id;

	if (message_id(p, n, &id) < 0 || (id != PEER_FORWARD && id != PEER_ANSWER))
		return false;
	if (id == PEER_FORWARD && message_decode(&peer_forward_type, p, n, &forward_msg, NULL) == 0)
		receive_forward(ctl, from, &forward_msg);
	else if (id == PEER_ANSWER && message_decode(&peer_answer_type, p, n, &answer, NULL) == 0)
		receive_answer(ctl, from, &answer);
	return true;
}

void ctl_link_down(struct ctl *ctl, node_id_t node)
{
	for (struct request *r = ctl->requests; r; r = r->next) {
		if (r->from == node)
			r->from = 0; /* nobody waits for it any more */
		if (r->state == REQUEST_FORWARDED && r->asked == node) {
			buf_consume(&r->response, r->response.len); /* a part of an answer */
			ctl_move(r, REQUEST_LOOKING);
		}
	}
}

/* ---- as a whole ---- */

void ctl_answer(struct request *r, int code, const char *text, const struct buf *result)
{
	static const struct buf nothing;

	CHECK(r->state == REQUEST_LOCAL);
	if (code < 0)
		ctl_fail(r, code, text);
	else
		ctl_succeed(r, result ? result : &nothing);
}

struct ctl *ctl_new(struct api *api)
{
	struct ctl *ctl = xcalloc(1, sizeof *ctl);

	ctl->api = api;
	ctl->end = &ctl->requests;
	return ctl;
}

struct ctl *ctl_free(struct ctl *ctl)
{
	if (!ctl)
		return NULL;
	while (ctl->requests) {
		CHECK(ctl->requests->state != REQUEST_PROPOSED);
		request_free(ctl->requests);
	}
	list_cache_clear(ctl->api);
	free(ctl);
	return NULL;
}
