/* SPDX-License-Identifier: Apache-2.0
 * Deletes the shadows from which new volumes take an image (B19). They expire, because they take space from volumes and
 * are never verified. */
#include "agent/image/images_internal.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SWEEP_EVERY (600 * USEC_PER_SEC)
#define KEEP_SEC    86400

static void sweep_run(struct image_job *j)
{
	int64_t now = (int64_t)(clock_wall() / USEC_PER_SEC);
	const struct dirent *entry;
	char path[PATH_BYTES_MAX];
	DIR *directory;

	(void)snprintf(path, sizeof path, "%.900s/volumes/" ENGINE_IMAGE_SHADOWS, j->im->config.dir);
	directory = opendir(path);
	if (!directory)
		return;
	while ((entry = readdir(directory))) {
		struct stat st;

		if (fstatat(dirfd(directory), entry->d_name, &st, 0) == 0 && llabs(now - st.st_mtime) > KEEP_SEC)
			(void)unlinkat(dirfd(directory), entry->d_name, 0);
	}
	(void)closedir(directory);
}

static void sweep_done(struct image_job *j)
{
	free(j);
}

static bool is_any_filling(const struct images *im)
{
	size_t n;
	const struct store_volume *v = node_volumes(im->config.node, &n);

	for (size_t i = 0; i < n; i++)
		if (v[i].filling && !store_volume_is_restoring(&v[i]))
			return true;
	return false;
}

/* A replica that loses a shadow during a restore would have to be resynchronized. */
void image_shadows_step(struct images *im, usec_t now)
{
	struct image_job *j;

	if (now < im->next_shadow_sweep || is_any_filling(im))
		return;
	im->next_shadow_sweep = now + SWEEP_EVERY;
	j = xcalloc(1, sizeof *j);
	*j = (struct image_job){.run = sweep_run, .done = sweep_done};
	image_job_begin(im, j);
}
