/* SPDX-License-Identifier: Apache-2.0
 * Converts the definition inside a restore point (see definition.c) into the document that creates the restored VM or
 * volume. */
#include "features/backup/drill.h"

#include "base/derive.h"
#include "features/backup/subject.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define REPLICAS_DEFAULT 2

const struct msgpack_object *definition_document(const struct msgpack_object *definition)
{
	return unpack_key(definition, unpack_key(definition, "volume") ? "volume" : "vm");
}

/* Returns whether @disk was an attached volume, which means that its volume is not named VM.DISK. If so, @ret is the
 * volume's name. */
static bool find_attached(const struct msgpack_object *vm, const struct msgpack_object *disk, char ret[NAME_BYTES_MAX])
{
	char owner[NAME_BYTES_MAX] = "", name[NAME_BYTES_MAX] = "", own[NAME_BYTES_MAX];

	(void)unpack_str(unpack_key(vm, "name"), owner, sizeof owner);
	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)name_of_disk(owner, name, own);
	return unpack_str(unpack_key(disk, "volume"), ret, NAME_BYTES_MAX) && strcmp(ret, own) != 0;
}

/* The names and serial numbers of a VM's disks, as its point has saved them. */
struct saved_disks {
	size_t n;
	struct disk_name names[VM_DISKS_MAX];
	/* The name that the point records for each disk, or "". Unlike @names, it can equal the firmware disk's
	 * name. */
	char recorded[VM_DISKS_MAX][NAME_BYTES_MAX];
};

static void read_disk_names(const struct msgpack_object *definition, struct saved_disks *ret)
{
	const struct msgpack_object *vm = unpack_key(definition, "vm"), *disks = unpack_key(vm, "disks");

	*ret = (struct saved_disks){0};
	for (; ret->n < unpack_count(disks) && ret->n < VM_DISKS_MAX; ret->n++) {
		const struct msgpack_object *record = unpack_at(unpack_key(definition, "disk_names"), ret->n);
		struct disk_name *d = &ret->names[ret->n];

		(void)unpack_str(unpack_key(vm, "name"), d->vm, sizeof d->vm);
		(void)unpack_str(unpack_key(unpack_at(disks, ret->n), "volume"), d->volume, sizeof d->volume);
		(void)unpack_str(unpack_key(record, "name"), d->name, sizeof d->name);
		(void)unpack_str(unpack_key(record, "serial"), d->serial, sizeof d->serial);
		if (!name_is_valid(d->name) || !name_is_valid(d->serial))
			d->name[0] = d->serial[0] = '\0';
		memcpy(ret->recorded[ret->n], d->name, sizeof d->name);
	}
	disk_names_derive(ret->names, ret->n);
}

size_t definition_disk_names(const struct msgpack_object *definition, struct disk_name ret[VM_DISKS_MAX])
{
	struct saved_disks saved;

	read_disk_names(definition, &saved);
	memcpy(ret, saved.names, sizeof saved.names);
	return saved.n;
}

static bool has_record_named(const struct saved_disks *saved, const char *name)
{
	for (size_t i = 0; i < saved->n; i++)
		if (saved->recorded[i][0] && strcmp(saved->names[i].name, name) == 0)
			return true;
	return false;
}

/* Returns the part of a volume's name after the last dot, which is the disk's default serial number. */
static const char *serial_of(const char *volume)
{
	const char *dot = strrchr(volume, '.');

	return dot ? dot + 1 : volume;
}

static size_t count_serials(const struct msgpack_object *disks, const char *serial)
{
	char volume[NAME_BYTES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < unpack_count(disks); i++)
		n += unpack_str(unpack_key(unpack_at(disks, i), "volume"), volume, sizeof volume) &&
		     strcmp(serial_of(volume), serial) == 0;
	return n;
}

/* Returns whether the restore creates a copy named @copy, and COPY.DISK is a valid volume name. */
static bool fits_copy(const char *copy, const char *disk)
{
	return copy[0] && name_is_valid(disk) && strlen(copy) + 1 + strlen(disk) < NAME_BYTES_MAX;
}

/* Chooses a disk name for the attached volume at position @i, which has no usable recorded name. In a copy, the name is
 * the volume's serial number if that is unique and fits. Otherwise it is an unused "attached-N". */
