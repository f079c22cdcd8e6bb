/* SPDX-License-Identifier: Apache-2.0
 * Rows of the store and documents of apply as the specs of resource/. */
#include "agent/api/apply/spec.h"

#include "agent/api/apply/apply_encrypted.h"
#include "agent/api/apply/apply_serial.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/vms/hotplug.h"
#include "agent/image/image.h"

#include "proto/resource/resource.h"
#include "store/database/unreadable.h"
#include "base/derive.h"
#include "store/vms/attachments.h"
#include "agent/api/requests/scope.h"
#include "proto/resource/variables.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPLICAS_USUAL 2

/* How the table `specs` calls it: a disk is a volume. */
static const char *kind_name(const struct kind *k)
{
	return k == &disk_kind ? volume_kind.name : k->name;
}

int spec_note(const struct kind *k, const struct buf *old, const struct msgpack_object *doc, struct buf *ret,
	      struct mistake *m)
{
	struct unpack u = {0};
	int rc;

	if (old->len > 0)
		(void)store_unpack(&u, old);
	rc = note_make(k, u.root, doc, ret, m);
	unpack_free(&u);
	return rc;
}

struct noted {
	const struct kind *kind;
	struct buf packed;
	struct unpack fields;
	const char *machine;
};

static void open_note(struct api *api, const struct kind *k, const char *name, struct noted *ret)
{
	struct buf hidden = {0};

	*ret = (struct noted){.kind = k};
	if (store_spec(api->store, kind_name(k), name, &ret->packed))
		(void)store_unpack(&ret->fields, &ret->packed);
	if (!unpack_key(ret->fields.root, "container") || scope_shows_variables(api, api->caller, k->name, name))
		return;
	variables_pack_hidden(ret->fields.root, &(struct pack){.out = &hidden});
	unpack_free(&ret->fields);
	buf_free(&ret->packed);
	ret->packed = hidden;
	CHECK(unpack_open(&ret->fields, hidden.data, hidden.len) == 0);
}

static void put_noted(const void *row, struct result_out *out)
{
	const struct noted *n = row;

	if (n->kind)
		note_show(n->kind, n->fields.root, result_put_value(out));
}

void spec_put(struct api *api, const struct kind *k, const char *name, struct result_out *out)
{
	struct noted n;

	open_note(api, k, name, &n);
	put_noted(&n, out);
	unpack_free(&n.fields);
	buf_free(&n.packed);
}

#define S struct noted
static const struct result_key spec_vm_keys[] = {
	{"machine", RESULT_STRING, FROM(machine), .help = "QEMU's machine type"},
	{"", RESULT_KEYS, .put = put_noted, .kind = "vm"},
	{0},
};
#undef S
const struct result spec_vm_result = {"VmFields", spec_vm_keys};

/* Without @vm, the row is blank. */
void spec_put_vm(struct api *api, const struct store_vm *vm, struct result_out *out)
{
	char devices[NAME_BYTES_MAX] = "";
	uint64_t hardware = 0;
	struct noted n;

	if (!vm) {
		result_put_row(out, &(struct noted){.machine = ""});
		return;
	}
	open_note(api, &vm_kind, vm->spec.name, &n);
	(void)unpack_u64(unpack_key(n.fields.root, "hardware"), &hardware);
	(void)unpack_str(unpack_key(n.fields.root, "devices"), devices, sizeof devices);
	n.machine = vm_machine(hardware, devices, vm->spec.machine);
	result_put_row(out, &n);
	unpack_free(&n.fields);
	buf_free(&n.packed);
}

/* What the table `specs` has, or will have when @doc is applied; NULL: no document. */
static void read_note(struct store *store, const struct kind *k, const char *name, const struct msgpack_object *doc,
		      void *spec)
{
	struct buf old = {0}, new = {0};
	struct unpack u = {0};
	struct mistake m;

	(void)store_spec(store, kind_name(k), name, &old);
	if (!doc || spec_note(k, &old, doc, &new, &m) < 0)
		buf_append(&new, old.data, old.len);
	if (new.len > 0)
		(void)store_unpack(&u, &new);
	note_read(k, u.root, spec);
	unpack_free(&u);
	buf_free(&old);
	buf_free(&new);
}

