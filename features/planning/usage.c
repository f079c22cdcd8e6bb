/* SPDX-License-Identifier: Apache-2.0
 * Feeds the usage ledger, and prices it for reports and budgets. */
#include "base/date.h"
#include "features/planning/internal.h"
#include "features/planning/kinds/price_list.h"
#include "store/history/interruptions.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define HOUR_SEC        3600.0
#define GIB_HOUR        (1024 * HOUR_SEC)
#define KILOWATT_HOUR   (1e6 * HOUR_SEC)
#define MONTH_HOURS     730
#define BUDGETS_EVERY   (15 * USEC_PER_SEC)
#define REPORT_ROWS_MAX 2048
#define DATE_BYTES      32

/* ---- accounting ---- */

static void add_rate(struct ledger_table *rates, const struct subject *subject, struct ledger_row row)
{
	memcpy(row.project, subject->project, sizeof row.project);
	ledger_table_add(rates, &row, 1, LEDGER_LABEL_ROWS_MAX);
	for (size_t i = 0; i < subject->n_labels; i++) {
		memcpy(row.label, subject->labels[i].name, sizeof row.label);
		memcpy(row.value, subject->labels[i].text, sizeof row.value);
		ledger_table_add(rates, &row, 1, LEDGER_LABEL_ROWS_MAX);
	}
}

static bool is_running(const struct view *v, const struct view_vm *vm)
{
	return vm->owner && view_vm_up(v, vm) != 0;
}

/* A node's power draw is divided among the vCPUs of its running VMs. */
static void divide_power(const struct view *v, struct ledger_table *rates, uint64_t ret_per_vcpu[NODES_MAX + 1])
{
	uint64_t vcpus[NODES_MAX + 1] = {0};

	for (const struct view_vm *vm = v->vms; vm < v->vms + v->n_vms; vm++)
		vcpus[vm->owner] += is_running(v, vm) ? vm->vcpus : 0;
	for (node_id_t id = 1; id <= v->n_nodes; id++) {
		uint64_t milliwatts = v->nodes[id].report.milliwatts;

		if (vcpus[id] > 0)
			ret_per_vcpu[id] = milliwatts / vcpus[id];
		else if (milliwatts > 0)
			ledger_table_add(rates, &(struct ledger_row){.counters[USAGE_POWER] = milliwatts}, 1, 0);
	}
}

void usage_account(struct study *s)
{
	const struct view *v = &s->view;
	uint64_t milliwatts_per_vcpu[NODES_MAX + 1] = {0};
	struct ledger_table rates = {0};

	divide_power(v, &rates, milliwatts_per_vcpu);
	for (const struct view_vm *vm = v->vms; vm < v->vms + v->n_vms; vm++) {
		uint64_t runs = is_running(v, vm);
		uint64_t is_wanted = vm->is_wanted && !v->is_shut_down;
		const struct ledger_row row = {.counters = {runs, runs * vm->vcpus, runs * (vm->memory_bytes >> 20), 0,
							    is_wanted, 0,
							    runs * vm->vcpus * milliwatts_per_vcpu[vm->owner]}};

		if (runs || is_wanted)
			add_rate(&rates, subject_of(s, false, vm->name), row);
	}
	for (const struct view_volume *volume = v->volumes; volume < v->volumes + v->n_volumes; volume++) {
		const struct subject *vm = subject_of(s, false, volume->vm);

		if (!volume->is_deleted)
			add_rate(&rates, vm ? vm : subject_of(s, true, volume->name),
				 (struct ledger_row){.counters[USAGE_DISK] = (volume->size >> 20) * volume->wanted});
	}
	ledger_advance(&s->m->planning->ledger, s->now_sec, &rates, v->is_shut_down);
	free(rates.rows);
}

/* ---- prices ---- */

struct prices {
	bool exist;
	struct price_list_spec list;
};

