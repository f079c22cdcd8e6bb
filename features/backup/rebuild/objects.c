/* SPDX-License-Identifier: Apache-2.0
 * Restores one object from the backup of a configuration, after the objects that it depends on. */
#include "features/backup/rebuild/rebuild.h"

#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Restores the object of @kind with this @name, if the configuration has one. */
static void restore_named(struct rebuild *r, const char *kind, const struct msgpack_object *name)
{
	char text[DIGEST_BYTES_MAX];

	if (unpack_str(name, text, sizeof text))
		objects_restore(r, survey_find(r, resource_key(kind, text)));
}

/* Restores, as volumes, the disks of the VM @item that are not in its own restore point. The VM then attaches them. */
static void restore_disks(struct rebuild *r, const struct rebuild_item *item)
{
	const struct msgpack_object *disks = unpack_key(unpack_key(item->definition.root, "vm"), "disks");

	for (size_t i = 0; item->disks[i]; i++)
		if (item->disks[i] == DISK_RESTORED)
			restore_named(r, "volume", unpack_key(unpack_at(disks, i), "volume"));
}

/* Restores what @item depends on: its project, its boot files, the objects that it refers to, and its separate disks.
 * Images are left out: a reference to an image need not be valid, and an image may need the project that refers to
 * it. */
static void restore_dependencies(struct rebuild *r, const struct rebuild_item *item)
{
	struct resource_key key;

	if (!definition_has_text(item->object, "project", PROJECT_DEFAULT))
		restore_named(r, PROJECT_KIND, unpack_key(item->object, "project"));
	restore_named(r, REBUILD_FILE, unpack_key(item->object, "kernel"));
	restore_named(r, REBUILD_FILE, unpack_key(item->object, "initrd"));
	for (size_t i = 0; survey_reference(item, i, &key); i++)
		if (strcmp(key.kind, "image") != 0)
			objects_restore(r, survey_find(r, key));
	restore_disks(r, item);
}

/* ---- objects that have only a definition, and no data ---- */

/* Appends the command that sets the @owner and the @status of @item to @ret, unless the status is too large. */
static void add_status(const struct rebuild_item *item, struct resource_key owner, struct message_bin status,
		       struct buf *ret)
{
	if (status.n <= RESOURCE_STATUS_BYTES_MAX)
		message_encode(&command_resource_own_type, &(struct command_resource_own){item->key, owner, status},
			       ret);
}

/* Appends the command that sets the status of @item, after its kind's restore_status() has adapted the saved one. */
static void add_amended_status(const struct kind_ops *ops, const struct rebuild_item *item, struct buf *ret)
{
	void *spec = xcalloc(1, ops->kind->size);
	struct unpack fields = {0}, old = {0};
	struct buf status = {0};

	memcpy(kind_spec_name(ops->kind, spec), item->key.name, sizeof item->key.name);
	note_read(ops->kind, survey_open_part(item, "spec", &fields), spec);
	ops->restore_status(spec, survey_open_part(item, "status", &old), &status);
	add_status(item, (struct resource_key){0}, (struct message_bin){status.data, status.len}, ret);
	buf_free(&status);
	unpack_free(&old);
	unpack_free(&fields);
	free(spec);
}

void objects_add_put(const struct rebuild_item *item, struct message_bin spec, const struct buf *refs, struct buf *ret)
{
	struct command_resource_put put = {item->key, .spec = spec, .secret = survey_part(item, "secret"),
					   .refs = {refs->data, refs->len}};

	(void)unpack_str(unpack_key(item->object, "project"), put.project, sizeof put.project);
	message_encode(&command_resource_put_type, &put, ret);
}

int objects_apply(struct task *t, const struct buf *documents, const char *project, const struct buf *commands)
{
	return task_change(t, "backup.apply",
			   ARGS(ARG_BIN("commands", commands->data, commands->len), ARG_PACKED("documents", documents),
				ARG_STR("into", project)));
}

/* Appends the commands that store the object @item. A VM set gets its members in the same log entry. Most kinds lose
 * their status, because it describes the lost nodes. */
