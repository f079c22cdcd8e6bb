/* SPDX-License-Identifier: Apache-2.0
 * Keeps each file of an encrypted node in the form that its use requires. QEMU opens kernels, initrds and CD-ROM images
 * itself, so that a guest depends on no other process; those are plain. All other files are encrypted.
 *
 * A file in the wrong form is copied, verified by its digest, and replaced. One file at a time is encrypted, and its
 * plain predecessor is then overwritten. Decryptions do not wait for that, because a guest's start may wait for them.
 */
#include "agent/image/images_internal.h"

#include "base/storage/data_file.h"
#include "store/volumes/guest_files.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

constexpr usec_t RETRY_AFTER = 30 * USEC_PER_SEC;
constexpr usec_t SWEEP_EVERY = 10 * USEC_PER_SEC; /* jobs and deletions retire files too */

struct image_conversion {
	struct image_job job;
	char digest[DIGEST_BYTES_MAX];
	bool encrypts;
	_Atomic bool cancel;
	int rc;
	struct err e;
};

/* ---- on a worker ---- */

static void convert_run(struct image_job *j)
{
	struct image_conversion *c = CONTAINER_OF(j, struct image_conversion, job);

	c->rc = image_convert(&j->im->space, c->digest, c->encrypts, &c->cancel, &c->e);
}

static void sweep_run(struct image_job *j)
{
	(void)data_files_sweep(j->im->folder, &j->im->closing);
}

/* ---- on the loop ---- */

static void convert_done(struct image_job *j)
{
	struct image_conversion *c = CONTAINER_OF(j, struct image_conversion, job);
	struct images *im = j->im;
	struct image *i = c->rc == 0 ? image_arrived(im, c->digest) : image_find(im, c->digest);

	if (c->encrypts) {
		im->encryption.is_busy = false;
		im->encryption.sweep_due = 0;
	}
	if (i && i->conversion == c)
		i->conversion = nullptr;
	if (i && c->rc < 0 && c->rc != -ECANCELED && !im->closing) {
		log_warning("cannot %s file %.16s...: %s; will retry", c->encrypts ? "encrypt" : "decrypt", c->digest,
			    c->e.text);
		i->convert_after = clock_boottime() + RETRY_AFTER;
		if (c->rc != -ENOSPC)
			image_check(im, i);
	}
	im->next_look = 0;
	free(c);
}

static void convert(struct images *im, struct image *i)
{
	struct image_conversion *c;

	if (i->conversion || im->closing || clock_boottime() < i->convert_after)
		return;
	c = i->conversion = xcalloc(1, sizeof *c);
	c->job = (struct image_job){.run = convert_run, .done = convert_done};
	c->encrypts = !i->is_encrypted;
	memcpy(c->digest, i->digest, sizeof c->digest);
	im->encryption.is_busy |= c->encrypts;
	image_job_begin(im, &c->job);
}

bool image_is_for_qemu(struct images *im, struct image *i)
{
	if (i->conversion && i->conversion->encrypts)
		i->conversion->cancel = true;
	if (i->is_encrypted)
		convert(im, i);
	return !i->is_encrypted && !i->conversion;
}

static void sweep_done(struct image_job *j)
{
	j->im->encryption.is_busy = false;
	j->im->encryption.sweep_due = clock_boottime() + SWEEP_EVERY;
	j->im->next_look = 0;
	free(j);
}

static void sweep(struct images *im)
{
	struct image_job *j = xcalloc(1, sizeof *j);

	*j = (struct image_job){.run = sweep_run, .done = sweep_done};
	im->encryption.is_busy = true;
	image_job_begin(im, j);
}

void image_encryption_step(struct images *im)
{
	const uint64_t changes = store_changes(im->config.store);
	struct image_encryption *state = &im->encryption;

	if (!data_files_are_enabled() || im->closing)
		return;
	if (!state->is_busy && clock_boottime() >= state->sweep_due)
		sweep(im);
	if (state->is_settled && state->changes == changes)
		return;
	state->changes = changes;
	state->is_settled = true;
	for (struct image *i = im->files; i < im->files + im->n_files; i++) {
		bool is_for_guest = store_is_guest_file(im->config.store, i->digest);

		state->is_settled &= i->is_encrypted != is_for_guest && !i->conversion;
		if (is_for_guest)
			(void)image_is_for_qemu(im, i);
		else if (!i->is_encrypted && !state->is_busy && !i->asking)
			convert(im, i);
	}
}

void image_encryption_cancel(struct image *i)
{
	if (i->conversion)
		i->conversion->cancel = true;
}
