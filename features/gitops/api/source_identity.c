/* SPDX-License-Identifier: Apache-2.0
 * Lets a revert bring back a pruned VM as if it had never been deleted: with its UUID, and so with its MAC addresses,
 * its cloud-init instance ID and its backups, and with the values that its document leaves open. Names are reused, so
 * the ID of its first disk decides whether it is the same VM. For a VM without disks, its project does.
 *
 * The records are those of store/vms/deleted.h. An inventory has only the VMs that were pruned before
 * Kedge kept those. */
#include "features/gitops/api/source_plan.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/nic_addresses.h"
#include "agent/api/apply/spec.h"
#include "proto/resource/note.h"
#include "store/vms/deleted.h"

#include <stdlib.h>
#include <string.h>

#define DISKLESS_BYTES_MAX (64U << 10) /* nothing else ever makes their records obsolete */

/* The `source_flags` of a deleted VM, which are stored. */
enum { WAS_PRUNED = 1, KEEPS_STOPPED = 2, KEEPS_NETWORKS = 4, KEEPS_LOGIN = 8 };

struct pruned_vm {
	char name[NAME_BYTES_MAX], uuid[UUID_BYTES];
	char volume[VOLUME_NAME_ID]; /* the ID of its first disk, or "" */
	/* The oldest stored records end here. */
	char project[NAME_BYTES_MAX];
	uint64_t revision;
	const struct msgpack_object *fields, *nics, *container;
};

static struct pruned_vm read_record(const struct msgpack_object *record)
{
	struct pruned_vm vm = {
		.fields = unpack_at(record, 5), .nics = unpack_at(record, 6), .container = unpack_at(record, 7)};

	(void)unpack_str(unpack_at(record, 0), vm.name, sizeof vm.name);
	(void)unpack_str(unpack_at(record, 1), vm.uuid, sizeof vm.uuid);
	(void)unpack_str(unpack_at(record, 2), vm.volume, sizeof vm.volume);
	(void)unpack_str(unpack_at(record, 3), vm.project, sizeof vm.project);
	(void)unpack_u64(unpack_at(record, 4), &vm.revision);
	return vm;
}

/* ---- pruning ---- */

/* What the source had stated is up to the next document. */
static uint32_t find_flags(const struct source_history *h, const struct store_vm *vm)
{
	return WAS_PRUNED | (vm->spec.run || fields_is_from_source(h, vm->spec.name, "run") ? 0 : KEEPS_STOPPED) |
	       (fields_is_from_source(h, vm->spec.name, "networks") ? 0 : KEEPS_NETWORKS) |
	       (fields_is_from_source(h, vm->spec.name, "login") ? 0 : KEEPS_LOGIN);
}

static void pack_kept_fields(uint32_t flags, const struct vm_spec *spec, struct pack *p)
{
	pack_map(p);
	pack_kv_u64(p, "hardware", spec->hardware);
	pack_kv_str(p, "firmware", spec->firmware);
	if (spec->dhcp_by_mac)
		pack_kv_bool(p, "dhcp-by-mac", true);
	if (flags & KEEPS_STOPPED)
		pack_kv_bool(p, "run", false);
	if (flags & KEEPS_NETWORKS) {
		pack_key(p, "networks");
		field_pack(kind_field(&vm_kind, "networks"), spec, p);
	}
	if (spec->login.n_ssh_keys > 0 && (flags & KEEPS_LOGIN)) {
		pack_key(p, "login");
		field_pack(kind_field(&vm_kind, "login"), spec, p);
	}
	pack_end(p);
}

/* Frees @stored, the packed fields of the VM. */
static void pack_details(const char *project, uint64_t revision, uint32_t flags, struct buf *stored, struct pack *p)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	struct unpack u;

	note_read(&vm_kind, kind_open(&u, stored), spec);
	unpack_free(&u);
	buf_free(stored);
	pack_str(p, project);
	pack_u64(p, revision);
	pack_kept_fields(flags, spec, p);
	pack_array(p);
	for (size_t i = 0; i < spec->n_networks; i++) {
		pack_array(p);
		pack_str(p, spec->networks[i].network);
		pack_u64(p, spec->networks[i].slot);
		pack_str(p, spec->networks[i].address);
		pack_end(p);
	}
	pack_end(p);
	if (spec->container.digest[0]) {
		pack_array(p);
		pack_str(p, spec->container.image);
		pack_str(p, spec->container.digest);
		pack_end(p);
	}
	free(spec);
}

