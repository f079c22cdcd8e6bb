/* SPDX-License-Identifier: Apache-2.0
 * Watches the other site's configuration for each recovery plan with standbys (S12).
 *
 * One task per plan runs on the leader. At the plan's interval, it looks for the newest backup of that configuration.
 * If that backup or this site's configuration has changed, it updates the selected members, copies the objects that the
 * VMs need, and records the VMs' state. During a job it runs only at the job's request.
 *
 * The `level` in that backup is the only sign of the other site's release. The plan's note keeps it as `version`, and
 * a plan without standbys reads nothing else. */
#include "base/version.h"
#include "features/second_site/internal.h"
#include "features/second_site/selection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define LIST_TIMEOUT_SEC 10
#define BACKUP_WAIT      (120 * USEC_PER_SEC)
#define SLEEP_STEP       (50 * USEC_PER_MS)

/* The lowest `level` in a stored configuration that has the definition and the references of every VM. */
constexpr uint64_t FORMAT_WITH_DEFINITIONS = 20;
constexpr usec_t LEVEL_READ_EVERY = 3600 * USEC_PER_SEC;

/* The task that watches the other site's configuration for one plan. */
struct config_watch {
	struct task task; /* task.job.object names the plan */
	_Atomic bool is_due;

	/* Only the event loop uses these four fields. */
	uint64_t revision;      /* the plan's revision at the last step */
	usec_t next_level_read; /* for a plan without standbys; 0: now */
	bool is_busy, is_requested;

	struct recovery_plan_spec plan;
	bool serves_job, reads_only_level;
	struct site_note note;
	struct store_stamp stamp;
	char point[DIGEST_BYTES_MAX]; /* the configuration backup last applied, at @stamp; "": none */
};

bool site_has_other_peer(struct store *store, const char *plan, const char *peer)
{
	struct buf stored = {0};
	struct unpack u = {0};
	bool differs = definition_open_spec(store, SITE_PLAN_KIND, plan, &stored, &u) &&
		       !definition_has_text(u.root, "peer", peer);

	unpack_free(&u);
	buf_free(&stored);
	return differs;
}

int site_commit_found(struct task *t, task_function find, void *arg)
{
	int rc = task_call(t, find, arg);

	if (rc == 0 && t->effect.len > 0)
		rc = task_commit(t, &t->effect);
	buf_free(&t->effect);
	return rc;
}

/* ---- one run of the watcher ---- */

/* Returns true if @vm is missing at this site, or is a standby. */
static bool is_passive(const struct backups_config *config, const char *vm)
{
	return !node_find_vm(config->node, vm) || store_site_role(config->store, vm) >= SITE_STANDBY;
}

/* Loads the current plan into the watcher @arg. Cancels the task if the plan was deleted. */
static int load_plan_cb(struct task *t, void *arg)
{
	struct site_plans plans = {0};
	struct config_watch *c = arg;

	(void)site_plans_refresh(&plans, t->backups->config.store);
	if (site_plan_named(&plans, t->job.object))
		c->plan = *site_plan_named(&plans, t->job.object);
	else
		t->control.cancel = true;
	site_plans_free(&plans);
	return 0;
}

/* Returns true if a plan without standbys must read the other site's level. A level never falls, so the read is
 * repeated only while the level is unknown or too low. */
static bool is_level_due(const struct config_watch *c)
{
	return c->next_level_read == 0 ||
	       (c->note.version < CLUSTER_LEVEL_LOWEST && clock_boottime() >= c->next_level_read);
}

/* Prepares a run of the watcher @arg. Returns CALL_YES if the run is needed: the plan has a selector, a VM that is not
 * active here, or a level to read, and it has no job other than one that requested this run. */
