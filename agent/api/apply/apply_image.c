/* SPDX-License-Identifier: Apache-2.0
 * The images of new volumes, and the replacement of a system disk.
 *
 * If a request allows it, another image on the first disk of a VM replaces that disk. The old volume VM.DISK is
 * detached and renamed to VM.DISK-IMAGE in the entry that creates the new one. A return to that image renames it back.
 * While the VM is placed, the new volume gets such a name instead, and a job exchanges the two. */
#include "agent/api/apply/apply_image.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_encrypted.h"
#include "agent/api/objects/effects.h"
#include "agent/api/apply/spec.h"
#include "agent/api/vms/system_disk.h"
#include "base/container_names.h"
#include "proto/effects.h"

#include <stdio.h>
#include <string.h>

/* The store looks once more: this is for a message with its place, and for --dry-run. */
int apply_check_image(struct api *api, const struct apply_places *places, const struct wanted *w, const char *where,
		      struct err *e)
{
	struct store_image image;
	char why[200];

	if (w->image[0] == '\0')
		return 0;
	if (!store_image(api->store, w->image, &image)) {
		bool has_source = store_resource(api->store, IMAGE_SOURCE_KIND, w->image, &(struct store_resource){0});

		if (!places->downloads && apply_count(places->documents, IMAGE_SOURCE_KIND, w->image) > 0)
			return 0;
		(void)err_set(e, PROTO_E_NOT_FOUND, "%s%svolume '%s': image '%s' %s", where, where[0] ? ": " : "",
			      w->name, w->image,
			      has_source ? "is not downloaded yet (kedge image-source ls)"
					 : "not found (kedge image ls)");
		return proto_error_reference(e, PROTO_E_NOT_FOUND, "image");
	}
	if (image.size <= w->size)
		return 0;
	(void)snprintf(why, sizeof why, "too small for image '%s', which needs %llu MiB", w->image,
		       (unsigned long long)((image.size + (1 << 20) - 1) >> 20));
	return wanted_refuse(e, where, w->name, "size", why);
}

/* Only a dry run can lack the image. */
void apply_add_image(struct api *api, const struct wanted *w, const char *id, struct change *c)
{
	struct command_volume_image body = {0};

	if (w->image[0] == '\0' || !store_image(api->store, w->image, &(struct store_image){0}))
		return;
	memcpy(body.id, id, sizeof body.id);
	memcpy(body.image, w->image, sizeof body.image);
	change_add(c, &command_volume_image_type, &body);
}

/* ---- system disks ---- */

/* A disk without an image, such as a restored one, may be of any version. */
bool apply_replaces_disk(const struct apply_places *places, const struct wanted *w, size_t number,
			 const struct store_volume *old)
{
	return number == 0 && places->system_disks != SYSTEM_DISKS_FIXED && old->vm[0] && old->disk == 0 &&
	       !unpack_key(w->doc, "volume") && w->image[0] && old->image[0] && strcmp(w->image, old->image) != 0 &&
	       !container_is_read_once(old->name);
}

static bool is_set_aside(struct api *api, const struct apply_places *places, const char *disk,
			 const struct store_volume *v)
{
	char name[NAME_BYTES_MAX];

	system_disk_name_aside(disk, v->image, name);
	return strcmp(v->name, name) == 0 && !v->vm[0] && !v->deleting &&
	       store_project_may_use(api->store, places->project, "volume", v->name);
}

static void sort_earlier(struct api *api, struct apply_places *places, const struct wanted *w, struct store_volume *ret,
			 struct change *c)
{
	size_t n;

	*ret = (struct store_volume){0};
	for (const struct store_volume *v = node_volumes(api->node, &n); n > 0; v++, n--) {
		struct command_volume_delete body;

		if (!is_set_aside(api, places, w->name, v))
			continue;
		if (strcmp(v->image, w->image) == 0) {
			*ret = *v;
		} else if (places->system_disks == SYSTEM_DISKS_REPLACE &&
			   !store_is_protected(api->store, "volume", v->name)) {
			memcpy(body.name, v->name, sizeof body.name);
			change_add(c, &command_volume_delete_type, &body);
			effect_add(places->effects, EFFECT_ERASE, "volume", v->name,
				   "is erased: it is an earlier system disk");
		}
	}
}

