/* SPDX-License-Identifier: Apache-2.0
 * Runs a build's worker in a directory of its own, and copies the files that it leaves there. The worker owns that
 * directory, so only its own regular files are read. */
#include "features/builds/api/feature.h"

#include "agent/api/requests/scope.h"
#include "agent/image/declaration.h"
#include "agent/job/attempt.h"
#include "base/storage/data_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PLAN_BYTES_MAX (32u << 10)

void builds_add_job(const char *kind, const char *summary, const char *project, struct build_spec *spec,
		    struct change *c)
{
	struct command_job_create job = {0};
	struct buf packed = {0};

	if (!spec->id[0])
		(void)snprintf(spec->id, sizeof spec->id, "%0*llx", BUILD_ID_DIGITS,
			       (unsigned long long)random_u64() >> (64 - 4 * BUILD_ID_DIGITS));
	memcpy(job.id, spec->id, sizeof job.id);
	memcpy(job.object, spec->name, sizeof job.object);
	text_fit(job.kind, sizeof job.kind, kind);
	text_fit(job.summary, sizeof job.summary, summary);
	message_encode(&build_spec_type, spec, &packed);
	job.spec = (struct message_bin){packed.data, packed.len};
	scope_enter(project, c);
	change_add(c, &command_job_create_type, &job);
	buf_free(&packed);
}

/* ---- on a worker thread ---- */

static uid_t worker_uid(void)
{
	struct passwd entry, *user = NULL;
	char text[1024];

	if (getpwnam_r(WORKER_PROGRAM, &entry, text, sizeof text, &user) != 0 || !user)
		(void)getpwnam_r("nobody", &entry, text, sizeof text, &user);
	return user && geteuid() == 0 ? user->pw_uid : geteuid();
}

static bool make_directory(int parent, const char *path)
{
	return (mkdirat(parent, path, 0700) == 0 || errno == EEXIST) &&
	       fchownat(parent, path, worker_uid(), (gid_t)-1, AT_SYMLINK_NOFOLLOW) == 0;
}

