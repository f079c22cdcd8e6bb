/* SPDX-License-Identifier: Apache-2.0
 * The rollback job: saves the disks of a stopped VM as a snapshot, locks them, and then fills them as a restore does.
 * One log entry locks all disks, unlocks those that stay as they are, and records which disk of the point each of the
 * others gets. Later attempts therefore need not match the disks again. */
#include "features/backup/fill.h"
#include "features/backup/point_disks.h"

#include <stdio.h>
#include <string.h>

struct comparison {
	struct opened_point *point;
	struct command_restore_begin begin;
	struct held *held;
	struct disk_match match;
	struct buf after; /* the commands that follow the lock */
	bool is_incomplete;
};

/* Checks that the VM is stopped and fits the point, and prepares the commands that lock its disks. */
static int compare_cb(struct task *t, void *arg)
{
	const struct node *node = t->backups->config.node;
	const struct store_vm *vm = node_find_vm(node, t->spec.source.vm);
	const struct store_volume *disks;
	struct comparison *c = arg;
	size_t n;

	if (rollback_compare(t, c->point, &c->match) < 0)
		return -EINVAL;
	if (vm->owner || vm->spec.run)
		return err_set(&t->error, -EINVAL, "the VM was started; stop it and repeat the command");
	disks = node_disks(node, vm, &n);
	for (size_t i = 0; i < n; i++) {
		c->held->primary_since[i] = disks[i].primary_since;
		c->is_incomplete |= store_volume_is_restoring(&disks[i]);
		memcpy(c->begin.volumes + strlen(c->begin.volumes), disks[i].id, VOLUME_NAME_ID);
		if (!(c->match.written >> i & 1)) {
			struct command_restore_filled filled = fill_command(t, &disks[i]);

			message_encode(&command_restore_filled_type, &filled, &c->after);
		} else if (c->match.sources[i] != i) {
			restore_add_source(t, disks[i].name, c->match.sources[i], &c->after);
		} else {
			c->held->disks |= 1U << i;
		}
	}
	c->begin.gen = vm->gen;
	return 0;
}

/* Sets the bool @arg if the safety snapshot may omit unreadable sectors. That requires all replicas to be reachable and
 * in sync, because a sector counts as lost only if no replica can supply it (B20). */
static int check_replicas_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct store_vm *vm = node_find_vm(config->node, t->spec.source.vm);
	size_t n = 0;
	const struct store_volume *disks = vm ? node_disks(config->node, vm, &n) : NULL;
	bool *has_all = arg;

	*has_all = true;
	for (size_t i = 0; i < n; i++) {
		*has_all &= !disks[i].findings.damage.undecided;
		for (const struct store_replica *r = disks[i].members; r < disks[i].members + disks[i].n_members; r++)
			*has_all &= r->leaving ||
				    (r->in_sync && (r->node == config->self || net_peer_is_up(config->net, r->node)));
	}
	return 0;
}

static int take_skipping_lost(struct task *t, const char *name)
{
	int rc = task_call(t, check_replicas_cb, &t->skips_lost);

	if (rc == 0)
		rc = take_point(t, name);
	if (rc < 0 || !t->lost_bytes)
		return rc;
	task_warn(t, "snapshot '%s' lacks %llu KiB that were unreadable", name,
		  (unsigned long long)t->lost_bytes >> 10);
	rc = task_call(t, check_replicas_cb, &t->skips_lost);
	return rc < 0 || t->skips_lost
		       ? rc
		       : err_set(&t->error, -EINVAL,
				 "another replica may have the unreadable sectors; check kedge volume ls");
}

/* Adds a remedy to the error of a failed safety snapshot. An isolated VM is evidence, so it cannot skip the
 * snapshot. */
static int explain_unsaved_cb(struct task *t, void *)
{
	if (store_is_isolated(t->backups->config.store, t->spec.source.vm))
		return err_wrap(&t->error, -EINVAL,
				"save the isolated VM's content (kedge restore --as leaves it alone)");
	return err_wrap(&t->error, -EINVAL, "save the current content%s",
			t->spec.accept_loss || t->spec.disk[0] ? "" : " (--accept-data-loss discards it)");
}

