/* SPDX-License-Identifier: Apache-2.0
 * Fits a converted document to what the cluster already has, before apply plans it.
 *
 * A Compose file decides on some fields, also by omitting them. The others keep their stored values. A document takes
 * over no object that is not the stack's. The result lacks the label that marks a conversion, so that a later
 * `kedge get` or `kedge vm set` is an ordinary change. */
#include "features/compose/api/stacks.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "base/derive.h"

#include <stdio.h>
#include <stdlib.h>

#define PLACEHOLDER_ROOT  CONTAINER_ROOT_PREFIX "root" /* gets its real name and size with the image */
#define PLACEHOLDER_BYTES 4096

/* By their paths in the flat shape, in which ha.check and cloud-init.network-config have no group. */
static const char fields_of_file[] =
	" size on-shutdown shutdown-timeout networks check network-config vault internal placement.after"
	" placement.after-healthy placement.after-timeout placement.after-completed container.digest"
	" container.entrypoint container.command container.env container.secrets container.mounts container.user"
	" container.workdir container.healthcheck container.files container.check container.restart"
	" container.max-retries container.hosts container.volumes container.services container.hostname container.init"
	" container.stop-signal container.shm-size container.tmpfs container.sysctls container.dns container.groups"
	" container.repair container.entrypoint-words labels." STACK_SCALE_LABEL " ";

struct amendment {
	struct api *api;
	struct change *change;
	const struct msgpack_object *doc, *old; /* the latter is what the table `specs` has */
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX], stack[NAME_BYTES_MAX];
	bool exists, is_vm;
	bool has_earlier_root; /* a new VM finds the root of a removed one */
	struct pack p;
};

static bool is_listed(const char *group, const char *key, const char *list)
{
	char word[2 * NAME_BYTES_MAX + 4];

	(void)snprintf(word, sizeof word, " %s%s%s ", group, group[0] ? "." : "", key);
	return strstr(list, word) != nullptr;
}

/* A cluster below the level has stored the label. An edit of such an object, which has a precondition, repeats it. */
bool stack_is_converted(struct api *api, const struct applying *a, const struct msgpack_object *doc,
			char ret[NAME_BYTES_MAX])
{
	const struct msgpack_object *labels = unpack_key(doc, "labels");
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX], stored[NAME_BYTES_MAX];

	if (!unpack_key(labels, STACK_IMPORT_LABEL) || !name_is_valid(stack_text(labels, STACK_LABEL, ret)) ||
	    store_level(api->store) < FEATURE_STACK_JOBS || api->caller->role == NET_ROLE_NODE)
		return false;
	return unpack_count(unpack_key(a->params, "preconditions")) == 0 ||
	       !*stack_read_label(api, stack_text(doc, "kind", kind), stack_text(doc, "name", name), STACK_IMPORT_LABEL,
				  stored);
}

/* ---- what is not the stack's ---- */

static bool has_stack_label(const struct amendment *x, const char *kind, const char *name)
{
	return strcmp(stack_read_label(x->api, kind, name, STACK_LABEL, (char[NAME_BYTES_MAX]){0}), x->stack) == 0;
}

static bool find_disk(const struct amendment *x, const struct msgpack_object *disk, struct store_volume *ret)
{
	char name[NAME_BYTES_MAX];

	apply_disk_volume(x->name, disk, name);
	return store_volume(x->api->store, name, ret);
}

static bool is_added_by_kedge(const struct msgpack_object *disk)
{
	return strncmp(stack_text(disk, "name", (char[NAME_BYTES_MAX]){0}), CONTAINER_ROOT_PREFIX,
		       strlen(CONTAINER_ROOT_PREFIX)) == 0;
}

/* A new VM would attach the volume that a deleted namesake has left. Its container would mount one by name, too. */
static int check_leftover_disks(const struct amendment *x, struct err *e)
{
	const struct msgpack_object *disk;
	struct store_volume v;

	for (size_t i = 0; (disk = unpack_at(unpack_key(x->doc, "disks"), i)); i++)
		if (!is_added_by_kedge(disk) && !unpack_key(disk, "volume") && find_disk(x, disk, &v) &&
		    !has_stack_label(x, "volume", v.name))
			return err_set(
				e, PROTO_E_EXISTS,
				"volume '%s' exists and is not part of this stack: give it the label " STACK_LABEL
				"=%s to use its data, or choose another --name",
				v.name, x->stack);
	return 0;
}

/* A renamed VM would be created again with empty disks, and a copy would get connections of the original. */
static int check_other_vms(const struct amendment *x, struct err *e)
{
	const struct msgpack_object *documents = x->change->applying->places.documents;
	struct stack_vms all = stack_members_find(x->api, x->api->caller, x->stack);
	char service[NAME_BYTES_MAX];
	int rc = 0;

	(void)stack_text(unpack_key(x->doc, "labels"), STACK_SERVICE_LABEL, service);
	for (const struct stack_vm *m = all.v; rc == 0 && service[0] && m < all.v + all.n; m++)
		if (stack_says(unpack_key(m->spec.root, "labels"), STACK_SERVICE_LABEL, service) &&
		    !apply_find(documents, "vm", m->name) &&
		    (!x->exists || apply_find(documents, STACK_BALANCER_KIND, x->stack)))
			rc = err_set(e, PROTO_E_EXISTS,
				     "vm '%s' has the labels of service '%s': rename it to %s, or remove its "
				     "label " STACK_LABEL,
				     m->name, service, x->name);
	stack_members_free(&all);
	return rc;
}

