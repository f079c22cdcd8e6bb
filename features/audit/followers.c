/* SPDX-License-Identifier: Apache-2.0
 * Sends this node's durable entries to its followers: the next two nodes by ID. Each response has the length
 * of the copy, from which the transfer continues. */
#include "features/audit/internal.h"
#include "agent/service/service.h"

#include <string.h>

#define RETRY_PAUSE   (2 * USEC_PER_SEC)
#define REPLACE_AFTER (300 * USEC_PER_SEC)

void followers_follow_store(struct audit *a)
{
	struct store_node rows[NODES_MAX];
	size_t n = store_hosts(a->config.store, rows, NODES_MAX);

	a->hosts = 0;
	for (size_t i = 0; i < n; i++)
		a->hosts |= node_set_of(rows[i].node);
}

/* A follower is not replaced at once: a whole copy should not be sent during a failover, or for a reboot. */
static bool is_candidate(struct audit *a, node_id_t node, usec_t now)
{
	if (!(a->hosts & node_set_of(node))) {
		a->reached[node] = 0;
		return false;
	}
	if (a->reached[node] == 0 || !audit_obstacle(a, node))
		a->reached[node] = now;
	return now < a->reached[node] + REPLACE_AFTER;
}

void followers_choose(struct audit *a, usec_t now)
{
	struct follower *f = a->followers;

	for (node_id_t i = 0; i < NODES_MAX - 1 && f < a->followers + FOLLOWERS; i++) {
		node_id_t node = (a->config.self + i) % NODES_MAX + 1;

		if (!is_candidate(a, node, now))
			continue;
		f->is_stale |= node != f->node;
		f->node = node;
		f++;
	}
	for (; f < a->followers + FOLLOWERS; f++)
		f->node = 0;
}

static void retry_later(struct follower *f)
{
	f->not_before = clock_boottime() + RETRY_PAUSE;
	f->has_failed = true;
	f->is_busy = false;
}

static void copied_cb(void *ctx, const struct reply *reply)
{
	struct follower *f = ctx;
	uint64_t bytes;

	if (unpack_u64(unpack_key(reply->result, "bytes"), &bytes)) {
		/* A copy that accepts nothing differs from the segment. That is for kedge audit verify to report. */
		f->at.bytes = bytes == f->at.bytes ? SEGMENT_BYTES_MAX : bytes;
		f->cursors[f->at.stream] = f->at;
		f->has_failed = false;
		f->is_busy = false;
	} else {
		log_debug("cannot copy the audit trail to node %u: %s", f->node, reply->error.text);
		retry_later(f);
	}
}

/* The first transfer of a segment is short, because the follower usually has it already. So is a retry:
 * a follower's disk can be full for weeks, and the link may be slow. */
static void read_cb(uv_work_t *work)
{
	struct follower *f = work->data;
	bool is_known = f->at.order == f->end.order || (f->at.bytes > 0 && f->at.bytes < SEGMENT_BYTES_MAX);
	size_t bytes_max = is_known && !f->has_failed ? SEGMENT_BATCH_BYTES : ENTRY_LINE_BYTES_MAX;

	f->rc = segment_read_from(f->audit->dir, &f->at, &f->end, bytes_max, &f->lines, NULL);
}

static void send_lines(struct follower *f, const char *node)
{
	char file[SEGMENT_NAME_BYTES_MAX];

	segment_name(&f->at, file);
	call_send(f->audit->config.caller, "audit.copy",
		  ARGS(ARG_STR("node", node), ARG_STR("file", file), ARG_U64("offset", f->at.bytes),
		       ARG_BIN("lines", f->lines.data, f->lines.len)),
		  copied_cb, f);
}

static void was_read_cb(uv_work_t *work, int status)
{
	struct follower *f = work->data;
	struct store_node row;

	(void)status;
	if (f->rc < 0 || f->audit->is_closed || !store_node(f->audit->config.store, f->node, &row)) {
		retry_later(f);
	} else if (f->lines.len > 0) {
		send_lines(f, row.name);
	} else {
		f->cursors[f->at.stream] = f->at;
		f->is_busy = false;
	}
	buf_free(&f->lines);
}

static void follower_step(struct audit *a, struct follower *f)
{
	if (f->is_stale)
		memset(f->cursors, 0, sizeof f->cursors);
	f->is_stale = false;
	for (enum stream stream = 0; stream < STREAMS && !f->is_busy; stream++) {
		if (audit_is_at_end(a, stream, &f->cursors[stream]))
			continue;
		f->at = f->cursors[stream];
		f->end = a->chains[stream].durable.end;
		f->is_busy = true;
		f->work.data = f;
		CHECK(service_queue_work(a->config.loop, &f->work, read_cb, was_read_cb) == 0);
	}
}

void followers_step(struct audit *a, usec_t now)
{
	for (struct follower *f = a->followers; f < a->followers + FOLLOWERS; f++)
		if (f->node && !f->is_busy && now >= f->not_before && !audit_obstacle(a, f->node))
			follower_step(a, f);
}