/* Saves the VM's current disks in this cluster's repository, even if the point is another cluster's. The snapshot's
 * name has the VM's generation @gen, so a retry reuses the snapshot unless the VM has run in between. */
static int take_safety_snapshot(struct task *t, uint64_t gen)
{
	struct backup_source source = t->spec.source;
	char name[NAME_BYTES_MAX];
	int rc;

	(void)snprintf(name, sizeof name, SAFETY_PREFIX "%.20s-%llu", t->job.id, (unsigned long long)gen);
	text_fit(t->spec.source.cluster, sizeof t->spec.source.cluster, t->backups->config.cluster);
	rc = take_skipping_lost(t, name);
	memcpy(t->spec.source.cluster, source.cluster, sizeof source.cluster);
	return rc == -EINVAL ? task_call(t, explain_unsaved_cb, NULL) : rc;
}

/* Locks the VM's disks. The same entry unlocks the disks that stay as they are, so that no attempt writes them. */
static int commit_lock(struct task *t, struct comparison *c)
{
	struct buf commands = {0};
	int rc;

	memcpy(c->begin.job, t->job.id, sizeof c->begin.job);
	memcpy(c->begin.vm, t->spec.source.vm, sizeof c->begin.vm);
	message_encode(&command_restore_begin_type, &c->begin, &commands);
	buf_append(&commands, c->after.data, c->after.len);
	rc = task_commit(t, &commands);
	buf_free(&commands);
	return as_permanent(rc);
}

/* Checks the VM, takes the safety snapshot, and locks the disks. Sets @ret_were_intact unless an earlier rollback has
 * left the disks incomplete. */
static int lock_disks(struct task *t, struct held *ret_held, bool *ret_were_intact)
{
	struct comparison c = {.begin.attempt = t->job.attempt, .held = ret_held};
	struct opened_point point;
	int rc = point_open(t, &point);
	unsigned long long lost_bytes = point.show.n_points ? point.show.points[0].lost_bytes : 0;

	c.point = &point;
	if (rc == 0)
		rc = task_call(t, compare_cb, &c);
	point_close(&point);
	t->needed_disks = c.match.written; /* the safety snapshot has every disk that is overwritten */
	/* For a point with lost sectors, --accept-data-loss accepts only those: the current content is still saved. */
	if (rc == 0 && !c.is_incomplete && (!t->spec.accept_loss || lost_bytes))
		rc = take_safety_snapshot(t, c.begin.gen);
	if (rc == 0)
		rc = commit_lock(t, &c);
	buf_free(&c.after);
	if (rc < 0)
		return rc;
	point_warn_of_unchanged(t, &c.match); /* only now, because a snapshot resets the warning */
	if (lost_bytes)
		task_warn(t, "%llu KiB that the snapshot lacks are now zeroes", lost_bytes >> 10);
	memcpy(ret_held->point, t->taken, sizeof ret_held->point); /* the disks still equal the safety snapshot */
	*ret_were_intact = !c.is_incomplete;
	return 0;
}

static int has_begun_cb(struct task *t, void *ret)
{
	struct store_restoring rows[VM_DISKS_MAX];

	*(bool *)ret = store_restoring(t->backups->config.store, t->job.id, rows) > 0;
	return 0;
}

/* A failed rollback unlocks the disks only if this attempt has locked them, and so knows that nothing was written. */
int restore_roll_back(struct task *t)
{
	bool has_begun = false, were_intact = false;
	struct fill fill = {0};
	int rc = task_call(t, has_begun_cb, &has_begun);

	CHECK(!t->spec.instant); /* R11: an instant rollback never writes to the VM's own disks */
	if (rc == 0 && !has_begun)
		rc = lock_disks(t, &fill.held, &were_intact);
	if (rc < 0)
		return rc;
	rc = fill_disks(t, &fill);
	if (rc == 0 && has_begun)
		rollback_repeat_warning(t);
	if (rc != -EINVAL)
		return rc;
	if (!were_intact || fill.may_have_written || fill.has_others)
		return err_wrap(&t->error, rc, "the VM cannot start until a rollback succeeds");
	fill_add_commands(&fill, &t->effect);
	return err_wrap(&t->error, rc, "the disks are unchanged");
}
