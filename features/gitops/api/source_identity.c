/* SPDX-License-Identifier: Apache-2.0
 * Lets a revert bring back a pruned VM as if it had never been deleted: with its UUID, and so with its MAC addresses,
 * its cloud-init instance ID and its backups, and with the values that its document leaves open. Names are reused, so
 * the ID of its first disk decides whether it is the same VM. For a VM without disks, its project does. */
#include "features/gitops/api/source_plan.h"

#include "agent/api/apply.h"
#include "agent/api/networks.h"
#include "agent/api/spec.h"
#include "proto/resource/note.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#define RECORDS_BYTES_MAX  (RESOURCE_LARGE_BYTES_MAX / 4 * 3)
#define DISKLESS_BYTES_MAX (64U << 10) /* nothing else ever makes their records obsolete */

struct pruned_vm {
	char name[NAME_BYTES_MAX], uuid[UUID_BYTES];
	char volume[VOLUME_NAME_ID]; /* the ID of its first disk, or "" */
	/* From FEATURE_REVERTS: */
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
static void pack_kept_fields(const struct source_history *h, const struct store_vm *vm, const struct vm_spec *spec,
			     struct pack *p)
{
	pack_map(p);
	pack_kv_u64(p, "hardware", spec->hardware);
	pack_kv_str(p, "firmware", spec->firmware);
	if (!vm->spec.run && !fields_is_from_source(h, vm->spec.name, "run"))
		pack_kv_bool(p, "run", false);
	if (!fields_is_from_source(h, vm->spec.name, "networks")) {
		pack_key(p, "networks");
		field_pack(kind_field(&vm_kind, "networks"), spec, p);
	}
	if (spec->login.n_ssh_keys > 0 && !fields_is_from_source(h, vm->spec.name, "login")) {
		pack_key(p, "login");
		field_pack(kind_field(&vm_kind, "login"), spec, p);
	}
	pack_end(p);
}

static void pack_details(const struct source_plan *plan, const struct store_vm *vm, struct pack *p)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	struct store_resource row;

	(void)store_resource(plan->api->store, "vm", vm->spec.name, &row);
	spec_of_vm(plan->api->store, vm->spec.name, spec);
	pack_str(p, row.project);
	pack_u64(p, row.revision);
	pack_kept_fields(&plan->history, vm, spec, p);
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

bool identity_remember(struct source_plan *plan, const char *name)
{
	struct source_history *h = &plan->history;
	const struct store_vm *vm = node_find_vm(plan->api->node, name);
	size_t n_disks = 0, length = h->pruned.len;
	const struct store_volume *disks = vm ? node_disks(plan->api->node, vm, &n_disks) : NULL;
	bool has_level = store_level(plan->api->store) >= FEATURE_REVERTS;
	struct pack p = {.out = &h->pruned};

	if (!vm || (n_disks == 0 && !has_level))
		return true;
	pack_array(&p);
	pack_str(&p, name);
	pack_str(&p, vm->spec.uuid);
	pack_str(&p, n_disks > 0 ? disks[0].id : "");
	if (has_level)
		pack_details(plan, vm, &p);
	pack_end(&p);
	if (h->pruned.len + h->pruned_before.len > RECORDS_BYTES_MAX)
		h->pruned.len = length;
	return h->pruned.len > length;
}

void identity_pack(const struct source_history *h, struct buf *ret)
{
	buf_append(ret, h->pruned.data, h->pruned.len);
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

static bool is_free(struct api *api, struct apply_places *places, const struct vm_card *nic)
{
	uint32_t first, last, address;
	struct in_addr in;

	if (inet_pton(AF_INET, nic->address, &in) != 1 ||
	    !network_find_subnet(api, places, nic->network, &first, &last))
		return false;
	address = ntohl(in.s_addr);
	nic_index_load_assigned(&places->existing, api);
	for (size_t i = 0; i < places->existing.n_assigned; i++)
		if (places->existing.ipv4[i] == address)
			return false;
	for (size_t i = 0; i < places->n_addresses; i++)
		if (places->addresses[i] == address)
			return false;
	return address > first + 1 && address < last - NODES_MAX;
}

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
		if (nic && !nic->address[0] && is_free(plan->api, &plan->change.applying->places, &old))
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
	struct buf sent = {0};
	struct pruned_vm vm = {0};
	char field[NAME_BYTES_MAX];
	struct unpack u;

	buf_append(&sent, doc->data, doc->len);
	find_newer(plan, &h->own, kind_open(&u, &sent), &vm);
	for (size_t i = 0; i < SOURCES_MAX; i++)
		find_newer(plan, &h->others[i], u.root, &vm);
	if (vm.name[0] && !is_uuid_used(plan->api, vm.uuid)) {
		buf_append(&h->revived, &vm, sizeof vm);
		for (size_t i = 0; unpack_pair(vm.fields, i, &key, &value); i++)
			if (unpack_str(key, field, sizeof field) && !unpack_key(u.root, field))
				history_copy(doc, field, value);
		restore_choices(plan, &vm, u.root, doc);
	}
	unpack_free(&u);
	buf_free(&sent);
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

static void restore_uuids(const struct source_history *h, struct change *c)
{
	struct buf all = c->bodies;

	c->bodies = (struct buf){0};
	for (size_t at = 0, n; at < all.len; at += n) {
		const char *uuid = NULL;
		struct command_vm_put put;

		CHECK(unpack_scan(all.data + at, all.len - at, &n) == 0);
		if (message_decode(&command_vm_put_type, all.data + at, n, &put, NULL) == 0)
			uuid = revived_uuid(h, put.name);
		if (uuid) {
			memcpy(put.uuid, uuid, sizeof put.uuid);
			message_encode(&command_vm_put_type, &put, &c->bodies);
		} else {
			buf_append(&c->bodies, all.data + at, n);
		}
	}
	buf_free(&all);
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

	if (h->revived.len > 0)
		restore_uuids(h, &plan->change);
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
