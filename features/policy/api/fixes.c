/* SPDX-License-Identifier: Apache-2.0
 * Finds the documents that give existing objects the defaults of policies. A client or, with auto-fix, the leader
 * submits them to resource.apply, so they pass the same checks as any other change. */
#include "features/policy/api/policies.h"

#include "agent/api/objects/controller.h"
#include "agent/api/requests/scope.h"
#include "features/policy/api/feature.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STEP_EVERY (20 * USEC_PER_MS)
#define PASS_EVERY (10 * USEC_PER_SEC)
#define PAGE_TIME  (20 * USEC_PER_MS)
#define PAGE_BYTES (128U << 10)
#define LABELS     "labels."

const struct param params_fixes[] = {
	{"policy", PARAM_STRING, .help = "only the defaults of this policy"},
	{"after", PARAM_STRING, .help = "the value of `next` in the previous response"},
	{0},
};

struct fix {
	const char *policy; /* "": all; NULL: those with auto-fix */
	struct store_resource row;
	struct buf document;          /* empty: there is nothing to apply */
	struct err note;              /* about what remains */
	struct resource_key selector; /* that an added label would put to work on the VM */
};

/* ---- one object ---- */

/* VMs, and then volumes. @at is empty before the first and after the last. */
static bool next_object(struct api *api, struct resource_key *at)
{
	char name[1][NAME_BYTES_MAX];

	if (!at->kind[0])
		*at = resource_key("vm", "");
	while (!store_resource_names(api->store, at->kind, at->name, name, 1)) {
		*at = resource_key(strcmp(at->kind, "vm") == 0 ? "volume" : "", "");
		if (!at->kind[0])
			return false;
	}
	memcpy(at->name, name[0], sizeof at->name);
	return true;
}

static bool supplies(const struct policy_spec *p, const struct policy_object *o)
{
	return strcmp(p->effect, "default") == 0 && policy_selects(p, o) && !policy_exemption_of(p, o, clock_cluster());
}

/* The first policy by name wins. */
static bool is_overruled(const struct policies *all, size_t policy, const char *field, const struct policy_object *o)
{
	for (size_t i = 0; i < policy; i++)
		for (size_t k = 0; k < all->v[i]->spec.n_conditions; k++)
			if (strcmp(all->v[i]->spec.conditions[k].field, field) == 0 && supplies(&all->v[i]->spec, o))
				return true;
	return false;
}

static bool is_text(const struct msgpack_object *value, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return unpack_str(value, text, sizeof text) && strcmp(text, wanted) == 0;
}

static void find_selector(struct api *api, const struct condition *c, const struct policy_object *o,
			  struct resource_key *ret)
{
	const char *path = condition_spec_path(c);

	if (o->kind != &vm_kind || strncmp(path, LABELS, strlen(LABELS)) != 0)
		return;
	for (size_t i = 0; kind_ops_at(i); i++) {
		const struct kind_ops *ops = kind_ops_at(i);
		const char *kind = ops->kind->name;
		char name[NAME_BYTES_MAX] = "", next[1][NAME_BYTES_MAX], project[NAME_BYTES_MAX];

		while (ops->selects_vms && store_resource_names(api->store, kind, name, next, 1)) {
			struct buf stored = {0};
			struct unpack u;

			memcpy(name, next[0], sizeof name);
			(void)store_spec(api->store, kind, name, &stored);
			if (is_text(unpack_key(kind_vm_selector(ops, kind_open(&u, &stored)), path + strlen(LABELS)),
				    c->equals) &&
			    store_project_of(api->store, kind, name, project) && strcmp(project, o->project) == 0)
				*ret = resource_key(kind, name);
			unpack_free(&u);
			buf_free(&stored);
		}
	}
}

static void begin_document(const struct policy_object *o, struct buf *ret)
{
	struct pack p = {.out = ret};

	if (ret->len > 0)
		return;
	pack_map(&p);
	shape_pack(o->kind, o->spec, false, &p);
	pack_end(&p);
}

