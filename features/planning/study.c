/* SPDX-License-Identifier: Apache-2.0
 * Runs studies on the worker thread of the history. */
#include "features/planning/internal.h"

#include <math.h>
#include <stdlib.h>

static void begin(struct task *t)
{
	struct study *s = CONTAINER_OF(t, struct study, task);

	view_take(s->m, &s->view);
	subjects_take(s->m, &s->specs);
	pools_take(s);
	s->policy = *node_policy(s->m->config.node);
	s->now_sec = s->view.wall / USEC_PER_SEC;
	if (s->begin)
		s->begin(s);
}

static void run(struct task *t)
{
	struct study *s = CONTAINER_OF(t, struct study, task);
	struct planning *p = s->m->planning;

	view_decode(&s->view);
	pools_complete(s);
	subjects_update(p, &s->specs, &s->view);
	if (!p->ledger.dir && s->m->config.records_history)
		ledger_open(&p->ledger, s->m->history.dir, s->now_sec);
	if (s->error.code == 0)
		s->run(s);
}

static void done(struct task *t)
{
	struct study *s = CONTAINER_OF(t, struct study, task);

	if (s->m->is_closed)
		(void)err_set(&s->error, PROTO_E_UNREACHABLE, "the node is stopping");
	if (s->done)
		s->done(s);
	if (s->request)
		s->m->config.answer(s->request, s->error.code, s->error.text, &s->result);
	view_free(&s->view);
	buf_free(&s->specs);
	buf_free(&s->pools);
	buf_free(&s->targets);
	buf_free(&s->result);
	free(s);
}

void study_start(struct metrics *m, struct study *s)
{
	s->m = m;
	s->out.out = &s->result;
	s->task = (struct task){.begin = begin, .run = run, .done = done};
	if (!lane_is_congested(&m->disk)) {
		lane_add(m, &m->disk, &s->task);
		return;
	}
	(void)err_set(&s->error, PROTO_E_TOO_MANY, "the metrics history is busy or its disk hangs: try again");
	done(&s->task);
}

bool study_load(const struct study *s, const struct kind *k, const char *name, void *ret)
{
	struct store_resource row;
	struct buf packed = {0};
	struct unpack u = {0};
	bool has_spec = store_resource_part(s->m->config.store, k->name, name, RESOURCE_SPEC, &packed) &&
			unpack_open(&u, packed.data, packed.len) == 0;

	note_read(k, has_spec ? u.root : NULL, ret);
	text_fit(kind_spec_name(k, ret), NAME_BYTES_MAX, name);
	unpack_free(&u);
	buf_free(&packed);
	return store_resource(s->m->config.store, k->name, name, &row);
}

double study_round(double value, int digits)
{
	double scale = pow(10, digits);

	return round(value * scale) / scale;
}