static void name_attached(const struct msgpack_object *disks, const struct saved_disks *saved, size_t i,
			  const char *copy, char ret[NAME_BYTES_MAX])
{
	const struct disk_name *d = &saved->names[i];

	text_fit(ret, NAME_BYTES_MAX, serial_of(d->volume));
	if (fits_copy(copy, ret) && count_serials(disks, ret) == 1 && !has_record_named(saved, ret))
		return;
	do {
		(void)snprintf(ret, NAME_BYTES_MAX, BACKUP_ATTACHED_DISK, i);
		i += VM_DISKS_MAX;
	} while (count_serials(disks, ret) > 0 || has_record_named(saved, ret));
	if (!copy[0] && !fits_copy(d->vm, ret) && name_is_valid(d->name)) /* the disk's own name always fits */
		memcpy(ret, d->name, sizeof d->name);
}

/* Packs the name and the serial number of disk @i; only a copy loses the field `serial`. An attached volume is
 * recreated under its own name, except in a copy, where it becomes an ordinary disk. In a drill, the disk's name is
 * shortened to fit, because no user can choose a shorter name for the VM. */
static void restore_disk_name(const struct msgpack_object *vm, const struct saved_disks *saved, size_t i,
			      const struct definition_changes *changes, struct pack *p)
{
	const struct msgpack_object *disks = unpack_key(vm, "disks"), *disk = unpack_at(disks, i);
	char volume[NAME_BYTES_MAX], name[NAME_BYTES_MAX] = "";
	bool is_attached = find_attached(vm, disk, volume);
	const char *copy = changes->name;

	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	if (saved->recorded[i][0] && fits_copy(copy, saved->names[i].name))
		memcpy(name, saved->names[i].name, sizeof name);
	else if (is_attached)
		name_attached(disks, saved, i, copy, name);
	else if (changes->is_drill)
		(void)name_derive(name, sizeof name - strlen(copy) - strlen("."), "%s", name);
	pack_kv_str(p, "name", name);
	if (unpack_key(disk, "serial") && (!copy[0] || changes->is_drill)) { /* a licence may depend on it */
		definition_copy_key(disk, "serial", p);
	} else if (name_is_valid(saved->names[i].serial)) {
		pack_kv_str(p, "serial", saved->names[i].serial);
		pack_kv_bool(p, "serial_is_derived", true);
	}
	if (copy[0])
		return;
	if (name_is_valid(saved->names[i].name))
		pack_kv_str(p, "disk_name", saved->recorded[i][0] ? saved->recorded[i] : saved->names[i].name);
	if (is_attached) {
		pack_kv_str(p, "volume", volume);
		pack_kv_bool(p, "recreate", true);
	}
}

/* Packs the settings of disk @i into @p, and the name of its original image into @images. If the cluster has too few
 * nodes for the disk's replica count, the count is left out, so that the default applies. */
static void restore_disk(const struct msgpack_object *disks, size_t i, const struct definition_changes *changes,
			 struct pack *p, struct pack *images)
{
	const struct msgpack_object *disk = unpack_at(disks, i);
	uint64_t replicas = REPLICAS_DEFAULT;
	char image[NAME_BYTES_MAX] = "";

	(void)unpack_u64(unpack_key(disk, "replicas"), &replicas);
	(void)unpack_str(unpack_key(disk, "image"), image, sizeof image);
	pack_str(images, name_is_valid(image) ? image : "");
	definition_copy(disk,
			" name serial disk_name replicas image volume nodes encrypted backup protect labels "
			"active-size small-sectors ",
			p);
	definition_copy_key(disk, "active-size", p);
	definition_copy_key(disk, "small-sectors", p);
	if (!changes->drill) {
		definition_copy_key(disk, "protect", p);
		definition_copy_key(disk, "labels", p);
	}
	definition_copy_key(disk, "backup", p);
	definition_copy_key(unpack_at(unpack_key(changes->own, "disks"), i), "nodes", p);
	if (changes->encryption == BACKUP_ENCRYPT || (changes->encryption == BACKUP_AS_SOURCE && encrypted_disk(disk)))
		pack_kv_bool(p, "encrypted", true);
	else if (changes->encryption == BACKUP_DECRYPT)
		pack_kv_bool(p, "encrypted", false);
	if (changes->is_drill || replicas <= changes->nodes)
		pack_kv_u64(p, "replicas", changes->is_drill ? 1 : replicas);
}

static void restore_disks(const struct msgpack_object *definition, const struct definition_changes *changes,
			  struct pack *p, struct buf *ret_images)
{
	const struct msgpack_object *vm = unpack_key(definition, "vm"), *disks = unpack_key(vm, "disks");
	struct pack images = {.out = ret_images};
	struct saved_disks saved;

	read_disk_names(definition, &saved);
	pack_key(p, "disks");
	pack_array(p);
	pack_array(&images);
	for (size_t i = 0; i < saved.n; i++) {
		pack_map(p);
		restore_disk_name(vm, &saved, i, changes, p);
		restore_disk(disks, i, changes, p, &images);
		pack_end(p);
	}
	pack_end(&images);
	pack_end(p);
}

