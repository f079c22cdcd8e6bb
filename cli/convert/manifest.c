/* SPDX-License-Identifier: Apache-2.0
 * The manifest of an OVF package: one line "SHA256(FILE)= DIGEST" per file. */
#include "cli/convert/package.h"

#include "base/codec.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define HEX_BYTES (2 * EVP_MAX_MD_SIZE + 1)

static int digest_sink(void *ctx, const uint8_t *data, size_t n, struct err *)
{
	CHECK(EVP_DigestUpdate(ctx, data, n) == 1);
	return 0;
}

static int digest(const EVP_MD *type, const struct part *file, watch_fn watch, char ret[HEX_BYTES], struct err *e)
{
	EVP_MD_CTX *ctx = EVP_MD_CTX_new();
	uint8_t sum[EVP_MAX_MD_SIZE];
	unsigned n = 0;
	int rc;

	CHECK(ctx && EVP_DigestInit(ctx, type) == 1);
	rc = part_stream(file, digest_sink, ctx, watch, e);
	CHECK(EVP_DigestFinal(ctx, sum, &n) == 1);
	EVP_MD_CTX_free(ctx);
	hex_encode(sum, n, ret);
	return rc;
}

static const EVP_MD *algorithm(const char *name)
{
	if (strcasecmp(name, "SHA1") == 0)
		return EVP_sha1();
	if (strcasecmp(name, "SHA256") == 0 || strcasecmp(name, "SHA2-256") == 0) /* as OpenSSL 3 prints it */
		return EVP_sha256();
	return strcasecmp(name, "SHA512") == 0 || strcasecmp(name, "SHA2-512") == 0 ? EVP_sha512() : NULL;
}

/* 1: the file is verified. */
static int verify_line(struct package *p, char *line, package_skip_fn skips, const void *ctx, struct err *e)
{
	char *name = strchr(line, '('), *end = strrchr(line, ')'), *expected = end ? strchr(end, '=') : NULL;
	struct part file = {.fd = -1};
	char found[HEX_BYTES] = "";
	const EVP_MD *type;
	int rc;

	if (!name || !expected || end < name)
		return err_set(e, PROTO_E_INVALID, "invalid line '%.60s'", line);
	*name++ = *end = '\0';
	type = algorithm(text_line(line));
	if (!type)
		return err_set(e, PROTO_E_INVALID, "unsupported algorithm '%.20s'", line);
	if (skips(ctx, name))
		return 0;
	rc = package_open(p, name, &file, e);
	if (rc == 0)
		rc = digest(type, &file, p->watch, found, e);
	part_close(&file);
	if (rc == 0 && strcasecmp(found, text_line(expected + 1)) != 0)
		rc = err_set(e, PROTO_E_INVALID,
			     "checksum mismatch: the file is damaged or was edited; obtain it again");
	return rc < 0 ? err_wrap(e, rc, "%.100s", name) : 1;
}

int package_verify(struct package *p, package_skip_fn skips, const void *ctx, struct err *e)
{
	char name[PACKAGE_NAME_BYTES];
	struct buf text = {0};
	int rc, lines = 0, n = 0;

	package_sibling(p, ".mf", name);
	if (!package_has(p, name))
		return 0;
	rc = package_text(p, name, &text, e);
	for (char *rest = (char *)text.data; rc >= 0 && rest;) {
		char *line = text_line(strsep(&rest, "\r\n"));

		if (line[0] == '\0')
			continue;
		rc = ++lines > PACKAGE_FILES_MAX ? err_set(e, PROTO_E_INVALID, "more than %d files", PACKAGE_FILES_MAX)
						 : verify_line(p, line, skips, ctx, e);
		n += rc > 0;
	}
	buf_free(&text);
	return rc < 0 ? err_wrap(e, rc, "manifest") : n;
}

int manifest_add(const char *name, const struct part *file, watch_fn watch, struct buf *ret, struct err *e)
{
	char sum[HEX_BYTES] = "";
	int rc = digest(EVP_sha256(), file, watch, sum, e);

	buf_printf(ret, "SHA256(%s)= %s\n", name, sum);
	return rc;
}

void manifest_add_text(const char *name, const struct buf *text, struct buf *ret)
{
	uint8_t sum[EVP_MAX_MD_SIZE];
	char hex[HEX_BYTES] = "";
	unsigned n = 0;

	CHECK(EVP_Digest(text->data, text->len, sum, &n, EVP_sha256(), NULL) == 1);
	hex_encode(sum, n, hex);
	buf_printf(ret, "SHA256(%s)= %s\n", name, hex);
}
