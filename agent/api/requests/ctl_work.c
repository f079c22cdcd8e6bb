/* SPDX-License-Identifier: Apache-2.0
 * The work behind requests: what this node answers from its own state, and, as leader, what it makes an entry of. Long
 * work goes on in the next turn of the loop. */
#include "agent/api/requests/ctl_internal.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_place.h"
#include "agent/api/requests/dry_run.h"
#include "agent/api/objects/views.h"
#include "store/database/trial.h"

#include <stdlib.h>
#include <string.h>

#define PATIENCE        (20 * USEC_PER_MS) /* of a derived change: then others let it through */
#define INTERRUPTED_MAX 3
#define LONG_TURN       (500 * USEC_PER_MS) /* for the later attempts at a change */
#define LINK_SHARE      (256u << 10)        /* bytes of the queue to another node */

/* Nodes exchange the audit trail on their own authority, but nothing waits for it. */
static bool is_urgent(const struct request *r)
{
	return r->who.role == NET_ROLE_NODE &&
	       !(r->method && r->method->target && strcmp(r->method->target, "audit") == 0);
}

bool ctl_must_yield(const struct request *r, node_id_t node)
{
	return !is_urgent(r) && node && net_peer_queued(r->ctl->api->net, node) > LINK_SHARE;
}

bool ctl_admit(struct request *r)
{
	struct err e = {0};

	if (method_check_object(r->ctl->api, r->method, &r->who, r->params, &e) == 0)
		return true;
	ctl_refuse(r, e.code, &e);
	return false;
}

static void run_read(struct request *r, method_read read)
{
	struct buf result = {0};
	struct pack p = {.out = &result};
	struct err e = {0};
	int rc;

	r->ctl->api->caller = &r->who;
	rc = read(r->ctl->api, r->params, &p, &e);
	r->ctl->api->caller = NULL;
	if (rc < 0)
		ctl_refuse(r, rc, &e);
	else
		ctl_succeed(r, &result);
	buf_free(&result);
}

/* False: the state has changed since it was begun, and it must begin anew. Where that happens all the time, it takes
 * one long turn in the end. */
static bool may_go_on(struct request *r, bool has_begun, usec_t *ret_until)
{
	uint64_t changes = store_changes(r->ctl->api->store);
	bool may = has_begun && r->made_of == changes;

	r->interrupted += has_begun && !may;
	r->made_of = changes;
	*ret_until = r->interrupted < INTERRUPTED_MAX ? r->ctl->until : USEC_INFINITY;
	return may;
}

static void forget_list(struct request *r)
{
	buf_free(&r->listed);
	r->listing = (struct listing){.p = {.out = &r->listed}};
}

static void run_list(struct request *r)
{
	struct err e = {0};
	usec_t until;
	int rc;

	if (!may_go_on(r, r->listed.len > 0, &until))
		forget_list(r);
	r->listing.until = until;
	r->ctl->api->caller = &r->who;
	rc = r->method->list(r->ctl->api, r->params, &r->listing, &e);
	r->ctl->api->caller = NULL;
	if (rc == METHOD_GOES_ON)
		r->goes_on = r->ctl->goes_on = true;
	else if (rc < 0)
		ctl_refuse(r, rc, &e);
	else
		ctl_succeed(r, &r->listed);
}

void ctl_answer_now(struct request *r)
{
	if (!ctl_admit(r) || ctl_leave_to_core(r))
		return;
	if (r->method->local) {
		ctl_move(r, REQUEST_LOCAL);
		r->method->local(r->ctl->api, r);
	} else if (r->method->list) {
		run_list(r);
	} else {
		run_read(r, r->method->read);
	}
}

/* A leader that has renewed the lease meanwhile has a quorum, although it has not responded. */
void ctl_answer_locally(struct request *r)
{
	struct api *api = r->ctl->api;

	api->is_leader_silent = r->state == REQUEST_FORWARDED && r->lease &&
				r->forwarded_at + USEC_PER_SEC < r->deadline &&
				node_lease_deadline(api->node) >= r->lease + USEC_PER_SEC;
	forget_list(r);
	r->listing.until = USEC_INFINITY;
	r->ctl->api->caller = &r->who;
	CHECK(view_status(r->ctl->api, &r->listing, true, api->is_leader_silent, false));
	api->is_leader_silent = false;
	r->ctl->api->caller = NULL;
	ctl_succeed(r, &r->listed);
}

void change_free(struct change *c)
{
	buf_free(&c->bodies);
	buf_free(&c->result);
	buf_free(&c->values);
	unpack_free(&c->parsed);
	buf_free(&c->input);
	c->applying = applying_free(c->applying);
	*c = (struct change){0};
}

