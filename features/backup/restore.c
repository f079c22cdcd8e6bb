/* SPDX-License-Identifier: Apache-2.0
 * Restores and rollbacks (docs/internals/backups.md). Each attempt reads from the replicated state what is left to do.
 * First the job creates or locks the disks. Then it moves to the primary of each disk, and writes the point's data. */
#include "base/container_names.h"
#include "features/backup/internal.h"
#include "features/backup/rebuild/rebuild.h"
#include "features/backup/restore_order.h"
#include "store/volumes/replacement.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define SERVE_WAIT (60 * USEC_PER_SEC)

/* The job's progress and the cluster's capabilities, as the store has them at the start of an attempt. */
struct situation {
	bool has_begun, is_handed_over, can_encrypt;
	size_t nodes;
};

static int read_situation_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct store_restoring rows[VM_DISKS_MAX];
	struct store_node nodes[NODES_MAX];
	struct situation *ret = arg;

	*ret = (struct situation){.has_begun = store_restoring(store, t->job.id, rows) > 0};
	ret->is_handed_over = t->spec.instant && ret->has_begun && !rows[0].is_new;
	ret->nodes = store_hosts(store, nodes, NODES_MAX);
	ret->can_encrypt = store_encryption_is_active(store);
	return 0;
}

/* Turns any error but -ECANCELED into -EINVAL, so that a change that the leader has refused fails the job. A superseded
 * attempt is refused too, but its report is ignored anyway. */
static int as_permanent(int rc)
{
	return rc < 0 && rc != -ECANCELED ? -EINVAL : rc;
}

/* ---- creating the VM ---- */

static int adopt_cb(struct task *t, void *arg)
{
	core_adopt_image(t->backups->config.core, arg);
	return 0;
}

static int copy_file(struct task *t, int fd, const char *digest)
{
	struct image_writer *writer = NULL;
	int rc = image_writer_open(images_space(t->backups->config.core->images), &writer, &t->error);

	if (rc == 0)
		rc = image_writer_copy(writer, fd, &t->control.cancel, &t->error);
	if (rc == 0)
		rc = image_writer_finish(writer, digest, &t->error);
	if (rc == 0)
		rc = image_writer_keep(writer, &t->error);
	(void)image_writer_free(writer);
	return rc;
}

int restore_keep_file(struct task *t, int fd, const char *digest, struct buf *ret)
{
	struct command_image_held held = {.node = t->backups->config.self, .held = true};

	if (copy_file(t, fd, digest) < 0)
		return err_wrap(&t->error, -EINVAL, "store the file %.12s", digest);
	text_fit(held.digest, sizeof held.digest, digest);
	message_encode(&command_image_held_type, &held, ret);
	return task_call(t, adopt_cb, held.digest);
}

static int import_file(struct task *t, const struct opened_point *point, const char *name, const char *key,
		       const char *present, struct buf *ret)
{
	const struct msgpack_object *vm = unpack_key(point->definition.root, "vm");
	char digest[DIGEST_BYTES_MAX];

	if (!unpack_str(unpack_key(vm, key), digest, sizeof digest) || strcmp(digest, present) == 0)
		return 0;
	if (!image_is_digest(digest) || operation_file(&point->show, name) < 0)
		return err_set(&t->error, -EINVAL, "the point lacks the VM's %s", name);
	return restore_keep_file(t, operation_file(&point->show, name), digest, ret);
}

int point_import_files(struct task *t, const struct opened_point *point, const char *kernel, const char *initrd,
		       struct buf *ret)
{
	int rc = import_file(t, point, FILE_KERNEL, "kernel_digest", kernel, ret);

	return rc < 0 ? rc : import_file(t, point, FILE_INITRD, "initrd_digest", initrd, ret);
}

static int submit_definition(struct task *t, const struct arg *args)
{
	int rc = task_change(t, "backup.define", args);

	if (rc == PROTO_E_DENIED && strcmp(t->job.kind, BACKUP_JOB_RESTORE) == 0 && err_is(&t->error, DETAIL_POLICY))
		(void)err_wrap(&t->error, rc, "needs an admin's kedge restore --ignore-policies");
	return as_permanent(rc);
}

