/* SPDX-License-Identifier: Apache-2.0
 * The method vm.undelete. It applies the recorded definition like any other document, so that rights, policies, quotas
 * and conflicts of addresses are checked. */
#include "features/undelete/api/undelete.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/controller.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "base/derive.h"

#include <stdio.h>
#include <string.h>

#define OPTIONAL_PARTS " addresses networks cdrom passthrough placement "

struct revival {
	struct api *api;
	struct deleted_vm vm;
	char without[sizeof OPTIONAL_PARTS];
	struct buf effects;
};

/* @words has spaces around each. */
static bool has_word(const char *words, const char *word)
{
	char spaced[NAME_BYTES_MAX + 2];

	(void)snprintf(spaced, sizeof spaced, " %.63s ", word);
	return strstr(words, spaced) != NULL;
}

static int read_without(const struct msgpack_object *list, struct revival *r, struct err *e)
{
	for (size_t i = 0; i < unpack_count(list); i++) {
		size_t used = strlen(r->without);
		char part[NAME_BYTES_MAX];

		if (!unpack_str(unpack_at(list, i), part, sizeof part) || !name_is_valid(part) ||
		    !has_word(OPTIONAL_PARTS, part))
			return err_set_in(e, PROTO_E_INVALID, "without",
					  "only addresses, networks, cdrom, passthrough and placement can be left out");
		if (!has_word(r->without, part))
			CHECK(snprintf(r->without + used, sizeof r->without - used, "%s ", part) > 0);
	}
	return 0;
}

/* ---- the document ---- */

static void copy_fields(const struct msgpack_object *map, const char *except, struct pack *p)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		if (!unpack_str(key, name, sizeof name) || has_word(except, name))
			continue;
		pack_key(p, name);
		pack_copy(p, value);
	}
}

static bool is_own_volume(const struct revival *r, const struct deleted_disk *disk, const struct store_volume *v)
{
	char own[NAME_BYTES_MAX];

	return name_of_disk(r->vm.spec.name, disk->name[0] ? disk->name : "firmware", own) && strcmp(own, v->name) == 0;
}

static void pack_disk(struct revival *r, const struct deleted_disk *disk, const struct store_volume *v, struct pack *p)
{
	struct buf spec = {0};
	struct unpack u;

	(void)store_spec(r->api->store, "volume", v->name, &spec);
	pack_map(p);
	pack_kv_str(p, "name", disk->name);
	if (!is_own_volume(r, disk, v))
		pack_kv_str(p, "volume", v->name);
	pack_kv_u64(p, "size", v->grow_to ? v->grow_to : v->size);
	pack_kv_u64(p, "replicas", v->replicas);
	pack_kv_bool(p, "encrypted", v->encrypted);
	copy_fields(kind_open(&u, &spec), "", p);
	pack_end(p);
	unpack_free(&u);
	buf_free(&spec);
}

static void keep_stopped(struct revival *r, const char *why, const char *name)
{
	r->vm.spec.run = false;
	effect_add(&r->effects, EFFECT_WARNING, "vm", r->vm.spec.name, "stays stopped, because %s%s", why, name);
}

/* Apply adds the firmware volume itself. */
static void pack_disks(struct revival *r, struct pack *p)
{
	struct store_volume v;

	pack_key(p, "disks");
	pack_array(p);
	for (const struct deleted_disk *disk = r->vm.disks; disk < r->vm.disks + r->vm.n_disks; disk++) {
		bool exists = store_deleted_volume(r->api->store, disk, &v);

		if (!disk->name[0] && !(exists && is_own_volume(r, disk, &v)))
			keep_stopped(r, "it has lost its UEFI variables and its TPM", "");
		else if (!exists)
			keep_stopped(r, "it lacks the erased disk ", disk->name);
		else if (disk->name[0])
			pack_disk(r, disk, &v, p);
	}
	pack_end(p);
}

/* A new VM would get other defaults for the omitted fields. */
static void pack_stored(const struct revival *r, const struct msgpack_object *stored, struct pack *p)
{
	const struct msgpack_object *nics = has_word(r->without, "networks") ? NULL : unpack_key(stored, "networks");
	char except[2 * sizeof r->without];

	(void)snprintf(except, sizeof except, "%snetworks ", r->without);
	copy_fields(stored, except, p);
	if (!unpack_key(stored, "hardware"))
		pack_kv_u64(p, "hardware", 1);
	if (!unpack_key(stored, "firmware"))
		pack_kv_str(p, "firmware", "bios");
	pack_key(p, "networks");
	pack_array(p);
	for (size_t i = 0; i < unpack_count(nics); i++) {
		pack_map(p);
		copy_fields(unpack_at(nics, i), has_word(r->without, "addresses") ? " address prefix gateway " : "", p);
		pack_end(p);
	}
	pack_end(p);
}

/* Frees @text. */
static void pack_seed(const char *key, struct buf *text, struct pack *p)
{
	if (text->len > 0) {
		pack_key(p, key);
		pack_bin(p, text->data, text->len);
	}
	buf_free(text);
}

