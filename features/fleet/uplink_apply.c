/* SPDX-License-Identifier: Apache-2.0
 * The requests with which a site applies an offer: downloads first, then what needs a permit, then the documents. */
#include "features/fleet/uplink.h"
#include "features/fleet/files/rollout.h"
#include "features/patching/kinds/patch_plan.h"
#include "features/updates/kinds/host_update.h"
#include "proto/effects.h"

#include <stdio.h>
#include <string.h>

#define REPLACING "*" /* in fleet_record.stopped: the site's jobs are replacing system disks */

enum submission { SUBMIT_COMPARE, SUBMIT_PREPARE, SUBMIT_APPLY };

/* ---- the documents ---- */

/* An earlier host update cannot undo a later one, and would install it again. Earlier system disks go only when a
 * proven one is set aside, so a revert always finds its disk. */
static const struct msgpack_object *submit(struct uplink *u, const struct task *t, enum submission how,
					   struct uplink_answer *ret)
{
	bool omits = unpack_key(t->context, "is_revert") || how == SUBMIT_COMPARE || t->is_correction;
	char user[2 * NAME_BYTES_MAX];
	struct buf params = {0};
	struct pack p = {.out = &params};

	*ret = (struct uplink_answer){0};
	pack_map(&p);
	if (uplink_pack_documents(u, t, omits, &p, &ret->error) <= 0) {
		buf_free(&params);
		return NULL;
	}
	call_pack(&p, ARGS(ARG_IF(how != SUBMIT_APPLY, ARG_BOOL("dry_run", true)), ARG_NEW_SESSION));
	pack_kv_bool(&p, "prefetch", how == SUBMIT_PREPARE);
	pack_kv_bool(&p, "restart_stacks", how != SUBMIT_COMPARE && unpack_key(t->context, "restarts"));
	pack_kv_bool(&p, "unmount", unpack_key(t->context, "is_revert")); /* the volumes that the bad version added */
	pack_kv_str(&p, "system_disks",
		    unpack_key(t->context, "is_proven") && !t->is_unproven && !t->is_correction ? "replace" : "keep");
	(void)snprintf(user, sizeof user, "rollout:%s", t->offer.rollout);
	return uplink_call(u, user, NET_ROLE_ADMIN, "resource.apply", &p, ret);
}

bool uplink_find_drift(struct uplink *u, struct fleet_record *r, const struct task *t, char ret[REASON_BYTES_MAX])
{
	struct uplink_answer answer;
	const struct msgpack_object *changes = unpack_key(submit(u, t, SUBMIT_COMPARE, &answer), "changes"), *change;
	bool is_known = !call_is_transient(answer.error.code) && answer.error.code != PROTO_E_NOT_YET;
	struct buf text = {0};

	if (!r->objects[0]) /* an old record lacks them, and a prune needs them */
		(void)uplink_note_objects(r, changes);
	buf_printf(&text, "%s", answer.error.text);
	for (size_t i = 0; (change = unpack_at(changes, i)); i++) {
		char kind[NAME_BYTES_MAX] = "", name[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(change, "kind"), kind, sizeof kind);
		(void)unpack_str(unpack_key(change, "name"), name, sizeof name);
		if (!uplink_says(change, "action", "none"))
			buf_printf(&text, "%s%s %s %s", text.len ? ", " : "", kind, name,
				   uplink_says(change, "action", "create") ? "is missing" : "was changed");
	}
	buf_append(&text, "", 1);
	text_fit(ret, REASON_BYTES_MAX, (char *)text.data);
	buf_free(&text);
	uplink_answer_free(&answer);
	return is_known;
}

/* ---- new system disks ---- */

static int act_on(struct uplink *u, const char *method, const char *kind, const char *name, struct err *e)
{
	struct uplink_answer answer;
	struct buf params = {0};
	struct pack p = {.out = &params};

	pack_map(&p);
	call_pack(&p, ARGS(ARG_IF(kind, ARG_STR("kind", kind)), ARG_STR("name", name), ARG_NEW_SESSION));
	(void)uplink_call(u, "rollout", NET_ROLE_ADMIN, method, &p, &answer);
	*e = answer.error;
	uplink_answer_free(&answer);
	return e->code;
}

/* The previous release has stopped the VMs itself, and has recorded their names. */
void uplink_end_replacement(struct uplink *u, struct fleet_record *r)
{
	const char *list = strcmp(r->stopped, REPLACING) == 0 ? "" : r->stopped;
	char vm[NAME_BYTES_MAX];

	for (int n = 0; sscanf(list, "%63s %n", vm, &n) == 1; list += n)
		if (call_is_transient(act_on(u, "vm.start", NULL, vm, &(struct err){0})))
			return;
	r->stopped[0] = '\0';
}

static bool replaces_disk(const struct msgpack_object *result)
{
	const struct msgpack_object *effect;

	for (size_t i = 0; (effect = unpack_at(unpack_key(result, "effects"), i)); i++)
		if (uplink_says(effect, "text", EFFECT_TEXT_NEW_DISK))
			return true;
	return false;
}

static bool changes_field(const struct msgpack_object *change, const char *name)
{
	const struct msgpack_object *field;

	for (size_t i = 0; (field = unpack_at(unpack_key(change, "fields"), i)); i++)
		if (uplink_says(field, "field", name))
			return true;
	return false;
}

static bool starts_update(const struct msgpack_object *change)
{
	if (uplink_says(change, "kind", PATCH_PLAN_KIND))
		return changes_field(change, "attempt");
	return uplink_says(change, "kind", HOST_UPDATE_KIND) &&
	       (uplink_says(change, "action", "create") || changes_field(change, "attempt") ||
		changes_field(change, "version") || changes_field(change, "node"));
}

