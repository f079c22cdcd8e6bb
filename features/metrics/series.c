/* SPDX-License-Identifier: Apache-2.0
 * The series of the history, and their current values. */
#include "features/metrics/view.h"
#include "features/metrics/waits.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define THROUGHPUT   "bytes_per_second"
#define VOLUME_RATES 3 /* its first series */

/* The order is part of the file format. */
static const struct series vm_series[HISTORY_VALUES + 1] = {{"cpu", "ratio"},
							    {"memory", "bytes"},
							    {"disk_read", THROUGHPUT},
							    {"disk_write", THROUGHPUT},
							    {"net_receive", THROUGHPUT},
							    {"net_transmit", THROUGHPUT},
							    {"up", "ratio"}};
static const struct series node_series[HISTORY_VALUES + 1] = {
	{"cpu", "ratio"}, {"memory", "bytes"},         {"disk_free", "bytes"},
	{"vms", "count"}, {"lease_margin", "seconds"}, {"commit_latency", "seconds"},
	{"up", "ratio"}};
static const struct series volume_series[HISTORY_VALUES + 1] = {
	{"disk_read", THROUGHPUT},     {"disk_write", THROUGHPUT}, {"iops", "count"},          {"replica_lag", "bytes"},
	{"replicas_in_sync", "count"}, {"allocated", "bytes"},     {"disk_latency", "seconds"}};
const struct series guest_series[HISTORY_VALUES + 1] = {{"guest_memory", "bytes"}};
const struct series vm_wait_series[HISTORY_VALUES + 1] = {
	{"cpu_wait", "ratio"}, {"cpu_throttled", "ratio"}, {"disk_wait", "ratio"}, {"disk_throttled", "ratio"}};

const struct series *series_of_kind(const char *kind)
{
	if (strcmp(kind, "vm") == 0)
		return vm_series;
	if (strcmp(kind, "node") == 0)
		return node_series;
	return strcmp(kind, "volume") == 0 ? volume_series : NULL;
}

void series_pack_value(struct pack *p, double value)
{
	double scale = 1;

	if (!(value >= 0 && value < 0x1p63)) {
		pack_nil(p);
		return;
	}
	while (value > 0 && value * scale < 1000 && scale < 1e9)
		scale *= 10;
	if (scale == 1)
		pack_u64(p, (uint64_t)(value + 0.5));
	else
		pack_double(p, (double)(uint64_t)(value * scale + 0.5) / scale);
}

static float rate_of(uint32_t measured, uint64_t rate)
{
	return measured >= MEASURED_RATES ? (float)rate / RATE_SCALE : NAN;
}

static float if_known(bool is_known, uint64_t value)
{
	return is_known ? (float)value : NAN;
}

/* QEMU's own threads can take a VM above its vCPUs. */
static float cpu_ratio(uint32_t measured, uint64_t rate, uint32_t cpus)
{
	float ratio = cpus ? rate_of(measured, rate) / USEC_PER_SEC / (float)cpus : NAN;

	return ratio > 1 ? 1 : ratio;
}

/* A VM that was stopped on purpose does not count against its availability. */
static struct history_point vm_point(const struct view_vm *vm)
{
	const struct report_vm *r = &vm->report;

	return (struct history_point){
		{cpu_ratio(r->measured, r->rates[VM_CPU_US], vm->vcpus), if_known(r->measured, r->memory_bytes),
		 rate_of(r->measured, r->rates[VM_DISK_READ]), rate_of(r->measured, r->rates[VM_DISK_WRITE]),
		 rate_of(r->measured, r->rates[VM_NET_RECEIVE]), rate_of(r->measured, r->rates[VM_NET_TRANSMIT]),
		 NAN /* recorded_fill_up() */}};
}

static struct history_point vm_waits(const struct view_vm *vm)
{
	const struct report_vm *r = &vm->report;
	uint32_t of_cpus = r->has_cpu_waits ? r->measured : 0, of_disks = r->has_disk_waits ? r->measured : 0;
	float load = vm->disk ? waits_load(vm->disk) : NAN;

	return (struct history_point){{cpu_ratio(of_cpus, r->rates[VM_CPU_WAIT_US], vm->vcpus),
				       cpu_ratio(of_cpus, r->rates[VM_CPU_THROTTLED_US], vm->vcpus),
				       load > 1 ? 1 : load, cpu_ratio(of_disks, r->rates[VM_DISK_THROTTLED_US], 1), NAN,
				       NAN, NAN}};
}

