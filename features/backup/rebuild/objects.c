/* SPDX-License-Identifier: Apache-2.0
 * Restores one object of a configuration. */
#include "features/backup/rebuild/rebuild.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void restore_named(struct rebuild *r, const char *kind, const struct msgpack_object *name)
{
	char text[DIGEST_BYTES_MAX];

	if (unpack_str(name, text, sizeof text))
		objects_restore(r, survey_find(r, resource_key(kind, text)));
}

/* A reference to an image need not be valid, and the image may need the project that refers to it. */
static void restore_needs(struct rebuild *r, const struct rebuild_item *item)
{
	const struct msgpack_object *refs = unpack_key(item->object, "refs");
	char kind[NAME_BYTES_MAX];

	if (!definition_has_text(item->object, "project", PROJECT_DEFAULT))
		restore_named(r, PROJECT_KIND, unpack_key(item->object, "project"));
	restore_named(r, REBUILD_FILE, unpack_key(item->object, "kernel"));
	restore_named(r, REBUILD_FILE, unpack_key(item->object, "initrd"));
	for (size_t i = 0; unpack_str(unpack_at(unpack_at(refs, i), 0), kind, sizeof kind); i++)
		if (strcmp(kind, "image") != 0)
			restore_named(r, kind, unpack_at(unpack_at(refs, i), 1));
}

/* ---- definitions ---- */

static void add_status(const struct rebuild_item *item, struct resource_key owner, struct message_bin status,
		       struct buf *ret)
{
	if (status.n <= RESOURCE_STATUS_BYTES_MAX)
		message_encode(&command_resource_own_type, &(struct command_resource_own){item->key, owner, status},
			       ret);
}

static const struct msgpack_object *open_part(const struct rebuild_item *item, const char *key, struct unpack *u)
{
	struct message_bin part = survey_part(item, key);

	return part.n > 0 && unpack_open(u, part.p, part.n) == 0 ? u->root : NULL;
}

static void add_amended_status(const struct kind_ops *ops, const struct rebuild_item *item, struct buf *ret)
{
	void *spec = xcalloc(1, ops->kind->size);
	struct unpack fields = {0}, old = {0};
	struct buf status = {0};

	memcpy(kind_spec_name(ops->kind, spec), item->key.name, sizeof item->key.name);
	note_read(ops->kind, open_part(item, "spec", &fields), spec);
	ops->restore_status(spec, open_part(item, "status", &old), &status);
	add_status(item, (struct resource_key){0}, (struct message_bin){status.data, status.len}, ret);
	buf_free(&status);
	unpack_free(&old);
	unpack_free(&fields);
	free(spec);
}

/* A set gets its members in the entry that creates it. The status of most kinds describes the lost nodes. */
static void add_definition(const struct rebuild *r, const struct rebuild_item *item, struct buf *ret)
{
	struct command_resource_put put = {item->key, .spec = survey_part(item, "spec"),
					   .secret = survey_part(item, "secret")};
	const struct kind_ops *ops = kind_ops_named(item->key.kind);
	bool is_set = strcmp(item->key.kind, BACKUP_SET_KIND) == 0;
	struct buf refs = {0};

	(void)unpack_str(unpack_key(item->object, "project"), put.project, sizeof put.project);
	if (unpack_key(item->object, "refs"))
		unpack_copy(unpack_key(item->object, "refs"), &refs);
	put.refs = (struct message_bin){refs.data, refs.len};
	message_encode(&command_resource_expect_type, &(struct command_resource_expect){.key = item->key}, ret);
	message_encode(&command_resource_put_type, &put, ret);
	buf_free(&refs);
	if (ops && ops->restore_status)
		add_amended_status(ops, item, ret);
	else if (ops && ops->keeps_status)
		add_status(item, (struct resource_key){0}, survey_part(item, "status"), ret);
	for (size_t i = 0; is_set && i < r->n_items; i++)
		if (r->items[i].action == REBUILD_KEEP &&
		    definition_has_text(r->items[i].object, "set", item->key.name))
			add_status(&r->items[i], item->key, survey_part(&r->items[i], "status"), ret);
}

static int define_diskless(const struct rebuild *r, const struct rebuild_item *item)
{
	struct task *t = r->task;
	struct definition_changes changes = {.name = "", .network = ""};
	struct message_bin definition = survey_part(item, "definition");
	struct opened_point point = {0};
	int rc = definition.n > 0 ? unpack_open(&point.definition, definition.p, definition.n) : 0;

	memcpy(t->spec.source.vm, item->key.name, sizeof t->spec.source.vm);
	if (rc == 0 && r->restores_guards)
		rc = guards_adopt(t, item->guards->point, &point);
	if (rc == 0)
		rc = conflicts_find(t, &point, &changes);
	if (rc == 0)
		rc = restore_define(t, &point, &changes, &(struct buf){0});
	point_close(&point);
	return rc;
}

