/* SPDX-License-Identifier: Apache-2.0
 * The methods that attach a volume for an owner and detach it, and what is shown of such attachments. */
#include "agent/api/vms/attachments.h"

#include "agent/api/apply/apply_serial.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/objects/effects.h"
#include "agent/api/feature.h"
#include "agent/api/vms/hotplug.h"
#include "agent/api/kinds.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "agent/node/risk.h"
#include "proto/resource/resource.h"
#include "store/vms/attachments.h"
#include "store/volumes/volume_tuning.h"
#include "store/vms/condition.h"
#include "agent/api/objects/views.h"

#include <stdlib.h>
#include <string.h>

#define OWNER_DEFAULT "manual"

const struct param params_attach[] = {
	{"name", PARAM_STRING, "the volume", .required = true},
	{"vm", PARAM_STRING, "a VM of the same project that has a free volume slot", .required = true},
	{"owner", PARAM_STRING, .help = "who manages the attachment; " OWNER_DEFAULT " if omitted"},
	{0},
};

const struct param params_detach[] = {
	{"name", PARAM_STRING, "the volume", .required = true},
	{"vm", PARAM_STRING, .help = "do nothing unless it is attached to this VM"},
	{"owner", PARAM_STRING, .help = "refuse if the attachment has another owner"},
	{0},
};

/* ---- requests ---- */

/* @ret stays as it is if the parameter is omitted. */
static int read_name(const struct msgpack_object *params, const char *key, char ret[NAME_BYTES_MAX], struct err *e)
{
	const struct msgpack_object *value = unpack_key(params, key);

	if (!value || unpack_is_nil(value) || (unpack_str(value, ret, NAME_BYTES_MAX) && name_is_valid(ret)))
		return 0;
	return err_set_in(e, PROTO_E_INVALID, key, "invalid %s: use at most 63 letters, digits, '.', '_' and '-'", key);
}

static int read_request(struct api *api, const struct msgpack_object *params, struct command_attachment *ret,
			struct store_volume *ret_volume, struct err *e)
{
	if (read_name(params, "name", ret->volume, e) < 0 || read_name(params, "vm", ret->vm, e) < 0 ||
	    read_name(params, "owner", ret->owner, e) < 0)
		return e->code;
	if (!store_volume(api->store, ret->volume, ret_volume))
		return err_set(e, PROTO_E_NOT_FOUND, "volume '%s' not found (kedge volume ls)", ret->volume);
	return 0;
}

static int refuse_other_owner(const struct store_volume *v, const struct attachment *a, struct err *e)
{
	int rc = err_set_in(e, PROTO_E_CONFLICT, "name", "volume '%s' is attached to VM '%s' by %s", v->name, v->vm,
			    a->owner);

	return err_suggest(e, rc, "volume.detach", v->name,
			   "; let that owner detach it, or run `kedge volume detach %s`", v->name);
}

/* It may pass. A migration has a fixed set of disks, and those of an isolated VM are evidence. */
static int check_settled(struct api *api, const struct store_vm *vm, struct err *e)
{
	if (migration_is_active(&vm->migration))
		return err_set_in(e, PROTO_E_CONFLICT, "name",
				  "VM '%s' is being moved; try again when that is complete", vm->spec.name);
	if (store_is_isolated(api->store, vm->spec.name))
		return err_suggest(e, err_set_in(e, PROTO_E_CONFLICT, "name", "VM '%s' is isolated", vm->spec.name),
				   "vm.reconnect", vm->spec.name, "; run `kedge vm reconnect %s` first", vm->spec.name);
	return 0;
}

static int check_free(struct api *api, const struct store_volume *v, struct err *e)
{
	struct store_resource row = {0};
	struct err used = {0};
	struct attachment a;

	switch (store_volume_condition(api->store, v)) {
	case VOLUME_IS_DETACHING:
	case VOLUME_IS_REMOVED_DISK:
		return err_set_in(e, PROTO_E_CONFLICT, "name",
				  "VM '%s' has not released volume '%s' yet; try again when it has", v->vm, v->name);
	case VOLUME_IS_ATTACHED:
		CHECK(store_attachment(api->store, v, &a));
		return refuse_other_owner(v, &a, e);
	case VOLUME_IS_EXPORTED:
	case VOLUME_IS_DISK:
		(void)apply_refuse_used(api, v, "", &used);
		return err_set_in(e, PROTO_E_CONFLICT, "name", "%s", used.text);
	case VOLUME_IS_DELETING:
		return err_set_in(e, PROTO_E_CONFLICT, "name",
				  "volume '%s' is being deleted; try again when that is complete", v->name);
	case VOLUME_IS_AWAITING_ERASURE:
	case VOLUME_IS_FREE:
		break;
	}
	if (v->filling)
		return err_set_in(e, PROTO_E_CONFLICT, "name",
				  "volume '%s' is being initialized or restored; try again when that is complete",
				  v->name);
	(void)store_resource(api->store, "volume", v->name, &row);
	if (row.owner.kind[0])
		return err_set_in(e, PROTO_E_CONFLICT, "name", "volume '%s' belongs to %s '%s'; choose another volume",
				  v->name, row.owner.kind, row.owner.name);
	return 0;
}

