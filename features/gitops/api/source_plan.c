/* SPDX-License-Identifier: Apache-2.0
 * Plans a commit with the handlers of apply and delete, so that a source is subject to the same rules as a client. */
#include "features/gitops/api/source_plan.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/changed_fields.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "features/audit/api/audit.h"
#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/fleet/kinds/fleet.h"
#include "proto/resource/container.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FIELDS_SHOWN 6

#define IRREVERSIBLE(what) "not pruned, because a revert would not restore its " what ": delete it by hand"

/* Like a temporary admin, a source can neither name a file on a node nor create lasting access, unless that is
 * delegated. */
static void set_principal(const struct source_spec *spec, struct principal *who)
{
	*who = (struct principal){.role = NET_ROLE_MEMBER,
				  .is_temporary = true,
				  .delegation = {.is_source = true, .identity = spec->delegate_identity}};
	(void)snprintf(who->name, sizeof who->name, "source:%s", spec->name);
	memcpy(who->project, spec->project, sizeof who->project);
	(void)principal_grant(who, spec->project[0] ? spec->project : NULL,
			      strcmp(spec->role, "admin") == 0 ? NET_ROLE_ADMIN : NET_ROLE_OPERATOR);
}

/* ---- ownership ---- */

static int list_objects(const struct source_plan *plan, struct inventory *ret, struct err *e)
{
	const struct msgpack_object *documents = unpack_key(plan->params.root, "documents");

	CHECK(unpack_count(documents) <= GITOPS_DOCUMENTS_MAX);
	for (ret->n = 0; ret->n < unpack_count(documents); ret->n++) {
		ret->objects[ret->n] = inventory_key_of(unpack_at(documents, ret->n));
		if (!gitops_may_define(ret->objects[ret->n].kind))
			return err_set(e, PROTO_E_DENIED, "a source cannot define the kind %s",
				       ret->objects[ret->n].kind);
	}
	qsort(ret->objects, ret->n, sizeof *ret->objects, inventory_compare_keys);
	return 0;
}

