/* SPDX-License-Identifier: Apache-2.0
 * Checks that the command line has completed a container's document, and that the caller may use its secrets. */
#include "api/apply_container.h"

#include "api/apply.h"
#include "api/authorize.h"
#include "api/spec.h"

#include <stdlib.h>
#include <string.h>

static bool is_own_disk(const struct msgpack_object *disk, const char *wanted)
{
	char name[NAME_BYTES_MAX];

	return unpack_str(unpack_key(disk, "name"), name, sizeof name) && strcmp(name, wanted) == 0 &&
	       !unpack_is_str(unpack_key(disk, "volume"));
}

static int check_mounts(const struct vm_container *c, const struct msgpack_object *disks, struct err *e)
{
	for (size_t i = 0; i < c->n_mounts; i++) {
		char disk[NAME_BYTES_MAX];
		bool exists = false;

		(void)container_mount_of(&c->mounts[i], disk);
		for (size_t k = 0; k < unpack_count(disks); k++)
			exists |= is_own_disk(unpack_at(disks, k), disk);
		if (!exists)
			return err_set(e, PROTO_E_INVALID, "container.mounts: add '%s' to disks, with a size", disk);
	}
	return 0;
}

/* Whoever defines the container can read its secrets. */
static int check_secrets(struct api *api, const struct msgpack_object *documents, const struct vm_container *c,
			 struct err *e)
{
	for (size_t i = 0; i < c->n_secrets; i++) {
		const char *name = container_secret_of(&c->secrets[i]);
		struct store_resource row;

		if (authorize_or_deny(api->caller, VERB_USE, "secret", name, e) < 0)
			return PROTO_E_DENIED;
		if (!store_resource(api->store, "secret", name, &row) && apply_count(documents, "secret", name) == 0)
			return err_set(e, PROTO_E_NOT_FOUND, "secret '%s' not found (kedge secret ls)", name);
	}
	return 0;
}

/* A guest cannot lose its root file system. A dry run passes: the command line stops the VM after it. */
static int check_update(struct api *api, const struct msgpack_object *doc, const struct vm_container *c, struct err *e)
{
	struct vm_spec *old = xcalloc(1, sizeof *old);
	char name[NAME_BYTES_MAX] = "";
	struct store_vm vm;
	int rc = 0;

	(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
	spec_of_vm(api->store, name, old);
	if (store_vm(api->store, name, &vm) && vm.owner && strcmp(old->container.digest, c->digest) != 0)
		rc = err_set(e, PROTO_E_CONFLICT, "its image can change only while it is stopped: kedge vm stop %s",
			     name);
	free(old);
	return rc;
}

int apply_check_container(struct api *api, const struct applying *a, const struct msgpack_object *doc,
			  const struct vm_spec *spec, struct err *e)
{
	const struct msgpack_object *disks = unpack_key(doc, "disks");
	const struct vm_container *c = &spec->container;
	char root[NAME_BYTES_MAX] = "";
	struct mistake m;
	int rc;

	if (!c->image[0])
		return 0;
	if (container_check(c, NULL, &m) < 0)
		return err_set(e, PROTO_E_INVALID, "%s", m.text);
	if (strcmp(spec->devices, "virtio") != 0 || strcmp(spec->firmware, "bios") != 0)
		return err_set(e, PROTO_E_INVALID,
			       "a container boots its kernel directly, with virtio; remove devices and firmware");
	if (c->digest[0])
		container_root_name(c->digest, root);
	if (!root[0] || !is_own_disk(unpack_at(disks, 0), root))
		return err_set(
			e, PROTO_E_INVALID,
			"the command line installs container images; use kedge run, kedge apply or kedge vm pull");
	rc = check_mounts(c, disks, e);
	if (rc == 0)
		rc = check_secrets(api, a->places.documents, c, e);
	return rc < 0 || a->dry_run ? rc : check_update(api, doc, c, e);
}

bool apply_is_container_root(struct api *api, const struct store_volume *v)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	bool is_root;

	spec_of_vm(api->store, v->vm, spec);
	is_root = spec->container.digest[0] && v->disk == 0;
	free(spec);
	return is_root;
}
