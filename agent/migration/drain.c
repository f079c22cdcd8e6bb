/* SPDX-License-Identifier: Apache-2.0
 * A draining node asks for a live migration of each guest. It decides by itself when to shut one down instead, so that
 * a host can power off without a quorum. */
#include "agent/migration/internal.h"
#include "proto/result.h"

#include <stdlib.h>
#include <string.h>

#define COPIES_MAX      3
#define FAILURES_MAX    12                  /* including those of migrations that were still queued */
#define SLOW_COPY       (60 * USEC_PER_SEC) /* one that failed after so long is not repeated */
#define ASK_EVERY       (500 * USEC_PER_MS)
#define LEADER_FIRST    (500 * USEC_PER_MS) /* the time that the leadership gets to move */
#define PATIENCE_LEASES 3                   /* with refusals, or without a lease */

struct drained {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	uint64_t seen; /* the last migration whose end was counted */
	unsigned copies, failures;
	usec_t copying_since; /* 0: it is not being copied */
	usec_t patient_until, next_ask;
	bool is_asking, has_left, has_migrated, gave_up;
	bool is_postponed;             /* until those that may meet the deadline have left */
	char reason[REASON_BYTES_MAX]; /* of the last refusal or failure */
};

struct asking {
	struct migrations *all;
	struct drained vm;
};

static struct drained *find(const struct drain *d, const char *vm, uint64_t gen)
{
	for (size_t i = 0; i < d->n_vms; i++)
		if (d->vms[i].gen == gen && strcmp(d->vms[i].vm, vm) == 0)
			return &d->vms[i];
	return NULL;
}

static usec_t patience(const struct migrations *m)
{
	return PATIENCE_LEASES * node_lease_length(m->config.node);
}

static void give_up(struct drained *v, const char *reason)
{
	if (reason)
		text_fit(v->reason, sizeof v->reason, reason);
	v->gave_up = true;
	log_warning("vm %s cannot be migrated live: %s", v->vm, v->reason);
}

bool migrations_drain_waits(struct migrations *m, const struct store_vm *vm)
{
	struct drain *d = &m->drain;
	struct drained *v = find(d, vm->spec.name, vm->gen);
	struct store_node nodes[2];

	if (v)
		return !v->gave_up;
	d->vms = xrealloc(d->vms, (d->n_vms + 1) * sizeof *d->vms);
	v = &d->vms[d->n_vms++];
	*v = (struct drained){.gen = vm->gen,
			      .seen = migration_is_active(&vm->migration) ? 0 : vm->migration.id,
			      .patient_until = clock_boottime() + patience(m),
			      .reason = "the cluster has no quorum"};
	memcpy(v->vm, vm->spec.name, sizeof v->vm);
	if (store_hosts(m->config.store, nodes, ARRAY_LEN(nodes)) < 2)
		give_up(v, "the cluster has no other node");
	return !v->gave_up;
}

bool drain_gave_up(const struct migrations *m, const struct store_vm *vm)
{
	const struct drained *v = find(&m->drain, vm->spec.name, vm->gen);

	return v && v->gave_up;
}

/* Is a guest other than @v still to be tried? */
static bool has_others(const struct migrations *m, const struct drained *v)
{
	for (const struct drained *other = m->drain.vms; other < m->drain.vms + m->drain.n_vms; other++) {
		const struct store_vm *row = node_find_vm(m->config.node, other->vm);

		if (other != v && !other->gave_up && !other->is_postponed && row && row->gen == other->gen &&
		    row->spec.run && row->end_gen < row->gen)
			return true;
	}
	return false;
}

bool drain_postpones(struct migrations *m, const struct store_vm *vm)
{
	struct drained *v = find(&m->drain, vm->spec.name, vm->gen);

	if (!v || v->is_postponed || !m->drain.limit || !pace_misses(&m->out.pace, m->drain.until))
		return false;
	v->is_postponed = has_others(m, v);
	if (v->is_postponed)
		v->copying_since = clock_boottime(); /* this was no SLOW_COPY */
	return v->is_postponed;
}

void migrations_drain_limit(struct migrations *m, usec_t limit)
{
	if (limit != m->drain.limit) /* whoever waits for the drain repeats its request */
		m->drain.until = clock_boottime() + limit;
	m->drain.limit = limit;
}

static void asked_cb(void *ctx, const struct reply *reply)
{
	struct asking *asking = ctx;
	struct migrations *m = asking->all;
	struct drained *v = find(&m->drain, asking->vm.vm, asking->vm.gen);
	const struct err *e = &reply->error;

	if (v) {
		v->is_asking = false;
		v->next_ask = clock_boottime() + ASK_EVERY;
		if (e->code == 0)
			v->patient_until = clock_boottime() + patience(m);
		else if (!v->gave_up && e->code == PROTO_E_INVALID)
			give_up(v, e->text);
		else if (!v->gave_up && e->code == PROTO_E_CONFLICT)
			text_fit(v->reason, sizeof v->reason, e->text);
	}
	free(asking);
}

