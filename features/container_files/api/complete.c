/* SPDX-License-Identifier: Apache-2.0
 * Replaces the sources in a container's document by the disk that carries them, and its key.
 *
 * The result is the document that the command line sends after its upload: the disks that receive files are large
 * enough and encrypted, and unchanged files keep their disk. */
#include "features/container_files/api/container_files.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_spec.h"
#include "agent/api/requests/scope.h"
#include "base/codec.h"
#include "base/container_names.h"
#include "base/derive.h"
#include "features/containers/disks.h"
#include "store/volumes/declaration.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MIB            (1ULL << 20)
#define SPARE_BYTES    (48 * MIB)   /* the journal and the inode tables */
#define WRITABLE_BYTES (1ULL << 30) /* into which a file without a disk of its own can grow */

struct completion {
	struct api *api;
	const struct msgpack_object *doc, *disks;
	char name[NAME_BYTES_MAX], disk[NAME_BYTES_MAX], image[NAME_BYTES_MAX];
	char user_data[sizeof CONTAINER_FILES_SEED + 2 * BUNDLE_KEY_BYTES + DIGEST_BYTES_MAX]; /* "": it stays */
	struct vm_spec spec;
	struct container_files_bundle bundle;
};

/* What the files need of a disk. */
struct need {
	uint64_t size; /* 0: it gets none */
	bool has_content;
};

static bool find_volume(const struct completion *x, const char *disk, struct store_volume *ret)
{
	char name[NAME_BYTES_MAX];

	return name_of_disk(x->name, disk, name) && store_volume(x->api->store, name, ret);
}

static void disk_of(const struct vm_container *c, const char *path, char ret[NAME_BYTES_MAX])
{
	for (size_t i = 0; i < c->n_mounts; i++)
		if (strcmp(container_mount_of(&c->mounts[i], ret), path) == 0)
			return;
	text_fit(ret, NAME_BYTES_MAX, CONTAINER_DATA_DISK);
}

/* A file is replaced by a complete copy, which needs its space a second time. */
static struct need need_of(const struct completion *x, const char *disk)
{
	const struct vm_container *c = &x->spec.container;
	struct need need = {0};
	uint64_t growth = 0;

	for (size_t i = 0; i < c->n_files; i++) {
		char name[NAME_BYTES_MAX];

		disk_of(c, c->files[i].path, name);
		if (strcmp(name, disk) != 0)
			continue;
		need.size += 2 * x->bundle.sources[i].space;
		need.has_content |= x->bundle.sources[i].has_content;
		if (strcmp(disk, CONTAINER_DATA_DISK) == 0 && strcmp(c->files[i].mode, "read-only") != 0)
			growth = c->volume_size && c->volume_size < WRITABLE_BYTES ? c->volume_size : WRITABLE_BYTES;
	}
	if (need.size)
		need.size = (need.size + growth + SPARE_BYTES + MIB - 1) / MIB * MIB;
	return need;
}

/* @keys has spaces around each key. */
static void copy_keys(const struct msgpack_object *map, const char *keys, bool only_those, struct pack *p)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		char text[NAME_BYTES_MAX] = "", word[NAME_BYTES_MAX + 2];

		(void)unpack_str(key, text, sizeof text);
		(void)snprintf(word, sizeof word, " %s ", text);
		if ((strstr(keys, word) != NULL) == only_those) {
			pack_copy(p, key);
			pack_copy(p, value);
		}
	}
}

