/* SPDX-License-Identifier: Apache-2.0
 * Completes a container's document from a pull. */
#include "features/builds/api/feature.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/declared_volumes.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "proto/effects.h"
#include "features/containers/disks.h"
#include "store/vms/protect.h"
#include "base/derive.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct completion {
	struct api *api;
	struct change *change;
	const struct msgpack_object *doc, *disks;
	char name[NAME_BYTES_MAX], root[NAME_BYTES_MAX];
	struct vm_spec spec; /* of its disks, only what read_disks() sets */
	struct vm_container old;
	struct store_vm vm;    /* zero: it is new */
	bool lists_root;       /* that of any image */
	struct store_job pull; /* no ID: none is needed, or it is a dry run */
	struct store_job service_pulls[ARRAY_LEN(((struct vm_container *)0)->services)]; /* likewise */
};

static bool find_disk(const struct completion *x, const char *disk, struct store_volume *ret)
{
	char name[NAME_BYTES_MAX];

	(void)name_of_disk(x->name, disk, name);
	return store_volume(x->api->store, name, ret);
}

static void read_disks(struct completion *x)
{
	const struct msgpack_object *given;

	for (; (given = unpack_at(x->disks, x->spec.n_disks)); x->spec.n_disks++) {
		struct volume_spec *disk = &x->spec.disks[x->spec.n_disks];

		(void)unpack_str(unpack_key(given, "name"), disk->name, sizeof disk->name);
		(void)unpack_str(unpack_key(given, "image"), disk->image, sizeof disk->image);
		(void)unpack_str(unpack_key(given, "volume"), disk->volume, sizeof disk->volume);
		(void)unpack_u64(unpack_key(given, "size"), &disk->size);
	}
}

static bool has_blank_disk(const struct completion *x)
{
	for (const struct volume_spec *d = x->spec.disks; d < x->spec.disks + x->spec.n_disks; d++)
		if (container_mounts(&x->spec.container, d->name) && !d->image[0] && !d->volume[0] &&
		    !find_disk(x, d->name, &(struct store_volume){0}))
			return true;
	return false;
}

static int volume_size_cb(void *ctx, const char *disk, uint64_t *ret, struct err *)
{
	struct store_volume volume;

	*ret = !find_disk(ctx, disk, &volume) ? 0 : volume.grow_to ? volume.grow_to : volume.size;
	return 0;
}

static int image_cb(void *ctx, bool is_root, char ret[NAME_BYTES_MAX], uint64_t *ret_size, struct err *)
{
	const struct completion *x = ctx;
	struct store_image image;

	if (pulls_output(x->api, &x->pull, is_root ? "root" : "volume", &image)) {
		memcpy(ret, image.name, NAME_BYTES_MAX);
		*ret_size = image.size;
	}
	return 0;
}

static int service_image_cb(void *ctx, const struct container_service *service, char ret[NAME_BYTES_MAX],
			    uint64_t *ret_size, struct err *)
{
	const struct completion *x = ctx;
	struct store_image image;

	if (pulls_output(x->api, &x->service_pulls[service - x->spec.container.services], "root", &image)) {
		memcpy(ret, image.name, NAME_BYTES_MAX);
		*ret_size = image.size;
	}
	return 0;
}

/* A dry run pulls nothing, and assumes that the new image has the volumes of the present one. */
static bool declared_cb(void *ctx, char ret[PATH_BYTES_MAX])
{
	const struct completion *x = ctx;
	struct command_image_declaration found = {0};
	bool is_known = declared_by_root(x->api->store, x->name, &x->spec.container, &found) ||
			store_image_declaration(x->api->store, x->spec.disks[0].image, &found) ||
			(x->change->applying->dry_run && declared_by_root(x->api->store, x->name, &x->old, &found));

	text_fit(ret, PATH_BYTES_MAX, found.volumes);
	return is_known;
}

static bool is_update(const struct completion *x)
{
	return container_is_update(&x->old, &x->spec.container);
}

/* ---- the document ---- */

/* @keys has spaces around each key. */
static void copy_keys(const struct msgpack_object *map, const char *keys, bool only_those, struct pack *p)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		char text[NAME_BYTES_MAX] = "", word[NAME_BYTES_MAX + 2];

		(void)unpack_str(key, text, sizeof text);
		(void)snprintf(word, sizeof word, " %s ", text);
		if ((strstr(keys, word) != NULL) == only_those) {
			pack_copy(p, key);
			pack_copy(p, value);
		}
	}
}

