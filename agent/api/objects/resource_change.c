/* SPDX-License-Identifier: Apache-2.0
 * Creating, updating and deleting objects of any kind. */
#include "agent/api/apply/apply.h"
#include "agent/api/apply/changed_values.h"
#include "agent/api/apply/apply_spec.h"
#include "agent/api/objects/effects.h"
#include "agent/api/feature.h"
#include "agent/api/kinds.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "agent/api/apply/apply_result.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool plan_has(const struct plan *plan, const char *field)
{
	struct unpack u;
	bool found = unpack_key(kind_open(&u, &plan->packed), field) != NULL;

	unpack_free(&u);
	return found;
}

void plan_set(struct plan *plan, const char *field)
{
	struct buf update = {0}, merged = {0};
	struct pack p = {.out = &update};
	struct mistake m;
	struct unpack u;

	pack_map(&p);
	pack_key(&p, field);
	field_pack(kind_field(plan->kind, field), plan->spec, &p);
	pack_end(&p);
	CHECK(spec_note(plan->kind, &plan->packed, kind_open(&u, &update), &merged, &m) == 0);
	unpack_free(&u);
	buf_free(&update);
	buf_free(&plan->packed);
	plan->packed = merged;
}

void plan_pack_reference(struct pack *p, const char *kind, const char *name)
{
	const struct resource_key key = resource_key(kind, name);

	if (!name[0])
		return;
	pack_array(p);
	pack_str(p, key.kind);
	pack_str(p, key.name);
	pack_end(p);
}

static bool is_equal(const struct buf *a, const struct buf *b)
{
	return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

/* Compares values, not stored bytes: spelling out a default is not a change. */
static bool spec_differs(const struct plan *plan)
{
	struct buf before = {0}, after = {0};
	bool differs;

	kind_write(plan->kind, plan->old, &before);
	kind_write(plan->kind, plan->spec, &after);
	differs = !is_equal(&before, &after);
	buf_free(&before);
	buf_free(&after);
	return differs;
}

/* Apply @doc to what is stored, and run the kind's validator on the result. */
static int merge(const struct kind_ops *ops, struct plan *plan, const struct msgpack_object *doc, bool *ret_changed,
		 struct mistake *m)
{
	const struct kind *k = plan->kind;
	struct buf spec = {0}, secret = {0};
	struct unpack u;
	int rc;

	(void)store_spec(plan->api->store, k->name, plan->name, &spec);
	(void)store_resource_part(plan->api->store, k->name, plan->name, RESOURCE_SECRET, &secret);
	rc = spec_note(k, &spec, doc, &plan->packed, m);
	if (rc == 0) {
		note_read(k, kind_open(&u, &plan->packed), plan->spec);
		unpack_free(&u);
		rc = write_only_merge(k, kind_open(&u, &secret), doc, plan->spec, &plan->secret, m);
		unpack_free(&u);
	}
	if (rc == 0 && ops->validate)
		rc = ops->validate(plan, m);
	*ret_changed = !plan->old || spec_differs(plan) || !is_equal(&secret, &plan->secret);
	buf_free(&spec);
	buf_free(&secret);
	return rc;
}

static int check_immutable(const struct plan *plan, struct mistake *m)
{
	struct buf differences = {0};
	struct pack p = {.out = &differences};
	const struct msgpack_object *list;
	struct unpack u;
	bool next_start;
	int rc = 0;

	pack_array(&p);
	(void)kind_diff(plan->kind, plan->old, plan->spec, &p, &next_start);
	pack_end(&p);
	list = kind_open(&u, &differences);
	for (size_t i = 0; rc == 0 && i < unpack_count(list); i++) {
		char counts[NAME_BYTES_MAX] = "", field[REASON_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_at(list, i), "counts"), counts, sizeof counts);
		(void)unpack_str(unpack_key(unpack_at(list, i), "field"), field, sizeof field);
		if (strcmp(counts, "never") == 0)
			rc = mistake_field(
				m,
				mistake_set(m, NULL, "%s is immutable: delete the object and create it again", field),
				field);
	}
	unpack_free(&u);
	buf_free(&differences);
	return rc;
}

