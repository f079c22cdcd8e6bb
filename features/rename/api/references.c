/* SPDX-License-Identifier: Apache-2.0
 * Finds the objects that name a VM, and rewrites their stored specs. */
#include "features/rename/api/references.h"

#include "agent/api/objects/effects.h"
#include "agent/api/kinds.h"
#include "agent/api/requests/scope.h"
#include "features/rename/api/fields.h"
#include "store/backups/site_notes.h"

#include <stdio.h>
#include <string.h>

#define OBJECT_TEXT_BYTES (2 * NAME_BYTES_MAX + 8)

static bool is_text(const struct msgpack_object *o, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return unpack_str(o, text, sizeof text) && strcmp(text, wanted) == 0;
}

/* Advance @key to the next object of its kind. */
static bool next_object(struct api *api, struct resource_key *key)
{
	char next[1][NAME_BYTES_MAX];

	if (store_resource_names(api->store, key->kind, key->name, next, 1) == 0)
		return false;
	memcpy(key->name, next[0], sizeof key->name);
	return true;
}

/* The name is left out if the caller may not see it. */
static const char *describe(struct api *api, const struct resource_key *key, char ret[OBJECT_TEXT_BYTES])
{
	if (scope_shows(api, api->caller, key->kind, key->name))
		(void)snprintf(ret, OBJECT_TEXT_BYTES, "%s '%s'", key->kind, key->name);
	else
		(void)snprintf(ret, OBJECT_TEXT_BYTES, "a %s", key->kind);
	return ret;
}

/* ---- owners ---- */

static bool find_source(struct api *api, const struct resource_key *key, struct resource_key *ret)
{
	bool found = false;

	for (struct resource_key inventory = {.kind = INVENTORY_KIND}; !found && next_object(api, &inventory);) {
		const struct msgpack_object *objects, *object;
		struct buf stored = {0};
		struct unpack u;

		(void)store_resource_part(api->store, INVENTORY_KIND, inventory.name, RESOURCE_SPEC, &stored);
		objects = unpack_key(kind_open(&u, &stored), "objects");
		for (size_t i = 0; (object = unpack_at(objects, i)); i++)
			found |= is_text(unpack_at(object, 0), key->kind) && is_text(unpack_at(object, 1), key->name);
		if (found)
			*ret = resource_key("source", inventory.name);
		unpack_free(&u);
		buf_free(&stored);
	}
	return found;
}

int references_check_unowned(struct api *api, const struct resource_key *key, const char *vm, struct err *e)
{
	char object[OBJECT_TEXT_BYTES], owner[OBJECT_TEXT_BYTES];
	struct store_resource row;

	(void)store_resource(api->store, key->kind, key->name, &row);
	if (!row.owner.kind[0] && !find_source(api, key, &row.owner))
		return 0;
	(void)describe(api, &row.owner, owner);
	if (strcmp(key->kind, "vm") == 0 && strcmp(key->name, vm) == 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "VM '%s' belongs to %s, which would create it again; use kedge vm clone for a copy", vm,
			       owner);
	return err_set(e, PROTO_E_CONFLICT, "%s names the VM or its volume, and belongs to %s; remove it there first",
		       describe(api, key, object), owner);
}

/* ---- specs ---- */

struct rewrite {
	const struct command_vm_rename *rename;
	struct pack p;
	bool has_old, has_new;
};

static bool lists(const struct msgpack_object *list, const char *name)
{
	for (size_t i = 0; i < unpack_count(list); i++)
		if (is_text(unpack_at(list, i), name))
			return true;
	return false;
}

int references_check_volume(struct api *api, const char *volume, struct err *e)
{
	char plan[OBJECT_TEXT_BYTES];

	for (struct resource_key key = {.kind = "recovery-plan"}; next_object(api, &key);) {
		struct buf stored = {0};
		struct unpack u;
		bool is_listed;

		(void)store_resource_part(api->store, key.kind, key.name, RESOURCE_SPEC, &stored);
		is_listed = lists(unpack_key(kind_open(&u, &stored), "volumes"), volume);
		unpack_free(&u);
		buf_free(&stored);
		if (is_listed)
			return err_set(e, PROTO_E_CONFLICT,
				       "%s replicates volume '%s' by its name; remove it from both sites' plans first",
				       describe(api, &key, plan), volume);
	}
	return 0;
}

static void rewrite(struct rewrite *w, const struct msgpack_object *o, const char *path);

/* A list of names that already has the new one only loses the old one. */
static void rewrite_list(struct rewrite *w, const struct msgpack_object *list, const char *path)
{
	bool has_new = lists(list, w->rename->to);

	pack_array(&w->p);
	for (size_t i = 0; i < unpack_count(list); i++)
		if (has_new && is_text(unpack_at(list, i), w->rename->name))
			w->has_old = true;
		else
			rewrite(w, unpack_at(list, i), path);
	pack_end(&w->p);
}

