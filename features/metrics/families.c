/* SPDX-License-Identifier: Apache-2.0
 * Turns a view into Prometheus series. A value that is not known is omitted, never exported as 0. */
#include "features/metrics/families.h"
#include "features/metrics/metrics.h"
#include "features/metrics/view.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#define FAMILY_ID(name, ...)              M_##name,
#define FAMILY_ROW(name, type, help, ...) {"kedge_" #name, #type, help, {__VA_ARGS__}},

enum family { FAMILIES(FAMILY_ID) N_FAMILIES };

static const struct {
	const char *name, *type, *help, *labels[PUSH_LABELS_MAX];
} families[] = {FAMILIES(FAMILY_ROW)};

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
static void put_series(struct out *o, enum family f, const char *suffix, const char *const values[PUSH_LABELS_MAX],
		       double value)
{
	struct push_sample s = {0};

	if (isnan(value))
		return;
	(void)snprintf(s.name, sizeof s.name, "%s%s", families[f].name, suffix);
	for (size_t i = 0; i < PUSH_LABELS_MAX && values[i] && values[i][0]; i++) {
		text_fit(s.labels[i].name, sizeof s.labels[i].name, families[f].labels[i]);
		text_fit(s.labels[i].value, sizeof s.labels[i].value, values[i]);
	}
	memcpy(&s.bits, &value, sizeof s.bits);
	if (o->lines)
		write_line(&s, value, &o->lines[f]);
	else
		message_encode(&push_sample_type, &s, o->samples);
}

#define LABELS(...) ((const char *const[PUSH_LABELS_MAX]){__VA_ARGS__})

static void put(struct out *o, enum family f, const char *label, double value)
{
	put_series(o, f, "", LABELS(label), value);
}

static double seconds(uint64_t us)
{
	return (double)us / (double)USEC_PER_SEC;
}

static bool is_repeated(const struct view_alert *first, const struct view_alert *alert)
{
	for (const struct view_alert *a = first; a < alert; a++)
		if (a->code == alert->code && a->is_critical == alert->is_critical &&
		    strcmp(a->object, alert->object) == 0)
			return true;
	return false;
}

static void put_encryption(struct out *o, const struct view *v)
{
	if (v->n_encryption == 0 || v->is_narrow)
		return;
	put(o, M_encryption_active, NULL, v->is_encryption_active);
	for (const struct view_encryption *n = v->encryption; n < v->encryption + v->n_encryption; n++) {
		const struct encryption_report *r = &n->report;

		put(o, M_node_encrypted, n->node, r->state == ENCRYPTION_ENCRYPTED);
		if (r->state == ENCRYPTION_ENCRYPTED)
			put(o, M_node_can_unlock, n->node, !r->cannot_unlock);
		for (size_t i = 0; i < r->n_providers; i++)
			put_series(o, M_key_provider_up, "", LABELS(n->node, r->providers[i].name),
				   r->providers[i].state == PROVIDER_OK);
	}
}

static void put_fleet(struct out *o, const struct view *v)
{
	if (v->is_narrow || !v->fleet.is_hub)
		return;
	put(o, M_fleet_sites, "online", v->fleet.online);
	put(o, M_fleet_sites, "offline", v->fleet.offline);
}

static void put_sets(struct out *o, const struct view *v)
{
	for (size_t i = 0; i < v->n_sets; i++) {
		const struct view_set *s = &v->sets[i];

		put(o, M_vm_set_desired_members, s->name, (double)s->status.desired);
		put(o, M_vm_set_ready_members, s->name, (double)s->status.ready);
		put(o, M_vm_set_updated_members, s->name, (double)s->status.updated);
	}
}

static void put_services(struct out *o, const struct view *v)
{
	for (const struct view_service *s = v->balancers; s < v->balancers + v->n_balancers; s++) {
		put(o, M_load_balancer_backends_up, s->name, (double)s->status.up);
		put(o, M_load_balancer_backends_down, s->name, (double)s->status.down);
	}
	for (const struct view_service *s = v->vpns; s < v->vpns + v->n_vpns; s++) {
		put(o, M_vpn_peers_up, s->name, (double)s->status.up);
		put(o, M_vpn_peers_down, s->name, (double)s->status.down);
	}
}

static void put_sources(struct out *o, const struct view *v)
{
	for (const struct view_source *s = v->sources; !v->is_narrow && s < v->sources + v->n_sources; s++) {
		put(o, M_source_failing, s->name, s->state >= GITOPS_UNREACHABLE);
		put(o, M_source_drifted_objects, s->name, (double)s->drifted);
	}
}

