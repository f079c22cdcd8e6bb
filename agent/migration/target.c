/* SPDX-License-Identifier: Apache-2.0
 * The target of a migration: create the incoming QEMU, give it one stream, and report when it is ready (L25). The
 * node's ordinary rules let it run once the log has made this node the owner. The source keeps all deadlines. */
#include "agent/migration/internal.h"

#include <string.h>

void target_offered(struct migrations *m, const struct peer_migration_offer *offer)
{
	struct attempt *a = &m->in.attempt;

	if (!a->description) {
		a->token = offer->token;
		a->description = xcalloc(1, offer->description.n + 1);
		if (offer->description.n > 0)
			memcpy(a->description, offer->description.p, offer->description.n);
	} else if (offer->token != a->token) {
		attempt_fail(m, a, "kedged on the source was restarted");
	} else if (a->is_streaming) {
		attempt_send(m, a, &peer_migration_accept_type);
	}
}

static void copying_step(struct migrations *m, const struct store_vm *row)
{
	struct attempt *a = &m->in.attempt;
	char reason[REASON_BYTES_MAX];
	enum node_incoming state;

	if (!a->description && !node_has_started(m->config.node, a->report.vm, a->gen))
		return;
	if (!a->description) {
		attempt_fail(m, a, "kedged was restarted");
		return;
	}
	state = node_incoming(m->config.node, row, reason);
	if (state == NODE_INCOMING_GONE)
		attempt_fail(m, a, "%s", reason);
	else if (state == NODE_INCOMING_READY && a->report.phase != PEER_MIGRATION_READY)
		attempt_ask(m, a, a->is_streaming ? HYPERVISOR_QUERY : HYPERVISOR_RECEIVE, 0);
}

/* The switch may have been logged although this node had reported a failure. */
void target_step(struct migrations *m, const struct store_vm *row, usec_t now)
{
	struct attempt *a = &m->in.attempt;

	if (!row || row->migration.id != a->report.id || a->report.phase == PEER_MIGRATION_RESUMED)
		return;
	if (row->migration.state == MIGRATION_COPYING && a->report.phase != PEER_MIGRATION_FAILED) {
		copying_step(m, row);
	} else if (row->migration.state == MIGRATION_SWITCHED &&
		   guests_has_resumed(m->config.guests, a->report.vm, a->gen)) {
		a->report.pause = m->in.ready_at ? now - m->in.ready_at : 0;
		attempt_report(a, PEER_MIGRATION_RESUMED);
	}
}

void target_answered(struct migrations *m, const struct hypervisor_event *ev)
{
	struct attempt *a = &m->in.attempt;

	if (ev->code < 0) { /* either may have caused the other */
		attempt_fail(m, a, "%s%s%s", a->stream.error, a->stream.error[0] ? "; " : "", ev->text);
	} else if (ev->step == HYPERVISOR_RECEIVE) {
		a->is_streaming = true;
		attempt_send(m, a, &peer_migration_accept_type);
	} else if (ev->progress.is_complete) {
		m->in.ready_at = clock_boottime();
		attempt_report(a, PEER_MIGRATION_READY);
	}
}