void spec_of_vm(struct store *store, const char *name, struct vm_spec *ret)
{
	*ret = (struct vm_spec){0};
	read_note(store, &vm_kind, name, NULL, ret);
}

static void of_volume(struct api *api, const struct store_volume *v, const char *name, struct volume_spec *ret)
{
	*ret = (struct volume_spec){.size = v->grow_to ? v->grow_to : v->size, .replicas = v->replicas};
	(void)snprintf(ret->name, sizeof ret->name, "%s", name);
	memcpy(ret->image, v->image, sizeof ret->image);
	ret->encrypted = v->encrypted;
	text_fit(ret->pool, sizeof ret->pool, pool_shown(v->pool));
	for (size_t i = 0; i < REPLICAS_MAX && v->nodes[i]; i++) {
		struct store_node node;

		if (store_node(api->store, v->nodes[i], &node))
			memcpy(ret->nodes[ret->n_nodes++], node.name, sizeof node.name);
	}
	read_note(api->store, &disk_kind, v->name, NULL, ret);
}

static void of_disk(struct api *api, const struct store_volume *v, const struct disk_name *d, struct volume_spec *ret)
{
	of_volume(api, v, d->name, ret);
	if (!disk_name_is_own(d))
		memcpy(ret->volume, v->name, sizeof ret->volume);
}

static void of_vm(struct api *api, const struct store_vm *vm, struct vm_spec *ret)
{
	struct disk_name names[VM_DISKS_MAX];
	size_t n;
	const struct store_volume *disks = node_disks(api->node, vm, &n);

	n = store_disk_names(api->store, disks, n, names);
	for (size_t i = 0; i < n; i++)
		of_disk(api, &disks[i], &names[i], &ret->disks[ret->n_disks++]);
}

static void of_definition(const struct command_vm_put *v, struct vm_spec *ret)
{
	*ret = (struct vm_spec){
		.vcpus = v->vcpus, .memory = v->memory_bytes, .run = v->run, .ha = {.priority = v->priority}};
	memcpy(ret->name, v->name, sizeof ret->name);
	memcpy(ret->boot.kernel, v->kernel, sizeof ret->boot.kernel);
	memcpy(ret->boot.initrd, v->initrd, sizeof ret->boot.initrd);
	memcpy(ret->boot.cmdline, v->cmdline, sizeof ret->boot.cmdline);
}

/* The disk of @vm that the document means by @disk. It gets the document's name, so that the two are compared. */
static const struct volume_spec *find_disk(struct vm_spec *vm, const struct msgpack_object *disk)
{
	char volume[NAME_BYTES_MAX], whole[NAME_BYTES_MAX];

	apply_disk_volume(vm->name, disk, volume);
	for (size_t i = 0; i < vm->n_disks; i++) {
		(void)name_of_disk(vm->name, vm->disks[i].name, whole);
		if (strcmp(vm->disks[i].volume[0] ? vm->disks[i].volume : whole, volume) != 0)
			continue;
		(void)unpack_str(unpack_key(disk, "name"), vm->disks[i].name, sizeof vm->disks[i].name);
		return &vm->disks[i];
	}
	return NULL;
}

/* What the document, which was checked, does not say is as it was. @volume: its whole name. */
static void of_document(struct api *api, const struct msgpack_object *doc, const char *volume,
			const struct volume_spec *old, struct volume_spec *ret)
{
	const struct msgpack_object *nodes = unpack_key(doc, "nodes");
	uint64_t replicas;

	*ret = old ? *old : (struct volume_spec){.replicas = REPLICAS_USUAL, .pool = POOL_DEFAULT};
	ret->encrypted |= !old && encrypted_is_site_default(api->store);
	(void)unpack_str(unpack_key(doc, "name"), ret->name, sizeof ret->name);
	(void)unpack_str(unpack_key(doc, "image"), ret->image, sizeof ret->image);
	(void)unpack_str(unpack_key(doc, "pool"), ret->pool, sizeof ret->pool);
	(void)unpack_u64(unpack_key(doc, "size"), &ret->size);
	(void)unpack_bool(unpack_key(doc, "encrypted"), &ret->encrypted);
	if (unpack_u64(unpack_key(doc, "replicas"), &replicas))
		ret->replicas = (uint32_t)replicas;
	if (unpack_is_array(nodes))
		ret->n_nodes = 0;
	while (ret->n_nodes < REPLICAS_MAX &&
	       unpack_str(unpack_at(nodes, ret->n_nodes), ret->nodes[ret->n_nodes], NAME_BYTES_MAX))
		ret->n_nodes++;
	if (ret->replicas < ret->n_nodes)
		ret->replicas = ret->n_nodes;
	read_note(api->store, &disk_kind, volume, doc, ret);
	if (apply_serial_is_derived(api, doc))
		ret->serial[0] = '\0';
}

