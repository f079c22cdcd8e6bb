/* SPDX-License-Identifier: Apache-2.0
 * Previews a failover: lists the objects that a plan needs besides the disks, and warns of what would be missing. */
#include "features/second_site/objects.h"

#include "base/version.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define STALE_AFTER (2 * 86400 * USEC_PER_SEC)

/* The arguments of one preview. */
struct walk {
	const struct backups *backups;
	const struct recovery_plan_spec *plan;
	failover_preview_visit visit;
	void *ctx;
};

/* Reports a remark on the object @kind/@name to the visitor. */
static KEDGE_PRINTF(4, 5) void remark(const struct walk *w, const char *kind, const char *name, const char *format, ...)
{
	char text[BACKUP_TEXT_BYTES_MAX];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	w->visit(w->ctx, &(struct failover_preview_item){resource_key(kind, name), .text = text});
}

/* Reports the state and the problem of the object that @note describes. A dormant load balancer or VM set also blocks a
 * failover if its status has an error: even while dormant, the nodes check that they could serve the load balancer, and
 * the set checks that it could create a VM. */
static void visit_object(const struct walk *w, const struct site_note *note)
{
	struct failover_preview_item o = {resource_key(note->topic, note->subject), .text = note->problem,
					  .blocks = note->flags & NOTE_BLOCKS};
	struct store *store = w->backups->config.store;
	char text[2 * BACKUP_TEXT_BYTES_MAX];
	struct service_status status;
	struct vm_set_status set;

	if (!survey_exists(store, &o.key))
		o.state = "missing";
	else if (strcmp(o.key.kind, SITE_PLAN_KIND) != 0)
		o.state = (note->flags & (NOTE_COPY | NOTE_EDITED)) == NOTE_COPY ? "carried" : "own";
	if (!o.blocks && strcmp(o.key.kind, REBUILD_BALANCER) == 0 && note->flags & NOTE_DORMANT) {
		store_status_load(store, o.key.kind, o.key.name, &service_status_type, &status);
		(void)snprintf(text, sizeof text, "no node could publish it (see load-balancers in the plan): %s",
			       status.error);
		o.blocks = status.error[0] != '\0';
		o.text = o.blocks ? text : o.text;
	}
	if (!o.blocks && strcmp(o.key.kind, BACKUP_SET_KIND) == 0 && note->flags & NOTE_DORMANT) {
		store_status_load(store, o.key.kind, o.key.name, &vm_set_status_type, &set);
		o.blocks = set.error[0] != '\0';
		o.text = o.blocks ? set.error : o.text;
	}
	if (o.state || o.text[0])
		w->visit(w->ctx, &o);
}

/* Reports all objects that the plan needs, grouped by kind. */
static void visit_objects(const struct walk *w)
{
	static const char *const kinds[] = {SITE_PLAN_KIND, PROJECT_KIND,    "network",
					    "secret",       BACKUP_SET_KIND, REBUILD_BALANCER};

	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		for (struct site_note note = {0}; store_site_note_next(w->backups->config.store, kinds[i], &note);)
			if (strcmp(note.plan, w->plan->name) == 0)
				visit_object(w, &note);
}

/* Reports the remarks on one standby: it would not be started, would lose a NIC in a test, has another name at the
 * other site, or has a disk in another pool. */
static void visit_standby(const struct walk *w, const struct site_vm *row, const struct backup_job *job)
{
	const struct backups_config *config = &w->backups->config;
	const char *fate = peer_state_name(peer_state_start_blockers(config->store, row, job));
	char network[NAME_BYTES_MAX];
	struct site_note note;
	size_t n;
	const struct store_volume *disks = site_disks(config->store, config->node, row->vm, &n);

	if (fate && !job->no_start && !job->point[0])
		remark(w, "vm", row->vm, "would not be started, because it was %s where it was active", fate);
	if (job->site_action == SITE_BEGIN_TEST && nics_find_removed_in_test(config->store, w->plan, row->vm, network))
		remark(w, "vm", row->vm, NICS_REMOVED_WARNING, network);
	peer_state_of(config->store, row, &note);
	if (note.vm[0] && strcmp(note.vm, row->vm) != 0)
		remark(w, "vm", row->vm, "is named %s at the other site; kedge site sync renames it, or says why not",
		       note.vm);
	(void)store_site_note(config->store, NOTE_POINT, row->uuid, &note);
	for (size_t i = 0; i < n; i++)
		if (note.pooled >> i & 1 && !disks[i].pool[0])
			remark(w, "volume", disks[i].name,
			       "is in the default pool here, but in a named one at the other site");
}

/* Reports a selector that matches no VM, and the VM sets and load balancers that the plan names but that do not
 * exist. */
