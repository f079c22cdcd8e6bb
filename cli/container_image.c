/* SPDX-License-Identifier: Apache-2.0
 * Runs kedge-container, and uploads the file systems that it makes. */
#include "cli/container.h"

#include "base/helper.h"
#include "cli/upload.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define HELPER       "kedge-container"
#define PATIENCE     (6 * 3600 * USEC_PER_SEC)
#define IMAGE_COPIES 2

int container_helper_path(char ret[PATH_MAX], struct err *e)
{
	if (helper_find(HELPER, KEDGE_CONTAINER_DIRECTORY "/" HELPER, ret, NULL) == 0)
		return 0;
	return err_set(e, PROTO_E_INVALID, HELPER " is missing; use the package kedge or kedge-client");
}

/* @ret gets the last line of its output. */
static int run_helper(const char *const words[4], char *ret, size_t size, struct err *e)
{
	char path[PATH_MAX];
	const char *const argv[] = {path, words[0], words[1], words[2], words[3], NULL};
	struct buf output = {0};
	char *line;
	int rc = container_helper_path(path, e);

	if (rc < 0)
		return rc;
	rc = child_run(&(struct child){.argv = argv, .patience = PATIENCE}, &output);
	line = (char *)output.data;
	for (size_t n = strlen(line); n > 0 && line[n - 1] == '\n'; n--)
		line[n - 1] = '\0';
	line = strrchr(line, '\n') ? strrchr(line, '\n') + 1 : line;
	text_fit(ret, size, line);
	if (rc != 0)
		rc = err_set(e, PROTO_E_INVALID, "%s", line[0] ? text_plain(line) : HELPER " has failed");
	buf_free(&output);
	return rc;
}

int container_resolve(const char *image, char *ret_digest, size_t size, struct err *e)
{
	const char *at = strchr(image, '@');
	int rc = 0;

	if (at)
		text_fit(ret_digest, size, at + 1);
	else
		rc = run_helper((const char *[4]){"resolve", image}, ret_digest, size, e);
	if (rc == 0 && !container_digest_is_valid(ret_digest))
		rc = err_set(e, PROTO_E_INVALID, "expected a digest " CONTAINER_DIGEST_PREFIX " with 64 digits");
	return rc < 0 ? err_wrap(e, rc, "%s", image) : 0;
}

int container_boot_files(struct vm_boot *ret, struct err *e)
{
	static char directory[PATH_BYTES_MAX - 16];
	int rc = directory[0] ? 0 : run_helper((const char *[4]){"boot"}, directory, sizeof directory, e);

	(void)snprintf(ret->kernel, sizeof ret->kernel, "%s/vmlinuz", directory);
	(void)snprintf(ret->initrd, sizeof ret->initrd, "%s/initrd.img", directory);
	return rc;
}

void container_image_name(const char *project, const char *digest, char ret[NAME_BYTES_MAX])
{
	const char *what = digest ? digest + strlen(CONTAINER_DIGEST_PREFIX) : "volume";

	if (project && project[0] && strcmp(project, "default") != 0)
		(void)snprintf(ret, NAME_BYTES_MAX, "container-%.20s-%.32s", what, project);
	else
		(void)snprintf(ret, NAME_BYTES_MAX, "container-%.32s", what);
}

int container_find_project(const struct args *args, char ret[NAME_BYTES_MAX], struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "image.list", NULL, &answer, e);

	(void)text_of(answer.result, "upload_project", ret, NAME_BYTES_MAX);
	rpc_free(&answer);
	return rc;
}

static int find_image(const struct args *args, const char *wanted, uint64_t *ret_size, struct err *e)
{
	const struct msgpack_object *images;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_READ, "image.list", NULL, &answer, e);

	images = unpack_key(answer.result, "images");
	*ret_size = 0;
	for (size_t i = 0; i < unpack_count(images); i++)
		if (strcmp(text_of(unpack_at(images, i), "name", name, sizeof name), wanted) == 0)
			*ret_size = number_of(unpack_at(images, i), "size");
	rpc_free(&answer);
	return rc;
}

static bool is_on_a_volume(const struct vm_container *c, const char *path)
{
	char disk[NAME_BYTES_MAX];

	for (size_t i = 0; i < c->n_mounts; i++) {
		const char *mount = container_mount_of(&c->mounts[i], disk);
		size_t n = strlen(mount) - (mount[strlen(mount) - 1] == '/');

		if (strncmp(path, mount, n) == 0 && (path[n] == '\0' || path[n] == '/'))
			return true;
	}
	return false;
}

static void warn_of_volumes(const struct vm_container *c, char *paths)
{
	for (char *rest, *path = strtok_r(paths, " ", &rest); path; path = strtok_r(NULL, " ", &rest))
		if (!is_on_a_volume(c, path))
			print_warning("the image keeps data in %s, which an update discards; mount a volume there",
				      path);
}

/* The helper writes through /proc to a file without a name, so that an interrupt leaves nothing behind. */
static int make_file(const struct vm_container *c, FILE **ret, struct err *e)
{
	const char *directory = getenv("TMPDIR");
	char path[PATH_MAX], line[PATH_BYTES_MAX];
	int fd, rc;

	(void)snprintf(path, sizeof path, "%s/kedge-container-XXXXXX",
		       directory && directory[0] ? directory : "/var/tmp");
	fd = mkstemp(path);
	if (fd < 0 || unlink(path) < 0 || !(*ret = fdopen(fd, "r")))
		return err_set(e, PROTO_E_INVALID, "create %.200s: %s; set TMPDIR", path, strerror(errno));
	(void)snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)getpid(), fd);
	if (!c)
		return run_helper((const char *[4]){"volume", path}, line, sizeof line, e);
	(void)fprintf(stderr, "pulling %s (%.19s)\n", c->image, c->digest);
	rc = run_helper((const char *[4]){"root", c->image, c->digest, path}, line, sizeof line, e);
	if (rc == 0)
		warn_of_volumes(c, line);
	return rc;
}

int container_add_image(const struct args *args, const struct vm_container *c, uint64_t *ret_size, struct err *e)
{
	char name[NAME_BYTES_MAX];
	struct upload u = {.label = name, .image = name, .copies = IMAGE_COPIES};
	struct rpc_answer answer = {0};
	int rc;

	container_image_name(args->project, c ? c->digest : NULL, name);
	rc = find_image(args, name, ret_size, e);
	if (rc < 0 || *ret_size || args->dry_run)
		return rc;
	rc = make_file(c, &u.file, e);
	if (rc == 0)
		rc = upload_send(args, &u, &answer, e);
	if (rc == 0 || rc == PROTO_E_EXISTS) /* another client may have been faster */
		rc = find_image(args, name, ret_size, e);
	if (u.file)
		(void)fclose(u.file);
	rpc_free(&answer);
	return rc < 0 ? err_wrap(e, rc, "%s", c ? c->image : name) : 0;
}
