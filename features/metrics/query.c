/* SPDX-License-Identifier: Apache-2.0
 * Answers metrics.history from the local files, and fills their gaps from other nodes: this node has no record of the
 * time before it joined or while it was down. */
#include "features/metrics/internal.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PEERS_ASKED 2
#define PEER_WAIT   (2 * USEC_PER_SEC)

struct query {
	struct task task;
	struct query *next;
	struct request *request; /* NULL: it is for the node @from */
	node_id_t from;
	uint64_t id, key;
	const struct series *series;
	query_then then; /* instead of the usual response */
	struct history_range range;
	uint64_t minute_sec; /* of @minute, which is not in the files yet */
	struct history_point minute;
	struct history_point *points;
	uint64_t awaited; /* nodes, a bit each */
	usec_t deadline;
};

static uint64_t bit_of(node_id_t node)
{
	return 1ull << (node - 1);
}

static void query_free(struct query *q)
{
	free(q->points);
	free(q);
}

static void answer(struct metrics *m, struct query *q)
{
	struct buf result = {0};
	struct pack p = {.out = &result};

	if (q->then && !m->is_closed) {
		q->then(m, q->request, &q->range, q->points);
		query_free(q);
		return;
	}
	pack_map(&p);
	pack_kv_u64(&p, "start", q->range.start_sec);
	pack_kv_u64(&p, "step_sec", q->range.step_sec);
	pack_key(&p, "series");
	pack_array(&p);
	for (size_t i = 0; q->series && q->series[i].name; i++) {
		pack_map(&p);
		pack_kv_str(&p, "name", q->series[i].name);
		pack_kv_str(&p, "unit", q->series[i].unit);
		pack_key(&p, "values");
		pack_array(&p);
		for (size_t k = 0; k < q->range.points; k++)
			series_pack_value(&p, q->points[k].values[i]);
		pack_end(&p);
		pack_end(&p);
	}
	pack_end(&p);
	pack_end(&p);
	m->config.answer(q->request, m->is_closed ? PROTO_E_UNREACHABLE : 0, "", &result);
	buf_free(&result);
	query_free(q);
}

static void query_run(struct task *t)
{
	struct query *q = CONTAINER_OF(t, struct query, task);
	struct history_mean *means = xcalloc(q->range.points, sizeof *means);
	uint64_t current = (q->minute_sec - q->range.start_sec) / q->range.step_sec;

	history_read(&t->m->history, q->key, &q->range, means);
	if (q->minute_sec >= q->range.start_sec && current < q->range.points)
		history_mean_add(&means[current], &q->minute, 1);
	q->points = xcalloc(q->range.points, sizeof *q->points);
	for (size_t i = 0; i < q->range.points; i++)
		q->points[i] = history_mean_point(&means[i]);
	free(means);
}

/* The last point is still being measured. */
static bool has_gaps(const struct query *q)
{
	for (size_t i = 0; i + 1 < q->range.points; i++)
		if (isnan(q->points[i].values[0]))
			return true;
	return false;
}

/* The nodes that joined first have the longest history. */
static void ask_peers(struct metrics *m, struct query *q)
{
	const struct peer_history_query msg = {q->id, q->key, q->range.start_sec, q->range.step_sec, q->range.points};

	for (node_id_t node = 1; node <= NODES_MAX && __builtin_popcountll(q->awaited) < PEERS_ASKED; node++) {
		if (!metrics_reaches(m, node))
			continue;
		metrics_send(m, node, &peer_history_query_type, &msg);
		q->awaited |= bit_of(node);
	}
}

static void query_done(struct task *t)
{
	struct query *q = CONTAINER_OF(t, struct query, task);
	struct metrics *m = t->m;

	if (!q->request) {
		const struct peer_history_values msg = {q->id,
							{(uint8_t *)q->points, q->range.points * sizeof *q->points}};

		metrics_send(m, q->from, &peer_history_values_type, &msg);
		query_free(q);
		return;
	}
	if (has_gaps(q) && m->n_queries < LANE_TASKS_MAX)
		ask_peers(m, q);
	if (!q->awaited) {
		answer(m, q);
		return;
	}
	q->deadline = clock_boottime() + PEER_WAIT;
	q->next = m->queries;
	m->queries = q;
	m->n_queries++;
}

static void query_start(struct metrics *m, const struct query *wanted)
{
	const struct history_row *row = history_table_find(&m->sampler.minute, wanted->key);
	struct query *q = xcalloc(1, sizeof *q);

	*q = *wanted;
	q->task = (struct task){.run = query_run, .done = query_done};
	q->minute_sec = m->sampler.minute_sec;
	q->minute = history_mean_point(row ? &row->mean : &(struct history_mean){0});
	lane_add(m, &m->disk, &q->task);
}