static int begin_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct store_stamp stamp = store_configuration_stamp(config->store);
	char job[NAME_BYTES_MAX];
	struct config_watch *c = arg;

	(void)load_plan_cb(t, c);
	c->serves_job = c->is_requested;
	c->is_due = c->is_requested = false;
	if (c->serves_job || stamp.count != c->stamp.count || stamp.latest != c->stamp.latest)
		c->point[0] = '\0';
	c->stamp = stamp;
	(void)store_site_note(config->store, SITE_PLAN_KIND, t->job.object, &c->note);
	memcpy(c->note.plan, c->plan.name, sizeof c->note.plan);
	if (t->control.cancel || (!c->serves_job && store_site_job(config->store, t->job.object, job)))
		return 0;
	c->is_busy = recovery_plan_has_selector(&c->plan);
	for (size_t i = 0; i < c->plan.n_vms; i++)
		c->is_busy |= is_passive(config, c->plan.vms[i]);
	c->reads_only_level = !c->is_busy && !c->serves_job && is_level_due(c);
	if (c->reads_only_level) {
		c->is_busy = true;
		c->next_level_read = clock_boottime() + LEVEL_READ_EVERY;
	}
	return c->is_busy ? CALL_YES : 0;
}

/* Stores the newest backup of the other site's configuration in @ret. @ret stays empty if that site has never backed up
 * its configuration. */
static int find_configuration(struct config_watch *c, struct repository_point *ret)
{
	struct operation op = {
		.task = &c->task,
		.request = {.operation = REPOSITORY_LIST, .patience_sec = LIST_TIMEOUT_SEC, .query.newest = 1}};
	struct backup_source *source = &c->task.spec.source;
	int rc;

	*source = subject_of_configuration();
	text_fit(source->cluster, sizeof source->cluster, c->plan.peer);
	memcpy(source->key.target, c->plan.target, sizeof source->key.target);
	rc = operation_run(&op);
	if (rc == 0 && op.n_points > 0)
		*ret = op.points[op.n_points - 1];
	operation_close(&op);
	return op.result.outcome == REPOSITORY_NOT_FOUND && !c->note.time ? 0 : rc;
}

/* Appends to t->effect the notes that this run has produced. If an object has changed, it also requests a sync pass for
 * each standby, because the last pass may have failed for lack of that object. */
static int record_run_cb(struct task *t, void *arg)
{
	const struct config_watch *c = CONTAINER_OF(t, struct config_watch, task);
	const struct backups_config *config = &t->backups->config;
	const struct object_sync *carry = arg;

	buf_append(&t->effect, carry->notes.data, carry->notes.len);
	store_site_note_update(config->store, &c->note, &t->effect);
	for (size_t i = 0; carry->has_changed && !c->serves_job && i < c->plan.n_vms; i++) {
		struct command_site_ask ask = {.request = SITE_CHECK, .serial = site_random()};

		memcpy(ask.vm, c->plan.vms[i], sizeof ask.vm);
		if (is_passive(config, ask.vm))
			message_encode(&command_site_ask_type, &ask, &t->effect);
	}
	return 0;
}

/* Opens the configuration backup @point in @r, and sets the note's `version` to its level, or to 0 without a backup. */
static int open_configuration(struct config_watch *c, const struct repository_point *point, struct rebuild *r)
{
	int rc;

	r->request.source = c->task.spec.source;
	memcpy(r->request.point, point->id, sizeof r->request.point);
	rc = point->id[0] ? survey_read(r) : 0;
	if (rc == 0 && !unpack_u64(unpack_key(r->configuration.definition.root, "level"), &c->note.version))
		c->note.version = 0;
	return rc;
}

/* Reads the configuration backup @point, and updates the plan's selected members and copied objects from it. A
 * configuration without the definitions of its VMs is ignored. */
static int read_configuration(struct config_watch *c, const struct repository_point *point, struct object_sync *carry)
{
	int rc = open_configuration(c, point, &carry->rebuild);

	if (rc < 0 || c->note.version < FORMAT_WITH_DEFINITIONS)
		return rc;
	if (recovery_plan_has_selector(&c->plan))
		rc = site_commit_found(&c->task, selection_follow_peer_cb, carry);
	if (rc == 0)
		rc = task_call(&c->task, load_plan_cb, c);
	if (rc == 0)
		rc = task_call(&c->task, peer_state_read_configuration_cb, carry);
	if (rc == 0)
		rc = object_sync_run(carry);
	if (rc == 0)
		c->note.time = point->time;
	else
		carry->notes.len = 0;
	return rc;
}

