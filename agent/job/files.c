/* SPDX-License-Identifier: Apache-2.0
 * The files of jobs: their partial results, and the images that they add. */
#include "agent/job/attempt.h"

#include "base/spawn.h"
#include "base/storage/data_discard.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SUFFIX ".download"

void job_work_path(const struct job_attempt *a, char ret[IMAGE_PATH_MAX])
{
	(void)snprintf(ret, IMAGE_PATH_MAX, "%.1000s/%s" SUFFIX, images_folder(a->config->core->images), a->job.id);
}

/* rm is safe from links that the directory's owner creates meanwhile. */
void job_remove_work(const char *path)
{
	if (data_file_discard(path) < 0 && errno == EISDIR)
		(void)spawn_run(&(struct spawn){.argv = (const char *[]){"rm", "-rf", "--", path, NULL},
						.fds = {SPAWN_NULL, SPAWN_NULL, SPAWN_NULL}});
}

int job_add_image(struct job_attempt *a, struct image_writer *writer, const char *name, uint32_t copies, struct err *e)
{
	struct command_image_add add = {.bytes = image_writer_bytes(writer), .copies = copies, .node = a->config->self};
	struct image_info info;
	int rc = image_inspect(image_writer_path(writer), &a->control.cancel, &info, e);

	if (rc == 0)
		rc = image_writer_keep(writer, e);
	if (rc != 0)
		return rc;
	add.size = info.size;
	text_fit(add.name, sizeof add.name, name);
	memcpy(add.digest, image_writer_digest(writer), sizeof add.digest);
	memcpy(add.format, info.format, sizeof add.format);
	buf_append(&a->files, add.digest, sizeof add.digest);
	message_encode(&command_image_add_type, &add, &a->effect);
	if (info.needs_uefi) /* the leader fills in the name */
		message_encode(&command_image_uefi_type, &(struct command_image_uefi){0}, &a->effect);
	return 0;
}

void job_sweep_downloads(const char *folder, const char *keep)
{
	DIR *dir = opendir(folder);

	if (!dir)
		return;
	for (const struct dirent *entry = readdir(dir); entry; entry = readdir(dir)) {
		const char *dot = strrchr(entry->d_name, '.');
		char id[sizeof entry->d_name + 2], path[IMAGE_PATH_MAX];

		if (!dot || strcmp(dot, SUFFIX) != 0)
			continue;
		(void)snprintf(id, sizeof id, "/%.*s/", (int)(dot - entry->d_name), entry->d_name);
		if (!strstr(keep, id) && snprintf(path, sizeof path, "%s/%s", folder, entry->d_name) < (int)sizeof path)
			job_remove_work(path);
	}
	(void)closedir(dir);
}
