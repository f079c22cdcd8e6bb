/* SPDX-License-Identifier: Apache-2.0
 * Planning the log commands for VM and volume documents. */
#include "agent/api/apply/apply.h"

#include "agent/api/apply/apply_files.h"
#include "agent/api/apply/apply_guest.h"
#include "agent/api/apply/apply_networks.h"
#include "agent/api/vms/firewall.h"
#include "agent/api/apply/apply_platform.h"
#include "agent/api/apply/apply_spec.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/apply/apply_warnings.h"
#include "agent/api/apply/changed_values.h"
#include "agent/api/vms/attachments.h"
#include "agent/api/objects/effects.h"
#include "agent/api/feature.h"
#include "agent/api/kinds.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/pause.h"
#include "agent/api/apply/spec.h"
#include "proto/resource/presets.h"

#include "agent/api/objects/vm_nics.h"
#include "hypervisor/hypervisor.h"
#include "agent/api/apply/apply_result.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PRIORITY_MAX 1000

static int refuse(struct err *e, const char *where, const char *what)
{
	return err_set(e, PROTO_E_INVALID, "%s%s%s", where, where[0] ? ": " : "", what);
}

static bool is_plain(const char *text)
{
	for (const char *p = text; *p; p++)
		if ((unsigned char)*p < 0x20 || *p == 0x7f)
			return false;
	return true;
}

/* An absent key leaves the default; a value of another type, or with control characters, is refused. */
static bool get_text(const struct msgpack_object *doc, const char *key, char *ret, size_t size)
{
	const struct msgpack_object *o = unpack_key(doc, key);

	return !o || unpack_is_nil(o) || (unpack_str(o, ret, size) && is_plain(ret));
}

/* A path, or true: the file that the VM has (@old, NULL: it is new). */
static bool get_path(const struct msgpack_object *doc, const char *key, const char *old, char ret[PATH_BYTES_MAX])
{
	bool keep;

	if (!unpack_bool(unpack_key(doc, key), &keep))
		return get_text(doc, key, ret, PATH_BYTES_MAX) && (ret[0] == '\0' || ret[0] == '/');
	if (keep && old)
		memcpy(ret, old, PATH_BYTES_MAX);
	return keep && old;
}

static bool get_u32(const struct msgpack_object *doc, const char *key, uint32_t *ret)
{
	const struct msgpack_object *o = unpack_key(doc, key);
	uint64_t v;

	if (!o)
		return true;
	if (!unpack_u64(o, &v) || v > UINT32_MAX)
		return false;
	*ret = (uint32_t)v;
	return true;
}

static bool has_boot_source(const struct msgpack_object *doc)
{
	char kernel[PATH_BYTES_MAX];

	return apply_disks_count(doc) + unpack_count(unpack_key(doc, "cdrom")) > 0 ||
	       (unpack_key(doc, "kernel") &&
		(!unpack_str(unpack_key(doc, "kernel"), kernel, sizeof kernel) || kernel[0]));
}

/* These two return what is wrong, or NULL. */
static const char *read_size(const struct msgpack_object *doc, struct command_vm_put *v)
{
	const struct msgpack_object *memory = unpack_key(doc, "memory");

	if (!get_u32(doc, "vcpus", &v->vcpus) || v->vcpus < 1 || v->vcpus > VCPUS_MAX)
		return "vcpus must be from 1 to 255";
	if (!memory && !unpack_key(doc, "container") && !has_boot_source(doc))
		return "a VM with nothing to boot needs the key 'memory'";
	if ((memory && !unpack_u64(memory, &v->memory_bytes)) || v->memory_bytes < MEMORY_BYTES_MIN ||
	    v->memory_bytes > MEMORY_BYTES_MAX)
		return "memory must be from 32 MiB to 4 TiB";
	return NULL;
}

static const char *read_boot(const struct msgpack_object *doc, const struct command_vm_put *old,
			     struct command_vm_put *v)
{
	if (!get_path(doc, "kernel", old ? old->kernel : NULL, v->kernel) ||
	    !get_path(doc, "initrd", old ? old->initrd : NULL, v->initrd))
		return "kernel and initrd must be absolute paths of at most 1023 printable bytes; a new VM has no "
		       "previous value to keep";
	if (!get_text(doc, "cmdline", v->cmdline, sizeof v->cmdline))
		return "cmdline must be a string of at most 2047 bytes without control characters";
	if (v->run && v->kernel[0] == '\0' && apply_disks_count(doc) + unpack_count(unpack_key(doc, "cdrom")) == 0)
		return "a running VM needs boot.kernel or a disk to boot from";
	return NULL;
}

