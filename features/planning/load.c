/* SPDX-License-Identifier: Apache-2.0
 * The measured and the predicted load of VMs, of their owners and of the cluster. */
#include "features/planning/internal.h"
#include "features/planning/trend.h"

#include <math.h>
#include <stdlib.h>

#define PREDICTION_HOURS 504 /* three weeks */
#define COOLED_DEGREES   5

/* The plain mean until it covers @period, and exponential afterwards. */
static void average_add(struct average *a, float value, usec_t elapsed, usec_t period)
{
	if (isnan(value) || elapsed == 0)
		return;
	a->age += elapsed;
	a->value += (value - a->value) * fminf(1, (float)elapsed / (float)(a->age < period ? a->age : period));
}

static float cpus_of(uint32_t measured, uint64_t rate)
{
	return measured >= MEASURED_RATES ? (float)rate / RATE_SCALE / USEC_PER_SEC : NAN;
}

/* ---- the history ---- */

/* The history has a VM's CPU use relative to its vCPUs at the time. This row has that number, once per hour. */
static uint64_t size_key(const struct view_vm *vm)
{
	return ~vm->key;
}

struct history_mean *load_read_means(const struct study *s, uint64_t key, size_t n)
{
	uint64_t hour = s->now_sec / HISTORY_COARSE_SEC;
	struct history_range range = {(hour > n ? hour - n : 0) * HISTORY_COARSE_SEC, HISTORY_COARSE_SEC, (uint32_t)n};
	struct history_mean *means = xcalloc(n, sizeof *means);

	history_read(&s->m->history, key, &range, means);
	return means;
}

void load_read_hours(const struct study *s, const struct view_vm *vm, size_t n, struct sizing_hour *ret)
{
	struct history_mean *loads = load_read_means(s, vm->key, n), *sizes = load_read_means(s, size_key(vm), n);
	float vcpus = (float)vm->vcpus;

	for (size_t i = n; i-- > 0;) {
		struct history_point load = history_mean_point(&loads[i]);

		if (sizes[i].weights[0])
			vcpus = history_mean_point(&sizes[i]).values[0];
		ret[i] = (struct sizing_hour){load.values[SERIES_CPU] * vcpus, load.values[SERIES_MEMORY],
					      load.values[SERIES_NET_RECEIVE] + load.values[SERIES_NET_TRANSMIT]};
	}
	free(loads);
	free(sizes);
}

/* Of @vm, or else of the owner with the history key @key. */
static void predict(const struct study *s, const struct view_vm *vm, uint64_t key, struct prediction *p)
{
	struct sizing_hour hours[PREDICTION_HOURS];
	struct history_mean *means = NULL;
	float cpus[PREDICTION_HOURS];
	struct trend t;

	if ((p->key == key && p->hour == s->now_sec / HISTORY_COARSE_SEC) || s->m->history.is_stopping)
		return;
	if (vm)
		load_read_hours(s, vm, PREDICTION_HOURS, hours);
	else
		means = load_read_means(s, key, PREDICTION_HOURS);
	for (size_t i = 0; i < PREDICTION_HOURS; i++)
		cpus[i] = vm ? hours[i].cpus : history_mean_point(&means[i]).values[0];
	*p = (struct prediction){key, s->now_sec / HISTORY_COARSE_SEC, NAN};
	if (trend_fit(cpus, PREDICTION_HOURS, &t))
		p->cpus = (float)fmax(trend_at(&t, 0).expected, trend_at(&t, 1).expected);
	free(means);
}

float load_of_vm(const struct study *s, const struct view_vm *vm)
{
	struct subject *subject = subject_of(s, false, vm->name);

	predict(s, vm, vm->key, &subject->prediction);
	return fminf(fmaxf(subject->cpus.value, subject->prediction.cpus), (float)vm->vcpus);
}

/* ---- observing ---- */

void load_append_row(struct buf *rows, uint64_t key, float value)
{
	const struct history_row row = {key, {.sums = {value}, .weights = {1}}};

	if (!isnan(value))
		buf_append(rows, &row, sizeof row);
}

static void add_rows(struct history_table *t, struct buf *rows)
{
	history_table_add(t, (struct history_row *)rows->data, rows->len / sizeof(struct history_row));
	buf_free(rows);
}

float load_of_default_pool(const struct study *s)
{
	float share = NAN;

	for (const struct view_node *node = s->view.nodes + 1; node <= s->view.nodes + s->view.n_nodes; node++)
		if (node->name[0] && !node->is_witness && !node->is_asleep && node->report.disk_bytes)
			share = fmaxf(share, 1 - (float)node->report.disk_free_bytes / (float)node->report.disk_bytes);
	return share;
}

static float load_of_fullest_pool(const struct study *s)
{
	const struct pool_outlook *pools = (struct pool_outlook *)s->pools.data;
	float share = load_of_default_pool(s);

	for (size_t i = 0; i < s->pools.len / sizeof *pools; i++)
		share = fmaxf(share, pools[i].share);
	return share;
}