int restore_define(struct task *t, const struct opened_point *point, const struct definition_changes *changes,
		   const struct buf *files)
{
	struct command_restore_begin begin = {.attempt = t->job.attempt};
	struct buf documents = {0}, images = {0}, encoded = {0};
	struct pack p = {.out = &documents};
	node_set_t holders = t->backups->builtin_ops->shadow_nodes(t, point);
	int rc;

	memcpy(begin.job, t->job.id, sizeof begin.job);
	if (!unpack_key(point->definition.root, "volume"))
		memcpy(begin.vm, t->spec.source.vm, sizeof begin.vm);
	else if (strcmp(t->job.kind, BACKUP_JOB_RESTORE) == 0)
		text_fit(begin.volumes, sizeof begin.volumes, backup_source_new_name(&t->spec.source));
	pack_array(&p);
	rc = definition_restore(point->definition.root, changes, &p, &begin, &images, &t->error);
	pack_end(&p);
	begin.start |= t->spec.instant == BACKUP_INSTANT_START;
	message_encode(&command_restore_begin_type, &begin, &encoded);
	if (rc == 0)
		rc = submit_definition(t, ARGS(ARG_BIN("commands", files->data, files->len),
					       ARG_IF(holders, ARG_U64("preferred_nodes", holders)),
					       ARG_COPY("isolation", unpack_key(point->definition.root, "isolation")),
					       ARG_PACKED("documents", &documents),
					       ARG_IF(t->spec.instant, ARG_BOOL("instant", true)),
					       ARG_BIN("begin", encoded.data, encoded.len)));
	buf_free(&documents);
	buf_free(&images);
	buf_free(&encoded);
	return rc;
}

/* Finds how the restored VM will differ from its original, and adds that to @changes and to the task's warning. */
static int find_differences(struct task *t, struct opened_point *point, struct definition_changes *changes)
{
	if (point_skipped(point)->set)
		task_warn(t, "restored blank, because of `backup: false`: %s",
			  skipped_describe(point_skipped(point)).text);
	return conflicts_find(t, point, changes);
}

static int create_vm(struct task *t, struct definition_changes *changes, bool can_encrypt)
{
	struct buf files = {0};
	struct opened_point point;
	int rc = point_open(t, &point);

	if (rc == 0 && changes->encryption != BACKUP_DECRYPT)
		rc = encrypted_check_cluster(point.definition.root, can_encrypt,
					     "restore to plain volumes with --decrypt", &t->error);
	if (rc == 0)
		rc = guards_apply_for_job(t, &point);
	if (rc == 0)
		rc = find_differences(t, &point, changes);
	if (rc == 0)
		rc = point_import_files(t, &point, "", "", &files);
	if (rc == 0)
		do
			rc = restore_define(t, &point, changes, &files);
		while (rc < 0 && conflicts_find_more(t, &point, changes));
	point_close(&point);
	buf_free(&files);
	return rc;
}

/* Rebuilds the task's warning in a later attempt. The warning of the attempt that created the VM was not stored. */
static int repeat_warnings(struct task *t, struct definition_changes *changes)
{
	struct opened_point point;
	int rc = point_open(t, &point);

	if (rc == 0)
		rc = find_differences(t, &point, changes);
	point_close(&point);
	return rc;
}

/* ---- filling ---- */

/* A point whose data the disks are known to contain. That holds only while each disk keeps the primary noted here. */
struct held {
	char point[DIGEST_BYTES_MAX];
	uint32_t primary_since[VM_DISKS_MAX];
};

/* The unfilled disks of the job whose primary is this node. */
struct fill {
	usec_t deadline;
	struct held held;
	bool is_resumed; /* an earlier attempt may have written to new disks */
	size_t n;
	struct repository_disk disks[VM_DISKS_MAX];
	struct command_restore_filled filled[VM_DISKS_MAX];
	bool has_data; /* the point has data for some disk; the other disks have an empty name */
	bool has_others;
	bool may_have_written;
};

