/* SPDX-License-Identifier: Apache-2.0
 * What the engine of this node says, as requests to the leader. */
#include "agent/host/volumes_internal.h"

#include "store/volumes/absent.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define REFUSALS_MAX  6                   /* twice as late after each, up to a minute */
#define REPAIRS_EVERY (10 * USEC_PER_SEC) /* each report of repairs is an event */
#define IN_FLIGHT_MAX 32

struct asked {
	struct volumes *v;
	char id[VOLUME_NAME_ID];
	uint64_t seq; /* of the engine's proposal; 0: none */
	bool report, erased, seal;
};

static int outcome_of(int code)
{
	if (code == PROTO_E_CONFLICT)
		return -EAGAIN;
	if (code == PROTO_E_INVALID || code == PROTO_E_NOT_FOUND)
		return -EINVAL;
	return code == 0 ? 0 : -ETIMEDOUT;
}

static void answered(void *ctx, const struct reply *reply)
{
	struct asked *a = ctx;
	struct local *l = volumes_local(a->v, a->id);

	a->v->n_in_flight--;
	if (a->seq && a->v->link)
		engine_link_proposed(a->v->link, a->seq, outcome_of(reply->error.code));
	if (l && a->report) {
		int rc = outcome_of(reply->error.code);

		l->refusals = rc != -EAGAIN && rc != -EINVAL ? 0
			      : l->refusals < REFUSALS_MAX   ? l->refusals + 1
							     : REFUSALS_MAX;
	}
	if (l && a->seal)
		l->sealing = false;
	if (l && a->erased) {
		l->erasing = false;
		l->is_told = false; /* where it was not taken, the engine says it once more */
		a->v->again_at = clock_boottime() + AGAIN_AFTER;
	}
	free(a);
}

static struct asked *submit(struct volumes *v, const char *method, const char *id, uint64_t seq, const struct arg *args)
{
	struct asked *a = xcalloc(1, sizeof *a);

	*a = (struct asked){.v = v, .seq = seq};
	memcpy(a->id, id, sizeof a->id);
	v->n_in_flight++;
	call_change(v->config.caller, method, ARGS(ARG_STR("id", id), ARG_ALL(args)), answered, a);
	return a;
}

/* A thousand new volumes must not fill the leader's queue or its loop. One that a guest needs here never waits. */
static bool defer(struct volumes *v, const struct local *l, bool *ret_deferred)
{
	*ret_deferred = v->n_in_flight >= IN_FLIGHT_MAX && l->serve == ENGINE_SERVE_NOBODY;
	v->has_deferred |= *ret_deferred;
	return *ret_deferred;
}

static void report(struct volumes *v, struct local *l)
{
	const struct engine_opened *m = &l->opened;
	const struct arg *found =
		ARGS(ARG_U64("active_epoch", m->found.active_epoch), ARG_U64("promised_epoch", m->found.promised_epoch),
		     ARG_U64("closed_incarnation", m->found.closed_incarnation),
		     ARG_U64("closed_seal", m->found.closed_seal));

	if (defer(v, l, &l->deferred.report) || l->is_apart)
		return;
	l->reported_at = clock_boottime();
	submit(v, "volume.report", m->id, 0,
	       ARGS(ARG_U64("node", v->config.self), ARG_STR("replica", m->replica),
		    ARG_U64("incarnation", m->incarnation), ARG_U64("room", m->size),
		    ARG_STR("pool", pool_shown(m->pool)), ARG_ALL(found),
		    ARG_IF(m->is_forgotten, ARG_BOOL("forgotten", true))))
		->report = true;
}

/* REPORT: again only when something changed, or it was not taken for a while. */
void volumes_opened_cb(void *ctx, const struct engine_opened *m)
{
	struct volumes *v = ctx;
	struct local *l = volumes_local(v, m->id);
	usec_t now = clock_boottime();

	if (!l || l->is_apart)
		return;
	if (l->opened.incarnation == m->incarnation && strcmp(l->opened.replica, m->replica) == 0 &&
	    l->opened.size == m->size && strcmp(l->opened.pool, m->pool) == 0 &&
	    now - l->reported_at < AGAIN_AFTER << l->refusals)
		return;
	l->opened = *m;
	report(v, l);
}

