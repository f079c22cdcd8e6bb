/* SPDX-License-Identifier: Apache-2.0
 * Stores and finds the heartbeats that one site writes for another (docs/internals/sites.md, H1). kedged supplies and
 * interprets their content.
 *
 * Heartbeats are numbered. Those of one "series" overwrite a ring of HEARTBEAT_RING file names in turn. That needs
 * almost no deletions, and starting a new series limits the number of versions that a bucket keeps of each name. */
#include "features/backup/repository/deltas/deltas.h"

#include <endian.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#define DIRECTORY         "ring"
#define SALT              "kedge heartbeats"
#define SERIES_LENGTH     (128ULL * HEARTBEAT_RING)
#define DELETIONS_AT_ONCE 4 /* few, because deletions delay the next heartbeat */

struct ring {
	struct repository *r;
	int file; /* carries a heartbeat's content to or from kedged */
	struct buf plain, sealed, files;
};

/* Returns the file name of the heartbeat @number, which consists of its series and its position in the ring. */
static struct target_name name_of(uint64_t number)
{
	const struct id id = delta_name(number / SERIES_LENGTH, number % HEARTBEAT_RING, 0);

	return target_name(DIRECTORY, &id);
}

/* Sets @ret to the first heartbeat number of the newest series on the target, or to 0 if there is no series. */
static int find_series(struct ring *g, uint64_t *ret, struct err *e)
{
	int rc = target_list(&g->r->target, DIRECTORY, &g->files, e);

	*ret = 0;
	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &g->files); i++) {
		uint64_t series = delta_name_chain(&ITEMS(struct target_file, &g->files)[i].id);

		if (series <= UINT32_MAX)
			*ret = series * SERIES_LENGTH;
	}
	return rc;
}

/* Encrypts and uploads the heartbeat @beat, whose content is in g->file. If its number is 0, begins a new series, and
 * sets the number. */
static int put_heartbeat(struct ring *g, struct repository_delta *beat, struct err *e)
{
	if (!beat->number) {
		int rc = find_series(g, &beat->number, e);

		if (rc < 0)
			return rc;
		beat->number += SERIES_LENGTH;
	}
	g->plain.len = g->sealed.len = 0;
	buf_append(&g->plain, &(uint64_t){htobe64(beat->number)}, sizeof(uint64_t));
	if (beat->bytes > HEARTBEAT_BYTES_MAX ||
	    pread(g->file, buf_reserve(&g->plain, beat->bytes), beat->bytes, 0) != (ssize_t)beat->bytes)
		return err_set(e, -EINVAL, "invalid heartbeat");
	key_seal(&g->r->key, g->plain.data, g->plain.len + beat->bytes, &g->sealed);
	return target_put(&g->r->target, name_of(beat->number).text, &g->sealed, e);
}

/* Downloads the file of the heartbeat number @wanted. If the file has that heartbeat or a later one, stores the content
 * in g->file, describes it in @ret, and returns 1. Otherwise returns 0, or a negative error. */
static int get_heartbeat(struct ring *g, uint64_t wanted, struct repository_delta *ret, struct err *e)
{
	int rc = target_get(&g->r->target, name_of(wanted).text, 0, 0, &g->sealed, e);
	uint64_t number;

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	g->plain.len = 0;
	if (key_unseal(&g->r->key, g->sealed.data, g->sealed.len, &g->plain) < 0 || g->plain.len < sizeof number)
		return err_set(e, -EBADMSG, "it is damaged, or the target has another key at the other site");
	memcpy(&number, g->plain.data, sizeof number);
	if (be64toh(number) < wanted)
		return 0;
	ret->number = be64toh(number);
	ret->bytes = g->plain.len - sizeof number;
	if (pwrite(g->file, g->plain.data + sizeof number, ret->bytes, 0) != (ssize_t)ret->bytes)
		return err_set(e, -EIO, "the heartbeat does not fit into memory");
	return 1;
}

/* Downloads the newest heartbeat, and returns as get_heartbeat(). A binary search finds it, because the numbers rise
 * from the ring's first name up to the newest heartbeat. */
static int find_newest(struct ring *g, struct repository_delta *ret, struct err *e)
{
	uint64_t first;
	int rc = find_series(g, &first, e);

	if (rc < 0 || !first)
		return rc;
	rc = get_heartbeat(g, first, ret, e);
	if (rc == 0)
		return err_set(e, -EAGAIN, "%s is missing", name_of(first).text);
	for (uint64_t step = HEARTBEAT_RING / 2; rc >= 0 && step > 0; step /= 2)
		rc = get_heartbeat(g, ret->number + step, ret, e);
	return rc < 0 ? rc : 1;
}

/* Deletes a few files of other series than the series of the heartbeat @number. That includes later series, which a
 * former leader has written. Returns 1 if more files may be left, and otherwise 0, also after an error. */
static int delete_other_series(struct ring *g, uint64_t number, struct err *e)
{
	int rc = target_list(&g->r->target, DIRECTORY, &g->files, e), deleted = 0;

	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &g->files) && deleted < DELETIONS_AT_ONCE; i++) {
		const struct id *id = &ITEMS(struct target_file, &g->files)[i].id;

		if (delta_name_chain(id) == number / SERIES_LENGTH)
			continue;
		rc = target_remove(&g->r->target, target_name(DIRECTORY, id).text, e);
		deleted++;
	}
	return rc == 0 && deleted == DELETIONS_AT_ONCE;
}

/* Performs one heartbeat step. Returns the step's `is_found` as 1 or 0, or a negative error. */
static int perform(struct ring *g, struct repository_step *step, struct err *e)
{
	switch (step->action) {
	case HEARTBEAT_PUT:
		return put_heartbeat(g, &step->delta, e);
	case HEARTBEAT_GET:
		return get_heartbeat(g, step->delta.number, &step->delta, e);
	case HEARTBEAT_FIND:
		return find_newest(g, &step->delta, e);
	case HEARTBEAT_TIDY:
		return delete_other_series(g, step->delta.number, e);
	default:
		return err_set(e, -EINVAL, "invalid step");
	}
}

/* Nothing is freed, because this function returns only after an error, and the process then exits. */
int heartbeats_run(struct repository *r, struct err *e)
{
	static struct buf message, salt;
	static struct ring g;

	g.r = r;
	buf_append(&salt, SALT, strlen(SALT));
	CHECK(key_derive(r->location.password, &salt, SCRYPT_N, SCRYPT_R, SCRYPT_P, &r->key) == 0);
	(void)supervisor_receive(&message, &g.file);
	for (;;) {
		struct repository_step step;
		int fd, rc;

		(void)supervisor_receive(&message, &fd);
		if (message_decode(&repository_step_type, message.data, message.len, &step, NULL) < 0)
			return err_set(e, -EINVAL, "invalid step");
		rc = perform(&g, &step, e);
		if (rc < 0)
			return rc;
		step.is_found = rc == 1;
		supervisor_send(&repository_step_type, &step, -1);
	}
}