/* NULL if the caller may not know of it. */
static const struct store_vm *find_vm(struct api *api, const char *name, struct err *e)
{
	const struct store_vm *vm = node_find_vm(api->node, name);

	if (vm && !vm->is_export && !vm->deleting && scope_shows(api, api->caller, "vm", name))
		return vm;
	(void)err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", name);
	(void)proto_error_reference(e, PROTO_E_NOT_FOUND, "vm");
	return NULL;
}

static bool has_serial(struct api *api, const struct store_vm *vm, const char *serial)
{
	struct disk_name names[VM_DISKS_MAX];
	char other[DISK_SERIAL_BYTES];
	size_t n;
	const struct store_volume *disks = node_disks(api->node, vm, &n);
	bool found = strcmp(serial, SEED_SERIAL) == 0;

	n = store_guest_serials(api->store, disks, n, names);
	for (size_t i = 0; i < n; i++)
		found |= strcmp(names[i].serial, serial) == 0;
	disks = node_attached(api->node, vm, &n);
	for (size_t i = 0; i < n; i++) {
		attachment_serial(disks[i].name, other);
		found |= strcmp(other, serial) == 0;
	}
	return found;
}

static int check_slots(struct api *api, const struct store_vm *vm, struct err *e)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	size_t slots, n_attached, n_detaching;

	spec_of_vm(api->store, vm->spec.name, spec);
	slots = spec->volume_slots;
	free(spec);
	(void)node_attached(api->node, vm, &n_attached);
	(void)node_detaching(api->node, vm, &n_detaching);
	if (n_attached + n_detaching < slots)
		return 0;
	if (slots == 0) {
		struct err_remedy edit = {.method = "resource.get", .param = "kind", .value = "vm"};

		text_fit(edit.name, sizeof edit.name, vm->spec.name);
		(void)err_set_in(e, PROTO_E_TOO_MANY, "vm", "VM '%s' has no volume slots", vm->spec.name);
		return err_remedy(e, PROTO_E_TOO_MANY, &edit, "; run `kedge vm set %s volume-slots=%d`, and restart it",
				  vm->spec.name, VM_ATTACHED_MAX);
	}
	return err_set_in(e, PROTO_E_TOO_MANY, "vm", "all %zu volume slots of VM '%s' are in use; detach a volume%s",
			  slots, vm->spec.name, slots < VM_ATTACHED_MAX ? ", or raise volume-slots" : "");
}

static int check_vm(struct api *api, const struct store_vm *vm, const struct store_volume *v, struct err *e)
{
	char project[NAME_BYTES_MAX] = "", other[NAME_BYTES_MAX] = "", serial[DISK_SERIAL_BYTES];
	const char *name = vm->spec.name, *obstacle = hotplug_obstacle(api, vm);

	(void)store_project_of(api->store, "volume", v->name, project);
	(void)store_project_of(api->store, "vm", name, other);
	attachment_serial(v->name, serial);
	if (strcmp(project, other) != 0)
		return err_set_in(e, PROTO_E_CONFLICT, "vm",
				  "volume '%s' is in project '%s', and VM '%s' is not; move one of them", v->name,
				  project, name);
	if (store_site_role(api->store, name) != SITE_ACTIVE)
		obstacle = "it belongs to another site";
	if (obstacle)
		return err_set_in(e, PROTO_E_CONFLICT, "vm",
				  "VM '%s' cannot take attachments: %s; list the volume in its disks instead", name,
				  obstacle);
	if (has_serial(api, vm, serial))
		return err_set_in(e, PROTO_E_CONFLICT, "vm",
				  "VM '%s' has a disk with the serial number '%s'; use a volume with another name",
				  name, serial);
	if (vm->owner && place_lacking(api, v->pool) & node_set_of(vm->owner))
		return err_set_in(e, PROTO_E_CONFLICT, "vm",
				  "the node of VM '%s' lacks pool '%s'; move the VM, or change the volume's pool", name,
				  v->pool);
	return check_slots(api, vm, e);
}

static bool is_usable(struct api *api, const struct store_volume *v, const struct store_replica *r)
{
	struct node_peer_status peer;
	struct engine_status s;

	node_peer_status(api->node, r->node, &peer);
	return peer.lease && store_replica_is_good(r) && !(node_replica_status(api->node, v, r->node, &s) && s.broken);
}

