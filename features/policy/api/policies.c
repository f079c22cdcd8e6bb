/* SPDX-License-Identifier: Apache-2.0
 * Applies policies to documents. Starts, failovers and migrations involve no document, so no policy can block them. */
#include "features/policy/api/policies.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/apply/spec.h"
#include "features/policy/api/feature.h"

#include <stdlib.h>
#include <string.h>

static struct policy *take_or_load(struct api *api, struct policies *old, const char *name)
{
	struct store_resource row;
	struct policy *p;

	(void)store_resource(api->store, policy_kind.name, name, &row);
	for (size_t i = 0; i < old->n; i++) {
		p = old->v[i];
		if (p && p->revision == row.revision && strcmp(p->spec.name, name) == 0) {
			old->v[i] = NULL;
			return p;
		}
	}
	p = xcalloc(1, sizeof *p);
	p->revision = row.revision;
	(void)kind_load(api, &policy_ops, name, &p->spec);
	return p;
}

struct policies *policies_of(struct api *api)
{
	char names[POLICIES_MAX][NAME_BYTES_MAX];
	struct policies *all = policy_state(api)->policies, old;
	bool has_changed;

	if (all && all->changes == store_changes(api->store))
		return all;
	if (!all)
		all = policy_state(api)->policies = xcalloc(1, sizeof *all);
	old = *all;
	all->changes = store_changes(api->store);
	all->n = store_resource_names(api->store, policy_kind.name, "", names, POLICIES_MAX);
	has_changed = all->n != old.n;
	for (size_t i = 0; i < all->n; i++)
		all->v[i] = take_or_load(api, &old, names[i]);
	for (size_t i = 0; i < old.n; i++) {
		has_changed |= old.v[i] != NULL;
		free(old.v[i]);
	}
	if (has_changed) {
		all->scan = (struct compliance_scan){0};
		all->next_step = 0;
	}
	return all;
}

void policies_free(struct api *api)
{
	for (size_t i = 0; policy_state(api)->policies && i < policy_state(api)->policies->n; i++)
		free(policy_state(api)->policies->v[i]);
	free(policy_state(api)->policies);
	buf_free(&policy_state(api)->fixer.document);
}

struct policy *policies_find(struct api *api, const char *name)
{
	struct policies *all = policies_of(api);

	for (size_t i = 0; i < all->n; i++)
		if (strcmp(all->v[i]->spec.name, name) == 0)
			return all->v[i];
	return NULL;
}

bool policies_apply(struct api *api, const struct change *c, const struct kind *k, const char *effect)
{
	struct policies *all = policies_of(api);

	for (size_t i = 0; i < all->n && !c->skips_policies; i++)
		if (strcmp(all->v[i]->spec.effect, effect) == 0 && kind_named(all->v[i]->spec.applies_to) == k)
			return true;
	return false;
}

static void set_project(const struct kind *k, void *spec, const char *project)
{
	if (kind_spec_project(k, spec))
		text_fit(kind_spec_project(k, spec), NAME_BYTES_MAX, project);
}

struct policy_object policies_load(struct api *api, const struct kind_ops *ops, const char *name,
				   struct store_resource *row, void *spec)
{
	bool exists = kind_load(api, ops, name, spec);

	(void)store_resource(api->store, ops->kind->name, name, row);
	set_project(ops->kind, spec, row->project);
	return (struct policy_object){.kind = ops->kind,
				      .name = name,
				      .project = row->project,
				      .owner = row->owner.name,
				      .spec = exists ? spec : NULL};
}

static bool has_disk(const struct vm_spec *vm, const char *volume)
{
	for (size_t i = 0; i < vm->n_disks; i++)
		if (strcmp(vm->disks[i].volume, volume) == 0)
			return true;
	return false;
}

struct vm_spec *policies_load_attached(struct api *api, const struct policy_object *o)
{
	const struct store_vm *vm = o->kind == &vm_kind && o->spec ? node_find_vm(api->node, o->name) : NULL;
	size_t n = 0;
	const struct store_volume *v = vm ? node_attached(api->node, vm, &n) : NULL;
	struct vm_spec *ret = n > 0 ? xcalloc(1, sizeof *ret) : NULL;

	static_assert(VM_ATTACHED_MAX <= VM_DISKS_MAX, "they fit into the disks of a spec");
	for (size_t i = 0; i < n; i++)
		if (!has_disk(o->spec, v[i].name) && spec_load_volume(api, v[i].name, &ret->disks[ret->n_disks]))
			memcpy(ret->disks[ret->n_disks++].volume, v[i].name, sizeof v[i].name);
	return ret;
}

static struct policy_object as_changed(struct policy_object o, const struct change *c, const void *spec,
				       const char *project)
{
	o.spec = spec;
	o.project = project ? project : o.project;
	o.owner = c->owner ? c->owner : o.owner;
	return o;
}

/* Does the same request delete @policy, or relax it enough? It fails as a whole if its caller may not do that. */
static bool is_lifted(const struct apply_places *request, const char *policy, const struct policy_object *old,
		      const struct policy_object *o)
{
	const struct msgpack_object *doc = apply_find(request->documents, policy_kind.name, policy);
	struct policy_spec *next;
	bool admits;

	if (!doc)
		return apply_deletes(request, policy_kind.name, policy);
	next = xcalloc(1, sizeof *next);
	note_read(&policy_kind, doc, next);
	admits = policy_admit(next, old, o, clock_cluster(), &(struct err){0}) == 0;
	free(next);
	return admits;
}

static bool is_dry_run(const struct change *c)
{
	return c->applying && c->applying->dry_run;
}

