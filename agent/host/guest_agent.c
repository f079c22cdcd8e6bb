/* SPDX-License-Identifier: Apache-2.0
 * Questions to the agent inside a guest: who waits for which answer. */
#include "agent/host/guests_internal.h"

#include "proto/proto.h"
#include "proto/result.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define COMMAND_BYTES_MAX (64u << 10)
#define ANSWER_BYTES      (FRAME_BYTES_MAX - 4096) /* that fit into one answer */
#define OVERDUE_AFTER     (10 * USEC_PER_SEC)
#define DEFERRED_MAX      (8 * USEC_PER_SEC) /* with the agent's own time, it stays within a client's timeout */
#define QUIESCED_MAX      (60 * USEC_PER_SEC)

/* One that waits. */
struct question {
	struct question *next;
	struct request *request; /* NULL: it is kedged's own */
	guests_agent_cb cb;
	void *ctx;
	uint64_t ticket;
	char vm[NAME_BYTES_MAX];
	usec_t asked;
	char *deferred;    /* a client's command that waits for a thaw, because a frozen agent would refuse it */
	struct buf result; /* of an order; otherwise empty */
	char remedy[REASON_BYTES_MAX];
};

bool guest_is_quiesced(const struct guest *guest)
{
	return guest && guest->is_pinned && clock_boottime() < guest->pinned_at + QUIESCED_MAX;
}

static bool is_quiesced(struct guests *g, const char *vm)
{
	return guest_is_quiesced(guest_find(g, vm, guests_generation(g, vm)));
}

static void ask(struct guests *g, struct question question, const char *vm, const char *command)
{
	struct question *q = xcalloc(1, sizeof *q);

	*q = question;
	q->next = g->questions;
	q->ticket = ++g->tickets;
	q->asked = clock_boottime();
	text_fit(q->vm, sizeof q->vm, vm);
	g->questions = q;
	if (q->request && is_quiesced(g, vm))
		q->deferred = xstrdup(command);
	else
		g->ops->agent(g->hypervisor, vm, command, q->ticket);
}

void guests_agent_step(struct guests *g, usec_t now)
{
	for (struct question *q = g->questions; q; q = q->next) {
		if (!q->deferred || (now < q->asked + DEFERRED_MAX && is_quiesced(g, q->vm)))
			continue;
		g->ops->agent(g->hypervisor, q->vm, q->deferred, q->ticket);
		free(q->deferred);
		q->deferred = NULL;
	}
}

/* Behind a hung agent, the commands of clients that have given up would pile up without limit. */
static bool is_overdue(const struct guests *g, const char *vm)
{
	for (const struct question *q = g->questions; q; q = q->next)
		if (strcmp(q->vm, vm) == 0 && clock_boottime() >= q->asked + OVERDUE_AFTER)
			return true;
	return false;
}

static void refuse(const struct guests *g, struct request *r, int code, const char *vm, const char *what)
{
	char text[ANSWER_BYTES_MAX];

	(void)snprintf(text, sizeof text, "vm %s: %.300s", vm, what);
	g->answer(r, code, text, NULL);
}

/* Returns false, and has answered @r, unless the agent of @vm can be asked. */
static bool admit(struct guests *g, struct request *r, const struct store_vm *vm)
{
	if (!g->ops || !guests_is_running(g, vm->spec.name, vm->gen))
		refuse(g, r, PROTO_E_CONFLICT, vm->spec.name, "the VM is not running yet, or is frozen");
	else if (is_overdue(g, vm->spec.name))
		refuse(g, r, PROTO_E_UNREACHABLE, vm->spec.name,
		       "an earlier guest agent request has no response after 10 s; check the console, or try again");
	else
		return true;
	return false;
}

void guests_ask_agent(struct guests *g, struct request *r, const struct store_vm *vm,
		      const struct msgpack_object *params)
{
	char *text = xcalloc(1, COMMAND_BYTES_MAX);

	if (!unpack_str(unpack_key(params, "command"), text, COMMAND_BYTES_MAX))
		refuse(g, r, PROTO_E_INVALID, vm->spec.name, "the request needs a command of at most 64 KiB");
	else if (admit(g, r, vm))
		ask(g, (struct question){.request = r}, vm->spec.name, text);
	free(text);
}