/* Returns whether @v has no known damage, and a second replica in sync that can repair a bad block (V39). A rollback
 * then need not read the blocks that it does not change. */
static bool can_repair_itself(const struct store_volume *v)
{
	size_t in_sync = 0;

	for (size_t i = 0; i < v->n_members; i++)
		in_sync += v->members[i].in_sync && !v->members[i].lost;
	return in_sync > 1 && !v->findings.damage.unreadable && !v->findings.damage.undecided;
}

static struct command_restore_filled filled_command(const struct task *t, const struct store_volume *v)
{
	struct command_restore_filled filled = {.attempt = t->job.attempt, .primary_since = v->primary_since};

	memcpy(filled.job, t->job.id, sizeof filled.job);
	memcpy(filled.volume, v->id, sizeof filled.volume);
	return filled;
}

static void add_disk(const struct task *t, const struct store_restoring *row, const struct store_volume *v,
		     struct fill *fill)
{
	struct repository_disk *disk = &fill->disks[fill->n];
	int position = backup_job_disk(&t->spec, row->disk);

	fill->filled[fill->n++] = filled_command(t, v);
	*disk = (struct repository_disk){.holds = row->is_new ? REPOSITORY_HOLDS_ZEROES : REPOSITORY_HOLDS_ANYTHING};
	if (row->is_new && fill->is_resumed)
		disk->holds = REPOSITORY_HOLDS_PART;
	if (fill->held.point[0] && fill->held.primary_since[row->disk] == v->primary_since && can_repair_itself(v))
		disk->holds = REPOSITORY_HOLDS_PREVIOUS;
	if (position >= 0)
		operation_disk_name((size_t)position, disk->name);
	fill->has_data |= position >= 0;
	text_fit(disk->export, sizeof disk->export, v->name);
	if (t->spec.instant && position >= 0)
		instant_describe_disk((size_t)position, v, disk);
}

/* Lists this node's unfilled disks in the struct fill @arg, and waits until the volume engine serves them. */
static int fill_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(config->store, t->job.id, rows);
	struct fill *fill = arg;
	bool is_served = true;

	*fill = (struct fill){.deadline = fill->deadline, .held = fill->held, .is_resumed = fill->is_resumed};
	for (size_t i = 0; i < n; i++) {
		struct store_volume v;

		if (!store_volume_by_id(config->store, rows[i].volume, &v) || strcmp(v.vm, rows[i].vm) != 0)
			return err_set(&t->error, -EINVAL, "the VM was deleted, or a disk was detached");
		if (v.filling && v.primary == config->self) {
			is_served &= core_serves_volume(config->core, &v);
			add_disk(t, &rows[i], &v, fill);
		} else {
			fill->has_others |= v.filling;
		}
	}
	if (n == 0 || t->control.cancel)
		return task_cancelled(t);
	if (store_check_replacements(config->store, t->job.id, &t->error) < 0)
		return -EINVAL;
	if (is_served)
		return 0;
	return clock_boottime() < fill->deadline ? CALL_AGAIN
						 : err_set(&t->error, -EAGAIN, "the VM's volumes are not available");
}

static int find_disks(struct task *t, struct fill *ret)
{
	ret->deadline = clock_boottime() + SERVE_WAIT;
	return task_call(t, fill_cb, ret);
}

int restore_send_disk(struct operation *op, const struct repository_disk *disk)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), rc;
	char path[PATH_BYTES_MAX];

	if (op->task->spec.instant)
		(void)snprintf(path, sizeof path, "%.900s/" FETCH_SOCKET, op->task->backups->config.dir);
	else
		volumes_socket(op->task->backups->config.dir, path);
	text_fit(address.sun_path, sizeof address.sun_path, path);
	if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) < 0)
		rc = err_set(&op->task->error, -EAGAIN, "connect to the volume engine: %s", strerror(errno));
	else
		rc = operation_send(op, &repository_disk_type, disk, fd);
	if (fd >= 0)
		(void)close(fd);
	return rc;
}

