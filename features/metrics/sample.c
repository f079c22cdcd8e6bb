/* SPDX-License-Identifier: Apache-2.0
 * Builds this node's report, and feeds the history from the reports of all nodes.
 *
 * A regular sample measures. An early one, after a guest has started or a run has begun or ended, only updates
 * those. */
#include "agent/host/guest_qos.h"
#include "agent/service/service.h"
#include "features/metrics/host.h"
#include "features/metrics/internal.h"
#include "features/metrics/waits.h"

#include <stdlib.h>
#include <string.h>

#define EARLY_EVERY USEC_PER_SEC

struct sample {
	struct task task;
	bool is_early;
	usec_t elapsed; /* since the previous regular one */
	struct view view;
	struct node_guest *guests;
	uint64_t *guest_memory;     /* for each of @guests */
	struct disk_limits *limits; /* for each VM of @view */
	size_t n_guests;
	struct buf runs;
	struct buf statuses;  /* struct engine_status each */
	struct report report; /* what the loop knows of it */
	struct buf frame, extra_rows;
	struct history_table minute;
};

/* What one VM's volumes have transferred since the previous sample. A sum of their totals would jump whenever a volume
 * enters or leaves it, as after a restart of kedged. */
struct disks {
	uint64_t read_bytes, written_bytes;
	usec_t throttled; /* of the disk that was longest at its limit */
};

/* ---- on a worker thread ---- */

/* A counter that went back was reset, and has no rate for this interval. */
static uint64_t rate_of(uint64_t total, uint64_t before, usec_t elapsed)
{
	return total > before ? (uint64_t)((double)(total - before) * RATE_SCALE * USEC_PER_SEC / (double)elapsed) : 0;
}

static uint32_t measured_after(uint32_t before)
{
	return before ? MEASURED_RATES : MEASURED_TOTALS;
}

static uint64_t increase(const struct report_volume *before, const struct report_volume *now, enum volume_counter i)
{
	return before->measured && now->totals[i] > before->totals[i] ? now->totals[i] - before->totals[i] : 0;
}

static struct report_replica measure_replica(const struct sample *s, const struct report_volume *before, uint32_t node,
					     uint64_t total)
{
	struct report_replica r = {.node = node, .total = total};

	for (size_t i = 0; i < REPORT_REPLICAS; i++)
		if (before->replicas[i].node == node)
			r.rate = rate_of(total, before->replicas[i].total, s->elapsed);
	return r;
}

static void measure_replicas(const struct sample *s, const struct engine_status *status,
			     const struct report_volume *before, struct report_volume *r)
{
	struct message_bin rest = status->peers;
	struct engine_peer peer;

	r->replicas[0] = measure_replica(s, before, s->view.self, status->traffic.awaited_us);
	for (size_t i = 1; i < REPORT_REPLICAS && messages_next(&engine_peer_type, &rest, &peer); i++)
		r->replicas[i] = measure_replica(s, before, peer.node, peer.awaited_us);
}

static void add_disk(const struct report_volume *before, const struct report_volume *now, struct disk_limits limits,
		     struct disks *disks)
{
	usec_t throttled = waits_at_limit(before, now, limits);

	disks->read_bytes += increase(before, now, VOLUME_BYTES_READ);
	disks->written_bytes += increase(before, now, VOLUME_BYTES_WRITTEN);
	if (throttled > disks->throttled)
		disks->throttled = throttled;
}

