/* SPDX-License-Identifier: Apache-2.0
 * The commands about images. */
#include "cli/client/upload.h"

#include "cli/convert.h"
#include "cli/objects/job.h"
#include "cli/arguments/size.h"
#include "cli/output/result_table.h"

#include <stdlib.h>
#include <string.h>

#define DIGEST_SHOWN 12

static int read_copies(const struct args *args, uint64_t *ret, struct err *e)
{
	char *end;

	*ret = 2;
	if (!args->copies)
		return 0;
	*ret = strtoull(args->copies, &end, 10);
	if (args->copies[0] < '0' || args->copies[0] > '9' || *end || *ret < 1 || *ret > NODES_MAX)
		return err_set(e, PROTO_E_INVALID, "--copies: invalid number '%.40s': expected 1 to %d", args->copies,
			       NODES_MAX);
	return 0;
}

/* Nothing large is sent for a name that cannot be had. */
static int check_name(const struct args *args, struct err *e)
{
	const char *name = args->words[0];
	struct rpc_answer answer = {0};
	const struct msgpack_object *images;
	int rc;

	if (!name_is_valid(name))
		return err_set(
			e, PROTO_E_INVALID,
			"invalid image name '%.80s': use at most %d letters, digits, '.', '_' and '-', starting with a "
			"letter or digit",
			name, NAME_BYTES_MAX - 1);
	rc = ask_call(args, ASK_READ, "image.list", NULL, &answer, e);
	images = rc < 0 ? NULL : unpack_key(answer.result, "images");
	for (size_t i = 0; i < unpack_count(images) && rc == 0; i++) {
		char taken[NAME_BYTES_MAX];

		if (strcmp(text_of(unpack_at(images, i), "name", taken, sizeof taken), name) == 0)
			rc = err_set(e, PROTO_E_EXISTS,
				     "image '%s' already exists: remove it first, or choose another name (kedge image "
				     "rm %s)",
				     name, name);
	}
	rpc_free(&answer);
	return rc;
}

static void print_added(const struct args *args, const struct msgpack_object *result, uint64_t copies)
{
	char size[32], format[16], digest[DIGEST_BYTES_MAX];
	const char *const digests[] = {text_of(result, "digest", digest, sizeof digest)};
	bool enough = upload_wait(args, digests, 1, copies);

	if (args->json) {
		print_json(result, 0);
		return;
	}
	size_format(number_of(result, "size"), size, sizeof size);
	(void)printf("image %s: added, virtual size %s (%s)%s, sha256 %s\n", args->words[0], size,
		     text_of(result, "format", format, sizeof format),
		     enough ? "" : ", not yet copied to other nodes (kedge image ls)", digest);
}

int command_image_add(const struct args *args, struct err *e)
{
	struct source source;
	struct upload u = {.image = args->words[0], .source = &source};
	struct rpc_answer answer = {0};
	int rc = read_copies(args, &u.copies, e);

	if (rc == 0)
		rc = check_name(args, e);
	if (rc == 0)
		rc = download_in_cluster(args, u.copies, &answer, e);
	if (rc == DOWNLOAD_DONE) {
		print_added(args, answer.result, u.copies);
		rpc_free(&answer);
	}
	if (rc != DOWNLOAD_BY_CLIENT)
		return rc < 0 ? rc : 0;
	rc = convert_source_open(args->words[1], args->sha256, &source, e);
	if (rc < 0)
		return rc;
	u.file = source.file;
	u.label = source.label;
	rc = upload_send(args, &u, &answer, e);
	if (rc < 0)
		(void)err_wrap(e, rc, "image %s", args->words[0]);
	else
		print_added(args, answer.result, u.copies);
	source_close(&source);
	rpc_free(&answer);
	return rc;
}

/* The cluster stores an ISO as a raw image. The web UI also goes by the name. */
static const char *format_of(const struct msgpack_object *image, char *text, size_t size)
{
	const char *suffix = strrchr(text_of(image, "name", text, size), '.');
	bool is_iso = suffix && strcasecmp(suffix, ".iso") == 0;

	return strcmp(text_of(image, "format", text, size), "raw") == 0 && is_iso ? "ISO" : text;
}

static void add_copies(struct table *t, const struct msgpack_object *image)
{
	const struct msgpack_object *nodes = unpack_key(image, "nodes");
	struct buf list = {0};

	for (size_t i = 0; i < unpack_count(nodes); i++) {
		char node[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_at(nodes, i), node, sizeof node);
		buf_printf(&list, "%s%s", i ? ", " : "", node);
	}
	if (unpack_count(nodes) < number_of(image, "copies_wanted"))
		buf_printf(&list, "%s(%zu of %llu)", unpack_count(nodes) ? " " : "", unpack_count(nodes),
			   (unsigned long long)number_of(image, "copies_wanted"));
	buf_append(&list, "", 1);
	table_cell(t, "%.190s", (char *)list.data);
	buf_free(&list);
}

static void add_cell(struct table *t, const char *key, const struct msgpack_object *image)
{
	char text[CELL_BYTES];

	if (strcmp(key, "format") == 0)
		table_cell(t, "%s", format_of(image, text, sizeof text));
	else if (strcmp(key, "digest") == 0)
		table_cell(t, "%.*s", DIGEST_SHOWN, text_of(image, key, text, sizeof text));
	else
		add_copies(t, image);
}

int command_image_ls(const struct args *args, struct err *e)
{
	return ask_and_list(args, "image.list", nullptr,
			    &(struct result_view){"images", "Image", "no images yet: kedge image add --help", add_cell,
						  .has_projects = true},
			    e);
}

int command_image_show(const struct args *args, struct err *e)
{
	return show_listed(args, "image", e);
}

int command_image_rm(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "image.rm", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf(
			"image %s: removed (its files are deleted later; volumes created from it are unaffected)\n",
			args->words[0]);
	rpc_free(&answer);
	return rc;
}
