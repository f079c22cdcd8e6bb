/* SPDX-License-Identifier: Apache-2.0
 * Checks that a container's document is complete, and that the caller may use its secrets. */
#include "agent/api/apply/apply_container.h"

#include "agent/api/apply/apply.h"
#include "agent/api/requests/authorize.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "base/container_names.h"

#include <stdlib.h>
#include <string.h>

static bool is_own_disk(const struct msgpack_object *disk, const char *wanted)
{
	char name[NAME_BYTES_MAX];

	return unpack_str(unpack_key(disk, "name"), name, sizeof name) && strcmp(name, wanted) == 0 &&
	       !unpack_is_str(unpack_key(disk, "volume"));
}

/* A restore fills its disks afterwards, and the command line adds no image for a dry run. */
static bool would_be_blank(struct api *api, const struct applying *a, const char *vm, const struct msgpack_object *disk)
{
	char name[NAME_BYTES_MAX];
	struct store_volume v;

	apply_disk_volume(vm, disk, name);
	return !a->dry_run && api->caller->role != NET_ROLE_NODE && !unpack_is_str(unpack_key(disk, "image")) &&
	       !store_volume(api->store, name, &v);
}

static int check_mounts(struct api *api, const struct applying *a, const char *vm, const struct vm_container *c,
			const struct msgpack_object *disks, struct err *e)
{
	for (size_t i = 0; i < c->n_mounts; i++) {
		char name[NAME_BYTES_MAX];
		size_t k = 0;

		(void)container_mount_of(&c->mounts[i], name);
		while (k < unpack_count(disks) && !is_own_disk(unpack_at(disks, k), name))
			k++;
		if (k == unpack_count(disks))
			return err_set(e, PROTO_E_INVALID, "container.mounts: add '%s' to disks, with a size", name);
		if (would_be_blank(api, a, vm, unpack_at(disks, k)))
			return err_set(e, PROTO_E_INVALID,
				       "disk '%s' would have no file system; add it with kedge apply", name);
	}
	return 0;
}

