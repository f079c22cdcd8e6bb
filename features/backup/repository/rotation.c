/* SPDX-License-Identifier: Apache-2.0
 * Lets a repository's state follow disks that are exchanged in turn at one path (B31).
 *
 * Each disk has a complete repository of its own, or a clone of one. The state describes the disk that was written
 * last. When another disk is attached, the state is discarded, and that disk's points are adopted, as after the loss of
 * a cluster. Only the next point number and a confirmed retention remain. Numbers thus rise across all disks, which
 * keeps holds valid. */
#include "features/backup/repository/transfer.h"

#include <errno.h>

static uint64_t next_min; /* the next point number of the discarded state */

int label_run(struct repository *r, struct err *e)
{
	struct buf text = {0};
	int rc;

	buf_printf(&text, "This disk is one of the rotated disks of Kedge's backup target %s.\n", r->location.name);
	rc = target_put(&r->target, "label.txt", &text, e);
	buf_free(&text);
	return rc;
}

bool rotation_is_possible(const struct repository *r)
{
	uint32_t type = r->location.target;

	return !r->location.is_rotated &&
	       COUNT(struct point_summary, &r->points) + r->unloaded_points < state_count(&r->state) &&
	       (type == REPOSITORY_DIRECTORY || type == REPOSITORY_NFS || type == REPOSITORY_SMB);
}

bool rotation_forget_disk(struct repository *r)
{
	const struct state old = r->state;

	if (!r->location.is_rotated)
		return false;
	CHECK(state_decode(&(struct message_bin){0}, &r->state, nullptr) == 0);
	r->state.shortened_before = old.shortened_before;
	r->state.shortened = old.shortened;
	next_min = old.next > next_min ? old.next : next_min;
	return true;
}

/* Like rotation_forget_disk(), for a clone, which has the same repository ID. */
static void forget_clone(struct repository *r)
{
	char repository[sizeof r->state.repository];

	text_fit(repository, sizeof repository, r->state.repository);
	(void)rotation_forget_disk(r);
	text_fit(r->state.repository, sizeof r->state.repository, repository);
}

int rotation_check_newest(struct repository *r, struct err *e)
{
	struct buf content = {0};
	struct id newest;
	int rc;

	if (!r->location.is_rotated || !id_parse(r->location.newest, &newest))
		return 0;
	rc = target_get(&r->target, target_name("snapshots", &newest).text, 0, 0, &content, e);
	buf_free(&content);
	if (rc == -ENOENT)
		forget_clone(r);
	return rc == -ENOENT ? 0 : rc;
}

int rotation_adopt_points(struct repository *r, struct err *e)
{
	int rc = 0;

	/* On one disk, these would be late writes of pruned points. Here they may be the newest points of a clone. */
	if (r->location.is_rotated && r->forgotten.len > 0 && !r->state.deletions[0]) {
		forget_clone(r);
		r->points.len = r->forgotten.len = r->damaged_snapshots.len = 0;
		rc = points_load(r, e);
	}
	if (r->state.next < next_min)
		r->state.next = next_min;
	return rc;
}