/* The store checks existence too, but a dry run does not get that far. */
static int check_reference(const struct plan *plan, const struct msgpack_object *ref, struct err *e)
{
	const struct msgpack_object *documents = plan->places->documents;
	struct store_resource row;
	struct resource_key to;
	struct mistake m;

	CHECK(unpack_str(unpack_at(ref, 0), to.kind, sizeof to.kind));
	CHECK(unpack_str(unpack_at(ref, 1), to.name, sizeof to.name));
	if (authorize_or_deny(plan->api->caller, VERB_USE, to.kind, to.name, e) < 0) {
		(void)mistake_set(&m, kind_find_reference(plan->kind, plan->doc, to.kind, to.name), "%s", e->text);
		return mistake_report(&m, plan->doc, PROTO_E_DENIED, e);
	}
	if (store_resource(plan->api->store, to.kind, to.name, &row) || apply_count(documents, to.kind, to.name) > 0 ||
	    (strcmp(to.kind, "network") == 0 && strcmp(to.name, "lan") == 0) ||
	    (strcmp(to.kind, PROJECT_KIND) == 0 && strcmp(to.name, PROJECT_DEFAULT) == 0))
		return 0;
	(void)mistake_set(&m, kind_find_reference(plan->kind, plan->doc, to.kind, to.name),
			  "%s '%s' not found (kedge %s ls)", to.kind, to.name, to.kind);
	return mistake_report(&m, plan->doc, mistake_reference(&m, PROTO_E_NOT_FOUND, ""), e);
}

static int collect_references(const struct kind_ops *ops, struct plan *plan, struct err *e)
{
	struct pack p = {.out = &plan->refs};
	const struct msgpack_object *refs;
	struct unpack u;
	int rc = 0;

	pack_array(&p);
	if (ops->references)
		ops->references(plan, &p);
	else
		shape_pack_references(plan->kind, plan->spec, &p);
	pack_end(&p);
	refs = kind_open(&u, &plan->refs);
	for (size_t i = 0; rc == 0 && !ops->references && i < unpack_count(refs); i++)
		rc = check_reference(plan, unpack_at(refs, i), e);
	unpack_free(&u);
	return rc;
}

static int prepare(const struct kind_ops *ops, struct plan *plan, const struct msgpack_object *doc, bool *ret_changed,
		   struct err *e)
{
	const char *field = NULL;
	struct mistake m = {0};
	uint32_t level;

	/* Networks allow such changes while they are unused, and check that themselves. A set replaces its members. */
	if (merge(ops, plan, doc, ret_changed, &m) < 0 ||
	    (plan->old && ops != &network_ops && !ops->kind->sample_vm && check_immutable(plan, &m) < 0))
		return mistake_report(&m, doc,
				      plan->is_denied    ? PROTO_E_DENIED
				      : plan->awaits_job ? PROTO_E_NOT_YET
							 : PROTO_E_INVALID,
				      e);
	level = kind_level(plan->kind, plan->spec, &field);
	if (level > plan->level) {
		plan->level = level;
		plan->feature = field;
	}
	return collect_references(ops, plan, e);
}

static void add_put(const struct kind_ops *ops, const struct plan *plan, struct change *c)
{
	struct command_resource_put body = {
		.key = resource_key(plan->kind->name, plan->name),
		.spec = {plan->packed.data, plan->packed.len},
		.secret = {plan->secret.data, plan->secret.len},
		.refs = {plan->refs.data, plan->refs.len},
		.limit = ops->limit,
	};
	struct store_resource row;

	change_require_level(c, plan->level);
	(void)store_resource(plan->api->store, body.key.kind, body.key.name, &row);
	memcpy(body.project, plan->places->project, sizeof body.project);
	body.owner = row.owner;
	change_add(c, &command_resource_put_type, &body);
	if (ops->accompany)
		ops->accompany(plan, c);
}

