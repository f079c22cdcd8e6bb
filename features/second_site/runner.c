/* SPDX-License-Identifier: Apache-2.0
 * Schedules the sync passes of recovery plans on this node, and deletes rows and notes that no plan needs.
 *
 * A member's passes run on the primary of its disks: at the plan's interval, or immediately when a job requests one. */
#include "features/second_site/deltas.h"
#include "features/second_site/health.h"
#include "features/second_site/internal.h"
#include "features/second_site/objects.h"
#include "features/second_site/selection.h"

#include <stdlib.h>
#include <string.h>

/* The limit of concurrent sync passes. It is doubled if a job waits, so that long copies do not delay a failover. */
#define PASSES_MAX              4
#define PASS_GAP                (100 * USEC_PER_MS)
#define TIDY_EVERY              (10 * USEC_PER_SEC)
#define TIDY_MAX                64 /* the most notes that one log entry deletes */
#define CONFLICT_CHECK_INTERVAL (600 * USEC_PER_SEC)

struct sites {
	struct site_plans plans;
	uint64_t changes;  /* store_changes() at the last step */
	uint64_t selected; /* store_changes() when the plans' selected members were last up to date */
	uint64_t checked;  /* store_changes() when the store was last found to have no plan */
	usec_t next_tidy;
	bool has_had_plans;
	size_t turn;
	usec_t started[RECOVERY_PLANS_MAX][RECOVERY_MEMBERS_MAX]; /* when each member's last sync pass began */
	usec_t next;                                              /* no pass is due earlier, unless the store changes */
};

static bool is_pass(const struct task *t)
{
	return t->run == standby_sync_run;
}

/* Returns true if a sync pass for @member may start. It may not if the member already has one, if @limit passes are
 * busy, or if it would be the second task that writes to the repository @source. */
static bool may_start(const struct backups *b, const char *member, const struct backup_source *source, bool is_writer,
		      size_t limit)
{
	size_t n = 0;

	for (const struct task *t = b->tasks; t; t = t->next) {
		n += is_pass(t) && !t->site->is_streaming;
		if (is_pass(t) && strcmp(t->job.object, member) == 0)
			return false;
	}
	return n < limit && !(is_writer && backups_have_writer(b, &source->key));
}

/* Starts a sync pass for the member @v if may_start() allows it, and returns true if it did. */
static bool start_pass(struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v)
{
	const struct site_vm *row = &v->row;
	bool is_writer = standby_sync_takes_point(row, v->exists);
	struct backup_source source = site_source(b->config.store, plan->target, row);
	struct task *t;

	text_fit(source.cluster, sizeof source.cluster, b->config.cluster);
	if (!may_start(b, row->vm, &source, is_writer, row->request ? 2 * PASSES_MAX : PASSES_MAX))
		return false;
	t = xcalloc(1, sizeof *t);
	t->run = standby_sync_run;
	t->spec.source = source;
	t->is_writer = is_writer;
	t->is_managed = t->is_site_pass = true;
	text_fit(t->job.kind, sizeof t->job.kind, SITE_PASS_KIND);
	memcpy(t->job.object, row->vm, sizeof t->job.object);
	task_start(b, t);
	return true;
}

/* Returns true if this node runs the sync passes of the member @name, as the primary of its disks. The leader runs them
 * if the member does not exist yet, or if its disks have no common primary, which it then reports. */
static bool is_responsible(const struct backups *b, const char *name)
{
	node_id_t node = site_node(b->config.store, b->config.node, name);

	return node ? node == b->config.self : node_leads(b->config.node);
}

