/* SPDX-License-Identifier: Apache-2.0
 * Warns of the volumes that a container's image declares, and that have no disk. */
#include "agent/api/apply/declared_volumes.h"

#include "agent/api/objects/effects.h"
#include "agent/api/objects/views.h"

#include <stdlib.h>
#include <string.h>

void declared_record(const struct msgpack_object *params, struct change *c)
{
	struct command_image_declaration body = {0};

	if (!unpack_str(unpack_key(params, "digest"), body.digest, sizeof body.digest) ||
	    !unpack_str(unpack_key(params, "volumes"), body.volumes, sizeof body.volumes))
		return;
	(void)unpack_bool(unpack_key(params, "has_check"), &body.has_check);
	change_add(c, &command_image_declaration_type, &body);
}

bool declared_by_root(struct store *store, const char *vm, const struct vm_container *c,
		      struct command_image_declaration *ret)
{
	char root[NAME_BYTES_MAX];

	if (!container_digest_is_valid(c->digest))
		return false;
	container_root_name(c, root);
	return store_disk_declaration(store, vm, root, ret);
}

void declared_warn(struct api *api, const struct resource_key *key, const char *image, const struct vm_container *c,
		   struct buf *effects)
{
	struct command_image_declaration declaration;
	char paths[DECLARED_VOLUMES_BYTES];
	bool is_vm = strcmp(key->kind, "vm") == 0;
	bool is_known = (is_vm && declared_by_root(api->store, key->name, c, &declaration)) ||
			store_image_declaration(api->store, image, &declaration);

	if (is_known && !c->volume_size && container_unmounted(c, declaration.volumes, paths, sizeof paths))
		effect_add(effects, EFFECT_WARNING, key->kind, key->name,
			   "keeps data in %s, which %s; mount a disk there with container.mounts", paths,
			   is_vm && !container_is_layered(c) ? "has only the free space of the root"
							     : "an update discards");
}

void declared_warn_of_update(struct api *api, const char *vm, const struct vm_container *old, struct buf *effects)
{
	struct command_image_declaration declaration;
	char paths[DECLARED_VOLUMES_BYTES];

	if (!declared_by_root(api->store, vm, old, &declaration))
		effect_add(effects, EFFECT_REPLACE, "vm", vm, "loses whatever it has written outside of its mounts");
	else if (container_unmounted(old, declaration.volumes, paths, sizeof paths))
		effect_add(effects, EFFECT_REPLACE, "vm", vm,
			   "loses its data in %s; to keep it, mount a new disk there and restart before the update",
			   paths);
}

void declared_put_unmounted(const void *row, struct result_out *out)
{
	struct api *api = ((const struct shown_vm *)row)->api;
	const struct store_vm *vm = ((const struct shown_vm *)row)->vm;
	struct command_image_declaration declaration;
	char paths[DECLARED_VOLUMES_BYTES];
	struct vm_spec *spec;

	if (!vm->spec.kernel[0])
		return;
	spec = xcalloc(1, sizeof *spec);
	spec_of_vm(api->store, vm->spec.name, spec);
	if (!spec->container.volume_size &&
	    declared_by_root(api->store, vm->spec.name, &spec->container, &declaration) &&
	    container_unmounted(&spec->container, declaration.volumes, paths, sizeof paths))
		result_put_text(out, paths);
	free(spec);
}
