/* SPDX-License-Identifier: Apache-2.0
 * Guards the commands of the log, so that every way in is covered. The store still removes what a drill or an
 * unsuccessful restore has created. */
#include "store/vms/protect.h"

#include "store/internal.h"
#include "base/container_names.h"

#include <string.h>

/* Fields with their default are not stored. */
static bool has_field(struct store *s, const char *kind, const char *name, const char *field)
{
	struct buf spec = {0};
	struct unpack u = {0};
	bool found = store_spec(s, kind, name, &spec) && unpack_open(&u, spec.data, spec.len) == 0 &&
		     unpack_key(u.root, field);

	unpack_free(&u);
	buf_free(&spec);
	return found;
}

/* A standby cannot be edited, and follows its original. */
bool store_has_protect(struct store *s, const char *kind, const char *name)
{
	return s->level >= FEATURE_PROTECT &&
	       (has_field(s, kind, name, "protect") ||
		(s->level >= FEATURE_WIDTHS && !store_spec_is_readable(s, kind, name))) &&
	       (strcmp(kind, "vm") != 0 || store_site_role(s, name) < SITE_STANDBY) &&
	       (strcmp(kind, "volume") != 0 || store_site_volume_role(s, name) < SITE_STANDBY);
}

bool store_is_isolated(struct store *s, const char *vm)
{
	return s->level >= FEATURE_ISOLATION && store_resource_part(s, ISOLATION_KIND, vm, RESOURCE_STATUS, NULL);
}

int store_check_unprotected(struct store *s, const char *kind, const char *name, struct err *e)
{
	if (store_has_protect(s, kind, name))
		return err_set(e, PROTO_E_CONFLICT, "%s '%s' is protected: apply it with protect: false first", kind,
			       name);
	if (strcmp(kind, "vm") == 0 && store_is_isolated(s, name))
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "vm '%s' is isolated", name), "vm.reconnect", name,
				   ": stop it, and run kedge vm reconnect first");
	return 0;
}

bool store_is_protected(struct store *s, const char *kind, const char *name)
{
	return store_check_unprotected(s, kind, name, NULL) < 0;
}

/* Each new image replaces the root disk of a container, and each import the disk that carries its files. */
bool store_protects_disk(struct store *s, const struct store_volume *v)
{
	bool is_replaced = v->disk == 0 || (s->level >= FEATURE_CONTAINER_DISKS && container_is_read_once(v->name) &&
					    !store_is_isolated(s, v->vm));

	return v->disk != VM_DETACHING_DISK && store_site_role(s, v->vm) < SITE_STANDBY &&
	       (!is_replaced || !has_field(s, "vm", v->vm, "container"));
}

bool store_is_evidence(struct store *s, const struct store_volume *v)
{
	return store_is_isolated(s, v->vm) &&
	       (store_protects_disk(s, v) ||
		(s->level >= FEATURE_EVIDENCE && v->disk == 0 && store_site_role(s, v->vm) < SITE_STANDBY));
}

bool store_has_isolated(struct store *s, const char *name, const char *uuid)
{
	struct store_vm vm;

	return store_is_isolated(s, name) && store_vm(s, name, &vm) && strcmp(vm.spec.uuid, uuid) == 0;
}

static void watch_deletion(struct store *s, const char *kind, const char *name, struct store_result *r)
{
	struct err e = {0};

	if (store_check_unprotected(s, kind, name, &e) < 0)
		store_refuse(r, PROTO_E_CONFLICT, "%s", e.text);
}

static void watch_disk(struct store *s, const struct command_disk *c, struct store_result *r)
{
	struct store_volume v;

	if (!c->from[0] || (strcmp(c->from, c->vm) == 0 && c->disk != VM_DETACHING_DISK) ||
	    !store_is_protected(s, "vm", c->from) || !store_volume(s, c->volume, &v))
		return;
	if (store_protects_disk(s, &v))
		store_refuse(r, PROTO_E_CONFLICT, store_has_protect(s, "vm", c->from) ? PROTECTED_DISK : ISOLATED_DISK,
			     c->from, c->volume);
	else if (store_is_evidence(s, &v))
		store_refuse(r, PROTO_E_CONFLICT, ISOLATED_DISK, c->from, c->volume);
}

void store_protect_watch(struct store *s, uint32_t command, const void *body, struct store_result *r)
{
	if (command == COMMAND_VM_DELETE)
		watch_deletion(s, "vm", ((const struct command_vm_delete *)body)->name, r);
	else if (command == COMMAND_VOLUME_DELETE)
		watch_deletion(s, "volume", ((const struct command_volume_delete *)body)->name, r);
	else if (command == COMMAND_DISK && !s->entry.is_dry_run) /* which skips the spec */
		watch_disk(s, body, r);
}