/* Returns the time from the start of the member's last sync pass to the next, or USEC_INFINITY if none is needed. */
static usec_t pass_interval(const struct recovery_plan_spec *plan, const struct site_view *v)
{
	bool is_unfinished = v->state == SITE_IS_LEAVING || v->state == SITE_IS_SYNCING;
	bool follows_deltas = plan->rpo && v->row.role == SITE_STANDBY && v->row.deltas.chain && !v->row.is_own;

	if (v->row.role != SITE_ACTIVE && v->row.role != SITE_TESTING && !v->is_stopped)
		return USEC_INFINITY;
	if (v->row.request || (is_unfinished && !v->row.error[0]))
		return PASS_GAP;
	if (follows_deltas && plan->rpo / 2 < plan->interval)
		return plan->rpo / 2;
	return v->row.role == SITE_TESTING ? USEC_INFINITY : plan->interval;
}

/* Returns true if the other site's heartbeats currently report a standby for the active member @v. That site has then
 * not taken over, so its backups need only rarely be checked for a conflict (S6). */
static bool is_undisputed(const struct backups *b, const struct recovery_plan_spec *plan, const struct site_view *v)
{
	struct site_reports reports;

	if (!plan->rpo || v->state != SITE_IS_ACTIVE || v->row.request || v->row.error[0] || !v->row.sending.current)
		return false;
	store_site_reports(b->config.store, v->row.vm, &reports);
	return site_is_reporting(&reports) && reports.peer.presence == SITE_HAS_STANDBY &&
	       reports.peer.progress.term == v->row.term;
}

/* Starts a sync pass for the member number @i of @plan if one is due, and returns true if it did. Also makes sure that
 * sites_step() runs again when the member's next pass is due. */
static bool start_if_due(struct backups *b, const struct recovery_plan_spec *plan, size_t i, usec_t now)
{
	struct sites *s = b->sites;
	usec_t *started = &s->started[plan - s->plans.v][i], pause;
	struct site_view v;

	if (!is_responsible(b, plan->members[i]) || site_plan_of(&s->plans, plan->members[i]) != plan)
		return false;
	site_view_load(b->config.store, b->config.node, plan->members[i], &v);
	pause = pass_interval(plan, &v);
	if (pause < CONFLICT_CHECK_INTERVAL && is_undisputed(b, plan, &v))
		pause = CONFLICT_CHECK_INTERVAL;
	if (pause == USEC_INFINITY)
		return false;
	if ((*started == 0 || now >= *started + pause) && start_pass(b, plan, &v))
		*started = now;
	if (*started + pause < s->next)
		s->next = *started + pause;
	return *started == now;
}

/* Starts the sync passes that are due. The members take turns, because the number of concurrent passes is limited. */
static void start_due_passes(struct backups *b, usec_t now)
{
	struct sites *s = b->sites;
	size_t first = s->turn, slots = s->plans.n * RECOVERY_MEMBERS_MAX;

	for (size_t i = first; i < first + slots; i++) {
		const struct recovery_plan_spec *plan = &s->plans.v[i % slots / RECOVERY_MEMBERS_MAX];

		if (i % RECOVERY_MEMBERS_MAX < plan->n_members && start_if_due(b, plan, i % RECOVERY_MEMBERS_MAX, now))
			s->turn = i % slots + 1;
	}
}

struct sites *sites_new(void)
{
	return xcalloc(1, sizeof(struct sites));
}

/* Starts and cancels the sync passes, senders and channels. */
static void step_members(struct backups *b)
{
	uint64_t changes = store_changes(b->config.store);
	usec_t now = clock_boottime();
	struct sites *s = b->sites;

	if (s->changes == changes && now < s->next)
		return;
	s->changes = changes;
	s->next = now + USEC_PER_SEC; /* check again soon: the leader can change without a store change */
	if (site_plans_refresh(&s->plans, b->config.store))
		memset(s->started, 0, sizeof s->started);
	for (struct task *t = b->tasks; t; t = t->next)
		if (is_pass(t) && !site_plan_of(&s->plans, t->job.object))
			t->control.cancel = true;
	start_due_passes(b, now);
	senders_step(b, &s->plans);
	channels_step(b, &s->plans);
}