/* A VM keeps its memory and its `run` where the document omits them. @old: NULL for a new VM, which runs. */
static int read_document(struct api *api, const struct msgpack_object *doc, const char *where,
			 const struct command_vm_put *old, struct command_vm_put *ret, struct err *e)
{
	struct command_vm_put v = {.vcpus = 1,
				   .memory_bytes = old ? old->memory_bytes : PRESET_MEMORY_BYTES,
				   .run = !old || old->run,
				   .priority = APPLY_PRIORITY_USUAL};
	const char *wrong = NULL;

	if (!unpack_str(unpack_key(doc, "name"), v.name, sizeof v.name) || !name_is_valid(v.name))
		wrong = "invalid name: use at most 63 letters, digits, '.', '_' and '-'";
	else if (unpack_key(doc, "run") && !unpack_bool(unpack_key(doc, "run"), &v.run))
		wrong = "run must be true or false";
	else if (!get_u32(doc, "priority", &v.priority) || v.priority > PRIORITY_MAX)
		wrong = "priority must be from 0 to 1000";
	else
		wrong = read_size(doc, &v);
	if (!wrong)
		wrong = read_boot(doc, old, &v);
	if (wrong)
		return refuse(e, where, wrong);
	*ret = v;
	return apply_guest_size(api, doc, ret, e);
}

/* Could any single node hold this VM? While one that may run VMs has not told what it has, nothing is refused. */
static bool some_node_could_hold(struct api *api, const struct command_vm_put *v)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_hosts(api->store, nodes, NODES_MAX);
	for (size_t i = 0; i < n; i++) {
		struct node_peer_status s;

		node_peer_status(api->node, nodes[i].node, &s);
		if (!s.heard)
			return true;
		if (v->memory_bytes <= s.info.memory_bytes / 100 * SCHEDULER_MEMORY_PERCENT &&
		    v->vcpus <= s.info.cpus * SCHEDULER_VCPUS_PER_CPU)
			return true;
	}
	return false;
}

static int check_room(struct api *api, const struct command_vm_put *v, const char *where, struct err *e)
{
	if (!v->run || some_node_could_hold(api, v))
		return 0;
	return err_set_in(e, PROTO_E_INVALID,
			  some_node_could_hold(api, &(struct command_vm_put){.memory_bytes = v->memory_bytes})
				  ? "vcpus"
				  : "memory",
			  "%s%svm '%s': no node has %llu MiB of memory and %u vCPUs", where, where[0] ? ": " : "",
			  v->name, (unsigned long long)(v->memory_bytes >> 20), v->vcpus);
}

/* A volume that the request creates is not in the store yet. The plan has its values with the policies' defaults. */
static void describe_new_volume(struct api *api, const struct apply_places *places, const struct msgpack_object *disk,
				struct volume_spec *ret)
{
	char volume[NAME_BYTES_MAX], text[NAME_BYTES_MAX];
	const struct new_volume *v =
		unpack_str(unpack_key(disk, "volume"), volume, sizeof volume) ? apply_new_volume(places, volume) : NULL;
	const struct msgpack_object *doc;
	struct vm_spec unused;

	if (!v)
		return;
	for (size_t i = 0; (doc = unpack_at(places->documents, i)); i++)
		if (unpack_str(unpack_key(doc, "kind"), text, sizeof text) && kind_named(text) == &volume_kind &&
		    unpack_str(unpack_key(doc, "name"), text, sizeof text) && strcmp(text, volume) == 0)
			(void)spec_result_volume(api, doc, volume, ret, &unused);
	(void)unpack_str(unpack_key(disk, "name"), ret->name, sizeof ret->name);
	memcpy(ret->volume, volume, sizeof volume);
	ret->replicas = v->replicas;
	ret->encrypted = v->encrypted;
}

static int admit(struct api *api, const struct msgpack_object *doc, const char *where, const struct command_vm_put *v,
		 bool is_changed, const struct change *c, struct err *e)
{
	struct vm_spec spec;
	int rc = 0;

	if (features_judge(api, c, &vm_kind)) {
		spec_result_vm(api, doc, v, &spec);
		for (size_t i = 0; i < spec.n_disks; i++)
			describe_new_volume(api, &c->applying->places, unpack_at(unpack_key(doc, "disks"), i),
					    &spec.disks[i]);
		rc = features_admit(api, c, &vm_ops, &spec, c->applying->places.project, e);
	}
	return rc == 0 && is_changed ? check_room(api, v, where, e) : rc;
}

