/* SPDX-License-Identifier: Apache-2.0
 * The requests for current values: metrics and metrics.top. */
#include "features/metrics/internal.h"

#include <stdlib.h>

struct export {
	struct task task;
	struct request *request;
	const struct metrics_filter *filter;
	unsigned lists; /* of metrics.top; 0: the text of all metrics */
	struct view view;
	struct buf result;
};

static void put_text(const void *view, struct result_out *out)
{
	struct buf text = {0};

	view_write_text(view, &text);
	buf_append(&text, "", 1);
	result_put_text(out, (const char *)text.data);
	buf_free(&text);
}

static const struct result_key metrics_text_keys[] = {
	{"text", RESULT_STRING, .put = put_text, .help = "in the Prometheus text format"},
	{0},
};
const struct result metrics_text_result = {"MetricsText", metrics_text_keys};

static void export_begin(struct task *t)
{
	struct export *x = CONTAINER_OF(t, struct export, task);

	view_take(t->m, &x->view);
	if (!x->lists)
		view_take_alerts(t->m, &x->view);
	if (x->filter)
		view_narrow(&x->view, x->filter, x->request);
}

static void export_run(struct task *t)
{
	struct export *x = CONTAINER_OF(t, struct export, task);

	view_decode(&x->view);
	if (x->lists)
		view_pack_top(&x->view, x->lists, &(struct pack){.out = &x->result});
	else
		result_encode(&metrics_text_result, &x->view, &x->result);
	view_free(&x->view);
}

static void export_done(struct task *t)
{
	struct export *x = CONTAINER_OF(t, struct export, task);

	t->m->config.answer(x->request, x->result.len ? 0 : PROTO_E_UNREACHABLE, "", &x->result);
	buf_free(&x->result);
	free(x);
}

static void start(struct metrics *m, struct request *r, const struct metrics_filter *filter, unsigned lists)
{
	struct export *x;

	if (lane_is_congested(&m->views)) {
		m->config.answer(r, PROTO_E_TOO_MANY, "too many concurrent requests for metrics: try again", NULL);
		return;
	}
	x = xcalloc(1, sizeof *x);
	*x = (struct export){.task = {.begin = export_begin, .run = export_run, .done = export_done},
			     .request = r,
			     .filter = filter,
			     .lists = lists};
	lane_add(m, &m->views, &x->task);
}

void metrics_export(struct metrics *m, struct request *r, const struct metrics_filter *filter)
{
	start(m, r, filter, 0);
}

void metrics_top(struct metrics *m, struct request *r, const struct metrics_filter *filter, unsigned lists)
{
	start(m, r, filter, lists);
}