void sites_step(struct backups *b)
{
	struct sites *s = b->sites;

	if (!s->has_had_plans && s->checked != store_changes(b->config.store))
		s->has_had_plans = store_plans_stamp(b->config.store).count > 0;
	s->checked = store_changes(b->config.store);
	if (!s->has_had_plans)
		return;
	step_members(b);
	config_watch_step(b);
}

const struct recovery_plan_spec *site_current_plan(const struct backups *b, const char *name)
{
	return site_plan_named(&b->sites->plans, name);
}

bool sites_must_share_link(const struct task *t)
{
	const struct sites *s = t->backups->sites;
	struct site_vm row;

	if (!is_pass(t))
		return false;
	store_site_vm(t->backups->config.store, t->job.object, &row);
	for (size_t i = 0; i < s->plans.n && !row.request; i++)
		if (s->plans.v[i].rpo)
			return true;
	return false;
}

/* Returns true if @note describes a deleted VM, or belongs to a deleted plan and has no lasting effect. */
static bool is_obsolete(const struct backups_config *config, const struct site_note *note)
{
	if (strcmp(note->topic, NOTE_POINT) == 0)
		return !names_find_vm(config->node, note->subject);
	return note->plan[0] && !(note->flags & (NOTE_COPY | NOTE_LENT | NOTE_DORMANT)) &&
	       !store_spec(config->store, SITE_PLAN_KIND, note->plan, NULL);
}

/* Appends commands that delete obsolete notes, at most every TIDY_EVERY. It also runs without plans, in case
 * the last plan was deleted under another leader. */
static void tidy_notes(struct backups *b, struct buf *ret)
{
	size_t n = 0;

	if (clock_boottime() < b->sites->next_tidy)
		return;
	for (struct site_note note = {0}; n < TIDY_MAX && store_site_note_next(b->config.store, "", &note);)
		if (is_obsolete(&b->config, &note)) {
			site_note_delete(&note, ret);
			n++;
		}
	b->sites->next_tidy = n < TIDY_MAX ? clock_boottime() + TIDY_EVERY : 0;
}

/* Appends the commands that update the members which a plan selects by stack or label. A plan with an active job is
 * skipped: the job selects the members at its start, and they must not change afterwards (S16). */
static void select_members(struct backups *b, struct buf *ret)
{
	struct store *store = b->config.store;
	struct sites *s = b->sites;
	char job[NAME_BYTES_MAX];

	if (!s->has_had_plans || s->selected == store_changes(store))
		return;
	for (size_t i = 0; i < s->plans.n && ret->len == 0; i++)
		if (!store_site_job(store, s->plans.v[i].name, job))
			selection_follow_own(&b->config, &s->plans.v[i], ret);
	if (ret->len == 0 && node_changes(b->config.node) == store_changes(store))
		s->selected = store_changes(store);
}

/* Returns true if the row of the deleted @vm must be kept. This site had taken the VM over, and without the row a
 * plan's selector would bring back the other site's old version. */
static bool is_tombstone(const struct backups *b, const char *vm)
{
	struct site_vm row;

	store_site_vm(b->config.store, vm, &row);
	for (size_t i = 0; row.is_own && row.term > 0 && row.role == SITE_ACTIVE && i < b->sites->plans.n; i++)
		if (recovery_plan_has_selector(&b->sites->plans.v[i]))
			return true;
	return false;
}

void sites_tidy(struct backups *b, struct buf *ret)
{
	struct command_site_drop drop = {0};

	while (b->sites->has_had_plans && store_site_orphan(b->config.store, drop.vm, drop.vm))
		if (!site_plan_of(&b->sites->plans, drop.vm) && !is_tombstone(b, drop.vm))
			message_encode(&command_site_drop_type, &drop, ret);
	if (ret->len == 0)
		select_members(b, ret);
	if (ret->len == 0)
		tidy_notes(b, ret);
}

void sites_free(struct backups *b)
{
	site_plans_free(&b->sites->plans);
	free(b->sites);
}
