/* SPDX-License-Identifier: Apache-2.0
 * The files of a source and its signers: no path leaves the tree, and a bundle is one msgpack array. */
#include "features/gitops/gitops.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {
		("\xef\xbb\xbfkind: vm\r\nname: a\r\nmemory: 64MiB\r\nrun: false\r\ncloud-init: {user-data: "
		 "../b/.//c/../d}\r\n"),
		"# otto\nssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f\n",
		"a/../b/../../c",
		"git@host:a/b.git",
		"https://host/a.git/info/refs?service",
		"\xff\xfexy"};

	if (i < ARRAY_LEN(seeds))
		buf_printf(ret, "%s", seeds[i]);
	return i < ARRAY_LEN(seeds);
}

void fuzz_begin(void)
{
}

static void check_inside(const char *path)
{
	struct buf framed = {0};

	buf_printf(&framed, "/%s/", path);
	CHECK(!memmem(framed.data, framed.len, "/../", 4) && !memmem(framed.data, framed.len, "//", 2));
	buf_free(&framed);
}

static int list_files(const void *, const char *directory, struct buf *ret, struct err *)
{
	check_inside(directory);
	buf_printf(ret, "%s/a.yaml", directory);
	return 0;
}

static int read_file(const void *ctx, const char *path, struct buf *ret, struct err *)
{
	const struct buf *input = ctx;

	check_inside(path);
	buf_append(ret, input->data, input->len - 1);
	return 0;
}

static int walk_files(const void *ctx, const char *path, gitops_visit visit, void *arg, struct err *e)
{
	check_inside(path);
	return visit(arg, path, 0100644, ctx, e);
}

static void bundle(const struct buf *input, const char *directory)
{
	struct buf packed = {0};
	struct unpack u = {0};
	int n = gitops_bundle(&(struct gitops_tree){input, list_files, read_file, walk_files}, directory, &packed,
			      &(struct err){0});

	CHECK(n < 0 || (unpack_open(&u, packed.data, packed.len) == 0 && unpack_count(u.root) == (size_t)n));
	unpack_free(&u);
	buf_free(&packed);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct buf input = {0}, signers = {0};
	struct source_url url;

	buf_append(&input, p, n);
	buf_append(&input, "", 1);
	bundle(&input, "site");
	bundle(&input, (char *)input.data);
	CHECK(!source_allowed_signers((char *)input.data, &signers) || signers.len > 0);
	(void)source_known_hosts((char *)input.data, &signers);
	CHECK(!source_url_parse((char *)input.data, &url) || (!strchr(url.user, ':') && !strchr(url.plain, ' ')));
	CHECK(source_url_parse("https://host/a", &url));
	(void)source_url_redirect(&url, (char *)input.data);
	CHECK(strncmp(url.plain, "https://host/", strlen("https://host/")) == 0);
	buf_free(&signers);
	buf_free(&input);
	return 0;
}