static int check_ownership(const struct amendment *x, struct err *e)
{
	if (x->exists && !has_stack_label(x, x->kind, x->name))
		return err_set(e, PROTO_E_EXISTS, "%s '%s' exists and is not part of this stack; choose another --name",
			       x->kind, x->name);
	if (!x->is_vm)
		return 0;
	if (check_other_vms(x, e) < 0 || (!x->exists && check_leftover_disks(x, e) < 0))
		return e->code;
	return stack_check_volumes(x->api, x->change->applying, x->stack, x->doc, e);
}

/* ---- kept fields ---- */

/* Packs the entries of @given, and those of @old that it lacks and that the file does not decide, into an open map. */
static void merge_entries(struct pack *p, const char *group, const struct msgpack_object *given,
			  const struct msgpack_object *old)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_pair(given, i, &key, &value); i++) {
		if (unpack_str(key, name, sizeof name) && strcmp(name, STACK_IMPORT_LABEL) == 0)
			continue;
		pack_copy(p, key);
		pack_copy(p, value);
	}
	for (size_t i = 0; unpack_pair(old, i, &key, &value); i++) {
		if (!unpack_str(key, name, sizeof name) || is_listed(group, name, fields_of_file) ||
		    (unpack_key(given, name) && strcmp(name, STACK_IMPORT_LABEL) != 0))
			continue;
		pack_copy(p, key);
		pack_copy(p, value);
	}
}

/* The disks of a removed stack are used again, but as under Docker, its roots are not. */
static void review_earlier_disks(struct amendment *x)
{
	struct apply_places *places = &x->change->applying->places;
	size_t n, length = strlen(x->name);

	for (const struct store_volume *v = node_volumes(x->api->node, &n); n > 0; v++, n--) {
		if (strncmp(v->name, x->name, length) != 0 || v->name[length] != '.' || v->deleting)
			continue;
		if (places->leftovers == LEFTOVERS_USUAL && has_stack_label(x, "volume", v->name))
			places->leftovers = LEFTOVERS_REUSE;
		if (!container_is_root(v->name + length + 1) || !scope_shows(x->api, x->api->caller, "volume", v->name))
			continue;
		x->has_earlier_root = true;
		if (v->name[strlen(v->name) - 1] != CONTAINER_LAYERED_MARK &&
		    stack_says(unpack_key(x->doc, "container"), "root", "fresh"))
			effect_add(places->effects, EFFECT_WARNING, "vm", x->name,
				   "gets a fresh root; volume %s keeps the earlier one, which returns with its "
				   "IMAGE@DIGEST and `x-kedge: {root: keep}`",
				   v->name);
	}
}

static void pack_group(struct amendment *x, const char *group, const struct msgpack_object *given)
{
	pack_map(&x->p);
	merge_entries(&x->p, group, given, unpack_key(x->old, group));
	if (x->has_earlier_root && stack_says(given, "root", "fresh") && !unpack_key(given, "root-version"))
		pack_kv_u64(&x->p, "root-version", (uint32_t)random_u64() >> 1);
	pack_end(&x->p);
}

/* A disk keeps its further labels, and the size to which it has grown. */
static void pack_disk(struct amendment *x, const struct msgpack_object *disk, bool encrypts)
{
	const struct msgpack_object *key, *value;
	struct store_volume v = {0};
	struct buf stored = {0};
	struct unpack u;
	uint64_t size;

	if (find_disk(x, disk, &v))
		(void)store_spec(x->api->store, "volume", v.name, &stored);
	(void)kind_open(&u, &stored);
	pack_map(&x->p);
	for (size_t i = 0; unpack_pair(disk, i, &key, &value); i++) {
		pack_copy(&x->p, key);
		if (value == unpack_key(disk, "size") && unpack_u64(value, &size) && size < v.size) {
			pack_u64(&x->p, v.grow_to ? v.grow_to : v.size);
		} else if (value == unpack_key(disk, "labels") && unpack_is_map(value)) {
			pack_map(&x->p);
			merge_entries(&x->p, "labels", value, unpack_key(u.root, "labels"));
			pack_end(&x->p);
		} else {
			pack_copy(&x->p, value);
		}
	}
	if (encrypts && !v.name[0] && !unpack_key(disk, "encrypted") && !unpack_key(disk, "volume"))
		pack_kv_bool(&x->p, "encrypted", true);
	pack_end(&x->p);
	unpack_free(&u);
	buf_free(&stored);
}

/* With encryption at rest, a new VM is encrypted, unless its root says otherwise. The disks that Kedge adds follow the
 * root. */
