/* SPDX-License-Identifier: Apache-2.0
 * Fits a converted stack to what the cluster already has. */
#include "features/compose/cli/update.h"

#include "base/codec.h"
#include "features/compose/internal.h"
#include "features/containers/cli/containers.h"
#include "proto/call.h"
#include "proto/resource/size.h"

#include <string.h>

#define DIRECTORY_LABEL "compose-directory"

static const char *const kinds[] = {"network", "vm", "secret", "load-balancer"};

/* The file decides on these fields, also by omitting them. The others keep their values. */
static const char fields_of_file[] =
	" size run on-shutdown shutdown-timeout boot networks disks ha.check placement.after container.digest"
	" container.entrypoint container.command container.env container.secrets container.mounts container.user"
	" container.workdir container.healthcheck container.files cloud-init vault internal placement.after-healthy"
	" placement.after-timeout placement.after-completed"
	" container.check container.restart container.max-retries container.hosts container.volumes container.services"
	" container.hostname container.init container.stop-signal container.shm-size container.tmpfs container.sysctls"
	" container.dns container.groups container.repair container.entrypoint-words labels." STACK_SCALE_LABEL " ";

/* ---- reading the cluster ---- */

static json_t *spec_of(struct compose *c, const struct msgpack_object *resource)
{
	struct buf text = {0};
	json_t *spec;

	unpack_json(unpack_key(resource, "spec"), -1, &text);
	spec = json_loadb((const char *)text.data, text.len, 0, NULL);
	buf_free(&text);
	return compose_keep(c, spec ? spec : json_object());
}

/* @ret is NULL if the object does not exist. */
static int fetch(const struct stack_update *u, const char *kind, const char *name, json_t **ret, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(u->args, ASK_READ, "resource.get", ARGS(ARG_STR("kind", kind), ARG_STR("name", name)),
			  &answer, e);

	*ret = rc == 0 ? spec_of(u->c, answer.result) : NULL;
	rpc_free(&answer);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

static int fetch_labelled(struct stack_update *u, const char *kind, struct err *e)
{
	json_t *by_name = compose_keep(u->c, json_object());
	const struct msgpack_object *resource;
	struct rpc_answer answer = {0};
	struct args args = *u->args;
	int rc;

	args.labels[0] = compose_format(u->c, COMPOSE_STACK_LABEL "=%s", u->c->name);
	args.n_labels = 1;
	rc = ask_all_pages(&args, "resource.list", kind, "resources", &answer, e);
	for (size_t i = 0; rc == 0 && (resource = unpack_at(unpack_key(answer.result, "resources"), i)); i++) {
		json_t *spec = spec_of(u->c, resource);

		(void)json_object_set(by_name, text_at(spec, "name"), spec);
		u->is_new = false;
	}
	(void)json_object_set(u->existing, kind, by_name);
	rpc_free(&answer);
	return rc;
}

static json_t *existing(const struct stack_update *u, const char *kind, const char *name)
{
	return json_object_get(json_object_get(u->existing, kind), name);
}

/* The disks that Kedge adds to a container have no label, so the name counts. */
static int fetch_volumes(struct stack_update *u, struct err *e)
{
	const char *prefix = compose_format(u->c, "%.8s", u->c->name);
	const struct msgpack_object *volume;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	int rc = ask_call(u->args, ASK_READ, "volume.list", NULL, &answer, e);

	u->c->volumes = compose_keep(u->c, json_object());
	for (size_t i = 0; (volume = unpack_at(unpack_key(answer.result, "volumes"), i)); i++)
		if (strncmp(text_of(volume, "name", name, sizeof name), prefix, strlen(prefix)) == 0 &&
		    !flag_of(volume, "deleting"))
			(void)json_object_set(u->c->volumes, name, json_true());
	rpc_free(&answer);
	return rc;
}

/* An apply would be refused only after it has changed the secrets. */
static int check_site(const struct stack_update *u, struct err *e)
{
	const struct msgpack_object *row;
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX], state[NAME_BYTES_MAX];
	int rc = 0;

	(void)ask_call(u->args, ASK_READ, "site.vms", NULL, &answer, &(struct err){0});
	for (size_t i = 0; rc == 0 && (row = unpack_at(unpack_key(answer.result, "vms"), i)); i++)
		if (existing(u, "vm", text_of(row, "name", name, sizeof name)) &&
		    !is_one_of(text_of(row, "state", state, sizeof state), " active conflict "))
			rc = err_set(e, PROTO_E_CONFLICT,
				     "vm '%s' is a standby at this site; import the stack where it is active", name);
	rpc_free(&answer);
	return rc;
}

