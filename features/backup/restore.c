/* SPDX-License-Identifier: Apache-2.0
 * Restores (docs/internals/backups.md). Each attempt reads from the replicated state what is left to do.
 * First the job creates or locks the disks. Then it moves to the primary of each disk, and writes the point's data. */
#include "features/backup/fill.h"
#include "features/backup/point_disks.h"
#include "features/backup/rebuild/rebuild.h"
#include "features/backup/restore_order.h"
#include "store/backups/restore.h"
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

void restore_add_source(const struct task *t, const char *volume, uint32_t disk, struct buf *ret)
{
	struct command_restore_source source = {.disk = disk};

	memcpy(source.job, t->job.id, sizeof source.job);
	text_fit(source.name, sizeof source.name, volume);
	message_encode(&command_restore_source_type, &source, ret);
}

int restore_define(struct task *t, const struct opened_point *point, const struct definition_changes *changes,
		   const struct buf *files)
{
	struct command_restore_begin begin = {.attempt = t->job.attempt};
	struct buf documents = {0}, images = {0}, encoded = {0}, source = {0};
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
	if (point->disk)
		restore_add_source(t, begin.volumes, point->disk, &source);
	if (rc == 0)
		rc = submit_definition(t, ARGS(ARG_BIN("commands", files->data, files->len),
					       ARG_IF(holders, ARG_U64("preferred_nodes", holders)),
					       ARG_COPY("isolation", unpack_key(point->definition.root, "isolation")),
					       ARG_PACKED("documents", &documents),
					       ARG_IF(t->spec.instant, ARG_BOOL("instant", true)),
					       ARG_IF(source.len, ARG_BIN("source", source.data, source.len)),
					       ARG_BIN("begin", encoded.data, encoded.len)));
	buf_free(&documents);
	buf_free(&images);
	buf_free(&encoded);
	buf_free(&source);
	return rc;
}

/* Finds how the restored VM will differ from its original, and adds that to @changes and to the task's warning. */
static int find_differences(struct task *t, struct opened_point *point, struct definition_changes *changes)
{
	if (t->spec.disk[0])
		return 0;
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

	if (rc == 0 && t->spec.disk[0])
		rc = point_keep_disk(t, &point);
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

/* Returns whether @v has no known damage, and a second replica in sync that can repair a bad block (V39). A rollback
 * then need not read the blocks that it does not change. */
static bool can_repair_itself(const struct store_volume *v)
{
	size_t in_sync = 0;

	for (size_t i = 0; i < v->n_members; i++)
		in_sync += v->members[i].in_sync && !v->members[i].lost;
	return in_sync > 1 && !v->findings.damage.unreadable && !v->findings.damage.undecided;
}

struct command_restore_filled fill_command(const struct task *t, const struct store_volume *v)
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

	fill->filled[fill->n++] = fill_command(t, v);
	*disk = (struct repository_disk){.holds = row->is_new ? REPOSITORY_HOLDS_ZEROES : REPOSITORY_HOLDS_ANYTHING};
	if (row->is_new && fill->is_resumed)
		disk->holds = REPOSITORY_HOLDS_PART;
	if (fill->held.point[0] && fill->held.disks >> row->disk & 1 &&
	    fill->held.primary_since[row->disk] == v->primary_since && can_repair_itself(v))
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

void fill_add_commands(const struct fill *fill, struct buf *ret)
{
	for (size_t i = 0; i < fill->n; i++)
		message_encode(&command_restore_filled_type, &fill->filled[i], ret);
}

int fill_disks(struct task *t, struct fill *fill)
{
	int rc = find_disks(t, fill);

	if (rc == 0 && fill->has_data)
		rc = write_disks(t, fill);
	if (rc < 0)
		return rc;
	fill_add_commands(fill, &t->effect);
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