static const struct msgpack_object *given_disk(const struct completion *x, const char *wanted)
{
	const struct msgpack_object *disk;
	char name[NAME_BYTES_MAX];

	for (size_t i = x->lists_root; (disk = unpack_at(x->disks, i)); i++)
		if (unpack_str(unpack_key(disk, "name"), name, sizeof name) && strcmp(name, wanted) == 0)
			break;
	return disk;
}

static void pack_disks(const struct completion *x, struct pack *p)
{
	pack_key(p, "disks");
	pack_array(p);
	for (size_t i = 0; i < x->spec.n_disks; i++) {
		const struct volume_spec *disk = &x->spec.disks[i];
		const struct msgpack_object *given = given_disk(x, disk->name);

		pack_map(p);
		pack_kv_str(p, "name", disk->name);
		if (given)
			copy_keys(given, " name size image ", false, p);
		else
			copy_keys(unpack_at(x->disks, 0),
				  container_disk_inherits(x->old.digest[0] && (i > 0 || !x->lists_root)), true, p);
		if (disk->size)
			pack_kv_u64(p, "size", disk->size);
		if (disk->image[0])
			pack_kv_str(p, "image", disk->image);
		pack_end(p);
	}
	pack_end(p);
}

/* The kernel is renewed together with the image. */
static void pack_boot_file(const struct completion *x, const char *key, const char *digest_key, const char *path,
			   struct pack *p)
{
	struct store_image image;

	if (x->old.digest[0] && (!is_update(x) || !x->pull.id[0])) {
		pack_kv_bool(p, key, true);
	} else if (pulls_output(x->api, &x->pull, key, &image)) {
		pack_kv_str(p, key, path);
		pack_kv_str(p, digest_key, image.digest);
	}
}

static void pack_container(const struct completion *x, struct pack *p)
{
	const struct msgpack_object *given = unpack_key(x->doc, "container");
	const struct vm_container *c = &x->spec.container;

	pack_key(p, "container");
	pack_map(p);
	copy_keys(given, " digest services volume-size ", false, p);
	pack_kv_str(p, "digest", c->digest);
	if (c->volume_size)
		pack_kv_u64(p, "volume-size", c->volume_size);
	if (c->n_services > 0) {
		pack_key(p, "services");
		pack_array(p);
		for (size_t i = 0; i < c->n_services; i++) {
			pack_map(p);
			copy_keys(unpack_at(unpack_key(given, "services"), i), " digest ", false, p);
			if (c->services[i].image[0])
				pack_kv_str(p, "digest", c->services[i].digest);
			pack_end(p);
		}
		pack_end(p);
	}
	pack_end(p);
}

static void pack_document(const struct completion *x, struct buf *ret)
{
	bool has_own_kernel = unpack_is_str(unpack_key(x->doc, "kernel_digest"));
	char cmdline[CMDLINE_BYTES_MAX] = "";
	struct pack p = {.out = ret};

	pack_map(&p);
	copy_keys(x->doc,
		  has_own_kernel ? " container disks cmdline "
				 : " container disks cmdline kernel initrd kernel_digest initrd_digest ",
		  false, &p);
	(void)unpack_str(unpack_key(x->doc, "cmdline"), cmdline, sizeof cmdline);
	pack_kv_str(&p, "cmdline", cmdline[0] ? cmdline : CONTAINER_CMDLINE);
	if (!has_own_kernel) {
		pack_boot_file(x, "kernel", "kernel_digest", CONTAINER_NODE_KERNEL, &p);
		pack_boot_file(x, "initrd", "initrd_digest", "/container/initrd.img", &p);
	}
	pack_container(x, &p);
	pack_disks(x, &p);
	pack_end(&p);
}

/* ---- further commands ---- */

