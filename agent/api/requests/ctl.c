/* SPDX-License-Identifier: Apache-2.0
 * Requests: from administrators on a connection, from other nodes that forwarded them, from this node itself. Each is
 * one struct with one state; its tick goes on whenever something may have changed. A request that meets no leader, or
 * loses it, looks for one again until its deadline: reads may be repeated, and changes carry session and number. */
#include "agent/api/requests/ctl_internal.h"

#include "agent/api/alerts/level_alerts.h"
#include "agent/api/feature.h"
#include "agent/api/objects/list_cache.h"
#include "agent/api/objects/views.h"
#include "agent/api/cluster/witness.h"
#include "proto/unpack_mask.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LEASE_WAIT          (3 * USEC_PER_SEC)
#define REQUEST_MAX_TIME    (10 * USEC_PER_SEC)
#define STATUS_MAX_TIME     (1500 * USEC_PER_MS) /* then this node tells what it knows itself */
#define REQUESTS_MAX        1024
#define CLIENT_REQUESTS_MAX 256               /* of one connection */
#define TURN_TIME           (3 * USEC_PER_MS) /* for requests; one more may begin just before it is over */

#define STILL_JOINING "this node is still creating or joining its cluster; retry"

/* ---- the life of a request ---- */

struct request *ctl_request_new(struct ctl *ctl, const struct principal *who, const char *actor)
{
	struct request *r = xcalloc(1, sizeof *r);