/* ---- images ---- */

static int download(struct task *t, int fd)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_RESTORE, .shows_progress = true};
	struct opened_point point;
	int rc = point_open(t, &point);

	memcpy(op.request.point, t->spec.point, sizeof op.request.point);
	if (rc == 0 && ftruncate(fd, (off_t)point.show.disks[0].bytes) < 0)
		rc = err_set(&t->error, -EINVAL, "create a temporary file: %s", strerror(errno));
	point_close(&point);
	if (rc == 0)
		rc = operation_open(&op);
	if (rc == 0)
		rc = operation_send(&op, &repository_disk_type, &(struct repository_disk){.name = DISK_IMAGE}, fd);
	if (rc == 0)
		rc = operation_send(&op, &repository_start_type, &(struct repository_point){0}, -1);
	if (rc == 0)
		rc = operation_finish(&op);
	operation_close(&op);
	return rc;
}

static void add_image(const struct task *t, const struct rebuild_item *item, struct buf *ret)
{
	struct command_image_add add = {.node = t->backups->config.self};
	struct command_project_enter enter = {PROJECT_DEFAULT};
	struct command_image_uefi uefi;
	uint64_t copies = 1;

	memcpy(add.name, item->key.name, sizeof add.name);
	memcpy(uefi.name, item->key.name, sizeof uefi.name);
	(void)unpack_str(unpack_key(item->object, "project"), enter.project, sizeof enter.project);
	(void)unpack_str(unpack_key(item->object, "digest"), add.digest, sizeof add.digest);
	(void)unpack_str(unpack_key(item->object, "format"), add.format, sizeof add.format);
	(void)unpack_u64(unpack_key(item->object, "bytes"), &add.bytes);
	(void)unpack_u64(unpack_key(item->object, "size"), &add.size);
	(void)unpack_u64(unpack_key(item->object, "copies"), &copies);
	add.copies = (uint32_t)copies;
	message_encode(&command_project_enter_type, &enter, ret);
	message_encode(&command_image_add_type, &add, ret);
	if (unpack_key(item->object, "uefi"))
		message_encode(&command_image_uefi_type, &uefi, ret);
}

static int add_file(struct task *t, const struct rebuild_item *item, struct buf *ret)
{
	int fd = open(images_folder(t->backups->config.core->images), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600), rc;
	char digest[DIGEST_BYTES_MAX] = "";

	if (fd < 0)
		return err_set(&t->error, -EINVAL, "create a temporary file: %s", strerror(errno));
	(void)unpack_str(unpack_key(item->object, "digest"), digest, sizeof digest);
	rc = download(t, fd);
	if (rc == 0)
		rc = restore_keep_file(t, fd, digest, ret);
	(void)close(fd);
	if (item->stage == STAGE_IMAGES)
		add_image(t, item, ret);
	return rc;
}

static int restore(struct rebuild *r, struct rebuild_item *item)
{
	struct task *t = r->task;
	struct buf commands = {0};
	int rc = 0;

	t->spec = (struct backup_job){.source = item->point.source, .ignores_policies = true};
	memcpy(t->spec.point, item->point.id, sizeof t->spec.point);
	if (r->restores_guards) {
		memcpy(t->spec.configuration, item->guards->id, sizeof t->spec.configuration);
		memcpy(t->spec.configuration_target, r->request.source.key.target, sizeof t->spec.configuration_target);
	}
	if (item->stage == STAGE_DATA)
		return item->point.id[0] ? backup_job_start(t, BACKUP_JOB_RESTORE, &t->spec, item->job)
					 : define_diskless(r, item);
	if (unpack_key(item->object, "digest"))
		rc = add_file(t, item, &commands);
	else
		add_definition(r, item, &commands);
	if (rc == 0)
		rc = task_commit(t, &commands);
	buf_free(&commands);
	return rc;
}

void objects_restore(struct rebuild *r, struct rebuild_item *item)
{
	if (!item || item->action != REBUILD_RESTORE || item->is_visited || r->task->control.cancel)
		return;
	item->is_visited = true;
	restore_needs(r, item);
	if (restore(r, item) < 0)
		survey_decide(item, REBUILD_BLOCKED, r->task->error.text);
	else if (!item->job[0])
		survey_decide(item, REBUILD_KEEP, "");
}
