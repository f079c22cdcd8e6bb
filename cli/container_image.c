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

static int find_image(const struct args *args, const char *wanted, uint64_t *ret_size, bool *ret_has_volumes,
		      struct err *e)
{
	const struct msgpack_object *images;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_READ, "image.list", NULL, &answer, e);

	images = unpack_key(answer.result, "images");
	*ret_size = 0;
	for (size_t i = 0; i < unpack_count(images); i++)
		if (strcmp(text_of(unpack_at(images, i), "name", name, sizeof name), wanted) == 0) {
			*ret_size = number_of(unpack_at(images, i), "size");
			*ret_has_volumes = unpack_key(unpack_at(images, i), "volumes") != NULL;
		}
	rpc_free(&answer);
	return rc;
}

/* The cluster warns if it knows the image's volumes. A pinned image must also work without its registry. */
static void warn_of_volumes(const struct vm_container *c)
{
	char declared[PATH_BYTES_MAX], paths[PATH_BYTES_MAX];

	if (run_helper((const char *[4]){"volumes", c->image, c->digest}, declared, sizeof declared,
		       &(struct err){0}) == 0 &&
	    container_unmounted(c, text_plain(declared), paths, sizeof paths))
		print_warning("the image keeps data in %s, which an update discards; mount a disk there", paths);
}

/* The helper writes through /proc to a file without a name, so that an interrupt leaves nothing behind. */
static int make_file(const struct vm_container *c, FILE **ret, struct err *e)
{
	const char *directory = getenv("TMPDIR");
	char path[PATH_MAX], line[PATH_BYTES_MAX];
	int fd;

	(void)snprintf(path, sizeof path, "%s/kedge-container-XXXXXX",
		       directory && directory[0] ? directory : "/var/tmp");
	fd = mkstemp(path);
	if (fd < 0 || unlink(path) < 0 || !(*ret = fdopen(fd, "r")))
		return err_set(e, PROTO_E_INVALID, "create %.200s: %s; set TMPDIR", path, strerror(errno));
	(void)snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)getpid(), fd);
	if (!c)
		return run_helper((const char *[4]){"volume", path}, line, sizeof line, e);
	(void)fprintf(stderr, "pulling %s (%.19s)\n", c->image, c->digest);
	return run_helper((const char *[4]){"root", c->image, c->digest, path}, line, sizeof line, e);
}

static int upload(const struct args *args, const struct vm_container *c, const char *name, struct err *e)
{
	struct upload u = {.label = name, .image = name, .copies = IMAGE_COPIES};
	struct rpc_answer answer = {0};
	int rc = make_file(c, &u.file, e);

	if (rc == 0)
		rc = upload_send(args, &u, &answer, e);
	if (u.file)
		(void)fclose(u.file);
	rpc_free(&answer);
	if (rc == 0 || rc == PROTO_E_EXISTS) /* another client may have been faster */
		return 0;
	return err_wrap(e, rc, "%s", c ? c->image : name);
}

int container_add_image(const struct args *args, const struct vm_container *c, uint64_t *ret_size, struct err *e)
{
	char name[NAME_BYTES_MAX];
	bool has_volumes = false;
	int rc;

	container_image_name(args->project, c ? c->digest : NULL, name);
	rc = find_image(args, name, ret_size, &has_volumes, e);
	if (rc == 0 && *ret_size == 0 && !args->dry_run)
		rc = upload(args, c, name, e) < 0 ? e->code : find_image(args, name, ret_size, &has_volumes, e);
	if (rc == 0 && c && !has_volumes)
		warn_of_volumes(c);
	return rc;
}