/* Does the work of definition_restore() for the point of a standalone volume. */
static int restore_volume(const struct msgpack_object *volume, const struct definition_changes *changes, struct pack *p,
			  struct command_restore_begin *ret, struct buf *ret_images)
{
	const struct msgpack_object *disks = unpack_key(volume, "disks");
	struct pack images = {.out = ret_images};

	if (changes->name[0])
		text_fit(ret->volumes, sizeof ret->volumes, changes->name);
	if (!ret->volumes[0])
		(void)unpack_str(unpack_key(unpack_at(disks, 0), "volume"), ret->volumes, NAME_BYTES_MAX);
	pack_map(p);
	pack_kv_str(p, "kind", "volume");
	pack_kv_str(p, "name", ret->volumes);
	definition_copy_key(volume, "project", p);
	pack_array(&images);
	restore_disk(disks, 0, changes, p, &images);
	pack_end(&images);
	pack_end(p);
	ret->is_new = true;
	ret->images = (struct message_bin){ret_images->data, ret_images->len};
	return 0;
}

/* Packs the single NIC of a copy in a stack's drill. The NIC gets the DNS aliases of the original's last NIC, which is
 * the one in the stack's network. */
static void restore_drill_nic(const struct msgpack_object *vm, const struct definition_changes *changes, struct pack *p)
{
	const struct msgpack_object *nics = unpack_key(vm, "networks");

	pack_kv_bool(p, "internal", true);
	pack_key(p, "networks");
	pack_array(p);
	if (unpack_count(nics) > 0) {
		pack_map(p);
		pack_kv_str(p, "network", changes->network);
		definition_copy_key(unpack_at(nics, unpack_count(nics) - 1), "aliases", p);
		pack_end(p);
	}
	pack_end(p);
}

/* Returns whether the NICs of a copy of @vm begin without a link. Kedge gives a container or a guest with cloud-init
 * new addresses. Any other guest may have its original's on its disk, and would take over its clients. */
static bool is_unplugged(const struct msgpack_object *vm, const struct definition_changes *changes)
{
	return changes->name[0] && !changes->network[0] && unpack_count(unpack_key(vm, "networks")) > 0 &&
	       !unpack_key(vm, "container") && !unpack_key(vm, "login") && !unpack_key(vm, "user_data");
}

/* Packs the NICs of the restored VM, without the addresses and privileges that it cannot keep. */
static void restore_nics(const struct msgpack_object *vm, const struct definition_changes *changes, struct pack *p)
{
	const struct msgpack_object *nics = unpack_key(vm, "networks");
	bool has_nics = strcmp(changes->network, BACKUP_NO_NETWORK) != 0;
	bool keeps_addresses = !changes->name[0] && !changes->network[0];
	bool keeps_grants = keeps_addresses && !changes->drops_privileges; /* privileges are per VM and network */
	uint32_t taken = changes->taken_addresses;
	char skip[128];

	pack_key(p, "networks");
	pack_array(p);
	for (size_t i = 0; has_nics && i < unpack_count(nics); i++, taken >>= 1) {
		(void)snprintf(skip, sizeof skip, " %s%s%s%s%s",
			       keeps_addresses && !(taken & 1) ? "" : "address prefix gateway ",
			       keeps_grants ? "" : "trunk any-mac forwards extra-addresses ",
			       changes->name[0] ? "mac aliases " : "", changes->network[0] ? "network " : "",
			       is_unplugged(vm, changes) ? "unplugged " : "");
		pack_map(p);
		definition_copy(unpack_at(nics, i), skip, p);
		if (changes->network[0])
			pack_kv_str(p, "network", changes->network);
		if (is_unplugged(vm, changes))
			pack_kv_bool(p, "unplugged", true);
		pack_end(p);
	}
	pack_end(p);
}

/* Packs the placement rules. Nodes and zones come from changes->own, because their names are specific to a cluster. A
 * copy loses its affinity groups and its start order, so that it does not join its original's groups. */
static void restore_placement(const struct msgpack_object *placement, const struct definition_changes *changes,
			      struct pack *p)
{
	const struct msgpack_object *own = unpack_key(changes->own, "placement");

	if (!placement && !unpack_key(own, "nodes") && !unpack_key(own, "zones"))
		return;
	pack_key(p, "placement");
	pack_map(p);
	definition_copy_key(own, "nodes", p);
	definition_copy_key(own, "zones", p);
	definition_copy(placement,
			changes->name[0] ? " nodes zones affinity anti-affinity after after-healthy after-completed "
					 : " nodes zones ",
			p);
	pack_end(p);
}

