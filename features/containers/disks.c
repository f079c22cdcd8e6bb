/* SPDX-License-Identifier: Apache-2.0
 * Completes the disks of a container: its root, the file systems of its mounts, and the disk for its image's volumes.
 */
#include "features/containers/disks.h"

#include <stdio.h>
#include <string.h>

#define MIB (1ULL << 20)

const char *container_disk_inherits(bool exists)
{
	return exists ? " replicas nodes " : " replicas nodes encrypted ";
}

static void inherit(struct volume_spec *disk, const struct volume_spec *first, bool exists)
{
	for (size_t i = 0; i < disk_kind.n; i++) {
		const struct field *f = &disk_kind.fields[i];
		char word[NAME_BYTES_MAX];

		(void)snprintf(word, sizeof word, " %s ", f->name);
		if (!strstr(container_disk_inherits(exists), word))
			continue;
		memcpy((char *)disk + f->offset, (const char *)first + f->offset, f->size);
		disk->said |= first->said & 1ULL << i;
	}
	disk->n_nodes = first->n_nodes;
}

static int insert(struct vm_spec *vm, size_t at, bool exists, struct err *e)
{
	struct volume_spec disk = {0};

	if (vm->n_disks == VM_DISKS_MAX)
		return err_set_in(e, PROTO_E_INVALID, "disks",
				  "a container can have at most %d disks besides its image, including those for its "
				  "files and its image's volumes",
				  VM_DISKS_MAX - 1);
	kind_defaults(&disk_kind, &disk);
	if (vm->n_disks > 0)
		inherit(&disk, vm->disks, exists);
	memmove(vm->disks + at + 1, vm->disks + at, (vm->n_disks++ - at) * sizeof disk);
	vm->disks[at] = disk;
	return 0;
}

static void drop(struct vm_spec *vm, struct volume_spec *disk)
{
	memmove(disk, disk + 1, (size_t)(vm->disks + --vm->n_disks - disk) * sizeof *disk);
}

static void enlarge(struct volume_spec *disk, uint64_t size)
{
	if (size > disk->size)
		disk->size = size;
}

static uint64_t whole_mib(uint64_t bytes)
{
	return (bytes + MIB - 1) / MIB * MIB;
}

struct volume_spec *container_find_disk(struct vm_spec *vm, const char *name)
{
	for (size_t i = 0; i < vm->n_disks; i++)
		if (strcmp(vm->disks[i].name, name) == 0)
			return &vm->disks[i];
	return NULL;
}

struct volume_spec *container_add_disk(struct vm_spec *vm, const char *name, uint64_t size, struct err *e)
{
	struct volume_spec *disk = container_find_disk(vm, name);

	if (!disk) {
		if (insert(vm, vm->n_disks, true, e) < 0)
			return NULL;
		disk = &vm->disks[vm->n_disks - 1];
		text_fit(disk->name, sizeof disk->name, name);
	}
	enlarge(disk, whole_mib(size));
	return disk;
}

void container_drop_files(struct vm_spec *vm, const char *kept)
{
	for (size_t i = vm->n_disks; i-- > 0;)
		if (container_is_files(vm->disks[i].name, CONTAINER_FILES_DISK) && strcmp(vm->disks[i].name, kept) != 0)
			drop(vm, &vm->disks[i]);
}

/* ---- completion ---- */

static bool is_known(const struct container_supply *s)
{
	return s->old && s->old->digest[0];
}

/* Of the first disk. */
static bool is_update(const struct vm_spec *vm, const struct container_supply *s)
{
	return is_known(s) && (strcmp(s->old->digest, vm->container.digest) != 0 ||
			       container_is_layered(s->old) != container_is_layered(&vm->container));
}

static int size_of(const struct container_supply *s, const char *disk, uint64_t *ret, struct err *e)
{
	*ret = 0;
	return s->volume_size ? s->volume_size(s->ctx, disk, ret, e) : 0;
}

