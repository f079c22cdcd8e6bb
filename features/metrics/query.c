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

#define PARTS_MAX (2 * (1 + HISTORY_WAIT_RECORDS))

/* One pass over the files. */
struct part {
	uint64_t key;
	const struct series *series;
	bool is_peak;
	uint64_t object;      /* its key, for the averages of a record of waits */
	node_id_t first_node; /* instead of @series: the values are the waits for replicas, from this node on */
};

/* Its parts are read one after the other: the averages of each record, and then their peaks. */
struct query {
	struct task task;
	struct query *next;
	struct request *request; /* NULL: it is for the node @from */
	node_id_t from;
	uint64_t id;
	char uuid[UUID_BYTES]; /* if it is about a VM */
	struct part parts[PARTS_MAX];
	size_t n_parts, n_records, part;
	query_then then; /* instead of the usual response */
	struct history_range range;
	uint64_t minute_sec; /* of @minute, which is not in the files yet */
	struct history_point minute;
	struct history_point *points; /* of all parts */
	bool asks_peers;
	uint64_t awaited; /* nodes, a bit each */
	usec_t deadline;
};

static void start_part(struct metrics *m, struct query *q);

static struct history_point *points_of(const struct query *q, size_t part)
{
	return q->points + part * q->range.points;
}

static uint64_t bit_of(node_id_t node)
{
	return 1ull << (node - 1);
}

static void query_free(struct query *q)
{
	free(q->points);
	free(q);
}

struct series_row {
	const struct series *series;
	const char *node;
	const struct history_point *values, *peaks; /* the latter may be NULL */
	size_t n, index;                            /* of the points, and of the series in each */
};

static void put_values(const void *row, struct result_out *out)
{
	const struct series_row *r = row;

	for (size_t k = 0; k < r->n; k++)
		result_put_double(out, r->values[k].values[r->index]);
}

static void put_peaks(const void *row, struct result_out *out)
{
	const struct series_row *r = row;

	put_values(&(struct series_row){.values = r->peaks, .n = r->n, .index = r->index}, out);
}

#define S struct series_row
static const struct result_key series_keys[] = {
	{"name", RESULT_STRING, VIA(series, name)},
	{"unit", RESULT_STRING, VIA(series, unit), .values = "ratio|bytes|bytes_per_second|seconds|count"},
	{"node", RESULT_STRING | OR_ABSENT, FROM(node),
	 .help = "of a `replica_wait`: the one that the volume waited for"},
	{"values", SERIES_VALUES, .put = put_values, .help = "the average of each step; at most 1440"},
	{"peaks", SERIES_VALUES, .put = put_peaks, WHEN(peaks),
	 .help = "beyond 24 hours: the highest minute of each step"},
	{0},
};
#undef S
static const struct result series_result = {"HistorySeries", series_keys};

#define S struct history_range
static const struct result_key metrics_history_keys[] = {
	{"start", RESULT_INTEGER, FROM(start_sec), .help = "in Unix time"},
	{"step_sec", RESULT_INTEGER, FROM(step_sec)},
	{"series", RESULT_OBJECT | AS_STREAM, .of = &series_result},
	{0},
};
#undef S
const struct result metrics_history_result = {"MetricsHistory", metrics_history_keys};

/* @node may be NULL. */
static void pack_series(const struct query *q, size_t part, size_t i, const struct series *series, const char *node,
			struct pack *p)
{
	const struct history_point *peaks = q->n_parts > q->n_records ? points_of(q, q->n_records + part) : nullptr;

	result_pack(p, &series_result,
		    &(struct series_row){series, node, points_of(q, part), peaks, q->range.points, i});
}

static bool has_values(const struct query *q, size_t part, size_t i)
{
	for (size_t k = 0; k < q->range.points; k++)
		if (!isnan(points_of(q, part)[k].values[i]))
			return true;
	return false;
}

static void pack_record(const struct metrics *m, const struct query *q, size_t part, struct pack *p)
{
	static const struct series replica_wait = {"replica_wait", "ratio"};
	const struct series *series = q->parts[part].series;
	node_id_t first = q->parts[part].first_node;
	struct store_node node;

	for (size_t i = 0; series && series[i].name; i++)
		pack_series(q, part, i, &series[i], NULL, p);
	for (node_id_t i = 0; first && !m->is_closed && i < HISTORY_VALUES && first + i <= NODES_MAX; i++)
		if (has_values(q, part, i) && store_node(m->config.store, first + i, &node))
			pack_series(q, part, i, &replica_wait, node.name, p);
}