bool policies_judge(struct api *api, const struct change *c, const struct kind *k)
{
	return policies_apply(api, c, k, "deny") || (is_dry_run(c) && policies_apply(api, c, k, "audit"));
}

/* A status does not exist before the change. */
static void predict_audit(const struct policy_spec *p, const struct policy_object *o, struct buf *effects)
{
	struct buf failed = {0};

	if (strcmp(p->effect, "audit") != 0 || !policy_selects(p, o) || policy_exemption_of(p, o, clock_cluster()))
		return;
	for (size_t i = 0; i < p->n_conditions; i++)
		if (condition_spec_path(&p->conditions[i]))
			condition_test(&p->conditions[i], o->kind, o->spec, NULL, NULL, &failed);
	buf_append(&failed, "", 1);
	if (failed.len > 1)
		effect_add(effects, EFFECT_POLICY, o->kind->name, o->name, "violates policy '%s': %.*s", p->name,
			   (int)strcspn((char *)failed.data, "\n"), (char *)failed.data);
	buf_free(&failed);
}

int policies_admit(struct api *api, const struct change *c, const struct kind_ops *ops, void *spec, const char *project,
		   struct err *e)
{
	struct policy_object old, o;
	struct vm_spec *attached, *attached_before;
	struct store_resource row;
	void *stored;
	int rc = 0;

	if (!policies_judge(api, c, ops->kind))
		return 0;
	stored = xcalloc(1, ops->kind->size);
	old = policies_load(api, ops, kind_spec_name(ops->kind, spec), &row, stored);
	o = as_changed(old, c, spec, project);
	set_project(ops->kind, spec, o.project);
	old.attached = attached_before = policies_load_attached(api, &old);
	o.attached = attached = policies_load_attached(api, &o);
	for (size_t i = 0; i < policy_state(api)->policies->n && rc == 0; i++) {
		const struct policy_spec *p = &policy_state(api)->policies->v[i]->spec;
		struct err denial = {0};

		if (is_dry_run(c))
			predict_audit(p, &o, c->applying->places.effects);
		if (policy_admit(p, &old, &o, clock_cluster(), &denial) < 0 &&
		    !(c->applying && is_lifted(&c->applying->places, p->name, &old, &o)))
			rc = err_detail(e, err_set_in(e, denial.code, denial.keys.field, "%s", denial.text),
					denial.keys.detail);
	}
	free(attached);
	free(attached_before);
	free(stored);
	return rc;
}

/* ---- defaults ---- */

static bool has_text(const struct msgpack_object *doc, const char *key, const char *wanted)
{
	char text[NAME_BYTES_MAX];

	return unpack_str(unpack_key(doc, key), text, sizeof text) && strcmp(text, wanted) == 0;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* The policies with defaults as the request leaves them, by name. One may be listed twice. */
static size_t list_defaults(struct api *api, const struct apply_places *request,
			    char ret[2 * POLICIES_MAX][NAME_BYTES_MAX])
{
	const struct policies *all = policies_of(api);
	const struct msgpack_object *doc;
	size_t n = 0;

	for (size_t i = 0; n < POLICIES_MAX && (doc = unpack_at(request->documents, i)); i++)
		if (has_text(doc, "kind", policy_kind.name) && has_text(doc, "effect", "default"))
			n += unpack_str(unpack_key(doc, "name"), ret[n], NAME_BYTES_MAX);
	for (size_t i = 0; i < all->n; i++)
		if (strcmp(all->v[i]->spec.effect, "default") == 0 &&
		    !apply_deletes(request, policy_kind.name, all->v[i]->spec.name))
			memcpy(ret[n++], all->v[i]->spec.name, NAME_BYTES_MAX);
	qsort(ret, n, NAME_BYTES_MAX, compare_names);
	return n;
}

static void fill_from(struct api *api, const struct applying *request, const char *policy,
		      const struct policy_object *o, const void *old, struct buf *doc)
{
	const struct msgpack_object *sent = apply_find(request->places.documents, policy_kind.name, policy);
	struct policy_spec *next = sent ? xcalloc(1, sizeof *next) : NULL;
	const struct policy *stored = policies_find(api, policy);
	const struct policy_spec *p = sent || !stored ? next : &stored->spec;

	if (sent)
		note_read(&policy_kind, sent, next);
	if (p && strcmp(p->effect, "default") == 0 && policy_selects(p, o) &&
	    !policy_exemption_of(p, o, clock_cluster())) {
		if (request->defaults == DEFAULTS_USUAL)
			policy_fill_defaults(p, o->kind, old, doc);
		else if (sent || request->defaults == DEFAULTS_ALL)
			policy_fill_changeable(p, o->kind, doc);
	}
	free(next);
}

/* A restore, which a node submits, must get the hardware that its disks were written with. */
void policies_fill_defaults(struct api *api, const struct change *c, const struct kind_ops *ops,
			    const struct msgpack_object *doc, const char *name, struct buf *ret)
{
	char policies[2 * POLICIES_MAX][NAME_BYTES_MAX], *specs;
	const struct kind *k = ops->kind;
	struct policy_object old, o;
	struct store_resource row;
	size_t n;

	if (api->caller->role == NET_ROLE_NODE || c->skips_policies || (k != &vm_kind && k != &volume_kind))
		return;
	n = list_defaults(api, &c->applying->places, policies);
	if (n == 0)
		return;
	specs = xcalloc(2, k->size);
	old = policies_load(api, ops, name, &row, specs);
	note_read(k, doc, specs + k->size);
	o = as_changed(old, c, specs + k->size, c->applying->places.project);
	unpack_copy(doc, ret);
	for (size_t i = 0; i < n; i++)
		fill_from(api, c->applying, policies[i], &o, old.spec, ret);
	free(specs);
}
