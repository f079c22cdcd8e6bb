/* SPDX-License-Identifier: Apache-2.0
 * Follows the applied state: a node has at most one outgoing and one incoming migration. */
#include "agent/migration/internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPORT_EVERY (200 * USEC_PER_MS)
#define QUERY_EVERY  (250 * USEC_PER_MS)

/* ---- attempts ---- */

void attempt_report(struct attempt *a, uint32_t phase)
{
	a->report.phase = phase;
	a->next_report = 0;
}

void attempt_fail(struct migrations *m, struct attempt *a, const char *fmt, ...)
{
	char why[2 * REASON_BYTES_MAX], text[3 * REASON_BYTES_MAX];
	va_list ap;

	if (a->report.phase == PEER_MIGRATION_FAILED)
		return;
	va_start(ap, fmt);
	(void)vsnprintf(why, sizeof why, fmt, ap);
	va_end(ap);
	log_warning("vm %s: migration %llu failed: %s", a->report.vm, (unsigned long long)a->report.id, why);
	(void)snprintf(text, sizeof text, "%s: %s", m->config.name, why);
	text_fit(a->report.reason, sizeof a->report.reason, text);
	attempt_report(a, PEER_MIGRATION_FAILED);
	stream_close(&a->stream);
}

void attempt_ask(struct migrations *m, struct attempt *a, enum hypervisor_step step, uint32_t pause_ms)
{
	bool has_fd = step == HYPERVISOR_SEND || step == HYPERVISOR_RECEIVE;
	struct hypervisor_migration request = {.step = step, .id = a->report.id, .fd = -1, .pause_ms = pause_ms};
	struct err e = {0};

	if (a->is_asking || (step == HYPERVISOR_QUERY && clock_boottime() < a->next_query))
		return;
	if (has_fd && !a->stream.is_open && stream_open(&a->stream, &e) < 0) {
		attempt_fail(m, a, "%s", e.text);
		return;
	}
	request.fd = has_fd ? a->stream.qemu_fd : -1;
	a->is_asking = guests_migrate(m->config.guests, a->report.vm, a->gen, &request);
	if (a->is_asking && has_fd)
		a->stream.qemu_fd = -1;
	if (a->is_asking)
		a->next_query = clock_boottime() + QUERY_EVERY;
}

void attempt_send(struct migrations *m, const struct attempt *a, const struct message_type *type)
{
	struct peer_migration_offer message = {.id = a->report.id, .token = a->token};
	struct buf frame = {0};
	int rc;

	memcpy(message.vm, a->report.vm, sizeof message.vm);
	if (type == &peer_migration_offer_type)
		message.description = (struct message_bin){(const uint8_t *)a->description, strlen(a->description)};
	message_encode(type, &message, &frame);
	rc = net_peer_send(m->config.net, a->peer, frame.data, frame.len);
	(void)rc; /* the source repeats its offer */
	buf_free(&frame);
}

static void attempt_begin(struct attempt *a, const struct store_vm *row, uint64_t gen, node_id_t peer)
{
	*a = (struct attempt){.report = {.id = row->migration.id}, .gen = gen, .peer = peer};
	memcpy(a->report.vm, row->spec.name, sizeof a->report.vm);
}

static void attempt_end(struct attempt *a)
{
	stream_close(&a->stream);
	free(a->description);
	*a = (struct attempt){0};
}

static void attempt_tell(struct migrations *m, struct attempt *a, usec_t now)
{
	if (a->report.phase == 0 || now < a->next_report)
		return;
	a->next_report = now + REPORT_EVERY;
	node_migration_report(m->config.node, &a->report);
}

/* ---- the applied state ---- */

static void follow_source(struct migrations *m, const struct store_vm *row)
{
	if (row && row->migration.id == m->out.attempt.report.id)
		return;
	attempt_end(&m->out.attempt);
	m->out = (struct outgoing){0};
	if (!row)
		return;
	attempt_begin(&m->out.attempt, row, row->gen, row->migration.target);
	source_begin(m, row);
}

/* To the protocol, this is a message that the network delayed. */
static void deliver_early_offer(struct migrations *m)
{
	struct early_offer early = m->early;

	m->early = (struct early_offer){0};
	if (early.frame.len > 0)
		(void)migrations_frame(m, early.from, early.frame.data, early.frame.len);
	buf_free(&early.frame);
}

static void follow_target(struct migrations *m, const struct store_vm *row)
{
	if (row && row->migration.id == m->in.attempt.report.id)
		return;
	attempt_end(&m->in.attempt);
	m->in = (struct incoming){0};
	if (!row)
		return;
	attempt_begin(&m->in.attempt, row, row->migration.id, row->migration.source);
	deliver_early_offer(m);
}