static void pack_document(struct revival *r, struct pack *p)
{
	struct buf spec = {0}, user_data = {0}, meta_data = {0};
	const struct deleted_vm *vm = &r->vm;
	struct unpack u;

	store_deleted_definition(r->api->store, vm->spec.uuid, &spec, &user_data, &meta_data);
	pack_map(p);
	pack_kv_str(p, "kind", "vm");
	pack_kv_str(p, "name", vm->spec.name);
	pack_kv_str(p, "project", vm->project);
	pack_disks(r, p);
	pack_kv_bool(p, "run", vm->spec.run);
	pack_kv_u64(p, "vcpus", vm->spec.vcpus);
	pack_kv_u64(p, "memory", vm->spec.memory_bytes);
	pack_kv_u64(p, "priority", vm->spec.priority);
	pack_kv_str(p, "kernel", vm->spec.kernel);
	pack_kv_str(p, "kernel_digest", vm->kernel_digest[0] ? vm->kernel_digest : NULL);
	pack_kv_str(p, "initrd", vm->spec.initrd);
	pack_kv_str(p, "initrd_digest", vm->initrd_digest[0] ? vm->initrd_digest : NULL);
	pack_kv_str(p, "cmdline", vm->spec.cmdline);
	pack_seed("user_data", &user_data, p);
	pack_seed("meta_data", &meta_data, p);
	pack_stored(r, kind_open(&u, &spec), p);
	pack_end(p);
	unpack_free(&u);
	buf_free(&spec);
}

/* ---- the entry ---- */

/* The user has no document to correct. */
static int suggest_without(int rc, struct err *e)
{
	char part[ERR_FIELD_BYTES];

	(void)snprintf(part, sizeof part, "%.*s", (int)strcspn(e->keys.field, "."), e->keys.field);
	if (strcmp(part, "networks") == 0 && strstr(e->keys.field, ".address"))
		text_fit(part, sizeof part, "addresses");
	if (!has_word(OPTIONAL_PARTS, part))
		return rc;
	return err_field(e, err_wrap(e, rc, "correct this, or undelete --without %s", part), "without.%s", part);
}

static int apply_definition(struct revival *r, struct change *c, struct err *e)
{
	struct buf request = {0};
	struct pack p = {.out = &request};
	struct unpack u;
	int rc;

	pack_map(&p);
	pack_kv_str(&p, "leftover_disks", "reuse");
	pack_key(&p, "documents");
	pack_array(&p);
	pack_document(r, &p);
	pack_end(&p);
	pack_end(&p);
	memcpy(c->revived.name, r->vm.spec.name, sizeof c->revived.name);
	memcpy(c->revived.uuid, r->vm.spec.uuid, sizeof c->revived.uuid);
	memcpy(c->revived.machine, r->vm.spec.machine, sizeof c->revived.machine);
	c->until = USEC_INFINITY;
	rc = apply_documents(r->api, kind_open(&u, &request), c, e);
	unpack_free(&u);
	buf_free(&request);
	return rc < 0 ? suggest_without(rc, e) : 0;
}

/* The guest may know its disks by them. */
static void keep_serial_numbers(struct revival *r, struct change *c)
{
	for (const struct deleted_disk *disk = r->vm.disks; disk < r->vm.disks + r->vm.n_disks; disk++) {
		struct disk_name record = {0};
		struct buf status = {0};
		struct store_volume v;

		if (!disk->name[0] || !store_deleted_volume(r->api->store, disk, &v))
			continue;
		memcpy(record.vm, r->vm.spec.name, sizeof record.vm);
		memcpy(record.name, disk->name, sizeof record.name);
		memcpy(record.serial, disk->serial, sizeof record.serial);
		store_status_pack(&disk_name_type, &record, &status);
		change_add(c, &command_resource_own_type,
			   &(struct command_resource_own){resource_key("volume", v.name),
							  .status = {status.data, status.len}});
		buf_free(&status);
	}
}

#define S struct revival
static const struct result_key undelete_keys[] = {
	{"name", RESULT_STRING, FROM(vm.spec.name)},
	{"uuid", RESULT_STRING, FROM(vm.spec.uuid)},
	{"", RESULT_KEYS, FROM(effects), .of = &effects_result},
	{0},
};
#undef S
const struct result undelete_result = {"VmUndeleted", undelete_keys};

static void report(struct revival *r, struct change *c)
{
	const struct resource_key key = resource_key("vm", r->vm.spec.name);

	controller_add_event(c, &key, "undeleted");
	if (r->vm.spec.run)
		effect_add(&r->effects, EFFECT_START, "vm", key.name, "is started");
	buf_append(&r->effects, c->applying->effects.data, c->applying->effects.len);
	if (c->effects)
		buf_append(c->effects, r->effects.data, r->effects.len);
	c->result.len = 0;
	result_encode(&undelete_result, r, &c->result);
}

int method_vm_undelete(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct revival r = {.api = api, .without = " "};
	char name[NAME_BYTES_MAX] = "";
	bool stays_stopped = false;
	int rc;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	(void)unpack_bool(unpack_key(params, "no_start"), &stays_stopped);
	rc = deleted_find(api, name, &r.vm, e);
	if (rc == PROTO_E_NOT_FOUND) {
		deleted_add_not_found(name, c);
		return 0;
	}
	if (rc < 0 || scope_check_in(api->caller, VERB_WRITE, "vm", r.vm.project, e) < 0 ||
	    read_without(unpack_key(params, "without"), &r, e) < 0)
		return e->code;
	if (store_deleted_check(api->store, &r.vm, e) < 0)
		return err_wrap(e, e->code, "undelete VM '%s'", r.vm.spec.name);
	r.vm.spec.run &= !stays_stopped;
	if (r.vm.role == DELETED_REPLICATED)
		keep_stopped(&r, "the other site may have taken it over; check `kedge site vms` there", "");
	rc = apply_definition(&r, c, e);
	if (rc == 0) {
		keep_serial_numbers(&r, c);
		report(&r, c);
	}
	buf_free(&r.effects);
	return rc;
}