static void answer(struct metrics *m, struct query *q)
{
	struct buf result = {0};
	struct pack p = {.out = &result};
	unsigned position = 0;

	if (q->then && !m->is_closed) {
		q->then(m, q->request, &q->range, q->points);
		query_free(q);
		return;
	}
	for (size_t part = 0; q->uuid[0] && !m->is_closed && part < q->n_parts; part += q->n_records)
		recorded_fill_up(m, q->uuid, &q->range, points_of(q, part));
	(void)result_pack_until(&p, &metrics_history_result, &q->range, &position);
	for (size_t part = 0; part < q->n_records; part++)
		pack_record(m, q, part, &p);
	(void)result_pack_until(&p, &metrics_history_result, &q->range, &position);
	m->config.answer(q->request, m->is_closed ? PROTO_E_UNREACHABLE : 0, "", &result);
	buf_free(&result);
	query_free(q);
}

/* Peers that have not responded in time are not asked for the remaining parts. */
static void end_part(struct metrics *m, struct query *q)
{
	if (m->is_closed || ++q->part == q->n_parts) {
		answer(m, q);
		return;
	}
	q->asks_peers &= !q->awaited;
	q->awaited = 0;
	q->id++;
	start_part(m, q);
}

static void spread_waits(const struct history *h, uint64_t object, const struct history_range *range,
			 struct history_mean *waits)
{
	struct history_mean *means = xcalloc(range->points, sizeof *means);

	history_read(h, object, range, means);
	for (size_t i = 0; i < range->points; i++)
		history_spread_waits(&waits[i], &means[i]);
	free(means);
}

static void query_run(struct task *t)
{
	struct query *q = CONTAINER_OF(t, struct query, task);
	const struct part *part = &q->parts[q->part];
	struct history_mean *means = xcalloc(q->range.points, sizeof *means);
	uint64_t current = (q->minute_sec - q->range.start_sec) / q->range.step_sec;
	bool has_minute = q->minute_sec >= q->range.start_sec && current < q->range.points;

	(part->is_peak ? history_read_peaks : history_read)(&t->m->history, part->key, &q->range, means);
	if (has_minute && part->is_peak)
		history_peak_add(&means[current], &q->minute);
	else if (has_minute)
		history_mean_add(&means[current], &q->minute, 1);
	if (part->object && q->range.step_sec > HISTORY_FINE_SEC)
		spread_waits(&t->m->history, part->object, &q->range, means);
	for (size_t i = 0; i < q->range.points; i++)
		points_of(q, q->part)[i] = history_mean_point(&means[i]);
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
	const struct peer_history_query msg = {
		q->id,           q->parts[q->part].key,     q->range.start_sec,      q->range.step_sec,
		q->range.points, q->parts[q->part].is_peak, q->parts[q->part].object};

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
	if (q->part == 0)
		q->asks_peers = has_gaps(q);
	if (q->asks_peers && m->n_queries < LANE_TASKS_MAX)
		ask_peers(m, q);
	if (!q->awaited) {
		end_part(m, q);
		return;
	}
	q->deadline = clock_boottime() + PEER_WAIT;
	q->next = m->queries;
	m->queries = q;
	m->n_queries++;
}

static void start_part(struct metrics *m, struct query *q)
{
	const struct history_row *row = history_table_find(&m->sampler.minute, q->parts[q->part].key);

	q->task = (struct task){.run = query_run, .done = query_done};
	q->minute_sec = m->sampler.minute_sec;
	q->minute = history_mean_point(row ? &row->mean : &(struct history_mean){0});
	lane_add(m, &m->disk, &q->task);
}

