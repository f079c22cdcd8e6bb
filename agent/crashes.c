/* SPDX-License-Identifier: Apache-2.0
 * Counts the crashes of kedged, reports a series of them to the other nodes, and lets an administrator skip the log
 * entry that causes it. The rules K1 to K5 are in docs/internals/state.md. */
#include "agent/agent.h"

#include "base/crash.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#define SERIES       3                   /* crashes */
#define QUIET_TIME   (60 * USEC_PER_SEC) /* ends a series, a halt, and the validity of a report */
#define REPORT_EVERY (250 * USEC_PER_MS)
#define REPORT_FRESH (2 * USEC_PER_SEC)
#define EARLY        USEC_PER_SEC /* after its start, a node may not have reported yet */
#define EARLY_HALT   (10 * USEC_PER_SEC)
#define SKIPS_MAX    256

/* After a recovery, the same index can hold another entry. */
struct entry_id {
	uint64_t index, crc;
};

/* The file `crashes`. */
struct series {
	struct entry_id entry; /* zero: no entry was being applied */
	uint64_t count;
	usec_t last;    /* since the boot */
	uint64_t early; /* how many of the latest came EARLY */
};

struct report {
	uint64_t count, index, crc, applied;
	struct message_bin skips; /* the file `skipped-entries`: an array of struct entry_id */
};

#define F(kind, field) MESSAGE_FIELD(struct report, kind, field)
static const struct message_field report_fields[] = {F(U64, count), F(U64, index), F(U64, crc), F(U64, applied),
						     F(BIN, skips)};
static const struct message_type report_type = {PEER_CRASHES, "crashes", sizeof(struct report),
						ARRAY_LEN(report_fields), report_fields};

static struct crashes {
	char path[PATH_BYTES_MAX + 32], skips_path[PATH_BYTES_MAX + 32];
	struct series series;
	_Atomic uint64_t index, crc; /* of the latest entry, until the end of the iteration that has applied it */
	usec_t started, halted_until, next_report;
	size_t n_skips;
	struct entry_id skips[SKIPS_MAX];
	struct report reports[NODES_MAX + 1];
	usec_t reported_at[NODES_MAX + 1];
} own; /* static for the signal handler */

/* ---- counting (K1, K2) ---- */