int stack_update_begin(struct stack_update *u, struct err *e)
{
	const struct container_abilities abilities = container_ask_abilities(u->args);
	struct compose *c = u->c;
	int rc = 0;

	if (abilities.error.code)
		return err_set(e, abilities.error.code, "%s", abilities.error.text);
	compose_choose_name(c);
	u->existing = compose_keep(c, json_object());
	u->is_new = true;
	for (size_t i = 0; rc == 0 && !c->error.code && i < ARRAY_LEN(kinds); i++)
		rc = fetch_labelled(u, kinds[i], e);
	if (rc == 0)
		rc = u->is_new ? 0 : check_site(u, e);
	if (rc == 0)
		rc = fetch_volumes(u, e);
	c->vms = json_object_get(u->existing, "vm");
	c->encrypts |= abilities.encrypts && !u->args->decrypt;
	u->moves_balancer = c->address && existing(u, "load-balancer", c->name) &&
			    strcmp(text_at(existing(u, "load-balancer", c->name), "address"), c->address) != 0;
	if (!c->address)
		c->address = json_string_value(value_at(existing(u, "load-balancer", c->name), "address"));
	return rc;
}

/* ---- what is not the stack's ---- */

static json_t *converted(const struct stack_update *u, const char *kind, const char *key, const char *value)
{
	json_t *document;

	for (size_t i = 0; (document = json_array_get(u->c->documents, i)); i++)
		if (strcmp(text_at(document, "kind"), kind) == 0 && strcmp(text_at(document, key), value) == 0)
			break;
	return document;
}

/* Unrelated stacks often are in directories of the same name, such as `docker`. */
static int check_directory(const struct stack_update *u, struct err *e)
{
	struct compose *c = u->c;
	const char *old = text_at(existing(u, "network", c->name), "labels." DIRECTORY_LABEL);
	const char *hash = compose_format(c, "%016llx",
					  (unsigned long long)fnv64(FNV64_START, c->directory, strlen(c->directory)));

	if (c->is_named_by_directory && old[0] && strcmp(old, hash) != 0)
		return err_set(e, PROTO_E_EXISTS,
			       "stack '%s' was imported from another directory: update it with --name %s, or choose "
			       "another --name",
			       c->name, c->name);
	text_put(value_at(converted(u, "network", "name", c->name), "labels"), DIRECTORY_LABEL, hash);
	return 0;
}

static int check_name_is_free(const struct stack_update *u, const char *kind, const char *name, struct err *e)
{
	json_t *other;
	int rc = fetch(u, kind, name, &other, e);

	if (other)
		return err_set(e, PROTO_E_EXISTS, "%s '%s' exists and is not part of this stack; choose another --name",
			       kind, name);
	return rc;
}

/* A renamed VM would be created again with empty disks, and a copy would get connections of the original. */
static int check_other_vm(const struct stack_update *u, const char *name, const char *own_name, struct err *e)
{
	if (existing(u, "vm", own_name) && !converted(u, "load-balancer", "name", u->c->name))
		return 0;
	return err_set(
		e, PROTO_E_EXISTS,
		"vm '%s' has the labels of service '%s': rename it to %s, or remove its label " COMPOSE_STACK_LABEL,
		name, text_at(existing(u, "vm", name), "labels." SERVICE_LABEL), own_name);
}

static int review_leftover(struct stack_update *u, const char *kind, const char *name, struct err *e)
{
	const char *service = text_at(existing(u, kind, name), "labels." SERVICE_LABEL);
	json_t *vm = strcmp(kind, "vm") == 0 ? converted(u, kind, "labels." SERVICE_LABEL, service) : NULL;

	if (vm)
		return check_other_vm(u, name, text_at(vm, "name"), e);
	if (strcmp(kind, "load-balancer") == 0 && strcmp(name, u->c->name) == 0) {
		u->drops_balancer = true;
		compose_note(u->c,
			     compose_format(u->c, "%s '%s' is deleted, because no port is published", kind, name));
	} else {
		compose_note(u->c, compose_format(u->c, "%s '%s' is not in the file, but stays: kedge delete %s %s",
						  kind, name, kind, name));
	}
	return 0;
}

static int review_leftovers(struct stack_update *u, struct err *e)
{
	const char *kind, *name;
	json_t *by_name, *spec;

	MEMBERS_FOREACH (u->existing, kind, by_name)
		MEMBERS_FOREACH (by_name, name, spec)
			if (!converted(u, kind, "name", name) && review_leftover(u, kind, name, e) < 0)
				return e->code;
	return 0;
}

/* ---- amending the documents ---- */

static void keep_fields(struct compose *c, const char *prefix, json_t *old, json_t *document)
{
	const char *key;
	json_t *value;

	MEMBERS_FOREACH (old, key, value) {
		const char *path = compose_format(c, "%s%s", prefix, key);

		if (is_one_of(path, fields_of_file))
			continue;
		if (is_one_of(path, " labels ha placement container ")) {
			if (!json_object_get(document, key))
				(void)json_object_set_new(document, key, json_object());
			keep_fields(c, compose_format(c, "%s.", path), value, json_object_get(document, key));
		} else if (!json_object_get(document, key)) {
			(void)json_object_set(document, key, value);
		}
	}
}