static int complete_root(struct vm_spec *vm, const struct container_supply *s, struct err *e)
{
	struct volume_spec *root = vm->disks;
	uint64_t size;
	int rc;

	if ((vm->n_disks == 0 || !container_is_root(root->name)) && insert(vm, 0, is_known(s) && s->volume_size, e) < 0)
		return e->code;
	if (is_update(vm, s))
		root->size = 0;
	container_root_name(&vm->container, root->name);
	root->image[0] = '\0';
	rc = size_of(s, root->name, &size, e);
	if (rc == 0 && size == 0) {
		rc = s->image(s->ctx, true, root->image, &size, e);
		size = whole_mib(size + vm->container.space);
	}
	enlarge(root, size);
	return rc;
}

/* Only a new volume is formatted. */
static int complete_mount(const struct vm_spec *vm, struct volume_spec *disk, const struct container_supply *s,
			  struct err *e)
{
	uint64_t size;
	int rc;

	if (disk->image[0] || disk->volume[0] || !container_mounts(&vm->container, disk->name))
		return 0;
	rc = size_of(s, disk->name, &size, e);
	if (rc == 0 && vm->container.disk_limit)
		enlarge(disk, size);
	if (rc < 0 || size > 0)
		return rc;
	rc = s->image(s->ctx, false, disk->image, &size, e);
	if (rc == 0 && size > disk->size)
		return err_set_in(e, PROTO_E_INVALID, "disks", "disk '%s': a data volume needs at least %llu MiB",
				  disk->name, (unsigned long long)(size / MIB));
	return rc;
}

/* kedge-init formats a disk that gets no image. */
static int add_own(struct vm_spec *vm, const char *name, uint64_t size, const struct container_supply *s, struct err *e)
{
	struct volume_spec *disk = container_add_disk(vm, name, size, e);

	if (!disk || size_of(s, name, &size, e) < 0)
		return e->code;
	disk->encrypted |= size == 0 && vm->disks[0].encrypted;
	enlarge(disk, size);
	return size == 0 && s->volume_size ? s->image(s->ctx, false, disk->image, &size, e) : 0;
}

/* A root that is older than the data disk may still have the only copy of the volumes. It stays attached until the
 * first update after a boot, in which kedge-init copies them from there. */
static int complete_former(struct vm_spec *vm, bool has_volumes, const struct container_supply *s, struct err *e)
{
	struct volume_spec *former = s->present.former[0] ? container_find_disk(vm, s->present.former) : NULL;
	char name[NAME_BYTES_MAX];

	if (!is_update(vm, s) || (s->present.is_former_needed && former != vm->disks))
		return s->present.former[0] ? add_own(vm, s->present.former, 0, s, e) : 0;
	for (size_t i = vm->n_disks; former && i-- > 1;)
		if (strcmp(vm->disks[i].name, s->present.former) == 0)
			drop(vm, &vm->disks[i]);
	container_root_name(s->old, name);
	return has_volumes && s->present.is_root_older && !container_is_layered(s->old) ? add_own(vm, name, 0, s, e)
											: 0;
}

static int complete_service(struct vm_spec *vm, const struct container_service *service,
			    const struct container_supply *s, struct err *e)
{
	char name[NAME_BYTES_MAX];
	struct volume_spec *disk;
	uint64_t size;

	container_service_root(&vm->container, service, name);
	if (strcmp(name, vm->disks[0].name) == 0)
		return 0;
	if (!s->service_image || !name[0])
		return err_set_in(e, PROTO_E_INVALID, "container.services",
				  "service '%s' has another image, which only kedge apply can install here",
				  service->name);
	disk = container_add_disk(vm, name, 0, e);
	if (!disk || size_of(s, name, &size, e) < 0)
		return e->code;
	disk->image[0] = '\0';
	if (size == 0) {
		disk->encrypted |= vm->disks[0].encrypted;
		if (s->service_image(s->ctx, service, disk->image, &size, e) < 0)
			return e->code;
		size = whole_mib(size + vm->container.space);
	}
	enlarge(disk, size);
	return 0;
}

