/* SPDX-License-Identifier: Apache-2.0
 * The leader's part in host updates. agent/power/reboot.c takes each node through its steps. */
#include "features/updates/api/updates.h"

#include "agent/power/power.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define DECIDE_EVERY (500 * USEC_PER_MS)

/* One log entry for one update. */
struct decision {
	struct api *api;
	struct update *update;
	struct resource_key key;
	struct power_change power;
	struct change change;
	struct store_node nodes[NODES_MAX]; /* that are not confirmed yet */
	size_t n_nodes;
};

static void add_power(struct decision *d)
{
	power_encode(&d->power, &d->change.bodies);
	d->change.n_bodies++;
}

static void enter(struct decision *d, enum update_phase phase)
{
	struct update_status *s = &d->update->status;

	s->phase = phase;
	s->task = phase <= UPDATE_DOWNLOADING ? random_u64() | 1 : 0;
	s->node = 0;
}

KEDGE_PRINTF(2, 3)
static void fail(struct decision *d, const char *fmt, ...)
{
	char text[2 * ANSWER_BYTES_MAX], event[EVENT_BYTES_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	enter(d, UPDATE_FAILED);
	text_fit(d->update->status.error, sizeof d->update->status.error, text);
	text_fit(event, sizeof event, text);
	controller_add_event(&d->change, &d->key, "%s", event);
}

/* ---- before the first node ---- */

/* update_waits() has seen a recent one. */
static const struct software *report_of(const struct decision *d, size_t i)
{
	return &updates_of(d->api)->reports[d->nodes[i].node].software;
}

static bool is_adjacent(const char *from, const char *to)
{
	struct release a, b;

	if (!host_update_release(from, &a) || !host_update_release(to, &b))
		return false;
	return a.major == b.major ? b.minor - a.minor <= 1 : b.major == a.major + 1 && b.minor == 0;
}

static void choose_target(struct decision *d)
{
	const char *wanted = d->update->spec.version, *target = wanted[0] ? wanted : report_of(d, 0)->available;

	for (size_t i = 0; i < d->n_nodes; i++) {
		const struct software *s = report_of(d, i);

		if (!wanted[0] && strcmp(s->available, target) != 0) {
			fail(d,
			     "node %s is offered %s, but %s %s: give them the same repository, or specify the version",
			     d->nodes[0].name, target, d->nodes[i].name, s->available);
			return;
		}
		if (!is_adjacent(s->version, target)) {
			fail(d, "node %s cannot go from %s to %s: specify a version of the same or the next release",
			     d->nodes[i].name, s->version, target);
			return;
		}
	}
	memcpy(d->update->status.target, target, NAME_BYTES_MAX);
	enter(d, UPDATE_DOWNLOADING);
}

static void prepare(struct decision *d)
{
	const struct update_status *s = &d->update->status;

	for (size_t i = 0; i < d->n_nodes && s->task; i++)
		if (report_of(d, i)->error[0]) {
			fail(d, "nothing was installed: node %s: %s", d->nodes[i].name, report_of(d, i)->error);
			return;
		}
	if (d->n_nodes == 0)
		fail(d, "node '%s' is a witness, or does not exist (kedge node ls)", d->update->spec.node);
	else if (s->phase == UPDATE_CHECKING)
		choose_target(d);
	else
		enter(d, s->phase == UPDATE_NEW ? UPDATE_CHECKING : UPDATE_INSTALLING);
}

/* ---- node by node ---- */

static bool is_current(const struct decision *d, size_t i)
{
	const struct software *s = report_of(d, i);

	return strcmp(s->version, d->update->status.target) == 0 && !s->pending && !s->needs_reboot;
}

/* H3: a node that may have a bad update goes first. The leader goes last, so that leadership changes once. */
static int rank_of(const struct decision *d, size_t i)
{
	if (d->power.record.is_update && d->power.record.state != POWER_DONE &&
	    d->power.record.node == d->nodes[i].node)
		return 0;
	if (is_current(d, i))
		return 1;
	return d->nodes[i].node == d->api->self ? 3 : 2;
}

static void begin_node(struct decision *d, size_t i)
{
	struct update *u = d->update;
	usec_t wall = clock_cluster();

	u->status.node = d->nodes[i].node;
	u->status.power = random_u64() | 1;
	d->power.record = (struct store_power){.revision = d->power.record.revision,
					       .id = u->status.power,
					       .state = is_current(d, i) ? POWER_SYNCING : POWER_CHECKING,
					       .is_reboot = true,
					       .is_update = true,
					       .force = u->spec.allow_restart,
					       .node = d->nodes[i].node,
					       .began = wall,
					       .due = wall + u->spec.deadline,
					       .duration = u->spec.deadline};
	add_power(d);
}

static void take_next(struct decision *d)
{
	size_t next = 0;

	if (d->n_nodes == 0) {
		enter(d, UPDATE_DONE);
		controller_add_event(&d->change, &d->key, "complete at version %s", d->update->status.target);
		return;
	}
	for (size_t i = 1; i < d->n_nodes; i++)
		if (rank_of(d, i) < rank_of(d, next))
			next = i;
	begin_node(d, next);
}

static void proceed_cb(void *core, void *report)
{
	const struct software *s = report;

	power_update_proceed(((struct api *)core)->power, s->task, s->needs_reboot);
}

static void take_result(struct decision *d, const char *node, struct software result)
{
	const struct update_status *s = &d->update->status;

	if (d->power.record.state == POWER_CONFIRMING && result.version[0] && strcmp(result.version, s->target) != 0)
		fail(d, "update stopped at %s: it runs %s instead of %s (kedge node logs %s)", node, result.version,
		     s->target, node);
	else if (result.error[0])
		fail(d, "update stopped at %s: %s", node, result.error);
	else
		api_call_core(d->api, proceed_cb, &result);
	if (s->phase != UPDATE_FAILED)
		return;
	d->power.record.state = POWER_FAILED;
	text_fit(d->power.record.outcome, sizeof d->power.record.outcome, s->error);
	add_power(d);
}

static void follow_node(struct decision *d)
{
	struct update_status *s = &d->update->status;
	const struct store_power *r = &d->power.record;
	const struct software *report = updates_report(d->api, r->node);
	struct store_node node;

	if (r->id != s->power) { /* a site shutdown has taken its place */
		s->node = 0;
	} else if (r->state == POWER_DONE) {
		s->confirmed |= power_node_bit(r->node);
		s->node = 0;
	} else if (!store_power_is_active(r)) {
		fail(d, "%s", r->outcome);
	} else if (report && report->task == r->revision && store_node(d->api->store, r->node, &node)) {
		take_result(d, node.name, *report);
	}
}

/* ---- the step ---- */

static void decide(struct decision *d, struct update *u, bool is_any_busy)
{
	if (u->status.phase >= UPDATE_DONE ||
	    (!u->status.node && (is_any_busy || update_waits(d->api, u, &(struct err){0}))))
		return;
	d->update = u;
	d->key = resource_key(HOST_UPDATE_KIND, u->spec.name);
	d->n_nodes = update_nodes(d->api, u, d->nodes);
	if (u->status.node)
		follow_node(d);
	else if (u->status.phase == UPDATE_INSTALLING)
		take_next(d);
	else
		prepare(d);
	controller_add_status(d->api, &d->change, &d->key, &update_status_type, &u->status);
}

static void proposed_cb(void *ctx, int status KEDGE_UNUSED, const struct store_result *result KEDGE_UNUSED)
{
	((struct updates *)ctx)->is_proposing = false;
}

static void lead(struct api *api)
{
	struct decision d = {.api = api, .key = resource_key(HOST_UPDATE_KIND, "deleted")};
	const struct store_power *r = &d.power.record;
	bool is_any_busy = false, has_owner = false;
	struct update all[UPDATES_MAX];
	size_t n = updates_load(api, all);

	store_power(api->store, &d.power.record);
	for (size_t i = 0; i < n; i++) {
		is_any_busy |= all[i].status.node != 0;
		has_owner |= all[i].status.power == r->id;
	}
	if (r->is_update && !has_owner && (store_power_is_active(r) || r->state == POWER_FAILED)) {
		power_end(&d.power, POWER_CANCELLED, "update cancelled: its host-update was deleted");
		add_power(&d);
	}
	for (size_t i = 0; i < n && d.change.n_bodies == 0; i++)
		decide(&d, &all[i], is_any_busy);
	change_require_level(&d.change, FEATURE_HOST_UPDATES);
	updates_of(api)->is_proposing = controller_propose(api, &d.key, &d.change, proposed_cb, updates_of(api));
}

void updates_lead(struct api *api, usec_t now)
{
	struct updates *u = updates_of(api);

	if (u->is_proposing || now < u->next_decision || !controller_is_informed(api))
		return;
	u->next_decision = now + DECIDE_EVERY;
	lead(api);
}
