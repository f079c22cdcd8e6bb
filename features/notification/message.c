/* SPDX-License-Identifier: Apache-2.0
 * Renders a notification as plain text and as JSON. */
#include "features/notification/notification.h"
#include "features/notification/kinds/notification.h"
#include "proto/result.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VMS_IN_TITLE         3
#define VMS_IN_TEXT          30
#define CONSEQUENCES_IN_TEXT 10

static const char *const status_names[] = {[NOTICE_FIRING] = "firing",     [NOTICE_RESOLVED] = "resolved",
					   [NOTICE_TEST] = "test",         [NOTICE_HEARTBEAT] = "heartbeat",
					   [NOTICE_INCIDENT] = "incident", [NOTICE_SUMMARY] = "summary"};

static const char *severity_name(const struct notice_alert *a)
{
	return a->is_critical ? "critical" : "warning";
}

const char *notice_status_name(const struct notice *n)
{
	return status_names[n->status];
}

const char *notice_severity(const struct notice *n)
{
	if (n->incident && !n->incident->is_follow_up)
		return n->incident->is_critical || (n->firing.n && n->firing.v->is_critical) ? "critical" : "warning";
	return n->status == NOTICE_FIRING ? severity_name(n->firing.v) : "info";
}

/* ---- times ---- */

const struct calendar_zone *notice_zone(const struct notification_spec *to)
{
	char own[CALENDAR_ZONE_BYTES_MAX];

	if (to->time_zone[0])
		return calendar_zone_find(to->time_zone);
	calendar_zone_own(own);
	return calendar_zone_find(own);
}

void notice_local_time(const struct notification_spec *to, usec_t wall, char ret[NOTICE_TIME_BYTES])
{
	int32_t offset = calendar_zone_offset(notice_zone(to), (int64_t)(wall / USEC_PER_SEC));
	size_t n = date_format(wall + (usec_t)offset * USEC_PER_SEC, DATE_DAY " %H:%M:%S", ret, NOTICE_TIME_BYTES);

	if (offset == 0)
		(void)snprintf(ret + n, NOTICE_TIME_BYTES - n, " UTC");
	else
		(void)snprintf(ret + n, NOTICE_TIME_BYTES - n, " %c%02d:%02d", offset < 0 ? '-' : '+',
			       abs(offset) / 3600 % 24, abs(offset) / 60 % 60);
}

/* The texts of alerts and incidents have times in UTC. */
static void append_localized(const char *text, const struct notification_spec *to, struct buf *ret)
{
	char utc[sizeof "2026-01-01T00:00:00.000Z"], local[NOTICE_TIME_BYTES];
	usec_t wall;

	while (*text) {
		(void)snprintf(utc, sizeof utc, "%.24s", isdigit((unsigned char)*text) ? text : "");
		if (strlen(utc) == sizeof utc - 1 && utc[sizeof utc - 2] == 'Z' && date_parse_rfc3339(utc, &wall)) {
			notice_local_time(to, wall, local);
			buf_printf(ret, "%s", local);
			text += sizeof utc - 1;
		} else {
			buf_append(ret, text++, 1);
		}
	}
}

/* ---- the subject ---- */

static bool is_first_of_vm(const struct notice_alerts *alerts, size_t at)
{
	for (size_t i = 0; i < at; i++)
		if (strcmp(alerts->v[i].vm, alerts->v[at].vm) == 0)
			return false;
	return alerts->v[at].vm[0];
}

void notice_vms(const struct notice *n, struct buf *ret)
{
	if (n->incident)
		incident_print_vms(&n->incident->first, VMS_IN_TEXT, ret);
	for (size_t i = 0, count = 0; i < n->firing.n && !n->incident; i++)
		if (is_first_of_vm(&n->firing, i))
			buf_printf(ret, "%s%s", count++ ? ", " : "", n->firing.v[i].vm);
}

void notice_link(const struct notice *n, struct buf *ret)
{
	const struct notice_alert *first = n->status == NOTICE_FIRING && !n->is_of_quorum ? n->firing.v : NULL;

	buf_printf(ret, "%s%s#/", n->web, n->web[strlen(n->web) - 1] == '/' || strchr(n->web, '?') ? "" : "/");
	if (n->incident && n->incident->first.n > 0)
		buf_printf(ret, "incidents/%llu", (unsigned long long)n->incident->first.id);
	else if (first && first->kind && strcmp(first->kind, "vm") == 0 && name_is_valid(first->object))
		buf_printf(ret, "vms/%s", first->object);
}

static void write_alerts_title(const struct notice *n, struct buf *ret)
{
	const struct notice_alert *first = n->firing.v;
	size_t count = n->n_firing - n->n_consequences;

	buf_printf(ret, "%s%s: %s%s%s", n->is_reminder ? "still " : "", severity_name(first), first->code,
		   first->object[0] ? " " : "", first->object);
	if (count > 1)
		buf_printf(ret, " and %zu more", count - 1);
	if (strcmp(first->code, "job-failed") == 0) /* its object is only an ID */
		buf_printf(ret, " (%s)", first->text);
}

