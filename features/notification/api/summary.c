/* SPDX-License-Identifier: Apache-2.0
 * The scheduled summary of a site: its guests, alerts, incidents and backups since the previous one. */
#include "features/notification/api/target.h"

#include "agent/api/objects/observations.h"
#include "store/vms/drill.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LINES_MAX 30 /* in each section */

struct summary {
	struct api *api;
	usec_t since, now;
	struct buf text, headline;
};

static void add_guests(struct summary *s)
{
	size_t n, wanted = 0, down = 0;
	const struct store_vm *vms = node_vms(s->api->node, &n);
	struct buf lines = {0};

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		bool counts = !vm->is_export && !store_is_drill(s->api->store, "vm", vm->spec.name);
		enum guest_state state = counts ? observations_judge(s->api, vm).state : GUEST_STOPPED;

		wanted += state != GUEST_STOPPED;
		if (state != GUEST_STOPPED && state != GUEST_UP && state != GUEST_UNKNOWN && down++ < LINES_MAX)
			buf_printf(&lines, "  %s: %s\n", vm->spec.name, guest_state_code(state));
	}
	buf_printf(&s->headline, "%zu of %zu VMs running", wanted - down, wanted);
	buf_printf(&s->text, "VMs: %zu of %zu are running\n", wanted - down, wanted);
	buf_append(&s->text, lines.data, lines.len);
	buf_free(&lines);
}

static void add_alerts(struct summary *s, const struct overview *overview)
{
	buf_printf(&s->headline, ", %zu alert%s", overview->n_alerts, overview->n_alerts == 1 ? "" : "s");
	buf_printf(&s->text, "\nAlerts: %zu\n", overview->n_alerts);
	for (size_t i = 0; i < overview->n_alerts && i < LINES_MAX; i++) {
		const struct store_alert *a = &overview->alerts[i];
		bool is_named = strstr(a->text, a->object) != NULL;

		buf_printf(&s->text, "  %s%s%s%s\n", is_named ? "" : a->object, is_named ? "" : " ", a->text,
			   store_silence_of(&overview->silences, a->key, a->severity) ? " (silenced)" : "");
	}
}

static void add_incidents(struct summary *s)
{
	const struct incident_filter filter = {.uuid = "", .since = s->since, .until = INT64_MAX};
	char time[32], span[SPAN_TEXT_BYTES];
	struct buf lines = {0};
	struct incident x;
	size_t count = 0;

	for (uint64_t id = INT64_MAX; (id = store_incident_before(s->api->store, id, &filter)); count++) {
		if (count >= LINES_MAX || !incident_load(s->api->store, id, NULL, &x))
			continue;
		clock_format(x.began, time, sizeof time);
		buf_printf(&lines, "  %s, for %s: %s\n", time, span_text(time_between(x.began, x.ended), span),
			   x.title);
		incident_free(&x);
	}
	clock_format(s->since, time, sizeof time);
	buf_printf(&s->headline, ", %zu incident%s", count, count == 1 ? "" : "s");
	buf_printf(&s->text, "\nIncidents since %s: %zu\n", time, count);
	buf_append(&s->text, lines.data, lines.len);
	buf_free(&lines);
}

/* Snapshots inside the cluster do not count. NULL: @vm has no repository elsewhere. */
static const struct store_repository *newest_of(const struct store_vm *vm, const struct store_repository *all, size_t n)
{
	const struct store_repository *newest = NULL;

	for (const struct store_repository *r = all; r < all + n; r++)
		if (strcmp(r->key.uuid, vm->spec.uuid) == 0 && strcmp(r->key.target, "builtin") != 0 &&
		    (!newest || r->newest > newest->newest))
			newest = r;
	return newest;
}

static void print_backup(const struct store_vm *vm, const struct store_repository *r, struct buf *ret)
{
	char time[32];

	clock_format(r ? r->newest : 0, time, sizeof time);
	if (r && r->newest)
		buf_printf(ret, "  %s: %s on %s", vm->spec.name, time, r->key.target);
	else
		buf_printf(ret, "  %s: never", vm->spec.name);
	buf_printf(ret, "%s\n", r && r->failures ? "; the last attempt has failed" : "");
}

/* Those without a new backup come first. */
static void add_backups(struct summary *s)
{
	struct store_repository *all;
	size_t n_repositories = store_repositories(s->api->store, &all), n, n_disks, counts[2] = {0};
	const struct store_vm *vms = node_vms(s->api->node, &n);
	struct buf lines[2] = {{0}};

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		const struct store_repository *r = newest_of(vm, all, n_repositories);
		bool is_new = r && r->newest >= s->since;

		(void)node_guest_disks(s->api->node, vm, &n_disks);
		if (!vm->is_export && n_disks > 0 && (vm->spec.run || r) && counts[is_new]++ < LINES_MAX)
			print_backup(vm, r, &lines[is_new]);
	}
	buf_printf(&s->headline, ", %zu of %zu backed up", counts[true], counts[true] + counts[false]);
	buf_printf(&s->text, "\nBackups: %zu of %zu VMs with disks have a new one\n", counts[true],
		   counts[true] + counts[false]);
	for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
		buf_append(&s->text, lines[i].data, lines[i].len);
		buf_free(&lines[i]);
	}
	free(all);
}

static void send_summary(struct overview *overview, struct target *t, usec_t since)
{
	struct summary s = {.api = overview->api, .since = since, .now = overview->silences.now};
	struct channel *c = &t->channels[CHANNEL_SUMMARY];

	add_guests(&s);
	add_alerts(&s, overview);
	add_incidents(&s);
	add_backups(&s);
	buf_append(&s.headline, "", 1);
	buf_append(&s.text, "", 1);
	c->pending_digest = s.now;
	c->delivery = relay_send(s.api, c->via, &t->spec,
				 (struct notice){.status = NOTICE_SUMMARY,
						 .headline = (const char *)s.headline.data,
						 .summary = (const char *)s.text.data,
						 .n_firing = overview->n_alerts},
				 channel_sent, c);
	buf_free(&s.headline);
	buf_free(&s.text);
}

/* One that was missed is sent late, and once. The first covers a full period. */
void summary_step(struct overview *s, struct target *t)
{
	struct channel *c = &t->channels[CHANNEL_SUMMARY];
	usec_t now = s->silences.now, due, before;
	struct calendar schedule;

	if (!t->spec.summary[0]) {
		c->digest = 0;
		return;
	}
	(void)calendar_parse_schedule(t->spec.summary, &schedule, NULL);
	if (!schedule.zone && !strstr(t->spec.summary, "UTC"))
		schedule.zone = notice_zone(&t->spec);
	if (c->digest == 0 || c->digest > calendar_next(&schedule, now)) /* the clock was set back */
		c->digest = now;
	due = calendar_previous(&schedule, now);
	if (due <= c->digest || c->delivery || clock_boottime() < c->not_before)
		return;
	before = calendar_previous(&schedule, due - 1);
	send_summary(s, t, before < c->digest ? before : c->digest);
}