static bool fill(struct api *api, const struct policy_object *o, struct fix *f)
{
	const struct policies *all = policies_of(api);
	bool is_filled = false;

	for (size_t i = 0; i < all->n; i++) {
		const struct policy_spec *p = &all->v[i]->spec;

		if (!supplies(p, o) || (f->policy ? f->policy[0] && strcmp(f->policy, p->name) != 0 : !p->auto_fix))
			continue;
		begin_document(o, &f->document);
		for (const struct condition *c = p->conditions; c < p->conditions + p->n_conditions; c++) {
			enum policy_fix fix =
				is_overruled(all, i, c->field, o) ? FIX_NEEDLESS : policy_fix(c, o, &f->document);

			is_filled |= fix == FIX_FILLED;
			if (fix == FIX_FILLED && !f->policy)
				find_selector(api, c, o, &f->selector);
			if (fix == FIX_IMPOSSIBLE)
				(void)err_set(&f->note, PROTO_E_CONFLICT,
					      "%s stays, because the installed guest or its data depend on it",
					      c->field);
		}
	}
	return is_filled;
}

/* Set @ret if a source has applied the object. */
static void find_source(struct api *api, const struct resource_key *key, struct resource_key *ret)
{
	char source[NAME_BYTES_MAX] = "", next[1][NAME_BYTES_MAX];

	while (store_resource_names(api->store, INVENTORY_KIND, source, next, 1)) {
		const struct msgpack_object *objects, *object;
		struct buf stored = {0};
		struct unpack u;

		memcpy(source, next[0], sizeof source);
		(void)store_resource_part(api->store, INVENTORY_KIND, source, RESOURCE_SPEC, &stored);
		objects = unpack_key(kind_open(&u, &stored), "objects");
		for (size_t i = 0; (object = unpack_at(objects, i)); i++)
			if (is_text(unpack_at(object, 0), key->kind) && is_text(unpack_at(object, 1), key->name))
				*ret = resource_key("source", source);
		unpack_free(&u);
		buf_free(&stored);
	}
}

/* A document would revive a VM that is being deleted. */
static bool is_candidate(struct api *api, const struct kind_ops *ops, const char *name)
{
	const struct store_vm *vm = ops == &vm_ops ? node_find_vm(api->node, name) : NULL;

	return !(vm && vm->deleting) && compliance_judges(api, ops, name);
}

/* An owner would undo the change, or report it as drift. */
static void find_fix(struct api *api, const struct resource_key *key, struct fix *f)
{
	const struct kind_ops *ops = strcmp(key->kind, "vm") == 0 ? &vm_ops : &volume_ops;
	void *spec = xcalloc(1, ops->kind->size);
	const struct policy_object o = policies_load(api, ops, key->name, &f->row, spec);
	struct resource_key *owner = &f->row.owner;
	bool is_filled = o.spec && is_candidate(api, ops, key->name) && fill(api, &o, f);

	if (is_filled)
		find_source(api, key, owner);
	if (is_filled && owner->kind[0])
		(void)err_set(&f->note, PROTO_E_CONFLICT, "%s '%s' defines it: change it there", owner->kind,
			      owner->name);
	if (!is_filled || owner->kind[0])
		buf_free(&f->document);
	free(spec);
}

struct precondition {
	const struct resource_key *key;
	uint64_t revision;
};

#define S struct precondition
static const struct result_key precondition_keys[] = {
	{"kind", RESULT_STRING, VIA(key, kind)},
	{"name", RESULT_STRING, VIA(key, name)},
	{"revision", RESULT_INTEGER, FROM(revision)},
	{0},
};
#undef S
static const struct result precondition_result = {"FixPrecondition", precondition_keys};

/* ---- on request ---- */

struct fix_row {
	struct precondition object;
	const struct fix *f;
};

