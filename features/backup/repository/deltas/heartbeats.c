/* SPDX-License-Identifier: Apache-2.0
 * Stores and finds the heartbeats of one site for another (docs/internals/sites.md, H1). Their content is kedged's.
 *
 * A *series* of heartbeats uses a ring of names in turn. That needs almost no deletions, and bounds the versions of
 * each name. */
#include "features/backup/repository/deltas/deltas.h"

#include <endian.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#define DIRECTORY         "ring"
#define SALT              "kedge heartbeats"
#define SERIES            (128ULL * HEARTBEAT_RING)
#define DELETIONS_AT_ONCE 4 /* the next heartbeat is waiting */

struct ring {
	struct repository *r;
	int file; /* of the step */
	struct buf plain, sealed, files;
};

static struct target_name name_of(uint64_t number)
{
	const struct id id = delta_name(number / SERIES, number % HEARTBEAT_RING, 0);

	return target_name(DIRECTORY, &id);
}

/* The first number of the last series; 0: there is none. */
static int find_series(struct ring *g, uint64_t *ret, struct err *e)
{
	int rc = target_list(&g->r->target, DIRECTORY, &g->files, e);

	*ret = 0;
	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &g->files); i++) {
		uint64_t series = delta_name_chain(&ITEMS(struct target_file, &g->files)[i].id);

		if (series <= UINT32_MAX)
			*ret = series * SERIES;
	}
	return rc;
}

static int put(struct ring *g, struct repository_delta *beat, struct err *e)
{
	if (!beat->number) {
		int rc = find_series(g, &beat->number, e);

		if (rc < 0)
			return rc;
		beat->number += SERIES;
	}
	g->plain.len = g->sealed.len = 0;
	buf_append(&g->plain, &(uint64_t){htobe64(beat->number)}, sizeof(uint64_t));
	if (beat->bytes > HEARTBEAT_BYTES_MAX ||
	    pread(g->file, buf_reserve(&g->plain, beat->bytes), beat->bytes, 0) != (ssize_t)beat->bytes)
		return err_set(e, -EINVAL, "invalid heartbeat");
	key_seal(&g->r->key, g->plain.data, g->plain.len + beat->bytes, &g->sealed);
	return target_put(&g->r->target, name_of(beat->number).text, &g->sealed, e);
}

/* Returns whether the name of @wanted has that heartbeat or a later one. */
static int get(struct ring *g, uint64_t wanted, struct repository_delta *ret, struct err *e)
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

/* The numbers rise from the ring's first name to the newest heartbeat. */
static int find(struct ring *g, struct repository_delta *ret, struct err *e)
{
	uint64_t first;
	int rc = find_series(g, &first, e);

	if (rc < 0 || !first)
		return rc;
	rc = get(g, first, ret, e);
	if (rc == 0)
		return err_set(e, -EAGAIN, "%s is missing", name_of(first).text);
	for (uint64_t step = HEARTBEAT_RING / 2; rc >= 0 && step > 0; step /= 2)
		rc = get(g, ret->number + step, ret, e);
	return rc < 0 ? rc : 1;
}

/* A later series is that of a deposed leader. Returns whether more may be left. */
static int tidy(struct ring *g, uint64_t number, struct err *e)
{
	int rc = target_list(&g->r->target, DIRECTORY, &g->files, e), deleted = 0;

	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &g->files) && deleted < DELETIONS_AT_ONCE; i++) {
		const struct id *id = &ITEMS(struct target_file, &g->files)[i].id;

		if (delta_name_chain(id) == number / SERIES)
			continue;
		rc = target_remove(&g->r->target, target_name(DIRECTORY, id).text, e);
		deleted++;
	}
	return rc == 0 && deleted == DELETIONS_AT_ONCE;
}

static int perform(struct ring *g, struct repository_step *step, struct err *e)
{
	switch (step->action) {
	case HEARTBEAT_PUT:
		return put(g, &step->delta, e);
	case HEARTBEAT_GET:
		return get(g, step->delta.number, &step->delta, e);
	case HEARTBEAT_FIND:
		return find(g, &step->delta, e);
	case HEARTBEAT_TIDY:
		return tidy(g, step->delta.number, e);
	default:
		return err_set(e, -EINVAL, "invalid step");
	}
}

/* An error ends the process, so nothing is freed. */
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
