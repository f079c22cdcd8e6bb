/* SPDX-License-Identifier: Apache-2.0
 * Disks that a VM gets with what is on them: people are told which, and how old it is. */
#include "agent/api/apply/apply_volume.h"
#include "agent/api/apply/apply_container.h"

#include "agent/api/apply/apply_platform.h"
#include "agent/api/apply/apply_serial.h"
#include "base/derive.h"
#include "store/vms/deleted.h"

#include <stdio.h>
#include <string.h>

void apply_disk_volume(const char *vm, const struct msgpack_object *disk, char ret[NAME_BYTES_MAX])
{
	char name[NAME_BYTES_MAX] = "";

	if (unpack_str(unpack_key(disk, "volume"), ret, NAME_BYTES_MAX))
		return;
	(void)unpack_str(unpack_key(disk, "name"), name, sizeof name);
	(void)name_of_disk(vm, name, ret);
}

static const struct msgpack_object *restored(const struct api *api, const struct msgpack_object *disk, const char *key)
{
	return unpack_key(disk, key) && api->caller->role == NET_ROLE_NODE ? unpack_key(disk, key) : NULL;
}

/* The serial number by which a guest may already know the disk @d, or "". Only a restore states one. */
static void find_serial(struct api *api, const struct msgpack_object *disk, const struct disk_name *d,
			const struct disk_name *present, char ret[DISK_SERIAL_BYTES])
{
	const struct disk_name record = present ? *present : store_disk_record(api->store, d->vm, d->volume);

	if (!apply_serial_is_derived(api, disk) || !unpack_str(unpack_key(disk, "serial"), ret, DISK_SERIAL_BYTES))
		text_fit(ret, DISK_SERIAL_BYTES, present || strcmp(record.name, d->name) == 0 ? record.serial : "");
}

static const struct disk_name *find_present(const struct disk_name *all, size_t n, const char *volume)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].volume, volume) == 0)
			return &all[i];
	return NULL;
}

/* The disks that the VM keeps choose first. */
size_t apply_name_disks(struct api *api, const struct msgpack_object *disks, const char *vm,
			struct disk_name ret[VM_DISKS_MAX])
{
	const struct store_vm *row = node_find_vm(api->node, vm);
	size_t n = unpack_count(disks), n_present = 0;
	const struct store_volume *volumes = row ? node_disks(api->node, row, &n_present) : NULL;
	struct disk_name present[VM_DISKS_MAX];
	char serial[DISK_SERIAL_BYTES];

	n_present = store_disk_names(api->store, volumes, n_present, present);
	for (size_t i = 0; i < n; i++) {
		const struct msgpack_object *disk = unpack_at(disks, i);
		const struct msgpack_object *name = restored(api, disk, "disk_name");

		ret[i] = (struct disk_name){0};
		text_fit(ret[i].vm, sizeof ret[i].vm, vm);
		apply_disk_volume(vm, disk, ret[i].volume);
		(void)unpack_str(name ? name : unpack_key(disk, "name"), ret[i].name, sizeof ret[i].name);
	}
	for (size_t turn = 0; turn < 2 * n; turn++) {
		size_t i = turn % n;
		const struct disk_name *kept = find_present(present, n_present, ret[i].volume);

		if ((turn < n) != (kept != NULL))
			continue;
		find_serial(api, unpack_at(disks, i), &ret[i], kept, serial);
		disk_choose_serial(ret, n, i, serial);
	}
	return n;
}

static bool is_given(const struct apply_places *places, const char *name)
{
	for (size_t i = 0; i < places->n_given; i++)
		if (strcmp(places->given[i], name) == 0)
			return true;
	return false;
}

struct new_volume *apply_new_volume(const struct apply_places *places, const char *name)
{
	for (size_t i = 0; i < places->n_given; i++)
		if (places->new_volumes[i].size && strcmp(places->given[i], name) == 0)
			return (struct new_volume *)&places->new_volumes[i];
	return NULL;
}

int apply_give(struct apply_places *places, const char name[NAME_BYTES_MAX], const char *where, struct err *e)
{
	if (is_given(places, name) || places->n_given == VOLUMES_MAX)
		return err_set_in(e, PROTO_E_INVALID, "name",
				  "%s%svolume '%s': another document in this file creates or attaches it", where,
				  where[0] ? ": " : "", name);
	memcpy(places->given[places->n_given++], name, NAME_BYTES_MAX);
	return 0;
}

int apply_find_given(struct api *api, const struct apply_places *places, const char *where, const char *name,
		     uint64_t *ret_size, struct err *e)
{
	struct store_volume old;

	if (apply_new_volume(places, name)) {
		*ret_size = apply_new_volume(places, name)->size;
		return 0;
	}
	if (!store_volume(api->store, name, &old))
		return err_set_in(e, PROTO_E_NOT_FOUND, "volume", "%s%svolume '%s' does not exist %s", where,
				  where[0] ? ": " : "", name,
				  is_given(places, name) ? "yet; apply its document first, in a separate file"
							 : "(kedge volume ls)");
	*ret_size = old.grow_to ? old.grow_to : old.size;
	return 0;
}

