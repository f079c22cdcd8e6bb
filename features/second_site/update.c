/* SPDX-License-Identifier: Apache-2.0
 * Updates the disks of a standby from a backup (S3) or from deltas (D4).
 *
 * One log entry locks the disks and clears the row's `point`, so that a failover cannot use half-written disks. Then
 * kedge-backup writes the chunks that differ, or the deltas. A second entry records the new state and unlocks the
 * disks. */
#include "features/second_site/define.h"
#include "features/second_site/deltas.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define SERVE_WAIT (60 * USEC_PER_SEC)

/* The standby's disks, as the destination of a restore. */
struct destination {
	usec_t deadline;
	uint64_t version;
	size_t n;
	struct repository_disk disks[VM_DISKS_MAX];
	uint32_t own; /* a bit for each disk that no backup may overwrite (S11) */
	bool is_damaged;
	char content[SITE_DISKS_BYTES], primaries[SITE_DISKS_BYTES];
};

/* Waits until this node serves the locked disks, and describes them in the struct destination @arg. Returns -ECANCELED
 * if the row has changed, -EREMOTE if the primary has, and -EAGAIN at the deadline. */
static int destination_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct destination *d = arg;
	const struct store_volume *disks = site_disks(config->store, config->node, t->job.object, &d->n);
	bool is_ready = true;
	struct site_vm row;

	store_site_vm(config->store, t->job.object, &row);
	if (d->n == 0 || row.version != d->version || t->control.cancel)
		return task_cancelled(t);
	if (site_node(config->store, config->node, t->job.object) != config->self)
		return err_set(&t->error, -EREMOTE, "the VM's disks have moved to another node");
	for (size_t i = 0; i < d->n; i++) {
		is_ready &= disks[i].filling && !disks[i].grow_to && core_serves_volume(config->core, &disks[i]);
		if (disks_is_own(config->store, &row, &disks[i]) && !store_target_is_builtin(t->spec.source.key.target))
			d->own |= 1U << i;
		else
			d->is_damaged |= disks[i].findings.damage.unreadable > 0;
		operation_disk_name(i, d->disks[i].name);
		text_fit(d->disks[i].export, sizeof d->disks[i].export, disks[i].name);
	}
	site_disks_format(disks, d->n, d->content);
	site_primaries_format(disks, d->n, d->primaries);
	if (is_ready)
		return 0;
	return clock_boottime() < d->deadline ? CALL_AGAIN
					      : err_set(&t->error, -EAGAIN, "the VM's volumes are not available");
}

/* Waits until the standby's locked disks can be written, and describes them in @ret. */
static int find_destination(struct standby_sync *p, struct destination *ret)
{
	CHECK(!p->view.row.point[0]); /* S3, D4: the row claims no backup while the disks are written */
	*ret = (struct destination){.deadline = clock_boottime() + SERVE_WAIT, .version = p->view.row.version};
	return task_call(p->task, destination_cb, ret);
}

/* Returns true if the row @before names a backup, and no disk was added, removed or replaced since. */
static bool still_holds(const struct site_vm *before, const struct destination *d)
{
	return before->point[0] && strcmp(before->disks, d->content) == 0;
}

/* Returns what the disks are known to contain, which decides how much of them the restore must compare. */
static enum repository_holds known_content(const struct site_vm *before, const struct destination *d)
{
	if (before->is_blank)
		return REPOSITORY_HOLDS_ZEROES;
	if (!before->point_time && !before->is_own)
		return REPOSITORY_HOLDS_PART;
	return still_holds(before, d) && !before->deltas.is_ahead && !d->is_damaged ? REPOSITORY_HOLDS_PREVIOUS
										    : REPOSITORY_HOLDS_ANYTHING;
}

/* Has kedge-backup restore the backup to the locked disks. Sets @ret_is_untouched if nothing was written. */
static int write_disks(struct standby_sync *p, struct operation *op, const struct site_vm *before,
		       struct destination *d, bool *ret_is_untouched)
{
	int rc = find_destination(p, d);

	*ret_is_untouched = true;
	for (size_t i = 0; rc == 0 && i < d->n; i++) {
		d->disks[i].holds = known_content(before, d);
		rc = d->own >> i & 1 ? 0 : restore_send_disk(op, &d->disks[i]);
	}
	if (rc < 0 || d->own == (1U << d->n) - 1)
		return rc;
	rc = operation_send(op, &repository_start_type, &(struct repository_point){0}, -1);
	if (rc == 0)
		rc = operation_finish(op);
	*ret_is_untouched = op->result.is_untouched;
	return rc;
}

/* Updates the row for disks that are about to get the other site's data. If they hold writes of this site from which
 * the other site did not continue, records that both sites have run the VM (S5). */
