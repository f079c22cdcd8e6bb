/* SPDX-License-Identifier: Apache-2.0
 * Shows the results of the last scan: as a list, a summary, alerts and metrics. */
#include "features/scans/api/scans.h"

#include "agent/api/requests/scope.h"
#include "base/codec.h"
#include "features/scans/api/guest.h"

#include <stdlib.h>
#include <string.h>

#define NAMES_SHOWN 3 /* in an alert */

enum { ALERT_HIGH, ALERT_FOUND, ALERT_UNKNOWN, ALERT_UNFIXED, ALERT_NONE };
enum { METRIC_FIXABLE, METRIC_UNKNOWN };
enum verdict { CLEAN, VULNERABLE, UNKNOWN, VERDICTS };

static const char *const verdict_names[VERDICTS] = {"clean", "vulnerable", "unknown"};

/* clang-format off */
const struct alert_type scans_alerts[] = {
	[ALERT_HIGH] = {
		.code = "vulnerabilities-high", .severity = ALERT_CRITICAL, .is_advisory = true,
		.cause = "The last [scan](../guides/vulnerabilities.md) found a system that lacks a fix of high severity.",
		.remedy = "update and reboot the systems in `kedge compliance vulnerabilities`, and scan again",
	},
	[ALERT_FOUND] = {
		.code = "vulnerabilities-found", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "The last scan found a system that lacks a fix of lower severity, down to `alert-from`.",
		.remedy = "update and reboot the systems in `kedge compliance vulnerabilities`, and scan again",
	},
	[ALERT_UNKNOWN] = {
		.code = "vulnerabilities-unknown", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A node or a running VM could not be scanned, is out of support, or has no result that is "
			 "newer than `max-age`.",
		.remedy = "see the reason in `kedge compliance vulnerabilities`; exclude other guests with match-labels",
	},
	[ALERT_UNFIXED] = {
		.code = "vulnerabilities-unfixed", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "The last scan found a vulnerability of high severity for which Debian has no fix yet.",
		.remedy = "see `kedge compliance vulnerabilities --json`; remove the package, or limit access to it",
	},
	{0},
};

const struct metric scans_metrics[] = {
	[METRIC_FIXABLE] = {"kedge_vulnerabilities", "gauge",
			    "Findings with an available fix, in all scanned systems. Only the leader exports it.",
			    .labels = {"severity"}},
	[METRIC_UNKNOWN] = {"kedge_unscanned_systems", "gauge",
			    .help = "Nodes and VMs without a current scan result. Only the leader exports it."},
	{0},
};
/* clang-format on */

/* ---- loading ---- */

static void add_system(struct scan_view *v, const char *kind, const char *name, uint64_t identity, const char *obstacle)
{
	struct scan_system *s = &v->systems[v->n++];

	*s = (struct scan_system){.kind = kind, .obstacle = obstacle};
	text_fit(s->name, sizeof s->name, name);
	/* 53 bits are exact in JSON. */
	s->record.id = fnv64(fnv64(FNV64_START, name, strlen(name)), &identity, sizeof identity) >> 11;
}

static void load_systems(struct api *api, struct scan_view *v)
{
	struct store_node nodes[NODES_MAX];
	struct store_resource row;
	size_t n_vms;
	const struct store_vm *vms = node_vms(api->node, &n_vms);

	v->systems = xcalloc(NODES_MAX + n_vms, sizeof *v->systems);
	for (size_t i = 0, n = store_hosts(api->store, nodes, NODES_MAX); i < n; i++)
		add_system(v, "node", nodes[i].name, nodes[i].joined, store_node_is_off(&nodes[i]) ? "asleep" : NULL);
	for (size_t i = 0; i < n_vms; i++)
		if (store_resource(api->store, "vm", vms[i].spec.name, &row) &&
		    guest_has_labels(api->store, vms[i].spec.name, v->spec.match_labels, v->spec.n_match_labels))
			add_system(v, "vm", vms[i].spec.name, row.uid, guest_obstacle(api->store, &vms[i]));
}

static void load_records(struct api *api, struct scan_view *v)
{
	struct message_bin rest = {0};
	struct buf packed = {0};
	struct scan_record r;
	struct unpack u;
	uint64_t uid;

	(void)store_resource_part(api->store, SCAN_RESULTS_KIND, SCAN_NAME, RESOURCE_SPEC, &packed);
	if (unpack_u64(unpack_key(kind_open(&u, &packed), "uid"), &uid) && uid == v->row.uid) {
		(void)unpack_u64(unpack_key(u.root, "time"), &v->time);
		(void)unpack_bin(unpack_key(u.root, "records"), &rest.p, &rest.n);
	}
	buf_append(&v->stored, rest.p, rest.n);
	for (rest.p = v->stored.data; scan_record_next(&rest, &r);)
		for (struct scan_system *s = v->systems; s < v->systems + v->n; s++)
			if (s->record.id == r.id) {
				(void)guest_printable(r.error);
				s->record = r;
				s->has_record = true;
			}
	unpack_free(&u);
	buf_free(&packed);
}

