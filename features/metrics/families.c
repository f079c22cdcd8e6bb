/* SPDX-License-Identifier: Apache-2.0
 * Turns a view into Prometheus series. A value that is not known is omitted, never exported as 0. */
#include "features/metrics/families.h"
#include "features/metrics/metrics.h"
#include "features/metrics/view.h"

#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FAMILY_ID(name, ...)              M_##name,
#define FAMILY_ROW(name, type, help, ...) {"kedge_" #name, #type, help, .labels = {__VA_ARGS__}},

enum family { FAMILIES(FAMILY_ID) };

static const struct metric families[] = {FAMILIES(FAMILY_ROW){0}};
static struct registry registry;

static_assert(METRIC_LABELS_MAX == PUSH_LABELS_MAX, "every label can be pushed");

static void register_table(const struct metric *table)
{
	for (const struct metric *m = table; m->name; m++)
		registry_add(&registry, m, m->name, m->after);
	registry_end_table(&registry);
}

static void register_all(void)
{
	register_table(families);
	FEATURES_WITH (metrics)
		register_table((*f)->metrics);
	registry_sort(&registry);
}

const struct metric *metrics_family_at(size_t i)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	CHECK(pthread_once(&once, register_all) == 0);
	return registry_at(&registry, i);
}

static size_t position_of(const struct metric *family)
{
	size_t i = 0;

	while (registry.rows[i].item != family)
		i++;
	return i;
}

const usec_t view_commit_bounds[COMMIT_BUCKETS] = {1000,  2500,   5000,   10000,  25000,
						   50000, 100000, 250000, 500000, 1000000};

/* One of the two is set. */
struct out {
	struct buf *lines; /* for each family, because its lines must be adjacent */
	struct buf *samples;
};

static void write_label_value(const char *value, struct buf *ret)
{
	while (*value) {
		size_t plain = strcspn(value, "\\\"\n");

		buf_append(ret, value, plain);
		value += plain;
		if (*value) {
			buf_printf(ret, "\\%c", *value == '\n' ? 'n' : *value);
			value++;
		}
	}
}

static void write_line(const struct push_sample *s, double value, struct buf *ret)
{
	buf_printf(ret, "%s", s->name);
	for (size_t i = 0; i < PUSH_LABELS_MAX && s->labels[i].name[0]; i++) {
		buf_printf(ret, "%c%s=\"", i ? ',' : '{', s->labels[i].name);
		write_label_value(s->labels[i].value, ret);
		buf_append(ret, "\"", 1);
	}
	buf_printf(ret, "%s %.16g\n", s->labels[0].name[0] ? "}" : "", value);
}

/* @values are those of the family's labels. An empty or missing one must be the last. */
static void put_sample(struct out *o, const struct metric *f, const char *suffix,
		       const char *const values[PUSH_LABELS_MAX], double value)
{
	struct push_sample s = {0};

	if (isnan(value))
		return;
	(void)snprintf(s.name, sizeof s.name, "%s%s", f->name, suffix);
	for (size_t i = 0; i < PUSH_LABELS_MAX && values[i] && values[i][0]; i++) {
		text_fit(s.labels[i].name, sizeof s.labels[i].name, f->labels[i]);
		text_fit(s.labels[i].value, sizeof s.labels[i].value, values[i]);
	}
	memcpy(&s.bits, &value, sizeof s.bits);
	if (o->lines)
		write_line(&s, value, &o->lines[position_of(f)]);
	else
		message_encode(&push_sample_type, &s, o->samples);
}

static void put_series(struct out *o, enum family f, const char *suffix, const char *const values[PUSH_LABELS_MAX],
		       double value)
{
	put_sample(o, &families[f], suffix, values, value);
}

#define LABELS(...) ((const char *const[PUSH_LABELS_MAX]){__VA_ARGS__})

static void put(struct out *o, enum family f, const char *label, double value)
{
	put_series(o, f, "", LABELS(label), value);
}

static bool has_same_labels(const struct view_alert *a, const struct view_alert *b)
{
	return a->code == b->code && a->is_critical == b->is_critical && strcmp(a->object, b->object) == 0;
}

/* A series can stand for several alerts, such as those of two disks in a node. It has a mark if all of them have it. */
static void put_marks(struct out *o, const struct view *v, const struct view_alert *alert, const char *severity)
{
	bool is_silenced = true, is_consequence = !v->is_narrow; /* a project's members do not see the cause */

	for (const struct view_alert *a = v->alerts; a < v->alerts + v->n_alerts; a++)
		if (has_same_labels(a, alert)) {
			is_silenced &= a->is_silenced;
			is_consequence &= a->is_consequence;
		}
	if (is_silenced)
		put_series(o, M_alert_silenced, "", LABELS(alert->code, severity, alert->object), 1);
	if (is_consequence)
		put_series(o, M_alert_consequence, "", LABELS(alert->code, severity, alert->object), 1);
}