static void put_document(const void *row, struct result_out *out)
{
	const struct buf *document = &((const struct fix_row *)row)->f->document;

	if (document->len > 0)
		pack_raw(result_put_value(out), document->data, document->len);
}

#define S struct fix_row
static const struct result_key fix_keys[] = {
	{"object", RESULT_OBJECT, FROM(object), .of = &precondition_result,
	 .help = "the precondition for applying `document`"},
	{"note", RESULT_STRING | OR_NULL, VIA(f, note.text), .help = "about what remains"},
	{"document", RESULT_OBJECT | OR_ABSENT, .put = put_document},
	{0},
};
#undef S
static const struct result fix_result = {"PolicyFix", fix_keys};

struct page {
	const char *next;
};

#define S struct page
static const struct result_key fix_list_keys[] = {
	{"fixes", RESULT_OBJECT | AS_STREAM, .of = &fix_result},
	{"next", RESULT_STRING | OR_NULL, FROM(next), .help = "repeat the request with it as `after`"},
	{0},
};
#undef S
const struct result fix_list_result = {"PolicyFixList", fix_list_keys};

static void pack_fix(struct api *api, const struct resource_key *key, const char *policy, struct pack *p)
{
	struct fix f = {.policy = policy};

	if (scope_shows(api, api->caller, key->kind, key->name))
		find_fix(api, key, &f);
	if (f.document.len == 0 && !f.note.code)
		return;
	result_pack(p, &fix_result, &(struct fix_row){{key, f.row.revision}, &f});
	buf_free(&f.document);
}

int method_compliance_fixes(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[2 * NAME_BYTES_MAX] = "", after[2 * NAME_BYTES_MAX] = "";
	usec_t until = clock_boottime() + PAGE_TIME;
	struct resource_key at = {0};
	const struct policy *p;
	unsigned position = 0;

	(void)unpack_str(unpack_key(params, "policy"), name, sizeof name);
	(void)unpack_str(unpack_key(params, "after"), after, sizeof after);
	p = policies_find(api, name);
	if (unpack_is_str(unpack_key(params, "policy")) &&
	    (!p || !scope_shows(api, api->caller, policy_kind.name, name)))
		return err_set(e, PROTO_E_NOT_FOUND, "policy '%s' not found (kedge policy ls)", name);
	if (p && strcmp(p->spec.effect, "default") != 0)
		return err_set(e, PROTO_E_INVALID, "policy '%s' has no defaults: define one with the effect default",
			       name);
	if (strchr(after, '/')) {
		at = resource_key(strncmp(after, "vm/", 3) == 0 ? "vm" : "volume", "");
		text_fit(at.name, sizeof at.name, strchr(after, '/') + 1);
	}
	(void)result_pack_until(out, &fix_list_result, nullptr, &position);
	while (next_object(api, &at)) {
		pack_fix(api, &at, name, out);
		if ((clock_boottime() >= until || out->out->len >= PAGE_BYTES) &&
		    scope_shows(api, api->caller, at.kind, at.name))
			break;
	}
	(void)snprintf(after, sizeof after, "%s/%s", at.kind, at.name);
	(void)result_pack_until(out, &fix_list_result, &(struct page){at.kind[0] ? after : nullptr}, &position);
	return 0;
}

/* ---- auto-fix ---- */

/* True: the request changes the object, and has no further effect. */
static bool read_response(struct fixer *f, const struct reply *reply)
{
	const struct msgpack_object *result = reply->result, *effect;
	struct err e = reply->error;
	bool changes = is_text(unpack_key(unpack_at(unpack_key(result, "changes"), 0), "action"), "update");

	for (size_t i = 0; changes && (effect = unpack_at(unpack_key(result, "effects"), i)); i++)
		if (!is_text(unpack_key(effect, "effect"), "policy") &&
		    !is_text(unpack_key(effect, "effect"), "warning") &&
		    !is_text(unpack_key(effect, "effect"), "no-failover"))
			changes = !unpack_str(unpack_key(effect, "text"), e.text, sizeof e.text);
	if (e.text[0] && !f->problem.code)
		(void)err_set(&f->problem, PROTO_E_CONFLICT, "%s %s: %.250s", f->at.kind, f->at.name, e.text);
	return changes;
}