void scans_free_view(struct scan_view *v)
{
	free(v->systems);
	buf_free(&v->stored);
}

const struct scan_view *scans_view(struct api *api)
{
	struct scan_view *v = &scans_of(api)->view;

	if (v->changes == store_changes(api->store) + 1)
		return v;
	scans_free_view(v);
	*v = (struct scan_view){.changes = store_changes(api->store) + 1}; /* never that of a new view */
	v->is_defined = store_resource(api->store, SCAN_KIND, SCAN_NAME, &v->row) &&
			kind_load(api, kind_ops_named(SCAN_KIND), SCAN_NAME, &v->spec);
	if (v->is_defined) {
		struct calendar schedule;

		(void)calendar_parse_schedule(v->spec.schedule, &schedule, NULL); /* the gap needs no zone */
		if (!v->spec.max_age)
			v->spec.max_age = 2 * calendar_longest_gap(&schedule);
		load_systems(api, v);
		load_records(api, v);
	}
	return v;
}

/* ---- judging ---- */

static bool is_expired(const struct scan_view *v, usec_t time)
{
	return !time || clock_cluster() > time + v->spec.max_age;
}

bool scans_are_stale(const struct scan_view *v)
{
	return is_expired(v, v->time);
}

/* NULL: its result is known. */
static const char *why_unknown(const struct scan_view *v, const struct scan_system *s)
{
	if (!s->record.error[0] && !is_expired(v, s->record.time))
		return NULL;
	if (s->obstacle)
		return s->obstacle;
	if (!s->has_record)
		return "not scanned yet";
	if (s->record.is_skipped)
		return "it was off or isolated during the last scan";
	return s->record.error[0] ? s->record.error : "the last scan is too old (kedge job ls)";
}

/* The findings of the last scan stay at any age, and those of a system that it has missed until max-age. */
static bool has_findings(const struct scan_view *v, const struct scan_system *s)
{
	return s->record.time == v->time || !is_expired(v, s->record.time);
}

static uint32_t fixable_of(const struct scan_view *v, const struct scan_system *s, enum severity severity)
{
	return has_findings(v, s) ? s->record.fixable[severity] : 0;
}

/* SEVERITIES: it lacks no fix. */
static enum severity worst_of(const struct scan_view *v, const struct scan_system *s)
{
	enum severity worst = 0;

	while (worst < SEVERITIES && fixable_of(v, s, worst) == 0)
		worst++;
	return worst;
}

static enum verdict verdict_of(const struct scan_view *v, const struct scan_system *s)
{
	if (why_unknown(v, s))
		return UNKNOWN;
	return worst_of(v, s) < SEVERITIES || s->record.unfixed_high > 0 ? VULNERABLE : CLEAN;
}

/* ---- showing ---- */

static void put_findings(const void *row, struct result_out *out)
{
	const struct scan_record *r = row;
	struct buf text = {0};

	buf_append(&text, r->text.p, r->text.n);
	buf_append(&text, "", 1);
	for (char *rest = (char *)text.data; rest && rest[0];)
		result_put_text(out, guest_printable(strsep(&rest, "\n")));
	buf_free(&text);
}

#define FIXABLE .help = "vulnerabilities that have a fix"
#define S       struct scan_record
static const struct result_key findings_keys[] = {
	{"high", RESULT_INTEGER, FROM(fixable[SEVERITY_HIGH]), COLUMN(4, "HIGH"), FIXABLE},
	{"medium", RESULT_INTEGER, FROM(fixable[SEVERITY_MEDIUM]), COLUMN(5, "MEDIUM"), FIXABLE},
	{"unrated", RESULT_INTEGER, FROM(fixable[SEVERITY_UNRATED]), COLUMN(6, "UNRATED"), FIXABLE},
	{"low", RESULT_INTEGER, FROM(fixable[SEVERITY_LOW]), COLUMN(7, "LOW"), FIXABLE},
	{"unfixed", RESULT_INTEGER, FROM(unfixed), COLUMN(8, "UNFIXED")},
	{"unfixed_high", RESULT_INTEGER, FROM(unfixed_high)},
	{"findings", RESULT_STRING | AS_LIST, .put = put_findings, .help = "the worst, each as SEVERITY ID PACKAGE"},
	{0},
};
#undef S
static const struct result findings_result = {"ScanFindings", findings_keys};

struct system_row {
	const struct scan_system *system;
	const char *verdict, *reason;
	bool is_known;
};

#define S struct system_row
static const struct result_key system_keys[] = {
	{"kind", RESULT_STRING, VIA(system, kind), COLUMN(1, "KIND"), .help = "node or vm"},
	{"name", RESULT_STRING, VIA(system, name), COLUMN(2, "NAME")},
	{"id", RESULT_UINT64, VIA(system, record.id), .help = "differs when a name is reused"},
	{"skipped", RESULT_STRING | OR_NULL, VIA(system, obstacle), .help = "why the VM cannot be scanned"},
	{"result", RESULT_STRING, FROM(verdict), .values = "clean|vulnerable|unknown", COLUMN(3, "RESULT")},
	{"reason", RESULT_STRING | OR_NULL, FROM(reason), COLUMN(9, "NOTE", COLUMN_OWN),
	 .help = "why the result is unknown; the counts and findings are then absent"},
	{"scanned", RESULT_TIME | OR_NULL, VIA(system, record.time)},
	{"", RESULT_KEYS, VIA(system, record), WHEN(is_known), .of = &findings_result},
	{0},
};
#undef S
static const struct result system_result = {"ScannedSystem", system_keys};