/* @disks has an entry for each VM of the view. */
static void measure_volumes(const struct sample *s, struct disks *disks, struct buf *ret)
{
	struct engine_status status;

	for (struct message_bin rest = messages_in(&s->statuses); messages_next(&engine_status_type, &rest, &status);) {
		const struct view_volume *volume = view_find_volume(&s->view, status.id);
		const struct engine_traffic *t = &status.traffic;
		struct report_volume r = {.totals = {t->read_bytes, t->written_bytes, t->reads, t->writes,
						     t->read.count, t->read.sum_us, t->write.count, t->write.sum_us,
						     t->flush.count, t->flush.sum_us},
					  .is_timed = true,
					  .last_at = t->last_at,
					  .peers = status.peers,
					  .has_allocated = status.incarnation != 0,
					  .allocated_bytes = status.has};
		const struct view_vm *vm;

		if (!volume || volume->primary != s->view.self)
			continue;
		memcpy(r.id, status.id, sizeof r.id);
		r.measured = measured_after(volume->report.measured);
		for (size_t i = 0; i < VOLUME_COUNTERS; i++)
			r.rates[i] = rate_of(r.totals[i], volume->report.totals[i], s->elapsed);
		measure_replicas(s, &status, &volume->report, &r);
		message_encode(&report_volume_type, &r, ret);
		vm = view_find_vm(&s->view, volume->vm);
		if (vm)
			add_disk(&volume->report, &r, s->limits[vm - s->view.vms], &disks[vm - s->view.vms]);
	}
}

static void measure_vm(const struct sample *s, const struct node_guest *guest, const struct buf *interfaces,
		       const struct disks *disks, const struct report_vm *before, struct report_vm *r)
{
	if (!host_measure_process(guest->pid, r))
		return;
	r->totals[VM_DISK_READ] = before->totals[VM_DISK_READ] + disks->read_bytes;
	r->totals[VM_DISK_WRITE] = before->totals[VM_DISK_WRITE] + disks->written_bytes;
	r->totals[VM_DISK_THROTTLED_US] = before->totals[VM_DISK_THROTTLED_US] + disks->throttled;
	r->has_disk_waits = true;
	r->guest_memory_bytes = s->guest_memory[guest - s->guests];
	host_measure_nics(interfaces, s->task.m->config.dir, r);
	r->measured = measured_after(before->measured);
	for (size_t i = 0; i < VM_COUNTERS; i++)
		r->rates[i] = rate_of(r->totals[i], before->totals[i], s->elapsed);
}

static void report_vms(const struct sample *s, const struct disks *disks, struct buf *ret)
{
	struct buf interfaces = {0};

	if (!s->is_early && s->n_guests > 0)
		host_read_interfaces(&interfaces);
	for (const struct node_guest *guest = s->guests; guest < s->guests + s->n_guests; guest++) {
		const struct view_vm *vm = view_find_vm(&s->view, guest->vm);
		struct report_vm r;

		if (!vm || vm->gen != guest->gen)
			continue;
		r = s->is_early ? vm->report : (struct report_vm){0};
		memcpy(r.name, guest->vm, sizeof r.name);
		r.gen = guest->gen;
		r.is_running = guest->is_running;
		if (!s->is_early)
			measure_vm(s, guest, &interfaces, &disks[vm - s->view.vms], &vm->report, &r);
		message_encode(&report_vm_type, &r, ret);
	}
	buf_free(&interfaces);
}

static void measure_node(const struct sample *s, const struct report *before, struct report *r)
{
	host_measure_node(r);
	r->milliwatts = energy_measure(&s->task.m->sampler.energy, ENERGY_DIRECTORY, clock_boottime());
	r->measured = measured_after(before->measured);
	r->cpu_rate = rate_of(r->cpu_us, before->cpu_us, s->elapsed);
	host_judge_cpu(before, s->elapsed, r);
	host_judge_memory(before, r);
	if (r->commits > before->commits)
		r->commit_mean_us = (r->commit_us - before->commit_us) / (r->commits - before->commits);
}

static void build_report(struct sample *s)
{
	const struct report *before = &s->view.nodes[s->view.self].report;
	struct report r = s->is_early ? *before : s->report;
	struct disks *disks = xcalloc(s->view.n_vms + 1, sizeof *disks);
	struct buf vms = {0}, volumes = {0};

	if (!s->is_early) {
		measure_node(s, before, &r);
		measure_volumes(s, disks, &volumes);
		r.volumes = messages_in(&volumes);
	}
	report_vms(s, disks, &vms);
	r.vms = messages_in(&vms);
	r.runs = messages_in(&s->runs);
	message_encode(&report_type, &r, &s->frame);
	buf_free(&vms);
	buf_free(&volumes);
	free(disks);
}