void migration_ask_evacuation(struct caller caller, const char *vm, uint64_t gen, reply_fn done, void *ctx)
{
	call_change(caller, "vm.evacuate", ARGS(ARG_STR("name", vm), ARG_U64("gen", gen)), done, ctx);
}

static void ask(struct migrations *m, struct drained *v)
{
	struct asking *asking = xcalloc(1, sizeof *asking);

	*asking = (struct asking){m, *v};
	v->is_asking = true;
	migration_ask_evacuation(m->config.caller, v->vm, v->gen, asked_cb, asking);
}

static void count_failure(struct drained *v, const struct store_migration *last, usec_t now)
{
	if (last->state == MIGRATION_COPYING && !v->copying_since)
		v->copying_since = now;
	if (last->state != MIGRATION_FAILED || last->id == v->seen)
		return;
	v->seen = last->id;
	v->failures++;
	if (v->copying_since)
		v->copies += now > v->copying_since + SLOW_COPY ? COPIES_MAX : 1;
	v->copying_since = 0;
	text_fit(v->reason, sizeof v->reason, last->reason);
}

static bool is_hopeless(const struct drained *v, usec_t now)
{
	return v->copies >= COPIES_MAX || v->failures >= FAILURES_MAX || now >= v->patient_until;
}

static bool may_ask(const struct migrations *m, const struct drained *v, usec_t now)
{
	return !v->is_asking && now >= v->next_ask &&
	       (!node_leads(m->config.node) || now >= m->drain.since + LEADER_FIRST);
}

static bool awaits_turn(const struct migrations *m, const struct drained *v)
{
	return v->is_postponed && has_others(m, v);
}

static void vm_step(struct migrations *m, struct drained *v, usec_t now)
{
	const struct store_vm *row = node_find_vm(m->config.node, v->vm);
	bool waits;

	if (!row || row->gen != v->gen) {
		v->has_left = true;
		v->has_migrated = row && row->migration.id == row->gen;
		return;
	}
	if (v->gave_up || !row->spec.run || row->end_gen >= row->gen)
		return;
	count_failure(v, &row->migration, now);
	waits = migration_is_active(&row->migration) || awaits_turn(m, v);
	if (waits && node_lease_valid(m->config.node))
		v->patient_until = now + patience(m);
	if (m->drain.limit && now >= m->drain.until)
		give_up(v, "the deadline of the drain has passed");
	else if (is_hopeless(v, now))
		give_up(v, NULL);
	else if (!waits && may_ask(m, v, now))
		ask(m, v);
}

void drain_step(struct migrations *m, usec_t now)
{
	struct drain *d = &m->drain;

	if (!node_is_draining(m->config.node)) {
		free(d->vms);
		*d = (struct drain){0};
		return;
	}
	if (d->since == 0)
		d->since = now;
	for (size_t i = 0; i < d->n_vms; i++)
		if (!d->vms[i].has_left)
			vm_step(m, &d->vms[i], now);
}

static void put_migrated(const void *row, struct result_out *out)
{
	const struct drain *d = &((const struct migrations *)row)->drain;

	for (size_t i = 0; i < d->n_vms; i++)
		if (d->vms[i].has_migrated)
			result_put_text(out, d->vms[i].vm);
}

static void put_restarted(const void *row, struct result_out *out)
{
	const struct drain *d = &((const struct migrations *)row)->drain;

	for (size_t i = 0; i < d->n_vms; i++)
		if (d->vms[i].gave_up && !d->vms[i].has_migrated)
			result_put_row(out, &d->vms[i]);
}

#define S struct drained
static const struct result_key restarted_keys[] = {
	{"vm", RESULT_STRING, FROM(vm)},
	{"reason", RESULT_STRING, FROM(reason), .help = "why it did not migrate"},
	{0},
};
#undef S
static const struct result restarted_result = {"RestartedVm", restarted_keys};

#define S struct migrations
static const struct result_key migrations_drain_keys[] = {
	{"migrated", RESULT_STRING | AS_LIST, .put = put_migrated},
	{"restarted", RESULT_OBJECT | AS_LIST, .put = put_restarted, .of = &restarted_result},
	{"migrating", RESULT_STRING, FROM(out.attempt.report.vm), KNOWN(out.attempt.report.id)},
	{0},
};
#undef S
const struct result migrations_drain_result = {"DrainMigrations", migrations_drain_keys};
