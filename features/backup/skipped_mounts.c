/* SPDX-License-Identifier: Apache-2.0
 * Detects whether a container can format a blank disk. It can if its initrd, an uncompressed archive, contains the
 * template of an empty file system. */
#include "features/backup/skipped_mounts.h"

#include <stdlib.h>
#include <string.h>

#define TEMPLATE          "volume.gz" /* the template's file name; see features/containers/init/blank.c */
#define ARCHIVE_BYTES_MAX (32u << 20)

/* Writes the path of the VM's initrd to @path, but only if the VM is a container that mounts a skipped disk. */
static int find_initrd_cb(struct task *t, void *path)
{
	const struct backups_config *config = &t->backups->config;
	const struct store_vm *vm = node_find_vm(config->node, t->spec.source.vm);
	struct skipped_disks skipped;
	struct buf stored = {0};
	struct unpack u = {0};
	struct vm_spec *spec;

	skipped_find(config->store, config->node, vm, SKIPPED_ALL, &skipped);
	if (!vm || !skipped.set || !vm->initrd_digest[0])
		return 0;
	spec = xcalloc(1, sizeof *spec);
	note_read(&vm_kind, definition_open_spec(config->store, "vm", vm->spec.name, &stored, &u), spec);
	for (char *rest = skipped.names; rest;)
		if (container_mounts(&spec->container, strsep(&rest, " ")))
			image_path(images_folder(config->core->images), vm->initrd_digest, path);
	free(spec);
	unpack_free(&u);
	buf_free(&stored);
	return 0;
}

bool skipped_mounts_warn(struct task *t)
{
	char path[IMAGE_PATH_MAX] = "";
	struct buf archive = {0};
	bool is_old = !store_target_is_builtin(t->spec.source.key.target) && task_call(t, find_initrd_cb, path) == 0 &&
		      path[0] && file_read(path, ARCHIVE_BYTES_MAX, &archive, &(struct err){0}) == 0 &&
		      archive.len > 0 && !memmem(archive.data, archive.len, TEMPLATE, sizeof TEMPLATE);

	buf_free(&archive);
	if (is_old)
		task_warn(t,
			  "its boot files cannot format the disk that backups leave out, so a restored copy or a "
			  "standby would not start; run kedge vm pull %s",
			  t->spec.source.vm);
	return is_old;
}
