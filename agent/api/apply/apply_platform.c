/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about firmware, CD-ROMs and the other hardware fields. */
#include "agent/api/apply/apply_platform.h"

#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "proto/resource/resource.h"
#include "base/derive.h"
#include "base/firmware_volume.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPLICAS_DEFAULT 2

/* ---- detection ---- */

void apply_image_needs_uefi(const char *image, struct change *c)
{
	struct command_image_uefi body = {0};

	text_fit(body.name, sizeof body.name, image);
	message_encode(&command_image_uefi_type, &body, &c->bodies);
	c->n_bodies++;
}

void apply_detect_firmware(struct api *api, const struct msgpack_object *doc, const char *vm, struct buf *ret)
{
	const struct msgpack_object *disk = unpack_at(unpack_key(doc, "disks"), 0), *key, *value;
	char image[NAME_BYTES_MAX], kernel[PATH_BYTES_MAX] = "";
	struct pack p = {.out = ret};
	struct store_vm row;

	(void)unpack_str(unpack_key(doc, "kernel"), kernel, sizeof kernel);
	if (kernel[0] || unpack_key(doc, "firmware") || !unpack_str(unpack_key(disk, "image"), image, sizeof image) ||
	    !store_image_needs_uefi(api->store, image) || store_vm(api->store, vm, &row))
		return;
	pack_map(&p);
	for (size_t i = 0; unpack_pair(doc, i, &key, &value); i++) {
		pack_copy(&p, key);
		pack_copy(&p, value);
	}
	pack_kv_str(&p, "firmware", "uefi");
	pack_end(&p);
}

/* ---- validation ---- */

int apply_check_medium(struct api *api, const char *name, struct err *e)
{
	struct store_image image;

	if (strcmp(name, CDROM_EMPTY) == 0)
		return 0;
	if (!store_image(api->store, name, &image))
		return err_detail(e, err_set(e, PROTO_E_INVALID, "cdrom: image '%s' not found (kedge image ls)", name),
				  DETAIL_REFERENCE);
	if (strcmp(image.format, "raw") != 0)
		return err_set(e, PROTO_E_INVALID, "cdrom: image '%s' is a %s disk; add an ISO file instead", name,
			       image.format);
	return 0;
}

static int check_boot_order(const struct vm_spec *spec, struct err *e)
{
	for (size_t i = 0; i < spec->n_boot_order; i++)
		for (size_t k = 0; k < i; k++)
			if (strcmp(spec->boot_order[i].device, spec->boot_order[k].device) == 0)
				return err_set_in(e, PROTO_E_INVALID, "boot-order", "boot-order lists %s twice",
						  spec->boot_order[i].device);
	return 0;
}

/* The document of a restore lists the firmware volume, which the guest does not see as a disk. */
static size_t count_guest_disks(const struct msgpack_object *doc, bool is_uefi)
{
	size_t n = apply_disks_count(doc);
	char name[NAME_BYTES_MAX] = "";

	if (n > 0)
		(void)unpack_str(unpack_key(unpack_at(unpack_key(doc, "disks"), n - 1), "name"), name, sizeof name);
	return is_uefi && strcmp(name, FIRMWARE_DISK) == 0 ? n - 1 : n;
}

static int check_ports(const struct vm_spec *spec, size_t used, struct err *e)
{
	if (strcmp(spec->devices, "legacy") != 0 || used <= VM_IDE_PORTS)
		return 0;
	return err_set_in(
		e, PROTO_E_INVALID, "devices",
		"devices: legacy allows at most %d disks and CD-ROM drives together; remove some, or use virtio",
		VM_IDE_PORTS);
}

int apply_check_platform(struct api *api, const struct msgpack_object *doc, const struct vm_spec *spec, struct err *e)
{
	bool is_uefi = strcmp(spec->firmware, "uefi") == 0;
	int rc = check_boot_order(spec, e);
	uint64_t vcpus = vm_spec_vcpus(spec);
	struct mistake m;

	(void)unpack_u64(unpack_key(doc, "vcpus"), &vcpus);
	if (vm_spec_check_hardware(spec, (uint32_t)vcpus, NULL, &m) < 0)
		return mistake_report(&m, NULL, PROTO_E_INVALID, e);
	if (!is_uefi && (spec->secure_boot || spec->tpm))
		return err_set_in(e, PROTO_E_INVALID, spec->tpm ? "tpm" : "secure-boot", "%s requires firmware: uefi",
				  spec->tpm ? "tpm" : "secure-boot");
	if (rc == 0)
		rc = check_ports(spec, count_guest_disks(doc, is_uefi) + spec->n_cdrom, e);
	for (size_t i = 0; i < spec->n_cdrom && rc == 0; i++)
		rc = err_field(e, apply_check_medium(api, spec->cdrom[i], e), "cdrom.%zu", i);
	return rc;
}

/* ---- the firmware volume ---- */