static uint64_t larger(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* Where secrets are encrypted, files must not reach a plain disk unnoticed. @given is NULL for an added disk. */
static int pack_disk(const struct completion *x, const char *name, const struct msgpack_object *given, struct need need,
		     struct pack *p, struct err *e)
{
	bool encrypts = store_encryption_is_active(x->api->store) && !unpack_key(given, "encrypted");
	struct store_volume v = {0};
	bool exists = find_volume(x, name, &v);
	uint64_t size = 0;

	(void)unpack_u64(unpack_key(given, "size"), &size);
	pack_map(p);
	pack_kv_str(p, "name", name);
	pack_kv_u64(p, "size", larger(larger(size, need.size), larger(v.size, v.grow_to)));
	if (given)
		copy_keys(given, " name size ", false, p);
	else
		copy_keys(unpack_at(x->disks, 0), container_disk_inherits(exists || strcmp(name, x->disk) != 0), true,
			  p);
	if (strcmp(name, x->disk) == 0 && x->image[0])
		pack_kv_str(p, "image", x->image);
	else if (encrypts && !exists && strcmp(name, x->disk) != 0)
		pack_kv_bool(p, "encrypted", true);
	pack_end(p);
	if (encrypts && exists && !v.encrypted && need.has_content && x->user_data[0])
		return err_set(e, PROTO_E_CONFLICT,
			       "disk '%s' would store the files in plaintext; encrypt the VM, or accept that with "
			       "`encrypted: false`",
			       name);
	return 0;
}

static int pack_disks(const struct completion *x, struct pack *p, struct err *e)
{
	struct need shared = need_of(x, CONTAINER_DATA_DISK);
	const struct msgpack_object *given;
	int rc = 0;

	pack_key(p, "disks");
	pack_array(p);
	for (size_t i = 0; rc == 0 && (given = unpack_at(x->disks, i)); i++) {
		char name[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(given, "name"), name, sizeof name);
		if (strcmp(name, CONTAINER_DATA_DISK) == 0)
			shared.size = 0;
		if (need_of(x, name).size > 0)
			rc = pack_disk(x, name, given, need_of(x, name), p, e);
		else if (!container_is_files(name, CONTAINER_FILES_DISK))
			pack_copy(p, given);
	}
	if (rc == 0 && shared.size > 0)
		rc = pack_disk(x, CONTAINER_DATA_DISK, NULL, shared, p, e);
	shared = (struct need){(container_files_sealed_bytes(&x->bundle.text) + MIB - 1) / MIB * MIB, false};
	if (rc == 0)
		rc = pack_disk(x, x->disk, NULL, shared, p, e);
	pack_end(p);
	return rc;
}

/* The mode overwrite applies only to these files. */
static int pack_document(const struct completion *x, struct pack *p, struct err *e)
{
	const struct vm_container *c = &x->spec.container;
	int rc;

	pack_map(p);
	copy_keys(x->doc, " container disks sources user_data ", false, p);
	pack_key(p, "user_data");
	if (x->user_data[0])
		pack_bin(p, x->user_data, strlen(x->user_data));
	else
		pack_bool(p, true);
	pack_key(p, "container");
	pack_map(p);
	copy_keys(unpack_key(x->doc, "container"), " files ", false, p);
	pack_key(p, "files");
	pack_array(p);
	for (size_t i = 0; i < c->n_files; i++) {
		pack_map(p);
		copy_keys(unpack_at(unpack_key(unpack_key(x->doc, "container"), "files"), i),
			  strcmp(c->files[i].mode, "overwrite") == 0 ? " source mode " : " source ", false, p);
		pack_end(p);
	}
	pack_end(p);
	pack_end(p);
	rc = pack_disks(x, p, e);
	pack_end(p);
	return rc;
}

static bool is_current(struct completion *x)
{
	const size_t n = DIGEST_BYTES_MAX - 1;
	struct buf user_data = {0}, meta_data = {0};
	struct container_disks present;
	bool has_digest = store_vm_seed(x->api->store, x->name, &user_data, &meta_data) && user_data.len > n &&
			  memcmp(user_data.data + user_data.len - n, x->bundle.digest, n) == 0;

	buf_free(&user_data);
	buf_free(&meta_data);
	store_container_disks(x->api->store, x->name, &present);
	memcpy(x->disk, present.files, sizeof x->disk);
	return has_digest && present.are_files_original;
}

/* A dry run writes nothing, and plans with a blank disk. */
static int choose_disk(struct completion *x, const struct applying *a, struct err *e)
{
	char digits[2 * BUNDLE_KEY_BYTES + 1];
	uint8_t key[BUNDLE_KEY_BYTES] = {0};

	if (is_current(x))
		return 0;
	if (a->places.downloads &&
	    container_files_find_image(x->api, x->name, a->places.project, &x->bundle, x->image, key, e) < 0)
		return e->code;
	(void)snprintf(x->disk, sizeof x->disk, CONTAINER_FILES_DISK "%0*x", CONTAINER_FILES_DIGITS,
		       a->dry_run ? 0 : (uint32_t)random_u64());
	hex_encode(key, sizeof key, digits);
	(void)snprintf(x->user_data, sizeof x->user_data, CONTAINER_FILES_SEED "%s %s", digits, x->bundle.digest);
	return 0;
}

/* The comparison with the present files would confirm a guessed password, so it needs the right to use secrets. */
static int complete(struct completion *x, const struct applying *a, struct buf *ret, struct err *e)
{
	if (scope_check_in(x->api->caller, VERB_USE, "secret", a->places.project, e) < 0 ||
	    container_files_bundle(&x->spec.container, unpack_key(x->doc, "sources"), &x->bundle, e) < 0 ||
	    choose_disk(x, a, e) < 0)
		return e->code;
	return pack_document(x, &(struct pack){.out = ret}, e);
}

/* Planning reports an invalid document. */
int container_files_complete_vm(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret,
				struct err *e)
{
	struct completion *x;
	struct mistake m;
	int rc = 0;

	if (!unpack_key(doc, "sources"))
		return 0;
	x = xcalloc(1, sizeof *x);
	x->api = api;
	x->doc = doc;
	x->disks = unpack_key(doc, "disks");
	if (unpack_str(unpack_key(doc, "name"), x->name, sizeof x->name) && name_is_valid(x->name) &&
	    kind_read_specs(&vm_kind, doc, false, &x->spec, &m) == 0 && x->spec.container.n_files > 0 &&
	    x->spec.container.files[0].source[0])
		rc = complete(x, c->applying, ret, e);
	buf_free(&x->bundle.text);
	free(x);
	return rc;
}