void identity_note_pruned(struct source_plan *plan, const char *name)
{
	const struct store_vm *vm = node_find_vm(plan->api->node, name);
	struct command_vm_pruned pruned;

	if (!vm)
		return;
	memcpy(pruned.uuid, vm->spec.uuid, sizeof pruned.uuid);
	pruned.source_flags = find_flags(&plan->history, vm);
	change_add(&plan->change, &command_vm_pruned_type, &pruned);
}

void identity_pack(const struct source_history *h, struct buf *ret)
{
	buf_append(ret, h->pruned_before.data, h->pruned_before.len);
	buf_append(ret, h->pruned_diskless.data, h->pruned_diskless.len);
}

/* ---- recognizing a VM ---- */

/* A document lists neither the root of a container nor the firmware volume. */
static bool is_same_vm(const struct source_plan *plan, const struct pruned_vm *vm, const struct msgpack_object *doc)
{
	const struct msgpack_object *disk = unpack_at(unpack_key(doc, "disks"), 0);
	bool is_same_project = strcmp(vm->project, plan->change.applying->places.project) == 0;
	char name[NAME_BYTES_MAX];
	struct store_volume volume;

	if (!vm->volume[0])
		return is_same_project;
	if (!store_volume_by_id(plan->api->store, vm->volume, &volume))
		return false;
	if (!disk || (vm->container && unpack_is_map(unpack_key(doc, "container"))))
		return is_same_project && !volume.vm[0];
	apply_disk_volume(vm->name, disk, name);
	return strcmp(volume.name, name) == 0;
}

/* A restore may have given it to another VM. */
static bool is_uuid_used(struct api *api, const char *uuid)
{
	size_t n;
	const struct store_vm *all = node_vms(api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].spec.uuid, uuid) == 0)
			return true;
	return false;
}

/* Pack the deleted VMs called @name as an inventory would. One that was deleted by hand is known only by its disk. */
static void pack_deleted(const struct source_plan *plan, const char *name, struct pack *p)
{
	struct deleted_vm vm = {0};

	pack_map(p);
	pack_key(p, "pruned");
	pack_array(p);
	while (store_deleted_next(plan->api->store, name, &vm)) {
		bool is_known = vm.n_disks > 0 && strcmp(vm.project, plan->change.applying->places.project) == 0;
		struct buf stored = {0};

		if (vm.role != DELETED_LOCAL || !(is_known || (vm.source_flags & WAS_PRUNED)))
			continue;
		store_deleted_definition(plan->api->store, vm.spec.uuid, &stored, NULL, NULL);
		pack_array(p);
		pack_str(p, name);
		pack_str(p, vm.spec.uuid);
		pack_str(p, vm.disks[0].id);
		pack_details(vm.project, vm.entry, vm.source_flags, &stored, p);
		pack_end(p);
	}
	pack_end(p);
	pack_end(p);
}

static void find_newer(const struct source_plan *plan, const struct stored_inventory *inventory,
		       const struct msgpack_object *doc, struct pruned_vm *newest)
{
	const struct msgpack_object *records = unpack_key(inventory->root, "pruned");
	const struct resource_key key = inventory_key_of(doc);

	for (size_t i = 0; i < unpack_count(records); i++) {
		const struct pruned_vm vm = read_record(unpack_at(records, i));

		if (strcmp(vm.name, key.name) == 0 && vm.revision >= newest->revision && is_same_vm(plan, &vm, doc))
			*newest = vm;
	}
}

/* ---- amending its document ---- */

/* The NIC of @spec that takes the place of @old, or NULL. */
static struct vm_card *find_successor(struct vm_spec *spec, const struct vm_card *old)
{
	struct vm_card *found = NULL;

	for (struct vm_card *nic = spec->networks; nic < spec->networks + spec->n_networks; nic++) {
		bool is_same_network = strcmp(nic->network, old->network) == 0;

		if (nic->slot == old->slot)
			return is_same_network ? nic : NULL;
		if (!found && is_same_network && nic->slot == 0)
			found = nic;
	}
	return found;
}

static void restore_nics(struct source_plan *plan, const struct pruned_vm *vm, struct vm_spec *spec)
{
	const struct msgpack_object *record;

	for (size_t i = 0; (record = unpack_at(vm->nics, i)); i++) {
		struct vm_card old = {0}, *nic;
		uint64_t slot = 0;

		(void)unpack_str(unpack_at(record, 0), old.network, sizeof old.network);
		(void)unpack_u64(unpack_at(record, 1), &slot);
		(void)unpack_str(unpack_at(record, 2), old.address, sizeof old.address);
		old.slot = (uint32_t)slot;
		nic = find_successor(spec, &old);
		if (nic)
			nic->slot = old.slot;
		if (nic && !nic->address[0] && nic_address_is_free(plan->api, &plan->change.applying->places, &old))
			memcpy(nic->address, old.address, sizeof old.address);
	}
}