/* The document of a volume can change a VM's disk. */
static int admit_volume(struct api *api, const struct change *c, const struct msgpack_object *doc, const char *name,
			struct err *e)
{
	struct volume_spec volume;
	struct store_volume row;
	struct vm_spec vm;

	if (!features_judge(api, c, &vm_kind) && !features_judge(api, c, &volume_kind))
		return 0;
	if (spec_result_volume(api, doc, name, &volume, &vm))
		return features_admit(api, c, &vm_ops, &vm, NULL, e);
	if (store_volume(api->store, name, &row) && row.disk == VM_ATTACHED_DISK &&
	    attachment_admit(api, c, row.vm, &volume, e) < 0)
		return e->code;
	return features_admit(api, c, &volume_ops, &volume, c->applying->places.project, e);
}

static bool is_same(const struct command_vm_put *a, const struct command_vm_put *b)
{
	return a->vcpus == b->vcpus && a->memory_bytes == b->memory_bytes && a->run == b->run &&
	       a->priority == b->priority && strcmp(a->kernel, b->kernel) == 0 && strcmp(a->initrd, b->initrd) == 0 &&
	       strcmp(a->cmdline, b->cmdline) == 0;
}

static void add_vm(struct api *api, const struct command_vm_put *v, struct change *c)
{
	struct command_vm_put body = *v;

	random_uuid(body.uuid);
	(void)snprintf(body.machine, sizeof body.machine, "%s", HYPERVISOR_MACHINE);
	if (strcmp(c->revived.name, v->name) == 0) {
		memcpy(body.uuid, c->revived.uuid, sizeof body.uuid);
		if (c->revived.machine[0])
			memcpy(body.machine, c->revived.machine, sizeof body.machine);
	}
	message_encode(&command_vm_put_type, &body, &c->bodies);
	c->n_bodies++;
	if (v->run && pause_is_marked(api, v->name))
		pause_end(api, v->name, c);
}

/* For the admission check at the end of the request. A VM that only changes its project joins other groups. */
static void propose(struct api *api, const struct command_vm_put *v, bool is_changed, struct applying *a)
{
	struct vm_proposal *p = &a->places.vm;

	(void)store_project_of(api->store, "vm", v->name, p->rules.project);
	if (!is_changed && strcmp(p->rules.project, a->places.project) == 0)
		return;
	memcpy(p->rules.name, v->name, sizeof p->rules.name);
	memcpy(p->rules.project, a->places.project, sizeof p->rules.project);
	p->run = v->run;
	p->memory_bytes = v->memory_bytes;
	p->vcpus = v->vcpus;
	p->priority = v->priority;
	a->places.memory_bytes[node_find_vm(api->node, v->name) ? 0 : p->replicas[0]] += v->memory_bytes;
	if (!a->proposals)
		a->proposals = xcalloc(unpack_count(a->places.documents), sizeof *a->proposals);
	a->proposals[a->n_proposals++] = *p;
}

static void append(struct change *to, struct change *from)
{
	buf_append(&to->bodies, from->bodies.data, from->bodies.len);
	to->n_bodies += from->n_bodies;
	change_require_level(to, from->level);
}

/* What stands in an entry behind the VM itself: @ret_changed: its files and the table `specs`; @ret_disks_changed. */
static int add_parts(struct api *api, const struct msgpack_object *doc, const char *where,
		     const struct command_vm_put *v, const struct store_vm *old, struct apply_places *places,
		     struct change *c, bool *ret_changed, bool *ret_disks_changed, struct err *e)
{
	bool spec_changed = false;
	int rc = apply_files(api, doc, where, v, old, c, ret_changed, e);

	if (rc == 0)
		rc = apply_spec(api, &vm_kind, v->name, doc, where, c, &spec_changed, e);
	if (rc == 0)
		rc = apply_disks(api, doc, where, v->name, places, c, ret_disks_changed, e);
	*ret_changed |= spec_changed;
	return rc;
}

static void tell_update(struct api *api, const struct msgpack_object *doc, const struct command_vm_put *v,
			const struct store_vm *old, struct applying *a, struct reported_change *ret)
{
	ret->exists = ret->is_existing_vm = true;
	ret->needs_restart = spec_tell_vm(api, doc, v, old, &ret->fields) && !a->places.replaces_root;
	if (ret->needs_restart)
		effect_add(a->places.effects, EFFECT_RESTART, "vm", v->name,
			   "needs a restart for the change to take effect");
	if (old->spec.run && !v->run)
		effect_add(a->places.effects, EFFECT_STOP, "vm", v->name, "is shut down");
	if (!old->spec.run && v->run)
		effect_add(a->places.effects, EFFECT_START, "vm", v->name, "is started");
	if (v->run)
		vm_nics_add_effects(api, v->name, doc, a->places.effects);
}