/* Records the result @rc of a run in the plan's note. An error blocks a failover only if it follows another problem or
 * occurs in a job, because a single failure may be transient. No error blocks as long as the other site is not known to
 * back up its configuration. */
static void note_outcome(struct config_watch *c, const struct object_sync *carry, int rc, bool has_point)
{
	bool matters = (has_point || c->note.time) && (c->serves_job || c->note.problem[0]);

	if (rc < 0)
		(void)err_wrap(&c->task.error, rc, "read the other site's configuration");
	text_fit(c->note.problem, sizeof c->note.problem, rc < 0 ? c->task.error.text : carry->obstacle.text);
	c->note.flags = (rc < 0 ? matters : carry->obstacle.code != 0) ? NOTE_BLOCKS : 0;
}

/* Applies the other site's newest configuration backup and commits the outcome, unless that backup is already
 * applied. */
static int sync_configuration(struct config_watch *c)
{
	struct object_sync carry = {.rebuild.task = &c->task, .plan = &c->plan};
	struct repository_point point = {0};
	int rc = find_configuration(c, &point);

	if (rc == 0 && point.id[0] && strcmp(point.id, c->point) == 0)
		return 0;
	if (rc == 0)
		rc = read_configuration(c, &point, &carry);
	text_fit(c->point, sizeof c->point, rc == 0 && !carry.has_failed ? point.id : "");
	note_outcome(c, &carry, rc, point.id[0]);
	rc = c->task.control.cancel ? -ECANCELED : site_commit_found(&c->task, record_run_cb, &carry);
	survey_close(&carry.rebuild);
	buf_free(&carry.notes);
	return rc;
}

/* Records the level of the other site's newest configuration backup. A failure is no problem of the plan, because no
 * VM of this site depends on that backup. */
static void update_level(struct config_watch *c)
{
	struct object_sync carry = {.rebuild.task = &c->task, .plan = &c->plan};
	struct repository_point point = {0};
	uint64_t known = c->note.version;
	int rc = find_configuration(c, &point);

	if (rc == 0)
		rc = open_configuration(c, &point, &carry.rebuild);
	if (rc == 0 && c->note.version != known && !c->task.control.cancel)
		rc = site_commit_found(&c->task, record_run_cb, &carry);
	if (rc < 0)
		log_debug("recovery plan %s: the other site's level is not read, ignoring: %s", c->plan.name,
			  c->task.error.text);
	survey_close(&carry.rebuild);
}

static int end_cb(struct task *, void *arg)
{
	((struct config_watch *)arg)->is_busy = false;
	return 0;
}

/* Runs the watcher's task: one run per interval of the plan, or earlier when `is_due` is set. */
static void run(struct task *t)
{
	struct config_watch *c = CONTAINER_OF(t, struct config_watch, task);

	while (!t->control.cancel) {
		bool is_needed = task_call(t, begin_cb, c) == CALL_YES;
		usec_t next;

		if (is_needed && c->reads_only_level)
			update_level(c);
		else if (is_needed && (sync_configuration(c) < 0 || (!c->serves_job && names_follow(t) < 0)))
			c->point[0] = '\0';
		if (task_call(t, end_cb, c) < 0)
			return;
		for (next = clock_boottime() + c->plan.interval; !c->is_due && clock_boottime() < next;)
			if (task_sleep(t, SLEEP_STEP) < 0)
				return;
	}
}

/* ---- starting the watchers, and their interface for jobs ---- */

static bool config_watch_manages(const struct task *t)
{
	return t->run == run;
}

static struct config_watch *find_watcher(const struct backups *b, const char *plan)
{
	for (struct task *t = b->tasks; t; t = t->next)
		if (config_watch_manages(t) && strcmp(t->job.object, plan) == 0)
			return CONTAINER_OF(t, struct config_watch, task);
	return NULL;
}