static void follow(struct migrations *m)
{
	const struct store_vm *out = NULL, *in = NULL;
	size_t n;
	const struct store_vm *rows = node_vms(m->config.node, &n);

	for (const struct store_vm *row = rows; row < rows + n; row++) {
		uint32_t state = row->migration.state;

		if (state == MIGRATION_COPYING && row->migration.source == m->config.self)
			out = row;
		if ((state == MIGRATION_COPYING || state == MIGRATION_SWITCHED) &&
		    row->migration.target == m->config.self)
			in = row;
	}
	follow_source(m, out);
	follow_target(m, in);
}

void migrations_step(struct migrations *m)
{
	struct attempt *out = &m->out.attempt, *in = &m->in.attempt;
	usec_t now = clock_boottime();

	if (m->changes != node_changes(m->config.node) && node_knows(m->config.node)) {
		m->changes = node_changes(m->config.node);
		follow(m);
	}
	if (out->report.id && out->report.phase != PEER_MIGRATION_FAILED)
		source_step(m, node_find_vm(m->config.node, out->report.vm), now);
	if (in->report.id)
		target_step(m, node_find_vm(m->config.node, in->report.vm), now);
	attempt_tell(m, out, now);
	attempt_tell(m, in, now);
	drain_step(m, now);
}

/* ---- events ---- */

/* True if @ev answers a request of @a that still matters. An event of QEMU only makes the next query due. */
static bool is_answer(struct attempt *a, const struct hypervisor_event *ev)
{
	if (strcmp(ev->vm, a->report.vm) != 0)
		return false;
	if (ev->kind == HYPERVISOR_MIGRATION_CHANGED)
		a->next_query = 0;
	if (ev->kind != HYPERVISOR_MIGRATION || ev->migration != a->report.id)
		return false;
	a->is_asking = false;
	return a->report.phase != PEER_MIGRATION_FAILED;
}

/* Reports leave here, before the turn: a leader would otherwise act on its own only in the turn after. */
static void event_cb(void *ctx, const struct hypervisor_event *ev)
{
	struct migrations *m = ctx;

	if (is_answer(&m->out.attempt, ev)) {
		source_answered(m, ev);
		attempt_tell(m, &m->out.attempt, clock_boottime());
	} else if (is_answer(&m->in.attempt, ev)) {
		target_answered(m, ev);
		attempt_tell(m, &m->in.attempt, clock_boottime());
	} else if (ev->kind == HYPERVISOR_PAUSED && strcmp(ev->vm, m->out.attempt.report.vm) == 0) {
		source_stopped(m);
	}
}

bool migrations_frame(struct migrations *m, node_id_t from, const uint8_t *p, size_t n)
{
	struct peer_migration_offer message;
	const struct attempt *a;
	uint32_t id;

	if (message_id(p, n, &id) < 0 || (id != PEER_MIGRATION_OFFER && id != PEER_MIGRATION_ACCEPT))
		return false;
	a = id == PEER_MIGRATION_OFFER ? &m->in.attempt : &m->out.attempt;
	if (message_decode(id == PEER_MIGRATION_OFFER ? &peer_migration_offer_type : &peer_migration_accept_type, p, n,
			   &message, NULL) < 0)
		return true;
	if (id == PEER_MIGRATION_OFFER && message.id != a->report.id) {
		m->early.from = from;
		m->early.frame.len = 0;
		buf_append(&m->early.frame, p, n);
	}
	if (from != a->peer || message.id != a->report.id)
		return true;
	if (id == PEER_MIGRATION_OFFER)
		target_offered(m, &message);
	else if (message.token == a->token)
		m->out.is_accepted = true;
	return true;
}

void migrations_accept(struct migrations *m, int fd, const uint8_t *first, size_t n)
{
	stream_relay(m, &m->in.attempt, fd, first, n);
}

const char *migrations_description(const struct migrations *m, uint64_t id)
{
	return m->in.attempt.report.id == id ? m->in.attempt.description : NULL;
}

/* ---- life ---- */

struct migrations *migrations_open(const struct migrations_config *config)
{
	struct migrations *m = xcalloc(1, sizeof *m);

	m->config = *config;
	guests_on_migration(config->guests, event_cb, m);
	return m;
}

void migrations_close(struct migrations *m)
{
	attempt_end(&m->out.attempt);
	attempt_end(&m->in.attempt);
}

struct migrations *migrations_free(struct migrations *m)
{
	if (!m)
		return NULL;
	buf_free(&m->early.frame);
	free(m->drain.vms);
	free(m);
	return NULL;
}