static void move_output(const struct completion *x, const char *output)
{
	struct command_image_add add = {.copies = BUILD_COPIES};
	struct command_image_rm rm;
	struct store_image image;

	if (!pulls_output(x->api, &x->pull, output, &image))
		return;
	memcpy(rm.name, image.name, sizeof rm.name);
	memcpy(add.name, image.name, sizeof add.name);
	memcpy(add.digest, image.digest, sizeof add.digest);
	memcpy(add.format, image.format, sizeof add.format);
	add.bytes = image.bytes;
	add.size = image.size;
	add.node = (uint32_t)__builtin_ffsll((long long)store_holders(x->api->store, image.digest));
	scope_enter(x->change->applying->places.project, x->change);
	change_add(x->change, &command_image_rm_type, &rm);
	change_add(x->change, &command_image_add_type, &add);
}

/* The previous root stays, because it may hold data that should have been on a volume. */
/* Whether the container has, or has had, `root: fresh`. Its earlier root may then be the only copy of some data. */
static bool has_layers(const struct completion *x, const char *prefix)
{
	struct resource_key key = resource_key("volume", prefix);

	while (builds_next(x->api, &key) && strncmp(key.name, prefix, strlen(prefix)) == 0)
		if (strlen(key.name) == strlen(prefix) + CONTAINER_ROOT_DIGITS &&
		    key.name[strlen(key.name) - 1] == CONTAINER_LAYERED_MARK)
			return true;
	return container_is_layered(&x->spec.container);
}

static bool is_spared(const struct completion *x, const char *prefix, const char *disk)
{
	return container_has_root(&x->spec.container, disk) ||
	       (!container_is_service_root(disk) && disk[strlen(disk) - 1] != CONTAINER_LAYERED_MARK &&
		has_layers(x, prefix));
}

static void delete_older_roots(const struct completion *x)
{
	struct api *api = x->api;
	struct resource_key key = {.kind = "volume"};
	char prefix[2 * NAME_BYTES_MAX];
	size_t n = (size_t)snprintf(prefix, sizeof prefix, "%s." CONTAINER_ROOT_PREFIX, x->name);

	text_fit(key.name, sizeof key.name, prefix);
	while (builds_next(api, &key) && strncmp(key.name, prefix, n) == 0) {
		const char *disk = key.name + strlen(x->name) + 1;
		struct command_volume_delete body;
		struct store_volume v;

		if ((strlen(key.name) != n + CONTAINER_ROOT_DIGITS && !container_is_service_root(disk)) ||
		    strchr(disk, '.') || is_spared(x, prefix, disk) ||
		    !store_project_may_use(api->store, x->change->applying->places.project, "volume", key.name) ||
		    !store_volume(api->store, key.name, &v) || v.vm[0] || v.deleting ||
		    store_is_protected(api->store, "volume", v.name))
			continue;
		memcpy(body.name, v.name, sizeof body.name);
		change_add(x->change, &command_volume_delete_type, &body);
		effect_add(&x->change->applying->effects, EFFECT_ERASE, "volume", v.name,
			   "is erased: it is the root file system from two updates ago");
	}
}

/* Returns true if a volume is being filled from @image, or if a set or a document of the request names it. */
static bool is_image_needed(const struct completion *x, const char *image)
{
	const struct msgpack_object *doc, *disk;
	char name[NAME_BYTES_MAX];
	size_t n;

	for (const struct store_volume *v = node_volumes(x->api->node, &n); n > 0; v++, n--)
		if (v->filling && strcmp(v->image, image) == 0)
			return true;
	for (size_t i = 0; (doc = unpack_at(x->change->applying->places.documents, i)); i++) {
		doc = unpack_key(doc, "template") ? unpack_key(doc, "template") : doc;
		for (size_t k = 0; (disk = unpack_at(unpack_key(doc, "disks"), k)); k++)
			if (unpack_str(unpack_key(disk, "image"), name, sizeof name) && strcmp(name, image) == 0)
				return true;
	}
	return store_resource_users(x->api->store, "image", image, &(struct resource_key){0}, 1) > 0;
}

/* Removes the image with @digest that the command line has uploaded, unless it is still needed. */
static void remove_upload(const struct completion *x, const char *digest)
{
	const char *project = x->change->applying->places.project;
	struct command_image_rm rm, earlier;

	container_image_name(project, digest, rm.name);
	if (!store_image(x->api->store, rm.name, &(struct store_image){0}) || is_image_needed(x, rm.name) ||
	    scope_check(x->api, x->api->caller, VERB_WRITE, "image", rm.name, &(struct err){0}) < 0)
		return;
	for (size_t at = 0; apply_next_body(x->change, &command_image_rm_type, &at, &earlier);)
		if (strcmp(earlier.name, rm.name) == 0)
			return;
	change_add(x->change, &command_image_rm_type, &rm);
}