static bool is_repeated(const struct view_alert *first, const struct view_alert *alert)
{
	for (const struct view_alert *a = first; a < alert; a++)
		if (has_same_labels(a, alert))
			return true;
	return false;
}

static void put_cluster(struct out *o, const struct view *v)
{
	static const char *const severities[] = {"warning", "critical"};
	size_t counts[ARRAY_LEN(severities)] = {0};

	put_series(o, M_cluster_info, "", LABELS(v->cluster, v->cluster_id, o->lines ? v->nodes[v->self].name : NULL),
		   1);
	put(o, M_push_interval_seconds, NULL, v->push_interval ? metric_seconds(v->push_interval) : NAN);
	put(o, M_cluster_feature_level, NULL, v->level);
	put(o, M_quorum, NULL, v->has_quorum);
	put(o, M_raft_term, NULL, (double)v->term);
	if (!v->is_narrow)
		put(o, M_failovers_total, NULL, (double)v->failovers);
	if (!v->is_narrow)
		put(o, M_state_bytes, NULL, (double)v->state_bytes);
	put(o, M_site_shutdown, NULL, v->is_shut_down);
	put(o, M_rolling_reboot, NULL, v->is_rebooting);
	put(o, M_ca_rotation, NULL, v->is_rotating_ca);
	for (size_t i = 0; i < v->n_certificates && !v->is_narrow; i++)
		put_series(o, M_certificate_expiry_timestamp_seconds, "",
			   LABELS(v->certificates[i].kind, v->certificates[i].name),
			   metric_seconds(v->certificates[i].expires));
	for (size_t i = 0; i < v->n_alerts; i++) {
		const struct view_alert *a = &v->alerts[i];

		counts[a->is_critical]++;
		if (is_repeated(v->alerts, a))
			continue;
		put_series(o, M_alert, "", LABELS(a->code, severities[a->is_critical], a->object), 1);
		put_marks(o, v, a, severities[a->is_critical]);
	}
	for (size_t i = 0; i < ARRAY_LEN(severities); i++)
		put(o, M_alerts, severities[i], (double)counts[i]);
}

static void put_commits(struct out *o, const char *node, const struct report *r)
{
	enum family f = M_raft_commit_duration_seconds;
	char bound[16];

	for (size_t i = 0; i < COMMIT_BUCKETS; i++) {
		(void)snprintf(bound, sizeof bound, "%g", metric_seconds(view_commit_bounds[i]));
		put_series(o, f, "_bucket", LABELS(node, bound), (double)r->commit_buckets[i]);
	}
	put_series(o, f, "_bucket", LABELS(node, "+Inf"), (double)r->commits);
	put_series(o, f, "_sum", LABELS(node), metric_seconds(r->commit_us));
	put_series(o, f, "_count", LABELS(node), (double)r->commits);
}

static void put_node(struct out *o, const struct view_node *node, bool is_leader)
{
	const struct report *r = &node->report;
	const char *name = node->name;

	put(o, M_node_up, name, node->is_up);
	put(o, M_node_asleep, name, node->is_asleep);
	put(o, M_node_leader, name, is_leader);
	put(o, M_node_witness, name, node->is_witness);
	put(o, M_node_voter, name, node->is_voter);
	if (node->has_shortfall)
		put(o, M_node_failover_shortfall_bytes, name, (double)node->shortfall_bytes);
	if (!r->measured)
		return;
	put_series(o, M_node_info, "", LABELS(name, r->version), 1);
	put(o, M_node_applied_index, name, (double)r->applied);
	if (r->lease_margin_us != USEC_INFINITY)
		put(o, M_node_lease_margin_seconds, name, metric_seconds(r->lease_margin_us));
	put(o, M_node_lease_expirations_total, name, (double)r->lease_expirations);
	put(o, M_node_sync_duration_seconds, name, r->sync_ms ? metric_seconds(r->sync_ms * USEC_PER_MS) : NAN);
	put(o, M_node_longest_iteration_seconds, name, r->longest_turn_us ? metric_seconds(r->longest_turn_us) : NAN);
	put(o, M_node_cpus, name, r->cpus);
	put(o, M_node_temperature_celsius, name, r->temperature ? (double)r->temperature : NAN);
	put(o, M_node_power_watts, name, r->milliwatts ? r->milliwatts / 1000.0 : NAN);
	put(o, M_node_cpu_seconds_total, name, metric_seconds(r->cpu_us));
	put(o, M_node_memory_bytes, name, (double)r->memory_bytes);
	put(o, M_node_memory_used_bytes, name, (double)r->memory_used_bytes);
	put(o, M_node_memory_pressure_ratio, name, r->has_pressure ? r->memory_pressure / 10000.0 : NAN);
	put(o, M_node_memory_stall_seconds_total, name, r->has_pressure ? metric_seconds(r->memory_stall_us) : NAN);
	if (r->disk_bytes) {
		put(o, M_node_disk_bytes, name, (double)r->disk_bytes);
		put(o, M_node_disk_free_bytes, name, (double)r->disk_free_bytes);
	}
	put_commits(o, name, r);
}