struct view_row {
	const struct scan_view *view;
	struct api *api;
	uint64_t counts[VERDICTS];
};

static void put_systems(const void *row, struct result_out *out)
{
	const struct view_row *r = row;

	for (size_t i = 0; i < r->view->n; i++) {
		const struct scan_system *s = &r->view->systems[i];
		const char *reason = why_unknown(r->view, s);

		if (scope_shows(r->api, r->api->caller, s->kind, s->name))
			result_put_row(out,
				       &(struct system_row){s, verdict_names[verdict_of(r->view, s)], reason, !reason});
	}
}

#define S struct view_row
static const struct result_key scans_list_keys[] = {
	{"enabled", RESULT_BOOLEAN, VIA(view, is_defined)},
	{"scanned", RESULT_TIME | OR_NULL, VIA(view, time)},
	{"systems", RESULT_OBJECT | AS_LIST, .put = put_systems, .of = &system_result},
	{0},
};
const struct result scans_list_result = {"ScanReport", scans_list_keys};

static const struct result_key scans_status_keys[] = {
	{"scanned", RESULT_TIME | OR_NULL, VIA(view, time)},
	{"clean", RESULT_INTEGER, FROM(counts[CLEAN]), .help = "systems"},
	{"vulnerable", RESULT_INTEGER, FROM(counts[VULNERABLE]), .help = "systems"},
	{"unknown", RESULT_INTEGER, FROM(counts[UNKNOWN]), .help = "systems"},
	{0},
};
const struct result scans_status_result = {"VulnerabilityScanStatus", scans_status_keys};
#undef S

int scans_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &scans_list_result, &(struct view_row){scans_view(api), .api = api});
	return 0;
}

static uint64_t count(const struct scan_view *v, enum verdict verdict)
{
	uint64_t n = 0;

	for (size_t i = 0; i < v->n; i++)
		n += verdict_of(v, &v->systems[i]) == verdict;
	return n;
}

void scans_pack_status(struct api *api, const char *, struct pack *p)
{
	struct view_row row = {.view = scans_view(api)};

	for (enum verdict i = 0; i < VERDICTS; i++)
		row.counts[i] = count(row.view, i);
	result_pack(p, &scans_status_result, &row);
}

static bool raises(const struct scan_view *v, const struct scan_system *s, int alert)
{
	enum severity worst = worst_of(v, s);

	if (alert == ALERT_UNKNOWN)
		return s->has_record && !s->obstacle && why_unknown(v, s);
	if (alert == ALERT_UNFIXED)
		return has_findings(v, s) && s->record.unfixed_high > 0;
	if (alert == ALERT_HIGH)
		return worst == SEVERITY_HIGH;
	if (worst == SEVERITY_LOW)
		return strcmp(v->spec.alert_from, "low") == 0;
	return worst != SEVERITY_HIGH && worst != SEVERITIES && strcmp(v->spec.alert_from, "high") != 0;
}

/* One alert names all systems, because a single new vulnerability usually affects most of them. */
void scans_find_alerts(struct trouble_list *l)
{
	static const char *const texts[] = {"security fixes of high severity are missing", "security fixes are missing",
					    "vulnerabilities are unknown",
					    "vulnerabilities of high severity have no fix yet"};
	const struct scan_view *v = scans_view(l->api);

	for (int alert = 0; alert < ALERT_NONE; alert++) {
		struct buf names = {0};
		size_t n = 0;

		for (size_t i = 0; i < v->n; i++)
			if (raises(v, &v->systems[i], alert) && n++ < NAMES_SHOWN)
				buf_printf(&names, "%s%s %s", n > 1 ? ", " : "", v->systems[i].kind,
					   v->systems[i].name);
		if (n > NAMES_SHOWN)
			buf_printf(&names, " and %zu more", n - NAMES_SHOWN);
		if (n > 0)
			(void)trouble_add(l, &scans_alerts[alert], "", "%s on %.*s", texts[alert], (int)names.len,
					  (char *)names.data);
		buf_free(&names);
	}
}

void scans_collect(struct api *api, struct buf *out)
{
	const struct scan_view *v = node_leads(api->node) ? scans_view(api) : NULL;

	if (!v || !v->is_defined)
		return;
	for (enum severity s = 0; s < SEVERITIES && v->time; s++) {
		double sum = 0;

		for (size_t i = 0; i < v->n; i++)
			sum += fixable_of(v, &v->systems[i], s);
		metric_put(out, &scans_metrics[METRIC_FIXABLE], severity_names[s], "", sum);
	}
	metric_put(out, &scans_metrics[METRIC_UNKNOWN], "", "", (double)count(v, UNKNOWN));
}
