/* SPDX-License-Identifier: Apache-2.0
 * Sends the sources of container.files to the cluster.
 *
 * Images are stored in plaintext, so the files travel under a key in the VM's user-data. Like a secret, that is
 * write-only and encrypted at rest. Unlike one, it is a part of each backup. */
#include "features/containers/cli/containers.h"

#include "base/codec.h"
#include "proto/call.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#define SPARE_BYTES    (48ULL << 20) /* the journal and the inode tables */
#define WRITABLE_BYTES (1ULL << 30)  /* into which a file without a disk of its own can grow */

struct sending {
	const struct args *args;
	struct vm_spec *vm;
	struct bundle_source *sources;
	char digest[DIGEST_BYTES_MAX];
	bool is_current, overwrites, encrypts;
};

static int ask_cluster(struct sending *s, struct container_disks *ret, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(s->args, ASK_READ, "vm.files",
			  ARGS(ARG_STR("name", s->vm->name), ARG_IF(s->digest[0], ARG_STR("digest", s->digest))),
			  &answer, e);

	(void)text_of(answer.result, "files_disk", ret->files, sizeof ret->files);
	(void)text_of(answer.result, "former_root", ret->former, sizeof ret->former);
	ret->has_data = flag_of(answer.result, "has_data_disk");
	ret->is_root_older = flag_of(answer.result, "is_root_older");
	ret->is_former_needed = flag_of(answer.result, "is_former_needed");
	s->is_current = flag_of(answer.result, "is_current") && !s->overwrites;
	s->encrypts = flag_of(answer.result, "encrypts") && !s->args->decrypt;
	rpc_free(&answer);
	return rc;
}

static struct volume_spec *disk_at(struct vm_spec *vm, const char *path)
{
	for (struct container_use use = {0}; container_next_use(&vm->container, &use);)
		if (strcmp(use.path, path) == 0)
			return container_find_disk(vm, use.volume);
	return NULL;
}

/* Where secrets are encrypted, files must not reach a plain disk unnoticed. */
static int prepare_disk(const struct sending *s, const char *name, uint64_t size, bool gets_content, struct err *e)
{
	struct volume_spec *disk = container_add_disk(s->vm, name, size, e);
	struct container_volume volume;

	if (!disk || container_find_volume(s->args, s->vm->name, name, &volume, e) < 0)
		return e->code;
	if (volume.size > disk->size)
		disk->size = volume.size;
	if (!s->encrypts || kind_said(&disk_kind, disk, "encrypted"))
		return 0;
	disk->encrypted = volume.size == 0 || volume.is_encrypted;
	if (disk->encrypted || !gets_content)
		return 0;
	if (!s->is_current)
		return err_set(e, PROTO_E_CONFLICT,
			       "vm '%s': disk '%s' would store the files in plaintext; encrypt the VM, or accept that "
			       "with kedge import --decrypt or `encrypted: false`",
			       s->vm->name, name);
	print_warning("vm %s: disk '%s' stores its files in plaintext; encrypt the VM", s->vm->name, name);
	return 0;
}

/* A file is replaced by a complete copy, which needs its space a second time. */
static int prepare_disks(const struct sending *s, struct err *e)
{
	const struct vm_container *c = &s->vm->container;
	uint64_t shared = 0, growth = 0;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->n_files; i++) {
		const struct volume_spec *disk = disk_at(s->vm, c->files[i].path);

		if (disk) {
			rc = prepare_disk(s, disk->name, 2 * s->sources[i].space + SPARE_BYTES,
					  s->sources[i].has_content, e);
			continue;
		}
		shared += 2 * s->sources[i].space;
		if (strcmp(c->files[i].mode, "read-only") != 0)
			growth = c->volume_size && c->volume_size < WRITABLE_BYTES ? c->volume_size : WRITABLE_BYTES;
	}
	return rc < 0 || !shared ? rc : prepare_disk(s, CONTAINER_DATA_DISK, shared + growth + SPARE_BYTES, true, e);
}

static void choose_name(const char *prefix, char ret[NAME_BYTES_MAX])
{
	(void)snprintf(ret, NAME_BYTES_MAX, "%s%0*x", prefix, CONTAINER_FILES_DIGITS, (uint32_t)random_u64());
}

static int upload_to(const struct sending *s, FILE *file, const char *name, uint64_t spare, struct err *e)
{
	struct volume_spec *disk;
	struct stat st;

	CHECK(fstat(fileno(file), &st) == 0);
	disk = container_add_disk(s->vm, name, (uint64_t)st.st_size + spare, e);
	if (!disk || s->args->dry_run)
		return disk ? 0 : e->code;
	choose_name(CONTAINER_FILES_IMAGE, disk->image);
	return container_upload(s->args, file, disk->image, e);
}