static void remove_replaced_uploads(const struct completion *x)
{
	char root[NAME_BYTES_MAX];

	if (strcmp(x->old.digest, x->spec.container.digest) != 0)
		remove_upload(x, x->old.digest);
	for (const struct container_service *s = x->old.services; s < x->old.services + x->old.n_services; s++) {
		container_service_root(&x->old, s, root);
		if (container_is_service_root(root) && !container_has_root(&x->spec.container, root))
			remove_upload(x, s->digest);
	}
}

/* Ends the guest in the entry that gives it another root. So no client needs to stop it, or to start it again. */
static int replace_image(const struct completion *x, struct err *e)
{
	struct command_vm_restart restart = {0};
	bool runs;

	delete_older_roots(x);
	remove_replaced_uploads(x);
	if (!x->vm.owner)
		return 0;
	x->change->applying->places.replaces_root = true;
	if (!x->vm.spec.run)
		return x->change->applying->dry_run
			       ? 0
			       : err_set(e, PROTO_E_NOT_YET,
					 "the VM is still stopping, so nothing has changed yet; repeat the request");
	if (unpack_bool(unpack_key(x->doc, "run"), &runs) && !runs)
		return 0;
	memcpy(restart.name, x->name, sizeof restart.name);
	change_add(x->change, &command_vm_restart_type, &restart);
	effect_add(&x->change->applying->effects, EFFECT_RESTART, "vm", x->name, EFFECT_TEXT_NEW_IMAGE);
	return 0;
}

/* ---- the hook ---- */

static bool lists_service_roots(struct completion *x)
{
	for (size_t i = 0; i < x->spec.container.n_services; i++) {
		char root[NAME_BYTES_MAX];

		container_service_root(&x->spec.container, &x->spec.container.services[i], root);
		if (!root[0] || !container_find_disk(&x->spec, root))
			return false;
	}
	return true;
}

/* False: there is nothing to complete. */
static bool examine(struct completion *x)
{
	bool is_same_image = strcmp(x->old.image, x->spec.container.image) == 0,
	     has_digest = x->spec.container.digest[0] != '\0';
	const char *first = x->spec.disks[0].name;

	if (is_same_image && !has_digest)
		memcpy(x->spec.container.digest, x->old.digest, sizeof x->old.digest);
	read_disks(x);
	x->lists_root = container_is_root(first);
	container_root_name(&x->spec.container, x->root);
	if (!has_digest || !x->lists_root || strcmp(first, x->root) != 0 || !lists_service_roots(x))
		return true;
	/* The command line adds no image for a dry run. */
	return has_blank_disk(x) && (!x->change->applying->dry_run || x->change->applying->is_documented);
}

/* Rights and policies judge a dry run of the document, so that a forbidden image is never pulled. */
static bool is_denied(const struct completion *x, struct err *e)
{
	struct change c = {.applying = xcalloc(1, sizeof *c.applying)};
	struct err refusal = {0};
	int rc;

	c.applying->places = x->change->applying->places;
	c.applying->places.existing = (struct nic_index){0};
	c.applying->places.effects = NULL;
	c.applying->dry_run = c.applying->places.is_dry_run = true;
	c.applying->places.downloads = false;
	c.applying->p.out = &c.result;
	memcpy(c.project, c.applying->places.project, sizeof c.project);
	rc = apply_in_project(x->api, &vm_ops, x->doc, "", &c, &refusal);
	change_free(&c);
	if (rc == PROTO_E_DENIED)
		*e = refusal;
	return rc == PROTO_E_DENIED;
}

static int resolve(struct completion *x, struct vm_container *c, struct store_job *ret_pull, struct err *e)
{
	int rc = pulls_resolve(x->api, x->change->applying, x->name, c, ret_pull, e);

	if (rc == PROTO_E_NOT_YET && is_denied(x, e)) {
		change_free(&((struct builds_state *)feature_state(x->api, builds_feature))->wanted);
		return PROTO_E_DENIED;
	}
	return rc;
}