/* [signal] */
static void crashed_cb(void)
{
	usec_t now = clock_boottime();
	const struct series s = {.entry = {own.index, own.crc},
				 .count = own.index == own.series.entry.index ? own.series.count + 1 : 1,
				 .last = now,
				 .early = !own.started || now < own.started + EARLY ? own.series.early + 1 : 0};
	int fd = open(own.path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	(void)!write(fd, &s, sizeof s);
}

static bool is_skipped(const struct crashes *c, struct entry_id id)
{
	for (size_t i = 0; i < c->n_skips; i++)
		if (c->skips[i].index == id.index && c->skips[i].crc == id.crc)
			return true;
	return false;
}

/* True: one of them is new. */
static bool add_skips(struct crashes *c, struct message_bin skips)
{
	size_t before = c->n_skips;
	struct entry_id id;

	for (size_t at = 0; at + sizeof id <= skips.n && c->n_skips < SKIPS_MAX; at += sizeof id) {
		memcpy(&id, skips.p + at, sizeof id);
		if (!is_skipped(c, id))
			c->skips[c->n_skips++] = id;
	}
	return c->n_skips > before;
}

static void judge_series(struct crashes *c)
{
	unsigned long long count = c->series.count, index = c->series.entry.index;
	usec_t halt = index ? QUIET_TIME : c->series.early >= SERIES ? EARLY_HALT : 0;

	if (count < SERIES || is_skipped(c, c->series.entry))
		return;
	if (index == 0)
		log_error("kedged has crashed %llu times in a row; report the backtraces in this log", count);
	else
		log_error("kedged has crashed %llu times in a row on Raft log entry %llu, and retries it once a "
			  "minute; see `kedge status`",
			  count, index);
	if (clock_boottime() - c->series.last < halt)
		c->halted_until = c->series.last + halt;
}

int crashes_open(struct agent *agent, struct err *e)
{
	struct crashes *c = agent->crashes = &own;
	struct buf series = {0}, skips = {0};
	int rc = 0;

	folder_path(agent, "crashes", c->path);
	folder_path(agent, "skipped-entries", c->skips_path);
	if (file_read(c->path, sizeof c->series, &series, NULL) == 0 && series.len == sizeof c->series)
		memcpy(&c->series, series.data, series.len);
	if (access(c->skips_path, F_OK) == 0 || errno != ENOENT)
		rc = file_read(c->skips_path, sizeof c->skips, &skips, e);
	(void)add_skips(c, (struct message_bin){skips.data, skips.len});
	buf_free(&series);
	buf_free(&skips);
	judge_series(c);
	crash_set_hook(crashed_cb);
	return rc;
}

bool crashes_halt(const struct agent *agent)
{
	return agent->crashes && agent->crashes->halted_until;
}

bool crashes_avoid_state(const struct agent *agent)
{
	return crashes_halt(agent) && agent->crashes->series.entry.index == 0;
}

enum consensus_admission crashes_admit(void *ctx, uint64_t index, const void *entry, size_t n)
{
	const struct entry_id id = {index, crc32c(0, entry, n)};
	struct agent *agent = ctx;
	struct crashes *c = agent->crashes;

	if (is_skipped(c, id)) {
		log_warning("skipping Raft log entry %llu, as an administrator has requested",
			    (unsigned long long)index);
		return CONSENSUS_SKIP;
	}
	if (!iteration_admits_entry(agent) || (c->series.entry.index && !agent->iteration.began))
		return CONSENSUS_LATER;
	if (c->index && c->index < index && c->index <= c->series.entry.index)
		return CONSENSUS_LATER;
	c->index = id.index;
	c->crc = id.crc;
	return CONSENSUS_APPLY;
}

/* ---- reports (K3, K5) ---- */

static struct report own_report(const struct agent *agent)
{
	const struct crashes *c = agent->crashes;

	return (struct report){c->series.count,
			       c->series.entry.index,
			       c->series.entry.crc,
			       crashes_avoid_state(agent) ? UINT64_MAX : store_applied(agent->store),
			       {(const uint8_t *)c->skips, c->n_skips * sizeof *c->skips}};
}

static void send_report(struct agent *agent, node_id_t to)
{
	const struct report r = own_report(agent);
	struct buf frame = {0};

	if (to == agent->config.id || !net_peer_is_up(agent->net, to) || net_peer_is_witness(agent->net, to))
		return;
	message_encode(&report_type, &r, &frame);
	if (net_peer_send(agent->net, to, frame.data, frame.len) < 0 && r.skips.n > 0)
		net_peer_drop(agent->net, to, "the list of skipped entries cannot be sent");
	buf_free(&frame);
}

static void send_reports(struct agent *agent)
{
	agent->crashes->next_report = clock_boottime() + REPORT_EVERY;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		send_report(agent, node);
}

void crashes_link_up(struct agent *agent, node_id_t node)
{
	if (!agent->crashes)
		return;
	agent->crashes->reports[node].count = 0; /* it repeats what still holds */
	if (agent->crashes->n_skips > 0 || agent->crashes->series.count >= SERIES)
		send_report(agent, node);
}

static int adopt_skips(struct agent *agent, struct message_bin skips, struct err *e)
{
	struct crashes *c = agent->crashes;
	size_t before = c->n_skips;
	int rc;

	if (!add_skips(c, skips))
		return 0;
	rc = file_replace_vital(c->skips_path, c->skips, c->n_skips * sizeof *c->skips, 0600, e);
	if (rc < 0) {
		c->n_skips = before;
		return rc;
	}
	send_reports(agent);
	if (c->halted_until)
		c->halted_until = clock_boottime() + USEC_PER_SEC; /* the reports and the response leave first */
	return 0;
}

bool crashes_frame(struct agent *agent, node_id_t from, const uint8_t *p, size_t n)
{
	struct err e = {0};
	struct report r;

	if (net_peer_is_witness(agent->net, from) || message_decode(&report_type, p, n, &r, NULL) < 0)
		return false;
	if (adopt_skips(agent, r.skips, &e) < 0)
		agent_fatal(agent, e.text);
	r.skips = (struct message_bin){0};
	agent->crashes->reports[from] = r;
	agent->crashes->reported_at[from] = clock_boottime();
	return true;
}

/* True: any node crashes repeatedly. */
static bool publish(struct agent *agent, usec_t now)
{
	struct crashes *c = agent->crashes;
	bool any = false;

	c->reports[agent->config.id] = own_report(agent);
	c->reported_at[agent->config.id] = now;
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		const struct report *r = &c->reports[node];
		bool is_crashing = r->count >= SERIES && now < c->reported_at[node] + QUIET_TIME &&
				   !is_skipped(c, (struct entry_id){r->index, r->crc});

		agent->api.vitals.crashes[node] = (struct crash_loop){is_crashing, is_crashing ? r->index : 0};
		any |= is_crashing;
	}
	return any;
}

