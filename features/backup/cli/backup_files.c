/* SPDX-License-Identifier: Apache-2.0
 * The commands `kedge backup files` and `kedge backup fetch`, which list and copy a guest's files from a backup. */
#include "features/backup/cli/backup.h"

#include "cli/client/follow.h"
#include "cli/arguments/size.h"
#include "features/backup/browse/protocol.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define POLL_EVERY USEC_PER_SEC

/* Consumes one response, which is a page of directory entries or a chunk of a file. */
typedef int (*page_handler)(const struct msgpack_object *page, void *ctx, struct err *e);

struct pages {
	const char *method;
	page_handler handle;
	void *ctx;
	struct point point;
	uint64_t offset;
};

/* Requests the next page, and passes it to the handler. Returns PROTO_E_NOT_YET if more pages follow, or if the node is
 * still opening the restore point. */
static int read_page(struct follow *f, struct err *e)
{
	struct pages *pages = f->ctx;
	struct rpc_answer answer = {0};
	int rc = ask_call(f->args, ASK_SLOW, pages->method,
			  ARGS(POINT_ARGS(&pages->point),
			       ARG_STR("path", f->args->n_words > 1 ? f->args->words[1] : "/"),
			       ARG_U64("offset", pages->offset)),
			  &answer, e);

	f->every = flag_of(answer.result, "pending") ? POLL_EVERY : 0;
	if (f->every)
		rc = err_set(e, PROTO_E_NOT_YET, "opening %s@%s...", pages->point.vm, pages->point.time);
	if (rc == 0)
		rc = pages->handle(answer.result, pages->ctx, e);
	if (rc == 0 && unpack_u64(unpack_key(answer.result, "next"), &pages->offset))
		rc = PROTO_E_NOT_YET;
	rpc_free(&answer);
	return rc;
}

/* Calls @method for the command's restore point and path until the result is complete. Passes each page to @handle. */
static int read_pages(const struct args *args, const char *method, page_handler handle, void *ctx, struct err *e)
{
	struct pages pages = {method, handle, .ctx = ctx};
	struct follow f = FOLLOW(args, read_page, .ctx = &pages, .display = FOLLOW_LINES_ON_TERMINAL);
	int rc = backup_find_named_point(args, &pages.point, e);

	rpc_keep_connection(true);
	if (rc == 0 && (rc = cli_follow(&f, e)) == PROTO_E_NOT_YET)
		(void)err_set(e, rc, "timed out while reading the point; raise --timeout");
	rpc_keep_connection(false);
	return rc;
}

/* Copies the entries of one @page to the struct pack @ctx. */
static int gather_cb(const struct msgpack_object *page, void *ctx, struct err *)
{
	const struct msgpack_object *entries = unpack_key(page, "entries");

	for (size_t i = 0; i < unpack_count(entries); i++)
		pack_copy(ctx, unpack_at(entries, i));
	return 0;
}

/* Prints a directory listing. It does not use struct table, whose cells would truncate long names. */
static void print_entries(const struct msgpack_object *entries)
{
	(void)printf("%-11s  %-10s  %-24s  NAME\n", "TYPE", "SIZE", "MODIFIED");
	for (size_t i = 0; i < unpack_count(entries); i++) {
		const struct msgpack_object *entry = unpack_at(entries, i);
		char type[32], size[32] = "-", time[32], name[FILES_PATH_BYTES_MAX];

		(void)text_of(entry, unpack_key(entry, "filesystem") ? "filesystem" : "type", type, sizeof type);
		if (strcmp(type, "file") == 0)
			size_format(number_of(entry, "bytes"), size, sizeof size);
		(void)printf("%-11s  %-10s  %-24s  %s\n", type, size,
			     *text_of(entry, "modified", time, sizeof time) ? time : "-",
			     text_of(entry, "name", name, sizeof name));
	}
}

int command_backup_files(const struct args *args, struct err *e)
{
	struct buf all = {0};
	struct pack p = {.out = &all};
	struct unpack u;
	int rc;

	pack_map(&p);
	pack_key(&p, "entries");
	pack_array(&p);
	rc = read_pages(args, "backup.files", gather_cb, &p, e);
	pack_end(&p);
	pack_end(&p);
	CHECK(unpack_open(&u, all.data, all.len) == 0);
	if (rc == 0 && args->json)
		print_json(u.root, 0);
	else if (rc == 0)
		print_entries(unpack_key(u.root, "entries"));
	unpack_free(&u);
	buf_free(&all);
	return rc;
}

/* Writes the data of one @page to the FILE @ctx. */
static int write_cb(const struct msgpack_object *page, void *ctx, struct err *e)
{
	const uint8_t *data;
	size_t n;

	if (!unpack_bin(unpack_key(page, "data"), &data, &n))
		return err_set(e, PROTO_E_INTERNAL, "the response has no data");
	if ((n > 0 && fwrite(data, 1, n, ctx) != n) || fflush(ctx) != 0)
		return err_set(e, PROTO_E_INVALID, "cannot write the file: %s", strerror(errno));
	return 0;
}

/* Fetches the guest's file into the new local file @path. Never overwrites a file, and removes its own on failure. */
static int fetch_to(const struct args *args, const char *path, struct err *e)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), rc;
	FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
	long bytes;

	if (!file)
		return err_set(e, PROTO_E_INVALID, "cannot create '%s': %s; choose another file with --output", path,
			       strerror(errno));
	rc = read_pages(args, "backup.fetch", write_cb, file, e);
	bytes = ftell(file);
	if (fclose(file) != 0 && rc == 0)
		rc = err_set(e, PROTO_E_INVALID, "cannot write '%s': %s", path, strerror(errno));
	if (rc < 0)
		(void)unlink(path);
	else if (args->json)
		(void)printf("{\"bytes\": %ld}\n", bytes);
	else
		(void)printf("%s: %ld bytes\n", path, bytes);
	return rc;
}

int command_backup_fetch(const struct args *args, struct err *e)
{
	const char *slash = strrchr(args->words[1], '/');

	if (!args->output)
		return fetch_to(args, slash ? slash + 1 : args->words[1], e);
	if (strcmp(args->output, "-") != 0)
		return fetch_to(args, args->output, e);
	if (args->json)
		return err_set(e, PROTO_E_INVALID, "--json and --output - both use standard output; name a file");
	return read_pages(args, "backup.fetch", write_cb, stdout, e);
}