static void put_vm_waits(struct out *o, const char *name, const struct report_vm *r)
{
	if (r->has_cpu_waits) {
		put(o, M_vm_cpu_wait_seconds_total, name, metric_seconds(r->totals[VM_CPU_WAIT_US]));
		put(o, M_vm_cpu_throttled_seconds_total, name, metric_seconds(r->totals[VM_CPU_THROTTLED_US]));
	}
	if (r->has_disk_waits)
		put(o, M_vm_disk_throttled_seconds_total, name, metric_seconds(r->totals[VM_DISK_THROTTLED_US]));
}

static void put_vm(struct out *o, const struct view *v, const struct view_vm *vm)
{
	const struct report_vm *r = &vm->report;
	const char *name = vm->name;

	put_series(o, M_vm_info, "", LABELS(name, view_node_by_id(v, vm->owner)->name), 1);
	if (vm->project[0])
		put_series(o, M_vm_project_info, "", LABELS(name, vm->project), 1);
	put(o, M_vm_wanted, name, vm->is_wanted);
	put(o, M_vm_up, name, view_vm_up(v, vm));
	put(o, M_vm_failover_ready, name, vm->can_fail_over);
	put(o, M_vm_consecutive_failures, name, vm->failures);
	put(o, M_vm_vcpus, name, vm->vcpus);
	put(o, M_vm_memory_bytes, name, (double)vm->memory_bytes);
	if (vm->migration != VIEW_NEVER_MOVED)
		put(o, M_vm_migrating, name, vm->migration == VIEW_MOVING);
	if (vm->migration > VIEW_MOVING)
		put(o, M_vm_last_migration_success, name, vm->migration == VIEW_MOVED);
	if (vm->migration == VIEW_MOVED)
		put(o, M_vm_last_migration_pause_seconds, name, metric_seconds(vm->migration_pause));
	if (vm->failover_wall) {
		put(o, M_vm_last_failover_timestamp_seconds, name, metric_seconds(vm->failover_wall));
		put(o, M_vm_last_failover_duration_seconds, name, metric_seconds(vm->failover_us));
	}
	if (!r->measured)
		return;
	put(o, M_vm_cpu_seconds_total, name, metric_seconds(r->totals[VM_CPU_US]));
	put(o, M_vm_memory_resident_bytes, name, (double)r->memory_bytes);
	put(o, M_vm_memory_used_bytes, name, r->guest_memory_bytes ? (double)r->guest_memory_bytes : NAN);
	put(o, M_vm_disk_read_bytes_total, name, (double)r->totals[VM_DISK_READ]);
	put(o, M_vm_disk_written_bytes_total, name, (double)r->totals[VM_DISK_WRITE]);
	put(o, M_vm_network_receive_bytes_total, name, (double)r->totals[VM_NET_RECEIVE]);
	put(o, M_vm_network_transmit_bytes_total, name, (double)r->totals[VM_NET_TRANSMIT]);
	put_vm_waits(o, name, r);
	if (r->counts_spoofed)
		put(o, M_vm_spoofed_frames_total, name, (double)r->spoofed);
	if (r->has_firewall) {
		put(o, M_vm_firewall_dropped_inbound_total, name, (double)r->drops[true]);
		put(o, M_vm_firewall_dropped_outbound_total, name, (double)r->drops[false]);
	}
}

static void put_latency(struct out *o, const char *volume, const char *operation, uint64_t count, usec_t sum)
{
	put_series(o, M_volume_request_duration_seconds, "_sum", LABELS(volume, operation), metric_seconds(sum));
	put_series(o, M_volume_request_duration_seconds, "_count", LABELS(volume, operation), (double)count);
}