static struct history_point node_point(const struct view *v, node_id_t id)
{
	const struct view_node *node = &v->nodes[id];
	const struct report *r = &node->report;
	uint64_t vms = 0;

	for (size_t i = 0; i < v->n_vms; i++)
		vms += v->vms[i].owner == id && v->vms[i].report.is_running;
	return (struct history_point){
		{cpu_ratio(r->measured, r->cpu_rate, r->cpus), if_known(r->measured, r->memory_used_bytes),
		 if_known(r->disk_bytes, r->disk_free_bytes), if_known(r->measured, vms),
		 if_known(r->measured && r->lease_margin_us != USEC_INFINITY, r->lease_margin_us) / USEC_PER_SEC,
		 if_known(r->commit_mean_us, r->commit_mean_us) / USEC_PER_SEC,
		 if_known(node->is_up || (v->has_quorum && !node->is_asleep), node->is_up)}};
}

static struct history_point volume_point(const struct view *v, const struct view_volume *volume)
{
	const struct report_volume *r = &volume->report;
	struct engine_peer peer;
	bool is_lag_known = r->measured;
	uint64_t lag = 0;

	for (struct message_bin rest = r->peers; messages_next(&engine_peer_type, &rest, &peer);) {
		is_lag_known &= peer.known;
		if (peer.need > lag)
			lag = peer.need;
	}
	return (struct history_point){{rate_of(r->measured, r->rates[VOLUME_BYTES_READ]),
				       rate_of(r->measured, r->rates[VOLUME_BYTES_WRITTEN]),
				       rate_of(r->measured, r->rates[VOLUME_READS] + r->rates[VOLUME_WRITES]),
				       if_known(is_lag_known, lag), if_known(v->has_quorum, volume->in_sync),
				       if_known(r->has_allocated, r->allocated_bytes), waits_latency(r)}};
}

static void set_row(struct history_row *row, uint64_t key, struct history_point point)
{
	row->key = key;
	history_mean_add(&row->mean, &point, 1);
}

static void add_waits(struct buf *rows, uint64_t object, size_t record, struct history_point point)
{
	struct history_row row = {0};

	set_row(&row, history_waits_key(object, record), point);
	buf_append(rows, &row, sizeof row);
}

static void add_replica_waits(struct buf *rows, const struct view_volume *volume)
{
	for (size_t i = 0; i < REPORT_REPLICAS; i++) {
		struct history_point point = {{NAN, NAN, NAN, NAN, NAN, NAN, NAN}};
		uint32_t node = volume->report.replicas[i].node;

		if (node == 0 || node > NODES_MAX)
			continue;
		point.values[(node - 1) % HISTORY_VALUES] = waits_replica_share(&volume->report, i);
		add_waits(rows, history_key("volume", volume->id), (node - 1) / HISTORY_VALUES, point);
	}
}

static void add_all_waits(const struct view *v, struct history_table *t)
{
	struct buf rows = {0};

	for (size_t i = 0; i < v->n_vms; i++)
		if (v->vms[i].report.measured)
			add_waits(&rows, v->vms[i].key, 0, vm_waits(&v->vms[i]));
	for (size_t i = 0; i < v->n_volumes; i++)
		add_replica_waits(&rows, &v->volumes[i]);
	history_table_add(t, (const void *)rows.data, rows.len / sizeof(struct history_row));
	buf_free(&rows);
}

void view_add_points(const struct view *v, struct history_table *t)
{
	struct history_row *rows = xcalloc(v->n_nodes + 2 * v->n_vms + v->n_volumes, sizeof *rows), *row = rows;

	for (node_id_t id = 1; id <= v->n_nodes; id++)
		if (v->nodes[id].name[0])
			set_row(row++, history_key("node", v->nodes[id].name), node_point(v, id));
	for (size_t i = 0; i < v->n_vms; i++)
		if (v->vms[i].is_wanted || v->vms[i].owner)
			set_row(row++, v->vms[i].key, vm_point(&v->vms[i]));
	for (size_t i = 0; i < v->n_vms; i++)
		if (v->vms[i].report.guest_memory_bytes)
			set_row(row++, history_related_key(v->vms[i].key, SERIES_GUEST),
				(struct history_point){{(float)v->vms[i].report.guest_memory_bytes}});
	for (size_t i = 0; i < v->n_volumes; i++)
		set_row(row++, history_key("volume", v->volumes[i].id), volume_point(v, &v->volumes[i]));
	history_table_add(t, rows, (size_t)(row - rows));
	free(rows);
	add_all_waits(v, t);
}

