/* SPDX-License-Identifier: Apache-2.0
 * Decides whether a new volume is encrypted, and refuses to change that later. */
#include "agent/api/apply/apply_encrypted.h"

#include <string.h>

const char *encrypted_read(const struct msgpack_object *doc, struct wanted *ret)
{
	const struct msgpack_object *value = unpack_key(doc, "encrypted");

	ret->has_encrypted = value && !unpack_is_nil(value);
	return ret->has_encrypted && !unpack_bool(value, &ret->encrypted) ? "encrypted must be true or false" : NULL;
}

bool encrypted_is_policy_default(struct store *store)
{
	char value[NAME_BYTES_MAX] = "";
	struct unpack u = {0};
	struct buf spec = {0};

	if (store_resource_part(store, "encryption-policy", STORE_ENCRYPTION_NAME, RESOURCE_SPEC, &spec) &&
	    unpack_open(&u, spec.data, spec.len) == 0)
		(void)unpack_str(unpack_key(u.root, "new-volumes"), value, sizeof value);
	unpack_free(&u);
	buf_free(&spec);
	return value[0] ? strcmp(value, "encrypted") == 0 : store_level(store) >= FEATURE_ENCRYPTED_FILES;
}

bool encrypted_is_site_default(struct store *store)
{
	return store_encryption_is_active(store) && encrypted_is_policy_default(store);
}

bool encrypted_by_default(struct api *api, const char *name)
{
	const struct store_volume *disks;
	struct store_vm vm;
	size_t n;

	if (encrypted_is_site_default(api->store))
		return true;
	if (!store_vm(api->store, name, &vm))
		return false;
	disks = node_disks(api->node, &vm, &n);
	for (size_t i = 0; i < n; i++)
		if (disks[i].encrypted)
			return true;
	return false;
}

static bool is_encrypted(struct api *api, const struct wanted *w)
{
	struct store_volume v;

	return store_volume(api->store, w->name, &v) ? v.encrypted : w->encrypted;
}

/* A disk that is added to a VM with encrypted data, such as a container's next root volume, is encrypted by default. So
 * is the firmware volume, which holds the secrets of a TPM. That of a plain VM stays plain, so that the VM can be
 * restored in a cluster without encryption. */
void encrypted_imply(struct api *api, const char *vm, struct wanted *disks, size_t n, bool has_firmware)
{
	const bool by_default = encrypted_by_default(api, vm);

	for (size_t i = 0; i < n; i++)
		if (!disks[i].has_encrypted)
			disks[i].encrypted = by_default;
	for (size_t i = 0; has_firmware && !disks[n - 1].has_encrypted && i + 1 < n; i++)
		disks[n - 1].encrypted |= is_encrypted(api, &disks[i]);
}

int encrypted_create(struct api *api, const struct wanted *w, const char *id, const char *where, struct change *c,
		     struct err *e)
{
	struct command_volume_encrypt body = {0};

	if (!w->encrypted)
		return 0;
	if (!store_encryption_is_active(api->store)) {
		(void)wanted_refuse(
			e, where, w->name, "encrypted",
			"encrypted requires encryption at rest; run kedge encryption enable, and wait until "
			"the encryption-policy is active");
		return err_detail(e, e->code, DETAIL_ENCRYPTION_OFF);
	}
	memcpy(body.id, id, sizeof body.id);
	message_encode(&command_volume_encrypt_type, &body, &c->bodies);
	c->n_bodies++;
	return 0;
}

int encrypted_check_unchanged(const struct wanted *w, const struct store_volume *old, const char *where, struct err *e)
{
	if (!w->has_encrypted || w->encrypted == old->encrypted)
		return 0;
	return wanted_refuse(e, where, w->name, "encrypted",
			     old->encrypted ? "encrypted cannot change after creation; remove encrypted: false, or "
					      "copy the data to a new volume"
					    : "encrypted cannot change after creation; remove encrypted: true, or "
					      "run kedge volume encrypt first");
}