int apply_refuse_used(struct api *api, const struct store_volume *v, const char *where, struct err *e)
{
	struct store_vm vm;
	char why[200];

	if (strncmp(v->vm, STORE_EXPORT, strlen(STORE_EXPORT)) == 0)
		(void)snprintf(why, sizeof why, "currently exported; run `kedge volume unexport %s` first", v->name);
	else if (store_vm(api->store, v->vm, &vm) && vm.deleting)
		(void)snprintf(why, sizeof why,
			       "attached to VM '%s', which is being deleted; try again when that is complete", v->vm);
	else if (v->disk == VM_ATTACHED_DISK)
		(void)snprintf(why, sizeof why,
			       "attached to VM '%s' outside its document; run `kedge volume detach` first", v->vm);
	else
		(void)snprintf(why, sizeof why, "attached to VM '%s'; detach the disk or delete that VM first", v->vm);
	return err_set_in(e, PROTO_E_INVALID, "volume", "%s%svolume '%s': %s", where, where[0] ? ": " : "", v->name,
			  why);
}

int apply_check_idle(struct api *api, const struct store_volume *v, const char *where, struct err *e)
{
	struct store_node node;
	struct store_vm vm;

	if (v->vm[0] == '\0' || !store_vm(api->store, v->vm, &vm) || vm.owner == 0 || apply_is_container_root(api, v) ||
	    !store_node(api->store, vm.owner, &node))
		return 0;
	return err_set(e, PROTO_E_CONFLICT,
		       "%s%svolume '%s' is in use by VM '%s'; run `kedge vm stop %s` first, or, if %s is permanently "
		       "off, `kedge node fence-ack %s`",
		       where, where[0] ? ": " : "", v->name, v->vm, v->vm, node.name, node.name);
}

struct taken_volume {
	char disk[NAME_BYTES_MAX], volume[NAME_BYTES_MAX];
	bool is_firmware;
	usec_t used, created;
	uint64_t age_sec;
};

#define S struct taken_volume
static const struct result_key taken_volume_keys[] = {
	{"disk", RESULT_STRING, FROM(disk)},
	{"firmware", RESULT_BOOLEAN | OR_ABSENT, FROM(is_firmware), .help = "it holds the VM's firmware state"},
	{"volume", RESULT_STRING, FROM(volume)},
	{"used", RESULT_TIME | OR_NULL, FROM(used), .help = "its last use"},
	{"created", RESULT_TIME | OR_NULL, FROM(created)},
	{"age_sec", RESULT_INTEGER, FROM(age_sec)},
	{0},
};
#undef S
static const struct result taken_volume_result = {"TakenVolume", taken_volume_keys};

struct taken {
	struct taken_volume volumes[VM_DISKS_MAX + 1];
	size_t n;
	bool has_deleted;
	struct deleted_vm deleted;
};

#define S struct taken
static const struct result_key apply_taken_keys[] = {
	{"taken", RESULT_OBJECT | AS_LIST, EACH(volumes, n), .of = &taken_volume_result,
	 .help = "existing volumes that became disks"},
	{"deleted_uuid", RESULT_STRING, FROM(deleted.spec.uuid), WHEN(has_deleted),
	 .help = "of a deleted VM of this name that had these volumes"},
	{0},
};
#undef S
const struct result apply_taken_result = {"TakenVolumes", apply_taken_keys};

static void add_taken(const char *disk, bool is_firmware, const struct store_volume *v, struct taken *all)
{
	usec_t now = clock_cluster(), last = v->used ? v->used : v->created;
	struct taken_volume *t = &all->volumes[all->n++];

	CHECK(all->n <= ARRAY_LEN(all->volumes));
	*t = (struct taken_volume){.is_firmware = is_firmware,
				   .used = v->used,
				   .created = v->created,
				   .age_sec = now > last ? (now - last) / USEC_PER_SEC : 0};
	text_fit(t->disk, sizeof t->disk, disk);
	text_fit(t->volume, sizeof t->volume, v->name);
}

/* Could the VM that had @v be undeleted instead of creating its namesake @vm? */
static bool find_deleted(struct api *api, const char *vm, const struct store_volume *v, struct deleted_vm *ret)
{
	char project[NAME_BYTES_MAX];

	return store_project_of(api->store, "volume", v->name, project) &&
	       store_deleted_last_user(api->store, project, v->id, "", ret) && strcmp(ret->spec.name, vm) == 0 &&
	       store_deleted_check(api->store, ret, NULL) == 0;
}

void apply_put_taken(struct api *api, const struct msgpack_object *doc, const char *vm, struct result_out *out)
{
	const struct msgpack_object *disks = unpack_key(doc, "disks");
	struct taken all = {0};
	struct store_volume v;

	for (size_t i = 0; i < unpack_count(disks) && i < VM_DISKS_MAX; i++) {
		char name[NAME_BYTES_MAX], disk[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_at(disks, i), "name"), disk, sizeof disk);
		apply_disk_volume(vm, unpack_at(disks, i), name);
		if (!store_volume(api->store, name, &v) || v.vm[0])
			continue;
		add_taken(disk, false, &v, &all);
		all.has_deleted = all.has_deleted || find_deleted(api, vm, &v, &all.deleted);
	}
	if (apply_firmware_is_reused(api, doc, vm, &v))
		add_taken("firmware", true, &v, &all);
	result_put_row(out, &all);
}