/* Restores each disk by reflinks where the engine can do that, and sends the other disks to kedge-backup. */
static int send_disks(struct operation *op, struct fill *fill)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < fill->n; i++) {
		if (!fill->disks[i].name[0])
			continue;
		rc = op->task->backups->builtin_ops->restore_shadow(op, fill->disks[i].name, &fill->filled[i]);
		fill->may_have_written |= rc != -ENOTSUP;
		if (rc == -ENOTSUP)
			rc = restore_send_disk(op, &fill->disks[i]);
	}
	return rc;
}

/* Sets how much of a snapshot kedge-backup verifies before it is restored. Restoring by reflinks reads no data, so a
 * snapshot is verified first if it replaces a disk's content, or if the repository has known damage (B21). */
static void choose_checks(const struct store_repository *row, const struct fill *fill, struct repository_request *ret)
{
	ret->reads_changes = !row->damage[0];
	for (size_t i = 0; i < fill->n; i++) {
		if (row->damage[0] || holds_content(fill->disks[i].holds))
			ret->read_percent = 100;
		ret->reads_changes &= fill->disks[i].holds == REPOSITORY_HOLDS_PREVIOUS;
	}
}

/* Writes the point's data, or the maps of an instant restore, to the disks in @fill. The disks are looked up again once
 * the target is ready, because the engine finds a volume by its name, which may have changed meanwhile. */
static int write_disks(struct task *t, struct fill *fill)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_RESTORE, .shows_progress = true};
	struct store_repository row;
	int rc = repository_row(t, &row);
	bool is_started;

	if (rc < 0)
		return rc;
	if (t->spec.instant)
		op.request.operation = REPOSITORY_FETCH_MAP;
	choose_checks(&row, fill, &op.request);
	memcpy(op.request.point, t->spec.point, sizeof op.request.point);
	memcpy(op.request.previous, fill->held.point, sizeof op.request.previous);
	rc = operation_open(&op);
	if (rc == 0)
		rc = operation_await_ready(&op);
	if (rc == 0)
		rc = find_disks(t, fill);
	if (rc == 0)
		rc = send_disks(&op, fill);
	is_started = rc == 0;
	if (rc == 0)
		rc = operation_send(&op, &repository_start_type, &(struct repository_point){0}, -1);
	if (rc == 0)
		rc = operation_finish(&op);
	operation_close(&op);
	fill->may_have_written |= is_started && !op.result.is_untouched;
	repository_note_damage(t, &op);
	return rc;
}

static void add_filled(const struct fill *fill, struct buf *ret)
{
	for (size_t i = 0; i < fill->n; i++)
		message_encode(&command_restore_filled_type, &fill->filled[i], ret);
}

static int fill_disks(struct task *t, struct fill *fill)
{
	int rc = find_disks(t, fill);

	if (rc == 0 && fill->has_data)
		rc = write_disks(t, fill);
	if (rc < 0)
		return rc;
	add_filled(fill, &t->effect);
	return fill->has_others ? -EREMOTE : 0;
}

static int check_turn_cb(struct task *t, void *)
{
	return !t->spec.instant && restore_must_wait(t->backups, &t->job, t->spec.source.key.target) ? -EREMOTE : 0;
}

/* With --instant, filling writes only the maps of absent blocks. Committing that also starts the VM. */
int restore_fill(struct task *t, bool is_resumed)
{
	int rc = fill_disks(t, &(struct fill){.is_resumed = is_resumed});

	if (rc < 0 || !t->spec.instant)
		return rc;
	rc = task_commit(t, &t->effect);
	buf_free(&t->effect);
	return rc < 0 ? -EAGAIN : instant_fetch(t);
}

int restore_vm(struct task *t, const struct definition_changes *changes)
{
	struct definition_changes all = *changes;
	struct situation situation;
	int rc = task_call(t, read_situation_cb, &situation);

	if (rc == 0 && situation.is_handed_over)
		return instant_fetch(t);
	if (rc == 0 && !situation.has_begun) {
		all.nodes = situation.nodes;
		all.encryption = t->spec.encryption;
		rc = create_vm(t, &all, situation.can_encrypt);
		if (rc == 0 && strcmp(t->job.kind, BACKUP_JOB_RESTORE) == 0)
			rc = task_call(t, check_turn_cb, NULL);
	} else if (rc == 0 && !all.is_drill) {
		rc = repeat_warnings(t, &all);
	}
	return rc < 0 ? rc : restore_fill(t, situation.has_begun);
}