static double cost_of(const struct prices *prices, const struct ledger_row *row)
{
	if (!prices->exist)
		return NAN;
	return (double)row->counters[USAGE_VCPUS] / HOUR_SEC * decimal_value(prices->list.vcpu_hour) +
	       (double)row->counters[USAGE_MEMORY] / GIB_HOUR * decimal_value(prices->list.memory_gib_hour) +
	       (double)row->counters[USAGE_DISK] / GIB_HOUR / MONTH_HOURS * decimal_value(prices->list.disk_gib_month);
}

static void add_counters(struct ledger_row *sum, const struct ledger_row *row)
{
	for (size_t i = 0; i < USAGE_COUNTERS; i++)
		sum->counters[i] += row->counters[i];
}

static struct tm date_of(uint32_t day)
{
	time_t sec = (time_t)day * DAY_SEC;
	struct tm date;

	CHECK(gmtime_r(&sec, &date));
	return date;
}

uint32_t planning_month_of(uint32_t day)
{
	return day + 1 - (uint32_t)date_of(day).tm_mday;
}

/* ---- usage.report ---- */

struct usage_report {
	struct study study;
	struct usage_query query;
	struct prices prices;
	struct ledger_table groups;    /* named by their @value */
	struct ledger_table *downtime; /* for each day */
	struct ledger_row total;
	uint64_t measured_sec;
	bool has_rows;
};

struct figures {
	const char *name; /* of a day or a group */
	bool has_name, is_wanted, meets_target;
	double vm_hours, vcpu_hours, memory, disk, energy, cost, availability;
	uint64_t downtime_sec;
};

#define S struct figures
static const struct result_key figures_keys[] = {
	{"vm_hours", RESULT_NUMBER, FROM(vm_hours)},
	{"vcpu_hours", RESULT_NUMBER, FROM(vcpu_hours)},
	{"memory_gib_hours", RESULT_NUMBER, FROM(memory)},
	{"disk_gib_hours", RESULT_NUMBER, FROM(disk)},
	{"energy_kwh", RESULT_NUMBER | OR_UNKNOWN, FROM(energy)},
	{"cost", RESULT_NUMBER | OR_UNKNOWN, FROM(cost)},
	{"availability", RESULT_NUMBER | OR_UNKNOWN, FROM(availability), .help = "in percent"},
	{"downtime_sec", RESULT_INTEGER, FROM(downtime_sec)},
	{"meets_target", RESULT_BOOLEAN, FROM(meets_target), KNOWN(is_wanted)},
	{0},
};
static const struct result figures_result = {"UsageFigures", figures_keys};

static const struct result_key day_keys[] = {
	{"date", RESULT_STRING, FROM(name)},
	{"", RESULT_KEYS, .of = &figures_result},
	{0},
};
static const struct result day_result = {"UsageDay", day_keys};

static const struct result_key group_keys[] = {
	{"name", RESULT_STRING, FROM(name), KNOWN(has_name),
	 .help = "the project, or the label's value; null for the rest"},
	{"", RESULT_KEYS, .of = &figures_result},
	{0},
};
static const struct result group_result = {"UsageGroup", group_keys};
#undef S

struct report_row {
	const struct usage_report *r;
	bool has_prices;
	double target, measured_hours;
	char since[DATE_BYTES], before[DATE_BYTES];
	struct figures total;
};

#define S struct report_row
static const struct result_key usage_report_keys[] = {
	{"since", RESULT_STRING, FROM(since), .help = "the first day, in UTC"},
	{"before", RESULT_STRING, FROM(before), .help = "the day after the last"},
	{"label", RESULT_STRING | OR_NULL, VIA(r, query.label)},
	{"currency", RESULT_STRING, VIA(r, prices.list.currency), KNOWN(has_prices)},
	{"availability_target", RESULT_NUMBER, FROM(target)},
	{"days", RESULT_OBJECT | AS_STREAM, .of = &day_result},
	{"measured_hours", RESULT_NUMBER, FROM(measured_hours)},
	{"groups", RESULT_OBJECT | AS_STREAM, .of = &group_result},
	{"total", RESULT_OBJECT, FROM(total), .of = &figures_result},
	{0},
};
#undef S
const struct result usage_report_result = {"UsageReport", usage_report_keys};

