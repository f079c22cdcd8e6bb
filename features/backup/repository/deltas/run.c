/* SPDX-License-Identifier: Apache-2.0
 * Performs the delta steps that kedged sends, and deletes the chains of deltas that have ended. */
#include "features/backup/repository/deltas/deltas.h"

#include <errno.h>
#include <stdlib.h>

int stream_get(struct stream *s, const struct id *name, struct err *e)
{
	struct repository *r = s->r;
	int rc = target_get(&r->target, target_name(DELTA_DIRECTORY, name).text, 0, 0, &s->sealed, e);

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	return delta_open(&r->key, &r->codec, name, &s->sealed, &s->object) == 0;
}

/* Downloads the head or receipt @name into @ret. Returns as stream_get(). */
static int get_header_object(struct stream *s, struct id name, struct repository_delta *ret, struct err *e)
{
	int rc = stream_get(s, &name, e);

	if (rc == 1)
		*ret = s->object.delta;
	return rc;
}

/* Uploads @note as the head or receipt @name. These objects have a header, but no records. */
static int put_header_object(struct stream *s, struct id name, const struct repository_delta *note, struct err *e)
{
	struct repository *r = s->r;

	delta_seal(&r->key, &r->codec, &name, note, &(struct buf){0}, &s->sealed);
	return target_put(&r->target, target_name(DELTA_DIRECTORY, &name).text, &s->sealed, e);
}

/* Performs one step of the kind @action. Returns the step's `is_found` as 1 or 0, or a negative error. */
static int perform(struct stream *s, uint32_t action, struct repository_delta *delta, struct err *e)
{
	switch (action) {
	case DELTA_PUT_HEAD:
		return put_header_object(s, delta_name(0, 0, 0), delta, e);
	case DELTA_GET_HEAD:
		return get_header_object(s, delta_name(0, 0, 0), delta, e);
	case DELTA_PUT_RECEIPT:
		return put_header_object(s, delta_receipt_name(delta->reader), delta, e) == 0;
	case DELTA_GET_RECEIPT: /* errors count as "not found": an outage must not end the chain */
		return get_header_object(s, delta_receipt_name(delta->reader), delta, e) == 1;
	case DELTA_SEND:
	case DELTA_SEND_CHANGES:
		return stream_send(s, delta, action == DELTA_SEND, e);
	case DELTA_FETCH:
		return stream_fetch(s, delta, e);
	case DELTA_APPLY:
		return stream_apply(s, e);
	case DELTA_EXPIRE:
		return stream_expire(s, delta, e) == 1;
	default:
		return err_set(e, -EINVAL, "invalid step");
	}
}

/* Opens the disk that kedged has sent in @message and @fd, for use in the next step. */
static int add_disk(struct stream *s, const struct buf *message, int fd, struct err *e)
{
	size_t i = s->n_disks;

	if (i == REPOSITORY_DISKS_MAX ||
	    message_decode(&repository_disk_type, message->data, message->len, &s->inputs[i], NULL) < 0)
		return err_set(e, -EINVAL, "invalid or too many disks");
	s->disks[s->n_disks++] = (struct device){0};
	return device_open(&s->disks[i], &s->inputs[i], fd, e);
}

/* Performs the step in @message, closes the step's disks, and sends the result to kedged. */
static int handle_step(struct stream *s, const struct buf *message, struct err *e)
{
	struct repository_step step;
	int rc;

	if (message_decode(&repository_step_type, message->data, message->len, &step, NULL) < 0)
		return err_set(e, -EINVAL, "invalid step");
	rc = perform(s, step.action, &step.delta, e);
	while (s->n_disks > 0)
		device_close(&s->disks[--s->n_disks]);
	if (rc < 0)
		return rc;
	step.is_found = rc == 1;
	if (step.action == DELTA_PUT_RECEIPT && !step.is_found)
		text_fit(step.error, sizeof step.error, e->text);
	supervisor_send(&repository_step_type, &step, -1);
	return 0;
}

/* Nothing is freed, because this function returns only after an error, and the process then exits. */
int deltas_run(struct repository *r, struct err *e)
{
	static struct stream s = {.spool = -1};
	static struct buf message;
	int rc = 0, fd;

	s.r = r;
	supervisor_send(&repository_ready_type, &(struct repository_ready){0}, -1);
	while (rc == 0)
		rc = supervisor_receive(&message, &fd) == REPOSITORY_DISK ? add_disk(&s, &message, fd, e)
									  : handle_step(&s, &message, e);
	return rc;
}

void deltas_collect(struct repository *r)
{
	struct buf files = {0};
	struct err ignored;
	int rc = target_list(&r->target, DELTA_DIRECTORY, &files, &ignored);

	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &files); i++) {
		const struct id *name = &ITEMS(struct target_file, &files)[i].id;
		uint64_t chain = delta_name_chain(name);

		if (chain > 0 && chain < r->request.deltas_before)
			rc = target_remove(&r->target, target_name(DELTA_DIRECTORY, name).text, &ignored);
	}
	buf_free(&files);
}
