/* SPDX-License-Identifier: Apache-2.0
 * Runs kedge-container, and uploads the file systems that it makes. */
#include "features/containers/cli/containers.h"

#include "base/helper.h"
#include "cli/client/upload.h"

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

int container_find_project(const struct args *args, char ret[NAME_BYTES_MAX], struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "image.list", NULL, &answer, e);

	(void)text_of(answer.result, "upload_project", ret, NAME_BYTES_MAX);
	rpc_free(&answer);
	return rc;
}

static int find_image(const struct args *args, const char *wanted, uint64_t *ret_size, char ret_volumes[PATH_BYTES_MAX],
		      bool *ret_has_volumes, struct err *e)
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
			(void)text_of(unpack_at(images, i), "volumes", ret_volumes, PATH_BYTES_MAX);
			*ret_has_volumes = unpack_key(unpack_at(images, i), "volumes") != NULL;
		}
	rpc_free(&answer);
	return rc;
}

/* A pinned image must also work without its registry. */
bool container_declared(const struct args *args, const struct vm_container *c, char ret[PATH_BYTES_MAX])
{
	char name[NAME_BYTES_MAX];
	struct err ignored = {0};
	bool is_known = false;

	container_image_name(args->project, c->digest, name);
	(void)find_image(args, name, &(uint64_t){0}, ret, &is_known, &ignored);
	return is_known ||
	       run_helper((const char *[4]){"volumes", c->image, c->digest}, ret, PATH_BYTES_MAX, &ignored) == 0;
}

int container_open_temporary(FILE **ret, struct err *e)
{
	const char *directory = getenv("TMPDIR");
	char path[PATH_MAX];
	int fd;

	(void)snprintf(path, sizeof path, "%s/kedge-container-XXXXXX",
		       directory && directory[0] ? directory : "/var/tmp");
	fd = mkstemp(path);
	*ret = fd >= 0 && unlink(path) == 0 ? fdopen(fd, "r+") : NULL;
	return *ret ? 0 : err_set(e, PROTO_E_INVALID, "create %.200s: %s; set TMPDIR", path, strerror(errno));
}

/* The helper writes to @file through /proc. Its path follows the @words. */
static int write_by_helper(const char *const words[3], FILE *file, struct err *e)
{
	const char *all[4] = {words[0], words[1], words[2]};
	char path[64], line[PATH_BYTES_MAX];

	(void)snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)getpid(), fileno(file));
	all[words[2] ? 3 : words[1] ? 2 : 1] = path;
	return run_helper(all, line, sizeof line, e);
}

int container_write_data(const char *source, FILE *file, struct err *e)
{
	int rc = write_by_helper((const char *[3]){"data", source}, file, e);

	return rc < 0 ? err_wrap(e, rc, "read %.200s", source) : 0;
}

static int send_image(const struct args *args, FILE *file, const char *image, char ret[DIGEST_BYTES_MAX], struct err *e)
{
	const struct upload u = {.label = image, .file = file, .image = image, .copies = IMAGE_COPIES};
	struct rpc_answer answer = {0};
	int rc;

	(void)fseeko(file, 0, SEEK_SET);
	rc = upload_send(args, &u, &answer, e);
	(void)text_of(answer.result, "digest", ret, DIGEST_BYTES_MAX);
	rpc_free(&answer);
	return rc;
}

static struct buf uploads; /* their terminated names */

/* A running container could not fail over while a single node has the content of its new disk. */
int container_upload(const struct args *args, FILE *file, const char *image, struct err *e)
{
	char digest[DIGEST_BYTES_MAX];

	if (send_image(args, file, image, digest, e) < 0)
		return e->code;
	buf_append(&uploads, image, strlen(image) + 1);
	if (!upload_wait(args, &(const char *){digest}, 1, IMAGE_COPIES))
		print_warning("image %s is on only one node so far; its container cannot start while that is down",
			      image);
	return 0;
}

/* The cluster refuses to remove an image that a volume is still being filled from. */
void container_end_uploads(const struct args *args, bool are_used)
{
	for (size_t at = 0; !are_used && at < uploads.len; at += strlen((const char *)uploads.data + at) + 1) {
		struct rpc_answer answer = {0};

		(void)ask_call(args, ASK_CHANGE, "image.rm", ARGS(ARG_STR("name", (const char *)uploads.data + at)),
			       &answer, &(struct err){0});
		rpc_free(&answer);
	}
	buf_free(&uploads);
}

static int upload(const struct args *args, const struct vm_container *c, const char *name, struct err *e)
{
	FILE *file;
	int rc = container_open_temporary(&file, e);

	if (rc < 0)
		return rc;
	if (c)
		(void)fprintf(stderr, "pulling %s (%.19s)\n", c->image, c->digest);
	rc = write_by_helper(c ? (const char *[3]){"root", c->image, c->digest} : (const char *[3]){"volume"}, file, e);
	if (rc == 0)
		rc = send_image(args, file, name, (char[DIGEST_BYTES_MAX]){0}, e);
	(void)fclose(file);
	if (rc == 0 || rc == PROTO_E_EXISTS) /* another client may have been faster */
		return 0;
	return err_wrap(e, rc, "%s", c ? c->image : name);
}

/* The cluster warns of unmounted volumes if it knows them. */
int container_add_image(const struct args *args, const struct vm_container *c, uint64_t *ret_size, struct err *e)
{
	char name[NAME_BYTES_MAX], declared[PATH_BYTES_MAX], paths[PATH_BYTES_MAX];
	bool is_known = false;
	int rc;

	container_image_name(args->project, c ? c->digest : NULL, name);
	rc = find_image(args, name, ret_size, declared, &is_known, e);
	if (rc == 0 && *ret_size == 0 && !args->dry_run)
		rc = upload(args, c, name, e) < 0 ? e->code : find_image(args, name, ret_size, declared, &is_known, e);
	if (rc == 0 && c && !is_known && !c->volume_size && container_declared(args, c, declared) &&
	    container_unmounted(c, text_plain(declared), paths, sizeof paths))
		print_warning("the image keeps data in %s, which has no disk of its own; mount one there", paths);
	return rc;
}