static int obtain_image(struct completion *x, struct err *e)
{
	int rc = resolve(x, &x->spec.container, &x->pull, e);

	if (rc < 0)
		return rc;
	container_root_name(&x->spec.container, x->root);
	if (!store_project_exists(x->api->store, x->change->applying->places.project)) {
		move_output(x, "root");
		move_output(x, "volume");
	}
	return 0;
}

/* One after the other: each request waits for the first image that is missing. */
static int obtain_services(struct completion *x, struct err *e)
{
	struct vm_container *c = &x->spec.container, *one = xcalloc(1, sizeof *one);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->n_services; i++) {
		char root[NAME_BYTES_MAX];

		container_reuse_digests(c, &x->old);
		container_service_root(c, &c->services[i], root);
		if (root[0] && (strcmp(root, x->root) == 0 || find_disk(x, root, &(struct store_volume){0})))
			continue;
		memcpy(one->image, c->services[i].image, sizeof one->image);
		memcpy(one->digest, c->services[i].digest, sizeof one->digest);
		for (size_t k = 0; k < i; k++)
			if (x->service_pulls[k].id[0] && strcmp(c->services[k].digest, one->digest) == 0)
				x->service_pulls[i] = x->service_pulls[k];
		if (!x->service_pulls[i].id[0])
			rc = resolve(x, one, &x->service_pulls[i], e);
		memcpy(c->services[i].digest, one->digest, sizeof one->digest);
	}
	free(one);
	return rc;
}

static int complete(struct completion *x, struct buf *ret, struct err *e)
{
	struct container_supply supply = {x,
					  &x->old,
					  .volume_size = volume_size_cb,
					  .image = image_cb,
					  .declared = declared_cb,
					  .service_image = service_image_cb};
	int rc = 0;

	store_container_disks(x->api->store, x->name, &supply.present);
	if (x->vm.spec.name[0] && !x->old.image[0])
		return err_set_in(e, PROTO_E_EXISTS, "name",
				  "the VM exists and is not a container; choose another name");
	if (!x->old.digest[0] || !find_disk(x, x->root, &(struct store_volume){0}) || has_blank_disk(x))
		rc = obtain_image(x, e);
	if (rc == 0)
		rc = obtain_services(x, e);
	if (rc == 0)
		rc = container_complete_disks(&x->spec, &supply, e);
	if (rc == 0 && is_update(x))
		rc = replace_image(x, e);
	if (rc == 0)
		pack_document(x, ret);
	return rc;
}

/* A restore fills the disks itself, and a set has a complete template. Planning reports an invalid document. */
static bool applies_to(struct api *api, const struct change *c, const struct msgpack_object *doc)
{
	return unpack_is_str(unpack_key(unpack_key(doc, "container"), "image")) && api->caller->role != NET_ROLE_NODE &&
	       !c->owner && unpack_count(unpack_key(doc, "disks")) <= VM_DISKS_MAX;
}

int builds_complete_vm(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret,
		       struct err *e)
{
	struct completion *x;
	struct vm_spec *spec;
	struct mistake m;
	bool is_incomplete;
	int rc = 0;

	if (!applies_to(api, c, doc))
		return 0;
	x = xcalloc(1, sizeof *x);
	spec = xcalloc(1, sizeof *spec);
	*x = (struct completion){.api = api, .change = c, .doc = doc, .disks = unpack_key(doc, "disks")};
	if (unpack_str(unpack_key(doc, "name"), x->name, sizeof x->name) && name_is_valid(x->name) &&
	    kind_read_specs(&vm_kind, doc, false, spec, &m) == 0 && spec->container.image[0] &&
	    container_check(&spec->container, NULL, &m) == 0) {
		x->spec.container = spec->container;
		spec_of_vm(api->store, x->name, spec);
		x->old = spec->container;
		(void)store_vm(api->store, x->name, &x->vm);
		is_incomplete = examine(x);
		rc = x->lists_root ? pulls_check_digest(c->applying, &x->spec.container, &x->old, e) : 0;
		if (rc == 0 && is_incomplete)
			rc = complete(x, ret, e);
		else if (rc == 0 && is_update(x))
			rc = replace_image(x, e);
	}
	free(spec);
	free(x);
	return rc;
}