static const char *format_day(uint32_t day, char ret[DATE_BYTES])
{
	(void)date_format(USEC_PER_SEC * DAY_SEC * day, DATE_DAY, ret, DATE_BYTES);
	return ret;
}

/* @name may be NULL. */
static struct figures compute_figures(const struct usage_report *r, const char *name, const struct ledger_row *row)
{
	const uint64_t *c = row->counters;
	uint64_t wanted = c[USAGE_WANTED] > c[USAGE_DOWN] ? c[USAGE_WANTED] : c[USAGE_DOWN];
	double availability = wanted ? 100 * (double)(wanted - c[USAGE_DOWN]) / (double)wanted : NAN;

	return (struct figures){.name = name,
				.has_name = name,
				.is_wanted = wanted,
				.meets_target = availability >= r->query.target,
				.vm_hours = study_round((double)c[USAGE_VMS] / HOUR_SEC, 4),
				.vcpu_hours = study_round((double)c[USAGE_VCPUS] / HOUR_SEC, 4),
				.memory = study_round((double)c[USAGE_MEMORY] / GIB_HOUR, 4),
				.disk = study_round((double)c[USAGE_DISK] / GIB_HOUR, 4),
				.energy = c[USAGE_POWER] ? study_round((double)c[USAGE_POWER] / KILOWATT_HOUR, 6) : NAN,
				.cost = study_round(cost_of(&r->prices, row), 4),
				.availability = study_round(availability, 4),
				.downtime_sec = c[USAGE_DOWN]};
}

static void pack_figures(struct usage_report *r, const struct result *as, const char *name,
			 const struct ledger_row *row)
{
	const struct figures figures = compute_figures(r, name, row);

	result_pack(&r->study.out, as, &figures);
}

static void report_day(struct usage_report *r, uint32_t number)
{
	const struct ledger_table *downtime = &r->downtime[number - r->query.first_day];
	struct ledger_row sum = {0};
	struct ledger_day day;
	char date[DATE_BYTES];

	ledger_read(&r->study.m->planning->ledger, number, &day);
	for (size_t i = 0; i < downtime->n; i++)
		ledger_table_add(&day.table, &downtime->rows[i], 1, SIZE_MAX);
	for (size_t i = 0; i < day.table.n; i++) {
		struct ledger_row row = day.table.rows[i];

		if (!project_set_has(&r->query.projects, row.project))
			continue;
		r->has_rows = true;
		if (!row.label[0]) {
			add_counters(&sum, &row);
			memcpy(row.value, row.project, sizeof row.value);
		}
		row.project[0] = '\0';
		if (day.table.rows[i].project[0] && strcmp(row.label, r->query.label) == 0)
			ledger_table_add(&r->groups, &row, 1, REPORT_ROWS_MAX);
	}
	add_counters(&r->total, &sum);
	r->measured_sec += day.measured_sec;
	free(day.table.rows);
	pack_figures(r, &day_result, format_day(number, date), &sum);
}

/* What lacks the label follows in a row without a name. */
static void pack_groups(struct usage_report *r)
{
	struct ledger_row rest = r->total;

	for (size_t i = 0; i < r->groups.n; i++) {
		for (size_t k = 0; k < USAGE_COUNTERS; k++)
			rest.counters[k] -= r->groups.rows[i].counters[k];
		pack_figures(r, &group_result, r->groups.rows[i].value, &r->groups.rows[i]);
	}
	if (rest.counters[USAGE_VMS] || rest.counters[USAGE_DISK] || rest.counters[USAGE_WANTED] ||
	    rest.counters[USAGE_POWER])
		pack_figures(r, &group_result, nullptr, &rest);
}