/* The differences must not show what a read hides. */
static void tell_redacted(const struct kind_ops *ops, const struct plan *plan, struct buf *ret)
{
	const size_t size = plan->kind->size;
	char *both = xcalloc(2, size);

	ops->redact(plan->api, memcpy(both, plan->old, size));
	ops->redact(plan->api, memcpy(both + size, plan->spec, size));
	spec_tell(plan->kind, both, both + size, ret);
	free(both);
}

static void report(const struct kind_ops *ops, const struct plan *plan, bool changed, struct applying *a)
{
	struct reported_change change = {plan->kind->name, plan->name,
					 !plan->old ? "create"
					 : changed  ? "update"
						    : "none",
					 .exists = plan->old != nullptr};

	if (plan->old && ops->redact)
		tell_redacted(ops, plan, &change.fields);
	else if (plan->old)
		spec_tell(plan->kind, plan->old, plan->spec, &change.fields);
	apply_report(a, &change);
}

int resource_plan(struct api *api, const struct kind_ops *ops, const struct msgpack_object *doc, const char *where,
		  struct change *c, struct err *e)
{
	const struct kind *k = ops->kind;
	void *old = xcalloc(1, k->size), *spec = xcalloc(1, k->size);
	char *name = kind_spec_name(k, spec);
	struct plan plan = {.api = api,
			    .kind = k,
			    .name = name,
			    .doc = doc,
			    .request = c->applying,
			    .spec = spec,
			    .places = &c->applying->places,
			    .feature = k->article};
	bool changed = false;
	int rc;

	if (unpack_str(unpack_key(doc, "name"), name, NAME_BYTES_MAX) && name_is_valid(name)) {
		plan.old = !c->applying->recreates && kind_load(api, ops, name, old) ? old : NULL;
		rc = prepare(ops, &plan, doc, &changed, e);
	} else {
		rc = err_set(e, PROTO_E_INVALID, "invalid name: use at most 63 letters, digits, '.', '_' and '-'");
		(void)err_field(e, rc, "name");
	}
	if (rc < 0)
		(void)err_wrap(e, rc, "%s%s%s '%s'", where, where[0] ? ": " : "", k->name, name);
	else
		rc = apply_check_level(api, plan.level, k->name, name, plan.feature, where, e);
	if (rc == 0)
		rc = features_admit(api, c, ops, spec, plan.places->project, e);
	if (rc == 0)
		report(ops, &plan, changed, c->applying);
	if (rc == 0 && changed) {
		add_put(ops, &plan, c);
		changed_values_add(api, ops, name, spec, c);
	}
	buf_free(&plan.packed);
	buf_free(&plan.secret);
	buf_free(&plan.refs);
	free(spec);
	free(old);
	return rc;
}

/* Read {kind, name} and authorize @verb on that object. NULL: @e says why. */
static const struct kind_ops *read_key(struct api *api, const struct msgpack_object *map, enum verb verb,
				       struct resource_key *ret, struct err *e)
{
	const struct kind_ops *ops = kind_ops_of(map, e);
	char name[NAME_BYTES_MAX];
	struct store_resource row;
	uint64_t revision = 0;

	if (!ops)
		return NULL;
	(void)unpack_u64(unpack_key(map, "revision"), &revision);
	/* Exports are stored as VMs with a colon in the name. */
	if (!unpack_str(unpack_key(map, "name"), name, sizeof name) || (ops == &vm_ops && strchr(name, ':'))) {
		(void)err_set(e, PROTO_E_INVALID, "the name is missing or invalid");
		return NULL;
	}
	*ret = resource_key(ops->kind->name, name);
	/* The store reports a missing object, or the result of an earlier attempt. A name that is taken is no secret.
	 */
	if (authorize_in(api->caller, verb, ret->kind, NULL) &&
	    (!store_resource(api->store, ret->kind, ret->name, &row) || (verb == VERB_READ && revision == 0)))
		return ops;
	return scope_check(api, api->caller, verb, ret->kind, ret->name, e) == 0 ? ops : NULL;
}

