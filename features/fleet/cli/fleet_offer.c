/* SPDX-License-Identifier: Apache-2.0
 * kedge fleet offer and kedge fleet offered: an update of the host image, as images of the hub. Nothing here verifies
 * the signature, because each node does. */
#include "features/fleet/cli/fleet.h"

#include "base/codec.h"
#include "cli/client/upload.h"
#include "features/fleet/protocol.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define LIST_IMAGE  FLEET_IMAGE_PREFIX "list" /* a packed {version, files: {NAME: base64}} */
#define SUMS        "SHA256SUMS"
#define LINE_FORMAT "%64[0-9a-f]%*[ *]%127[0-9A-Za-z._~-]"

enum part { VERITY, ROOT, KERNEL, PACKAGES, PARTS };

struct offer {
	const struct args *args;
	char version[NAME_BYTES_MAX];
	struct listed {
		char digest[DIGEST_BYTES_MAX], name[128], image[NAME_BYTES_MAX];
	} files[PARTS];
	uint64_t hosts;
	struct buf list;
	struct rpc_answer images; /* that the hub had before */
};

static const char *path_of(const struct offer *o, const char *name, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%s/%s", o->args->words[0], name);
	return ret;
}

/* Names are kedge_VERSION.SUFFIX or kedge_VERSION_UUID.SUFFIX. PARTS: this is no such name. */
static enum part parse_name(const char *name, char ret_version[NAME_BYTES_MAX])
{
	static const char *const suffixes[] = {".verity", ".root", ".efi", ".packages"};
	const char *suffix = strrchr(name, '.'), *version, *end;
	enum part part = VERITY;

	if (!suffix || strncmp(name, "kedge_", strlen("kedge_")) != 0)
		return PARTS;
	version = name + strlen("kedge_");
	end = strchr(version, '_');
	(void)snprintf(ret_version, NAME_BYTES_MAX, "%.*s", (int)((end ? end : suffix) - version), version);
	while (part < PARTS && strcmp(suffix, suffixes[part]) != 0)
		part++;
	return part;
}

/* A build appends its files, so the last version is the newest. */
static int find_files(struct offer *o, struct err *e)
{
	char path[PATH_BYTES_MAX], line[PATH_BYTES_MAX], version[NAME_BYTES_MAX];
	FILE *sums;
	int rc = upload_open(path_of(o, SUMS, path), &sums, e);

	if (rc < 0)
		return rc;
	while (fgets(line, sizeof line, sums)) {
		struct listed file = {0};
		enum part part =
			sscanf(line, LINE_FORMAT, file.digest, file.name) == 2 ? parse_name(file.name, version) : PARTS;

		if (part == PARTS || (o->args->n_words > 1 && strcmp(version, o->args->words[1]) != 0))
			continue;
		if (strcmp(version, o->version) != 0)
			memset(o->files, 0, sizeof o->files);
		memcpy(o->version, version, sizeof o->version);
		(void)snprintf(file.image, sizeof file.image, FLEET_IMAGE_PREFIX "%.16s", file.digest);
		o->files[part] = file;
	}
	(void)fclose(sums);
	if (!o->files[VERITY].name[0] || !o->files[ROOT].name[0] || !o->files[KERNEL].name[0])
		return err_set(e, PROTO_E_NOT_FOUND, "%s lists no such host image: specify one of its versions", path);
	return 0;
}

static int check_files(const struct offer *o, struct err *e)
{
	char path[PATH_BYTES_MAX], digest[DIGEST_BYTES_MAX];
	int rc = 0;

	for (const struct listed *f = o->files; rc == 0 && f < o->files + PARTS && f->name[0]; f++) {
		rc = upload_digest(path_of(o, f->name, path), digest, e);
		if (rc == 0 && strcmp(digest, f->digest) != 0)
			rc = err_set(e, PROTO_E_INVALID, "%s has the wrong checksum: copy it again", path);
	}
	return rc;
}

static int pack_list(struct offer *o, struct err *e)
{
	const char *const names[] = {SUMS, SUMS ".gpg", o->files[PACKAGES].name};
	struct pack p = {.out = &o->list};
	char path[PATH_BYTES_MAX];
	int rc = 0;

	pack_map(&p);
	pack_kv_str(&p, "version", o->version);
	pack_key(&p, "files");
	pack_map(&p);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(names) && names[i][0]; i++) {
		struct buf file = {0}, text = {0};

		rc = file_read(path_of(o, names[i], path), FLEET_PIECE_BYTES_MAX, &file, e);
		base64_append(file.data, file.len, &text);
		buf_append(&text, "", 1);
		pack_kv_str(&p, names[i], (const char *)text.data);
		buf_free(&file);
		buf_free(&text);
	}
	pack_end(&p);
	pack_end(&p);
	if (rc == 0 && o->list.len > FLEET_PIECE_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, SUMS " is too long: publish fewer versions");
	return rc;
}

