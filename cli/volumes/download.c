/* SPDX-License-Identifier: Apache-2.0
 * `image add URL --sha256`: decides who downloads, and follows the cluster's job. */
#include "cli/objects/job.h"

#include "cli/volumes/source.h"

#include <ctype.h>
#include <string.h>
#include <unistd.h>

static bool is_mode(const struct args *args, const char *mode)
{
	return args->download && strcmp(args->download, mode) == 0;
}

static bool requires_cluster(const struct args *args)
{
	return args->n_words == 1 || args->detach || is_mode(args, "cluster");
}

static bool prefers_cluster(const struct args *args)
{
	return args->n_words == 1 || (args->sha256 && source_is_url(args->words[1]) && !is_mode(args, "client"));
}

static int check_options(const struct args *args, struct err *e)
{
	const char *sum = args->sha256;

	if (args->n_words == 1 ? sum || args->download : option_value(args, "--mirror") != NULL)
		return err_set(e, PROTO_E_INVALID,
			       "--sha256 and --download require a source, and --mirror excludes one");
	if (sum && (strlen(sum) != DIGEST_BYTES_MAX - 1 || sum[strspn(sum, "0123456789abcdefABCDEF")]))
		return err_set(e, PROTO_E_INVALID, "--sha256: expected 64 hexadecimal digits");
	if (args->download && !is_mode(args, "cluster") && !is_mode(args, "client"))
		return err_set(e, PROTO_E_INVALID, "--download: expected cluster or client");
	if (requires_cluster(args) && !prefers_cluster(args))
		return err_set(e, PROTO_E_INVALID,
			       "--no-wait, --detach and --download cluster require a URL and --sha256, and exclude "
			       "--download client");
	return 0;
}

static int start(const struct args *args, uint64_t copies, char ret_id[NAME_BYTES_MAX], struct err *e)
{
	char sha256[DIGEST_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc;

	for (size_t i = 0; args->sha256 && i < sizeof sha256; i++)
		sha256[i] = (char)tolower((unsigned char)args->sha256[i]);
	rc = ask_call(args, ASK_CHANGE, args->sha256 ? "image.download" : "image.install",
		      ARGS(ARG_STR("name", args->words[0]), ARG_IF(args->sha256, ARG_STR("url", args->words[1])),
			   ARG_IF(args->sha256, ARG_STR("sha256", sha256)),
			   ARG_STR("mirror", option_value(args, "--mirror")), ARG_U64("copies", copies)),
		      &answer, e);
	(void)text_of(answer.result, "id", ret_id, NAME_BYTES_MAX);
	if (rc == 0 && args->json && args->detach)
		print_json(answer.result, 0);
	else if (rc == 0 && !args->json)
		(void)printf("image %s: the cluster is downloading it (kedge job show %s)\n", args->words[0], ret_id);
	(void)fflush(stdout);
	rpc_free(&answer);
	return rc;
}

static void describe(const struct msgpack_object *image, const char *node, struct rpc_answer *ret)
{
	struct pack p = {.out = &ret->bytes};
	char text[DIGEST_BYTES_MAX];

	pack_map(&p);
	pack_kv_str(&p, "digest", text_of(image, "digest", text, sizeof text));
	pack_kv_u64(&p, "bytes", number_of(image, "bytes"));
	pack_kv_str(&p, "name", text_of(image, "name", text, sizeof text));
	pack_kv_u64(&p, "size", number_of(image, "size"));
	pack_kv_str(&p, "format", text_of(image, "format", text, sizeof text));
	pack_kv_u64(&p, "copies", number_of(image, "copies_wanted"));
	pack_kv_str(&p, "node", node);
	pack_end(&p);
	CHECK(unpack_open(&ret->unpacked, ret->bytes.data, ret->bytes.len) == 0);
	ret->result = ret->unpacked.root;
}

static int read_result(const struct args *args, const char *node, struct rpc_answer *ret, struct err *e)
{
	const struct msgpack_object *images;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_READ, "image.list", NULL, &answer, e);

	images = unpack_key(answer.result, "images");
	for (size_t i = 0; i < unpack_count(images) && !ret->result; i++)
		if (strcmp(text_of(unpack_at(images, i), "name", name, sizeof name), args->words[0]) == 0)
			describe(unpack_at(images, i), node, ret);
	rpc_free(&answer);
	if (rc == 0 && !ret->result)
		rc = err_set(e, PROTO_E_NOT_FOUND, "image '%s' was removed after its download", args->words[0]);
	return rc < 0 ? rc : DOWNLOAD_DONE;
}

int download_in_cluster(const struct args *args, uint64_t copies, struct rpc_answer *ret, struct err *e)
{
	char id[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	int rc = check_options(args, e);

	if (rc < 0 || !prefers_cluster(args))
		return rc < 0 ? rc : DOWNLOAD_BY_CLIENT;
	rc = start(args, copies, id, e);
	if (!requires_cluster(args) && rc == PROTO_E_DENIED) {
		print_warning("downloading on this machine: a download by the cluster requires the admin role");
		return DOWNLOAD_BY_CLIENT;
	}
	if (rc == 0 && args->detach)
		return DOWNLOAD_DETACHED;
	if (rc == 0)
		rc = job_wait(args, id, node, e);
	return rc < 0 ? rc : read_result(args, node, ret, e);
}