static int check_other_sources(const struct source_plan *plan, const struct inventory *own, struct err *e)
{
	char names[SOURCES_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(plan->api->store, SOURCE_KIND, "", names, SOURCES_MAX);
	int rc = 0;

	for (size_t i = 0; i < n && rc == 0; i++) {
		struct inventory *other;

		if (strcmp(names[i], plan->spec->name) == 0)
			continue;
		other = inventory_load(plan->api, names[i]);
		for (const struct resource_key *key = other->objects; key < other->objects + other->n && rc == 0; key++)
			if (bsearch(key, own->objects, own->n, sizeof *key, inventory_compare_keys))
				rc = err_set(e, PROTO_E_CONFLICT,
					     "%s '%s' belongs to source '%s': remove it from one of them", key->kind,
					     key->name, names[i]);
		free(other);
	}
	return rc;
}

/* ---- drift ---- */

/* Viewers can read the drift, so it has no values. */
static void add_drift(struct source_plan *plan, const struct resource_key *key, const char *what,
		      const struct msgpack_object *fields)
{
	char field[REASON_BYTES_MAX];

	buf_printf(&plan->drift, "%s %s: %s", key->kind, key->name, what);
	for (size_t i = 0;
	     i < FIELDS_SHOWN && unpack_str(unpack_key(unpack_at(fields, i), "field"), field, sizeof field); i++)
		buf_printf(&plan->drift, "%s%s", i == 0 ? " in " : ", ", field);
	buf_append(&plan->drift, "", 1);
	plan->n_drifted++;
}

static void sort_changes(struct source_plan *plan, bool applies)
{
	struct unpack u;
	const struct msgpack_object *changes = unpack_key(kind_open(&u, &plan->change.result), "changes");

	for (size_t i = 0; i < unpack_count(changes); i++) {
		const struct msgpack_object *change = unpack_at(changes, i);
		struct resource_key key = inventory_key_of(change);
		char action[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(change, "action"), action, sizeof action);
		if (strcmp(action, "none") == 0)
			continue;
		if (applies)
			buf_append(&plan->applied, &key, sizeof key);
		else
			add_drift(plan, &key, strcmp(action, "create") == 0 ? "missing" : "differs",
				  unpack_key(change, "fields"));
	}
	unpack_free(&u);
	if (plan->applied.len == 0) {
		plan->change.bodies.len = 0;
		plan->change.n_bodies = 0;
		plan->change.values.len = 0;
		plan->change.applying->effects.len = 0;
	}
}

/* ---- pruning ---- */

static int add_deletion(struct source_plan *plan, const struct resource_key *key, struct err *e)
{
	struct buf params = {0};
	struct pack p = {.out = &params};
	struct unpack u;
	int rc;

	pack_map(&p);
	pack_kv_str(&p, "kind", key->kind);
	pack_kv_str(&p, "name", key->name);
	pack_end(&p);
	rc = resource_delete(plan->api, kind_open(&u, &params), &plan->change, e);
	if (strcmp(key->kind, "vm") == 0)
		identity_note_pruned(plan, key->name);
	if (kind_ops_named(key->kind)->deletion_effects)
		kind_ops_named(key->kind)->deletion_effects(plan->api, key->name, &plan->change.applying->effects);
	buf_append(&plan->pruned, key, sizeof *key);
	unpack_free(&u);
	buf_free(&params);
	return rc;
}

/* Only a signed commit may delete objects, so a change of the directory does not. */
static bool may_delete(const struct source_plan *plan, const struct principal *who, const struct inventory *old,
		       const struct resource_key *key)
{
	struct store_resource row;

	return plan->spec->prune && strcmp(old->directory, plan->commit->directory) == 0 &&
	       gitops_may_prune(key->kind) && store_resource(plan->api->store, key->kind, key->name, &row) &&
	       row.uid <= old->applied_index &&
	       scope_check(plan->api, who, VERB_DELETE, key->kind, key->name, &(struct err){0}) == 0;
}

/* A source cannot upload one, so a revert could not create the object again. The command line uploads one
 * for its containers too. */
static bool has_kernel(struct api *api, const struct resource_key *key)
{
	struct buf status = {0};
	struct unpack u;
	struct store_vm vm;
	bool found;

	if (strcmp(key->kind, "vm") == 0 && store_vm(api->store, key->name, &vm) &&
	    strcmp(vm.spec.kernel, CONTAINER_NODE_KERNEL) == 0)
		return false;
	resource_pack_status(api, kind_ops_named(key->kind), key->name, &(struct pack){.out = &status});
	found = unpack_is_str(unpack_key(kind_open(&u, &status), "kernel_digest"));
	unpack_free(&u);
	buf_free(&status);
	return found;
}

/* Another site may take over a replicated VM meanwhile, and two VMs would then have its identity. */
static bool is_replicated(struct api *api, const struct resource_key *key)
{
	const struct store_vm *vm = strcmp(key->kind, "vm") == 0 ? node_find_vm(api->node, key->name) : NULL;
	struct site_vm site;

	store_site_vm(api->store, key->name, &site);
	return vm && strcmp(site.uuid, vm->spec.uuid) == 0;
}

/* Why an object that the source may delete stays for now, or NULL. */
static const char *obstacle(struct api *api, const struct resource_key *key)
{
	const struct kind_ops *ops = kind_ops_named(key->kind);
	char member[1][NAME_BYTES_MAX];
	struct resource_key user;

	if (store_is_protected(api->store, key->kind, key->name) ||
	    (ops->check_delete && ops->check_delete(api, key, &(struct err){0}) < 0))
		return "will be pruned once it is not protected";
	if (has_kernel(api, key))
		return IRREVERSIBLE("kernel or container");
	if (is_replicated(api, key))
		return IRREVERSIBLE("replication to another site");
	if (store_resource_owned(api->store, key, "vm", member, 1) > 0)
		return IRREVERSIBLE("members");
	return store_resource_users(api->store, key->kind, key->name, &user, 1) ? "will be pruned once it is unused"
										: NULL;
}

/* Tell the planners what prune() will delete: a policy that the commit removes does not judge its documents. */
static int announce_deletions(struct source_plan *plan, struct err *e)
{
	struct inventory *old = inventory_load(plan->api, plan->spec->name), *next = xcalloc(1, sizeof *next);
	int rc = list_objects(plan, next, e);

	for (const struct resource_key *key = old->objects; key < old->objects + old->n && rc == 0; key++)
		if (!bsearch(key, next->objects, next->n, sizeof *key, inventory_compare_keys) &&
		    may_delete(plan, &plan->who, old, key) && !obstacle(plan->api, key))
			buf_append(&plan->prunable, key, sizeof *key);
	plan->change.applying->places.deleted = &plan->prunable;
	plan->change.applying->dry_run = plan->change.applying->places.is_dry_run = plan->is_preview;
	plan->change.applying->places.downloads = !plan->is_preview;
	free(old);
	free(next);
	return rc;
}

/* An object that the source may not delete leaves the inventory. One that is in use stays for a later check. */
static int prune(struct source_plan *plan, const struct inventory *old, struct inventory *next, struct err *e)
{
	size_t n_defined = next->n;
	int rc = 0;

	for (const struct resource_key *key = old->objects; key < old->objects + old->n && rc == 0; key++) {
		const char *why;

		if (bsearch(key, next->objects, n_defined, sizeof *key, inventory_compare_keys) ||
		    !may_delete(plan, &plan->who, old, key))
			continue;
		why = obstacle(plan->api, key);
		if (!why) {
			rc = add_deletion(plan, key, e);
		} else if (next->n < ARRAY_LEN(next->objects)) {
			next->objects[next->n++] = *key;
			add_drift(plan, key, why, NULL);
		}
	}
	return rc;
}

/* The caller may not know these objects, so neither their names nor their number are given. */
static void note_hidden_prunes(struct source_plan *plan, const struct inventory *old, const struct inventory *defined)
{
	struct principal source;

	set_principal(plan->spec, &source);
	for (const struct resource_key *key = old->objects; key < old->objects + old->n && !plan->hides_prunes; key++)
		plan->hides_prunes = !bsearch(key, defined->objects, defined->n, sizeof *key, inventory_compare_keys) &&
				     may_delete(plan, &source, old, key) && !may_delete(plan, &plan->who, old, key) &&
				     !obstacle(plan->api, key);
	if (plan->hides_prunes)
		effect_add(&plan->change.applying->effects, EFFECT_WARNING, SOURCE_KIND, plan->spec->name,
			   "would also prune objects that you may not delete, so this plan is partial; an admin's "
			   "kedge diff lists them");
}

/* ---- the plan ---- */

/* A refusal by the store would cost a log entry. Trying deletions costs more than that. */
static int try_change(const struct source_plan *plan, struct err *e)
{
	if (plan->is_preview && plan->change.bodies.len <= APPLY_BYTES_MAX)
		return apply_try(plan->api, &plan->change, e);
	return plan->is_preview || plan->pruned.len == 0 ? apply_check_quotas(plan->api, &plan->change, e) : 0;
}

/* The first check after an upgrade records what the applied commit states. */
static void save(struct source_plan *plan, const struct inventory *next, bool has_changed)
{
	struct buf stated = {0}, pruned = {0};

	fields_pack(plan, &stated);
	identity_pack(&plan->history, &pruned);
	if (has_changed || (stated.len > 0 && fields_are_outdated(&plan->history)))
		inventory_put(plan->api, plan->spec->name, next, &stated, &pruned, &plan->change);
	buf_free(&stated);
	buf_free(&pruned);
}

static int complete(struct source_plan *plan, const struct inventory *old, struct inventory *next, struct err *e)
{
	const struct source_commit *commit = plan->commit;
	bool is_same_directory = strcmp(old->directory, commit->directory) == 0;
	bool is_new = strcmp(old->commit, commit->id) != 0 || !is_same_directory;
	bool applies = is_new || plan->corrects_drift;
	struct change *c = &plan->change;

	*next = *old;
	if (list_objects(plan, next, e) < 0 || (is_new && check_other_sources(plan, next, e) < 0))
		return e->code;
	fields_finish(plan);
	sort_changes(plan, applies);
	identity_finish(plan);
	if (plan->caller)
		note_hidden_prunes(plan, old, next);
	if (applies)
		next->applied_index = 0;
	if (prune(plan, old, next, e) < 0 || try_change(plan, e) < 0)
		return e->code;
	memcpy(next->commit, commit->id, sizeof next->commit);
	memcpy(next->directory, commit->directory, sizeof next->directory);
	if (strcmp(commit->id, plan->spec->accept_rewrite) == 0)
		memcpy(next->accepted, commit->id, sizeof next->accepted);
	save(plan, next, is_new || c->n_bodies > 0 || next->n != old->n || strcmp(next->accepted, old->accepted) != 0);
	return 0;
}

int source_plan_step(struct source_plan *plan, usec_t until, struct err *e)
{
	bool is_first = !plan->params.root;
	int rc;

	if (is_first) {
		(void)kind_open(&plan->params, &plan->commit->params);
		if (plan->caller)
			plan->who = *plan->caller;
		else
			set_principal(plan->spec, &plan->who);
		plan->change.is_split = true;
	}
	plan->change.until = is_first ? 0 : until; /* the first step only reads a document */
	plan->api->caller = &plan->who;
	rc = apply_documents(plan->api, plan->params.root, &plan->change, e);
	if (is_first && rc == METHOD_GOES_ON)
		history_begin(plan);
	if (is_first && rc == METHOD_GOES_ON && announce_deletions(plan, e) < 0)
		rc = e->code;
	if (rc == 0) {
		struct inventory *old = inventory_load(plan->api, plan->spec->name), *next = xcalloc(1, sizeof *next);

		rc = complete(plan, old, next, e);
		free(old);
		free(next);
	}
	plan->api->caller = NULL;
	return rc;
}

/* The ring of the site that a body defines, or 0. */
static uint64_t ring_of(const uint8_t *body, size_t n, struct resource_key *ret)
{
	uint64_t ring = strtoul(kind_field(&fleet_site_kind, "ring")->preset, NULL, 10);
	struct command_resource_put put;
	struct unpack u = {0};

	if (message_decode(&command_resource_put_type, body, n, &put, NULL) < 0 ||
	    strcmp(put.key.kind, FLEET_SITE_KIND) != 0)
		return 0;
	if (put.spec.n > 0 && unpack_open(&u, put.spec.p, put.spec.n) == 0)
		(void)unpack_u64(unpack_key(u.root, "ring"), &ring);
	unpack_free(&u);
	*ret = put.key;
	return ring;
}

/* Lower rings come first, so that no ring gets new values before those that try them. */
bool source_plan_split(struct source_plan *plan)
{
	struct change *c = &plan->change;
	struct buf all = c->bodies;
	size_t others = 0;

	c->bodies = (struct buf){0};
	c->n_bodies = 0;
	plan->applied.len = plan->pruned.len = 0;
	for (uint64_t ring = 0; ring <= FLEET_RINGS_MAX && c->bodies.len < APPLY_BYTES_MAX / 2; ring++)
		for (size_t at = 0, n; at < all.len && c->bodies.len < APPLY_BYTES_MAX / 2; at += n) {
			struct resource_key key;

			CHECK(unpack_scan(all.data + at, all.len - at, &n) == 0);
			if (ring_of(all.data + at, n, &key) != ring)
				continue;
			if (ring == 0) {
				others += n;
				continue;
			}
			buf_append(&c->bodies, all.data + at, n);
			buf_append(&plan->applied, &key, sizeof key);
			c->n_bodies++;
		}
	buf_free(&all);
	plan->is_partial = true;
	return others <= APPLY_BYTES_MAX;
}

static struct audit_event event_of(const struct source_plan *plan, int code)
{
	return (struct audit_event){{[AUDIT_USER] = plan->who.name,
				     [AUDIT_ROLE] = role_name(plan->who.role),
				     [AUDIT_VIA] = "git",
				     [AUDIT_OUTCOME] = code == 0 ? "ok" : proto_error_symbol(code)}};
}

static void audit_objects(const struct source_plan *plan, const char *action, const struct buf *keys,
			  const char *fields, int code)
{
	char objects[AUDIT_OBJECT_BYTES_MAX], detail[AUDIT_DETAIL_BYTES_MAX];
	struct audit_event event = event_of(plan, code);
	struct resource_key key;

	event.text[AUDIT_ACTION] = action;
	event.text[AUDIT_OBJECT] = objects;
	event.text[AUDIT_DETAIL] = detail;
	(void)snprintf(detail, sizeof detail, "commit=%s%s%s", plan->commit->id, fields[0] ? " fields=" : "", fields);
	for (size_t at = 0; at < keys->len;) {
		for (size_t n = 0; at < keys->len && n + sizeof key < sizeof objects; at += sizeof key) {
			memcpy(&key, keys->data + at, sizeof key);
			n += (size_t)snprintf(objects + n, sizeof objects - n, "%s%s/%s", n > 0 ? " " : "", key.kind,
					      key.name);
		}
		audit_record(audit_state(plan->api)->audit, AUDIT_CHANGE, &event);
	}
}

void source_plan_audit(const struct source_plan *plan, int code)
{
	char fields[AUDIT_DETAIL_BYTES_MAX / 2] = "";
	struct unpack u;
	const struct msgpack_object *changes = unpack_key(kind_open(&u, &plan->change.result), "changes");

	for (size_t i = 0; code == 0 && i < unpack_count(changes); i++)
		changed_fields_add(unpack_at(changes, i), fields, sizeof fields);
	unpack_free(&u);
	if (code == 0)
		audit_record_values(plan->api, &plan->change, event_of(plan, code));
	audit_objects(plan, "apply", &plan->applied, fields, code);
	audit_objects(plan, "resource.delete", &plan->pruned, "", code);
}

void source_plan_reset(struct source_plan *plan)
{
	change_free(&plan->change);
	history_free(&plan->history);
	unpack_free(&plan->params);
	buf_free(&plan->drift);
	buf_free(&plan->applied);
	buf_free(&plan->prunable);
	buf_free(&plan->pruned);
	*plan = (struct source_plan){.api = plan->api,
				     .spec = plan->spec,
				     .commit = plan->commit,
				     .corrects_drift = plan->corrects_drift,
				     .is_preview = plan->is_preview,
				     .caller = plan->caller};
}