struct history_point load_of_cluster(const struct study *s)
{
	const struct view *v = &s->view;
	struct history_point point = {{0, 0, 0, 0, load_of_fullest_pool(s), DISK_LIMIT, NAN}};
	float *values = point.values, most_cpus = 0, most_memory = 0;
	size_t hosts = 0;

	for (const struct view_node *node = v->nodes + 1; node <= v->nodes + v->n_nodes; node++) {
		const struct report *r = &node->report;
		float memory = r->measured ? (float)scheduler_memory_budget(r->memory_bytes) : NAN;

		if (!node->name[0] || node->is_witness || node->is_asleep)
			continue;
		hosts++;
		values[CLUSTER_CPU] += r->measured ? cpus_of(r->measured, r->cpu_rate) : 0;
		values[CLUSTER_CPU_LIMIT] += r->measured ? (float)r->cpus : NAN;
		values[CLUSTER_MEMORY_LIMIT] += memory;
		most_cpus = fmaxf(most_cpus, (float)r->cpus);
		most_memory = fmaxf(most_memory, memory);
	}
	if (hosts > 1) {
		values[CLUSTER_CPU_LIMIT] -= most_cpus;
		values[CLUSTER_MEMORY_LIMIT] -= most_memory;
	}
	for (size_t i = 0; i < v->n_vms; i++)
		values[CLUSTER_MEMORY] +=
			v->vms[i].is_wanted ? (float)scheduler_memory_needed(v->vms[i].memory_bytes, 1) : 0;
	return point;
}

static void observe_nodes(struct study *s, usec_t elapsed)
{
	struct planning *p = s->m->planning;

	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		const struct report *r = &view_node_by_id(&s->view, id)->report;
		struct average *a = &p->temperatures[id];

		if (r->measured)
			average_add(a, (float)r->temperature, elapsed, s->policy.balance_period);
		else
			*a = (struct average){0};
		if (a->value >= (float)s->policy.max_temperature && a->age >= s->policy.balance_period)
			p->hot |= node_set_of(id);
		else if (a->value < (float)s->policy.max_temperature - COOLED_DEGREES)
			p->hot &= ~node_set_of(id);
	}
}

/* @owners holds the sums of their VMs, with the number of VMs as the weight. */
static void observe_owners(struct study *s, struct history_table *owners)
{
	struct buf old = s->m->planning->owners, *all = &s->m->planning->owners;
	const struct prediction *known = (struct prediction *)old.data;
	size_t n_known = old.len / sizeof *known, at = 0;

	*all = (struct buf){0};
	for (size_t i = 0; i < owners->n; i++) {
		struct prediction p;

		owners->rows[i].mean.weights[0] = 1;
		if (s->view.leader != s->view.self)
			continue;
		while (at < n_known && known[at].key < owners->rows[i].key)
			at++;
		p = at < n_known ? known[at] : (struct prediction){0};
		predict(s, NULL, owners->rows[i].key, &p);
		buf_append(all, &p, sizeof p);
	}
	buf_free(&old);
}

void load_observe(struct study *s, struct history_table *ret)
{
	struct planning *p = s->m->planning;
	usec_t now = clock_boottime(), elapsed = p->observed_at ? now - p->observed_at : 0;
	struct history_row cluster = {.key = history_key("cluster", "")};
	struct history_point point = load_of_cluster(s);
	struct buf owners = {0}, others = {0};

	p->observed_at = now;
	observe_nodes(s, elapsed);
	for (const struct view_vm *vm = s->view.vms; vm < s->view.vms + s->view.n_vms; vm++) {
		struct subject *subject = subject_of(s, false, vm->name);
		float cpus = cpus_of(vm->report.measured, vm->report.rates[VM_CPU_US]);

		if (!vm->owner) {
			subject->cpus = subject->lasting_cpus = (struct average){0};
			continue;
		}
		average_add(&subject->cpus, cpus, elapsed, s->policy.balance_period);
		subject->lasting_cpus.age = LASTING_PERIODS * s->policy.balance_period; /* so it grows from 0 */
		average_add(&subject->lasting_cpus, cpus, elapsed, subject->lasting_cpus.age);
		if (subject->owner_key)
			load_append_row(&owners, subject->owner_key, isnan(cpus) ? subject->cpus.value : cpus);
		if (p->sized_hour != s->now_sec / HISTORY_COARSE_SEC)
			load_append_row(&others, size_key(vm), (float)vm->vcpus);
	}
	p->sized_hour = s->now_sec / HISTORY_COARSE_SEC;
	add_rows(ret, &owners);
	observe_owners(s, ret);
	history_mean_add(&cluster.mean, &point, s->view.has_quorum);
	buf_append(&others, &cluster, sizeof cluster);
	pools_observe(s, &others);
	add_rows(ret, &others);
}