static bool wants_uefi(struct api *api, const struct msgpack_object *doc, const char *vm)
{
	const struct msgpack_object *said = unpack_key(doc, "firmware");
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	bool ret;

	if (said)
		(void)unpack_str(said, spec->firmware, sizeof spec->firmware);
	else
		spec_of_vm(api->store, vm, spec);
	ret = strcmp(spec->firmware, "uefi") == 0;
	free(spec);
	return ret;
}

/* The VM can run only where all its volumes are, so this one is replicated like the first disk. */
static void follow(struct api *api, const struct wanted *first, struct wanted *w)
{
	struct store_volume v;
	bool exists = store_volume(api->store, first->name, &v);

	w->replicas = exists && !first->has_replicas ? v.replicas : first->replicas;
	w->has_replicas = first->has_replicas || w->replicas != REPLICAS_DEFAULT ||
			  store_volume(api->store, w->name, &(struct store_volume){0});
	w->has_nodes = true;
	memcpy(w->pool, first->pool, sizeof w->pool);
	memcpy(w->nodes, exists && !first->has_nodes ? v.nodes : first->nodes, sizeof w->nodes);
	if (w->replicas < place_count_named(w->nodes)) {
		w->replicas = place_count_named(w->nodes);
		w->has_replicas = true;
	}
}

/* Whether the name of @w is in use for a guest's data. */
static bool is_taken(struct api *api, const struct wanted *w, const struct wanted *disks, size_t n)
{
	struct store_volume v;

	for (size_t i = 0; i < n; i++)
		if (strcmp(disks[i].name, w->name) == 0 && (i + 1 < n || disks[i].size != w->size || disks[i].image[0]))
			return true;
	return store_volume(api->store, w->name, &v) && (v.size != w->size || (v.vm[0] && v.disk != VM_FIRMWARE_DISK));
}

static bool is_of_other_vm(struct api *api, const struct wanted *w, const char *vm)
{
	struct store_volume v;

	return store_volume(api->store, w->name, &v) && v.vm[0] && strcmp(v.vm, vm) != 0 &&
	       !scope_shows(api, api->caller, "volume", w->name);
}

/* A new VM with an old name must not inherit that VM's keys. */
static bool is_left_over(struct api *api, const struct wanted *w, const struct wanted *first)
{
	struct store_volume v;

	return !store_volume(api->store, first->name, &v) && store_volume(api->store, w->name, &v) && !v.vm[0];
}

bool apply_firmware_is_reused(struct api *api, const struct msgpack_object *doc, const char *vm,
			      struct store_volume *ret)
{
	char name[NAME_BYTES_MAX];

	return name_of_disk(vm, FIRMWARE_DISK, name) && store_volume(api->store, name, ret) && !ret->vm[0] &&
	       wants_uefi(api, doc, vm) && count_guest_disks(doc, true) == apply_disks_count(doc);
}

bool apply_firmware_follows(struct api *api, const struct store_volume *disk, const struct wanted *changed,
			    struct store_volume *ret_old, struct wanted *ret)
{
	*ret = (struct wanted){.size = FIRMWARE_VOLUME_BYTES};
	if (!disk->vm[0] || disk->disk != 0 || !name_of_disk(disk->vm, FIRMWARE_DISK, ret->name) ||
	    !store_volume(api->store, ret->name, ret_old) || ret_old->disk != VM_FIRMWARE_DISK ||
	    strcmp(ret_old->vm, disk->vm) != 0)
		return false;
	follow(api, changed, ret);
	return true;
}

int apply_firmware_disk(struct api *api, const struct msgpack_object *doc, const char *where, const char *vm,
			struct wanted disks[VM_DISKS_MAX], size_t *n, struct err *e)
{
	struct wanted w = {.size = FIRMWARE_VOLUME_BYTES, .replicas = REPLICAS_DEFAULT};

	if (!wants_uefi(api, doc, vm))
		return 0;
	if (!name_of_disk(vm, FIRMWARE_DISK, w.name))
		return err_set_in(e, PROTO_E_INVALID, "name",
				  "%s%svm '%s': the name of a VM with UEFI can have at most 54 characters", where,
				  where[0] ? ": " : "", vm);
	if (is_taken(api, &w, disks, *n) || is_of_other_vm(api, &w, vm))
		return wanted_refuse(
			e, where, w.name, "disks",
			"a VM with UEFI keeps its variables under this name; use another one for the disk");
	if (*n > 0 && strcmp(disks[*n - 1].name, w.name) == 0)
		return 1;
	if (*n > 0 && is_left_over(api, &w, &disks[0]))
		return wanted_refuse(
			e, where, w.name, "name",
			"holds the UEFI variables and the TPM of an earlier VM; its disks may need those keys, so "
			"choose another name for the new VM");
	if (*n == VM_DISKS_MAX)
		return wanted_refuse(e, where, w.name, "disks", "a VM with UEFI can have at most 15 other disks");
	if (*n > 0)
		follow(api, &disks[0], &w);
	disks[(*n)++] = w;
	return 1;
}
