/* SPDX-License-Identifier: Apache-2.0
 * Keeps the records of rehearsals. A node holds its own in memory only, so every start of kedged makes all of them due.
 * It sends the complete list with each report to the leader, which decodes a list only if its bytes have changed. Every
 * list is sorted by kind and name. The number of a requested round travels as a record without a kind, in both
 * directions, and precedes the others. */
#include "agent/node/evidence_internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define AGE_STEP_S  10
#define RECORDS_MAX (4 * VMS_MAX) /* of one node */

#define F(kind, field) MESSAGE_FIELD(struct rehearsal, kind, field)
static const struct message_field fields[] = {F(STR, kind),  F(STR, name),  F(U64, inputs), F(U32, result),
					      F(U32, age_s), F(STR, cause), F(BOOL, is_due)};
static const struct message_type rehearsal_type = {PEER_REHEARSAL, "peer_rehearsal", sizeof(struct rehearsal),
						   ARRAY_LEN(fields), fields};

static int compare(const struct rehearsal *r, const char *kind, const char *name)
{
	int order = strcmp(r->kind, kind);

	return order ? order : strcmp(r->name, name);
}

/* Returns the index of the first record that does not precede this object. */
static size_t position(const struct rehearsal_list *list, const char *kind, const char *name)
{
	size_t low = 0, high = list->n;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (compare(&list->v[middle], kind, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void pack_list(struct rehearsal_list *list)
{
	list->packed.len = 0;
	if (list->round)
		message_encode(&rehearsal_type, &(struct rehearsal){.inputs = list->round}, &list->packed);
	for (size_t i = 0; i < list->n; i++) {
		CHECK(i == 0 || compare(&list->v[i - 1], list->v[i].kind, list->v[i].name) < 0);
		message_encode(&rehearsal_type, &list->v[i], &list->packed);
	}
}

struct node_evidence *node_evidence_new(void)
{
	return xcalloc(1, sizeof(struct node_evidence));
}

void node_evidence_free(struct node_evidence *e)
{
	for (size_t i = 0; i <= NODES_MAX; i++) {
		free(e->of[i].v);
		buf_free(&e->of[i].packed);
	}
	free(e->inputs);
	free(e);
}

void node_record_rehearsal(struct node *n, const struct rehearsal *r)
{
	struct rehearsal_list *own = &n->evidence->of[n->config.self];
	size_t at = position(own, r->kind, r->name);
	bool exists = at < own->n && compare(&own->v[at], r->kind, r->name) == 0;

	CHECK(!n->mirror.reads && r->kind[0] && r->result <= REHEARSAL_FAILED);
	if (!exists && (r->result == REHEARSAL_PENDING || own->n == RECORDS_MAX))
		return;
	if (r->result == REHEARSAL_PENDING) {
		memmove(own->v + at, own->v + at + 1, (--own->n - at) * sizeof *r);
	} else {
		if (!exists) {
			own->v = xrealloc(own->v, (own->n + 1) * sizeof *r);
			memmove(own->v + at + 1, own->v + at, (own->n++ - at) * sizeof *r);
		}
		own->v[at] = *r;
		own->v[at].age_s = 0;
	}
	pack_list(own);
	n->next_info = 0;
}

void node_forget_rehearsals(struct node *n, bool (*matches)(const struct node *n, const struct rehearsal *r))
{
	struct rehearsal_list *own = &n->evidence->of[n->config.self];
	size_t kept = 0;

	for (size_t i = 0; i < own->n; i++)
		if (!matches(n, &own->v[i]))
			own->v[kept++] = own->v[i];
	if (kept == own->n)
		return;
	own->n = kept;
	pack_list(own);
	n->next_info = 0;
}

struct message_bin node_evidence_report(struct node *n)
{
	struct rehearsal_list *own = &n->evidence->of[n->config.self];
	usec_t now = n->env.now(n->env.ctx);

	if (now >= n->evidence->next_aging) {
		for (size_t i = 0; i < own->n && n->evidence->next_aging; i++)
			own->v[i].age_s += AGE_STEP_S;
		n->evidence->next_aging = now + AGE_STEP_S * USEC_PER_SEC;
		pack_list(own);
	}
	return (struct message_bin){own->packed.data, own->packed.len};
}

/* A record that is malformed or out of order ends the list. */
void node_evidence_receive(struct node *n, node_id_t from, struct message_bin packed)
{
	struct rehearsal_list *list = &n->evidence->of[from];
	struct rehearsal r;
	size_t used, capacity = 0;

	CHECK(from <= NODES_MAX);
	if (packed.n == list->packed.len && (packed.n == 0 || memcmp(packed.p, list->packed.data, packed.n) == 0))
		return;
	list->packed.len = list->n = list->round = 0;
	buf_append(&list->packed, packed.p, packed.n);
	for (size_t at = 0; at < packed.n && list->n < RECORDS_MAX; at += used) {
		if (message_decode(&rehearsal_type, packed.p + at, packed.n - at, &r, &used) < 0 ||
		    (list->n > 0 && compare(&list->v[list->n - 1], r.kind, r.name) >= 0))
			break;
		if (!r.kind[0]) {
			list->round = r.inputs;
			continue;
		}
		if (list->n == capacity) {
			capacity = 2 * capacity + 8;
			list->v = xrealloc(list->v, capacity * sizeof r);
		}
		if (r.result > REHEARSAL_FAILED) /* of a later release */
			r.result = REHEARSAL_PENDING;
		list->v[list->n++] = r;
	}
}

/* ---- rounds ---- */

/* Drop the passes, and mark the failures as due. */
static void outdate(struct rehearsal_list *list)
{
	size_t kept = 0;

	for (size_t i = 0; i < list->n; i++)
		if (list->v[i].result == REHEARSAL_FAILED) {
			list->v[kept] = list->v[i];
			list->v[kept++].is_due = true;
		}
	list->n = kept;
	pack_list(list);
}

static void begin_round(struct node *n, uint64_t round)
{
	struct rehearsal_list *own = &n->evidence->of[n->config.self];

	if (round <= own->round)
		return;
	own->round = round;
	node_software_changed(n);
}

void node_round_receive(struct node *n, const uint8_t *p, size_t len)
{
	struct rehearsal request;

	if (message_decode(&rehearsal_type, p, len, &request, NULL) == 0 && !n->config.is_witness)
		begin_round(n, request.inputs);
}

/* Outdate the records of a host that has not begun the requested round, and send it the request. */
static void insist(struct node *n, node_id_t node)
{
	struct rehearsal_list *list = &n->evidence->of[node];
	struct store_node row;

	if (list->round >= n->evidence->round || !store_node(n->config.store, node, &row) ||
	    store_node_is_witness(&row))
		return;
	if (node != n->config.self)
		outdate(list);
	node_send(n, node, &rehearsal_type, &(struct rehearsal){.inputs = n->evidence->round});
}

void node_evidence_heard(struct node *n, node_id_t from, struct message_bin packed)
{
	if (from == n->config.self)
		return;
	node_evidence_receive(n, from, packed);
	insist(n, from);
}

/* The time makes the number exceed those of earlier leaders, also on a node that is down now. */
uint64_t node_request_rehearsals(struct node *n, uint64_t round)
{
	struct node_evidence *e = n->evidence;
	uint64_t next = n->env.wall(n->env.ctx);

	for (size_t i = 0; i <= NODES_MAX; i++)
		next = e->of[i].round >= next ? e->of[i].round + 1 : next;
	round = round && round < next ? round : next;
	if (round <= e->round)
		return round;
	e->round = round;
	for (size_t i = 0; i < n->n_nodes; i++)
		insist(n, n->nodes[i].node);
	return round;
}

uint64_t node_rehearsal_round(const struct node *n)
{
	return n->evidence->round;
}

void node_software_changed(struct node *n)
{
	n->evidence->software_changes++;
	outdate(&n->evidence->of[n->config.self]);
	n->next_info = 0;
	node_rehearsals_restart(n);
}

/* ---- queries ---- */

const struct rehearsal *node_find_rehearsal(const struct node *n, node_id_t node, const char *kind, const char *name)
{
	const struct rehearsal_list *list = &n->evidence->of[node];
	size_t at = position(list, kind, name);

	CHECK(node <= NODES_MAX);
	return at < list->n && compare(&list->v[at], kind, name) == 0 ? &list->v[at] : NULL;
}

struct rehearsal node_rehearsal(const struct node *n, node_id_t node, const char *kind, const char *name,
				uint64_t inputs)
{
	const struct rehearsal *r = node_find_rehearsal(n, node, kind, name);

	return r && (r->result == REHEARSAL_FAILED || r->inputs == inputs) ? *r : (struct rehearsal){0};
}

const struct rehearsal *node_rehearsals(const struct node *n, node_id_t node, size_t *ret_n)
{
	CHECK(node <= NODES_MAX);
	*ret_n = n->evidence->of[node].n;
	return n->evidence->of[node].v;
}

uint64_t node_software_changes(const struct node *n)
{
	return n->evidence->software_changes;
}

void promise_limit(struct promise *p, enum promise_answer answer, const char *kind, const char *name, node_id_t standby,
		   const char *cause_format, ...)
{
	char cause[2 * PROMISE_CAUSE_BYTES];
	va_list ap;

	if (answer <= p->answer)
		return;
	*p = (struct promise){.answer = answer, .standby = standby};
	text_fit(p->kind, sizeof p->kind, kind ? kind : "");
	text_fit(p->name, sizeof p->name, name ? name : "");
	va_start(ap, cause_format);
	(void)vsnprintf(cause, sizeof cause, cause_format, ap);
	va_end(ap);
	text_fit(p->cause, sizeof p->cause, cause);
}