static void set_field(struct buf *doc, const char *name, const struct vm_spec *spec)
{
	struct buf value = {0};

	field_pack(kind_field(&vm_kind, name), spec, &(struct pack){.out = &value});
	history_set(doc, name, &value);
}

/* What the cluster had chosen within the fields of @doc. Planning reports an invalid document. */
static void restore_choices(struct source_plan *plan, const struct pruned_vm *vm, const struct msgpack_object *doc,
			    struct buf *ret)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	struct vm_container *container = &spec->container;
	bool is_valid = kind_read_specs(&vm_kind, doc, false, spec, &(struct mistake){0}) == 0;
	char image[sizeof container->image];

	if (is_valid && spec->n_networks > 0) {
		restore_nics(plan, vm, spec);
		set_field(ret, "networks", spec);
	}
	if (is_valid && !container->digest[0] && unpack_str(unpack_at(vm->container, 0), image, sizeof image) &&
	    strcmp(image, container->image) == 0 &&
	    unpack_str(unpack_at(vm->container, 1), container->digest, sizeof container->digest))
		set_field(ret, "container", spec);
	free(spec);
}

void identity_amend(struct source_plan *plan, struct buf *doc)
{
	struct source_history *h = &plan->history;
	const struct msgpack_object *key, *value;
	struct stored_inventory deleted = {0};
	struct resource_key object;
	struct buf sent = {0};
	struct pruned_vm vm = {0};
	char field[NAME_BYTES_MAX];
	struct unpack u;

	buf_append(&sent, doc->data, doc->len);
	find_newer(plan, &h->own, kind_open(&u, &sent), &vm);
	for (size_t i = 0; i < SOURCES_MAX; i++)
		find_newer(plan, &h->others[i], u.root, &vm);
	object = inventory_key_of(u.root);
	pack_deleted(plan, object.name, &(struct pack){.out = &deleted.bytes});
	deleted.root = kind_open(&deleted.opened, &deleted.bytes);
	find_newer(plan, &deleted, u.root, &vm);
	if (vm.name[0] && !is_uuid_used(plan->api, vm.uuid)) {
		memcpy(plan->change.revived.name, vm.name, sizeof vm.name);
		memcpy(plan->change.revived.uuid, vm.uuid, sizeof vm.uuid);
		buf_append(&h->revived, &vm, sizeof vm);
		for (size_t i = 0; unpack_pair(vm.fields, i, &key, &value); i++)
			if (unpack_str(key, field, sizeof field) && !unpack_key(u.root, field))
				history_copy(doc, field, value);
		restore_choices(plan, &vm, u.root, doc);
	}
	unpack_free(&u);
	buf_free(&sent);
	unpack_free(&deleted.opened);
	buf_free(&deleted.bytes);
}

/* ---- after the last document ---- */

/* NULL: the commit does not bring it back. */
static const char *revived_uuid(const struct source_history *h, const char *name)
{
	const struct pruned_vm *all = (const void *)h->revived.data;

	for (size_t i = 0; i < h->revived.len / sizeof *all; i++)
		if (strcmp(all[i].name, name) == 0)
			return all[i].uuid;
	return NULL;
}

static bool has_returned(const struct source_plan *plan, const struct pruned_vm *vm)
{
	const struct store_vm *now = node_find_vm(plan->api->node, vm->name);
	const char *uuid = now && !now->deleting ? now->spec.uuid : revived_uuid(&plan->history, vm->name);

	return uuid && strcmp(uuid, vm->uuid) == 0;
}

void identity_finish(struct source_plan *plan)
{
	struct source_history *h = &plan->history;
	const struct msgpack_object *records = unpack_key(h->own.root, "pruned"), *record;
	struct store_volume volume;

	for (size_t i = 0; (record = unpack_at(records, i)); i++) {
		const struct pruned_vm vm = read_record(record);

		if (has_returned(plan, &vm))
			continue;
		if (store_volume_by_id(plan->api->store, vm.volume, &volume))
			unpack_copy(record, &h->pruned_before);
		else if (!vm.volume[0] && h->pruned_diskless.len < DISKLESS_BYTES_MAX)
			unpack_copy(record, &h->pruned_diskless);
	}
}