void guests_order_agent(struct guests *g, struct request *r, const struct store_vm *vm,
			const struct guests_order *order)
{
	struct question q = {.request = r};

	CHECK(order->result->len > 0);
	if (!admit(g, r, vm))
		return;
	buf_append(&q.result, order->result->data, order->result->len);
	text_fit(q.remedy, sizeof q.remedy, order->remedy);
	ask(g, q, vm->spec.name, order->command);
}

bool guests_call_agent(struct guests *g, const char *vm, uint64_t gen, const char *command, guests_agent_cb cb,
		       void *ctx)
{
	if (!g->ops || !guests_is_running(g, vm, gen))
		return false;
	if (cb)
		ask(g, (struct question){.cb = cb, .ctx = ctx}, vm, command);
	else
		g->ops->agent(g->hypervisor, vm, command, HYPERVISOR_LAST_TICKET);
	return true;
}

void guests_cancel_calls(struct guests *g, const void *ctx)
{
	for (struct question *q = g->questions; q; q = q->next)
		if (q->ctx == ctx)
			q->cb = NULL;
}

uint64_t guests_generation(const struct guests *g, const char *vm)
{
	for (const struct guest *guest = g->list; guest; guest = guest->next)
		if (!guest->gone && !guest->next_look && guest->gen != GEN_PREPARED && strcmp(guest->vm, vm) == 0)
			return guest->gen;
	return 0;
}

bool guests_pin(struct guests *g, const char *vm, uint64_t gen, bool is_pinned)
{
	struct guest *guest = guest_find(g, vm, gen);

	if (guest && !guest->is_pinned)
		guest->pinned_at = clock_boottime();
	if (guest)
		guest->is_pinned = is_pinned;
	return guest && !guest->outgoing;
}

bool guests_is_pinned(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	return guest && guest->is_pinned;
}

bool guests_is_container(struct guests *g, const char *vm, uint64_t gen)
{
	const struct guest *guest = guest_find(g, vm, gen);

	return guest && guest->container.is_one;
}

static struct question take(struct guests *g, uint64_t ticket)
{
	for (struct question **at = &g->questions, *q; (q = *at); at = &q->next) {
		struct question found = *q;

		if (q->ticket != ticket)
			continue;
		*at = q->next;
		free(q);
		return found;
	}
	return (struct question){0};
}

#define S struct hypervisor_event
static const struct result_key guests_agent_keys[] = {
	{"answer", RESULT_STRING, FROM(answer), .help = "the JSON response of the QEMU guest agent"},
	{0},
};
#undef S
const struct result guests_agent_result = {"GuestAgentAnswer", guests_agent_keys};

static void finish_order(const struct guests *g, const struct question *q, const struct hypervisor_event *ev)
{
	char text[sizeof ev->text + sizeof q->remedy];

	(void)snprintf(text, sizeof text, "%s%s", ev->text, ev->code == -ENOTCONN ? q->remedy : "");
	if (ev->answer)
		g->answer(q->request, 0, NULL, &q->result);
	else
		refuse(g, q->request, ev->code == -EOPNOTSUPP ? PROTO_E_INVALID : PROTO_E_UNREACHABLE, ev->vm, text);
}

void guests_agent_answered(struct guests *g, const struct hypervisor_event *ev)
{
	struct question q = take(g, ev->gen);
	struct request *r = q.request;
	struct buf result = {0};

	if (q.cb) {
		q.cb(q.ctx, ev->answer, ev->code, ev->text);
	} else if (q.result.len > 0) {
		finish_order(g, &q, ev);
	} else if (r && ev->answer && strlen(ev->answer) <= ANSWER_BYTES) {
		result_encode(&guests_agent_result, ev, &result);
		g->answer(r, 0, NULL, &result);
	} else if (r && ev->answer) {
		refuse(g, r, PROTO_E_TOO_MANY, ev->vm, "the guest agent's response exceeds 1 MiB");
	} else if (r) {
		refuse(g, r, PROTO_E_UNREACHABLE, ev->vm, ev->text);
	}
	buf_free(&result);
	buf_free(&q.result);
	free(ev->answer);
}

void guests_agent_close(struct guests *g)
{
	while (g->questions) {
		struct question *q = g->questions;

		g->questions = q->next;
		if (q->request)
			g->answer(q->request, PROTO_E_UNREACHABLE, "kedged is stopping on this node", NULL);
		free(q->deferred);
		buf_free(&q->result);
		free(q);
	}
}
