/* SPDX-License-Identifier: Apache-2.0
 * Matches VMs, volumes, images and the configuration with backup policies.
 *
 * The VMs are matched first. What they need is then collected for each policy, and another subject gets a duty from
 * every policy that needs it or includes its kind. Sets of policies are bit masks, by the index in the plan. */
#include "features/backup/duties.h"

#include "features/backup/skipped.h"
#include "store/database/unreadable.h"
#include "store/volumes/rewinds.h"

#include <stdlib.h>
#include <string.h>

static_assert(BACKUP_POLICIES_MAX <= 32, "a duty has a bit for each policy");

/* ---- what a policy covers ---- */

uint32_t duties_with_needs(const struct backup_plan *plan)
{
	uint32_t policies = 0;

	for (size_t i = 0; i < plan->n_policies && plan->level >= FEATURE_BACKUP_COVERAGE; i++)
		if (!store_target_is_builtin(plan->policies[i].target) &&
		    !backup_policy_includes(&plan->policies[i], "none"))
			policies |= 1u << i;
	return policies;
}

uint32_t duties_unrestricted(const struct backup_plan *plan)
{
	uint32_t policies = 0;

	for (size_t i = 0; i < plan->n_policies; i++) {
		const struct backup_policy_spec *p = &plan->policies[i];

		policies |= (uint32_t)(p->n_include == 0 && p->n_vms == 0 && p->n_match_labels == 0) << i;
	}
	return policies & duties_with_needs(plan);
}

uint32_t duties_including(const struct backup_plan *plan, const char *what)
{
	uint32_t policies = duties_unrestricted(plan);

	for (size_t i = 0; i < plan->n_policies; i++)
		policies |= (uint32_t)backup_policy_includes(&plan->policies[i], what) << i;
	return policies;
}

bool duties_exceed_vms(const struct backup_plan *plan)
{
	return duties_with_needs(plan) || duties_including(plan, "configuration") ||
	       duties_including(plan, "volumes") || duties_including(plan, "images");
}

bool duties_cover(const struct backup_plan *plan, const char *uuid)
{
	for (size_t i = 0; i < plan->n_duties; i++)
		if (strcmp(plan->duties[i].key.uuid, uuid) == 0 && !store_target_is_builtin(plan->duties[i].key.target))
			return true;
	return false;
}

/* ---- matching ---- */

/* The state of one duties_load(). */
struct matching {
	struct backup_plan *plan;
	struct store *store;
	const struct node *node;
	uint32_t selecting; /* the policies that select any VM, even a standby */
	uint32_t narrow;    /* the policies that cover what their VMs need, but not everything */
	struct needed needed[BACKUP_POLICIES_MAX];
};

static bool has_labels(const struct backup_policy_spec *policy, const struct msgpack_object *labels)
{
	for (size_t i = 0; i < policy->n_match_labels; i++) {
		const struct named_text *wanted = &policy->match_labels[i];
		char text[NAME_BYTES_MAX];

		if (!unpack_str(unpack_key(labels, wanted->name), text, sizeof text) || strcmp(text, wanted->text) != 0)
			return false;
	}
	return true;
}

static bool selects(const struct backup_policy_spec *policy, const char *vm, const struct msgpack_object *labels)
{
	for (size_t i = 0; i < policy->n_vms; i++)
		if (strcmp(policy->vms[i], vm) == 0)
			return true;
	return policy->n_match_labels > 0 ? has_labels(policy, labels) : policy->n_vms == 0;
}

/* Adds @policy to the subject's duty for that policy's target, or creates the duty. Its duties begin at index
 * @first. */
static void add_duty(struct backup_plan *plan, size_t first, const char *name, const char *uuid, size_t policy)
{
	const char *target = plan->policies[policy].target;
	size_t i = first;

	while (i < plan->n_duties && strcmp(plan->duties[i].key.target, target) != 0)
		i++;
	if (i == plan->n_duties) {
		plan->duties = xrealloc(plan->duties, ++plan->n_duties * sizeof *plan->duties);
		plan->duties[i] = (struct backup_duty){.key = repository_key(target, uuid)};
		text_fit(plan->duties[i].vm, NAME_BYTES_MAX, name);
	}
	plan->duties[i].policies |= 1u << policy;
}