static void query_start(struct metrics *m, const struct query *wanted)
{
	struct query *q = xcalloc(1, sizeof *q);

	*q = *wanted;
	q->n_parts = q->n_records;
	for (size_t i = 0; q->parts[0].series && q->range.step_sec > HISTORY_FINE_SEC && i < q->n_records; i++)
		q->parts[q->n_parts++] = (struct part){.key = q->parts[i].key, .is_peak = true};
	q->points = xcalloc(q->n_parts * q->range.points, sizeof *q->points);
	start_part(m, q);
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

static void add_vm_parts(const struct store_vm *vm, struct query *q)
{
	uint64_t key = q->parts[0].key;

	text_fit(q->uuid, sizeof q->uuid, vm->spec.uuid);
	q->parts[q->n_records++] = (struct part){.key = history_related_key(key, SERIES_GUEST), .series = guest_series};
	q->parts[q->n_records++] =
		(struct part){.key = history_waits_key(key, 0), .series = vm_wait_series, .object = key};
}

/* Any node may have had a replica. */
static void add_volume_parts(const struct metrics *m, struct query *q)
{
	uint64_t key = q->parts[0].key;
	struct store_node node;

	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		node_id_t record = (id - 1) / HISTORY_VALUES, first = record * HISTORY_VALUES + 1;

		if (q->parts[q->n_records - 1].first_node != first && store_node(m->config.store, id, &node))
			q->parts[q->n_records++] = (struct part){
				.key = history_waits_key(key, record), .object = key, .first_node = first};
	}
}

static int check_request(const struct metrics *m, const char *kind, const char *name, uint64_t range_sec,
			 struct query *q, struct err *e)
{
	q->parts[0].series = series_of_kind(kind);
	if (!q->parts[0].series)
		return err_set(e, PROTO_E_INVALID, "'%s' has no history: specify vm, node or volume", kind);
	if (range_sec < HISTORY_FINE_SEC || range_sec > METRICS_RANGE_SEC_MAX)
		return err_set(e, PROTO_E_INVALID, "the range must be from 1 minute to %u days",
			       METRICS_RANGE_SEC_MAX / 86400);
	if (!find_key(m, kind, name, &q->parts[0].key))
		return err_set(e, PROTO_E_NOT_FOUND, "%s '%s' not found (kedge %s ls)", kind, name, kind);
	if (strcmp(kind, "vm") == 0)
		add_vm_parts(node_find_vm(m->config.node, name), q);
	else if (strcmp(kind, "volume") == 0)
		add_volume_parts(m, q);
	return 0;
}

static void start_request(struct metrics *m, struct query *q, uint64_t range_sec, uint64_t end_sec)
{
	uint64_t now_sec = clock_cluster() / USEC_PER_SEC;

	if (end_sec && (end_sec < range_sec || end_sec - range_sec >= now_sec)) {
		m->config.answer(q->request, PROTO_E_INVALID, "the range must begin between 1970 and now", NULL);
		return;
	}
	q->range = end_sec ? history_range_between(now_sec, end_sec - range_sec, end_sec < now_sec ? end_sec : now_sec)
			   : history_range_until(now_sec, range_sec);
	if (lane_is_congested(&m->disk))
		m->config.answer(q->request, PROTO_E_TOO_MANY,
				 "this node's metrics history is busy or its disk hangs: use another node", NULL);
	else
		query_start(m, q);
}

void queries_read(struct metrics *m, struct request *r, uint64_t key, uint64_t range_sec, query_then then)
{
	start_request(m,
		      &(struct query){
			      .request = r, .id = random_u64(), .parts = {{.key = key}}, .n_records = 1, .then = then},
		      range_sec, 0);
}

void metrics_history(struct metrics *m, struct request *r, const char *kind, const char *name, uint64_t range_sec,
		     uint64_t end_sec)
{
	struct query q = {.request = r, .id = random_u64(), .n_records = 1};
	struct err e = {0};

	if (check_request(m, kind, name, range_sec, &q, &e) < 0)
		m->config.answer(r, e.code, e.text, NULL);
	else
		start_request(m, &q, range_sec, end_sec);
}

/* An empty response spares the other node its wait. */
void queries_receive_query(struct metrics *m, node_id_t from, const uint8_t *p, size_t n)
{
	struct peer_history_query msg;
	struct query q = {.from = from, .n_records = 1};

	if (message_decode(&peer_history_query_type, p, n, &msg, NULL) < 0)
		return;
	q.id = msg.id;
	q.parts[0] = (struct part){.key = msg.key, .is_peak = msg.is_peak, .object = msg.object};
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
		struct history_point theirs, *own = &points_of(q, q->part)[i];

		memcpy(&theirs, values->p + i * sizeof theirs, sizeof theirs);
		for (size_t k = 0; k < HISTORY_VALUES; k++)
			if (isnan(own->values[k]))
				own->values[k] = theirs.values[k];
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
		end_part(m, q);
		if (!m->is_closed)
			return;
	}
}