static int check_replaceable(struct api *api, struct apply_places *places, const struct store_volume *old,
			     const char *aside, const char *where, struct err *e)
{
	if (places->is_protected && store_protects_disk(api->store, old))
		return err_set(e, PROTO_E_CONFLICT, PROTECTED_DISK, old->vm, old->name);
	if (store_is_evidence(api->store, old))
		return err_set(e, PROTO_E_CONFLICT, ISOLATED_DISK, old->vm, old->name);
	if (store_volume(api->store, aside, &(struct store_volume){0}))
		return err_set(e, PROTO_E_EXISTS, "volume '%s' is in the way of the old system disk; delete it", aside);
	if (!node_find_vm(api->node, old->vm)->owner || places->is_dry_run ||
	    store_level(api->store) >= FEATURE_PROCEDURE_JOBS)
		return 0;
	return err_suggest(e,
			   err_set(e, PROTO_E_NOT_YET,
				   "%s%svm '%s' " EFFECT_TEXT_NEW_DISK
				   ", which the cluster does only after the rollback window",
				   where, where[0] ? ": " : "", old->vm),
			   "vm.stop", old->vm, " (kedge vm stop %s)", old->vm);
}

int apply_set_disk_aside(struct api *api, struct apply_places *places, const struct store_volume *old,
			 const char *where, struct wanted *w, struct store_volume *ret_earlier, struct change *c,
			 struct err *e)
{
	char aside[NAME_BYTES_MAX];

	CHECK(old->disk == 0 && strcmp(old->name, w->name) == 0);
	system_disk_name_aside(old->name, old->image, aside);
	if (check_replaceable(api, places, old, aside, where, e) < 0)
		return e->code;
	sort_earlier(api, places, w, ret_earlier, c);
	if (node_find_vm(api->node, old->vm)->owner) {
		effect_add(places->effects, EFFECT_RESTART, "vm", old->vm, EFFECT_TEXT_NEW_DISK);
		system_disk_add_job(old, w->image, places->vm.run, c);
		system_disk_name_aside(old->name, w->image, w->name);
		places->replaces_root = true;
	} else {
		system_disk_set_aside(old, c);
		if (ret_earlier->id[0])
			system_disk_add_rename(ret_earlier, w->name, c);
		memcpy(ret_earlier->name, w->name, sizeof w->name);
	}
	effect_add(places->effects, EFFECT_REPLACE, "volume", old->name, "is replaced by %s image %s, and stays as %s",
		   ret_earlier->id[0] ? "the earlier disk with" : "a new disk from", w->image, aside);
	w->replicas = w->has_replicas ? w->replicas : old->replicas;
	w->encrypted = w->has_encrypted ? w->encrypted : old->encrypted || encrypted_is_site_default(api->store);
	if (!w->has_nodes)
		memcpy(w->nodes, old->nodes, sizeof w->nodes);
	return 0;
}

/* The VM may be stopped only for the job, so no document may take that for its wanted state. */
int apply_await_system_disk(struct api *api, const char *where, const char *vm, struct err *e)
{
	const struct store_job *job = system_disk_find_job(api, vm);

	if (!job)
		return 0;
	return err_set(e, PROTO_E_NOT_YET, "%s%svm '%s' is getting its new system disk (kedge job show %s)", where,
		       where[0] ? ": " : "", vm, job->id);
}

void apply_inherit_spec(struct api *api, const char *predecessor, const struct wanted *w, struct change *c)
{
	struct command_spec body = {.kind = "volume"};
	struct buf old = {0}, merged = {0};
	struct mistake m;

	(void)store_spec(api->store, body.kind, predecessor, &old);
	if (spec_note(&disk_kind, &old, w->doc, &merged, &m) == 0 && merged.len > 0) {
		memcpy(body.name, w->name, sizeof body.name);
		body.spec = (struct message_bin){merged.data, merged.len};
		change_add(c, &command_spec_type, &body);
	}
	buf_free(&old);
	buf_free(&merged);
}
