/* SPDX-License-Identifier: Apache-2.0
 * Maintenance windows as resources, and what each of them covers. */
#include "features/maintenance/api/maintenance.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/readiness.h"
#include "agent/api/requests/scope.h"
#include "agent/node/unreliable.h"

#include <stdlib.h>
#include <string.h>

#define NODES_EVERY (250 * USEC_PER_MS)
#define ADMINS_ONLY "a window for nodes or the site requires the role admin"

static bool load(struct api *api, const char *name, struct window *ret)
{
	if (!kind_load(api, &window_ops, name, &ret->spec) || !store_resource(api->store, WINDOW_KIND, name, &ret->row))
		return false;
	ret->openings = openings_of(&ret->spec);
	return true;
}

struct maintenance *maintenance_of(struct api *api)
{
	struct maintenance *m = feature_state(api, maintenance_feature);
	char names[WINDOWS_MAX][NAME_BYTES_MAX];
	size_t n, kept = 0;
	struct store_resource row;

	if (m->changes == store_changes(api->store))
		return m;
	m->changes = store_changes(api->store);
	n = store_resource_names(api->store, WINDOW_KIND, "", names, WINDOWS_MAX);
	if (n > m->n_windows)
		m->windows = xrealloc(m->windows, n * sizeof *m->windows);
	for (size_t i = 0; i < n; i++) {
		struct window *w = &m->windows[kept];
		bool is_current = kept < m->n_windows && strcmp(w->spec.name, names[i]) == 0 &&
				  store_resource(api->store, WINDOW_KIND, names[i], &row) &&
				  row.revision == w->row.revision;

		kept += is_current || load(api, names[i], w);
	}
	m->n_windows = kept;
	return m;
}

/* ---- what it covers ---- */

static bool has_labels(struct api *api, const struct window_spec *spec, const char *vm)
{
	struct guest_record guest = {0};
	char value[NAME_BYTES_MAX];

	text_fit(guest.vm, sizeof guest.vm, vm);
	for (size_t i = 0; i < spec->n_match_labels; i++)
		if (!store_guest_label(api->store, &guest, spec->match_labels[i].name, value) ||
		    strcmp(value, spec->match_labels[i].text) != 0)
			return false;
	return spec->n_match_labels > 0;
}

bool window_selects_vm(struct api *api, const struct window *w, const char *vm)
{
	char project[NAME_BYTES_MAX];
	bool is_named = false;

	for (size_t i = 0; i < w->spec.n_vms; i++)
		is_named |= strcmp(w->spec.vms[i], vm) == 0;
	return (is_named || has_labels(api, &w->spec, vm)) && store_project_of(api->store, "vm", vm, project) &&
	       strcmp(project, w->row.project) == 0;
}

bool window_has_node(const struct window *w, const char *node)
{
	for (size_t i = 0; i < w->spec.n_nodes; i++)
		if (strcmp(w->spec.nodes[i], node) == 0)
			return true;
	return false;
}

/* It must have been recorded after the window was created, and lie within one opening. */
bool window_covers(struct api *api, const struct window *w, const struct interruption *i, usec_t now)
{
	struct guest_record guest;

	if (i->entry < w->row.uid ||
	    !openings_contain(&w->openings, i->began + i->uncertainty, i->end == END_OPEN ? now : i->ended))
		return false;
	if (w->spec.site || (i->cause != CAUSE_SITE_POWER && window_has_node(w, i->from)))
		return true;
	return i->cause < CAUSE_EVICTED && store_guest(api->store, i->uuid, &guest) && !guest.deleted &&
	       window_selects_vm(api, w, guest.vm);
}

static void set_nodes_cb(void *core, void *nodes)
{
	node_set_maintenance(((struct api *)core)->node, *(node_set_t *)nodes);
}

/* Every node does it, so that a new leader knows. A window for the site favours no node. */
void maintenance_follow_nodes(struct api *api)
{
	struct maintenance *m = feature_state(api, maintenance_feature);
	node_set_t nodes = 0;

	if (clock_boottime() < m->next_nodes)
		return;
	m->next_nodes = clock_boottime() + NODES_EVERY;
	for (size_t i = 0, n = maintenance_of(api)->n_windows; i < n; i++) {
		const struct window *w = &m->windows[i];

		if (w->spec.n_nodes == 0 || !openings_close(&w->openings, clock_cluster()))
			continue;
		for (size_t k = 0; k < w->spec.n_nodes; k++)
			nodes |= node_set_of(method_find_node(api, w->spec.nodes[k]));
	}
	if (nodes != m->nodes)
		api_call_core(api, set_nodes_cb, &nodes);
	m->nodes = nodes;
}

/* ---- the kind ---- */

