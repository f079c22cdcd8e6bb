/* SPDX-License-Identifier: Apache-2.0
 * Reads the description and the definition of a task's restore point. */
#include "features/backup/internal.h"

#include <errno.h>
#include <unistd.h>

#define DEFINITION_BYTES_MAX (256U << 20) /* a whole cluster's configuration must fit */

static int show_after(struct task *t, const char *previous, struct operation *ret)
{
	int rc;

	*ret = (struct operation){.task = t, .request.operation = REPOSITORY_SHOW};
	memcpy(ret->request.point, t->spec.point, sizeof t->spec.point);
	text_fit(ret->request.previous, sizeof ret->request.previous, previous);
	rc = operation_run(ret);
	if (rc < 0 || ret->n_points == 0 || !ret->points[0].lost_bytes || t->spec.accept_loss)
		return rc;
	return err_set(&t->error, -EINVAL,
		       "the snapshot lacks %llu KiB that were unreadable; to get zeroes instead, roll back to it with "
		       "--accept-data-loss",
		       (unsigned long long)ret->points[0].lost_bytes >> 10);
}

int point_show(struct task *t, struct operation *ret)
{
	return show_after(t, "", ret);
}

int point_open(struct task *t, struct opened_point *ret)
{
	return point_open_after(t, "", ret);
}

int point_open_after(struct task *t, const char *previous, struct opened_point *ret)
{
	ssize_t n;
	int rc, fd;

	*ret = (struct opened_point){0};
	rc = show_after(t, previous, &ret->show);
	repository_note_damage(t, &ret->show);
	if (rc < 0)
		return rc;
	fd = operation_file(&ret->show, FILE_DEFINITION);
	n = lseek(fd, 0, SEEK_END);
	n = n > 0 && n <= DEFINITION_BYTES_MAX ? pread(fd, buf_reserve(&ret->encoded, (size_t)n), (size_t)n, 0) : 0;
	if (n <= 0 || unpack_open(&ret->definition, ret->encoded.data, (size_t)n) < 0)
		return err_set(&t->error, -EINVAL, "the point has no valid VM definition");
	return 0;
}

const struct skipped_disks *point_skipped(const struct opened_point *point)
{
	static const struct skipped_disks none;

	return point->show.n_points > 0 ? &point->show.points[0].skipped : &none;
}

void point_close(struct opened_point *point)
{
	operation_close(&point->show);
	unpack_free(&point->definition);
	buf_free(&point->encoded);
	unpack_free(&point->hardware);
	buf_free(&point->available);
}
