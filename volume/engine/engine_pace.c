/* SPDX-License-Identifier: Apache-2.0
 * Ends the periods in which the pace of the pools is judged (V77). */
#include "volume/engine/engine_internal.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define LAYERS_MAX      4 /* such as LVM on LUKS on md on partitions */
#define SECTOR_BYTES    512
#define STAT_BYTES      4096
#define SECTORS_READ    2 /* fields of the kernel's Documentation/block/stat.rst */
#define SECTORS_WRITTEN 6

static uint64_t read_bytes(const char *dir)
{
	char path[PATH_BYTES_MAX + 16], *rest;
	struct buf text = {0};
	uint64_t sectors = 0;
	bool is_partition;

	(void)snprintf(path, sizeof path, "%s/partition", dir);
	is_partition = access(path, F_OK) == 0;
	(void)snprintf(path, sizeof path, "%s/%sstat", dir, is_partition ? "../" : "");
	if (file_read(path, STAT_BYTES, &text, NULL) < 0)
		text.len = 0;
	buf_append(&text, "", 1);
	rest = (char *)text.data;
	for (int field = 0; field <= SECTORS_WRITTEN; field++) {
		uint64_t value = strtoull(rest, &rest, 10);

		sectors += field == SECTORS_READ || field == SECTORS_WRITTEN ? value : 0;
	}
	buf_free(&text);
	return sectors * SECTOR_BYTES;
}

/* What the whole disks below the block device of @v have transferred for anyone, also for other partitions or to check
 * an array. 0: the file system names no device. */
static uint64_t device_bytes(const struct vol *v)
{
	char pattern[PATH_BYTES_MAX];
	uint64_t bytes = 0;
	struct stat st;

	if (fstat(volume_replica_data(v->replica), &st) < 0)
		return 0;
	(void)snprintf(pattern, sizeof pattern, "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
	for (int depth = 0; depth < LAYERS_MAX; depth++) {
		glob_t found = {0};

		if (glob(pattern, GLOB_NOSORT, NULL, &found) == 0)
			bytes = 0;
		for (size_t i = 0; i < found.gl_pathc; i++)
			bytes += read_bytes(found.gl_pathv[i]);
		globfree(&found);
		(void)snprintf(pattern + strlen(pattern), sizeof pattern - strlen(pattern), "/slaves/*");
	}
	return bytes;
}

static void judge_pool(struct engine *g, struct pool *p, usec_t length, usec_t now)
{
	const struct vol *v = p->disk.pace.period.total ? g->vols : NULL;
	uint64_t before = p->device_bytes;

	while (v && (v->place.pool != p || v->step != VOL_OPEN))
		v = v->next;
	p->device_bytes = v ? device_bytes(v) : 0;
	pace_disk_judge(&p->disk.pace, before && p->device_bytes > before ? p->device_bytes - before : 0, length, now);
	if (v)
		speeds_step(p, now);
}

void pace_turn(struct engine *g, usec_t now)
{
	usec_t length = now - g->period_began;

	if (length < PACE_PERIOD)
		return;
	g->period_began = now;
	for (struct pool *p = g->pools.first; p; p = p->next)
		judge_pool(g, p, length, now);
	links_judge(g->links, length, now);
}