static void planned_cb(void *ctx, const struct reply *reply)
{
	((struct fixer *)ctx)->state = read_response(ctx, reply) ? FIXER_APPROVED : FIXER_IDLE;
}

static void applied_cb(void *ctx, const struct reply *reply)
{
	(void)read_response(ctx, reply);
	((struct fixer *)ctx)->state = FIXER_IDLE;
}

static void submit(struct api *api, struct fixer *f, bool dry_run)
{
	static const struct principal self = {.role = NET_ROLE_ADMIN, .name = "policy:auto-fix"};
	struct buf params = {0};
	struct pack p = {.out = &params};

	pack_map(&p);
	call_pack(&p, ARGS(ARG_BOOL("dry_run", dry_run), ARG_NEW_SESSION));
	pack_key(&p, "preconditions");
	pack_array(&p);
	result_pack(&p, &precondition_result, &(struct precondition){&f->at, f->revision});
	pack_end(&p);
	pack_key(&p, "documents");
	pack_array(&p);
	pack_raw(&p, f->document.data, f->document.len);
	pack_end(&p);
	pack_end(&p);
	f->state = FIXER_WAITING;
	call_packed(ctl_caller_as(api->ctl, &self), "resource.apply", &params, dry_run ? planned_cb : applied_cb, f);
	buf_free(&params);
}

static bool has_auto_fix(struct api *api)
{
	const struct policies *all = policies_of(api);

	for (size_t i = 0; i < all->n; i++)
		if (all->v[i]->spec.auto_fix)
			return true;
	return false;
}

/* A clone lacks the labels of selectors on purpose. */
static void visit(struct api *api, struct fixer *f)
{
	struct fix fix = {0};

	find_fix(api, &f->at, &fix);
	buf_free(&f->document);
	f->document = fix.document;
	f->revision = fix.row.revision;
	if (f->document.len > 0 && !fix.selector.kind[0])
		submit(api, f, true);
	else if (f->document.len > 0 && !f->problem.code)
		(void)err_set(&f->problem, PROTO_E_CONFLICT, "vm %s: %s '%s' selects by the missing label", f->at.name,
			      fix.selector.kind, fix.selector.name);
}

void fixes_step(struct api *api, usec_t now)
{
	struct fixer *f = &policy_state(api)->fixer;

	if (now < f->next_step || f->state == FIXER_WAITING)
		return;
	f->next_step = now + STEP_EVERY;
	if (!controller_is_informed(api) || !has_auto_fix(api)) {
		buf_free(&f->document);
		*f = (struct fixer){.next_step = now + USEC_PER_SEC};
	} else if (f->state == FIXER_APPROVED) {
		submit(api, f, false);
	} else if (next_object(api, &f->at)) {
		visit(api, f);
	} else {
		f->last_problem = f->problem;
		f->problem.code = 0;
		f->has_passed = true;
		f->next_step = now + PASS_EVERY;
	}
}

/* The alert of a previous leader stays until this one has completed a pass. */
void fixes_find_alerts(struct trouble_list *l)
{
	const struct alert_type *code = &policy_alerts[ALERT_POLICY_FIX_BLOCKED];
	const struct fixer *f = &policy_state(l->api)->fixer;
	char key[ALERT_KEY_BYTES_MAX];

	alert_key(code, "", key);
	if (has_auto_fix(l->api) && (f->has_passed ? f->last_problem.code != 0 : store_has_alert(l->api->store, key)))
		(void)trouble_add(l, code, "", "a policy cannot fix %s",
				  f->has_passed ? f->last_problem.text : "an object");
}