void crashes_step(struct agent *agent)
{
	struct crashes *c = agent->crashes;
	uint64_t applied = store_applied(agent->store);
	usec_t now = clock_boottime();

	if (!c->started)
		c->started = now;
	if (applied >= c->index)
		c->index = 0;
	if (c->series.count &&
	    (c->series.entry.index ? applied >= c->series.entry.index : now >= c->started + QUIET_TIME)) {
		c->series = (struct series){0};
		(void)unlink(c->path);
		send_reports(agent);
	}
	if (publish(agent, now) && now >= c->next_report)
		send_reports(agent);
	if (c->halted_until && now >= c->halted_until && !agent->stop_by)
		agent_again(agent);
}

/* ---- skipping (K4) ---- */

static int check_nodes(struct agent *agent, uint64_t index, bool force, struct err *e)
{
	const struct crashes *c = agent->crashes;
	struct store_node rows[NODES_MAX];
	size_t n = store_hosts(agent->store, rows, NODES_MAX);

	for (size_t i = 0; i < n; i++)
		if (c->reports[rows[i].node].applied >= index)
			return err_set(e, PROTO_E_CONFLICT,
				       "recover: node %s has applied this entry, so it cannot be skipped; install that "
				       "node's release on those that crash, or replace them",
				       rows[i].name);
	for (size_t i = 0; i < n; i++)
		if (clock_boottime() > c->reported_at[rows[i].node] + REPORT_FRESH &&
		    (!force || net_peer_is_up(agent->net, rows[i].node)))
			return err_set(
				e, PROTO_E_CONFLICT,
				"recover: node %s may have applied this entry; start or upgrade it, or use --force "
				"if it was off before the first crash",
				rows[i].name);
	return 0;
}

int crashes_skip(void *ctx, uint64_t index, bool force, bool dry_run, struct err *e)
{
	struct agent *agent = ctx;
	struct entry_id id = {0};
	int rc;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (agent->api.vitals.crashes[node].entry == index)
			id = (struct entry_id){index, agent->crashes->reports[node].crc};
	if (id.index == 0)
		return err_set(e, PROTO_E_NOT_FOUND,
			       "recover: no node crashes repeatedly on entry %llu; see `kedge status`",
			       (unsigned long long)index);
	if (agent->crashes->n_skips == SKIPS_MAX)
		return err_set(e, PROTO_E_TOO_MANY, "recover: %d entries were skipped already; upgrade Kedge",
			       SKIPS_MAX);
	rc = check_nodes(agent, index, force, e);
	return rc < 0 || dry_run ? rc : adopt_skips(agent, (struct message_bin){(const uint8_t *)&id, sizeof id}, e);
}