/* Gives a subject its duties from all of @policies. */
static void add_duties(struct backup_plan *plan, uint32_t policies, const char *name, const char *uuid)
{
	for (size_t i = 0, first = plan->n_duties; i < plan->n_policies; i++)
		if (policies & 1u << i)
			add_duty(plan, first, name, uuid, i);
}

/* Returns the policies that select @vm. @ret_labelled has those whose match-labels fit it. */
static uint32_t select_vm(const struct backup_plan *plan, struct store *store, const struct store_vm *vm,
			  uint32_t *ret_labelled)
{
	bool may_be_drill = strncmp(vm->spec.name, BACKUP_DRILL_PREFIX, strlen(BACKUP_DRILL_PREFIX)) == 0;
	bool needs_labels = may_be_drill, is_unreadable;
	const struct msgpack_object *labels;
	struct buf spec = {0};
	struct unpack u = {0};
	uint32_t policies = 0;

	*ret_labelled = 0;
	for (size_t i = 0; i < plan->n_policies; i++)
		needs_labels |= plan->policies[i].n_match_labels > 0;
	is_unreadable = needs_labels && store_spec(store, "vm", vm->spec.name, &spec) && !store_unpack(&u, &spec);
	labels = unpack_key(u.root, "labels");
	for (size_t i = 0; i < plan->n_policies && !(may_be_drill && unpack_key(labels, BACKUP_DRILL_LABEL)); i++) {
		*ret_labelled |= (uint32_t)has_labels(&plan->policies[i], labels) << i;
		policies |= (uint32_t)selects(&plan->policies[i], vm->spec.name, labels) << i;
	}
	unpack_free(&u);
	buf_free(&spec);
	return is_unreadable || vm->is_export ? 0 : policies;
}

uint32_t duties_selecting(const struct backup_plan *plan, struct store *store, const struct store_vm *vm)
{
	return select_vm(plan, store, vm, &(uint32_t){0});
}

/* Adds the duties and the needs of @vm, if it is active at this site. */
static void match_vm(struct matching *m, const struct store_vm *vm)
{
	size_t n_disks;
	uint32_t labelled, policies = select_vm(m->plan, m->store, vm, &labelled);

	(void)node_disks(m->node, vm, &n_disks);
	m->plan->labels_match |= n_disks > 0 ? labelled : 0;
	m->selecting |= policies;
	if (!policies || store_site_role(m->store, vm->spec.name) != SITE_ACTIVE)
		return;
	if (n_disks > 0)
		add_duties(m->plan, policies, vm->spec.name, vm->spec.uuid);
	for (size_t i = 0; i < m->plan->n_policies; i++)
		if (policies & m->narrow & 1u << i)
			needed_add(&m->needed[i], "vm", vm->spec.name);
}

/* Returns whether the volume @v is backed up on its own. A volume in a recovery plan is, even while it is attached to a
 * VM, so that its standby stays current. */
static bool volume_is_subject(struct store *store, const struct store_volume *v)
{
	char member[NAME_BYTES_MAX], plan[NAME_BYTES_MAX];

	site_volume_member(v->name, member);
	if (subject_is_volume(store, v))
		return store_site_role(store, member) == SITE_ACTIVE;
	return !v->deleting && store_site_plan_listing(store, "volumes", v->name, plan) &&
	       store_site_role(store, member) == SITE_ACTIVE;
}