static void note_divergence(struct standby_sync *p, struct command_site_put *put)
{
	struct site_vm *row = &p->row;

	if (row->is_own && strcmp(p->lineage.origin, row->point) != 0 && !row->has_diverged) {
		row->has_diverged = true;
		(void)snprintf(put->event, sizeof put->event,
			       "both sites have run it; this site's version is kept as snapshot %s", row->snapshot);
	}
	row->is_own = false;
	row->term = p->lineage.term;
}

/* Commits p->row and unlocks the disks. The store refuses that if a primary has changed since @d was read. */
static int unlock_disks(struct standby_sync *p, const struct destination *d)
{
	struct command_site_put put = {.locking = SITE_DISKS_UNLOCK};

	CHECK(!p->view.row.point[0]); /* S3, D4: the entry that locked the disks is still the last one */
	memcpy(put.primaries, d->primaries, sizeof put.primaries);
	memcpy(p->row.disks, d->content, sizeof p->row.disks);
	return standby_sync_commit(p, &put, NULL);
}

/* Restores the row @before and unlocks the disks, after an update has failed without writing (S3). The task keeps the
 * update's error. */
static void undo(struct standby_sync *p, const struct site_vm *before, const struct destination *d)
{
	struct err cause = p->task->error;
	bool has_diverged = p->row.has_diverged;

	p->row = *before;
	p->row.has_diverged = has_diverged;
	if (unlock_disks(p, d) == 0)
		p->task->error = cause;
}

/* Sets the row's position in the delta chain to that of the backup just restored (D3). After a return to a test's
 * snapshot, the position in the row is still correct. */
static void set_delta_position(struct standby_sync *p)
{
	struct repository_delta place = {0};

	if (store_target_is_builtin(p->task->spec.source.key.target))
		return;
	if (p->plan.rpo) /* only a plan with an RPO follows deltas */
		follow_read_place(p, &place);
	p->row.deltas = (struct site_position){.chain = place.chain, .number = place.number};
	memcpy(p->row.deltas.newest, place.newest, sizeof place.newest);
}

/* Applies the backup's definition and locks the disks, writes the backup's data, and unlocks the disks (S3). */
static int restore_point_to_disks(struct standby_sync *p, struct operation *op)
{
	struct command_site_put put = {.locking = SITE_DISKS_LOCK};
	struct site_vm before = p->row;
	struct destination d;
	bool is_untouched;
	int rc;

	CHECK(p->row.role >= SITE_STANDBY); /* S1: an active or leaving member is never overwritten */
	note_divergence(p, &put);
	p->row.point[0] = p->row.deltas.applying[0] = p->row.error[0] = '\0';
	p->row.is_blank = p->row.is_released = false;
	rc = define_standby(p, &put, false);
	if (rc < 0)
		return rc;
	rc = write_disks(p, op, &before, &d, &is_untouched);
	operation_close(op);
	if (rc < 0 && is_untouched && still_holds(&before, &d))
		undo(p, &before, &d);
	if (rc < 0)
		return rc;
	memcpy(p->row.point, p->newest.id, sizeof p->row.point);
	p->row.origin[0] = '\0';
	p->row.point_time = p->newest.time;
	p->row.is_released = p->lineage.is_released;
	set_delta_position(p);
	rc = unlock_disks(p, &d);
	p->view.is_intact = rc == 0;
	if (rc == 0 && !p->at[0])
		disks_delete_roots(p);
	return rc;
}

/* Creates the standby with blank, locked disks. Returns 1 if an existing standby was renamed to this member instead. */
static int create_standby(struct standby_sync *p)
{
	struct command_site_put put = {.locking = SITE_DISKS_LOCK, .event = "created as a standby for another site"};
	struct site_vm *row = &p->row;
	int rc = names_claim(p->task, p->identity, row->vm);

	if (rc != 0)
		return rc;
	*row = (struct site_vm){
		.role = SITE_STANDBY, .since = clock_cluster(), .term = p->lineage.term, .is_blank = true};
	memcpy(row->vm, p->view.row.vm, sizeof row->vm);
	memcpy(row->uuid, p->task->spec.source.key.uuid, sizeof row->uuid);
	return define_standby(p, &put, false);
}

int update_standby(struct standby_sync *p)
{
	struct operation op = {.task = p->task, .request.operation = REPOSITORY_RESTORE};
	int rc;

	if (!p->view.exists)
		return create_standby(p);
	if (p->view.is_intact && !p->row.deltas.is_ahead && strcmp(p->row.point, p->newest.id) == 0) {
		p->row.is_released = p->lineage.is_released; /* a test's snapshot does not record this flag */
		return define_standby(p, &(struct command_site_put){0}, false);
	}
	if (p->primary != p->task->backups->config.self)
		return err_set(&p->task->error, p->primary ? -EREMOTE : -EAGAIN,
			       "the VM's disks have different primaries");
	memcpy(op.request.point, p->task->spec.point, sizeof op.request.point);
	memcpy(op.request.previous, p->row.point, sizeof op.request.previous);
	rc = operation_open(&op);
	if (rc == 0)
		rc = operation_await_ready(&op);
	if (rc == 0)
		rc = restore_point_to_disks(p, &op);
	operation_close(&op);
	return rc;
}