static void pack_disks(struct amendment *x, const struct msgpack_object *disks)
{
	const struct msgpack_object *root = unpack_at(disks, 0);
	bool lists_root = container_is_root(stack_text(root, "name", (char[NAME_BYTES_MAX]){0}));
	bool encrypts = !x->exists && !x->has_earlier_root && store_encryption_is_active(x->api->store) &&
			unpack_is_map(unpack_key(x->doc, "container")) &&
			(!lists_root || !unpack_key(root, "encrypted") || stack_flag(root, "encrypted"));

	pack_array(&x->p);
	if (encrypts && !lists_root) {
		pack_map(&x->p);
		call_pack(&x->p, ARGS(ARG_STR("name", PLACEHOLDER_ROOT), ARG_U64("size", PLACEHOLDER_BYTES),
				      ARG_BOOL("encrypted", true)));
		pack_end(&x->p);
	}
	for (size_t i = 0; i < unpack_count(disks); i++)
		pack_disk(x, unpack_at(disks, i), encrypts);
	pack_end(&x->p);
}

static bool is_usual_priority(const char *key, const struct msgpack_object *value)
{
	uint64_t priority;

	return strcmp(key, "priority") == 0 && unpack_u64(value, &priority) && priority == APPLY_PRIORITY_USUAL;
}

/* The flat shape has nil for a field that the document omits, and the default for the priority. */
static void pack_field(struct amendment *x, const char *key, const struct msgpack_object *value)
{
	const struct store_vm *vm = x->is_vm ? node_find_vm(x->api->node, x->name) : nullptr;
	const struct msgpack_object *old = unpack_key(x->old, key);

	if (is_listed("", key, " labels placement container ") &&
	    (unpack_is_map(value) || (old && unpack_is_nil(value))))
		pack_group(x, key, value);
	else if (x->is_vm && strcmp(key, "disks") == 0 && unpack_is_array(value))
		pack_disks(x, value);
	else if (vm && is_usual_priority(key, value))
		pack_u64(&x->p, vm->spec.priority);
	else
		pack_copy(&x->p, old && unpack_is_nil(value) && !is_listed("", key, fields_of_file) ? old : value);
}

/* A new object joins the project of the stack's network. A service that loses `scale: 0` starts. */
static void pack_document(struct amendment *x)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];

	pack_map(&x->p);
	for (size_t i = 0; unpack_pair(x->doc, i, &key, &value); i++) {
		pack_copy(&x->p, key);
		pack_field(x, unpack_str(key, name, sizeof name) ? name : "", value);
	}
	if (!x->exists && !unpack_key(x->doc, "project") && has_stack_label(x, "network", x->stack) &&
	    scope_shows(x->api, x->api->caller, "network", x->stack) &&
	    store_project_of(x->api->store, "network", x->stack, project))
		pack_kv_str(&x->p, "project", project);
	if (x->is_vm && !unpack_key(x->doc, "run") && unpack_key(unpack_key(x->old, "labels"), STACK_SCALE_LABEL))
		pack_kv_bool(&x->p, "run", true);
	pack_end(&x->p);
}

/* An address is immutable, so the same entry deletes the load balancer and creates it again. */
static int move_balancer(const struct amendment *x, struct err *e)
{
	char old[NAME_BYTES_MAX], address[NAME_BYTES_MAX];

	if (!x->exists || strcmp(x->kind, STACK_BALANCER_KIND) != 0 ||
	    strcmp(stack_text(x->old, "address", old), stack_text(x->doc, "address", address)) == 0)
		return 0;
	x->change->applying->recreates = true;
	effect_add(x->change->applying->places.effects, EFFECT_REPLACE, x->kind, x->name,
		   "moves from %s to %s, which ends its connections", old, address);
	return resource_delete(x->api, x->doc, x->change, e);
}

int stack_amend(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret, struct err *e)
{
	struct amendment x = {api, c, doc, .p.out = ret};
	struct buf stored = {0};
	struct unpack u;
	int rc;

	if (!stack_is_converted(api, c->applying, doc, x.stack))
		return 0;
	text_fit(x.kind, sizeof x.kind, kind_ops_of(doc, e)->kind->name);
	x.is_vm = strcmp(x.kind, "vm") == 0;
	x.exists = store_resource(api->store, x.kind, stack_text(doc, "name", x.name), &(struct store_resource){0});
	if (x.exists && scope_check(api, api->caller, VERB_WRITE, x.kind, x.name, &(struct err){0}) < 0)
		return 0; /* planning words the refusal */
	(void)store_spec(api->store, x.kind, x.name, &stored);
	x.old = kind_open(&u, &stored);
	rc = check_ownership(&x, e);
	if (rc == 0)
		rc = move_balancer(&x, e);
	if (rc == 0 && x.is_vm && !x.exists)
		review_earlier_disks(&x);
	if (rc == 0)
		pack_document(&x);
	unpack_free(&u);
	buf_free(&stored);
	return rc;
}