/* @old: the VM as it is. */
static void of_disks(struct api *api, const struct msgpack_object *disks, struct vm_spec *old, struct vm_spec *ret)
{
	for (; ret->n_disks < unpack_count(disks) && ret->n_disks < VM_DISKS_MAX; ret->n_disks++) {
		const struct msgpack_object *disk = unpack_at(disks, ret->n_disks);
		const struct volume_spec *before = find_disk(old, disk);
		char volume[NAME_BYTES_MAX];
		struct volume_spec taken;
		struct store_volume v;

		apply_disk_volume(old->name, disk, volume);
		if (!before && store_volume(api->store, volume, &v)) {
			struct disk_name d = store_disk_record(api->store, old->name, volume);

			(void)unpack_str(unpack_key(disk, "name"), d.name, sizeof d.name);
			of_disk(api, &v, &d, &taken);
			before = &taken;
		}
		of_document(api, disk, volume, before, &ret->disks[ret->n_disks]);
		if (!before && !unpack_bool(unpack_key(disk, "encrypted"), &(bool){false}))
			ret->disks[ret->n_disks].encrypted = encrypted_by_default(api, old->name);
	}
}

/* A file is known by its content. Where that changes and the path does not, both are told. */
static void name_content(const struct msgpack_object *digest, const char *old_digest, char old_path[PATH_BYTES_MAX],
			 char path[PATH_BYTES_MAX])
{
	char new_digest[DIGEST_BYTES_MAX] = "";
	size_t n = strlen(path);

	if (n == 0 || strcmp(old_path, path) != 0 || !unpack_str(digest, new_digest, sizeof new_digest) ||
	    strcmp(old_digest, new_digest) == 0)
		return;
	(void)snprintf(old_path + n, PATH_BYTES_MAX - n, " (%.12s)", old_digest);
	(void)snprintf(path + n, PATH_BYTES_MAX - n, " (%.12s)", new_digest);
}

/* Texts for cloud-init may hold secrets: only their size is told. */
static void name_text(const struct buf *old, const struct msgpack_object *text, char from[PATH_BYTES_MAX],
		      char to[PATH_BYTES_MAX])
{
	const uint8_t *p = NULL;
	bool keep;
	size_t n = 0;

	if (unpack_bool(text, &keep) && keep)
		n = old->len;
	else
		(void)unpack_bin(text, &p, &n);
	if (old->len > 0)
		(void)snprintf(from, PATH_BYTES_MAX, "%zu bytes", old->len);
	if (n > 0)
		(void)snprintf(to, PATH_BYTES_MAX, "%zu bytes%s", n,
			       p && n == old->len && memcmp(p, old->data, n) != 0 ? ", content changed" : "");
}

static void name_seed(struct api *api, const struct msgpack_object *doc, struct vm_spec *from, struct vm_spec *to)
{
	struct buf user_data = {0}, meta_data = {0};

	(void)store_vm_seed(api->store, from->name, &user_data, &meta_data);
	name_text(&user_data, unpack_key(doc, "user_data"), from->cloud_init.user_data, to->cloud_init.user_data);
	name_text(&meta_data, unpack_key(doc, "meta_data"), from->cloud_init.meta_data, to->cloud_init.meta_data);
	buf_free(&user_data);
	buf_free(&meta_data);
}

/* @from has the new names, from find_disk(). The guest does not notice them. */
static void tell_disk_names(struct api *api, const struct store_vm *old, const struct vm_spec *from, struct pack *p)
{
	struct disk_name names[VM_DISKS_MAX];
	char path[2 * NAME_BYTES_MAX];
	size_t n;
	const struct store_volume *disks = node_disks(api->node, old, &n);

	n = store_disk_names(api->store, disks, n, names);
	for (size_t i = 0; i < n; i++) {
		if (strcmp(names[i].name, from->disks[i].name) == 0)
			continue;
		(void)snprintf(path, sizeof path, "disks.%.63s.name", names[i].name);
		result_pack(p, &changed_field_result,
			    &(struct changed_field){path, names[i].name, from->disks[i].name, "at once"});
	}
}