static void rewrite_map(struct rewrite *w, const struct msgpack_object *map, const char *path)
{
	const struct msgpack_object *key, *value;
	size_t n = strcspn(path, ".");
	char field[NAME_BYTES_MAX];

	(void)snprintf(field, sizeof field, "%.*s", (int)n, path);
	pack_map(&w->p);
	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		pack_copy(&w->p, key);
		if (is_text(key, field))
			rewrite(w, value, path + n + (path[n] == '.'));
		else
			pack_copy(&w->p, value);
	}
	pack_end(&w->p);
}

/* Copy @o with the new name at @path. */
static void rewrite(struct rewrite *w, const struct msgpack_object *o, const char *path)
{
	if (unpack_is_array(o)) {
		rewrite_list(w, o, path);
	} else if (path[0] && unpack_is_map(o)) {
		rewrite_map(w, o, path);
	} else if (!path[0] && is_text(o, w->rename->name)) {
		w->has_old = true;
		pack_str(&w->p, w->rename->to);
	} else {
		w->has_new |= !path[0] && is_text(o, w->rename->to);
		pack_copy(&w->p, o);
	}
}

/* The exemptions of a policy are of the kind that it applies to. */
static bool means_vms(const struct msgpack_object *spec)
{
	return spec && (!unpack_key(spec, "applies-to") || is_text(unpack_key(spec, "applies-to"), "vm"));
}

/* Could the object not take the new name, even without the old one? A VM cannot start after itself. */
static bool excludes_new(const struct vm_field *f, const struct resource_key *key, const struct rewrite *w)
{
	return strcmp(f->kind, SITE_PLAN_KIND) == 0 || (w->has_old && strcmp(f->kind, "policy") == 0) ||
	       (strcmp(f->kind, "vm") == 0 && strcmp(key->name, w->rename->name) == 0);
}

static int follow(struct api *api, const struct vm_field *f, const struct resource_key *key, const struct rewrite *w,
		  struct change *c, struct err *e)
{
	char object[OBJECT_TEXT_BYTES];
	bool is_plan = strcmp(f->kind, SITE_PLAN_KIND) == 0;

	if (w->has_new && excludes_new(f, key, w) &&
	    !(is_plan && store_site_role(api->store, w->rename->name) == SITE_STANDBY))
		return err_set_in(e, PROTO_E_CONFLICT, "to", "%s already lists '%s' in %s; choose another name",
				  describe(api, key, object), w->rename->to, f->path);
	if (!w->has_old)
		return 0;
	if (f->refusal)
		return err_set(e, PROTO_E_CONFLICT, "%s lists VM '%s' in %s: %s", describe(api, key, object),
			       w->rename->name, f->path, f->refusal);
	if (references_check_unowned(api, key, w->rename->name, e) < 0)
		return e->code;
	change_add(c, &command_resource_edit_type,
		   &(struct command_resource_edit){*key, {w->p.out->data, w->p.out->len}});
	if (scope_shows(api, api->caller, key->kind, key->name))
		effect_add(c->effects, EFFECT_MOVE, key->kind, key->name, "gets the new name in %s", f->path);
	return 0;
}

static int visit(struct api *api, const struct vm_field *f, const struct resource_key *key,
		 const struct command_vm_rename *rename, struct change *c, struct err *e)
{
	struct buf stored = {0}, next = {0};
	struct rewrite w = {.rename = rename, .p.out = &next};
	struct unpack u;
	int rc;

	(void)store_resource_part(api->store, key->kind, key->name, RESOURCE_SPEC, &stored);
	if (means_vms(kind_open(&u, &stored)))
		rewrite(&w, u.root, f->path);
	rc = follow(api, f, key, &w, c, e);
	unpack_free(&u);
	buf_free(&stored);
	buf_free(&next);
	return rc;
}

int references_follow(struct api *api, const struct command_vm_rename *rename, struct change *c, struct err *e)
{
	struct store_resource vm, row;
	int rc = 0;

	(void)store_resource(api->store, "vm", rename->name, &vm);
	for (const struct vm_field *f = vm_fields; f < vm_fields + ARRAY_LEN(vm_fields); f++)
		for (struct resource_key key = resource_key(f->kind, ""); rc == 0 && next_object(api, &key);)
			if (store_resource(api->store, key.kind, key.name, &row) &&
			    (!f->is_in_project || strcmp(row.project, vm.project) == 0))
				rc = visit(api, f, &key, rename, c, e);
	return rc;
}