/* ---- rollback ---- */

struct comparison {
	struct opened_point *point;
	struct command_restore_begin begin;
	struct held *held;
	struct buf unlock; /* commands that unlock the disks that the rollback does not write */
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

	if (rollback_compare_cb(t, c->point) < 0)
		return -EINVAL;
	if (vm->owner || vm->spec.run)
		return err_set(&t->error, -EINVAL, "the VM was started; stop it and repeat the command");
	disks = node_disks(node, vm, &n);
	for (size_t i = 0; i < n; i++) {
		c->held->primary_since[i] = disks[i].primary_since;
		c->is_incomplete |= store_volume_is_restoring(&disks[i]);
		memcpy(c->begin.volumes + strlen(c->begin.volumes), disks[i].id, VOLUME_NAME_ID);
		if (skipped_has(point_skipped(c->point), i) || container_is_files_volume(disks[i].name)) {
			struct command_restore_filled filled = filled_command(t, &disks[i]);

			message_encode(&command_restore_filled_type, &filled, &c->unlock);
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
			t->spec.accept_loss ? "" : " (--accept-data-loss discards it)");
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

/* Locks the VM's disks. The same entry unlocks the disks that the point leaves out, so that no attempt writes them. */
static int commit_lock(struct task *t, struct comparison *c)
{
	struct buf commands = {0};
	int rc;

	memcpy(c->begin.job, t->job.id, sizeof c->begin.job);
	memcpy(c->begin.vm, t->spec.source.vm, sizeof c->begin.vm);
	message_encode(&command_restore_begin_type, &c->begin, &commands);
	buf_append(&commands, c->unlock.data, c->unlock.len);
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
	struct skipped_disks skipped = *point_skipped(&point);

	t->needed_disks = ~skipped.set; /* the safety snapshot has every disk that is overwritten */
	c.point = &point;
	if (rc == 0)
		rc = task_call(t, compare_cb, &c);
	point_close(&point);
	/* For a point with lost sectors, --accept-data-loss accepts only those: the current content is still saved. */
	if (rc == 0 && !c.is_incomplete && (!t->spec.accept_loss || lost_bytes))
		rc = take_safety_snapshot(t, c.begin.gen);
	if (rc == 0)
		rc = commit_lock(t, &c);
	buf_free(&c.unlock);
	if (rc < 0)
		return rc;
	if (skipped.set)
		task_warn(t, "not rolled back, because of `backup: false`: %s", skipped_describe(&skipped).text);
	if (lost_bytes)
		task_warn(t, "%llu KiB that the snapshot lacks are now zeroes", lost_bytes >> 10);
	memcpy(ret_held->point, t->taken, sizeof ret_held->point); /* the disks still equal the safety snapshot */
	*ret_were_intact = !c.is_incomplete;
	return 0;
}

/* A failed rollback unlocks the disks only if this attempt has locked them, and so knows that nothing was written. */
int restore_roll_back(struct task *t)
{
	struct situation situation;
	bool were_intact = false;
	struct fill fill = {0};
	int rc = task_call(t, read_situation_cb, &situation);

	CHECK(!t->spec.instant); /* R11: an instant rollback never writes to the VM's own disks */
	if (rc == 0 && !situation.has_begun)
		rc = lock_disks(t, &fill.held, &were_intact);
	if (rc < 0)
		return rc;
	rc = fill_disks(t, &fill);
	if (rc != -EINVAL)
		return rc;
	if (!were_intact || fill.may_have_written || fill.has_others)
		return err_wrap(&t->error, rc, "the VM cannot start until a rollback succeeds");
	add_filled(&fill, &t->effect);
	return err_wrap(&t->error, rc, "the disks are unchanged");
}
