/* SPDX-License-Identifier: Apache-2.0
 * The series of the history, and their current values. */
#include "features/metrics/view.h"
#include "features/metrics/waits.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define THROUGHPUT "bytes_per_second"
#define PER_SECOND .help = "in bytes per second"
#define SHARE      .help = "from 0 to 1"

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

double series_round(double value)
{
	double scale = 1;

	if (!(value >= 0 && value < 0x1p63))
		return NAN;
	while (value > 0 && value * scale < 1000 && scale < 1e9)
		scale *= 10;
	return (double)(uint64_t)(value * scale + 0.5) / scale;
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

struct latency_row {
	double seconds;
	const char *node;
};

#define S struct latency_row
static const struct result_key latency_keys[] = {
	{"disk_latency", SERIES_VALUE, FROM(seconds), .help = "in seconds"},
	{"waits_for", RESULT_STRING | OR_NULL, FROM(node), .help = "the node of the slowest replica"},
	{0},
};
#undef S
static const struct result latency_result = {"DiskLatency", latency_keys};

struct vm_row {
	const char *name, *node;
	struct report_vm report;
	struct history_point point, waits;
	struct latency_row latency;
};

#define S struct vm_row
static const struct result_key vm_load_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"node", RESULT_STRING, FROM(node)},
	{"cpu", SERIES_VALUE, FROM(point.values[SERIES_CPU]), SHARE},
	{"memory_bytes", RESULT_INTEGER, FROM(report.memory_bytes), KNOWN(report.measured)},
	{"disk_read", SERIES_VALUE, FROM(point.values[SERIES_FIRST_RATE]), PER_SECOND},
	{"disk_write", SERIES_VALUE, FROM(point.values[SERIES_FIRST_RATE + 1]), PER_SECOND},
	{"net_receive", SERIES_VALUE, FROM(point.values[SERIES_NET_RECEIVE]), PER_SECOND},
	{"net_transmit", SERIES_VALUE, FROM(point.values[SERIES_NET_TRANSMIT]), PER_SECOND},
	{"cpu_wait", SERIES_VALUE, FROM(waits.values[0]), SHARE},
	{"cpu_throttled", SERIES_VALUE, FROM(waits.values[1]), SHARE},
	{"disk_wait", SERIES_VALUE, FROM(waits.values[2]), SHARE},
	{"disk_throttled", SERIES_VALUE, FROM(waits.values[3]), SHARE},
	{"", RESULT_KEYS, FROM(latency), .of = &latency_result},
	{"guest_memory_bytes", RESULT_INTEGER | OR_ABSENT, FROM(report.guest_memory_bytes),
	 .help = "in use, according to its balloon"},
	{"spoofed_frames", RESULT_INTEGER, FROM(report.spoofed), WHEN(report.counts_spoofed)},
	{"dropped_inbound", RESULT_INTEGER, FROM(report.drops[1]), WHEN(report.has_firewall)},
	{"dropped_outbound", RESULT_INTEGER, FROM(report.drops[0]), WHEN(report.has_firewall)},
	{0},
};
#undef S
static const struct result vm_load_result = {"VmLoad", vm_load_keys};

static void put_node_cpu(const void *row, struct result_out *out)
{
	const struct report *r = &((const struct view_node *)row)->report;

	result_put_double(out, cpu_ratio(r->measured, r->cpu_rate, r->cpus));
}

#define S struct view_node
static const struct result_key node_load_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"cpu", SERIES_VALUE, .put = put_node_cpu, SHARE},
	{"memory_used_bytes", RESULT_INTEGER, FROM(report.memory_used_bytes), KNOWN(report.measured)},
	{"memory_bytes", RESULT_INTEGER, FROM(report.memory_bytes), KNOWN(report.measured)},
	{0},
};
#undef S
static const struct result node_load_result = {"NodeLoad", node_load_keys};

struct volume_row {
	const char *name;
	struct report_volume report;
	struct history_point point;
	struct latency_row latency;
};

#define S struct volume_row
static const struct result_key volume_load_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"allocated_bytes", RESULT_INTEGER, FROM(report.allocated_bytes), KNOWN(report.has_allocated)},
	{"disk_read", SERIES_VALUE, FROM(point.values[0]), PER_SECOND},
	{"disk_write", SERIES_VALUE, FROM(point.values[1]), PER_SECOND},
	{"iops", SERIES_VALUE, FROM(point.values[2])},
	{"", RESULT_KEYS, FROM(latency), .of = &latency_result},
	{0},
};
#undef S
static const struct result volume_load_result = {"VolumeLoad", volume_load_keys};

struct top_row {
	bool has_volumes;
};

#define S struct top_row
static const struct result_key metrics_top_keys[] = {
	{"vms", RESULT_OBJECT | AS_STREAM, .of = &vm_load_result, .help = "empty for another `kind`"},
	{"nodes", RESULT_OBJECT | AS_STREAM, .of = &node_load_result, .help = "empty for another `kind`"},
	{"volumes", RESULT_OBJECT | AS_STREAM, .of = &volume_load_result, WHEN(has_volumes),
	 .help = "for the `kind` volume"},
	{0},
};
#undef S
const struct result metrics_top_result = {"MetricsTop", metrics_top_keys};

/* @disk may be NULL. */
static struct latency_row describe_latency(const struct view *v, const struct report_volume *disk)
{
	return (struct latency_row){disk ? waits_latency(disk) : NAN,
				    view_node_by_id(v, disk ? waits_slowest_replica(disk) : 0)->name};
}

void view_pack_top(const struct view *v, unsigned lists, struct pack *p)
{
	const struct top_row top = {lists & TOP_VOLUMES};
	unsigned position = 0;

	(void)result_pack_until(p, &metrics_top_result, &top, &position);
	for (const struct view_vm *vm = v->vms; vm < v->vms + v->n_vms; vm++)
		if (lists & TOP_VMS && vm->owner)
			result_pack(p, &vm_load_result,
				    &(struct vm_row){vm->name, view_node_by_id(v, vm->owner)->name, vm->report,
						     vm_point(vm), vm_waits(vm), describe_latency(v, vm->disk)});
	(void)result_pack_until(p, &metrics_top_result, &top, &position);
	for (node_id_t id = 1; id <= v->n_nodes; id++)
		if (lists & TOP_NODES && v->nodes[id].name[0] && !v->is_narrow)
			result_pack(p, &node_load_result, &v->nodes[id]);
	if (result_pack_until(p, &metrics_top_result, &top, &position))
		return;
	for (const struct view_volume *x = v->volumes; x < v->volumes + v->n_volumes; x++)
		if (!x->is_deleted)
			result_pack(p, &volume_load_result,
				    &(struct volume_row){x->name, x->report, volume_point(v, x),
							 describe_latency(v, &x->report)});
	(void)result_pack_until(p, &metrics_top_result, &top, &position);
}
