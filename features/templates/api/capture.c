/* SPDX-License-Identifier: Apache-2.0
 * Copies a view of a volume (agent/host/marks.h) into a qcow2 image. The view stays the same if the VM starts. */
#include "features/templates/api/capture.h"

#include "agent/job/view_tool.h"
#include "base/spawn.h"
#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct capture {
	struct job_attempt *attempt;
	struct err *error;
	char volume[VOLUME_NAME_ID], path[IMAGE_PATH_MAX];
	uint64_t gen, copies, size;
	bool needs_uefi;
	struct image_writer *file;
};

/* ---- on the loop ---- */

/* Each start changes the generation. */
static int check_unchanged(void *ctx, struct err *e)
{
	const struct capture *c = ctx;
	struct store *store = c->attempt->config->store;
	struct store_volume v;
	struct store_vm vm;

	if (!store_volume_by_id(store, c->volume, &v) || !store_vm(store, v.vm, &vm))
		return err_set(e, -EINVAL, "the VM was deleted, or the disk was detached");
	if (vm.gen != c->gen)
		return err_set(e, -EINVAL, "the VM was started; stop it, and repeat the command");
	return 0;
}

static int measure_cb(void *ctx)
{
	struct capture *c = ctx;
	struct store_volume v;

	if (!store_volume_by_id(c->attempt->config->store, c->volume, &v))
		return err_set(c->error, -EINVAL, "the VM was deleted, or the disk was detached");
	c->size = v.size;
	return 0;
}

/* ---- on the job's thread ---- */

static int open_file(const struct capture *c, struct image_writer **ret)
{
	const struct job_attempt *a = c->attempt;

	return image_writer_resume(images_space(a->config->core->images), c->path, &a->control.cancel, ret, c->error);
}

/* An empty write tests the free space that uploads must leave too. */
static int check_space(void *ctx, struct err *e)
{
	const struct capture *c = ctx;

	if (image_writer_add(c->file, "", 0, NULL) < 0)
		return err_set(e, -EINVAL,
			       "the node has too little disk space for the image; free some, and try again");
	return 0;
}

/* Writes an empty image, and returns the descriptor through which qemu-img fills it. */
static int share_file(const struct capture *c, char ret_spec[DATA_FILE_SPEC_BYTES])
{
	int fd = open(c->path, O_RDWR | O_CLOEXEC), output = -1;

	if (fd >= 0 && data_file_format_qcow2(fd, c->size) == 0)
		output = data_file_share_with_qemu(fd, true);
	if (output < 0)
		output = err_set(c->error, -EAGAIN, "write %s: %s", c->path, strerror(errno));
	else
		data_file_describe(fd, VIEW_TOOL_OUTPUT_FD, ret_spec);
	if (fd >= 0)
		(void)close(fd);
	return output;
}

static int fill_file(struct capture *c)
{
	char spec[DATA_FILE_SPEC_BYTES], target[sizeof spec + 16];
	const char *const argv[] = {"qemu-img", "convert",      "-p",   "-n", "--target-is-zero", "-f", "raw", "-O",
				    "qcow2",    VIEW_TOOL_FILE, target, NULL};
	const int output = share_file(c, spec);
	const struct view_tool tool = {.volume = c->volume,
				       .argv = argv,
				       .output = SPAWN_FD(output),
				       .passes = 1,
				       .check = check_unchanged,
				       .watch = check_space,
				       .ctx = c};
	int rc;

	if (output < 0)
		return output;
	(void)snprintf(target, sizeof target, "json:{\"file\":%s}", spec);
	rc = job_run_on_view(c->attempt, &tool, c->error);
	(void)close(output);
	return rc;
}

static int convert(struct capture *c)
{
	int rc = job_on_loop(c->attempt->gate, measure_cb, c, c->error);

	job_remove_work(c->path);
	if (rc == 0)
		rc = open_file(c, &c->file);
	if (rc == 0)
		rc = fill_file(c);
	(void)image_writer_free(c->file);
	return rc;
}

static int add_image(const struct capture *c)
{
	struct job_attempt *a = c->attempt;
	struct image_writer *writer = NULL;
	int rc = open_file(c, &writer);

	if (rc == 0)
		rc = image_writer_finish(writer, NULL, c->error);
	if (rc == 0)
		rc = job_add_image(a, writer, a->job.object, (uint32_t)c->copies, c->error);
	if (rc == 0 && c->needs_uefi)
		message_encode(&command_image_uefi_type, &(struct command_image_uefi){0}, &a->effect);
	(void)image_writer_free(writer);
	return rc;
}

static bool read_spec(struct capture *c)
{
	struct unpack u = {0};
	bool is_valid = unpack_open(&u, c->attempt->spec.data, c->attempt->spec.len) == 0 &&
			unpack_str(unpack_key(u.root, "volume"), c->volume, sizeof c->volume) &&
			unpack_u64(unpack_key(u.root, "gen"), &c->gen) &&
			unpack_u64(unpack_key(u.root, "copies"), &c->copies) &&
			unpack_bool(unpack_key(u.root, "uefi"), &c->needs_uefi);

	unpack_free(&u);
	return is_valid;
}

static int run(struct job_attempt *a, struct err *e)
{
	struct capture c = {.attempt = a, .error = e};
	int rc = read_spec(&c) ? 0 : err_set(e, -EINVAL, "malformed job spec");

	job_work_path(a, c.path);
	if (rc == 0)
		rc = convert(&c);
	if (rc == 0)
		rc = add_image(&c);
	job_remove_work(c.path);
	return rc;
}

const struct job_kind capture_job = {.name = CAPTURE_JOB, .run = run};
