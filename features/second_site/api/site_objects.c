/* SPDX-License-Identifier: Apache-2.0
 * Adopts the objects that a recovery plan copies from the other site, and reports them in dry runs. */
#include "features/second_site/api/site_objects.h"

#include "agent/api/objects/effects.h"
#include "features/backup/api/feature.h"
#include "store/backups/site_report.h"

#include <string.h>

int site_objects_adopt(struct api *api, const struct msgpack_object *object, const char *plan, struct change *c,
		       struct err *e)
{
	char text[2 * NAME_BYTES_MAX] = "", *name = text;
	struct site_note note;

	if (!unpack_is_str(object))
		return 0;
	(void)unpack_str(object, text, sizeof text);
	(void)strsep(&name, "/");
	if (!name || (strcmp(text, "secret") != 0 && strcmp(text, "network") != 0 && strcmp(text, PROJECT_KIND) != 0))
		return err_set_in(e, PROTO_E_INVALID, "adopt", "expected secret/NAME, network/NAME or project/NAME");
	if (!store_site_note(api->store, text, name, &note) || strcmp(note.plan, plan) != 0)
		return err_set_in(e, PROTO_E_NOT_FOUND, "adopt", "recovery plan '%s' needs no %s '%s' (kedge site vms)",
				  plan, text, name);
	note.flags = NOTE_COPY;
	site_note_put(&note, &c->bodies);
	c->n_bodies += SITE_NOTE_COMMANDS;
	effect_add(c->effects, EFFECT_REPLACE, text, name, "is overwritten by the other site's, and follows it");
	return 0;
}

/* ---- dry runs ---- */

/* Adds the problem or remark of the item @o to a dry run's @effects. */
static void effect_cb(void *effects, const struct failover_preview_item *o)
{
	if (o->text[0])
		effect_add(effects, o->blocks ? EFFECT_BLOCKED : EFFECT_WARNING, o->key.kind, o->key.name, "%s",
			   o->text);
}

/* Like effect_cb(), but only for remarks on VMs, because a test activates no other object. */
static void test_effect_cb(void *effects, const struct failover_preview_item *o)
{
	if (strcmp(o->key.kind, "vm") == 0)
		effect_cb(effects, o);
}

/* Adds a warning that says what @action means for the disks of @vm with `backup: false`, if it has any. */
static void add_skipped(struct api *api, const char *vm, enum site_action action, struct buf *effects)
{
	struct skipped_disks skipped;
	const char *fate = NULL;
	struct site_vm row;

	skipped_find(api->store, api->node, node_find_vm(api->node, vm), SKIPPED_ALL, &skipped);
	store_site_vm(api->store, vm, &row);
	if (action == SITE_HAND_OVER)
		fate = "leaves data at the site that hands it over";
	else if (row.role == SITE_STANDBY && !row.snapshot[0])
		fate = "has no data at this site";
	else if (row.role == SITE_STANDBY)
		fate = action == SITE_BEGIN_TEST ? "keeps what the test writes" : "continues with this site's own data";
	if (skipped.set && fate)
		effect_add(effects, EFFECT_WARNING, "vm", vm, "%s, because of `backup: false`: %s", fate,
			   skipped_describe(&skipped).text);
}

/* Adds an effect for each VM set that a handover of @plan makes dormant. */
static void add_sets(struct api *api, const struct recovery_plan_spec *plan, struct buf *effects)
{
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";

	for (; store_resource_names(api->store, BACKUP_SET_KIND, after, name, 1) > 0;
	     memcpy(after, name[0], sizeof after))
		if (dormant_has_set(api->store, plan, name[0]))
			effect_add(effects, EFFECT_STOP, BACKUP_SET_KIND, name[0],
				   "shuts all its members down, and becomes a standby");
}

void site_objects_add_effects(struct api *api, const struct recovery_plan_spec *plan, const struct backup_job *job,
			      struct buf *effects)
{
	enum site_action action = (enum site_action)job->site_action;

	if (!effects || action > SITE_BEGIN_TEST)
		return;
	for (size_t i = 0; i < plan->n_vms; i++)
		add_skipped(api, plan->vms[i], action, effects);
	if (action == SITE_HAND_OVER)
		add_sets(api, plan, effects);
	else
		failover_preview_list(backup_state(api)->backups, plan, job,
				      action == SITE_BEGIN_TEST ? test_effect_cb : effect_cb, effects);
	for (struct site_note note = {0};
	     action != SITE_HAND_OVER && action != SITE_BEGIN_TEST && store_site_note_next(api->store, "", &note);)
		if (note.flags & NOTE_DORMANT && strcmp(note.plan, plan->name) == 0)
			effect_add(effects, EFFECT_START, note.topic, note.subject, "becomes active here");
}