static bool has_node(const struct metrics *m, const char *name)
{
	struct store_node node;

	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (store_node(m->config.store, id, &node) && strcmp(node.name, name) == 0)
			return true;
	return false;
}

/* A VM or a volume that is recreated under the same name has a new history. */
static bool find_key(const struct metrics *m, const char *kind, const char *name, uint64_t *ret)
{
	const struct store_vm *vm = node_find_vm(m->config.node, name);
	struct store_volume volume;

	if (strcmp(kind, "vm") == 0 && vm && !vm->is_export)
		*ret = history_key(kind, vm->spec.uuid);
	else if (strcmp(kind, "volume") == 0 && store_volume(m->config.store, name, &volume))
		*ret = history_key(kind, volume.id);
	else if (strcmp(kind, "node") == 0 && has_node(m, name))
		*ret = history_key(kind, name);
	else
		return false;
	return true;
}

static int check_request(const struct metrics *m, const char *kind, const char *name, uint64_t range_sec,
			 struct query *q, struct err *e)
{
	q->series = series_of_kind(kind);
	if (!q->series)
		return err_set(e, PROTO_E_INVALID, "'%s' has no history: specify vm, node or volume", kind);
	if (range_sec < HISTORY_FINE_SEC || range_sec > METRICS_RANGE_SEC_MAX)
		return err_set(e, PROTO_E_INVALID, "the range must be from 1 minute to %u days",
			       METRICS_RANGE_SEC_MAX / 86400);
	if (!find_key(m, kind, name, &q->key))
		return err_set(e, PROTO_E_NOT_FOUND, "%s '%s' not found (kedge %s ls)", kind, name, kind);
	return 0;
}

static void start_request(struct metrics *m, struct query *q, uint64_t range_sec)
{
	q->range = history_range_until(clock_cluster() / USEC_PER_SEC, range_sec);
	if (lane_is_congested(&m->disk))
		m->config.answer(q->request, PROTO_E_TOO_MANY,
				 "this node's metrics history is busy or its disk hangs: use another node", NULL);
	else
		query_start(m, q);
}

void queries_read(struct metrics *m, struct request *r, uint64_t key, uint64_t range_sec, query_then then)
{
	start_request(m, &(struct query){.request = r, .id = random_u64(), .key = key, .then = then}, range_sec);
}

void metrics_history(struct metrics *m, struct request *r, const char *kind, const char *name, uint64_t range_sec)
{
	struct query q = {.request = r, .id = random_u64()};
	struct err e = {0};

	if (check_request(m, kind, name, range_sec, &q, &e) < 0)
		m->config.answer(r, e.code, e.text, NULL);
	else
		start_request(m, &q, range_sec);
}

/* An empty response spares the other node its wait. */
void queries_receive_query(struct metrics *m, node_id_t from, const uint8_t *p, size_t n)
{
	struct peer_history_query msg;
	struct query q = {.from = from};

	if (message_decode(&peer_history_query_type, p, n, &msg, NULL) < 0)
		return;
	q.id = msg.id;
	q.key = msg.key;
	q.range = (struct history_range){msg.start_sec, msg.step_sec, msg.points};
	if (history_range_is_valid(&q.range) && !lane_is_congested(&m->disk))
		query_start(m, &q);
	else
		metrics_send(m, from, &peer_history_values_type, &(struct peer_history_values){.id = msg.id});
}

static void fill_gaps(struct query *q, const struct message_bin *values)
{
	if (values->n != q->range.points * sizeof *q->points)
		return;
	for (size_t i = 0; i < q->range.points; i++) {
		struct history_point theirs;

		memcpy(&theirs, values->p + i * sizeof theirs, sizeof theirs);
		for (size_t k = 0; k < HISTORY_VALUES; k++)
			if (isnan(q->points[i].values[k]))
				q->points[i].values[k] = theirs.values[k];
	}
}

void queries_receive_values(struct metrics *m, node_id_t from, const uint8_t *p, size_t n)
{
	struct peer_history_values msg;

	if (message_decode(&peer_history_values_type, p, n, &msg, NULL) < 0)
		return;
	for (struct query *q = m->queries; q; q = q->next)
		if (q->id == msg.id && (q->awaited & bit_of(from))) {
			q->awaited &= ~bit_of(from);
			fill_gaps(q, &msg.values);
		}
}

/* One answer per turn, except when closing. */
void queries_step(struct metrics *m, usec_t now)
{
	for (struct query **at = &m->queries, *q; (q = *at);) {
		if (q->awaited && now < q->deadline) {
			at = &q->next;
			continue;
		}
		*at = q->next;
		m->n_queries--;
		answer(m, q);
		if (!m->is_closed)
			return;
	}
}