/* ---- deltas ---- */

/* Returns CALL_YES if a disk of the member has unreadable blocks. */
static int is_damaged_cb(struct task *t, void *)
{
	const struct backups_config *config = &t->backups->config;
	size_t n;
	const struct store_volume *disks = site_disks(config->store, config->node, t->job.object, &n);

	for (size_t i = 0; i < n; i++)
		if (disks[i].findings.damage.unreadable > 0)
			return CALL_YES;
	return 0;
}

/* Returns true if the standby's position in the delta chains is later than @place, the position of a backup. */
static bool is_beyond(const struct standby_sync *p, const struct repository_delta *place)
{
	const struct site_position *own = &p->row.deltas;

	if (own->chain != place->chain)
		return own->chain > place->chain;
	if (place->number != DELTAS_ENDED)
		return own->number > place->number;
	/* The backup has disks that the deltas leave out. The standby goes back to it only for a handover. */
	return own->number != DELTAS_ENDED && p->row.point_time > p->newest.time && !p->lineage.is_released;
}

/* Returns true if deltas have brought the intact disks beyond the backup p->newest, whose position is @place (D3). The
 * times are compared too, because chain numbers restart if the other site loses its row. */
static bool has_passed(struct standby_sync *p, const struct repository_delta *place)
{
	return !p->at[0] && p->view.is_intact && !p->row.is_own && p->row.term == p->lineage.term &&
	       p->row.point_time >= p->newest.time && is_beyond(p, place) &&
	       task_call(p->task, is_damaged_cb, NULL) == 0;
}

int update_unless_passed(struct standby_sync *p)
{
	struct repository_delta place;

	follow_read_place(p, &place);
	if (!has_passed(p, &place))
		return update_standby(p);
	if (place.chain && place.number != DELTAS_ENDED) /* otherwise the deltas may lack disks of this backup */
		memcpy(p->row.point, p->newest.id, sizeof p->row.point);
	p->row.is_released = p->lineage.is_released;
	return define_standby(p, &(struct command_site_put){0}, false);
}

/* Locks the disks and writes the fetched deltas, from the one after @after up to @last. The row names these deltas
 * before the first write, so that any node can write them again after a crash (D4). */
static int write_deltas(struct standby_sync *p, struct operation *op, uint64_t after,
			const struct repository_delta *last, struct destination *d)
{
	struct site_position *position = &p->row.deltas;
	int rc;

	if (p->row.point[0])
		memcpy(position->applying, p->row.point, sizeof position->applying);
	p->row.point[0] = p->row.error[0] = '\0';
	position->chain = last->chain;
	position->number = after;
	p->row.point_time = last->time;
	position->is_ahead = true;
	p->view.is_intact = false;
	rc = standby_sync_commit(p, &(struct command_site_put){.locking = SITE_DISKS_LOCK}, NULL);
	if (rc == 0)
		rc = find_destination(p, d);
	if (rc == 0 && strcmp(d->content, p->row.disks) != 0)
		rc = err_set(&p->task->error, -EAGAIN, "a volume was forced to another replica");
	for (size_t i = 0; rc == 0 && i < d->n; i++)
		rc = restore_send_disk(op, &d->disks[i]);
	if (rc == 0)
		rc = operation_step(op, &(struct repository_step){.action = DELTA_APPLY});
	if (rc < 0)
		return rc;
	memcpy(p->row.point, position->applying, sizeof p->row.point);
	position->applying[0] = '\0';
	return 0;
}

int update_by_deltas(struct standby_sync *p, struct operation *op, uint64_t after, const struct repository_delta *delta)
{
	struct site_position *position = &p->row.deltas;
	bool writes = delta->bytes > 0 || position->applying[0];
	char error[sizeof p->row.error];
	struct destination d;
	int rc;

	CHECK(p->row.role == SITE_STANDBY && !p->row.is_own); /* S2: deltas never overwrite this site's writes */
	CHECK(delta->term == p->row.term);                    /* S2: only a backup changes the term */
	CHECK(!p->at[0]); /* S8: a standby held at an earlier backup gets no deltas */
	memcpy(error, p->row.error, sizeof error);
	rc = writes ? write_deltas(p, op, after, delta, &d) : 0;
	if (rc < 0)
		return rc;
	memcpy(p->row.error, error, sizeof error);
	memcpy(position->newest, delta->newest, sizeof position->newest);
	position->chain = delta->chain;
	position->number = delta->number;
	p->row.point_time = delta->time;
	if (strcmp(delta->reader, p->task->backups->config.cluster) == 0 && delta->reader_time > 0)
		position->current = delta->reader_time <= clock_cluster() ? delta->reader_time : 0;
	rc = writes ? unlock_disks(p, &d) : standby_sync_commit(p, &(struct command_site_put){0}, NULL);
	p->view.is_intact = rc == 0;
	return rc;
}
