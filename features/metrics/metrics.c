/* SPDX-License-Identifier: Apache-2.0
 * The life cycle of the metrics, and their traffic with other nodes. */
#include "features/metrics/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct metrics *metrics_open(const struct metrics_config *config)
{
	struct metrics *m = xcalloc(1, sizeof *m);

	m->config = *config;
	(void)snprintf(m->history.dir, sizeof m->history.dir, "%s/metrics", config->dir);
	for (size_t i = 0; i < ARRAY_LEN(m->peers); i++)
		m->peers[i].lost = clock_boottime();
	failovers_load(m);
	runs_load(m);
	return m;
}

bool metrics_reaches(const struct metrics *m, node_id_t node)
{
	return !m->is_closed && node != m->config.self && net_peer_is_up(m->config.net, node);
}

void metrics_send_frame(struct metrics *m, node_id_t to, const struct buf *frame)
{
	if (metrics_reaches(m, to) && net_peer_send(m->config.net, to, frame->data, frame->len) < 0)
		log_debug("dropped metrics for node %u", to);
}

void metrics_send(struct metrics *m, node_id_t to, const struct message_type *type, const void *msg)
{
	struct buf frame = {0};

	message_encode(type, msg, &frame);
	metrics_send_frame(m, to, &frame);
	buf_free(&frame);
}

bool metrics_has_quorum(const struct metrics *m)
{
	struct consensus_view raft;

	consensus_view(m->config.consensus, &raft);
	return raft.leader != 0 && node_lease_valid(m->config.node);
}

int metrics_prepare_write(const struct metrics *m, struct err *e)
{
	struct room_size size;

	if (room_look(m->config.dir, &size) && size.free < room_kept(size.total))
		return err_set(e, -ENOSPC, "the disk of %s is nearly full", m->config.dir);
	if (mkdir(m->history.dir, 0700) < 0 && errno != EEXIST)
		return err_set(e, -errno, "create %s: %s", m->history.dir, strerror(errno));
	return 0;
}

/* One node per turn, because the links also carry leases. */
static void peers_step(struct metrics *m)
{
	for (size_t i = 0; i < NODES_MAX; i++) {
		node_id_t node = m->next_peer = m->next_peer % NODES_MAX + 1;
		struct peer *peer = &m->peers[node];

		if (!peer->needs_report)
			continue;
		peer->needs_report = false;
		if (!metrics_reaches(m, node))
			continue;
		metrics_send_frame(m, node, &m->peers[m->config.self].report);
		if (!peer->has_failovers && m->failovers.is_loaded) {
			failovers_send_all(m, node);
			peer->has_failovers = true;
		}
		return;
	}
}

void metrics_link_down(struct metrics *m, node_id_t node)
{
	if (node > NODES_MAX || node == m->config.self)
		return;
	buf_free(&m->peers[node].report);
	m->peers[node].has_failovers = false;
	m->peers[node].lost = clock_boottime();
}

void metrics_step(struct metrics *m)
{
	usec_t now = clock_boottime();

	sampler_step(m, now);
	failovers_step(m, now);
	runs_step(m, now);
	peers_step(m);
	queries_step(m, now);
	targets_step(m, now);
}

bool metrics_report_of(const struct metrics *m, node_id_t node, struct report *ret)
{
	struct message_bin encoded = messages_in(&m->peers[node].report);

	return messages_next(&report_type, &encoded, ret) && clock_boottime() - m->peers[node].heard < REPORT_VALID;
}

bool metrics_frame(struct metrics *m, node_id_t from, const uint8_t *p, size_t n)
{
	struct report report;
	uint32_t id;

	if (message_id(p, n, &id) < 0 || id < PEER_USAGE_REQUEST || id > PEER_FAILOVER)
		return false;
	if (m->is_closed || from > NODES_MAX || from == m->config.self)
		return true;
	if (id == PEER_METRICS) { /* its lists are decoded by the threads that use them */
		m->peers[from].report.len = 0;
		buf_append(&m->peers[from].report, p, n);
		m->peers[from].heard = clock_boottime();
		if (metrics_report_of(m, from, &report))
			runs_receive(m, report.runs);
	} else if (id == PEER_HISTORY_QUERY) {
		queries_receive_query(m, from, p, n);
	} else if (id == PEER_HISTORY_VALUES) {
		queries_receive_values(m, from, p, n);
	} else if (id == PEER_FAILOVERS) {
		failovers_receive(m, p, n);
	}
	return true;
}

void metrics_report_audit(struct metrics *m, const struct audit_status *own)
{
	m->config.audit = own;
}

bool metrics_audit_status(const struct metrics *m, node_id_t node, struct audit_status *ret)
{
	struct report report;

	if (!metrics_report_of(m, node, &report) || !report.audit.is_known)
		return false;
	*ret = report.audit;
	return true;
}

bool metrics_is_saturated(const struct metrics *m, node_id_t node)
{
	struct report report;

	return metrics_report_of(m, node, &report) && report.is_saturated;
}

bool metrics_lacks_memory(const struct metrics *m, node_id_t node)
{
	struct report report;

	return metrics_report_of(m, node, &report) && report.lacks_memory;
}

bool metrics_member_load(const struct metrics *m, const struct store_vm *vm, double *ret)
{
	const struct peer *peer = &m->peers[vm->owner];
	struct message_bin frame = messages_in(&peer->report);
	struct report report;
	struct report_vm guest;

	if (clock_boottime() - peer->heard > 2 * SAMPLE_EVERY || !messages_next(&report_type, &frame, &report))
		return false;
	while (messages_next(&report_vm_type, &report.vms, &guest)) {
		if (guest.gen == vm->gen && guest.measured == MEASURED_RATES &&
		    strcmp(guest.name, vm->spec.name) == 0) {
			double load = (double)guest.rates[VM_CPU_US] / RATE_SCALE / USEC_PER_SEC / vm->spec.vcpus;

			*ret = load < 1 ? load : 1; /* QEMU's own threads count too */
			return true;
		}
	}
	return false;
}

void metrics_close(struct metrics *m)
{
	m->is_closed = true;
	m->history.is_stopping = true;
	sampler_save_minute(m);
	failovers_save(m);
	runs_save(m);
	queries_step(m, USEC_INFINITY);
	targets_close(m);
}

struct metrics *metrics_free(struct metrics *m)
{
	if (!m)
		return NULL;
	for (size_t i = 0; i < ARRAY_LEN(m->peers); i++)
		buf_free(&m->peers[i].report);
	free(m->sampler.minute.rows);
	free(m->failovers.v);
	buf_free(&m->runs.ended);
	buf_free(&m->runs.own);
	buf_free(&m->sampler.extra_rows);
	free(m);
	return NULL;
}