/* A new VM would attach the volume that a deleted namesake has left. */
static int amend_disk(const struct stack_update *u, const char *vm, json_t *disk, struct err *e)
{
	const char *name = compose_format(u->c, "%s.%s", vm, text_at(disk, "name"));
	uint64_t size;
	json_t *old;
	int rc = fetch(u, "volume", name, &old, e);

	if (!old)
		return rc;
	if (!existing(u, "vm", vm) && strcmp(text_at(old, "labels." COMPOSE_STACK_LABEL), u->c->name) != 0)
		return err_set(
			e, PROTO_E_EXISTS,
			"volume '%s' exists and is not part of this stack: give it the label " COMPOSE_STACK_LABEL
			"=%s to use its data, or choose another --name",
			name, u->c->name);
	(void)json_object_update_missing(value_at(disk, "labels"), value_at(old, "labels"));
	if (size_parse(text_at(disk, "size"), &size) && size < (uint64_t)json_integer_value(value_at(old, "size")))
		(void)json_object_set(disk, "size", value_at(old, "size"));
	return 0;
}

/* As `docker compose up` does. Repeating an import that was interrupted thus starts what it had stopped. */
static void start_if_stopped(struct compose *c, json_t *old, json_t *vm)
{
	if (value_at(vm, "run") || !json_is_false(value_at(old, "run")))
		return;
	(void)json_object_set(vm, "run", json_true());
	compose_note(c, compose_format(c, "vm '%s' is stopped, and starts; `scale: 0` keeps it stopped",
				       text_at(vm, "name")));
}

/* The disks of a removed stack are used again, but as under Docker, its roots are not. */
static void renew_root(struct compose *c, json_t *vm)
{
	const char *prefix = compose_format(c, "%s." CONTAINER_ROOT_PREFIX, text_at(vm, "name")), *name;
	json_t *unused;

	if (strcmp(text_at(vm, "container.root"), "fresh") != 0)
		return;
	MEMBERS_FOREACH (c->volumes, name, unused) {
		if (strncmp(name, prefix, strlen(prefix)) != 0 || !container_is_root(strrchr(name, '.') + 1))
			continue;
		text_put(value_at(vm, "container"), "root-version",
			 compose_format(c, "%u", (uint32_t)random_u64() >> 1));
		if (name[strlen(name) - 1] != CONTAINER_LAYERED_MARK)
			compose_note(c,
				     compose_format(c,
						    "vm '%s' gets a fresh root; volume %s keeps the earlier one, "
						    "which returns with its IMAGE@DIGEST and `x-kedge: {root: keep}`",
						    text_at(vm, "name"), name));
	}
}

static bool uses_volume(json_t *volumes, const char *entry)
{
	size_t n = strcspn(entry, "/");
	const char *key;
	json_t *other;

	MEMBERS_FOREACH (volumes, key, other)
		if (strcspn(value_text(other), "/") == n && strncmp(value_text(other), entry, n) == 0)
			return true;
	return false;
}

/* The plan shows a disk that is detached, but not a directory on image-data. */
static void note_lost_volumes(struct compose *c, json_t *old, json_t *vm)
{
	json_t *before = compose_volumes_of(c, old), *after = compose_volumes_of(c, vm), *name;
	const char *place;

	MEMBERS_FOREACH (before, place, name)
		if (value_at(old, "container.disk-limit") && !uses_volume(after, value_text(name)))
			compose_note(c, compose_format(c,
						       "the data at %s is no longer mounted; it stays on its disk, and "
						       "returns with the previous `volumes`",
						       place));
}

static int amend(const struct stack_update *u, json_t *document, struct err *e)
{
	const char *kind = text_at(document, "kind"), *name = text_at(document, "name");
	json_t *old = existing(u, kind, name), *project = value_at(existing(u, "network", u->c->name), "project");
	json_t *disks = value_at(document, "disks");
	int rc = old ? 0 : check_name_is_free(u, kind, name, e);

	for (size_t i = 0; rc == 0 && i < json_array_size(disks); i++)
		rc = amend_disk(u, name, json_array_get(disks, i), e);
	if (!old && project)
		(void)json_object_set(document, "project", project);
	if (!old)
		renew_root(u->c, document);
	note_lost_volumes(u->c, old, document);
	keep_fields(u->c, "", old, document);
	start_if_stopped(u->c, old, document);
	return rc;
}

int stack_update_finish(struct stack_update *u, struct err *e)
{
	int rc = check_directory(u, e);

	if (rc == 0)
		rc = review_leftovers(u, e);
	for (size_t i = 0; rc == 0 && i < json_array_size(u->c->documents); i++)
		rc = amend(u, json_array_get(u->c->documents, i), e);
	return rc;
}