static void put_cluster(struct out *o, const struct view *v)
{
	static const char *const severities[] = {"warning", "critical"};
	size_t counts[ARRAY_LEN(severities)] = {0};

	put_series(o, M_cluster_info, "", LABELS(v->cluster, o->lines ? v->nodes[v->self].name : NULL), 1);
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
	put_encryption(o, v);
	put_sets(o, v);
	put_services(o, v);
	put_sources(o, v);
	put_fleet(o, v);
	for (size_t i = 0; i < v->n_certificates && !v->is_narrow; i++)
		put_series(o, M_certificate_expiry_timestamp_seconds, "",
			   LABELS(v->certificates[i].kind, v->certificates[i].name),
			   seconds(v->certificates[i].expires));
	for (size_t i = 0; i < v->n_alerts; i++) {
		const struct view_alert *a = &v->alerts[i];

		counts[a->is_critical]++;
		if (!is_repeated(v->alerts, a))
			put_series(o, M_alert, "", LABELS(a->code, severities[a->is_critical], a->object), 1);
	}
	for (size_t i = 0; i < ARRAY_LEN(severities); i++)
		put(o, M_alerts, severities[i], (double)counts[i]);
}

static void put_commits(struct out *o, const char *node, const struct report *r)
{
	enum family f = M_raft_commit_duration_seconds;
	char bound[16];

	for (size_t i = 0; i < COMMIT_BUCKETS; i++) {
		(void)snprintf(bound, sizeof bound, "%g", seconds(view_commit_bounds[i]));
		put_series(o, f, "_bucket", LABELS(node, bound), (double)r->commit_buckets[i]);
	}
	put_series(o, f, "_bucket", LABELS(node, "+Inf"), (double)r->commits);
	put_series(o, f, "_sum", LABELS(node), seconds(r->commit_us));
	put_series(o, f, "_count", LABELS(node), (double)r->commits);
}

static void put_node(struct out *o, const struct view_node *node, bool is_leader)
{
	const struct report *r = &node->report;
	const char *name = node->name;

	put(o, M_node_up, name, node->is_up);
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
		put(o, M_node_lease_margin_seconds, name, seconds(r->lease_margin_us));
	put(o, M_node_lease_expirations_total, name, (double)r->lease_expirations);
	put(o, M_node_sync_duration_seconds, name, r->sync_ms ? seconds(r->sync_ms * USEC_PER_MS) : NAN);
	put(o, M_node_cpus, name, r->cpus);
	put(o, M_node_temperature_celsius, name, r->temperature ? (double)r->temperature : NAN);
	put(o, M_node_cpu_seconds_total, name, seconds(r->cpu_us));
	put(o, M_node_memory_bytes, name, (double)r->memory_bytes);
	put(o, M_node_memory_used_bytes, name, (double)r->memory_used_bytes);
	if (r->disk_bytes) {
		put(o, M_node_disk_bytes, name, (double)r->disk_bytes);
		put(o, M_node_disk_free_bytes, name, (double)r->disk_free_bytes);
	}
	if (r->audit.is_known) {
		put(o, M_node_audit_entries_total, name, (double)r->audit.entries);
		put(o, M_node_audit_lost_entries_total, name, (double)r->audit.lost);
		put(o, M_node_refusals_total, name, (double)r->audit.refusals);
		put(o, M_node_failed_logins_total, name, (double)r->audit.failed_logins);
	}
	put_commits(o, name, r);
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
		put(o, M_vm_last_migration_pause_seconds, name, seconds(vm->migration_pause));
	if (vm->failover_wall) {
		put(o, M_vm_last_failover_timestamp_seconds, name, seconds(vm->failover_wall));
		put(o, M_vm_last_failover_duration_seconds, name, seconds(vm->failover_us));
	}
	if (!r->measured)
		return;
	put(o, M_vm_cpu_seconds_total, name, seconds(r->totals[VM_CPU_US]));
	put(o, M_vm_memory_resident_bytes, name, (double)r->memory_bytes);
	put(o, M_vm_disk_read_bytes_total, name, (double)r->totals[VM_DISK_READ]);
	put(o, M_vm_disk_written_bytes_total, name, (double)r->totals[VM_DISK_WRITE]);
	put(o, M_vm_network_receive_bytes_total, name, (double)r->totals[VM_NET_RECEIVE]);
	put(o, M_vm_network_transmit_bytes_total, name, (double)r->totals[VM_NET_TRANSMIT]);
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
	    volume->degraded_wall && v->wall > volume->degraded_wall ? seconds(v->wall - volume->degraded_wall) : 0);
	if (!r->measured)
		return;
	for (struct message_bin rest = r->peers; messages_next(&engine_peer_type, &rest, &peer);) {
		const char *node = view_node_by_id(v, peer.node)->name;

		if (node[0] && peer.known)
			put_series(o, M_volume_replica_lag_bytes, "", LABELS(name, node), (double)peer.need);
	}
	put(o, M_volume_read_bytes_total, name, (double)r->totals[VOLUME_BYTES_READ]);
	put(o, M_volume_written_bytes_total, name, (double)r->totals[VOLUME_BYTES_WRITTEN]);
	put(o, M_volume_reads_total, name, (double)r->totals[VOLUME_READS]);
	put(o, M_volume_writes_total, name, (double)r->totals[VOLUME_WRITES]);
}