static void sample_run(struct task *t)
{
	struct sample *s = CONTAINER_OF(t, struct sample, task);
	struct buf *own = &s->view.nodes[s->view.self].encoded;

	view_decode(&s->view);
	build_report(s);
	if (s->is_early)
		return;
	own->len = 0;
	buf_append(own, s->frame.data, s->frame.len);
	view_decode(&s->view);
	view_add_points(&s->view, &s->minute);
	history_table_add(&s->minute, (struct history_row *)s->extra_rows.data,
			  s->extra_rows.len / sizeof(struct history_row));
}

/* ---- the history ---- */

struct saving {
	struct task task;
	uint64_t start_sec;
	struct history_table minute;
	bool maintains;
	int rc;
	struct err error;
};

static void saving_run(struct task *t)
{
	struct saving *s = CONTAINER_OF(t, struct saving, task);

	history_drop_short_waits(&s->minute);
	s->rc = metrics_prepare_write(t->m, &s->error);
	if (s->rc == 0)
		s->rc = history_append(&t->m->history, s->start_sec, &s->minute, &s->error);
	if (s->rc == 0 && s->maintains)
		s->rc = history_maintain(&t->m->history, s->start_sec, &s->error);
}

static void saving_done(struct task *t)
{
	struct saving *s = CONTAINER_OF(t, struct saving, task);
	struct sampler *sampler = &t->m->sampler;

	if (s->rc < 0 && !sampler->is_failing)
		log_warning("not recording the metrics history: %s", s->error.text);
	sampler->is_failing = s->rc < 0;
	if (s->rc == 0 && s->maintains)
		sampler->maintained_hour = s->start_sec / HISTORY_COARSE_SEC;
	free(s->minute.rows);
	free(s);
}

void sampler_save_minute(struct metrics *m)
{
	struct sampler *sampler = &m->sampler;
	struct history_table minute = sampler->minute;
	struct saving *s;

	sampler->minute = (struct history_table){0};
	if (minute.n == 0 || !m->config.records_history || m->disk.n >= 2 * LANE_TASKS_MAX) {
		free(minute.rows);
		return;
	}
	s = xcalloc(1, sizeof *s);
	*s = (struct saving){.task = {.run = saving_run, .done = saving_done},
			     .start_sec = sampler->minute_sec,
			     .minute = minute,
			     .maintains = !m->is_closed &&
					  sampler->maintained_hour != sampler->minute_sec / HISTORY_COARSE_SEC};
	lane_add(m, &m->disk, &s->task);
}

/* ---- on the loop ---- */

/* [core] */
static void read_guests_cb(void *core_api, void *sample)
{
	const struct api *api = core_api;
	struct sample *s = sample;

	for (size_t i = 0; api->guests && i < s->n_guests; i++) {
		const struct view_vm *vm = view_find_vm(&s->view, s->guests[i].vm);

		s->guest_memory[i] = guests_memory_used(api->guests, s->guests[i].vm, s->guests[i].gen);
		if (vm)
			s->limits[vm - s->view.vms] = guests_disk_limits(api->guests, vm->name, s->guests[i].gen);
	}
}

