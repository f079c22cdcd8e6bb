/* SPDX-License-Identifier: Apache-2.0
 * The leader's part in host updates. agent/power/reboot.c takes each node through its steps. */
#include "features/updates/api/updates.h"

#include "agent/power/power.h"
#include "proto/resource/recurring.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define DECIDE_EVERY (500 * USEC_PER_MS)

/* One log entry for one update. */
struct decision {
	struct api *api;
	struct update *update;
	struct resource_key key;
	struct store_power power;
	node_id_t unconfirmed;
	struct change change;
	struct store_node nodes[NODES_MAX]; /* that are not confirmed yet */
	size_t n_nodes;
};

static void enter(struct decision *d, enum update_phase phase)
{
	struct update_status *s = &d->update->status;

	s->phase = phase;
	s->task = phase <= UPDATE_DOWNLOADING ? random_u64() | 1 : 0;
	s->node = 0;
}

/* Could the failure of this run be due to the update? Not while no node is drained or unconfirmed. */
static bool has_touched_a_node(const struct decision *d)
{
	const struct update_status *s = &d->update->status;

	return d->unconfirmed || s->unconfirmed || (s->node && d->power.boots[s->node]);
}

KEDGE_PRINTF(2, 3)
static void fail(struct decision *d, const char *fmt, ...)
{
	char text[2 * ANSWER_BYTES_MAX], event[EVENT_BYTES_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	d->update->status.may_recur = !has_touched_a_node(d);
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

static bool is_same_or_later(const char *from, const char *to)
{
	struct release a, b;

	if (!host_update_release(from, &a) || !host_update_release(to, &b))
		return false;
	return a.major == b.major ? b.minor >= a.minor : b.major > a.major;
}

static bool is_current(const struct decision *d, size_t i)
{
	const struct software *s = report_of(d, i);

	return strcmp(s->version, d->update->status.target) == 0 && (s->image.is_used || !s->pending) &&
	       !s->needs_reboot;
}

/* Do all nodes have the wanted image in one of their slots? They then need no update server. */
static bool is_return(const struct decision *d)
{
	const char *wanted = d->update->spec.version;

	for (size_t i = 0; i < d->n_nodes; i++) {
		const struct software *s = report_of(d, i);

		if (!s->image.is_used || (strcmp(s->version, wanted) != 0 && strcmp(s->image.previous, wanted) != 0))
			return false;
	}
	return wanted[0] != '\0';
}

/* A schedule mostly finds nothing. No node is then taken through its steps, unless one has yet to be confirmed (O3). */
static bool is_needless(const struct decision *d)
{
	for (size_t i = 0; i < d->n_nodes; i++)
		if (!is_current(d, i))
			return false;
	return d->update->spec.schedule[0] && !d->unconfirmed;
}

/* What @wanted means for one node. A bare release is its newest build. */
static const char *resolve(const struct software *s, const char *wanted, char ret[NAME_BYTES_MAX])
{
	char known[sizeof s->builds + 2 * NAME_BYTES_MAX], *rest = known;
	size_t n = strlen(wanted);

	(void)snprintf(known, sizeof known, "%s %s %s", s->builds, s->available, s->version);
	text_fit(ret, NAME_BYTES_MAX, n ? wanted : s->available);
	for (const char *build; n && !strchr(wanted, '-') && (build = strsep(&rest, " "));)
		if (strcspn(build, "-") == n && strncmp(build, wanted, n) == 0) {
			text_fit(ret, NAME_BYTES_MAX, build);
			break;
		}
	return ret;
}

/* Only an administrator installs a version again that a node has left. A rollout must not take that for a pass. */
static bool skips_left_version(struct decision *d, const char *target)
{
	bool is_rollout = schedule_is_by_rollout(d->update->spec.schedule) && !d->update->spec.version[0];

	for (size_t i = 0; i < d->n_nodes && (d->update->status.began || is_rollout) && target[0]; i++) {
		if (strcmp(report_of(d, i)->image.left, target) != 0)
			continue;
		if (is_rollout) {
			fail(d, "node %s has returned from version %s: publish another, or specify the version",
			     d->nodes[i].name, target);
			return true;
		}
		enter(d, UPDATE_IDLE);
		controller_add_event(&d->change, &d->key, "skipped version %s, from which node %s has returned", target,
				     d->nodes[i].name);
		return true;
	}
	return false;
}

static void choose_target(struct decision *d)
{
	const char *wanted = d->update->spec.version;
	char target[NAME_BYTES_MAX] = "", other[NAME_BYTES_MAX];

	if (skips_left_version(d, resolve(report_of(d, 0), wanted, target)))
		return;
	for (size_t i = 0; i < d->n_nodes; i++) {
		const struct software *s = report_of(d, i);

		if (strcmp(resolve(s, wanted, other), target) != 0) {
			fail(d,
			     "node %s is offered %s, but %s %s: give them the same repository, or specify the version",
			     d->nodes[0].name, target, d->nodes[i].name, other);
			return;
		}
		if (!is_same_or_later(s->version, target) && (!target[0] || strcmp(s->image.previous, target) != 0)) {
			fail(d, "node %s cannot go from %s to %s: specify a version of the same or a later release",
			     d->nodes[i].name, s->version, target);
			return;
		}
	}
	memcpy(d->update->status.target, target, NAME_BYTES_MAX);
	enter(d, is_needless(d) ? UPDATE_DONE : UPDATE_DOWNLOADING);
	if (d->update->status.phase == UPDATE_DONE)
		controller_add_event(&d->change, &d->key, "nothing to install");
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
	else if (s->phase == UPDATE_CHECKING || (s->phase == UPDATE_NEW && is_return(d)))
		choose_target(d);
	else
		enter(d, s->phase == UPDATE_NEW ? UPDATE_CHECKING : UPDATE_INSTALLING);
}

/* ---- node by node ---- */

/* O3: a node that may have a bad update goes first. The leader goes last, so that leadership changes once. */
static int rank_of(const struct decision *d, size_t i)
{
	if (d->nodes[i].node == d->unconfirmed)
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
	u->status.began = 0;
	u->status.power = random_u64() | 1;
	d->power = (struct store_power){.revision = d->power.revision,
					.id = u->status.power,
					.state = is_current(d, i) ? POWER_SYNCING : POWER_CHECKING,
					.is_reboot = true,
					.is_update = true,
					.force = u->spec.allow_restart,
					.node = d->nodes[i].node,
					.began = wall,
					.due = wall + u->spec.deadline,
					.duration = u->spec.deadline};
	site_add_power(&d->power, &d->change);
}

static void take_next(struct decision *d)
{
	struct store_node node;
	size_t next = 0;

	if (d->n_nodes == 0) {
		enter(d, UPDATE_DONE);
		controller_add_event(&d->change, &d->key, "complete at version %s", d->update->status.target);
		return;
	}
	for (size_t i = 1; i < d->n_nodes; i++)
		if (rank_of(d, i) < rank_of(d, next))
			next = i;
	if (d->unconfirmed != d->nodes[next].node && store_node(d->api->store, d->unconfirmed, &node))
		fail(d, "the last update of node %s has failed: update that node first, or delete its host-update",
		     node.name);
	else
		begin_node(d, next);
}

static void take_result(struct decision *d, const char *node, struct software result)
{
	const struct update_status *s = &d->update->status;

	if (d->power.state == POWER_CONFIRMING && result.version[0] && strcmp(result.version, s->target) != 0)
		fail(d, "update stopped at %s: it runs %s instead of %s (kedge node logs %s)", node, result.version,
		     s->target, node);
	else if (result.error[0])
		fail(d, "update stopped at %s: %s", node, result.error);
	else
		site_update_proceed(d->api, result.task, result.needs_reboot);
	if (s->phase != UPDATE_FAILED)
		return;
	d->power.state = POWER_FAILED;
	text_fit(d->power.outcome, sizeof d->power.outcome, s->error);
	site_add_power(&d->power, &d->change);
}

/* O6. Without allow-restart, a node that may have a bad update would stay drained until the next window (O4). */
static void permit_drain(struct decision *d)
{
	struct update *u = d->update;
	bool must_finish = u->status.unconfirmed == d->power.node && !u->spec.allow_restart;
	struct err why = {0};
	enum hold hold = holds_ask_all(d->api, ACTOR_HOSTS_DRAIN, must_finish ? "" : u->spec.window, &why);

	site_update_permit(d->api, d->power.revision, hold == HOLD_NONE ? NULL : why.text);
	if (hold != HOLD_WINDOW)
		return;
	u->status.node = 0;
	u->status.was_postponed = true;
	d->power.state = POWER_CANCELLED;
	text_fit(d->power.outcome, sizeof d->power.outcome, "update postponed: its window has closed");
	site_add_power(&d->power, &d->change);
	controller_add_event(&d->change, &d->key, "postponed, because the window has closed");
}

static void follow_node(struct decision *d)
{
	struct update_status *s = &d->update->status;
	const struct store_power *r = &d->power;
	const struct software *report = updates_report(d->api, r->node);
	struct store_node node;

	if (r->id == s->power && (r->state == POWER_INSTALLING || r->state == POWER_CONFIRMING))
		s->unconfirmed = r->node;
	if (r->id != s->power) { /* a site shutdown has taken its place */
		s->node = 0;
	} else if (r->state == POWER_DONE) {
		s->confirmed |= power_node_bit(r->node);
		s->node = 0;
	} else if (!store_power_is_active(r)) {
		fail(d, "%s", r->outcome);
	} else if (r->state == POWER_CHECKING) {
		permit_drain(d);
	} else if (report && report->task == r->revision && store_node(d->api->store, r->node, &node)) {
		take_result(d, node.name, *report);
	}
}

/* ---- the schedule ---- */

static void leave_out(struct decision *d, const char *why)
{
	text_fit(d->update->status.left_out, sizeof d->update->status.left_out, why);
	controller_add_event(&d->change, &d->key, "a scheduled run was left out: %s", why);
}

/* A run that has only waited for its first window does all that the next one would. One that is late may begin if a
 * window protects the guests. */
static void follow_schedule(struct decision *d)
{
	const struct host_update_spec *spec = &d->update->spec;
	struct update_status *s = &d->update->status;
	enum schedule_event event = schedule_step(spec->schedule, clock_cluster(), &s->schedule, &s->due);

	if (event == SCHEDULE_WAIT || update_is_halted(s))
		return;
	if (s->phase < UPDATE_DONE) {
		if (!spec->window[0] || s->confirmed || s->node || s->was_postponed)
			leave_out(d, "the previous one had not finished");
	} else if (event == SCHEDULE_MISSED && !spec->window[0]) {
		leave_out(d, SCHEDULE_MISSED_TEXT);
	} else {
		update_reset(s);
		s->began = clock_cluster();
		controller_add_event(&d->change, &d->key, "started on schedule");
	}
}

/* Without a window, a run that has waited days for a node would disturb the guests whenever that returns. */
static bool is_too_late(const struct update *u)
{
	const struct update_status *s = &u->status;

	return s->began && !u->spec.window[0] && s->phase < UPDATE_DONE &&
	       clock_cluster() > s->began + u->spec.deadline;
}

/* ---- the step ---- */

static void give_up(struct decision *d)
{
	enter(d, UPDATE_IDLE);
	leave_out(d, "it could not begin within its deadline");
}

static void decide(struct decision *d, struct update *u, bool is_any_busy)
{
	bool may_go = u->status.phase < UPDATE_DONE && !is_any_busy && !update_waits(d->api, u, &(struct err){0});
	const struct message_type type = update_status_type(&u->spec);

	d->update = u;
	d->key = resource_key(HOST_UPDATE_KIND, u->spec.name);
	d->n_nodes = update_nodes(d->api, u, d->nodes);
	if (u->status.node)
		follow_node(d);
	else if (is_too_late(u))
		give_up(d);
	else if (may_go && u->status.phase == UPDATE_INSTALLING)
		take_next(d);
	else if (may_go)
		prepare(d);
	follow_schedule(d);
	controller_add_status(d->api, &d->change, &d->key, &type, &u->status);
}

static void proposed_cb(void *ctx, int, const struct store_result *)
{
	((struct updates *)ctx)->is_proposing = false;
}

static void lead(struct api *api)
{
	struct decision d = {.api = api, .key = resource_key(HOST_UPDATE_KIND, "deleted")};
	const struct store_power *r = &d.power;
	bool is_any_busy = false, has_owner = false;
	struct update all[UPDATES_MAX];
	size_t n = updates_load(api, all);

	store_power(api->store, &d.power);
	for (size_t i = 0; i < n; i++) {
		is_any_busy |= all[i].status.node != 0;
		if (r->is_update && r->state == POWER_DONE && all[i].status.unconfirmed == r->node) {
			all[i].status.unconfirmed = 0;
			is_any_busy = true; /* until that is stored */
		}
		has_owner |= all[i].status.power == r->id;
	}
	if (r->is_update && !has_owner && (store_power_is_active(r) || r->state == POWER_FAILED)) {
		d.power.state = POWER_CANCELLED;
		text_fit(d.power.outcome, sizeof d.power.outcome, "update cancelled: its host-update was deleted");
		site_add_power(r, &d.change);
	}
	d.unconfirmed = updates_unconfirmed(all, n);
	for (size_t i = 0; i < n && d.change.n_bodies == 0; i++)
		decide(&d, &all[i], is_any_busy);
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