/* Otherwise the container could start with an empty password. */
static bool has_value(struct api *api, const struct apply_places *places, const char *secret)
{
	for (size_t i = 0; i < unpack_count(places->documents); i++) {
		const struct msgpack_object *doc = unpack_at(places->documents, i);
		char kind[NAME_BYTES_MAX] = "", name[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(doc, "kind"), kind, sizeof kind);
		(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
		if (kind_named(kind) == &secret_kind && strcmp(name, secret) == 0 &&
		    !unpack_is_map(unpack_key(doc, "vault")))
			return true;
	}
	return store_resource_part(api->store, secret_kind.name, secret, RESOURCE_SECRET, NULL);
}

/* Whoever defines the container can read its secrets, and its files, which may hold others. */
static int check_secrets(struct api *api, const struct apply_places *places, const struct vm_container *c,
			 struct err *e)
{
	if (c->n_files > 0 && scope_check_in(api->caller, VERB_USE, "secret", places->project, e) < 0)
		return e->code;
	for (size_t i = 0; i < c->n_secrets; i++) {
		const char *name = container_secret_of(&c->secrets[i]);
		struct store_resource row;
		bool exists = store_resource(api->store, "secret", name, &row);
		int rc = exists ? scope_check(api, api->caller, VERB_USE, "secret", name, e)
				: scope_check_in(api->caller, VERB_USE, "secret", places->project, e);

		if (rc < 0)
			return rc;
		if (!exists && apply_count(places->documents, "secret", name) == 0)
			return err_detail(
				e, err_set(e, PROTO_E_NOT_FOUND, "secret '%s' not found (kedge secret ls)", name),
				DETAIL_REFERENCE);
		if (!has_value(api, places, name))
			return err_set(e, PROTO_E_CONFLICT,
				       "secret '%s' has not been read from Vault yet: apply it first, and check "
				       "`kedge secret show %s`",
				       name, name);
	}
	return 0;
}

/* The kedge-init of an existing container may predate a setting, and would ignore it. */
static bool may_ignore_settings(struct api *api, const struct msgpack_object *doc, const struct vm_spec *old,
				const struct vm_spec *spec)
{
	return old->container.image[0] && container_init_level(old) < container_init_level(spec) &&
	       !unpack_is_str(unpack_key(doc, "initrd_digest")) && api->caller->role != NET_ROLE_NODE;
}

/* The command line replaces the sources by a disk and its key. */
static int check_files(const struct msgpack_object *doc, const struct vm_container *c, struct err *e)
{
	const struct msgpack_object *disk, *key = unpack_key(doc, "user_data");
	char name[NAME_BYTES_MAX];
	bool is_sent = false;

	for (size_t i = 0; key && (disk = unpack_at(unpack_key(doc, "disks"), i)); i++)
		is_sent |= unpack_str(unpack_key(disk, "name"), name, sizeof name) &&
			   container_is_files(name, CONTAINER_FILES_DISK);
	for (size_t i = 0; i < c->n_files; i++)
		if (!is_sent || c->files[i].source[0] || strcmp(c->files[i].mode, "initial") == 0)
			return err_set_in(e, PROTO_E_INVALID, "container.files",
					  "container.files: only kedge apply -f FILE and kedge import upload a source; "
					  "to keep the "
					  "uploaded files, leave the disks and cloud-init as kedge get prints them");
	return 0;
}

/* Refuses a disk of its own for a volume, which would hide the data on the shared disk. Clients before RELEASE_LOWEST
 * send one. */
static int check_volumes_stay(struct api *api, const struct msgpack_object *disks, const char *vm,
			      const struct vm_container *old, struct err *e)
{
	for (struct container_use use = {.entry = old->n_mounts}; container_next_use(old, &use);)
		for (size_t i = 0; i < unpack_count(disks); i++) {
			char name[NAME_BYTES_MAX];

			apply_disk_volume(vm, unpack_at(disks, i), name);
			if (is_own_disk(unpack_at(disks, i), use.volume) &&
			    !store_volume(api->store, name, &(struct store_volume){0}))
				return err_set_in(
					e, PROTO_E_CONFLICT, "disks",
					"a new disk '%s' would hide the volume of that name on " CONTAINER_DATA_DISK
					"; choose another name, or upgrade the kedge command to release " RELEASE_LOWEST
					" or newer",
					use.volume);
		}
	return 0;
}

/* A guest cannot lose its root file system, unless the same entry ends it. */
static int check_previous(struct api *api, const struct applying *a, const struct msgpack_object *doc, const char *name,
			  const struct vm_spec *spec, struct err *e)
{
	const struct vm_container *c = &spec->container;
	struct vm_spec *old = xcalloc(1, sizeof *old);
	struct store_vm vm;
	int rc;

	spec_of_vm(api->store, name, old);
	rc = check_secrets(api, &a->places, &old->container, e);
	if (rc == 0 && !a->places.replaces_root && store_vm(api->store, name, &vm) && vm.owner &&
	    (strcmp(old->container.digest, c->digest) != 0 || container_is_update(&old->container, c)))
		rc = err_set(e, PROTO_E_CONFLICT, "its image can change only while it is stopped: kedge vm stop %s",
			     name);
	if (rc == 0 && api->caller->role != NET_ROLE_NODE)
		rc = check_volumes_stay(api, unpack_key(doc, "disks"), name, &old->container, e);
	if (rc == 0 && !a->dry_run && may_ignore_settings(api, doc, old, spec))
		rc = err_set_in(e, PROTO_E_CONFLICT,
				container_init_level(spec) == CONTAINER_INIT_SECRET_FILES ? "container.secrets"
											  : "container",
				"a setting that it has not used before needs new boot files: use kedge apply, or also "
				"change the image");
	free(old);
	return rc;
}

static bool has_service_roots(const struct vm_container *c, const struct msgpack_object *disks)
{
	for (size_t i = 0; i < c->n_services; i++) {
		char root[NAME_BYTES_MAX];
		size_t k = 0;

		container_service_root(c, &c->services[i], root);
		while (k < unpack_count(disks) && !is_own_disk(unpack_at(disks, k), root))
			k++;
		if (k == unpack_count(disks))
			return false;
	}
	return true;
}

int apply_check_container(struct api *api, const struct applying *a, const struct msgpack_object *doc,
			  const struct vm_spec *spec, struct err *e)
{
	const struct msgpack_object *disks = unpack_key(doc, "disks");
	const struct vm_container *c = &spec->container;
	char name[NAME_BYTES_MAX] = "", root[NAME_BYTES_MAX] = "";
	struct mistake m;
	int rc;

	if (container_check(c, NULL, &m) < 0)
		return err_set(e, PROTO_E_INVALID, "%s", m.text);
	(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
	rc = check_previous(api, a, doc, name, spec, e);
	if (rc == 0)
		rc = check_files(doc, c, e);
	if (rc < 0 || !c->image[0])
		return rc;
	if (strcmp(spec->devices, "virtio") != 0 || strcmp(spec->firmware, "bios") != 0)
		return err_set(e, PROTO_E_INVALID,
			       "a container boots its kernel directly, with virtio; remove devices and firmware");
	container_root_name(c, root);
	if (!root[0] || !is_own_disk(unpack_at(disks, 0), root) || !has_service_roots(c, disks))
		return err_set(
			e, PROTO_E_INVALID,
			"the command line installs container images; use kedge run, kedge apply or kedge vm pull");
	rc = check_mounts(api, a, name, c, disks, e);
	return rc < 0 ? err_field(e, rc, "container.mounts")
		      : err_field(e, check_secrets(api, &a->places, c, e), "container.secrets");
}

bool apply_is_container_root(struct api *api, const struct store_volume *v)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	bool is_root;

	spec_of_vm(api->store, v->vm, spec);
	is_root = spec->container.digest[0] && (v->disk == 0 || container_is_service_volume(v->name));
	free(spec);
	return is_root;
}