void ctl_forget_change(struct request *r)
{
	change_free(&r->change);
}

/* Two files for one new VM, each made an entry while there was none, would both be applied, and the VM would have the
 * disks of both (P4). What a project limits waits too: an earlier entry could give the name to another project. */
static bool is_derived(const struct request *r)
{
	return r->method->kind != METHOD_CHANGE || r->who.n_grants + r->who.n_consoles > 0 || r->who.project[0] ||
	       method_is_dry_run(r->method) || (r->method->is_derived && r->method->is_derived(r->ctl->api));
}

/* It was not logged: another entry came first (T3), the log is full, or this node no longer leads. */
static void plan_again(struct request *r)
{
	usec_t now = clock_boottime();

	ctl_forget_change(r);
	ctl_move(r, REQUEST_LOOKING);
	if (now >= r->deadline)
		ctl_fail(r, PROTO_E_NO_LEADER, "the leader is too busy to accept the change; retry");
	else if (is_derived(r))
		r->ctl->waits_since = now - PATIENCE;
	else
		r->not_before = now + RESEND_EVERY;
}

static void request_applied(void *ctx, int status, const struct store_result *result)
{
	struct request *r = ctx;

	if (status == PROTO_E_NO_LEADER)
		plan_again(r);
	else if (status != 0)
		ctl_fail(r, status, "");
	else if (result->code != 0)
		ctl_fail_with(r, result->code, result->text, store_result_keys(result));
	else if (r->method->applied)
		run_read(r, r->method->applied);
	else
		ctl_succeed(r, &r->change.result);
}

static void begin_entry(const struct request *r, struct command_head head, struct buf *ret)
{
	struct command_principal principal;

	memcpy(head.actor, r->actor, sizeof head.actor);
	if (strcmp(r->who.name, r->actor) == 0) {
		command_begin(&head, ret);
		return;
	}
	head.bodies++;
	memcpy(principal.name, r->who.name, sizeof principal.name);
	command_begin(&head, ret);
	message_encode(&command_principal_type, &principal, ret);
}

static void propose(struct request *r, bool derived)
{
	struct api *api = r->ctl->api;
	struct command_head head = {.level = r->change.level, .wall = clock_cluster(), .bodies = r->change.n_bodies};
	struct buf entry = {0};
	int rc;

	/* What nodes report may be applied twice, and needs no session: one that is lost would silence them for good.
	 */
	if (r->method->kind == METHOD_DERIVED || !r->method->is_internal)
		CHECK(method_session(r->params, &head.session, &head.num));
	begin_entry(r, head, &entry);
	buf_append(&entry, r->change.bodies.data, r->change.bodies.len);
	rc = entry.len > ENTRY_BYTES_MAX ? PROTO_E_TOO_MANY
					 : (derived ? consensus_propose_derived : consensus_propose)(
						   api->consensus, entry.data, entry.len, request_applied, r);
	buf_free(&entry);
	if (rc == 0)
		ctl_move(r, REQUEST_PROPOSED);
	else if (rc == PROTO_E_TOO_MANY)
		ctl_fail(r, rc, "");
	else /* -EAGAIN, or no leader any more: in a moment */
		r->not_before = clock_boottime() + RESEND_EVERY;
}

int ctl_try(const struct request *r, const struct change *c, struct err *e)
{
	struct store_result result;

	store_try(r->ctl->api->store, c->n_bodies, &c->bodies, &result);
	return store_result_error(&result, e);
}

/* Leaves a change without bodies, whose result names the effects. */
static int plan_dry_run(struct request *r, struct err *e)
{
	struct buf effects = {0}, result = {0};
	struct api *api = r->ctl->api;
	int rc;

	r->change.effects = &effects;
	rc = r->method->change(api, r->params, &r->change, e);
	CHECK(rc != METHOD_GOES_ON); /* only apply does, which has its own dry run */
	if (rc == 0)
		rc = ctl_try(r, &r->change, e);
	if (rc == 0 && r->change.n_bodies > 0)
		dry_run_describe(api, method_real(r->method)->name, r->params, &effects);
	if (rc == 0)
		dry_run_pack(&effects, &r->change.result, &(struct pack){.out = &result});
	ctl_forget_change(r);
	r->change.result = result;
	buf_free(&effects);
	return rc;
}