static void write_incident_title(const struct notice *n, struct buf *ret)
{
	const struct notice_incident *m = n->incident;

	buf_printf(ret, "incident%s: %s", m->is_follow_up ? " over" : "", m->first.title);
	if (m->n_further > 0)
		buf_printf(ret, " and %zu more", m->n_further);
	if (m->is_follow_up)
		return;
	buf_printf(ret, " (%s%s", notice_severity(n), m->first.cause >= CAUSE_EVICTED ? "; " : "");
	if (m->first.cause >= CAUSE_EVICTED)
		incident_print_vms(&m->first, VMS_IN_TITLE, ret);
	buf_printf(ret, ")");
}

void notice_title(const struct notice *n, char *ret, size_t size)
{
	struct buf title = {0};

	buf_printf(&title, "[%s] ", n->cluster);
	if (n->status == NOTICE_FIRING && n->is_aftermath)
		buf_printf(&title, "resolved: %s %s; warnings that remain: %zu", n->resolved.v[0].code,
			   n->resolved.v[0].object, n->n_firing);
	else if (n->status == NOTICE_FIRING)
		write_alerts_title(n, &title);
	else if (n->incident)
		write_incident_title(n, &title);
	else if (n->status == NOTICE_SUMMARY)
		buf_printf(&title, "summary: %s", n->headline);
	else if (n->status != NOTICE_RESOLVED)
		buf_printf(&title, "%s from node %s", status_names[n->status], n->node);
	else if (n->is_of_quorum)
		buf_printf(&title, "node %s has a quorum again", n->node);
	else if (n->n_silenced > 0)
		buf_printf(&title, "no alerts except %zu silenced", n->n_silenced);
	else
		buf_printf(&title, "all clear");
	(void)snprintf(ret, size, "%.*s", (int)title.len, (const char *)title.data);
	buf_free(&title);
	for (unsigned char *c = (unsigned char *)ret; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?'; /* it becomes a mail header */
}

/* ---- the text ---- */

/* The stored text of a node's absence lacks its subject. */
static void print_alert(const char *prefix, const struct notice_alert *a, struct buf *ret)
{
	if (strcmp(a->code, "node-down") == 0 || strcmp(a->code, "node-shut-down") == 0)
		buf_printf(ret, "\n%s: node %s %s\n", prefix, a->object, a->text);
	else if (strstr(a->text, a->object))
		buf_printf(ret, "\n%s: %s\n", prefix, a->text);
	else
		buf_printf(ret, "\n%s: %s: %s\n", prefix, a->object, a->text);
}

static void print_firing(const struct notice_alert *a, struct buf *ret)
{
	char time[32];

	print_alert(severity_name(a), a, ret);
	clock_format(a->since, time, sizeof time);
	buf_printf(ret, "  raised: %s\n", time);
	if (a->remedy[0])
		buf_printf(ret, "  remedy: %s\n", a->remedy);
	if (a->console[0])
		buf_printf(ret, "  last lines of its console:\n");
	for (const char *line = a->console; *line; line += strcspn(line, "\n"), line += *line != '\0')
		buf_printf(ret, "    | %.*s\n", (int)strcspn(line, "\n"), line);
}

static void print_consequences(const struct notice_alerts *all, const struct notice_alert *cause, struct buf *ret)
{
	size_t count = 0;

	for (const struct notice_alert *a = all->v; a < all->v + all->n; a++)
		if (a->cause && strcmp(a->cause, cause->code) == 0 && strcmp(a->cause_object, cause->object) == 0 &&
		    count++ < CONSEQUENCES_IN_TEXT)
			buf_printf(ret, "  consequence: %s\n", a->text);
	if (count > CONSEQUENCES_IN_TEXT)
		buf_printf(ret, "  and %zu more\n", count - CONSEQUENCES_IN_TEXT);
}

static void print_alerts(const struct notice *n, struct buf *ret)
{
	for (size_t i = 0; i < n->firing.n; i++)
		if (!n->firing.v[i].cause) {
			print_firing(&n->firing.v[i], ret);
			print_consequences(&n->firing, &n->firing.v[i], ret);
		}
	if (n->n_firing > n->firing.n && n->firing.n > 0)
		buf_printf(ret, "\n%zu more: see kedge status\n", n->n_firing - n->firing.n);
	for (size_t i = 0; i < n->resolved.n; i++)
		if (!n->resolved.v[i].cause)
			print_alert("resolved", &n->resolved.v[i], ret);
}

static void print_incident(const struct notice_incident *m, struct buf *ret)
{
	buf_printf(ret, "\n");
	incident_print(&m->first, ret);
	if (m->n_further > 0)
		buf_printf(ret, "\n%zu more (kedge incidents):\n%.*s", m->n_further, (int)m->further.len,
			   (char *)m->further.data);
}

static void print_link(const struct notice *n, struct buf *ret)
{
	buf_printf(ret, "Details: ");
	notice_link(n, ret);
	buf_printf(ret, "\n");
}

/* The link comes first, because chat services get only the beginning of a long text. */
static void print_content(const struct notice *n, struct buf *ret)
{
	struct buf vms = {0};

	buf_printf(ret, "\n");
	notice_vms(n, &vms);
	if (vms.len > 0)
		buf_printf(ret, "Affected VMs: %.*s\n", (int)vms.len, (const char *)vms.data);
	buf_free(&vms);
	print_link(n, ret);
	if (n->incident && n->incident->first.n > 0)
		print_incident(n->incident, ret);
	if (n->summary)
		buf_printf(ret, "\n%s", n->summary);
	print_alerts(n, ret);
}

void notice_text(const struct notice *n, const struct notification_spec *to, struct buf *ret)
{
	struct buf text = {0};
	char title[256], time[32];

	notice_title(n, title, sizeof title);
	buf_printf(&text, "%s\n", title);
	if (n->status != NOTICE_TEST && n->status != NOTICE_HEARTBEAT)
		print_content(n, &text);
	clock_format(n->time, time, sizeof time);
	buf_printf(&text, "\nSent by node %s at %s for the notification %s.\n", n->node, time, to->name);
	buf_printf(&text, "Cluster: %s (%s)\n", n->cluster, n->cluster_id);
	if (n->status == NOTICE_TEST)
		print_link(n, &text);
	buf_append(&text, "", 1);
	append_localized((const char *)text.data, to, ret);
	buf_free(&text);
	for (size_t i = 0; i < to->n_labels; i++)
		buf_printf(ret, "%s: %s\n", to->labels[i].name, to->labels[i].text);
}

/* ---- the webhook format ---- */

static void pack_time(struct pack *p, const char *key, usec_t wall)
{
	char text[32];

	clock_format(wall, text, sizeof text);
	pack_kv_str(p, key, text);
}

static void pack_alerts(struct pack *p, const char *key, const struct notice_alerts *alerts)
{
	pack_key(p, key);
	pack_array(p);
	for (size_t i = 0; i < alerts->n; i++) {
		const struct notice_alert *a = &alerts->v[i];

		pack_map(p);
		pack_kv_str(p, "code", a->code);
		pack_kv_str(p, "severity", severity_name(a));
		pack_kv_str(p, "object", a->object);
		pack_kv_str(p, "text", a->text);
		pack_kv_str(p, "remedy", a->remedy[0] ? a->remedy : NULL);
		pack_time(p, "since", a->since);
		pack_kv_str(p, "vm", a->vm[0] ? a->vm : NULL);
		pack_kv_str(p, "console", a->console[0] ? a->console : NULL);
		if (a->cause) {
			pack_key(p, "caused_by");
			pack_map(p);
			pack_kv_str(p, "code", a->cause);
			pack_kv_str(p, "object", a->cause_object);
			pack_end(p);
		}
		pack_end(p);
	}
	pack_end(p);
}

void notice_pack(const struct notice *n, const struct notification_spec *to, struct pack *p)
{
	struct buf text = {0};
	char title[256];

	notice_title(n, title, sizeof title);
	notice_text(n, to, &text);
	buf_append(&text, "", 1);
	pack_kv_str(p, "status", status_names[n->status]);
	pack_kv_str(p, "scope",
		    n->incident || n->summary ? status_names[n->status]
		    : n->is_of_quorum         ? "quorum"
					      : "cluster");
	pack_kv_str(p, "severity", notice_severity(n));
	pack_kv_bool(p, "reminder", n->is_reminder);
	pack_kv_str(p, "cluster", n->cluster);
	pack_kv_str(p, "cluster_id", n->cluster_id);
	pack_kv_str(p, "node", n->node);
	pack_kv_str(p, "notification", to->name);
	pack_time(p, "time", n->time);
	pack_kv_str(p, "title", title);
	pack_kv_str(p, "text", (const char *)text.data);
	text.len = 0;
	notice_link(n, &text);
	buf_append(&text, "", 1);
	pack_kv_str(p, "link", (const char *)text.data);
	pack_kv_u64(p, "alert_count", n->n_firing);
	pack_kv_u64(p, "silenced_count", n->n_silenced);
	pack_alerts(p, "alerts", &n->firing);
	pack_alerts(p, "resolved", &n->resolved);
	if (n->incident) {
		pack_key(p, "incident");
		result_pack(p, &incident_result, &n->incident->first);
		pack_kv_u64(p, "further_count", n->incident->n_further);
	}
	pack_key(p, "labels");
	pack_map(p);
	for (size_t i = 0; i < to->n_labels; i++)
		pack_kv_str(p, to->labels[i].name, to->labels[i].text);
	pack_end(p);
	buf_free(&text);
}
