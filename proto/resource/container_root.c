/* SPDX-License-Identifier: Apache-2.0
 * Derives a container's root disk from its first data disk. */
#include "proto/resource/container_root.h"

#include <stdio.h>
#include <string.h>

bool container_is_root(const char *disk)
{
	return strncmp(disk, CONTAINER_ROOT_PREFIX, strlen(CONTAINER_ROOT_PREFIX)) == 0;
}

const char *container_root_inherits(bool exists)
{
	return exists ? " replicas nodes " : " replicas nodes encrypted ";
}

static void inherit(struct volume_spec *root, const struct volume_spec *data, bool exists)
{
	for (size_t i = 0; i < disk_kind.n; i++) {
		const struct field *f = &disk_kind.fields[i];
		char word[NAME_BYTES_MAX];

		(void)snprintf(word, sizeof word, " %s ", f->name);
		if (!strstr(container_root_inherits(exists), word))
			continue;
		memcpy((char *)root + f->offset, (const char *)data + f->offset, f->size);
		root->said |= data->said & 1ULL << i;
	}
	root->n_nodes = data->n_nodes;
}

bool container_insert_root(struct vm_spec *vm, bool exists)
{
	if (vm->n_disks > 0 && container_is_root(vm->disks[0].name))
		return true;
	if (vm->n_disks == VM_DISKS_MAX)
		return false;
	memmove(vm->disks + 1, vm->disks, vm->n_disks++ * sizeof *vm->disks);
	vm->disks[0] = (struct volume_spec){0};
	kind_defaults(&disk_kind, vm->disks);
	if (vm->n_disks > 1)
		inherit(&vm->disks[0], &vm->disks[1], exists);
	return true;
}