static int remove_image(const struct offer *o, const char *name, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(o->args, ASK_CHANGE, "image.rm", ARGS(ARG_STR("name", name)), &answer, e);

	rpc_free(&answer);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

/* Closes @file. Every host gets a copy, because the leader serves the sites. */
static int replace_image(const struct offer *o, const char *name, FILE *file, struct err *e)
{
	const struct upload u = {.label = name, .file = file, .image = name, .copies = o->hosts};
	struct rpc_answer answer = {0};
	char digest[DIGEST_BYTES_MAX];
	int rc = remove_image(o, name, e);

	if (rc == 0)
		rc = upload_send(o->args, &u, &answer, e);
	if (rc == 0)
		(void)upload_wait(o->args, (const char *[]){text_of(answer.result, "digest", digest, sizeof digest)}, 1,
				  o->hosts);
	(void)fclose(file);
	rpc_free(&answer);
	return rc;
}

static bool is_stored(const struct offer *o, const struct listed *f)
{
	const struct msgpack_object *image;
	char text[DIGEST_BYTES_MAX];

	for (size_t i = 0; (image = unpack_at(unpack_key(o->images.result, "images"), i)); i++)
		if (strcmp(text_of(image, "name", text, sizeof text), f->image) == 0)
			return strcmp(text_of(image, "digest", text, sizeof text), f->digest) == 0 &&
			       unpack_count(unpack_key(image, "nodes")) >= o->hosts;
	return false;
}

/* The list goes last, so that it never names a missing file. */
static int upload_files(const struct offer *o, struct err *e)
{
	char path[PATH_BYTES_MAX];
	FILE *file;
	int rc = 0;

	for (const struct listed *f = o->files; rc == 0 && f < o->files + PACKAGES; f++)
		if (!is_stored(o, f) && (rc = upload_open(path_of(o, f->name, path), &file, e)) == 0)
			rc = replace_image(o, f->image, file, e);
	if (rc < 0)
		return rc;
	file = tmpfile();
	if (file && fwrite(o->list.data, o->list.len, 1, file) == 1 && fseek(file, 0, SEEK_SET) == 0)
		return replace_image(o, LIST_IMAGE, file, e);
	rc = err_set(e, -EIO, "cannot write a temporary file: %s", strerror(errno));
	if (file)
		(void)fclose(file);
	return rc;
}

static int remove_earlier(const struct offer *o, struct err *e)
{
	const struct msgpack_object *image;
	char name[NAME_BYTES_MAX];
	int rc = 0;

	for (size_t i = 0; rc == 0 && (image = unpack_at(unpack_key(o->images.result, "images"), i)); i++) {
		bool stays = strcmp(text_of(image, "name", name, sizeof name), LIST_IMAGE) == 0;

		for (size_t k = 0; k < PACKAGES; k++)
			stays |= strcmp(name, o->files[k].image) == 0;
		if (!stays && strncmp(name, FLEET_IMAGE_PREFIX, strlen(FLEET_IMAGE_PREFIX)) == 0)
			rc = remove_image(o, name, e);
	}
	return rc;
}

static int show(const struct args *args, const uint8_t *list, size_t n, struct err *e)
{
	char version[NAME_BYTES_MAX];
	struct unpack u = {0};
	int rc = 0;

	if (n == 0 || unpack_open(&u, list, n) < 0 || !unpack_is_text(u.root) ||
	    !name_is_valid(text_of(u.root, "version", version, sizeof version)))
		rc = err_set(e, PROTO_E_CONFLICT, "the hub's offer is invalid: run kedge fleet offer there again");
	else if (args->json)
		print_json(u.root, 0);
	else
		(void)printf("the hub offers version %s to its sites\n", version);
	unpack_free(&u);
	return rc;
}

int command_fleet_offer(const struct args *args, struct err *e)
{
	struct offer o = {.args = args};
	int rc = find_files(&o, e);

	if (rc == 0)
		rc = check_files(&o, e);
	if (rc == 0)
		rc = pack_list(&o, e);
	if (rc == 0)
		rc = upload_copies(args, (const char *[]){o.files[ROOT].digest}, 1, &(uint64_t){0}, &o.hosts, e);
	if (rc == 0)
		rc = ask_call(args, ASK_READ, "image.list", NULL, &o.images, e);
	if (rc == 0)
		rc = upload_files(&o, e);
	if (rc == 0)
		rc = remove_earlier(&o, e);
	if (rc == 0)
		rc = show(args, o.list.data, o.list.len, e);
	rpc_free(&o.images);
	buf_free(&o.list);
	return rc;
}

int command_fleet_offered(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	const uint8_t *list = NULL;
	size_t n = 0;
	int rc = ask_call(args, ASK_READ, "fleet-link.read", ARGS(ARG_STR("name", LIST_IMAGE)), &answer, e);

	if (rc == 0) {
		(void)unpack_bin(unpack_key(answer.result, "data"), &list, &n);
		rc = show(args, list, n, e);
	}
	rpc_free(&answer);
	return rc;
}
