/* SPDX-License-Identifier: Apache-2.0
 * Rows of the store and documents of apply as the specs of resource/, to tell what a document changes. */
#ifndef KEDGE_API_SPEC_H
#define KEDGE_API_SPEC_H

#include "agent/api/api.h"
#include "proto/result.h"

struct kind;
struct listing;
struct vm_spec;
struct volume_spec;
struct mistake;
struct msgpack_object;

/* [any] note_make() over @old, the bytes that the table `specs` has; none: nothing. */
int spec_note(const struct kind *k, const struct buf *old, const struct msgpack_object *doc, struct buf *ret,
	      struct mistake *m);

/* [loop] For RESULT_KEYS: put what the table `specs` has of the @k called @name. */
void spec_put(struct api *api, const struct kind *k, const char *name, struct result_out *out);
/* [loop] The same with `machine`, as the row of spec_vm_result. */
extern const struct result spec_vm_result;
void spec_put_vm(struct api *api, const struct store_vm *vm, struct result_out *out);

/* [loop] Append what @doc changes of an existing VM to @ret_fields, for struct reported_change. @v is what was read of
 * @doc. True: the VM runs, and some of that takes effect only at its next start. */
bool spec_tell_vm(struct api *api, const struct msgpack_object *doc, const struct command_vm_put *v,
		  const struct store_vm *old, struct buf *ret_fields);

/* [loop] The same of a volume. */
void spec_tell_volume(struct api *api, const struct msgpack_object *doc, const struct store_volume *old,
		      struct buf *ret_fields);

/* [loop] What spec_load_vm() will return once the flat document @doc is applied. */
void spec_result_vm(struct api *api, const struct msgpack_object *doc, const struct command_vm_put *v,
		    struct vm_spec *ret);
/* [loop] The same for a volume. True: it is a disk, and the result is its VM instead. */
bool spec_result_volume(struct api *api, const struct msgpack_object *doc, const char *name, struct volume_spec *ret,
			struct vm_spec *ret_vm);

/* [any] Append the differences of two specs of any kind to @ret_fields. */
void spec_tell(const struct kind *k, const void *from, const void *to, struct buf *ret_fields);

/* [loop] The `load`, `amend_yaml` and `is_embedded` operations of VMs and volumes (agent/api/kinds.h). */
bool spec_load_vm(struct api *api, const char *name, void *ret);
void spec_amend_vm(struct api *api, const void *spec, struct buf *text);
bool spec_load_volume(struct api *api, const char *name, void *ret);
bool spec_is_disk(struct api *api, const char *volume);

/* [any] Whether the guest of @vm, which includes its cloud-init files, gets a cloud-init disk. */
bool spec_has_cloud_init(const struct vm_spec *vm);

#endif