/* The descriptor stays open, because the document names it. */
static int set_user_data(const struct sending *s, const uint8_t key[BUNDLE_KEY_BYTES], struct err *e)
{
	char digits[2 * BUNDLE_KEY_BYTES + 1];
	int fd = memfd_create("user-data", MFD_CLOEXEC);

	hex_encode(key, BUNDLE_KEY_BYTES, digits);
	if (fd < 0 || dprintf(fd, CONTAINER_FILES_SEED "%s %s", digits, s->digest) < 0)
		return err_set(e, PROTO_E_INVALID, "create a file in memory: %s", strerror(errno));
	(void)snprintf(s->vm->cloud_init.user_data, PATH_BYTES_MAX, "/proc/self/fd/%d", fd);
	return 0;
}

static int send_bundle(const struct sending *s, struct err *e)
{
	uint8_t key[BUNDLE_KEY_BYTES];
	char name[NAME_BYTES_MAX];
	FILE *file;
	int rc = container_open_temporary(&file, e);

	if (rc < 0)
		return rc;
	random_bytes(key, sizeof key);
	choose_name(CONTAINER_FILES_DISK, name);
	container_drop_files(s->vm, "");
	rc = bundle_write(s->sources, s->vm->container.n_files, key, file, e);
	if (rc == 0)
		rc = upload_to(s, file, name, 0, e);
	(void)fclose(file);
	return rc < 0 ? rc : set_user_data(s, key, e);
}

static int keep_bundle(const struct sending *s, const char *name, struct err *e)
{
	struct container_volume volume;

	text_fit(s->vm->cloud_init.user_data, PATH_BYTES_MAX, VALUE_KEPT);
	container_drop_files(s->vm, name);
	if (container_find_volume(s->args, s->vm->name, name, &volume, e) < 0)
		return e->code;
	return container_add_disk(s->vm, name, volume.size, e) ? 0 : e->code;
}

/* Existing data becomes the image of a new disk, so the guest has nothing to copy. */
static int send_initial(const struct sending *s, const struct container_file *entry, struct err *e)
{
	const struct volume_spec *disk = disk_at(s->vm, entry->path);
	struct container_volume volume;
	FILE *file;
	int rc;

	if (!disk || disk->volume[0] || !entry->source[0])
		return err_set(e, PROTO_E_INVALID,
			       "vm '%s': the initial data of %s needs a source, and a disk in mounts", s->vm->name,
			       entry->path);
	if (container_find_volume(s->args, s->vm->name, disk->name, &volume, e) < 0 ||
	    prepare_disk(s, disk->name, 0, false, e) < 0)
		return e->code;
	if (volume.size > 0) {
		print_warning("%s is not copied: volume %s.%s exists, and keeps its data", entry->source, s->vm->name,
			      disk->name);
		return 0;
	}
	if (container_open_temporary(&file, e) < 0)
		return e->code;
	rc = container_write_data(entry->source, file, e);
	if (rc == 0)
		rc = upload_to(s, file, disk->name, SPARE_BYTES, e);
	(void)fclose(file);
	return rc;
}

/* Moves the entries with initial data out of the list. They follow its end. */
static size_t set_initial_aside(struct vm_container *c)
{
	size_t all = c->n_files;

	for (size_t i = all; i-- > 0;) {
		const struct container_file entry = c->files[i];

		if (strcmp(entry.mode, "initial") != 0)
			continue;
		memmove(c->files + i, c->files + i + 1, (--c->n_files - i) * sizeof entry);
		c->files[c->n_files] = entry;
	}
	return all;
}

/* A document from the cluster has no sources. */
static int list_sources(struct sending *s, struct err *e)
{
	struct vm_container *c = &s->vm->container;
	size_t n = 0;

	for (struct container_file *f = c->files; f < c->files + c->n_files; f++) {
		if (f->source[0] && bundle_list(f, &s->sources[n++], e) < 0)
			return e->code;
		if (f->source[0] && strcmp(f->mode, "overwrite") == 0) { /* it applies only to this upload */
			text_fit(f->mode, sizeof f->mode, "writable");
			s->overwrites = true;
		}
		container_forget_source(f);
	}
	if (n > 0 && n < c->n_files)
		return err_set(e, PROTO_E_INVALID, "vm '%s': container.files: give every entry its source",
			       s->vm->name);
	if (n > 0)
		bundle_digest(s->sources, n, s->digest);
	return 0;
}

static int send_all(struct sending *s, struct container_disks *present, struct err *e)
{
	struct vm_container *c = &s->vm->container;
	size_t all = set_initial_aside(c);

	if (list_sources(s, e) < 0 || ask_cluster(s, present, e) < 0)
		return e->code;
	for (size_t i = c->n_files; i < all; i++)
		if (send_initial(s, &c->files[i], e) < 0)
			return e->code;
	if (s->digest[0] && prepare_disks(s, e) < 0)
		return e->code;
	if (s->digest[0] && !s->is_current)
		return send_bundle(s, e);
	return c->n_files > 0 && present->files[0] ? keep_bundle(s, present->files, e) : 0;
}

int container_send_files(const struct args *args, struct vm_spec *vm, struct container_disks *ret_present,
			 struct err *e)
{
	struct sending s = {.args = args, .vm = vm};
	int rc;

	s.sources = xcalloc(ARRAY_LEN(vm->container.files), sizeof *s.sources);
	rc = send_all(&s, ret_present, e);
	bundle_free(s.sources, ARRAY_LEN(vm->container.files));
	return rc;
}