bool spec_has_cloud_init(const struct vm_spec *vm)
{
	const struct vm_cloud_init *c = &vm->cloud_init;

	return c->user_data[0] || c->meta_data[0] || c->network_config[0] || vm->login.n_ssh_keys > 0 ||
	       network_config_is_required(vm);
}

/* Whether a start applies a field that is otherwise only for the first boot. A guest's first cloud-init disk has a new
 * instance ID, and a container's user-data names its files. */
static bool repeats_first_boot(const struct vm_spec *from, const struct vm_spec *to)
{
	if (to->container.image[0])
		return strcmp(from->cloud_init.user_data, to->cloud_init.user_data) != 0;
	return !spec_has_cloud_init(from) && spec_has_cloud_init(to);
}

/* Whether the list of disks can change immediately depends on the VM. A new CD-ROM drive needs a start. */
static bool tell_vm(struct api *api, const struct store_vm *old, const struct vm_spec *from, const struct vm_spec *to,
		    struct pack *p)
{
	struct field fields[KIND_FIELDS_MAX];
	struct kind k = vm_kind;
	bool next_start;

	memcpy(fields, k.fields, k.n * sizeof *fields);
	if (hotplug_is_possible(api, old))
		fields[kind_field(&vm_kind, "disks") - vm_kind.fields].counts = COUNTS_AT_ONCE;
	if (to->n_cdrom > from->n_cdrom)
		fields[kind_field(&vm_kind, "cdrom") - vm_kind.fields].counts = COUNTS_NEXT_START;
	if (from->scaling.max_vcpus)
		fields[kind_field(&vm_kind, "vcpus") - vm_kind.fields].counts = COUNTS_AT_ONCE;
	if (from->scaling.max_memory)
		fields[kind_field(&vm_kind, "memory") - vm_kind.fields].counts = COUNTS_AT_ONCE;
	k.fields = fields;
	(void)kind_diff(&k, from, to, p, &next_start);
	tell_disk_names(api, old, from, p);
	return next_start || repeats_first_boot(from, to);
}

bool spec_tell_vm(struct api *api, const struct msgpack_object *doc, const struct command_vm_put *v,
		  const struct store_vm *old, struct buf *ret_fields)
{
	struct vm_spec from, to;

	of_definition(&old->spec, &from);
	of_definition(v, &to);
	of_vm(api, old, &from);
	of_disks(api, unpack_key(doc, "disks"), &from, &to);
	read_note(api->store, &vm_kind, v->name, NULL, &from);
	read_note(api->store, &vm_kind, v->name, doc, &to);
	name_content(unpack_key(doc, "kernel_digest"), old->kernel_digest, from.boot.kernel, to.boot.kernel);
	name_content(unpack_key(doc, "initrd_digest"), old->initrd_digest, from.boot.initrd, to.boot.initrd);
	name_seed(api, doc, &from, &to);
	return tell_vm(api, old, &from, &to, &(struct pack){.out = ret_fields}) && old->owner != 0 && v->run;
}

void spec_tell(const struct kind *k, const void *from, const void *to, struct buf *ret_fields)
{
	(void)kind_diff(k, from, to, &(struct pack){.out = ret_fields}, &(bool){false});
}

void spec_tell_volume(struct api *api, const struct msgpack_object *doc, const struct store_volume *old,
		      struct buf *ret_fields)
{
	struct volume_spec from, to;

	of_volume(api, old, old->name, &from);
	of_document(api, doc, old->name, &from, &to);
	spec_tell(&disk_kind, &from, &to, ret_fields);
}

/* ---- results ---- */

/* @value is a digest or a content, or true to keep the file @old. */
static void mark_file(const struct msgpack_object *value, const char *old, char path[PATH_BYTES_MAX])
{
	bool keeps;

	if (unpack_bool(value, &keeps))
		text_fit(path, PATH_BYTES_MAX, old);
	else if (value && !unpack_is_nil(value))
		text_fit(path, PATH_BYTES_MAX, VALUE_KEPT);
}