/* A failed condition is logged too: if the request is the retry of one that succeeded, its session has that answer. */
int resource_expect(struct api *api, const struct msgpack_object *condition, bool dry_run, struct change *c,
		    struct err *e)
{
	struct command_resource_expect body;
	struct store_result result = {0};

	if (!read_key(api, condition, VERB_READ, &body.key, e))
		return e->code;
	if (!unpack_u64(unpack_key(condition, "revision"), &body.revision))
		return err_set(e, PROTO_E_INVALID,
			       "a precondition is {kind, name, revision}, with an integer revision");
	if (dry_run)
		store_check_revision(api->store, &body, &result);
	if (result.code < 0)
		return store_result_error(&result, e);
	change_add(c, &command_resource_expect_type, &body);
	return 0;
}

static size_t dependents_max(void)
{
	const struct kind_ops *ops;
	size_t n = 1;

	for (size_t i = 0; (ops = kind_ops_at(i)); i++)
		n += ops->deleted_with ? ops->limit : 0;
	return n;
}

static bool outlives_definition(const struct resource_key *key)
{
	return strcmp(key->kind, PROJECT_KIND) == 0 && strcmp(key->name, PROJECT_DEFAULT) == 0;
}

static void delete_dependents(struct api *api, const struct resource_key *key, struct change *c)
{
	struct resource_key *users = xcalloc(dependents_max(), sizeof *users);
	size_t n = store_resource_users(api->store, key->kind, key->name, users, dependents_max());

	for (size_t i = 0; i < n && !outlives_definition(key); i++) {
		const struct kind_ops *ops = kind_ops_named(users[i].kind);

		if (ops && ops->deleted_with &&
		    (strcmp(ops->deleted_with, key->kind) == 0 || strcmp(ops->deleted_with, KIND_ANY) == 0)) {
			change_add(c, &command_resource_delete_type, &(struct command_resource_delete){users[i]});
			changed_values_add(api, ops, users[i].name, NULL, c);
		}
	}
	free(users);
}

int resource_delete(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_delete body;
	const struct kind_ops *ops = read_key(api, params, VERB_DELETE, &body.key, e);

	if (!ops || (unpack_key(params, "revision") && resource_expect(api, params, false, c, e) < 0))
		return e->code;
	if (ops->remove) {
		ops->remove(body.key.name, c);
	} else {
		if (ops->check_delete && ops->check_delete(api, &body.key, e) < 0)
			return e->code;
		if (ops->release)
			ops->release(api, body.key.name, c);
		delete_dependents(api, &body.key, c);
		change_add(c, &command_resource_delete_type, &body);
	}
	changed_values_add(api, ops, body.key.name, NULL, c);
	return features_check_change(api, params, c, e);
}

static int check_unused(struct api *api, const struct resource_key *key, struct err *e)
{
	struct resource_key user;
	const struct kind_ops *ops;

	if (store_resource_users(api->store, key->kind, key->name, &user, 1) == 0)
		return 0;
	ops = kind_ops_named(user.kind);
	if (!ops || ops->deleted_with)
		return 0;
	return err_set(e, PROTO_E_CONFLICT, "%s '%s' is in use by %s: delete that first", key->kind, key->name,
		       ops->kind->article);
}

int resource_impact(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct resource_key key;
	const struct kind_ops *ops = read_key(api, params, VERB_READ, &key, e);
	struct store_resource row;
	struct buf effects = {0};

	if (!ops || scope_check(api, api->caller, VERB_READ, key.kind, key.name, e) < 0)
		return e->code;
	if (!store_resource(api->store, key.kind, key.name, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "%s '%s' not found (kedge %s ls)", key.kind, key.name, key.kind);
	if (store_check_unprotected(api->store, key.kind, key.name, e) < 0)
		return e->code;
	if ((ops->check_delete && ops->check_delete(api, &key, e) < 0) || check_unused(api, &key, e) < 0)
		return e->code;
	if (ops->deletion_effects)
		ops->deletion_effects(api, key.name, &effects);
	result_pack(out, &effects_result, &effects);
	buf_free(&effects);
	return 0;
}