void config_watch_step(struct backups *b)
{
	char plans[RECOVERY_PLANS_MAX][NAME_BYTES_MAX];
	size_t n = node_leads(b->config.node)
			   ? store_resource_names(b->config.store, SITE_PLAN_KIND, "", plans, ARRAY_LEN(plans))
			   : 0;
	struct store_resource row;

	for (struct task *t = b->tasks; t; t = t->next)
		if (config_watch_manages(t) &&
		    (n == 0 || !store_resource(b->config.store, SITE_PLAN_KIND, t->job.object, &row)))
			t->control.cancel = true;
	for (size_t i = 0; i < n && store_resource(b->config.store, SITE_PLAN_KIND, plans[i], &row); i++) {
		struct config_watch *c = find_watcher(b, plans[i]);

		if (!c) {
			c = xcalloc(1, sizeof *c);
			c->task.run = run;
			c->task.is_managed = true;
			text_fit(c->task.job.object, sizeof c->task.job.object, plans[i]);
			task_start(b, &c->task);
		}
		if (c->revision != row.revision) {
			c->is_due = true;
			c->next_level_read = 0;
		}
		c->revision = row.revision;
	}
}

/* Returns CALL_AGAIN until the watcher of the job's plan is idle. If the bool at @arg is set, it first requests one
 * more run. */
static int await_cb(struct task *t, void *arg)
{
	struct config_watch *c = find_watcher(t->backups, t->job.object);
	bool *is_needed = arg;

	if (t->control.cancel)
		return task_cancelled(t);
	if (!store_spec(t->backups->config.store, SITE_PLAN_KIND, t->job.object, NULL))
		return 0;
	if (!node_leads(t->backups->config.node))
		return -EREMOTE;
	if (!c)
		return CALL_AGAIN;
	if (c->is_busy && !c->serves_job) /* cancel the run, which may be waiting for a lost target */
		c->task.control.cancel = true;
	if (c->task.control.cancel)
		return CALL_AGAIN;
	if (*is_needed)
		c->is_due = c->is_requested = true;
	*is_needed = false;
	return c->is_busy || c->is_requested ? CALL_AGAIN : 0;
}

int config_watch_await(struct task *t, bool is_needed)
{
	return task_call(t, await_cb, &is_needed);
}

/* Turns each blocking note of the job's plan into an error or a warning, as described for config_watch_check(). */
static int check_cb(struct task *t, void *is_strict)
{
	struct store *store = t->backups->config.store;

	for (struct site_note note = {0}; store_site_note_next(store, "", &note);) {
		if (!(note.flags & NOTE_BLOCKS) || strcmp(note.plan, t->job.object) != 0)
			continue;
		if (*(const bool *)is_strict)
			return err_set(&t->error, -EINVAL, "correct this, or use --unplanned: %s '%s': %s", note.topic,
				       note.subject, note.problem);
		if (!store_resource(store, note.topic, note.subject, &(struct store_resource){0}))
			return err_set(&t->error, -EINVAL,
				       "the VMs were taken over without %s '%s', so apply it here: %s", note.topic,
				       note.subject, note.problem);
		task_warn(t, "%s '%s': %s", note.topic, note.subject, note.problem);
	}
	return 0;
}

int config_watch_check(struct task *t, bool is_strict)
{
	return task_call(t, check_cb, &is_strict);
}

/* The repository of this site's configuration, and the time at which a job began to wait for its backup. */
struct publication {
	struct repository_key key;
	usec_t began;
};

/* Returns CALL_AGAIN until the current configuration is backed up. The backup policy does that within seconds of each
 * change. */
static int await_backup_cb(struct task *t, void *arg)
{
	const struct backup_plan *plan = &t->backups->plan;
	struct publication *p = arg;
	const struct store_repository *row = backup_plan_row(plan, &p->key);

	if (t->control.cancel)
		return task_cancelled(t);
	if (!backup_plan_duty(plan, &p->key) || row->newest >= plan->configured || row->newest >= p->began)
		return 0;
	if (row->failures == 0 && backup_age(p->began, clock_cluster()) < BACKUP_WAIT)
		return CALL_AGAIN;
	return err_set(&t->error, -EINVAL,
		       "the configuration is not backed up; run `kedge backup run site:configuration`");
}

int config_watch_await_backup(struct task *t, const char *target)
{
	return task_call(
		t, await_backup_cb,
		&(struct publication){repository_key(target, subject_of_configuration().key.uuid), clock_cluster()});
}
