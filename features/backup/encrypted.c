/* SPDX-License-Identifier: Apache-2.0
 * Keeps the data of encrypted volumes out of unencrypted volumes, and out of repositories whose password is publicly
 * known. */
#include "features/backup/internal.h"

#include "base/codec.h"
#include "base/storage/storage.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

bool encrypted_disk(const struct msgpack_object *disk)
{
	bool ret = false;

	(void)unpack_bool(unpack_key(disk, "encrypted"), &ret);
	return ret;
}

static bool has_encrypted_disk(const struct msgpack_object *definition)
{
	const struct msgpack_object *disks = unpack_key(definition_document(definition), "disks");

	for (size_t i = 0; i < unpack_count(disks); i++)
		if (encrypted_disk(unpack_at(disks, i)))
			return true;
	return false;
}

bool encrypted_vm(const struct node *node, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *disks = node_disks(node, vm, &n);

	for (size_t i = 0; i < n; i++)
		if (disks[i].encrypted)
			return true;
	return false;
}

int encrypted_check_cluster(const struct msgpack_object *definition, bool is_active, const char *remedy, struct err *e)
{
	if (is_active || !has_encrypted_disk(definition))
		return 0;
	return err_set(
		e, -EINVAL,
		"the VM has encrypted volumes, but this cluster has no active encryption-policy; apply one, or %s",
		remedy);
}

int encrypted_password_cb(struct task *t, void *location)
{
	struct repository_location *ret = location;
	const char *uuid = t->spec.source.key.uuid;
	uint8_t data_key[STORE_DATA_KEY_BYTES], key[STORAGE_KEY_BYTES];

	if (!store_data_key(t->backups->config.store, data_key)) {
		memcpy(ret->password, uuid, UUID_BYTES);
		return 0;
	}
	storage_derive(data_key, "kedge snapshot password", uuid, strlen(uuid), key, sizeof key);
	hex_encode(key, sizeof key, ret->password);
	explicit_bzero(data_key, sizeof data_key);
	explicit_bzero(key, sizeof key);
	return 0;
}

int encrypted_check_repository(struct task *t, const struct store_vm *vm, const struct repository_ready *ready)
{
	if (!ready->is_unprotected || !encrypted_vm(t->backups->config.node, vm))
		return 0;
	return err_set(&t->error, -EINVAL,
		       "the VM's snapshots predate encryption, and cannot protect its encrypted volumes; use --target, "
		       "or delete them all: kedge snapshot rm %s NAME",
		       vm->spec.name);
}
