/* SPDX-License-Identifier: Apache-2.0
 * Pulls a container image by the OCI distribution protocol, and builds the parts of its VM. */
#include "features/builds/worker/build.h"

#include "base/codec.h"
#include "proto/resource/resource.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#define HELPER         "kedge-container"
#define MANIFEST       "image/manifest.json"
#define SPOOL          "layers.spool" /* if it exists, the helper deletes neither it nor the layers */
#define JSON_BYTES_MAX (4u << 20)
#define INDEXES_MAX    4 /* inside each other */
#define LAYERS_MAX     256

struct pull {
	struct fetch fetch;
	struct image_reference image;
	struct buf authorization;          /* terminated, or empty */
	char digest[DIGEST_BYTES_MAX + 8]; /* of the last download */
	bool is_encrypted_node;
};

static const char *text_at(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* @digest may also be a tag, or "". */
static int download(struct pull *p, const char *url, const char *digest, uint64_t bytes_max, const char *path,
		    struct err *e)
{
	struct output file;
	int rc = output_open(path, CRYPTO_SHA256, bytes_max, &file, e);

	if (rc == 0)
		rc = fetch_get(&p->fetch, url, (const char *)p->authorization.data, &file, e);
	rc = output_close(&file, rc, strchr(digest, ':') ? strchr(digest, ':') + 1 : NULL, e);
	(void)snprintf(p->digest, sizeof p->digest, CONTAINER_DIGEST_PREFIX "%.64s", file.digest);
	return rc;
}

/* A host that the registry redirects to gets no password, and neither does its login service. */
static void use_password(struct pull *p)
{
	struct buf login = {0};

	buf_free(&p->authorization);
	if (!p->fetch.spec->user[0] || p->fetch.challenger[0])
		return;
	buf_printf(&login, "%s:%s", p->fetch.spec->user, p->fetch.spec->password);
	buf_printf(&p->authorization, "Basic ");
	base64_append(login.data, login.len, &p->authorization);
	buf_append(&p->authorization, "", 1);
	buf_free(&login);
}

static int use_token(struct pull *p, struct err *e)
{
	char realm[1024], service[256], scope[512];
	json_auto_t *response = NULL;
	struct buf url = {0};
	const char *token;
	int rc;

	challenge_parameter(p->fetch.challenge, "realm", realm, sizeof realm);
	challenge_parameter(p->fetch.challenge, "service", service, sizeof service);
	challenge_parameter(p->fetch.challenge, "scope", scope, sizeof scope);
	if (!p->fetch.challenger[0] || !scope[0])
		(void)snprintf(scope, sizeof scope, "repository:%s:pull", p->image.repository);
	buf_printf(&url, "%s%cscope=%s", realm, strchr(realm, '?') ? '&' : '?', scope);
	form_add(&url, "service", service);
	rc = download(p, (const char *)url.data, "", JSON_BYTES_MAX, "token", e);
	response = json_load_file("token", 0, NULL);
	(void)unlink("token");
	buf_free(&url);
	token = text_at(response, json_object_get(response, "token") ? "token" : "access_token");
	if (rc == 0 && !oauth2_is_token(token))
		return err_set(e, -EINVAL, "the registry's login service returned no token");
	buf_free(&p->authorization);
	buf_printf(&p->authorization, "Bearer %s%c", token, '\0');
	return rc;
}

/* A token can expire between two layers. */
static int get(struct pull *p, const char *type, const char *version, uint64_t bytes_max, const char *path,
	       struct err *e)
{
	char url[BUILD_URL_BYTES_MAX];
	int rc;

	(void)snprintf(url, sizeof url, "%s/v2/%s/%s/%s", p->fetch.origin, p->image.repository, type, version);
	rc = download(p, url, version, bytes_max, path, e);
	if (rc != -EACCES)
		return rc;
	use_password(p);
	if (p->fetch.challenger[0])
		memcpy(url, p->fetch.challenger, sizeof url);
	rc = strncasecmp(p->fetch.challenge, "Bearer ", strlen("Bearer ")) == 0 ? use_token(p, e) : 0;
	if (rc == 0)
		rc = download(p, url, version, bytes_max, path, e);
	return rc == -EACCES ? -EINVAL : rc;
}

static int get_part(struct pull *p, const json_t *descriptor, bool is_manifest, struct err *e)
{
	const char *digest = text_at(descriptor, "digest");
	json_int_t size = json_integer_value(json_object_get(descriptor, "size"));
	char path[DIGEST_BYTES_MAX + 8];
	int rc;

	if (!container_digest_is_valid(digest) || size <= 0)
		return err_set(e, -EINVAL, "the manifest is neither an OCI nor a Docker 2 image with SHA-256 digests");
	(void)snprintf(path, sizeof path, "image/%s", digest + strlen(CONTAINER_DIGEST_PREFIX));
	if (is_manifest)
		return get(p, "manifests", digest, JSON_BYTES_MAX, MANIFEST, e);
	if (access(path, F_OK) == 0 /* the manifest lists it twice */ ||
	    layers_take(&p->fetch, digest + strlen(CONTAINER_DIGEST_PREFIX), path))
		return 0;
	pace_await_window(&p->fetch.spec->pace, 0);
	rc = get(p, "blobs", digest, (uint64_t)size, path, e);
	if (rc == 0 && !(p->is_encrypted_node && p->fetch.spec->user[0]))
		layers_keep(&p->fetch, digest + strlen(CONTAINER_DIGEST_PREFIX), path);
	return rc;
}

/* Higher is better, and 0 does not fit. The plain variant runs on every node's CPU. A nested index needs no platform.
 */
static int rank_of(const json_t *descriptor)
{
	const json_t *platform = json_object_get(descriptor, "platform");
	const char *variant = text_at(platform, "variant");

	if (!platform)
		return 1;
	if (strcmp(text_at(platform, "os"), "linux") != 0 || strcmp(text_at(platform, "architecture"), "amd64") != 0)
		return 0;
	return !variant[0] || strcmp(variant, "v1") == 0 ? 4 : strcmp(variant, "v2") == 0 ? 3 : 2;
}

/* Replaces an index by its manifest for this platform. */
static int choose_platform(struct pull *p, unsigned depth, struct err *e)
{
	json_auto_t *index = json_load_file(MANIFEST, 0, NULL);
	const json_t *all = json_object_get(index, "manifests"), *best = json_array_get(all, 0);
	int rc;

	if (!all)
		return 0;
	for (size_t i = 1; i < json_array_size(all); i++)
		if (rank_of(json_array_get(all, i)) > rank_of(best))
			best = json_array_get(all, i);
	if (!best || rank_of(best) == 0 || depth == INDEXES_MAX)
		return err_set(e, -EINVAL, "the image is not for linux/amd64");
	rc = get_part(p, best, true, e);
	return rc < 0 ? rc : choose_platform(p, depth + 1, e);
}

static int get_blobs(struct pull *p, struct err *e)
{
	json_auto_t *manifest = json_load_file(MANIFEST, JSON_REJECT_DUPLICATES, NULL);
	const json_t *layers = json_object_get(manifest, "layers");
	int rc = get_part(p, json_object_get(manifest, "config"), false, e);

	if (json_array_size(layers) > LAYERS_MAX)
		return err_set(e, -EINVAL, "the image has more than %d layers", LAYERS_MAX);
	for (size_t i = 0; rc == 0 && i < json_array_size(layers); i++)
		rc = get_part(p, json_array_get(layers, i), false, e);
	layers_trim(p->is_encrypted_node);
	return rc;
}

static int copy_file(const char *directory, const char *name, const char *to, struct err *e)
{
	char path[PATH_BYTES_MAX + 16];
	struct buf content = {0};
	int rc;

	(void)snprintf(path, sizeof path, "%s/%s", directory, name);
	rc = file_read(path, 64u << 20, &content, e) < 0 || file_replace(to, content.data, content.len, 0600, e) < 0
		     ? -EIO
		     : 0;
	buf_free(&content);
	return rc;
}

/* Before the layers are downloaded, because it needs packages that a node may lack. */
static int build_common_parts(struct err *e)
{
	char line[PATH_BYTES_MAX];
	int rc = tool_start((const char *[]){HELPER, "volume", BUILD_OUTPUTS "/volume", NULL}, false, line, e);

	if (rc == 0)
		rc = tool_start((const char *[]){HELPER, "boot", NULL}, false, line, e);
	if (rc == 0)
		rc = copy_file(line, "vmlinuz", BUILD_OUTPUTS "/kernel", e);
	return rc < 0 ? rc : copy_file(line, "initrd.img", BUILD_OUTPUTS "/initrd", e);
}

static int build_root(struct err *e)
{
	char line[PATH_BYTES_MAX];
	int rc = tool_start((const char *[]){HELPER, "unpack", NULL}, true, line, e);

	if (rc == 0 && rename("root.img", BUILD_OUTPUTS "/root") < 0)
		rc = err_set(e, -EINVAL, "%s", strerror(errno));
	return rc < 0 ? err_wrap(e, rc, "cannot unpack the image") : 0;
}

int pull_run(const struct worker *w, const struct build_spec *spec, bool is_encrypted_node, struct err *e)
{
	struct pull p = {.fetch = {.worker = w, .spec = spec}, .is_encrypted_node = is_encrypted_node};
	int rc;

	if (!image_reference_parse(spec->url, &p.image))
		return err_set(e, -EINVAL, "invalid image name");
	(void)snprintf(p.fetch.origin, sizeof p.fetch.origin, "%s://%s%s", spec->is_insecure ? "http" : "https",
		       strcmp(p.image.host, "docker.io") == 0 ? "registry-1." : "", p.image.host);
	(void)mkdir("image", 0700);
	rc = get(&p, "manifests", spec->digest[0] ? spec->digest : p.image.version, JSON_BYTES_MAX, MANIFEST, e);
	if (rc == 0)
		rc = file_replace(BUILD_RESULT, p.digest, strlen(p.digest), 0600, e);
	if (rc == 0)
		rc = choose_platform(&p, 0, e);
	if (rc == 0)
		rc = build_common_parts(e);
	if (rc == 0)
		rc = get_blobs(&p, e);
	if (rc == 0 && is_encrypted_node)
		rc = file_replace(SPOOL, "", 0, 0600, e);
	buf_free(&p.authorization);
	return rc < 0 ? rc : build_root(e);
}