static void put_volume_waits(struct out *o, const struct view *v, const char *name, const struct report_volume *r)
{
	put_latency(o, name, "read", r->totals[VOLUME_READS_DONE], r->totals[VOLUME_READ_US]);
	put_latency(o, name, "write", r->totals[VOLUME_WRITES_DONE], r->totals[VOLUME_WRITE_US]);
	put_latency(o, name, "flush", r->totals[VOLUME_FLUSHES_DONE], r->totals[VOLUME_FLUSH_US]);
	for (size_t i = 0; i < REPORT_REPLICAS; i++) {
		const char *node = view_node_by_id(v, r->replicas[i].node)->name;

		if (node[0])
			put_series(o, M_volume_replica_wait_seconds_total, "", LABELS(name, node),
				   metric_seconds(r->replicas[i].total));
	}
}

static void put_volume(struct out *o, const struct view *v, const struct view_volume *volume)
{
	const struct report_volume *r = &volume->report;
	const char *name = volume->name;
	struct engine_peer peer;

	put(o, M_volume_size_bytes, name, (double)volume->size);
	put(o, M_volume_replicas_wanted, name, volume->wanted);
	put(o, M_volume_replicas_in_sync, name, volume->in_sync);
	put(o, M_volume_undecided_blocks, name, (double)volume->findings.damage.undecided);
	put(o, M_volume_unreadable_blocks, name, (double)volume->findings.damage.unreadable);
	put(o, M_volume_repaired_blocks_total, name, (double)volume->findings.repaired);
	put(o, M_volume_degraded_seconds, name,
	    volume->degraded_wall && v->wall > volume->degraded_wall ? metric_seconds(v->wall - volume->degraded_wall)
								     : 0);
	if (!r->measured)
		return;
	for (struct message_bin rest = r->peers; messages_next(&engine_peer_type, &rest, &peer);) {
		const char *node = view_node_by_id(v, peer.node)->name;

		if (node[0] && peer.known)
			put_series(o, M_volume_replica_lag_bytes, "", LABELS(name, node), (double)peer.need);
	}
	put(o, M_volume_allocated_bytes, name, r->has_allocated ? (double)r->allocated_bytes : NAN);
	put(o, M_volume_read_bytes_total, name, (double)r->totals[VOLUME_BYTES_READ]);
	put(o, M_volume_written_bytes_total, name, (double)r->totals[VOLUME_BYTES_WRITTEN]);
	put(o, M_volume_reads_total, name, (double)r->totals[VOLUME_READS]);
	put(o, M_volume_writes_total, name, (double)r->totals[VOLUME_WRITES]);
	put_volume_waits(o, v, name, r);
}

static void put_project(struct out *o, const struct store_project *project)
{
	for (enum quota q = 0; q < QUOTAS; q++) {
		put_series(o, M_project_used, "", LABELS(project->name, quota_name(q)), (double)project->used[q]);
		if (project->quota[q])
			put_series(o, M_project_quota, "", LABELS(project->name, quota_name(q)),
				   (double)project->quota[q]);
	}
}

static void put_all(struct out *o, const struct view *v)
{
	const struct metric_sample *samples = (const void *)v->samples.data;

	for (size_t i = 0; i < v->samples.len / sizeof *samples; i++)
		put_sample(o, samples[i].metric, "",
			   LABELS(samples[i].labels[0], samples[i].labels[1], samples[i].labels[2]), samples[i].value);
	put_cluster(o, v);
	for (node_id_t id = 1; id <= v->n_nodes; id++)
		if (v->nodes[id].name[0] && !v->is_narrow)
			put_node(o, &v->nodes[id], id == v->leader);
	for (size_t i = 0; i < v->n_projects; i++)
		put_project(o, &v->projects[i]);
	for (size_t i = 0; i < v->n_vms; i++)
		put_vm(o, v, &v->vms[i]);
	for (size_t i = 0; i < v->n_volumes; i++)
		put_volume(o, v, &v->volumes[i]);
	for (size_t i = 0; i < v->n_devices; i++) {
		const struct view_device *d = &v->devices[i];

		put_series(o, M_device_available, "", LABELS(d->name, v->nodes[d->node].name, d->vm), d->is_available);
	}
}

void view_write_text(const struct view *v, struct buf *ret)
{
	const struct metric *f = metrics_family_at(0);
	struct buf *lines = xcalloc(registry.n, sizeof *lines);

	put_all(&(struct out){.lines = lines}, v);
	for (size_t i = 0; f; f = metrics_family_at(++i)) {
		if (lines[i].len == 0)
			continue;
		buf_printf(ret, "# HELP %s %s\n# TYPE %s %s\n", f->name, f->help, f->name, f->type);
		buf_append(ret, lines[i].data, lines[i].len);
		buf_free(&lines[i]);
	}
	free(lines);
}

void view_write_samples(const struct view *v, struct buf *ret)
{
	put_all(&(struct out){.samples = ret}, v);
}
