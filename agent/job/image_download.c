/* SPDX-License-Identifier: Apache-2.0
 * The job kind image-download. The file is stored as served, so that the download can resume. It is decompressed only
 * after its checksum matches, and then validated like an upload. */
#include "agent/job/attempt.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SUFFIX ".download"

void job_sweep_downloads(const char *folder, const char *keep)
{
	DIR *dir = opendir(folder);

	if (!dir)
		return;
	for (const struct dirent *entry = readdir(dir); entry; entry = readdir(dir)) {
		const char *dot = strrchr(entry->d_name, '.');
		char id[sizeof entry->d_name + 2];

		if (!dot || strcmp(dot, SUFFIX) != 0)
			continue;
		(void)snprintf(id, sizeof id, "/%.*s/", (int)(dot - entry->d_name), entry->d_name);
		if (!strstr(keep, id))
			(void)unlinkat(dirfd(dir), entry->d_name, 0);
	}
	(void)closedir(dir);
}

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
static int fetch(struct job_attempt *a, const char *path, const char *sha256, struct image_writer **writer,
		 struct err *e)
{
	int rc = image_writer_resume(images_folder(a->config->core->images), path, &a->control.cancel, writer, e);
	uint64_t kept, before;

	if (rc < 0)
		return rc;
	kept = image_writer_bytes(*writer);
	do { /* a new attempt would move to a node that has none of the data */
		before = image_writer_bytes(*writer);
		rc = run_worker(a, WORKER_IMAGE_DOWNLOAD, -1, *writer, e);
	} while (rc == -EPIPE && image_writer_bytes(*writer) > before);
	if (rc == 0)
		rc = image_writer_finish(*writer, NULL, e);
	if (rc == 0 && strcmp(image_writer_digest(*writer), sha256) != 0)
		rc = err_set(e, kept ? -ESTALE : -EINVAL, "SHA-256 mismatch: expected %s, received %s", sha256,
			     image_writer_digest(*writer));
	return rc;
}

/* If the file at @path is compressed, replaces @writer with one for its content. */
static int decompress(struct job_attempt *a, const char *path, struct image_writer **writer, struct err *e)
{
	uint8_t magic[COMPRESSION_MAGIC_BYTES];
	int fd = open(path, O_RDONLY | O_CLOEXEC), rc = 0;

	if (fd < 0)
		return err_set(e, -EIO, "read %s: %s", path, strerror(errno));
	if (pread(fd, magic, sizeof magic, 0) == sizeof magic && compression_program(magic, sizeof magic)) {
		*writer = image_writer_free(*writer);
		rc = image_writer_open(images_folder(a->config->core->images), writer, e);
		if (rc == 0)
			rc = run_worker(a, WORKER_DECOMPRESS, fd, *writer, e);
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
	struct image_info info;
	int rc;

	if (message_decode(&worker_download_type, a->spec.data, a->spec.len, &spec, NULL) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	(void)snprintf(path, sizeof path, "%.1000s/%s" SUFFIX, images_folder(a->config->core->images), a->job.id);
	rc = fetch(a, path, spec.sha256, &writer, e);
	if (rc == -ESTALE) {
		writer = image_writer_free(writer);
		(void)unlink(path);
		rc = fetch(a, path, spec.sha256, &writer, e);
	}
	if (rc == 0)
		rc = decompress(a, path, &writer, e);
	if (rc == 0)
		rc = image_inspect(image_writer_path(writer), &a->control.cancel, &info, e);
	if (rc == 0)
		rc = image_writer_keep(writer, e);
	if (rc == 0) {
		struct command_image_add add = {.bytes = image_writer_bytes(writer),
						.size = info.size,
						.copies = spec.copies,
						.node = a->config->self};

		memcpy(add.name, a->job.object, sizeof add.name);
		memcpy(add.digest, image_writer_digest(writer), sizeof add.digest);
		memcpy(add.format, info.format, sizeof add.format);
		message_encode(&command_image_add_type, &add, &a->effect);
		if (info.needs_uefi) /* the leader fills in the name */
			message_encode(&command_image_uefi_type, &(struct command_image_uefi){0}, &a->effect);
	}
	(void)image_writer_free(writer);
	if (rc == 0 || rc == -EINVAL || rc == -ENOSPC)
		(void)unlink(path);
	return rc;
}

/* If the attempt turns out to be superseded, the file is collected like any other unused one. */
static void finish(struct job_attempt *a)
{
	struct command_image_add add;

	CHECK(message_decode(&command_image_add_type, a->effect.data, a->effect.len, &add, NULL) == 0);
	core_adopt_image(a->config->core, add.digest);
}

const struct job_kind job_image_download = {WORKER_IMAGE_DOWNLOAD, run, finish};