static void note_vm_values(struct api *api, const struct msgpack_object *doc, const struct command_vm_put *v,
			   struct change *c)
{
	struct vm_spec spec;

	spec_result_vm(api, doc, v, &spec);
	changed_values_add(api, &vm_ops, v->name, &spec, c);
}

static void note_volume_values(struct api *api, const struct msgpack_object *doc, const char *name, struct change *c)
{
	struct volume_spec volume;
	struct vm_spec vm;

	if (spec_result_volume(api, doc, name, &volume, &vm))
		changed_values_add(api, &vm_ops, vm.name, &vm, c);
	else
		changed_values_add(api, &volume_ops, name, &volume, c);
}

static int add_vm_as_said(struct api *api, const struct msgpack_object *doc, const char *where, struct applying *a,
			  struct change *c, struct err *e)
{
	struct reported_change report = {.kind = "vm", .api = api, .doc = doc, .has_chosen_networks = a->is_silent};
	struct change rest = {.preferred_nodes = c->preferred_nodes};
	struct command_vm_put v = {0};
	struct store_vm old;
	bool exists, changed, differs, parts_changed = false, disks_changed = false;
	char name[NAME_BYTES_MAX] = "";
	int rc;

	(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
	exists = store_vm(api->store, name, &old);
	rc = read_document(api, doc, where, exists ? &old.spec : NULL, &v, e);
	if (rc < 0)
		return rc;
	changed = !exists || !is_same(&v, &old.spec) || old.deleting;
	a->places.vm.run = v.run;
	rc = admit(api, doc, where, &v, changed, c, e);
	if (rc == 0)
		rc = add_parts(api, doc, where, &v, exists ? &old : NULL, &a->places, &rest, &parts_changed,
			       &disks_changed, e);
	if (rc == 0) {
		changed |= parts_changed;
		differs = changed || disks_changed;
		report.name = v.name;
		report.action = !exists ? "create" : differs ? "update" : "none";
		if (exists)
			tell_update(api, doc, &v, &old, a, &report);
		apply_report(a, &report);
		if (changed) {
			add_vm(api, &v, c);
			apply_warn(api, doc, &v, a->places.effects);
		}
		if (differs)
			note_vm_values(api, doc, &v, c);
		propose(api, &v, changed, a);
		append(c, &rest);
	}
	buf_free(&rest.bodies);
	return rc;
}

/* What it leaves open of its network cards is chosen first: all that follows sees the same document. */
int apply_vm_document(struct api *api, const struct msgpack_object *doc, const char *where, struct applying *a,
		      struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct buf detected = {0}, completed = {0};
	struct unpack with_firmware = {0}, u = {0};
	struct store_vm old;
	int rc;

	(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
	a->is_silent = !unpack_key(doc, "networks") && !store_vm(api->store, name, &old);
	apply_detect_firmware(api, doc, name, &detected);
	if (detected.len > 0)
		doc = kind_open(&with_firmware, &detected);
	rc = apply_networks(api, doc, &a->places, where, name,
			    a->has_lan && a->is_silent && apply_gets_lan(api, &a->places), &completed, e);
	if (rc == 0)
		rc = firewall_check(doc, where, name, e);
	if (rc == 0 && completed.len > 0)
		CHECK(unpack_open(&u, completed.data, completed.len) == 0);
	if (rc == 0)
		rc = apply_guest(api, a, u.root ? u.root : doc, where, name, e);
	if (rc == 0)
		rc = add_vm_as_said(api, u.root ? u.root : doc, where, a, c, e);
	unpack_free(&u);
	buf_free(&completed);
	unpack_free(&with_firmware);
	buf_free(&detected);
	return rc;
}

int apply_volume_document(struct api *api, const struct msgpack_object *doc, const char *where, struct applying *a,
			  struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct store_volume old;
	struct reported_change report = {.kind = "volume", .name = name};
	int rc = apply_volume(api, doc, where, &a->places, c, &report.action, e);

	if (rc < 0)
		return rc;
	(void)unpack_str(unpack_key(doc, "name"), name, sizeof name);
	report.exists = store_volume(api->store, name, &old);
	if (report.exists)
		spec_tell_volume(api, doc, &old, &report.fields);
	apply_report(a, &report);
	if (strcmp(report.action, "none") != 0)
		note_volume_values(api, doc, name, c);
	return admit_volume(api, c, doc, name, e);
}