static void begin_regular(struct metrics *m, struct sample *s)
{
	const struct peer_node_info *info = node_own_info(m->config.node);
	const struct buf *statuses = node_own_volumes(m->config.node);
	uint64_t minute_sec = s->view.wall / USEC_PER_SEC / HISTORY_FINE_SEC * HISTORY_FINE_SEC;
	struct sampler *sampler = &m->sampler;
	usec_t now = clock_boottime();

	s->elapsed = now - sampler->measured_at;
	sampler->measured_at = now;
	s->report = sampler->counts;
	if (m->config.audit)
		s->report.audit = *m->config.audit;
	text_fit(s->report.version, sizeof s->report.version, version_own());
	s->report.disk_bytes = info->disk_room;
	s->report.disk_free_bytes = info->disk_free < info->disk_room ? info->disk_free : info->disk_room;
	s->report.applied = store_applied(m->config.store);
	s->report.sync_ms = m->config.api->vitals.sync_ms + 1;
	s->report.lease_margin_us = m->config.api->vitals.lease_margin;
	s->report.lease_expirations = m->config.api->vitals.lease_expirations;
	s->report.longest_turn_us = m->config.api->vitals.longest_turn;
	buf_append(&s->statuses, statuses->data, statuses->len);
	s->guest_memory = xcalloc(s->n_guests + 1, sizeof *s->guest_memory);
	s->limits = xcalloc(s->view.n_vms + 1, sizeof *s->limits);
	if (s->n_guests > 0)
		core_call(m->config.api->core, read_guests_cb, s);
	s->extra_rows = sampler->extra_rows;
	sampler->extra_rows = (struct buf){0};
	if (minute_sec != sampler->minute_sec)
		sampler_save_minute(m);
	sampler->minute_sec = minute_sec;
	s->minute = (struct history_table){xcalloc(sampler->minute.n + 1, sizeof *s->minute.rows), sampler->minute.n};
	if (s->minute.n > 0)
		memcpy(s->minute.rows, sampler->minute.rows, s->minute.n * sizeof *s->minute.rows);
}

static void sample_begin(struct task *t)
{
	struct sample *s = CONTAINER_OF(t, struct sample, task);
	struct node_guest guest;

	view_take(t->m, &s->view);
	s->guests = xcalloc(node_instances(t->m->config.node) + 1, sizeof guest);
	for (size_t i = 0; node_own_guest(t->m->config.node, i, &guest); i++)
		if (guest.pid)
			s->guests[s->n_guests++] = guest;
	runs_report(t->m, &s->runs);
	if (!s->is_early)
		begin_regular(t->m, s);
}

static void sample_done(struct task *t)
{
	struct sample *s = CONTAINER_OF(t, struct sample, task);
	struct metrics *m = t->m;
	struct peer *own = &m->peers[m->config.self];

	buf_free(&own->report);
	own->report = s->frame;
	own->heard = clock_boottime();
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		m->peers[node].needs_report = true;
	if (!s->is_early) {
		free(m->sampler.minute.rows);
		m->sampler.minute = s->minute;
	}
	view_free(&s->view);
	buf_free(&s->statuses);
	buf_free(&s->extra_rows);
	buf_free(&s->runs);
	free(s->guest_memory);
	free(s->limits);
	free(s->guests);
	free(s);
}

void sampler_step(struct metrics *m, usec_t now)
{
	struct sampler *sampler = &m->sampler;
	bool is_due = now >= sampler->next;
	struct sample *s;

	if (sampler->lane.n > 0 || !(is_due || (sampler->has_news && now >= sampler->next_early)))
		return;
	if (is_due) /* without drift, so that scrapes see the same number of samples each time */
		sampler->next = (now - sampler->next < SAMPLE_EVERY / 5 ? sampler->next : now) + SAMPLE_EVERY;
	sampler->next_early = now + EARLY_EVERY;
	sampler->has_news = false;
	s = xcalloc(1, sizeof *s);
	s->task = (struct task){.begin = sample_begin, .run = sample_run, .done = sample_done};
	s->is_early = !is_due;
	lane_add(m, &sampler->lane, &s->task);
}

void metrics_committed(struct metrics *m, usec_t latency)
{
	struct report *counts = &m->sampler.counts;

	counts->commits++;
	counts->commit_us += latency;
	for (size_t i = 0; i < COMMIT_BUCKETS; i++)
		counts->commit_buckets[i] += latency <= view_commit_bounds[i];
}

void metrics_vm_resumes(struct metrics *m)
{
	m->sampler.has_news = true;
}