static void report_run(struct study *s)
{
	struct usage_report *r = (struct usage_report *)s;
	struct report_row row = {r, r->prices.exist, .target = study_round(r->query.target, 6)};
	unsigned position = 0;

	(void)format_day(r->query.first_day, row.since);
	(void)format_day(r->query.end_day, row.before);
	(void)result_pack_until(&s->out, &usage_report_result, &row, &position);
	for (uint32_t day = r->query.first_day; day < r->query.end_day && !s->m->history.is_stopping; day++)
		report_day(r, day);
	row.measured_hours = study_round((double)r->measured_sec / HOUR_SEC, 4);
	row.total = compute_figures(r, nullptr, &r->total);
	(void)result_pack_until(&s->out, &usage_report_result, &row, &position);
	pack_groups(r);
	(void)result_pack_until(&s->out, &usage_report_result, &row, &position);
	if (r->query.missing_project[0] && !r->has_rows)
		(void)err_set(&s->error, PROTO_E_NOT_FOUND, "project '%s' not found (kedge project ls)",
			      r->query.missing_project);
	free(r->groups.rows);
}

static void take_month(struct usage_report *r, const struct guest_record *guest, uint32_t month)
{
	struct store *store = r->study.m->config.store;
	struct downtime d = store_downtime(store, guest, month, r->study.view.wall);
	uint32_t day = (uint32_t)(month_start(month) / USEC_PER_SEC / DAY_SEC);
	struct ledger_row rows[2] = {0}; /* of the project, and of the label */
	size_t n = d.unplanned && r->query.label[0] && store_guest_label(store, guest, r->query.label, rows[1].value)
			   ? 2
			   : 1;

	memcpy(rows[1].label, r->query.label, NAME_BYTES_MAX);
	for (size_t i = 0; i < MONTH_DAYS_MAX && day < r->query.end_day; i++, day++)
		for (size_t k = 0; k < n && d.day_ms[i] && day >= r->query.first_day; k++) {
			memcpy(rows[k].project, guest->project, NAME_BYTES_MAX);
			rows[k].counters[USAGE_DOWN] = (d.day_ms[i] + 999) / 1000;
			ledger_table_add(&r->downtime[day - r->query.first_day], &rows[k], 1, SIZE_MAX);
		}
}

/* The ledger has only the downtime of the days before the first record of interruptions. */
static void take_downtime(struct usage_report *r)
{
	uint32_t first = month_of(USEC_PER_SEC * DAY_SEC * r->query.first_day);
	uint32_t last = month_of(USEC_PER_SEC * DAY_SEC * r->query.end_day - 1);
	struct guest_record *all;

	r->downtime = xcalloc(r->query.end_day - r->query.first_day, sizeof *r->downtime);
	for (size_t i = 0, n = store_guests(r->study.m->config.store, &all); i < n; i++)
		for (uint32_t month = first; month <= last; month++)
			take_month(r, &all[i], month);
	free(all);
}

static void report_done(struct study *s)
{
	struct usage_report *r = (struct usage_report *)s;

	for (uint32_t i = 0; r->downtime && i < r->query.end_day - r->query.first_day; i++)
		free(r->downtime[i].rows);
	free(r->downtime);
}

static void report_begin(struct study *s)
{
	struct usage_report *r = (struct usage_report *)s;
	const char *target = r->prices.list.availability_target;

	r->prices.exist = study_load(s, &price_list_kind, PRICE_LIST_NAME, &r->prices.list);
	take_downtime(r);
	if (r->query.target == 0)
		r->query.target = target[0] ? decimal_value(target) : AVAILABILITY_TARGET_DEFAULT;
	if (!s->m->config.records_history)
		(void)err_set(&s->error, PROTO_E_CONFLICT,
			      "kedge.conf turns off this node's history: use another node");
}

void planning_usage(struct metrics *m, struct request *request, const struct usage_query *query)
{
	struct usage_report *r = xcalloc(1, sizeof *r);

	r->study = (struct study){.begin = report_begin, .run = report_run, .done = report_done, .request = request};
	r->query = *query;
	study_start(m, &r->study);
}

/* ---- budgets ---- */

struct budgeting {
	struct study study;
	struct prices prices;
	size_t n;
	struct budget_spec specs[BUDGETS_MAX];
	struct ledger_row sums[BUDGETS_MAX];
	bool selects_nothing[BUDGETS_MAX];
};