/* A VM may need the volume to start, and its node stops it if it is the primary of one that it has lost. */
static int check_available(struct api *api, const struct store_vm *vm, const struct store_volume *v, struct err *e)
{
	for (size_t i = 0; i < v->n_members; i++)
		if ((v->primary != vm->owner || v->members[i].node == vm->owner) && is_usable(api, v, &v->members[i]))
			return 0;
	return err_set_in(e, PROTO_E_CONFLICT, "name",
			  "volume '%s' has no usable replica for VM '%s'; see `kedge volume show %s`, and try again",
			  v->name, vm->spec.name, v->name);
}

/* The scheduler copies a volume only to a node that has its whole size free. Until then, the VM could not restart. */
static int check_space(struct api *api, const struct store_vm *vm, const struct store_volume *v, struct err *e)
{
	struct node_peer_status peer;
	struct node_pool pool;

	if (!vm->owner || store_volume_on(v, vm->owner))
		return 0;
	node_peer_status(api->node, vm->owner, &peer);
	if (!peer.heard || !peer.info.has_engine || !node_pool(api->node, vm->owner, v->pool, &pool) ||
	    pool.report.free >= v->size)
		return 0;
	return err_set_in(
		e, PROTO_E_CONFLICT, "vm",
		"the node of VM '%s' has too little space for a replica of volume '%s': %llu MiB free, %llu MiB "
		"needed; free some, or move the VM",
		vm->spec.name, v->name, (unsigned long long)(pool.report.free >> 20),
		(unsigned long long)((v->size + (1 << 20) - 1) >> 20));
}

int attachment_admit(struct api *api, const struct change *c, const char *vm, const struct volume_spec *volume,
		     struct err *e)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	int rc = 0;

	if (features_judge(api, c, &vm_kind) && spec_load_vm(api, vm, spec)) {
		spec->n_disks += spec->n_disks < VM_DISKS_MAX; /* the one that it may displace has not changed */
		spec->disks[spec->n_disks - 1] = *volume;
		memcpy(spec->disks[spec->n_disks - 1].volume, volume->name, sizeof volume->name);
		rc = features_admit(api, c, &vm_ops, spec, NULL, e);
	}
	free(spec);
	return rc;
}

/* Can the node of the running @vm get a replica of @v? */
static int check_usable(struct api *api, const struct store_vm *vm, const struct store_volume *v, struct err *e)
{
	return check_available(api, vm, v, e) < 0 ? e->code : check_space(api, vm, v, e);
}

int method_volume_attach(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_attachment body = {.owner = OWNER_DEFAULT};
	const struct store_vm *vm;
	struct store_volume v = {0};
	struct volume_spec spec;
	struct attachment a;

	if (read_request(api, params, &body, &v, e) < 0)
		return e->code;
	vm = find_vm(api, body.vm, e);
	if (!vm || scope_check(api, api->caller, VERB_WRITE, "vm", body.vm, e) < 0)
		return e->code;
	if (v.disk == VM_ATTACHED_DISK && strcmp(v.vm, body.vm) == 0 && store_attachment(api->store, &v, &a) &&
	    strcmp(a.owner, body.owner) == 0)
		return 0;
	if (check_free(api, &v, e) < 0 || check_vm(api, vm, &v, e) < 0 || check_settled(api, vm, e) < 0)
		return e->code;
	if (vm->spec.run && check_usable(api, vm, &v, e) < 0)
		return e->code;
	if (spec_load_volume(api, v.name, &spec) && attachment_admit(api, c, body.vm, &spec, e) < 0)
		return e->code;
	change_add(c, &command_attachment_type, &body);
	return 0;
}

int method_volume_detach(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_attachment body = {0};
	const struct store_vm *vm;
	struct store_volume v = {0};
	struct attachment a;

	if (read_request(api, params, &body, &v, e) < 0)
		return e->code;
	vm = node_find_vm(api->node, v.vm);
	if (!vm || vm->is_export || v.disk == VM_DETACHING_DISK || (body.vm[0] && strcmp(body.vm, v.vm) != 0))
		return 0;
	if (!store_attachment(api->store, &v, &a))
		return err_set_in(e, PROTO_E_CONFLICT, "name",
				  "volume '%s' is in the document of VM '%s'; remove it with `kedge vm disk rm`",
				  v.name, v.vm);
	if (body.owner[0] && strcmp(body.owner, a.owner) != 0)
		return refuse_other_owner(&v, &a, e);
	if (scope_check(api, api->caller, VERB_WRITE, "vm", v.vm, e) < 0 || check_settled(api, vm, e) < 0)
		return e->code;
	memcpy(body.vm, v.vm, sizeof body.vm);
	body.owner[0] = '\0';
	effect_add(c->effects, EFFECT_DETACH, "volume", v.name, "is detached from vm %s, and keeps its data", v.vm);
	change_add(c, &command_attachment_type, &body);
	return 0;
}