static void add_definition(const struct rebuild *r, const struct rebuild_item *item, struct buf *ret)
{
	const struct kind_ops *ops = kind_ops_named(item->key.kind);
	bool is_set = strcmp(item->key.kind, BACKUP_SET_KIND) == 0;
	struct buf refs = {0};

	if (unpack_key(item->object, "refs"))
		unpack_copy(unpack_key(item->object, "refs"), &refs);
	message_encode(&command_resource_expect_type, &(struct command_resource_expect){.key = item->key}, ret);
	objects_add_put(item, survey_part(item, "spec"), &refs, ret);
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

/* [loop] Sets the number of hosts in the struct definition_changes @changes. */
static int read_cluster_cb(struct task *t, void *changes)
{
	struct store_node nodes[NODES_MAX];

	((struct definition_changes *)changes)->nodes = store_hosts(t->backups->config.store, nodes, NODES_MAX);
	return 0;
}

/* Creates the volume @item without data, from the definition in @point. */
static int create_blank(struct task *t, const struct rebuild_item *item, const struct opened_point *point,
			struct definition_changes *changes)
{
	struct buf documents = {0}, images = {0}, commands = {0};
	struct pack p = {.out = &documents};
	char project[NAME_BYTES_MAX] = "";
	int rc;

	(void)unpack_str(unpack_key(item->object, "project"), project, sizeof project);
	message_encode(&command_resource_expect_type, &(struct command_resource_expect){.key = item->key}, &commands);
	pack_array(&p);
	rc = definition_restore(point->definition.root, changes, &p, &(struct command_restore_begin){0}, &images,
				&t->error);
	pack_end(&p);
	if (rc == 0)
		rc = objects_apply(t, &documents, project, &commands);
	buf_free(&documents);
	buf_free(&images);
	buf_free(&commands);
	return rc;
}

/* Creates an @item that has no data to restore: a VM without disks, or a volume that backups leave out. */
static int define_without_data(const struct rebuild *r, const struct rebuild_item *item)
{
	struct task *t = r->task;
	struct definition_changes changes = {.name = "", .network = ""};
	struct message_bin definition = survey_part(item, "definition");
	struct opened_point point = {0};
	int rc = definition.n > 0 ? unpack_open(&point.definition, definition.p, definition.n) : 0;

	memcpy(t->spec.source.vm, item->key.name, sizeof t->spec.source.vm);
	if (rc == 0 && r->restores_guards)
		rc = guards_apply(t, item->guards->point, &point);
	if (rc == 0)
		rc = task_call(t, read_cluster_cb, &changes);
	if (rc == 0)
		rc = conflicts_find(t, &point, &changes);
	if (rc == 0)
		rc = survey_is_kind(item, "volume") ? create_blank(t, item, &point, &changes)
						    : restore_define(t, &point, &changes, &(struct buf){0});
	point_close(&point);
	return rc;
}

/* ---- images and boot files ---- */

/* Writes the image in the task's restore point to the file @fd. */
static int download(struct task *t, int fd)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_RESTORE, .shows_progress = true};
	struct opened_point point;
	int rc = point_open(t, &point), shared = -1;

	memcpy(op.request.point, t->spec.point, sizeof op.request.point);
	if (rc == 0 && (data_file_begin(fd, NULL) < 0 || data_file_truncate(fd, point.show.disks[0].bytes) < 0 ||
			(shared = data_file_share(fd, true)) < 0))
		rc = err_set(&t->error, -EINVAL, "create a temporary file: %s", strerror(errno));
	point_close(&point);
	if (rc == 0)
		rc = operation_open(&op);
	if (rc == 0)
		rc = operation_send(&op, &repository_disk_type, &(struct repository_disk){.name = DISK_IMAGE}, shared);
	if (shared >= 0)
		(void)close(shared);
	if (rc == 0)
		rc = operation_send(&op, &repository_start_type, &(struct repository_point){0}, -1);
	if (rc == 0)
		rc = operation_finish(&op);
	operation_close(&op);
	return rc;
}

/* Appends the commands that register the image @item, with a copy on this node, to @ret. */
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

/* Downloads the image or boot file @item to this node, and appends the commands that register it to @ret. */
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

/* Creates the job that restores the VM or volume @item, and stores the job's ID in item->job. */
static int start_restore(struct rebuild *r, struct rebuild_item *item)
{
	struct backup_job job = r->task->spec;

	CHECK(!item->job[0]); /* objects_restore() visits an item once, so it gets one job */
	if (survey_is_kind(item, "vm"))
		job.instant = r->request.instant;
	return backup_job_start(r->task, BACKUP_JOB_RESTORE, &job, item->job);
}

int objects_restore_one(struct rebuild *r, struct rebuild_item *item)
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
	if (item->disks[0]) {
		memcpy(t->spec.definitions, r->request.point, sizeof t->spec.definitions);
		memcpy(t->spec.disks, item->disks, sizeof t->spec.disks);
	}
	if (strchr(item->disks, DISK_RESTORED) && backup_restores_await_use(t) < 0)
		return t->error.code;
	if (item->stage == STAGE_DATA)
		return item->point.id[0] ? start_restore(r, item) : define_without_data(r, item);
	if (r->request.stack[0] && (survey_is_kind(item, "network") || survey_is_kind(item, REBUILD_BALANCER)))
		return stack_apply(t, item);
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
	restore_dependencies(r, item);
	if (r->restore(r, item) < 0)
		survey_decide(item, REBUILD_BLOCKED, r->task->error.text);
	else if (!item->job[0])
		survey_decide(item, REBUILD_KEEP, "");
}