/* ---- metrics.top ---- */

static void pack_field(struct pack *p, const char *key, double value)
{
	pack_key(p, key);
	series_pack_value(p, value);
}

/* @disk may be NULL. */
static void pack_latency(const struct view *v, const struct report_volume *disk, struct pack *p)
{
	const char *node = view_node_by_id(v, disk ? waits_slowest_replica(disk) : 0)->name;

	pack_field(p, "disk_latency", disk ? waits_latency(disk) : NAN);
	pack_key(p, "waits_for");
	if (node[0])
		pack_str(p, node);
	else
		pack_nil(p);
}

static void pack_vm(const struct view *v, const struct view_vm *vm, struct pack *p)
{
	struct history_point point = vm_point(vm), waits = vm_waits(vm);

	pack_map(p);
	pack_kv_str(p, "name", vm->name);
	pack_kv_str(p, "node", view_node_by_id(v, vm->owner)->name);
	pack_field(p, "cpu", point.values[SERIES_CPU]);
	pack_field(p, "memory_bytes", vm->report.measured ? (double)vm->report.memory_bytes : NAN);
	for (size_t i = SERIES_FIRST_RATE; i <= SERIES_NET_TRANSMIT; i++)
		pack_field(p, vm_series[i].name, point.values[i]);
	for (size_t i = 0; vm_wait_series[i].name; i++)
		pack_field(p, vm_wait_series[i].name, waits.values[i]);
	pack_latency(v, vm->disk, p);
	if (vm->report.guest_memory_bytes)
		pack_kv_u64(p, "guest_memory_bytes", vm->report.guest_memory_bytes);
	if (vm->report.counts_spoofed)
		pack_kv_u64(p, "spoofed_frames", vm->report.spoofed);
	if (vm->report.has_firewall) {
		pack_kv_u64(p, "dropped_inbound", vm->report.drops[true]);
		pack_kv_u64(p, "dropped_outbound", vm->report.drops[false]);
	}
	pack_end(p);
}

static void pack_node(const struct view_node *node, struct pack *p)
{
	const struct report *r = &node->report;

	pack_map(p);
	pack_kv_str(p, "name", node->name);
	pack_field(p, "cpu", cpu_ratio(r->measured, r->cpu_rate, r->cpus));
	pack_field(p, "memory_used_bytes", r->measured ? (double)r->memory_used_bytes : NAN);
	pack_field(p, "memory_bytes", r->measured ? (double)r->memory_bytes : NAN);
	pack_end(p);
}

static void pack_volume(const struct view *v, const struct view_volume *volume, struct pack *p)
{
	struct history_point point = volume_point(v, volume);

	pack_map(p);
	pack_kv_str(p, "name", volume->name);
	pack_field(p, "allocated_bytes", volume->report.has_allocated ? (double)volume->report.allocated_bytes : NAN);
	for (size_t i = 0; i < VOLUME_RATES; i++)
		pack_field(p, volume_series[i].name, point.values[i]);
	pack_latency(v, &volume->report, p);
	pack_end(p);
}

void view_pack_top(const struct view *v, unsigned lists, struct pack *p)
{
	pack_map(p);
	pack_key(p, "vms");
	pack_array(p);
	for (size_t i = 0; i < v->n_vms; i++)
		if (lists & TOP_VMS && v->vms[i].owner)
			pack_vm(v, &v->vms[i], p);
	pack_end(p);
	pack_key(p, "nodes");
	pack_array(p);
	for (node_id_t id = 1; id <= v->n_nodes; id++)
		if (lists & TOP_NODES && v->nodes[id].name[0] && !v->is_narrow)
			pack_node(&v->nodes[id], p);
	pack_end(p);
	if (lists & TOP_VOLUMES) {
		pack_key(p, "volumes");
		pack_array(p);
		for (size_t i = 0; i < v->n_volumes; i++)
			if (!v->volumes[i].is_deleted)
				pack_volume(v, &v->volumes[i], p);
		pack_end(p);
	}
	pack_end(p);
}