/* An update, a container's new image, a stack's changes and a new system disk take effect with the apply, so the whole
 * offer needs a permit. Returns whether that requires `restart`, and not only an open window. */
static bool find_disruption(const struct task *t, const struct msgpack_object *plan, struct err *ret)
{
	bool has_window = unpack_key(t->context, "has_window") != NULL, needs_restart = false;
	const struct msgpack_object *at;

	for (size_t i = 0; has_window && (at = unpack_at(unpack_key(plan, "changes"), i)); i++)
		if (starts_update(at))
			(void)err_set(ret, PROTO_E_NOT_YET, "the %s have to be updated",
				      uplink_says(at, "kind", HOST_UPDATE_KIND) ? "hosts" : "guests");
	for (size_t i = 0; (at = unpack_at(unpack_key(plan, "effects"), i)); i++) {
		bool has_new_disk = uplink_says(at, "text", EFFECT_TEXT_NEW_DISK);
		bool is_in_order = uplink_says(at, "text", EFFECT_TEXT_IN_ORDER);
		char vm[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(at, "name"), vm, sizeof vm);
		if (has_new_disk || (has_window && uplink_says(at, "text", EFFECT_TEXT_NEW_IMAGE)))
			(void)err_set(ret, PROTO_E_NOT_YET, "vm %s: its new image needs a restart", vm);
		else if (is_in_order)
			(void)err_set(ret, PROTO_E_NOT_YET, "vm %s: its changes need a restart", vm);
		needs_restart |= has_new_disk || is_in_order;
	}
	return needs_restart;
}

static int prepare(struct uplink *u, struct fleet_record *r, const struct task *t, struct err *e)
{
	struct uplink_answer answer;
	const struct soak *soak = &u->soaks[r - u->records];
	struct err disruption = {0};
	bool needs_restart = false;
	const struct msgpack_object *plan = submit(u, t, SUBMIT_PREPARE, &answer);

	*e = answer.error;
	if (r->stopped[0] && replaces_disk(plan))
		(void)err_set(e, PROTO_E_CONFLICT, "a system disk was not replaced (kedge job ls at the site)");
	else if (!r->stopped[0])
		needs_restart = find_disruption(t, plan, &disruption);
	r->result.wants_permit =
		disruption.code && clock_boottime() >= (needs_restart ? soak->permit_ends : soak->window_ends);
	r->result.wants_window = r->result.wants_permit && !needs_restart;
	if (r->result.wants_permit)
		*e = disruption;
	uplink_answer_free(&answer);
	return e->code;
}

/* ---- pruning ---- */

static bool is_listed(const char *list, const char *kind, const char *name)
{
	char k[NAME_BYTES_MAX], other[NAME_BYTES_MAX];

	for (int n = 0; sscanf(list, "%63s %63s %n", k, other, &n) == 2; list += n)
		if (strcmp(k, kind) == 0 && strcmp(other, name) == 0)
			return true;
	return false;
}

static bool must_stay(const struct uplink *u, const char *kind, const char *name)
{
	static const char holders[] = " volume secret project image-source backup-target " HOST_UPDATE_KIND " ";
	char word[NAME_BYTES_MAX + 2];

	(void)snprintf(word, sizeof word, " %s ", kind);
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (is_listed(u->records[i].objects, kind, name))
			return true;
	return strstr(holders, word) != NULL;
}

/* What cannot be deleted is added to @unpruned. */
static void prune(struct uplink *u, struct held *held, const char *list, char ret[REASON_BYTES_MAX])
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	struct err e;

	ret[0] = '\0';
	for (int n = 0; sscanf(list, "%63s %63s %n", kind, name, &n) == 2; list += n) {
		size_t used = strlen(held->unpruned);

		if (must_stay(u, kind, name) || act_on(u, "delete", kind, name, &e) == 0 || e.code == PROTO_E_NOT_FOUND)
			continue;
		(void)snprintf(ret, REASON_BYTES_MAX, "%.20s %.40s was not pruned: %.78s", kind, name, e.text);
		if (used + sizeof kind + sizeof name < sizeof held->unpruned)
			(void)snprintf(held->unpruned + used, sizeof held->unpruned - used, "%s %s ", kind, name);
	}
}

void uplink_prune_again(struct uplink *u, struct held *held, char ret[REASON_BYTES_MAX])
{
	char list[sizeof held->unpruned];

	memcpy(list, held->unpruned, sizeof list);
	held->unpruned[0] = '\0';
	prune(u, held, list, ret);
}

int uplink_apply(struct uplink *u, struct fleet_record *r, const struct task *t, struct err *e)
{
	const struct msgpack_object *changes;
	char earlier[FLEET_OBJECTS_BYTES];
	struct uplink_answer answer;

	if (prepare(u, r, t, e) < 0)
		return e->code;
	changes = unpack_key(submit(u, t, SUBMIT_APPLY, &answer), "changes");
	memcpy(earlier, r->objects, sizeof earlier);
	if (!answer.error.code) /* even if it had only host updates, and so nothing to apply */
		r->objects[0] = '\0';
	if (!uplink_note_objects(r, changes))
		(void)err_set(&answer.error, PROTO_E_TOO_MANY,
			      "applied, but too many objects to check: split the rollout");
	*e = answer.error;
	if (!e->code && unpack_key(t->context, "prunes"))
		prune(u, &u->held[r - u->records], earlier, (char[REASON_BYTES_MAX]){0});
	if (!e->code && replaces_disk(answer.opened.root)) { /* the soak begins once they are in place */
		text_fit(r->stopped, sizeof r->stopped, REPLACING);
		uplink_save(u);
		(void)err_set(e, PROTO_E_NOT_YET, "system disks are being replaced");
	}
	uplink_answer_free(&answer);
	return e->code;
}
