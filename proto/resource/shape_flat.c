/* SPDX-License-Identifier: Apache-2.0
 * Specs in the flat shape. */
#include "proto/resource/internal.h"
#include "proto/resource/kinds.h"
#include "proto/resource/note.h"
#include "proto/resource/shape.h"
#include "proto/resource/spec.h"
#include "proto/resource/write.h"

#include <stdlib.h>
#include <string.h>

bool shape_has_flat(const struct kind *k)
{
	return k == &vm_kind || k == &volume_kind || k == &network_kind || k->sample_vm;
}

/* Does @o have a group, a size with a unit or an unknown key? */
static bool needs_table(const struct kind *k, const struct msgpack_object *o)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(o, i, &key, &value); i++) {
		char name[NAME_BYTES_MAX];
		const struct field *f = unpack_str(key, name, sizeof name) ? kind_field(k, name) : NULL;

		if (!f || f->type == FIELD_LATER)
			return true;
		if (f->in_specs)
			continue;
		if (f->type == FIELD_GROUP || (f->type == FIELD_SIZE && unpack_is_str(value)))
			return true;
		for (size_t item = 0; f->type == FIELD_LIST && unpack_at(value, item); item++)
			if (needs_table(f->of, unpack_at(value, item)))
				return true;
	}
	return false;
}

bool shape_is_flat(const struct kind *k, const struct msgpack_object *doc)
{
	static const char *const flat_keys[] = {"where",   "kernel",   "kernel_digest", "initrd",   "initrd_digest",
						"cmdline", "priority", "user_data",     "meta_data"};

	if (k->sample_vm)
		return unpack_key(doc, "member") != NULL;
	if (!shape_has_flat(k))
		return false;
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->type == FIELD_GROUP && !f->in_specs && unpack_key(doc, f->name))
			return false;
	for (size_t i = 0; i < ARRAY_LEN(flat_keys); i++)
		if (unpack_key(doc, flat_keys[i]))
			return true;
	return !needs_table(k, doc);
}

/* An existing volume keeps the fields that are omitted. */
static void pack_volume(struct pack *p, const struct kind *k, const struct volume_spec *v)
{
	if (v->size)
		pack_kv_u64(p, "size", v->size);
	if (v->volume[0])
		pack_kv_str(p, "volume", v->volume);
	if (kind_said(k, v, "replicas"))
		pack_kv_u64(p, "replicas", v->replicas);
	if (v->image[0])
		pack_kv_str(p, "image", v->image);
	if (v->encrypted || kind_said(k, v, "encrypted"))
		pack_kv_bool(p, "encrypted", v->encrypted);
	if (v->pool[0] && (pool_stored(v->pool)[0] || kind_said(k, v, "pool")))
		pack_kv_str(p, "pool", v->pool);
	note_say(k, v, false, p);
	if (!kind_said(k, v, "nodes"))
		return;
	pack_key(p, "nodes");
	pack_array(p);
	for (size_t i = 0; i < v->n_nodes; i++)
		pack_str(p, v->nodes[i]);
	pack_end(p);
}

/* A path and its digest, or true to keep the current file. */
static void pack_file(struct pack *p, const char *key, const char *path, const char *digest_key, const char *digest)
{
	if (strcmp(path, VALUE_KEPT) == 0) {
		pack_kv_bool(p, key, true);
		return;
	}
	pack_kv_str(p, key, path);
	pack_kv_str(p, digest_key, digest);
}

static void pack_vm(struct pack *p, const struct vm_spec *vm, const struct shape_files *files)
{
	pack_kv_u64(p, "vcpus", vm_spec_vcpus(vm));
	if (vm->memory || vm->size[0])
		pack_kv_u64(p, "memory", vm_spec_memory(vm));
	if (kind_said(&vm_kind, vm, "run"))
		pack_kv_bool(p, "run", vm->run);
	pack_file(p, "kernel", vm->boot.kernel, "kernel_digest", files->digest(files->ctx, vm->boot.kernel));
	pack_file(p, "initrd", vm->boot.initrd, "initrd_digest", files->digest(files->ctx, vm->boot.initrd));
	pack_kv_str(p, "cmdline", vm->boot.cmdline);
	pack_kv_u64(p, "priority", vm->ha.priority);
	note_say(&vm_kind, vm, true, p);
	pack_key(p, "disks");
	pack_array(p);
	for (size_t i = 0; i < vm->n_disks; i++) {
		pack_map(p);
		pack_kv_str(p, "name", vm->disks[i].name);
		pack_volume(p, &disk_kind, &vm->disks[i]);
		pack_end(p);
	}
	pack_end(p);
}

static int pack_seed(struct pack *p, const char *key, const char *path, const struct shape_files *files, struct err *e)
{
	struct buf text = {0};
	int rc = 0;

	if (strcmp(path, VALUE_KEPT) == 0) {
		pack_kv_bool(p, key, true);
	} else if (path[0]) {
		rc = files->read(files->ctx, key, path, &text, e);
		pack_key(p, key);
		pack_bin(p, text.data, text.len);
	}
	buf_free(&text);
	return rc;
}

/* A sample member carries the template's files, and shows which of its fields were omitted. */
static int pack_member(const struct kind *k, const void *spec, const struct shape_files *files, struct pack *p,
		       struct err *e)
{
	struct vm_spec *vm = k->sample_vm(spec);
	int rc;

	pack_key(p, "member");
	pack_map(p);
	rc = shape_pack_flat(&vm_kind, vm, files, p, e);
	pack_end(p);
	free(vm);
	return rc;
}

int shape_pack_flat(const struct kind *k, const void *spec, const struct shape_files *files, struct pack *p,
		    struct err *e)
{
	const char *project = kind_spec_project(k, spec);

	pack_kv_str(p, "kind", k->name);
	pack_kv_str(p, "name", kind_spec_name(k, spec));
	if (project && project[0])
		pack_kv_str(p, "project", project);
	if (k == &vm_kind) {
		const struct vm_spec *vm = spec;

		pack_vm(p, vm, files);
		if (pack_seed(p, "user_data", vm->cloud_init.user_data, files, e) < 0 ||
		    pack_seed(p, "meta_data", vm->cloud_init.meta_data, files, e) < 0)
			return PROTO_E_INVALID;
	} else if (k == &volume_kind) {
		pack_volume(p, k, spec);
	} else {
		note_say(k, spec, true, p);
	}
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->is_secret)
			pack_kv_str(p, f->name, &MEMBER_AT(char, spec, f->offset));
	return k->sample_vm ? pack_member(k, spec, files, p, e) : 0;
}