	r->ctl = ctl;
	r->number = ctl->numbers += 2;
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

/* One who asks without waiting for answers leaves room for others. The nodes' own requests neither need a place nor
 * take one. */
static bool take_place(struct request *r)
{
	struct client *c = client_of(r);

	if (r->who.role == NET_ROLE_NODE || r->who.is_relayed || r->is_routed)
		return true;
	if (r->ctl->n_requests >= REQUESTS_MAX || (c && c->n_requests >= CLIENT_REQUESTS_MAX))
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

static void hand_out(struct request *r)
{
	CHECK(r->state == REQUEST_ANSWERED);
	unpack_mask(r->response.data, r->response.len); /* a message may have been cut within a character */
	FEATURES_WITH (on.response)
		if (r->ctl->api->side == BRIDGE_SERVICE)
			(*f)->on.response(r);
	if (r->conn && (net_conn_send(r->conn, r->response.data, r->response.len) < 0 || net_conn_is_surplus(r->conn)))
		net_conn_close(r->conn);
	if (r->from)
		ctl_send_back(r);
	if (r->done && r->is_raw)
		r->done(r->ctx, &(struct reply){.raw = {r->response.data, r->response.len}});
	else if (r->done)
		call_deliver(&r->response, r->done, r->ctx);
}

static bool is_change(const struct request *r)
{
	return r->method->kind == METHOD_CHANGE || r->method->kind == METHOD_DERIVED;
}

bool ctl_is_stale(const struct request *r)
{
	bool stale = false;

	(void)unpack_bool(unpack_key(r->params, "stale"), &stale);
	return stale && (r->method->kind == METHOD_READ || r->method->kind == METHOD_STATUS);
}

/* Somebody tries what his role does not allow: that is for the log too. */
static void log_denial(struct request *r)
{
	char from[ADDRESS_BYTES_MAX], what[160];

	if (r->from)
		(void)snprintf(from, sizeof from, "node %u", r->from);
	else
		text_fit(from, sizeof from, r->who.source);
	(void)snprintf(what, sizeof what, "%s:%s requested %s", principal_role_name(&r->who), r->actor,
		       r->method->name);
	r->ctl->api->refused(r->ctl->api->ctx, r->conn ? net_conn_host(r->conn) : r->host ? r->host : from, what);
}

void ctl_reject(struct request *r, int code, const char *text)
{
	if (code == PROTO_E_DENIED)
		log_denial(r);
	ctl_fail(r, code, text);
}

void ctl_refuse(struct request *r, int code, const struct err *e)
{
	if (code == PROTO_E_DENIED)
		log_denial(r);
	ctl_fail_with(r, code, e->text, &e->keys);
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
			(void)err_set(&e, PROTO_E_NO_LEADER, STILL_JOINING);
		ctl_refuse(r, e.code, &e);
	} else if (is_change(r) && !method_session(r->params, &session, &num)) {
		ctl_fail(r, PROTO_E_INVALID, "a write request requires session and num");
	}
	return r->state != REQUEST_ANSWERED;
}

/* Only for who is connected here: what is uploaded belongs to the connection. */
static void run_local(struct request *r)
{
	if (!ctl_admit(r) || ctl_leave_to_core(r))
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

/* A change with a `local` handler is checked by the node that was asked, which may take long. It goes on to the leader
 * if that handler answers with neither an error nor a result. */
static bool begins_locally(const struct request *r)
{
	if (is_change(r))
		return r->method->local && !r->from && !r->is_routed;
	return r->method->kind == METHOD_LOCAL && !r->method->catches_up;
}

/* Below the lowest level, only the status and the methods that restore a quorum are served. */
static bool must_await_level(const struct request *r)
{
	static const char *const served[] = {"status", "node.address", "recovery.plan", "recovery.run",
					     "recovery.skip"};

	if (!store_awaits_level(r->ctl->api->store))
		return false;
	for (size_t i = 0; i < ARRAY_LEN(served); i++)
		if (strcmp(r->method->name, served[i]) == 0)
			return false;
	return true;
}

static void start_or_hold(struct request *r)
{
	r->is_held = must_await_level(r);
	if (r->is_held)
		return;
	if (r->ctl->api->side == BRIDGE_CORE && !r->is_routed && !(r->method->on_core && r->who.role == NET_ROLE_NODE))
		ctl_hand_over(r);
	else if (begins_locally(r))
		run_local(r);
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
	r->lease = node_lease_valid(r->ctl->api->node) ? node_lease_deadline(r->ctl->api->node) : 0;
	start_or_hold(r);
}

/* A follower acknowledges a change before it has applied it. The leader has sent it the entry by then. A node
 * that has just returned knows how far it lags only with a lease (L6); without a quorum, it answers with what it has.
 */
static void catch_up(struct request *r)
{
	const struct api *api = r->ctl->api;
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	if (!(node_lease_valid(api->node) && node_knows(api->node)) &&
	    clock_boottime() + REQUEST_MAX_TIME < r->deadline + LEASE_WAIT)
		return;
	if (!r->awaited)
		r->awaited = raft.last_index;
	if (store_applied(api->store) >= r->awaited || !raft.leader || clock_boottime() >= r->deadline)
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

static void look_for_leader(struct request *r)
{
	struct api *api = r->ctl->api;
	struct consensus_view raft;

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
	if (r->from || r->is_routed) { /* forwarded once already: its sender looks further */
		ctl_fail(r, PROTO_E_NO_LEADER, "");
		return;
	}
	consensus_view(api->consensus, &raft);
	if (!raft.leader || raft.leader == api->self) /* a new leader first commits its barrier */
		return;
	ctl_forward(r, raft.leader);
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
		if (ctl_leave_to_core(r))
			return;
		ctl_move(r, REQUEST_LOCAL);
		if (r->method->local)
			r->method->local(api, r);
		else
			guests_ask_agent(api->guests, r, &vm, r->params);
	} else if (r->from || r->is_routed) { /* its sender looks further */
		ctl_fail(r, PROTO_E_NO_LEADER, "");
	} else if (vm.owner == 0) {
		struct err e = {0};

		(void)err_suggest(&e, err_set(&e, PROTO_E_CONFLICT, "%s is stopped", name), "vm.start", name,
				  ": kedge vm start %s", name);
		ctl_fail_with(r, e.code, e.text, &e.keys);
	} else {
		ctl_forward(r, vm.owner);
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
	} else {
		ctl_forward(r, node);
	}
}

static void refuse_held(struct request *r)
{
	struct api *api = r->ctl->api;
	char text[ANSWER_BYTES_MAX] = STILL_JOINING;

	if (store_node(api->store, api->self, &(struct store_node){0}))
		(void)snprintf(text, sizeof text, TROUBLE_LOW_LEVEL "; start the other nodes (kedge status)",
			       store_level(api->store));
	ctl_fail(r, PROTO_E_NO_LEADER, text);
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
	else if (r->is_held)
		refuse_held(r);
	else if (r->state == REQUEST_LOOKING && r->interrupted > 0 && node_leads(r->ctl->api->node))
		ctl_fail(r, PROTO_E_TOO_MANY, CTL_TOO_BUSY);
	else if (r->method->kind == METHOD_NODE)
		ctl_fail(r, PROTO_E_TIMED_OUT, words[REQUEST_FORWARDED]);
	else
		ctl_fail(r, r->state == REQUEST_LOOKING ? PROTO_E_NO_LEADER : PROTO_E_TIMED_OUT, words[r->state]);
}

/* For whoever can answer it. */
static void look(struct request *r)
{
	if (ctl_is_stale(r))
		ctl_answer_now(r);
	else if (r->method->catches_up)
		catch_up(r);
	else if (r->method->kind == METHOD_GUEST)
		look_for_guest(r);
	else if (r->method->kind == METHOD_NODE)
		look_for_node(r);
	else
		look_for_leader(r);
}

/* The core responds in any case. */
static bool can_time_out(const struct request *r)
{
	const struct api *api = r->ctl->api;

	if (r->state == REQUEST_FORWARDED)
		return r->asked != api->self || api->side == BRIDGE_CORE;
	return (r->state == REQUEST_LOOKING || r->state == REQUEST_READING) && !r->goes_on;
}

static void request_tick(struct request *r)
{
	enum request_state before;

	r->goes_on = false;
	if (r->is_held && r->state == REQUEST_LOOKING)
		start_or_hold(r);
	do {
		before = r->state;
		if (r->is_held || ctl_must_yield(r, r->from))
			break;
		if (r->state == REQUEST_LOOKING)
			look(r);
		else if (r->state == REQUEST_READING)
			reading(r);
	} while (r->state != before && r->state != REQUEST_ANSWERED);
	if (can_time_out(r) && clock_boottime() >= r->deadline)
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
	bool had_waited = ctl->waits_since != 0;

	ctl->waits = ctl->goes_on = false;
	if (node_knows(ctl->api->node))
		ctl->current_at = clock_boottime();
	list_cache_step(ctl->api);
	step_some(ctl, true); /* first: guests may wait for what their nodes ask */
	ctl->until = clock_boottime() + TURN_TIME;
	step_some(ctl, false);
	if (!ctl->waits && !ctl->goes_on)
		ctl->waits_since = 0;
	if (had_waited || ctl->waits_since)
		ctl_claim_log(ctl);
	return ctl->goes_on;
}

/* ---- as a whole ---- */

void ctl_answer(struct request *r, int code, const char *text, const struct buf *result)
{
	static const struct buf nothing;

	CHECK(r->state == REQUEST_LOCAL);
	if (code < 0) {
		ctl_fail(r, code, text);
	} else if (is_change(r) && (!result || result->len == 0)) {
		r->deadline = clock_boottime() + REQUEST_MAX_TIME;
		ctl_move(r, REQUEST_LOOKING);
	} else {
		ctl_succeed(r, result ? result : &nothing);
	}
}

struct ctl *ctl_new(struct api *api)
{
	struct ctl *ctl = xcalloc(1, sizeof *ctl);

	ctl->api = api;
	ctl->numbers = api->side;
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
