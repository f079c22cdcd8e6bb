/* SPDX-License-Identifier: Apache-2.0
 * The method image.capture, which makes an image from a disk of a stopped VM. */
#include "agent/api/feature.h"

#include "agent/api/objects/jobs.h"
#include "agent/api/requests/scope.h"
#include "features/templates/api/capture.h"
#include "store/vms/protect.h"
#include "store/vms/condition.h"

#include <stdio.h>
#include <string.h>

#define COPIES_DEFAULT 2

struct request_spec {
	struct command_job_create job;
	struct store_vm vm;
	char project[NAME_BYTES_MAX], volume[VOLUME_NAME_ID];
	uint64_t copies;
	bool needs_uefi;
};

static int check_condition(struct api *api, const struct store_vm *vm, struct err *e)
{
	const char *name = vm->spec.name;

	switch (store_vm_condition(api->store, vm)) {
	case VM_IS_EXPORT:
	case VM_IS_DELETING:
		return err_set_in(e, PROTO_E_NOT_FOUND, "vm", "VM '%s' not found (kedge vm ls)", name);
	case VM_IS_ISOLATED:
	case VM_IS_ISOLATED_STANDBY:
		(void)err_set_in(e, PROTO_E_CONFLICT, "vm", "VM '%s' is isolated, but its copies would not be", name);
		return err_suggest(e, PROTO_E_CONFLICT, "vm.reconnect", name, "; run `kedge vm reconnect %s` first",
				   name);
	case VM_IS_RESTORING:
		return err_set_in(e, PROTO_E_CONFLICT, "vm",
				  "VM '%s' is being restored; try again when that is complete (kedge job ls)", name);
	case VM_IS_TEST_COPY:
	case VM_IS_STANDBY:
	case VM_IS_ORDINARY:
		break;
	}
	if (vm->owner || vm->spec.run)
		return err_suggest(e, err_set_in(e, PROTO_E_CONFLICT, "vm", "VM '%s' is not stopped", name), "vm.stop",
				   name, "; run `kedge vm stop %s --wait` first", name);
	return 0;
}

static int read_vm(struct api *api, const struct msgpack_object *params, struct request_spec *ret, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	int rc;

	(void)unpack_str(unpack_key(params, "vm"), name, sizeof name);
	rc = scope_check(api, api->caller, VERB_WRITE, "vm", name, e);
	if (rc < 0)
		return err_field(e, rc, "vm");
	if (!store_vm(api->store, name, &ret->vm) || !store_project_of(api->store, "vm", name, ret->project))
		return err_set_in(e, PROTO_E_NOT_FOUND, "vm", "VM '%s' not found (kedge vm ls)", name);
	rc = scope_check_in(api->caller, VERB_WRITE, "image", ret->project, e);
	return rc < 0 ? rc : check_condition(api, &ret->vm, e);
}

static int read_disk(struct api *api, const struct msgpack_object *params, struct request_spec *ret, struct err *e)
{
	const char *vm = ret->vm.spec.name;
	struct disk_name names[VM_DISKS_MAX];
	char name[NAME_BYTES_MAX] = "";
	bool decrypts = false;
	size_t all, n, i = 0;
	const struct store_volume *disks = node_disks(api->node, &ret->vm, &all);

	n = store_disk_names(api->store, disks, all, names);
	if (n == 0)
		return err_set_in(e, PROTO_E_INVALID, "vm", "VM '%s' has no disks", vm);
	(void)unpack_str(unpack_key(params, "disk"), name, sizeof name);
	while (unpack_key(params, "disk") && i < n && strcmp(names[i].name, name) != 0)
		i++;
	if (i == n)
		return err_set_in(e, PROTO_E_NOT_FOUND, "disk", "VM '%s' has no disk '%s' (kedge vm disk ls %s)", vm,
				  name, vm);
	if (disks[i].filling)
		return err_set_in(e, PROTO_E_CONFLICT, "disk",
				  "volume '%s' is being initialized or restored; try again when that is complete",
				  disks[i].name);
	(void)unpack_bool(unpack_key(params, "decrypt"), &decrypts);
	if (disks[i].encrypted && !decrypts && store_level(api->store) < FEATURE_ENCRYPTED_FILES) {
		(void)err_set_in(e, PROTO_E_CONFLICT, "decrypt",
				 "volume '%s' is encrypted, but images are not until the upgrade is complete",
				 disks[i].name);
		return err_needs_consent(e, e->code, "decrypt", "; accept that with --decrypt, or use kedge vm clone");
	}
	memcpy(ret->volume, disks[i].id, sizeof ret->volume);
	ret->needs_uefi = i == 0 && disks[all - 1].disk == VM_FIRMWARE_DISK;
	(void)snprintf(ret->job.summary, sizeof ret->job.summary, "%.63s disk %.63s", vm, names[i].name);
	return 0;
}