/* True: the change was refused or lacks replicas, and is planned again shortly. */
static bool awaits_node(struct request *r)
{
	usec_t now = clock_boottime();

	if (!r->change.applying || !r->change.applying->places.awaits_node)
		return false;
	if (!place_awaits_node(r->ctl->api, &r->refuse_at) || now + 2 * RESEND_EVERY >= r->deadline)
		return false;
	ctl_forget_change(r);
	r->not_before = now + RESEND_EVERY;
	return true;
}

struct answer {
	uint64_t session, num;
	bool is_stored;
	struct store_result result;
};

/* Only the core's store has the sessions. */
static void find_answer_cb(void *core, void *arg)
{
	struct answer *a = arg;

	a->is_stored = store_session_answered(((struct api *)core)->store, a->session, a->num, &a->result);
}

/* P4: a retry is planned on the state that its own first attempt has left, so it gets the stored answer instead of a
 * refusal. The state keeps no result, and method->applied may reveal what only an accepted request may see. */
static void refuse_unless_answered(struct request *r, int rc, struct err *e)
{
	struct buf result = {0};
	struct pack p = {.out = &result};
	struct answer a = {0};
	/* To a project's member, the objects of other projects are not found. */
	bool is_forbidden = rc == PROTO_E_DENIED || (rc == PROTO_E_NOT_FOUND && r->who.role == NET_ROLE_MEMBER);

	if (!is_forbidden && !method_is_dry_run(r->method) && method_session(r->params, &a.session, &a.num))
		api_call_core(r->ctl->api, find_answer_cb, &a);
	if (!a.is_stored) {
		ctl_refuse(r, rc, e);
	} else if (a.result.code != 0) {
		ctl_fail_with(r, a.result.code, a.result.text, store_result_keys(&a.result));
	} else {
		pack_map(&p);
		pack_end(&p);
		ctl_succeed(r, &result);
		buf_free(&result);
	}
}

/* False: it goes on in the next turn. */
static bool change(struct request *r, bool derived)
{
	struct err e = {0};
	usec_t until;
	int rc = method_check_object(r->ctl->api, r->method, &r->who, r->params, &e);

	if (rc < 0) {
		refuse_unless_answered(r, rc, &e);
		return true;
	}
	if (!may_go_on(r, r->change.applying != NULL, &until))
		ctl_forget_change(r);
	if (r->interrupted > INTERRUPTED_MAX && !r->change.applying && clock_boottime() >= r->deadline) {
		ctl_reject(r, PROTO_E_TOO_MANY, CTL_TOO_BUSY);
		return true;
	}
	r->change.until = until == USEC_INFINITY ? clock_boottime() + LONG_TURN : until;
	r->ctl->api->caller = &r->who;
	rc = method_is_dry_run(r->method) ? plan_dry_run(r, &e)
					  : r->method->change(r->ctl->api, r->params, &r->change, &e);
	r->ctl->api->caller = NULL;
	if (rc == METHOD_GOES_ON) {
		r->goes_on = r->ctl->goes_on = true;
		return false;
	}
	if (awaits_node(r))
		return true;
	r->change.applying = applying_free(r->change.applying);
	if (rc < 0)
		refuse_unless_answered(r, rc, &e);
	else if (r->change.n_bodies == 0)
		ctl_succeed(r, &r->change.result);
	else
		propose(r, derived);
	return true;
}

static bool is_impatient(const struct ctl *ctl)
{
	return ctl->waits_since != 0 && clock_boottime() >= ctl->waits_since + PATIENCE;
}

void ctl_claim_log(struct ctl *ctl)
{
	bridge_claim_log(ctl->api->core->bridge, ctl->api->side, is_impatient(ctl));
}

/* T5 */
static bool yields_to_other_loop(const struct request *r)
{
	const struct api *api = r->ctl->api;

	if (api->side == BRIDGE_CORE && (r->method->is_urgent || node_failover_is_near(api->node)))
		return false;
	return bridge_must_yield(api->core->bridge, api->side);
}

void ctl_change(struct request *r)
{
	struct ctl *ctl = r->ctl;
	usec_t now = clock_boottime();

	if (ctl->api->is_founding(ctl->api->ctx) || ctl_leave_to_core(r))
		return;
	if (!is_derived(r)) {
		if (!is_impatient(ctl) && !yields_to_other_loop(r))
			(void)change(r, false);
		return;
	}
	if (is_impatient(ctl))
		ctl_claim_log(ctl);
	if (node_is_settled(ctl->api->node) && change(r, true)) {
		ctl->waits_since = 0;
	} else {
		ctl->waits = true;
		if (ctl->waits_since == 0)
			ctl->waits_since = now;
	}
}