int attachments_check_serials(struct api *api, const struct msgpack_object *disks, const char *vm, const char *where,
			      struct err *e)
{
	const struct store_vm *row = node_find_vm(api->node, vm);
	struct disk_name names[VM_DISKS_MAX];
	char serial[DISK_SERIAL_BYTES];
	size_t n_attached = 0, n;
	const struct store_volume *attached = row ? node_attached(api->node, row, &n_attached) : NULL;

	n = n_attached ? apply_guest_serials(api, disks, vm, names) : 0;
	for (size_t k = 0; k < n_attached; k++) {
		attachment_serial(attached[k].name, serial);
		for (size_t i = 0; i < n; i++)
			if (strcmp(names[i].serial, serial) == 0 && strcmp(names[i].volume, attached[k].name) != 0)
				return err_field(e,
						 err_set(e, PROTO_E_CONFLICT,
							 "%s%sdisk '%s' would have the serial number of the attached "
							 "volume '%s'; choose another name",
							 where, where[0] ? ": " : "", names[i].name, attached[k].name),
						 "disks.%zu.name", i);
	}
	return 0;
}

/* ---- views ---- */

/* Empty unless it is about the guest that runs now. */
static struct peer_wait report_of(struct api *api, const struct store_vm *vm)
{
	struct peer_wait report = {0};

	if (vm && vm->owner)
		report = node_report_of(api->node, vm->owner, vm->spec.name);
	return vm && report.plugged_gen == vm->gen ? report : (struct peer_wait){0};
}

static bool is_plugged(const struct peer_wait *report, const struct store_volume *v, const struct attachment *a)
{
	char tag[ATTACHMENT_TAG_BYTES + 1];

	attachment_tag(v, a, tag);
	return v->disk == VM_ATTACHED_DISK && strstr(report->plugged, tag);
}

struct attachment_row {
	const char *volume;
	struct attachment stored;
	char serial[DISK_SERIAL_BYTES];
	bool is_plugged;
};

#define S struct attachment_row
static const struct result_key attachment_keys[] = {
	{"owner", RESULT_STRING, FROM(stored.owner)},
	{"serial", RESULT_STRING, FROM(serial)},
	{"plugged", RESULT_BOOLEAN, FROM(is_plugged), .help = "the running QEMU has the disk"},
	{0},
};
#undef S
const struct result attachment_result = {"Attachment", attachment_keys};

#define S struct attachment_row
static const struct result_key vm_attachment_keys[] = {
	{"volume", RESULT_STRING, FROM(volume)},
	{"", RESULT_KEYS, .of = &attachment_result},
	{0},
};
#undef S
const struct result vm_attachment_result = {"VmAttachment", vm_attachment_keys};

bool attachment_put(struct api *api, const struct store_volume *v, struct result_out *out)
{
	struct attachment_row row = {.volume = v->name};
	struct peer_wait report;

	if (!store_attachment(api->store, v, &row.stored))
		return false;
	report = report_of(api, node_find_vm(api->node, v->vm));
	attachment_serial(v->name, row.serial);
	row.is_plugged = is_plugged(&report, v, &row.stored);
	result_put_row(out, &row);
	return true;
}

void attachments_put(const void *row, struct result_out *out)
{
	const struct shown_vm *s = row;
	size_t n, i = 0;
	const struct store_volume *v = node_attached(s->api->node, s->vm, &n);

	while (i < n && attachment_put(s->api, &v[i], out))
		i++;
}

void attachments_add_live(struct api *api, const struct store_vm *vm, struct buf *ret)
{
	size_t n;

	(void)node_attached(api->node, vm, &n);
	if (n > 0) {
		const struct peer_wait report = report_of(api, vm);

		buf_printf(ret, "%zu %s", n, report.plugged);
	}
}

void attachment_judge(struct api *api, const struct store_volume *v, struct readiness *r)
{
	const struct store_vm *vm = v->disk == VM_ATTACHED_DISK ? node_find_vm(api->node, v->vm) : NULL;
	struct peer_wait report;
	struct attachment a;

	if (!vm || !vm->spec.run || !store_attachment(api->store, v, &a))
		return;
	report = report_of(api, vm);
	if (is_plugged(&report, v, &a))
		return;
	if (report.pending & PENDING_NO_SLOT)
		readiness_wait(r, NEEDS_REPAIR, "attached, but VM %s has no slot for it until it is restarted", v->vm);
	else if (vm->owner && v->primary != vm->owner)
		readiness_wait(r, NEEDS_NOTHING, "waiting for a replica on the node of VM %s", v->vm);
	else
		readiness_wait(r, NEEDS_NOTHING, "waiting to be plugged into VM %s", v->vm);
}
