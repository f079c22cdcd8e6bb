/* SPDX-License-Identifier: Apache-2.0
 * The job kind image-download. The file is stored as served, so that the download can resume. It is decompressed only
 * after its checksum matches, and then validated like an upload. */
#include "agent/job/hub_download.h"

#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int write_cb(void *ctx, const void *p, size_t n, struct err *e)
{
	return image_writer_add(ctx, p, n, e);
}

static int run_worker(struct job_attempt *a, const char *kind, int input, struct image_writer *writer, struct err *e)
{
	struct job_process p = {.request = {.spec = {a->spec.data, a->spec.len},
					    .settings = *a->config->settings,
					    .offset = image_writer_bytes(writer)},
				.input = input,
				.control = &a->control,
				.sink = write_cb,
				.ctx = writer};

	text_fit(p.request.kind, sizeof p.request.kind, kind);
	return job_run_worker(&p, e);
}

/* Completes the file at @path. -ESTALE: the checksum differs, and the part from an earlier run may be the cause. The
 * caller frees @writer, also on failure. */
static int fetch(struct job_attempt *a, const char *path, const struct worker_download *spec,
		 struct image_writer **writer, struct err *e)
{
	bool is_at_hub = strncmp(spec->url, HUB_URL_PREFIX, strlen(HUB_URL_PREFIX)) == 0;
	int rc = image_writer_resume(images_space(a->config->core->images), path, &a->control.cancel, writer, e);
	uint64_t kept, before;

	if (rc < 0)
		return rc;
	kept = image_writer_bytes(*writer);
	do { /* a new attempt would move to a node that has none of the data */
		before = image_writer_bytes(*writer);
		rc = is_at_hub ? job_download_from_hub(a, spec, *writer, e)
			       : run_worker(a, WORKER_IMAGE_DOWNLOAD, -1, *writer, e);
	} while (rc == -EPIPE && image_writer_bytes(*writer) > before);
	if (rc == 0)
		rc = image_writer_finish(*writer, NULL, e);
	if (rc == 0 && strcmp(image_writer_digest(*writer), spec->sha256) != 0)
		rc = err_set(e, kept ? -ESTALE : -EINVAL, "SHA-256 mismatch: expected %s, received %s", spec->sha256,
			     image_writer_digest(*writer));
	return rc;
}

static int run_decompressor(struct job_attempt *a, int fd, struct image_writer *writer, struct err *e)
{
	int input = data_file_share_stream(fd), rc;

	if (input < 0)
		return err_set(e, -EAGAIN, "read the downloaded file: %s", strerror(errno));
	rc = run_worker(a, WORKER_DECOMPRESS, input, writer, e);
	(void)close(input);
	return rc;
}

/* If the file at @path is compressed, replaces @writer with one for its content. */
static int decompress(struct job_attempt *a, const char *path, struct image_writer **writer, struct err *e)
{
	uint8_t magic[COMPRESSION_MAGIC_BYTES];
	int fd = open(path, O_RDONLY | O_CLOEXEC), rc = 0;

	if (fd < 0)
		return err_set(e, -EIO, "read %s: %s", path, strerror(errno));
	if (data_file_read(fd, magic, sizeof magic, 0) == sizeof magic && compression_program(magic, sizeof magic)) {
		*writer = image_writer_free(*writer);
		rc = image_writer_open(images_space(a->config->core->images), writer, e);
		if (rc == 0)
			rc = run_decompressor(a, fd, *writer, e);
		if (rc == 0)
			rc = image_writer_finish(*writer, NULL, e);
	}
	(void)close(fd);
	return rc;
}

static int run(struct job_attempt *a, struct err *e)
{
	struct image_writer *writer = NULL;
	struct worker_download spec;
	char path[IMAGE_PATH_MAX];
	int rc;

	if (message_decode(&worker_download_type, a->spec.data, a->spec.len, &spec, NULL) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	job_work_path(a, path);
	rc = fetch(a, path, &spec, &writer, e);
	if (rc == -ESTALE) {
		writer = image_writer_free(writer);
		(void)unlink(path);
		rc = fetch(a, path, &spec, &writer, e);
	}
	if (rc == 0)
		rc = decompress(a, path, &writer, e);
	if (rc == 0)
		rc = job_add_image(a, writer, a->job.object, spec.copies, e);
	(void)image_writer_free(writer);
	if (rc == 0 || rc == -EINVAL || rc == -ENOSPC)
		(void)unlink(path);
	return rc;
}

const struct job_kind job_image_download = {.name = WORKER_IMAGE_DOWNLOAD, .run = run};