static int open_own(int directory, const char *name)
{
	int fd = openat(directory, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	struct stat st;

	if (fd < 0 || (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid == worker_uid()))
		return fd;
	(void)close(fd);
	return -1;
}

static size_t read_own(int directory, const char *name, void *ret, size_t size)
{
	int fd = open_own(directory, name);
	ssize_t n = fd < 0 ? 0 : read(fd, ret, size);

	if (fd >= 0)
		(void)close(fd);
	return n < 0 ? 0 : (size_t)n;
}

static int add_output(struct job_attempt *a, int fd, const char *image, const struct build_spec *spec, struct err *e)
{
	struct command_image_declaration declaration = {0}; /* the leader fills in the digest */
	struct image_writer *writer = NULL;
	int rc = image_writer_open(images_space(a->config->core->images), &writer, e);

	if (rc == 0)
		rc = image_writer_copy(writer, fd, &a->control.cancel, e);
	if (rc == 0)
		rc = image_writer_finish(writer, NULL, e);
	if (rc == 0)
		rc = job_add_image(a, writer, image, spec->copies, e);
	if (rc == 0 && spec->records_declaration && declaration_read(fd, &declaration))
		message_encode(&command_image_declaration_type, &declaration, &a->effect);
	(void)image_writer_free(writer);
	return rc;
}

static int add_outputs(struct job_attempt *a, int directory, const struct build_spec *spec, struct err *e)
{
	DIR *outputs = fdopendir(openat(directory, BUILD_OUTPUTS, O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
	const struct dirent *entry;
	bool is_named = strcmp(a->job.kind, JOB_CATALOG) == 0 || strcmp(a->job.kind, JOB_CONVERT) == 0;
	int rc = 0;

	if (!outputs)
		return err_set(e, -EINVAL, "the build has no result");
	for (size_t n = 0; rc == 0 && n < IMAGES_MAX && (entry = readdir(outputs)); n++) {
		int fd = open_own(dirfd(outputs), entry->d_name);
		char image[NAME_BYTES_MAX];

		if (fd < 0)
			continue;
		if (!data_files_are_enabled() || strcmp(a->job.kind, JOB_PULL) != 0) /* or it is overwritten later */
			(void)unlinkat(dirfd(outputs), entry->d_name, 0);
		build_image_name(a->job.id, entry->d_name, image);
		rc = add_output(a, fd, is_named ? a->job.object : image, spec, e);
		(void)close(fd);
	}
	(void)closedir(outputs);
	return rc;
}

void builds_read_plan(int directory, struct buf *ret)
{
	size_t n = read_own(directory, BUILD_PLAN, buf_reserve(ret, PLAN_BYTES_MAX), PLAN_BYTES_MAX);

	ret->len += n;
}

static void add_plan(struct job_attempt *a, int directory)
{
	struct command_resource_put put = {.key.kind = BUILD_PLAN_KIND, .project = PROJECT_DEFAULT};
	struct buf plan = {0};

	memcpy(put.key.name, a->job.object, sizeof put.key.name);
	builds_read_plan(directory, &plan);
	put.spec = (struct message_bin){plan.data, plan.len};
	message_encode(&command_resource_put_type, &put, &a->effect);
	buf_free(&plan);
}

/* On an encrypted node, the worker gets a grant for its files, after the spec. The catalog is public. */
static int run_worker(struct job_attempt *a, int directory, const struct build_spec *spec, bool *ret_is_complete,
		      struct err *e)
{
	struct job_process p = {.request.settings = *a->config->settings, .input = directory, .control = &a->control};
	const bool is_import = strcmp(a->job.kind, JOB_IMPORT) == 0;
	struct data_grant grant = {};
	struct buf request = {};
	int rc = 0;

	buf_append(&request, a->spec.data, a->spec.len);
	if (data_files_are_enabled() && strcmp(a->job.kind, JOB_CATALOG) != 0) {
		data_grant_new(&grant);
		buf_append(&request, &grant, sizeof grant);
	}
	p.request.spec = (struct message_bin){request.data, request.len};
	memcpy(p.request.kind, a->job.kind, sizeof p.request.kind);
	if (!spec->url[0])
		rc = uploads_take(a, spec->digest, directory, worker_uid(), &grant, e);
	if (rc == 0)
		rc = is_import ? import_job_run(a, &p, ret_is_complete, e) : job_run_worker(&p, e);
	buf_free(&request);
	return rc;
}

static int build(struct job_attempt *a, int directory, const struct build_spec *spec, struct err *e)
{
	bool is_import = strcmp(a->job.kind, JOB_IMPORT) == 0, is_complete = false;
	int rc = run_worker(a, directory, spec, &is_complete, e);

	if (rc < 0 || is_complete)
		return rc;
	(void)read_own(directory, BUILD_RESULT, a->result, sizeof a->result - 1);
	if (text_mistake(a->result))
		a->result[0] = '\0';
	if (is_import)
		add_plan(a, directory);
	return add_outputs(a, directory, spec, e);
}

static int run(struct job_attempt *a, struct err *e)
{
	char path[IMAGE_PATH_MAX];
	struct build_spec spec;
	int directory, rc;

	if (message_decode(&build_spec_type, a->spec.data, a->spec.len, &spec, NULL) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	job_work_path(a, path);
	job_remove_work(path);
	directory = make_directory(AT_FDCWD, path) ? open(path, O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
	if (directory < 0 || !make_directory(directory, BUILD_CACHE))
		rc = err_set(e, -EIO, "create the job's directory: %s", strerror(errno));
	else
		rc = build(a, directory, &spec, e);
	if (directory >= 0)
		(void)close(directory);
	job_remove_work(path);
	return rc < 0 && !spec.url[0] ? -EINVAL : rc; /* another attempt would lack the uploaded file */
}

static const struct job_kind catalog = {.name = JOB_CATALOG, .run = run}, pull = {.name = JOB_PULL, .run = run},
			     import = {.name = JOB_IMPORT, .run = run}, convert = {.name = JOB_CONVERT, .run = run};
const struct job_kind *const builds_jobs[] = {&catalog, &pull, &import, &convert, NULL};