static int read_image(struct api *api, const struct msgpack_object *params, struct request_spec *ret, struct err *e)
{
	char *name = ret->job.object;

	if (!unpack_str(unpack_key(params, "name"), name, sizeof ret->job.object) || !name_is_valid(name))
		return err_set_in(e, PROTO_E_INVALID, "name",
				  "invalid name: use at most 63 letters, digits, '.', '_' and '-'");
	(void)unpack_u64(unpack_key(params, "copies"), &ret->copies);
	if (ret->copies < 1 || ret->copies > NODES_MAX)
		return err_set_in(e, PROTO_E_INVALID, "copies", "copies must be from 1 to %d", NODES_MAX);
	if (store_image(api->store, name, &(struct store_image){0}))
		return err_set_in(e, PROTO_E_EXISTS, "name", "image '%s' already exists: remove it first", name);
	return 0;
}

/* A repeated request finds its job, whatever has become of the VM. */
static int capture(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct request_spec r = {.job.kind = CAPTURE_JOB, .copies = COPIES_DEFAULT};
	struct buf spec = {0};
	struct pack p = {.out = &spec};

	jobs_derive_id(params, r.job.id);
	result_encode(&job_id_result, &(struct job_reference){r.job.id}, &c->result);
	if (store_job(api->store, r.job.id, &(struct store_job){0}))
		return 0;
	if (read_vm(api, params, &r, e) < 0 || read_disk(api, params, &r, e) < 0 || read_image(api, params, &r, e) < 0)
		return e->code;
	pack_map(&p);
	pack_kv_str(&p, "volume", r.volume);
	pack_kv_u64(&p, "gen", r.vm.gen);
	pack_kv_u64(&p, "copies", r.copies);
	pack_kv_bool(&p, "uefi", r.needs_uefi);
	pack_end(&p);
	r.job.spec = (struct message_bin){spec.data, spec.len};
	scope_enter(r.project, c);
	change_add(c, &command_job_create_type, &r.job);
	buf_free(&spec);
	return 0;
}

static const struct param params_capture[] = {
	{"name", PARAM_STRING, "the name of the new image", .required = true},
	{"vm", PARAM_STRING, "a stopped VM, whose project owns the image", .required = true},
	{"disk", PARAM_STRING, .help = "the name of its disk; default: the first"},
	{"copies", PARAM_INTEGER, .help = "the number of nodes that store the image"},
	{"decrypt", PARAM_BOOLEAN,
	 .help = "during an upgrade, accept that the image of an encrypted disk is not encrypted"},
	{0},
};

static const struct method methods[] = {
	{"image.capture", METHOD_DERIVED, VERB_WRITE, "image", params_capture, .is_strict = true,
	 .scope = SCOPE_FILTERED, .change = capture, .result = &job_id_result,
	 .summary = "Make an image from a disk of a stopped VM"},
	{0},
};

static const struct job_kind *const jobs[] = {&capture_job, NULL};

const struct feature templates_feature[] = {{.methods = methods, .jobs = jobs}};