static bool covers(const struct budget_spec *budget, const struct ledger_row *row)
{
	bool has_project = budget->n_projects == 0;

	for (size_t i = 0; i < budget->n_projects; i++)
		has_project |= strcmp(budget->projects[i], row->project) == 0;
	return has_project && strcmp(budget->selector->name, row->label) == 0 &&
	       strcmp(budget->selector->text, row->value) == 0;
}

static bool selects_nothing(const struct planning *p, const struct budget_spec *budget)
{
	struct ledger_row row = {0};

	for (const struct subject *s = p->subjects; s && s < p->subjects + p->n_subjects; s++)
		for (size_t i = 0; i < s->n_labels; i++) {
			memcpy(row.project, s->project, sizeof row.project);
			memcpy(row.label, s->labels[i].name, sizeof row.label);
			memcpy(row.value, s->labels[i].text, sizeof row.value);
			if (covers(budget, &row))
				return false;
		}
	return budget->selector->name[0] != '\0';
}

static void budgets_begin(struct study *s)
{
	struct budgeting *b = (struct budgeting *)s;
	char names[BUDGETS_MAX][NAME_BYTES_MAX];

	b->prices.exist = study_load(s, &price_list_kind, PRICE_LIST_NAME, &b->prices.list);
	b->n = store_resource_names(s->m->config.store, budget_kind.name, "", names, BUDGETS_MAX);
	for (size_t i = 0; i < b->n; i++)
		(void)study_load(s, &budget_kind, names[i], &b->specs[i]);
}

static void budgets_run(struct study *s)
{
	struct budgeting *b = (struct budgeting *)s;
	uint32_t today = (uint32_t)(s->now_sec / DAY_SEC);

	for (size_t k = 0; k < b->n; k++)
		b->selects_nothing[k] = selects_nothing(s->m->planning, &b->specs[k]);
	for (uint32_t number = planning_month_of(today); number <= today; number++) {
		struct ledger_day day;

		ledger_read(&s->m->planning->ledger, number, &day);
		for (size_t i = 0; i < day.table.n; i++)
			for (size_t k = 0; k < b->n; k++)
				if (covers(&b->specs[k], &day.table.rows[i]))
					add_counters(&b->sums[k], &day.table.rows[i]);
		free(day.table.rows);
	}
}

static void budgets_done(struct study *s)
{
	struct budgeting *b = (struct budgeting *)s;
	struct planning *p = s->m->planning;

	p->is_budgeting = false;
	if (s->error.code < 0)
		return;
	p->budgets.len = 0;
	for (size_t i = 0; i < b->n; i++) {
		struct budget_status status = {.has_prices = b->prices.exist,
					       .selects_nothing = b->selects_nothing[i],
					       .spent = round(cost_of(&b->prices, &b->sums[i]) * 100) / 100,
					       .amount = decimal_value(b->specs[i].amount)};

		status.warn_at = status.amount * b->specs[i].warn_at / 100;
		memcpy(status.name, b->specs[i].name, sizeof status.name);
		buf_append(&p->budgets, &status, sizeof status);
	}
}

void budgets_step(struct metrics *m, usec_t now)
{
	struct planning *p = m->planning;
	char first[1][NAME_BYTES_MAX];
	struct budgeting *b;

	if (now < p->next_budgets || p->is_budgeting || !m->config.records_history)
		return;
	if (store_resource_names(m->config.store, budget_kind.name, "", first, 1) == 0) {
		buf_free(&p->budgets);
		return;
	}
	p->next_budgets = now + BUDGETS_EVERY;
	p->is_budgeting = true;
	b = xcalloc(1, sizeof *b);
	b->study = (struct study){.begin = budgets_begin, .run = budgets_run, .done = budgets_done};
	study_start(m, &b->study);
}

const struct budget_status *planning_budget(const struct metrics *m, size_t i)
{
	if (!m || i >= m->planning->budgets.len / sizeof(struct budget_status))
		return NULL;
	return (const struct budget_status *)m->planning->budgets.data + i;
}