/* A policy whose last VM is gone continues, so that the configuration on its target records that too. */
static void match_configuration(struct matching *m)
{
	const struct backup_source source = subject_of_configuration();
	uint32_t policies = m->selecting;
	struct store_repository row;

	for (size_t i = 0; i < m->plan->n_policies; i++) {
		const struct repository_key key = repository_key(m->plan->policies[i].target, source.key.uuid);

		policies |= (uint32_t)(store_repository(m->store, &key, &row) && row.points > 0) << i;
	}
	add_duties(m->plan, duties_including(m->plan, "configuration") | (policies & duties_with_needs(m->plan)),
		   source.vm, source.key.uuid);
}

static void match_volumes(struct matching *m)
{
	const uint32_t including = duties_including(m->plan, "volumes");
	size_t n;
	const struct store_volume *volumes = node_volumes(m->node, &n);

	for (const struct store_volume *v = volumes; v < volumes + n; v++) {
		uint32_t policies = including;
		struct backup_source source;

		for (size_t i = 0; i < m->plan->n_policies; i++)
			policies |= (uint32_t)needed_has(&m->needed[i], "volume", v->name) << i;
		if (!policies || !volume_is_subject(m->store, v) || skipped_volume(m->store, v))
			continue;
		source = subject_of_volume(m->store, v);
		add_duties(m->plan, policies, source.vm, source.key.uuid);
	}
}

static void match_files(struct matching *m)
{
	const uint32_t including = duties_including(m->plan, "images");
	struct buf digests = {0};

	store_shared_files(m->store, &digests);
	for (size_t at = 0; at < digests.len; at += DIGEST_BYTES_MAX) {
		const char *digest = (const char *)digests.data + at;
		const struct backup_source source = subject_of_image(digest);
		uint32_t policies = including;

		for (size_t i = 0; i < m->plan->n_policies; i++)
			policies |= (uint32_t)needed_has_file(&m->needed[i], digest) << i;
		add_duties(m->plan, policies, source.vm, source.key.uuid);
	}
	buf_free(&digests);
}

static void match_all(struct backup_plan *plan, struct store *store, const struct node *node)
{
	const uint32_t complete = duties_including(plan, "volumes") & duties_including(plan, "images");
	struct matching m = {plan, store, node, .narrow = duties_with_needs(plan) & ~complete};
	size_t n;
	const struct store_vm *vms = node_vms(node, &n);

	for (size_t i = 0; i < plan->n_policies; i++)
		m.needed[i] = (struct needed){.store = store, .node = node};
	for (size_t i = 0; i < n; i++)
		if (!vms[i].is_export)
			match_vm(&m, &vms[i]);
	match_configuration(&m);
	if (duties_exceed_vms(plan)) {
		match_volumes(&m);
		match_files(&m);
	}
	for (size_t i = 0; i < plan->n_policies; i++)
		needed_free(&m.needed[i]);
}

static void note_copies(struct backup_plan *plan, struct store *store, const struct node *node)
{
	for (size_t i = 0; i < plan->n_duties; i++) {
		struct backup_duty *duty = &plan->duties[i];
		const struct store_vm *vm = node_find_vm(node, duty->vm);
		char id[VOLUME_NAME_ID];
		size_t n;

		if (subject_kind(duty->key.uuid) == SUBJECT_VOLUME) {
			site_volume_id(store, duty->key.uuid, id);
			duty->copied = store_volume_copied_at(store, id);
		} else if (vm) {
			duty->copied = store_volume_copied_at(store, node_disks(node, vm, &n)->id);
		}
	}
}

void duties_load(struct backup_plan *plan, struct store *store, const struct node *node)
{
	struct backup_duty *before = plan->duties;
	size_t n_before = plan->n_duties;
	bool is_same;

	plan->duties = NULL;
	plan->n_duties = 0;
	plan->labels_match = 0;
	if (plan->n_policies > 0)
		match_all(plan, store, node);
	note_copies(plan, store, node);
	is_same = n_before == plan->n_duties;
	for (size_t i = 0; is_same && i < n_before; i++)
		is_same = memcmp(&before[i].key, &plan->duties[i].key, sizeof before[i].key) == 0;
	if (!is_same)
		plan->changed = clock_cluster();
	free(before);
}
