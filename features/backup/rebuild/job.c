/* SPDX-License-Identifier: Apache-2.0
 * The job that rebuilds a site. It restores the objects in stages: encryption, settings, VMs and volumes with the
 * images that they need, the other images, and at last the controllers, such as VM sets and policies. Each VM and
 * volume is restored by a job of its own, in the order of their priorities. */
#include "features/backup/rebuild/rebuild.h"

#include "features/backup/liveness.h"
#include "store/volumes/fetch.h"

#include <errno.h>
#include <stdio.h>

#define ENCRYPTION_WAIT (600 * USEC_PER_SEC)
#define EXPLAIN_EVERY   USEC_PER_SEC
#define CHOOSE_EVERY    (100 * USEC_PER_MS)

/* Fails with -EINVAL if any item is blocked, unless the user has accepted data loss. -ECANCELED: the job was
 * cancelled. */
static int check_blocked(const struct rebuild *r)
{
	const struct rebuild_item *first = NULL;
	size_t n = 0;

	for (size_t i = r->n_items; i-- > 0;) {
		if (r->items[i].action != REBUILD_BLOCKED)
			continue;
		first = &r->items[i];
		n++;
	}
	if (!first || r->request.accept_loss)
		return task_sleep(r->task, 0);
	return err_set(&r->task->error, -EINVAL,
		       "%zu not restored; repeat the command, or add --accept-data-loss. %s '%s': %s", n,
		       first->key.kind, first->key.name, first->reason);
}

static void restore_stage(struct rebuild *r, enum rebuild_stage stage)
{
	for (size_t i = 0; i < r->n_items; i++)
		if (r->items[i].stage == stage)
			objects_restore(r, &r->items[i]);
}

struct encryption_wait {
	usec_t deadline, next_explanation;
	char cause[140];
};

/* [loop] Waits until the restored encryption policy, if there is one, is active, and shows the cause of the wait. Fails
 * at the deadline. Every kedged restarts to activate encryption, and this job then starts again. */
static int await_encryption_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct encryption_wait *w = arg;
	char policy[1][NAME_BYTES_MAX];
	usec_t now = clock_boottime();

	if (store_resource_names(config->store, "encryption-policy", "", policy, 1) == 0 ||
	    store_encryption_is_active(config->store)) {
		t->control.waiting[0] = '\0';
		return 0;
	}
	if (now >= w->next_explanation) {
		w->next_explanation = now + EXPLAIN_EVERY;
		config->read_alert(config->api, "encryption-pending", w->cause, sizeof w->cause);
		(void)snprintf(t->control.waiting, sizeof t->control.waiting,
			       "waiting for encryption: %s; if a key provider is lost, use `kedge edit "
			       "encryption-policy default`",
			       w->cause);
	}
	if (!t->control.cancel && now < w->deadline)
		return CALL_AGAIN;
	return err_set(&t->error, -EINVAL,
		       "encryption is not active yet: %s; correct what kedge encryption status reports, and repeat the "
		       "command",
		       w->cause);
}

/* Restores the backup targets before the other settings, because one of them may have a newer configuration. */
static int restore_targets(struct rebuild *r)
{
	int rc;

	for (size_t i = 0; i < r->n_items; i++)
		if (survey_is_kind(&r->items[i], BACKUP_TARGET_KIND))
			objects_restore(r, &r->items[i]);
	rc = survey_targets(r);
	return rc < 0 ? rc : check_blocked(r);
}

/* Restores the encryption objects, waits until encryption is active, and then restores the other settings. */
static int restore_settings(struct rebuild *r)
{
	struct encryption_wait wait = {.cause = "the nodes are converting their files"};
	int rc = check_blocked(r);

	if (rc < 0)
		return rc;
	restore_stage(r, STAGE_ENCRYPTION);
	rc = check_blocked(r);
	wait.deadline = clock_boottime() + ENCRYPTION_WAIT;
	if (rc == 0)
		rc = task_call(r->task, await_encryption_cb, &wait);
	if (rc == 0)
		rc = restore_targets(r);
	if (rc == 0)
		restore_stage(r, STAGE_SETTINGS);
	return rc;
}

/* [loop] Waits for the restore jobs, and marks each item as kept or blocked by its job's result. If a job is no longer
 * listed, the existence of its object tells the result, because a failed restore leaves nothing behind. */
static int collect_results_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	const struct rebuild *r = arg;

	for (struct rebuild_item *item = r->items; item < r->items + r->n_items; item++) {
		struct store_job job = {0};
		struct store_resource row;
		bool is_listed;

		if (item->action != REBUILD_RESTORE || !item->job[0])
			continue;
		is_listed = store_job(store, item->job, &job);
		if (is_listed && job.state <= JOB_RUNNING)
			return t->control.cancel ? task_cancelled(t) : CALL_AGAIN;
		if (is_listed ? job.state == JOB_SUCCEEDED
			      : store_resource(store, item->key.kind, item->key.name, &row))
			survey_decide(item, REBUILD_KEEP, job.error);
		else
			survey_decide(item, REBUILD_BLOCKED, job.error[0] ? job.error : "see kedge events");
	}
	return 0;
}