static void put_standby(struct out *o, const struct view_standby *standby)
{
	const char *const *labels = LABELS(standby->vm);

	if (standby->point_time)
		put_series(o, M_site_standby_point_timestamp_seconds, "", labels, seconds(standby->point_time));
	if (!standby->test_time)
		return;
	put_series(o, M_site_last_test_timestamp_seconds, "", labels, seconds(standby->test_time));
	put_series(o, M_site_last_test_duration_seconds, "", labels, seconds(standby->test_duration));
}

static void put_backup(struct out *o, const struct store_repository *row)
{
	const char *const *labels = LABELS(row->vm, row->key.target);

	put_series(o, M_backup_points, "", labels, row->points);
	put_series(o, M_backup_stored_bytes, "", labels, (double)row->stored_bytes);
	put_series(o, M_backup_consecutive_failures, "", labels, row->failures);
	if (row->newest)
		put_series(o, M_backup_last_point_timestamp_seconds, "", labels, seconds(row->newest));
	put_series(o, M_backup_consecutive_prune_failures, "", labels, row->prune_failures);
	if (row->verified || row->sampled)
		put_series(o, M_backup_last_verification_timestamp_seconds, "", labels,
			   seconds(row->verified > row->sampled ? row->verified : row->sampled));
	if (!row->drill.passed)
		return;
	put_series(o, M_backup_last_drill_timestamp_seconds, "", labels, seconds(row->drill.passed));
	put_series(o, M_backup_last_drill_duration_seconds, "", labels,
		   seconds(row->drill.restore_time + row->drill.boot_time));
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

static void put_policies(struct out *o, const struct view *v)
{
	const struct metrics_policy *all = (struct metrics_policy *)v->policies.data;

	for (size_t i = 0; i < v->policies.len / sizeof *all && !v->is_narrow; i++)
		put(o, M_policy_violations, all[i].name, all[i].violations);
}

static void put_budgets(struct out *o, const struct view *v)
{
	const struct budget_status *all = (struct budget_status *)v->budgets.data;

	for (size_t i = 0; i < v->budgets.len / sizeof *all && !v->is_narrow; i++) {
		put(o, M_budget_amount, all[i].name, all[i].amount);
		put(o, M_budget_spent, all[i].name, all[i].spent);
	}
}

static void put_all(struct out *o, const struct view *v)
{
	put_budgets(o, v);
	put_policies(o, v);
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
	for (size_t i = 0; i < v->n_backups; i++)
		put_backup(o, &v->backups[i]);
	for (size_t i = 0; i < v->n_standbys; i++)
		put_standby(o, &v->standbys[i]);
	for (size_t i = 0; i < v->n_devices; i++) {
		const struct view_device *d = &v->devices[i];

		put_series(o, M_device_available, "", LABELS(d->name, v->nodes[d->node].name, d->vm), d->is_available);
	}
}

void view_write_text(const struct view *v, struct buf *ret)
{
	struct buf lines[N_FAMILIES] = {0};

	put_all(&(struct out){.lines = lines}, v);
	for (size_t f = 0; f < N_FAMILIES; f++) {
		if (lines[f].len == 0)
			continue;
		buf_printf(ret, "# HELP %s %s\n# TYPE %s %s\n", families[f].name, families[f].help, families[f].name,
			   families[f].type);
		buf_append(ret, lines[f].data, lines[f].len);
		buf_free(&lines[f]);
	}
}

void view_write_samples(const struct view *v, struct buf *ret)
{
	put_all(&(struct out){.samples = ret}, v);
}