static void restore_labels(const struct msgpack_object *vm, const struct definition_changes *changes, struct pack *p)
{
	if (!changes->is_drill && !unpack_key(vm, "labels"))
		return;
	pack_key(p, "labels");
	pack_map(p);
	if (changes->is_drill) {
		pack_key(p, BACKUP_DRILL_LABEL);
		pack_copy(p, unpack_key(vm, "name"));
		if (changes->drill)
			pack_kv_str(p, DRILL_JOB_LABEL, changes->drill);
	} else {
		definition_copy(unpack_key(vm, "labels"), changes->dropped_labels, p);
	}
	pack_end(p);
}

/* Packs the VM's remaining fields, except those that the restored VM must not inherit. A copy loses meta-data, which
 * holds the instance ID. A copy, or a VM in another network, loses network-config, which may hold addresses. A VM
 * without a link loses its health check, which would fail. */
static void restore_fields(const struct msgpack_object *vm, const struct definition_changes *changes, struct pack *p)
{
	struct buf skip = {0};

	buf_printf(&skip, " kind name run disks networks placement labels hardware nested dhcp-by-mac %s%s%s%s%s",
		   changes->drill ? "internal firewall protect " : "", changes->name[0] ? "meta_data " : "",
		   changes->name[0] || changes->network[0] ? "network-config " : "",
		   strcmp(changes->network, BACKUP_NO_NETWORK) == 0 || is_unplugged(vm, changes) ? "check " : "",
		   changes->is_drill  ? "priority "
		   : changes->name[0] ? "bios-uuid bios-serial smbios "
				      : "");
	for (const struct field *f = vm_kind.fields; f < vm_kind.fields + vm_kind.n; f++) {
		if (!hardware_is_cluster_specific(f))
			continue;
		buf_printf(&skip, "%s ", f->name);
		definition_copy_key(changes->own, f->name, p);
	}
	definition_copy(vm, (const char *)skip.data, p);
	buf_free(&skip);
	restore_placement(unpack_key(vm, "placement"), changes, p);
	if (changes->is_drill)
		pack_kv_u64(p, "priority", 0);
	restore_labels(vm, changes, p);
}

/* Reads the VM's name, run state, UUID, MAC address and machine type into @ret. Returns false if any is missing. A name
 * that is already in @ret is kept, because the VM may have been renamed since the backup. */
static bool read_identity(const struct msgpack_object *definition, struct command_restore_begin *ret)
{
	const struct msgpack_object *vm = unpack_key(definition, "vm");

	return (ret->vm[0] || unpack_str(unpack_key(vm, "name"), ret->vm, sizeof ret->vm)) &&
	       unpack_bool(unpack_key(vm, "run"), &ret->start) &&
	       unpack_str(unpack_key(definition, "uuid"), ret->uuid, sizeof ret->uuid) &&
	       unpack_str(unpack_key(definition, "mac"), ret->mac, sizeof ret->mac) &&
	       unpack_str(unpack_key(definition, "machine"), ret->machine, sizeof ret->machine);
}

int definition_restore(const struct msgpack_object *definition, const struct definition_changes *changes,
		       struct pack *p, struct command_restore_begin *ret, struct buf *ret_images, struct err *e)
{
	const struct msgpack_object *vm = unpack_key(definition, "vm");
	uint64_t version = 0;

	if (unpack_u64(unpack_key(definition, "version"), &version) && version > DEFINITION_VERSION)
		return err_set(e, -EINVAL, "a newer release has written the point; upgrade this cluster");
	if (unpack_key(definition, "volume"))
		return restore_volume(unpack_key(definition, "volume"), changes, p, ret, ret_images);
	if (!read_identity(definition, ret) || unpack_count(unpack_key(vm, "disks")) > VM_DISKS_MAX)
		return err_set(e, -EINVAL, "the point has no valid VM definition");
	if (changes->name[0]) {
		text_fit(ret->vm, sizeof ret->vm, changes->name);
		ret->uuid[0] = ret->mac[0] = '\0';
		ret->start = false;
	}
	ret->is_new = true;
	pack_map(p);
	pack_kv_str(p, "kind", "vm");
	pack_kv_str(p, "name", ret->vm);
	pack_kv_bool(p, "run", false);
	restore_fields(vm, changes, p);
	hardware_restore_version(definition, changes, p);
	(changes->drill ? restore_drill_nic : restore_nics)(vm, changes, p);
	restore_disks(definition, changes, p, ret_images);
	pack_end(p);
	ret->images = (struct message_bin){ret_images->data, ret_images->len};
	return 0;
}
