/* SPDX-License-Identifier: Apache-2.0
 * The periodic work of planning, and the exchange of the usage ledger with other nodes. */
#include "features/planning/internal.h"

#include <math.h>
#include <stdlib.h>

#define SAVE_EVERY   (300 * USEC_PER_SEC)
#define REPAIR_EVERY (60 * USEC_PER_SEC)

static bool has_ledger(const struct metrics *m, node_id_t node)
{
	return metrics_reaches(m, node) && m->peers[node].report.len > 0;
}

static void save(struct metrics *m, bool syncs)
{
	struct err e = {0};

	if (m->planning->ledger.is_dirty && metrics_prepare_write(m, &e) == 0 &&
	    ledger_save(&m->planning->ledger, syncs, &e) < 0)
		log_warning("cannot save today's usage, ignoring: %s", e.text);
}

/* ---- every sample interval ---- */

struct tick {
	struct study study;
	node_id_t peer; /* to ask for missing usage; 0: none */
	struct buf request, owners;
	struct history_table rows;
	node_set_t overheating;
	struct filling filling;
};

static void tick_begin(struct study *s)
{
	struct tick *t = (struct tick *)s;

	for (node_id_t i = 0; i < NODES_MAX && !t->peer; i++)
		if (has_ledger(s->m, (s->m->planning->next_peer + i) % NODES_MAX + 1))
			t->peer = (s->m->planning->next_peer + i) % NODES_MAX + 1;
}

static void tick_ledger(struct tick *t)
{
	struct study *s = &t->study;
	struct planning *p = s->m->planning;
	bool was_shut_down = p->ledger.open.is_shut_down;
	usec_t now = clock_boottime();

	if (s->now_sec - p->ledger.open.until_sec > LEDGER_GAP_SEC)
		p->next_repair = 0;
	usage_account(s);
	if (now >= p->next_save || was_shut_down != s->view.is_shut_down) {
		save(s->m, true);
		p->next_save = now + SAVE_EVERY;
	}
	if (t->peer && now >= p->next_repair) {
		ledger_request(&p->ledger, &t->request);
		p->next_repair = now + REPAIR_EVERY;
	}
}

static void tick_run(struct study *s)
{
	struct planning *p = s->m->planning;
	struct tick *t = (struct tick *)s;

	load_observe(s, &t->rows);
	buf_append(&t->owners, p->owners.data, p->owners.len);
	t->overheating = p->hot;
	t->filling = p->filling;
	if (p->ledger.dir && s->view.has_quorum)
		tick_ledger(t);
}

static void tick_done(struct study *s)
{
	struct planning *p = s->m->planning;
	struct tick *t = (struct tick *)s;

	p->is_ticking = false;
	if (s->error.code == 0) {
		p->overheating = t->overheating;
		p->published_filling = t->filling;
		p->published.len = p->published_pools.len = p->published_targets.len = 0;
		buf_append(&p->published_pools, s->pools.data, s->pools.len);
		buf_append(&p->published_targets, s->targets.data, s->targets.len);
		buf_append(&p->published, t->owners.data, t->owners.len);
		buf_append(&s->m->sampler.extra_rows, t->rows.rows, t->rows.n * sizeof *t->rows.rows);
	}
	if (t->request.len > 0) {
		metrics_send_frame(s->m, t->peer, &t->request);
		p->next_peer = t->peer;
	}
	buf_free(&t->request);
	buf_free(&t->owners);
	free(t->rows.rows);
}

void planning_step(struct metrics *m, usec_t now)
{
	struct planning *p = m->planning;
	struct tick *t;

	if (now < p->next_tick || p->is_ticking || m->is_closed)
		return;
	p->next_tick = now + SAMPLE_EVERY;
	p->is_ticking = true;
	t = xcalloc(1, sizeof *t);
	t->study = (struct study){.begin = tick_begin, .run = tick_run, .done = tick_done};
	study_start(m, &t->study);
	budgets_step(m, now);
	balancer_step(m, now);
}

/* ---- other work on the ledger ---- */

struct exchange {
	struct task task;
	node_id_t from;
	uint64_t now_sec;
	struct buf frame, response;
};

static void exchange_run(struct task *t)
{
	struct exchange *x = CONTAINER_OF(t, struct exchange, task);

	if (t->m->planning->ledger.dir && metrics_prepare_write(t->m, &(struct err){0}) == 0)
		ledger_receive(&t->m->planning->ledger, &x->frame, x->now_sec, &x->response);
}

static void exchange_done(struct task *t)
{
	struct exchange *x = CONTAINER_OF(t, struct exchange, task);

	if (x->response.len > 0)
		metrics_send_frame(t->m, x->from, &x->response);
	buf_free(&x->frame);
	buf_free(&x->response);
	free(x);
}

void planning_receive(struct metrics *m, node_id_t from, const uint8_t *p, size_t n)
{
	struct exchange *x;

	if (lane_is_congested(&m->disk))
		return;
	x = xcalloc(1, sizeof *x);
	*x = (struct exchange){.task = {.run = exchange_run, .done = exchange_done},
			       .from = from,
			       .now_sec = clock_cluster() / USEC_PER_SEC};
	buf_append(&x->frame, p, n);
	lane_add(m, &m->disk, &x->task);
}

/* Not synced, because kedged's exit waits for this. */
static void close_run(struct task *t)
{
	save(t->m, false);
}

static void close_done(struct task *t)
{
	free(t);
}

void planning_close(struct metrics *m)
{
	struct task *t = xcalloc(1, sizeof *t);

	*t = (struct task){.run = close_run, .done = close_done};
	lane_add(m, &m->disk, t);
}

struct planning *planning_new(void)
{
	struct planning *p = xcalloc(1, sizeof *p);

	p->next_save = clock_boottime() + SAVE_EVERY;
	return p;
}

void planning_free(struct planning *p)
{
	subjects_free(p);
	buf_free(&p->budgets);
	buf_free(&p->published);
	buf_free(&p->published_pools);
	buf_free(&p->published_targets);
	buf_free(&p->pools);
	buf_free(&p->targets);
	buf_free(&p->owners);
	free(p->ledger.open.table.rows);
	free(p);
}

/* ---- results ---- */

bool planning_is_overheating(const struct metrics *m, node_id_t node)
{
	return m && m->planning->overheating & node_set_of(node);
}

double planning_predicted_cpus(const struct metrics *m, const char *owner_kind, const char *owner_name)
{
	const struct prediction *all = m ? (struct prediction *)m->planning->published.data : NULL;
	uint64_t key = history_key(owner_kind, owner_name);

	for (size_t i = 0; all && i < m->planning->published.len / sizeof *all; i++)
		if (all[i].key == key)
			return all[i].cpus;
	return NAN;
}