void spec_result_vm(struct api *api, const struct msgpack_object *doc, const struct command_vm_put *v,
		    struct vm_spec *ret)
{
	struct vm_spec old;

	if (!spec_load_vm(api, v->name, &old))
		of_definition(v, &old);
	of_definition(v, ret);
	of_disks(api, unpack_key(doc, "disks"), &old, ret);
	read_note(api->store, &vm_kind, v->name, doc, ret);
	mark_file(unpack_key(doc, unpack_key(doc, "kernel_digest") ? "kernel_digest" : "kernel"), old.boot.kernel,
		  ret->boot.kernel);
	mark_file(unpack_key(doc, unpack_key(doc, "initrd_digest") ? "initrd_digest" : "initrd"), old.boot.initrd,
		  ret->boot.initrd);
	mark_file(unpack_key(doc, "user_data"), old.cloud_init.user_data, ret->cloud_init.user_data);
	mark_file(unpack_key(doc, "meta_data"), old.cloud_init.meta_data, ret->cloud_init.meta_data);
}

bool spec_result_volume(struct api *api, const struct msgpack_object *doc, const char *name, struct volume_spec *ret,
			struct vm_spec *ret_vm)
{
	const struct store_volume *disks;
	struct volume_spec old;
	struct store_volume v;
	struct store_vm vm;
	size_t n;

	of_document(api, doc, name, spec_load_volume(api, name, &old) ? &old : NULL, ret);
	if (!store_volume(api->store, name, &v) || v.disk == VM_ATTACHED_DISK || !store_vm(api->store, v.vm, &vm) ||
	    !spec_load_vm(api, v.vm, ret_vm))
		return false;
	disks = node_disks(api->node, &vm, &n);
	for (size_t i = 0; i < ret_vm->n_disks; i++)
		if (strcmp(disks[i].name, name) == 0) {
			memcpy(ret->name, ret_vm->disks[i].name, sizeof ret->name);
			memcpy(ret->volume, ret_vm->disks[i].volume, sizeof ret->volume);
			ret_vm->disks[i] = *ret;
		}
	return true;
}

/* ---- existing objects ---- */

bool spec_load_vm(struct api *api, const char *name, void *ret)
{
	struct buf user_data = {0}, meta_data = {0};
	struct vm_spec *spec = ret;
	struct store_vm vm;

	if (!store_vm(api->store, name, &vm) || vm.is_export)
		return false;
	of_definition(&vm.spec, spec);
	of_vm(api, &vm, spec);
	read_note(api->store, &vm_kind, vm.spec.name, NULL, spec);
	if (vm.kernel_digest[0])
		(void)snprintf(spec->boot.kernel, sizeof spec->boot.kernel, VALUE_KEPT);
	if (vm.initrd_digest[0])
		(void)snprintf(spec->boot.initrd, sizeof spec->boot.initrd, VALUE_KEPT);
	(void)store_vm_seed(api->store, vm.spec.name, &user_data, &meta_data);
	if (user_data.len > 0)
		(void)snprintf(spec->cloud_init.user_data, sizeof spec->cloud_init.user_data, VALUE_KEPT);
	if (meta_data.len > 0)
		(void)snprintf(spec->cloud_init.meta_data, sizeof spec->cloud_init.meta_data, VALUE_KEPT);
	buf_free(&user_data);
	buf_free(&meta_data);
	return true;
}

/* A new VM whose file omits `networks` would get a NIC in the lan. */
void spec_amend_vm(struct api *, const void *spec, struct buf *text)
{
	if (((const struct vm_spec *)spec)->n_networks == 0)
		buf_printf(text, "networks: []\n");
}

bool spec_load_volume(struct api *api, const char *name, void *ret)
{
	struct store_volume v;

	if (!store_volume(api->store, name, &v))
		return false;
	of_volume(api, &v, name, ret);
	return true;
}

bool spec_is_disk(struct api *api, const char *volume)
{
	struct store_volume v;

	return store_volume(api->store, volume, &v) && v.vm[0] &&
	       !store_attachment(api->store, &v, &(struct attachment){0}) &&
	       strncmp(v.vm, STORE_EXPORT, strlen(STORE_EXPORT)) != 0;
}