/* V36: the store checks an orderly shutdown against the previous seal, so that REPORT must commit first. */
static bool awaits_report(const struct local *l)
{
	return !l->is_apart && l->opened.found.closed_seal && l->opened.incarnation == l->status.incarnation &&
	       l->opened.incarnation != l->reported;
}

/* SEAL (V35). A status comes each second, so a request that fails is repeated. */
void volumes_submit_seal(struct volumes *v, struct local *l)
{
	const struct engine_status *s = &l->status;

	l->deferred.seal = false;
	if (s->incarnation == 0 && s->seal == 0) /* the files may come yet */
		return;
	if (l->sealing || awaits_report(l) || !store_seal_changes(&l->seal, s->seal, s->seal_state) ||
	    defer(v, l, &l->deferred.seal))
		return;
	l->sealing = true;
	submit(v, "volume.seal", l->id, 0,
	       ARGS(ARG_U64("node", v->config.self), ARG_U64("was", l->seal.name), ARG_U64("seal", s->seal),
		    ARG_U64("state", s->seal_state), ARG_U64("copy_epoch", s->copy_epoch),
		    ARG_U64("copy_wall", s->copy_wall)))
		->seal = true;
}

/* V42. Repeated until the state has them. */
void volumes_submit_findings(struct volumes *v, struct local *l)
{
	struct command_volume_findings c = {.epoch = l->status.epoch, .findings = l->status.findings};
	struct store_findings merged = l->findings;
	struct buf command = {0};
	usec_t now = clock_boottime();
	bool is_urgent;

	if (!l->status.leads || !store_findings_merge(&merged, &c.findings))
		return;
	is_urgent = memcmp(&merged.damage, &l->findings.damage, sizeof merged.damage) != 0;
	if (!is_urgent && now - l->findings_at < REPAIRS_EVERY)
		return;
	l->findings_at = now;
	memcpy(c.id, l->id, sizeof c.id);
	message_encode(&command_volume_findings_type, &c, &command);
	submit(v, "volume.findings", l->id, 0, ARGS(ARG_BIN("command", command.data, command.len)));
	buf_free(&command);
}

void volumes_propose_cb(void *ctx, const struct engine_propose *m)
{
	struct volumes *v = ctx;

	submit(v, "volume.change", m->id, m->seq,
	       ARGS(ARG_U64("from", v->config.self), ARG_U64("kind", m->kind), ARG_U64("epoch", m->epoch),
		    ARG_U64("node", m->node), ARG_U64("incarnation", m->incarnation)));
}

/* The leader gets them with the status of the volumes. */
void volumes_pools_cb(void *ctx, const struct engine_pools *m)
{
	struct volumes *v = ctx;

	buf_consume(&v->pools, v->pools.len);
	buf_append(&v->pools, m->pools.p, m->pools.n);
	v->owes_pools = true;
}

static void report_erased(struct volumes *v, struct local *l)
{
	if (defer(v, l, &l->deferred.erased))
		return;
	submit(v, "volume.erased", l->id, 0, ARGS(ARG_U64("node", v->config.self)))->erased = true;
}

void volumes_dropped_cb(void *ctx, const struct engine_drop *m)
{
	struct local *l = volumes_local(ctx, m->id);

	if (!l || l->erasing)
		return;
	l->erasing = true;
	report_erased(ctx, l);
}

/* After the rows of this turn. The engine asks again every 2 s. */
static void answer_pools(struct volumes *v)
{
	bool is_due = v->owes_pools || !v->knows_owner;

	if (is_due && !v->behind && engine_link_is_connected(v->link) && node_knows(v->config.node)) {
		const struct replica_label own = store_replica_label(v->config.store, NULL, v->config.self);

		v->knows_owner = engine_link_confirm_rows(v->link, replica_label_owner(&own));
	}
	v->owes_pools = false;
}

void volumes_submit_deferred(struct volumes *v)
{
	answer_pools(v);
	if (!v->has_deferred || v->n_in_flight > IN_FLIGHT_MAX / 2)
		return;
	v->has_deferred = false;
	for (size_t i = 0; i < v->n_locals; i++) {
		struct local *l = v->locals[i];

		if (l->deferred.report)
			report(v, l);
		if (l->deferred.seal)
			volumes_submit_seal(v, l);
		if (l->deferred.erased)
			report_erased(v, l);
	}
}