/* Labels select only in the window's project, which whoever sees several projects may not expect. */
static void warn_of_labels(const struct plan *plan)
{
	const char *own = plan->places->project;
	char project[NAME_BYTES_MAX], other[NAME_BYTES_MAX] = "";
	size_t n, n_selected = 0;
	const struct store_vm *vms = node_vms(plan->api->node, &n);

	for (size_t i = 0; i < n; i++) {
		const char *vm = vms[i].spec.name;

		if (!has_labels(plan->api, plan->spec, vm) || !store_project_of(plan->api->store, "vm", vm, project))
			continue;
		if (strcmp(project, own) == 0)
			n_selected++;
		else if (scope_shows(plan->api, plan->api->caller, "vm", vm))
			memcpy(other, project, sizeof other);
	}
	if (other[0])
		effect_add(
			plan->places->effects, EFFECT_WARNING, WINDOW_KIND, plan->name,
			"covers %zu VM%s of project '%s', and none of other projects with these labels: start another "
			"window with --project %s",
			n_selected, n_selected == 1 ? "" : "s", own, other);
	else if (n_selected == 0)
		effect_add(plan->places->effects, EFFECT_WARNING, WINDOW_KIND, plan->name, "has labels that no VM has");
}

/* As with silences, only admins decide whether the cluster's own alerts are withheld. @spec may be NULL. */
static bool is_forbidden(struct api *api, const struct window_spec *spec)
{
	return spec && (spec->site || spec->n_nodes > 0) && !authorize(api->caller, VERB_ADMINISTER, "node", NULL);
}

static int check_delete(struct api *api, const struct resource_key *key, struct err *e)
{
	struct window w;

	if (!load(api, key->name, &w) || !is_forbidden(api, &w.spec))
		return 0;
	return err_set(e, PROTO_E_DENIED, WINDOW_KIND " '%s': " ADMINS_ONLY, key->name);
}

static int validate(struct plan *plan, struct mistake *m)
{
	const struct window_spec *spec = plan->spec;
	struct openings o = openings_of(spec);
	usec_t now = clock_cluster();
	const struct window_spec *old = plan->old;

	if (spec->temporary && old && !old->temporary)
		return mistake_in(m, plan->doc, "name",
				  "a permanent window has this name; choose another, or delete it first");
	if (is_forbidden(plan->api, spec) || is_forbidden(plan->api, old)) {
		plan->is_denied = true;
		return mistake_in(m, plan->doc, spec->site ? "site" : "nodes", ADMINS_ONLY);
	}
	if (!o.recurs &&
	    time_between(o.start > now ? o.start : now, o.end) > (usec_t)WINDOW_DAYS_MAX * 86400 * USEC_PER_SEC)
		return mistake_in(m, plan->doc, "end", "a window can be open for at most %d days", WINDOW_DAYS_MAX);
	if (spec->temporary && spec->n_match_labels > 0)
		warn_of_labels(plan);
	return 0;
}

static size_t count_vms(struct api *api, const struct window *w)
{
	size_t n, count = 0;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (size_t i = 0; i < n; i++)
		count += window_selects_vm(api, w, vms[i].spec.name);
	return count;
}

static void readiness(struct api *api, const char *name, struct readiness *ret)
{
	struct window w;

	if (!load(api, name, &w) || !openings_next(&w.openings, clock_cluster()))
		return;
	if (w.spec.n_match_labels > 0 && count_vms(api, &w) == 0)
		readiness_wait(ret, NEEDS_OTHERS, "match-labels selects no VM of project '%s'", w.row.project);
	for (size_t i = 0; i < w.spec.n_vms; i++)
		if (!window_selects_vm(api, &w, w.spec.vms[i]))
			readiness_wait(ret, NEEDS_OTHERS, "VM '%s' not found in project '%s'", w.spec.vms[i],
				       w.row.project);
	for (size_t i = 0; i < w.spec.n_nodes; i++)
		if (!method_find_node(api, w.spec.nodes[i]))
			readiness_wait(ret, NEEDS_OTHERS, "node '%s' not found", w.spec.nodes[i]);
}

struct status_row {
	const char *state;
	usec_t opens, closes;
};

#define S struct status_row
static const struct result_key status_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "open|scheduled|ended"},
	{"opens", RESULT_TIME | OR_NULL, FROM(opens)},
	{"closes", RESULT_TIME | OR_NULL, FROM(closes)},
	{0},
};
#undef S
static const struct result status_result = {"MaintenanceWindowStatus", status_keys};

static void status(struct api *api, const char *name, struct pack *p)
{
	usec_t now = clock_cluster(), next;
	struct window w = {0};

	(void)load(api, name, &w);
	next = openings_next(&w.openings, now);
	result_pack(p, &status_result,
		    &(struct status_row){next == now ? "open"
					 : next      ? "scheduled"
						     : "ended",
					 next == now ? 0 : next, next ? openings_close(&w.openings, next) : 0});
}

const struct kind_ops window_ops = {
	.kind = &window_kind,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.limit = WINDOWS_MAX,
	.rebuild_stage = STAGE_CONTROLLERS,
	.validate = validate,
	.check_delete = check_delete,
	.readiness = readiness,
	.status = status,
	.status_result = &status_result,
};