/* Returns whether the restore of @item has yet to start, and it is a VM, a volume, or an image that a VM needs. */
static bool is_pending(const struct rebuild_item *item)
{
	return (item->stage == STAGE_DATA || item->priority > 0) && item->action == REBUILD_RESTORE &&
	       !item->is_visited;
}

/* Returns whether the job of @item is active and its VM cannot start yet. An instant restore no longer counts once its
 * disks are usable. */
static bool is_being_restored(struct store *store, const struct rebuild_item *item)
{
	struct store_job job;

	return item->job[0] && store_job(store, item->job, &job) && job.state <= JOB_RUNNING &&
	       !store_job_is_fetching(store, item->job);
}

/* Returns whether the VM @item depends on a VM that is not restored yet. A VM starts when its restore ends, and the
 * scheduler delays that only for dependencies that should already be running. So the rebuild must keep the order. */
static bool must_wait(const struct rebuild *r, struct store *store, const struct rebuild_item *item)
{
	struct dependency d;

	for (size_t i = 0; liveness_dependency(unpack_key(item->definition.root, "vm"), i, &d); i++) {
		const struct rebuild_item *other = survey_find(r, resource_key("vm", d.vm));

		if (other && (is_pending(other) || is_being_restored(store, other)))
			return true;
	}
	return false;
}

/* The argument and the result of choose_cb(). */
struct choice {
	const struct rebuild *rebuild;
	struct rebuild_item *item; /* the next item to restore; NULL if there is none */
};

/* [loop] Chooses the next item to restore: the first one with the highest priority among those that need not wait.
 * Returns CALL_YES if all remaining items wait for restores that are still running. */
static int choose_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct choice *c = arg;
	const struct rebuild *r = c->rebuild;
	struct rebuild_item *waiting = NULL;

	c->item = NULL;
	for (struct rebuild_item *item = r->items; item < r->items + r->n_items; item++)
		if (is_pending(item) && (!c->item || item->priority > c->item->priority))
			*(must_wait(r, store, item) ? &waiting : &c->item) = item;
	for (size_t i = 0; !c->item && waiting && i < r->n_items; i++)
		if (is_being_restored(store, &r->items[i]))
			return CALL_YES;
	if (!c->item)
		c->item = waiting; /* the dependencies form a cycle, or nothing is left */
	return 0;
}

/* Starts the restores of all VMs and volumes, and restores the images that they need, by priority and dependencies. */
static int start_restores(struct rebuild *r)
{
	struct choice c = {.rebuild = r};
	int rc;

	do {
		rc = task_call(r->task, choose_cb, &c);
		objects_restore(r, c.item);
		if (rc >= 0)
			rc = task_sleep(r->task, rc == CALL_YES ? CHOOSE_EVERY : 0) < 0 ? -ECANCELED : rc;
	} while (rc == CALL_YES || (rc == 0 && c.item));
	return rc;
}

/* Restores the VMs, volumes and images. One failure does not keep the other VMs from being restored. An image is
 * restored before the VMs that need it, because it has their priority and precedes them in the configuration. */
static int restore_data(struct rebuild *r)
{
	int rc = survey_points(r);

	if (rc == 0)
		rc = start_restores(r);
	if (rc == 0)
		rc = backup_restores_await_end(r->task);
	if (rc == 0)
		rc = task_call(r->task, collect_results_cb, r);
	if (rc == 0)
		restore_stage(r, STAGE_IMAGES);
	return rc < 0 ? rc : check_blocked(r);
}

int rebuild_run(struct task *t)
{
	struct rebuild r = {t, .request = t->spec, .restore = objects_restore_one};
	int rc = backup_restores_await_use(t); /* wait for the restores of an earlier attempt */

	t->spec.instant = BACKUP_NOT_INSTANT; /* only the restore jobs that this job starts are instant */
	if (rc == 0)
		rc = survey_open(&r);
	if (r.lacks_newest)
		task_warn(t,
			  "the newest configuration is unreadable; check which VMs were protected or isolated later");
	if (rc == 0)
		rc = restore_settings(&r);
	if (rc == 0)
		rc = restore_data(&r);
	if (rc == 0) {
		restore_stage(&r, STAGE_CONTROLLERS);
		rc = check_blocked(&r);
	}
	for (size_t i = 0; i < r.n_items; i++)
		if (r.items[i].reason[0] &&
		    (r.items[i].action == REBUILD_KEEP || r.items[i].action == REBUILD_BLOCKED || !r.items[i].object))
			task_warn(t, "%s %s: %s", r.items[i].key.kind, r.items[i].key.name, r.items[i].reason);
	survey_close(&r);
	return rc;
}