static int complete_services(struct vm_spec *vm, const struct container_supply *s, struct err *e)
{
	int rc = 0;

	for (size_t i = vm->n_disks; i-- > 1;)
		if (container_is_service_root(vm->disks[i].name) &&
		    !container_has_root(&vm->container, vm->disks[i].name))
			drop(vm, &vm->disks[i]);
	for (size_t i = 0; rc == 0 && i < vm->container.n_services; i++)
		rc = complete_service(vm, &vm->container.services[i], s, e);
	return rc;
}

/* A volume that has had a disk of its own keeps it. @ret_shares: another one is on the data disk. */
static int complete_volumes(struct vm_spec *vm, const struct container_supply *s, bool *ret_shares, struct err *e)
{
	*ret_shares = vm->container.n_services > 0;
	for (struct container_use use = {.entry = vm->container.n_mounts}; container_next_use(&vm->container, &use);) {
		uint64_t size;

		if (container_find_disk(vm, use.volume))
			continue;
		if (size_of(s, use.volume, &size, e) < 0 || (size > 0 && !container_add_disk(vm, use.volume, size, e)))
			return e->code;
		*ret_shares |= size == 0;
	}
	return 0;
}

/* True also if the image's volumes are not known. */
static bool has_unmounted(const struct vm_container *c, const struct container_supply *s)
{
	char declared[PATH_BYTES_MAX], paths[PATH_BYTES_MAX];

	return !s->declared(s->ctx, declared) || container_unmounted(c, declared, paths, sizeof paths);
}

/* Chooses an omitted volume-size, so that the image's volumes outlive the root. The container keeps the one that it
 * has. At its first update, it gets the size of the former root, which has held the volumes until then. */
static int complete_volume_size(struct vm_spec *vm, const struct container_supply *s, struct err *e)
{
	const struct field *f = kind_field(&container_kind, "volume-size");
	struct vm_container *c = &vm->container;
	char root[NAME_BYTES_MAX];
	uint64_t size;

	if (c->volume_size || !is_known(s) || !s->volume_size)
		return 0;
	size = s->old->volume_size;
	container_root_name(s->old, root);
	if (!size && is_update(vm, s) && !container_is_layered(s->old) && size_of(s, root, &size, e) < 0)
		return e->code;
	if (size && has_unmounted(c, s)) {
		c->volume_size = size < f->min ? f->min : size;
		c->said |= 1ULL << (f - container_kind.fields);
	}
	return 0;
}

static int complete_data(struct vm_spec *vm, const struct container_supply *s, struct err *e)
{
	const struct vm_container *c = &vm->container;
	bool has_volumes, shares;

	if (complete_volume_size(vm, s, e) < 0)
		return e->code;
	if (!c->volume_size && c->n_files == 0)
		return 0;
	has_volumes = c->volume_size && has_unmounted(c, s);
	if (complete_volumes(vm, s, &shares, e) < 0)
		return e->code;
	shares |= has_volumes;
	if ((shares || s->present.has_data || container_find_disk(vm, CONTAINER_DATA_DISK)) &&
	    add_own(vm, CONTAINER_DATA_DISK, shares ? c->volume_size : 0, s, e) < 0)
		return e->code;
	return complete_former(vm, has_volumes, s, e);
}

int container_complete_disks(struct vm_spec *vm, const struct container_supply *supply, struct err *e)
{
	int rc = complete_root(vm, supply, e);

	for (size_t i = 1; rc == 0 && i < vm->n_disks; i++)
		rc = complete_mount(vm, &vm->disks[i], supply, e);
	if (vm->container.n_files == 0)
		container_drop_files(vm, "");
	if (rc == 0)
		rc = complete_services(vm, supply, e);
	return rc < 0 ? rc : complete_data(vm, supply, e);
}

void container_image_name(const char *project, const char *digest, char ret[NAME_BYTES_MAX])
{
	const char *what = digest ? digest + strlen(CONTAINER_DIGEST_PREFIX) : "empty";

	if (project && project[0] && strcmp(project, "default") != 0)
		(void)snprintf(ret, NAME_BYTES_MAX, "container-%.20s-%.32s", what, project);
	else
		(void)snprintf(ret, NAME_BYTES_MAX, "container-%.32s", what);
}