static void visit_unmatched(const struct walk *w)
{
	struct store *store = w->backups->config.store;
	const struct recovery_plan_spec *plan = w->plan;

	if (recovery_plan_has_selector(plan) && plan->n_vms == plan->n_named)
		remark(w, SITE_PLAN_KIND, plan->name,
		       "selects no VM yet; it finds those of the other site in its backups with include: "
		       "[configuration]");
	for (size_t i = 0; i < plan->n_sets; i++)
		if (!store_spec(store, BACKUP_SET_KIND, plan->sets[i], NULL))
			remark(w, SITE_PLAN_KIND, plan->name, "names vm-set '%s', which does not exist", plan->sets[i]);
	for (size_t i = 0; i < plan->n_balancers; i++)
		if (!store_spec(store, REBUILD_BALANCER, plan->balancers[i].name, NULL))
			remark(w, SITE_PLAN_KIND, plan->name, "names load-balancer '%s', which does not exist",
			       plan->balancers[i].name);
}

/* Reports a shared load balancer address that prevents a handover, and standbys that no plan lists any more. Such
 * standbys pile up because a VM set replaces its VMs with each update. */
static void visit_leftovers(const struct walk *w)
{
	const struct backups_config *config = &w->backups->config;
	char plan[NAME_BYTES_MAX];
	struct err e = {0};
	size_t n;
	const struct store_vm *vms = node_vms(config->node, &n);

	if (dormant_check_addresses(config, w->plan, &e) < 0)
		remark(w, SITE_PLAN_KIND, w->plan->name, "cannot be handed over: %s", e.text);
	for (size_t i = 0; i < n && recovery_plan_has_selector(w->plan); i++)
		if (!vms[i].deleting && store_site_role(config->store, vms[i].spec.name) == SITE_STANDBY &&
		    !store_site_plan_listing(config->store, "vms", vms[i].spec.name, plan))
			remark(w, "vm", vms[i].spec.name,
			       "is a standby that no plan has any more; kedge vm erase %s frees its space",
			       vms[i].spec.name);
}

/* Reports that the other site runs a release that this one does not work with. The remark blocks nothing, because the
 * points that such a site has left behind stay usable. */
static void visit_release(const struct walk *w, const struct site_note *note)
{
	if (note->version && note->version < CLUSTER_LEVEL_LOWEST)
		remark(w, SITE_PLAN_KIND, w->plan->name,
		       "the other site's release was too old at the last backup of its configuration; install "
		       "release " RELEASE_LOWEST " or later there");
}

/* Remarks on a configuration that the other site does not back up, or that is older than its @newest point. */
static void visit_configuration(const struct walk *w, const struct site_note *note, usec_t newest)
{
	if (!note->version && !note->time && !note->problem[0])
		remark(w, SITE_PLAN_KIND, w->plan->name,
		       "carries no networks, secrets, load balancers or sets; that needs include: [configuration] in "
		       "the other site's backup policy");
	else if (note->time && newest > note->time + STALE_AFTER)
		remark(w, SITE_PLAN_KIND, w->plan->name,
		       "has a configuration that is days older than its VMs; check the other site's backup policy");
}

void failover_preview_list(const struct backups *b, const struct recovery_plan_spec *plan, const struct backup_job *job,
			   failover_preview_visit visit, void *ctx)
{
	const struct repository_key key = repository_key(plan->target, subject_of_configuration().key.uuid);
	const struct walk w = {b, plan, visit, ctx};
	struct store *store = b->config.store;
	size_t n_active = 0;
	usec_t newest = 0;
	struct site_note note;
	bool has_note = store_site_note(store, SITE_PLAN_KIND, plan->name, &note);

	for (size_t i = 0; i < plan->n_vms; i++) {
		struct site_view v;

		site_view_load(store, b->config.node, plan->vms[i], &v);
		if (!v.row.is_own && v.row.point_time > newest)
			newest = v.row.point_time;
		n_active += v.exists && v.row.role == SITE_ACTIVE;
		if (v.exists && v.row.role >= SITE_STANDBY)
			visit_standby(&w, &v.row, job);
	}
	visit_release(&w, &note);
	visit_unmatched(&w);
	visit_leftovers(&w);
	if (n_active > 0 && !backup_plan_duty(&b->plan, &key))
		remark(&w, SITE_PLAN_KIND, plan->name,
		       "carries no networks, secrets, load balancers or sets to the other site; add include: "
		       "[configuration] to a backup policy for target %s",
		       plan->target);
	if (n_active == plan->n_vms)
		return;
	if (has_note)
		visit_configuration(&w, &note, newest);
	visit_objects(&w);
}

/* Formats the item @o into the string @ctx, if it is the first item that blocks a failover. */
static void obstacle_cb(void *ctx, const struct failover_preview_item *o)
{
	char *ret = ctx, text[4 * BACKUP_TEXT_BYTES_MAX];

	(void)snprintf(text, sizeof text, "%s %s: %s", o->key.kind, o->key.name, o->text);
	if (o->blocks && !ret[0])
		text_fit(ret, REASON_BYTES_MAX, text);
}

void failover_preview_find_obstacle(const struct backups *b, const struct recovery_plan_spec *plan,
				    char ret[REASON_BYTES_MAX])
{
	ret[0] = '\0';
	visit_objects(&(struct walk){b, plan, obstacle_cb, ret});
}
