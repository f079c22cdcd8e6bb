/* SPDX-License-Identifier: Apache-2.0
 * Ends the periods in which the pace of the pools is judged (V77). */
#include "volume/engine_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#define SECTOR_BYTES    512
#define STAT_BYTES      4096
#define SECTORS_READ    2 /* fields of the kernel's Documentation/block/stat.rst */
#define SECTORS_WRITTEN 6

/* What the block device below @v has transferred for anyone. 0: the file system does not name one. */
static uint64_t device_bytes(const struct vol *v)
{
	char path[PATH_BYTES_MAX], *rest;
	struct buf text = {0};
	uint64_t sectors = 0;
	struct stat st;

	if (fstat(volume_replica_data(v->replica), &st) < 0)
		return 0;
	(void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u/stat", major(st.st_dev), minor(st.st_dev));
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

static void judge_pool(struct engine *g, struct pool *p, usec_t length, usec_t now)
{
	const struct vol *v = p->disk.pace.period.total ? g->vols : NULL;
	uint64_t before = p->device_bytes;

	while (v && (v->place.pool != p || v->step != VOL_OPEN))
		v = v->next;
	p->device_bytes = v ? device_bytes(v) : 0;
	pace_disk_judge(&p->disk.pace, before && p->device_bytes > before ? p->device_bytes - before : 0, length, now);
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
