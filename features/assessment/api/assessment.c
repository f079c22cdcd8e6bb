/* SPDX-License-Identifier: Apache-2.0
 * Goes through the requirements, and packs the report of this site. */
#include "features/assessment/api/assessment.h"

#include "features/identity/api/feature.h"
#include "features/identity/api/users.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NOTICE                                                                                                  \
	"This report is technical evidence about Kedge's own accounts, audit trail and storage, not about the " \
	"guests. It is no certification or attestation."

static const char *const result_names[] = {"manual", "passed", "failed"};

static const struct {
	const char *name;
	const struct requirement *requirements;
} sections[] = {{"logins", login_requirements},
		{"audit-trail", trail_requirements},
		{"encryption", encryption_requirements},
		{"backups", backup_requirements}};

/* ---- findings ---- */

KEDGE_PRINTF(3, 0) static void conclude(struct finding *f, enum finding_result result, const char *fmt, va_list args)
{
	char text[2 * sizeof f->evidence];

	if (f->result == FINDING_FAILED)
		return;
	f->result = result;
	(void)vsnprintf(text, sizeof text, fmt, args);
	text_fit(f->evidence, sizeof f->evidence, text);
}

void finding_fail(struct finding *f, const char *remedy, const char *fmt, ...)
{
	va_list args;

	CHECK(remedy[0]);
	if (f->result == FINDING_FAILED)
		f->further++;
	else
		text_fit(f->remedy, sizeof f->remedy, remedy);
	va_start(args, fmt);
	conclude(f, FINDING_FAILED, fmt, args);
	va_end(args);
}

void finding_pass(struct finding *f, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	conclude(f, FINDING_PASSED, fmt, args);
	va_end(args);
}

void finding_leave_open(struct finding *f, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	conclude(f, FINDING_MANUAL, fmt, args);
	va_end(args);
}

static bool is_alert_code(const char *code)
{
	for (size_t i = 0; alert_type_at(i); i++)
		if (strcmp(alert_type_at(i)->code, code) == 0)
			return true;
	return false;
}

void finding_forbid_alert(struct finding *f, const struct site_facts *site, const char *code)
{
	CHECK(is_alert_code(code));
	for (const struct trouble *t = site->alerts; t < site->alerts + site->n_alerts; t++)
		if (strcmp(t->code->code, code) == 0)
			finding_fail(f, t->remedy[0] ? t->remedy : "see the alert in `kedge status`", "%s", t->text);
}

void finding_doubt_alert(struct finding *f, const struct site_facts *site, const char *code, const char *why)
{
	CHECK(is_alert_code(code));
	for (const struct trouble *t = site->alerts; t < site->alerts + site->n_alerts; t++)
		if (strcmp(t->code->code, code) == 0)
			finding_leave_open(f, "%s: %s", why, t->text);
}

size_t assessment_visit(const struct site_facts *site, const struct kind_ops *ops,
			void (*visit)(const struct site_facts *site, const void *spec, struct finding *f),
			struct finding *f)
{
	char (*names)[NAME_BYTES_MAX] = xcalloc(ops->limit, sizeof *names);
	size_t n = store_resource_names(site->api->store, ops->kind->name, "", names, ops->limit);
	void *spec = xcalloc(1, ops->kind->size);

	for (size_t i = 0; i < n && visit; i++)
		if (kind_load(site->api, ops, names[i], spec))
			visit(site, spec, f);
	free(spec);
	free(names);
	return n;
}

/* ---- the report ---- */

struct check_row {
	const struct requirement *r;
	const char *section, *result, *evidence, *remedy;
};

#define S struct check_row
static const struct result_key check_keys[] = {
	{"section", RESULT_STRING, FROM(section)},
	{"id", RESULT_STRING, VIA(r, id), COLUMN(1, "CHECK")},
	{"pci_dss", RESULT_STRING | OR_NULL, VIA(r, control), COLUMN(2, "PCI DSS")},
	{"title", RESULT_STRING, VIA(r, title), COLUMN(4, "REQUIREMENT")},
	{"result", RESULT_STRING, FROM(result), .values = "passed|failed|manual", COLUMN(3, "RESULT")},
	{"evidence", RESULT_STRING, FROM(evidence)},
	{"remedy", RESULT_STRING | OR_NULL, FROM(remedy)},
	{0},
};
#undef S
static const struct result check_result = {"AssessmentCheck", check_keys};

struct report_row {
	usec_t time;
	const char *notice;
	struct store_cluster cluster;
	uint64_t counts[FINDING_RESULTS];
};

#define S struct report_row
static const struct result_key assessment_keys[] = {
	{"site", RESULT_STRING, FROM(cluster.name)},
	{"time", RESULT_TIME, FROM(time)},
	{"notice", RESULT_STRING, FROM(notice)},
	{"checks", RESULT_OBJECT | AS_STREAM, .of = &check_result},
	{"manual", RESULT_INTEGER, FROM(counts[FINDING_MANUAL]), .help = "those that Kedge cannot check"},
	{"passed", RESULT_INTEGER, FROM(counts[FINDING_PASSED])},
	{"failed", RESULT_INTEGER, FROM(counts[FINDING_FAILED])},
	{0},
};
#undef S
const struct result assessment_result = {"Assessment", assessment_keys};

static enum finding_result pack_requirement(const struct site_facts *site, const char *section,
					    const struct requirement *r, struct pack *p)
{
	struct finding f = {0};
	char evidence[sizeof f.evidence + 40];

	if (r->check)
		r->check(site, &f);
	else
		finding_leave_open(&f, "%s", r->advice);
	CHECK(f.evidence[0]);
	(void)snprintf(evidence, sizeof evidence, f.further ? "%s (and %zu more)" : "%s", f.evidence, f.further);
	result_pack(p, &check_result,
		    &(struct check_row){r, section, result_names[f.result], evidence,
					f.result == FINDING_FAILED ? f.remedy : nullptr});
	return f.result;
}

static void pack_report(const struct site_facts *site, struct pack *p)
{
	struct report_row row = {.time = clock_cluster(), .notice = NOTICE};
	unsigned position = 0;

	store_cluster(site->api->store, &row.cluster);
	(void)result_pack_until(p, &assessment_result, &row, &position);
	for (size_t i = 0; i < ARRAY_LEN(sections); i++)
		for (const struct requirement *r = sections[i].requirements; r->id; r++)
			row.counts[pack_requirement(site, sections[i].name, r, p)]++;
	(void)result_pack_until(p, &assessment_result, &row, &position);
}

int method_compliance_judge(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct site_facts *site;
	struct buf access = {0};
	struct unpack u;

	if (method_access_list(api, NULL, &(struct pack){.out = &access}, e) < 0) {
		buf_free(&access);
		return e->code;
	}
	site = xcalloc(1, sizeof *site);
	site->api = api;
	site->n_alerts = troubles_find(api, true, &site->alerts);
	site->n_hosts = store_hosts(api->store, site->hosts, NODES_MAX);
	site->has_login_policy = kind_load(api, &login_policy_ops, LOGIN_POLICY_NAME, &site->login_policy);
	site->access = unpack_key(kind_open(&u, &access), "access");
	site->trail = unpack_key(params, "trail");
	pack_report(site, out);
	unpack_free(&u);
	buf_free(&access);
	free(site->alerts);
	free(site);
	return 0;
}
