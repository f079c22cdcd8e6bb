/* SPDX-License-Identifier: Apache-2.0
 * Decides what a rebuild does with each object of a saved configuration. The dry run and the job share this code.
 *
 * survey_open() compares each object with this cluster, and keeps, withholds, blocks or restores it. survey_points()
 * then looks for the data of the objects to restore, and marks those without a backup as lost. */
#include "features/backup/rebuild/newest.h"
#include "features/backup/results.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A packed plan lists objects to restore, keep or withhold up to the first size, and lost or blocked ones up to the
 * second. */
#define ROUTINE_BYTES_MAX (FRAME_BYTES_MAX / 2)
#define PLAN_BYTES_MAX    (FRAME_BYTES_MAX - (64u << 10))

#define NO_GUARDS "which VMs were isolated, protection that is newer than their points, "
#define NO_OTHERS "what the VMs of this target's policies do not need (it may be on another target), "
#define NO_NEWEST "later protection and isolation (the newest configuration is unreadable), "
#define NOT_INCLUDED                                                                                         \
	"the CA and its certificates, logins, the nodes and their kedge.conf, the timing profile, built-in " \
	"snapshots, events, metrics and the audit trail"

/* Returns the stage in which objects of @kind are restored. Images and boot files have no @ops to tell that. */
static enum rebuild_stage stage_of(const char *kind, const struct kind_ops *ops)
{
	if (strcmp(kind, "image") == 0)
		return STAGE_IMAGES;
	if (strcmp(kind, REBUILD_FILE) == 0)
		return STAGE_ON_DEMAND;
	return ops ? ops->rebuild_stage : STAGE_SETTINGS;
}

struct rebuild_item *survey_find(const struct rebuild *r, struct resource_key key)
{
	for (size_t i = 0; i < r->n_items; i++)
		if (strcmp(r->items[i].key.name, key.name) == 0 && strcmp(r->items[i].key.kind, key.kind) == 0)
			return &r->items[i];
	return NULL;
}

void survey_decide(struct rebuild_item *item, enum rebuild_action action, const char *reason)
{
	item->action = action;
	text_fit(item->reason, sizeof item->reason, reason);
}

void survey_add_note(struct rebuild_item *item, const char *note)
{
	size_t used = strlen(item->reason);

	(void)snprintf(item->reason + used, sizeof item->reason - used, "%s%s", used ? "; " : "", note);
}

struct message_bin survey_part(const struct rebuild_item *item, const char *key)
{
	struct message_bin part = {0};
	struct unpack u = {0};
	bool is_valid = unpack_bin(unpack_key(item->object, key), &part.p, &part.n) &&
			unpack_open(&u, part.p, part.n) == 0 && unpack_is_map(u.root);

	unpack_free(&u);
	return is_valid ? part : (struct message_bin){0};
}

const struct msgpack_object *survey_open_part(const struct rebuild_item *item, const char *key, struct unpack *u)
{
	struct message_bin part = survey_part(item, key);

	return part.n > 0 && unpack_open(u, part.p, part.n) == 0 ? u->root : NULL;
}

bool survey_is_kind(const struct rebuild_item *item, const char *kind)
{
	return strcmp(item->key.kind, kind) == 0;
}

bool survey_reference(const struct rebuild_item *item, size_t i, struct resource_key *ret)
{
	const struct msgpack_object *ref = unpack_at(unpack_key(item->object, "refs"), i);

	return unpack_str(unpack_at(ref, 0), ret->kind, sizeof ret->kind) &&
	       unpack_str(unpack_at(ref, 1), ret->name, sizeof ret->name);
}

bool survey_selects(const struct msgpack_object *spec, const struct msgpack_object *vm)
{
	const struct msgpack_object *selector = unpack_key(spec, "match-labels"), *key, *value;
	char name[NAME_BYTES_MAX], text[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_pair(selector, i, &key, &value); i++)
		if (!unpack_str(key, name, sizeof name) || !unpack_str(value, text, sizeof text) ||
		    !definition_has_text(unpack_key(vm, "labels"), name, text))
			return false;
	return unpack_count(selector) > 0;
}

bool survey_has_vm(const struct rebuild *r, const struct rebuild_item *item,
		   bool (*counts)(const struct rebuild *r, const struct rebuild_item *vm))
{
	char project[NAME_BYTES_MAX] = "";
	bool is_set = survey_is_kind(item, BACKUP_SET_KIND), serves = false;
	struct unpack u = {0};

	if (!is_set && !(survey_is_kind(item, REBUILD_BALANCER) && survey_open_part(item, "spec", &u)))
		return false;
	(void)unpack_str(unpack_key(item->object, "project"), project, sizeof project);
	for (const struct rebuild_item *vm = r->items; !serves && vm < r->items + r->n_items; vm++)
		serves = definition_has_text(vm->object, "project", project) &&
			 (is_set ? definition_has_text(vm->object, "set", item->key.name)
				 : survey_selects(u.root, unpack_key(vm->definition.root, "vm"))) &&
			 counts(r, vm);
	unpack_free(&u);
	return serves;
}

/* ---- comparing the saved objects with this cluster ---- */

bool survey_exists(struct store *store, const struct resource_key *key)
{
	char found[DIGEST_BYTES_MAX];

	if (strcmp(key->kind, REBUILD_FILE) == 0)
		return store_find_file(store, key->name, found);
	return store_project_of(store, key->kind, key->name, found);
}

static int exists_cb(struct task *t, void *key)
{
	return survey_exists(t->backups->config.store, key) ? CALL_YES : 0;
}

bool survey_is_present(const struct rebuild *r, struct resource_key *key)
{
	return task_call(r->task, exists_cb, key) == CALL_YES;
}

/* Returns whether a different VM or volume has the name of @item, such as a blank VM that was applied before the
 * rebuild. A volume that was restored from a backup does not count as different, although it has a new ID. */
static bool is_name_taken(struct store *store, const struct rebuild_item *item)
{
	struct store_volume v;
	struct store_vm vm;

	if (item->stage != STAGE_DATA || unpack_count(unpack_key(item->object, "targets")) == 0)
		return false;
	if (strcmp(item->key.kind, "vm") == 0)
		return store_vm(store, item->key.name, &vm) && !definition_has_text(item->object, "uuid", vm.spec.uuid);
	return store_volume(store, item->key.name, &v) && strcmp(v.format, BACKUP_SOURCE_FORMAT) != 0 &&
	       !definition_has_text(item->object, "uuid", subject_of_volume(store, &v).key.uuid);
}

struct clash {
	struct network_spec wanted, other;
	bool by_number, is_found;
};

static void read_network(struct message_bin spec, struct network_spec *ret)
{
	struct unpack u = {0};

	note_read(&network_kind, spec.n > 0 && unpack_open(&u, spec.p, spec.n) == 0 ? u.root : NULL, ret);
	unpack_free(&u);
}

/* Sets c->is_found if the stored network @spec conflicts with c->wanted in its subnet or, if requested, its number. */
static void clash_cb(void *ctx, const struct resource_key *, const struct store_resource *, struct message_bin spec)
{
	struct clash *c = ctx;
	uint32_t first[2], last[2];

	read_network(spec, &c->other);
	if (!c->wanted.managed || !c->other.managed)
		return;
	c->is_found |= c->by_number && c->wanted.number == c->other.number;
	if (c->wanted.gateway && c->other.gateway && lan_subnet(c->wanted.subnet, &first[0], &last[0]) &&
	    lan_subnet(c->other.subnet, &first[1], &last[1]))
		c->is_found |= first[0] <= last[1] && first[1] <= last[0];
}

bool survey_has_clash(struct store *store, const struct rebuild_item *item, bool by_number)
{
	struct clash c = {.by_number = by_number};

	read_network(survey_part(item, "spec"), &c.wanted);
	store_resources_since(store, "network", 0, clash_cb, &c);
	return c.is_found;
}

static bool gives_access(const struct kind_ops *ops)
{
	return ops && ops->gives_access;
}

static bool is_isolated_in(const struct rebuild_guards *guards, const struct rebuild_item *item)
{
	return strcmp(item->key.kind, "vm") == 0 && guards_find(guards->point, "isolated", item->key.name);
}

static bool is_isolated(const struct rebuild_item *item)
{
	return is_isolated_in(item->guards, item);
}

/* Returns the note that the plan shows for an @item that will be restored, or "". */
static const char *note_of(const struct rebuild *r, const struct rebuild_item *item, const struct kind_ops *ops)
{
	bool is_protected = false;

	if (r->restores_guards)
		(void)unpack_bool(guards_find(item->guards->point, item->key.kind, item->key.name), &is_protected);
	if (is_isolated(item))
		return is_protected ? "stays protected and isolated, and is not started"
				    : "stays isolated, and is not started";
	if (is_isolated_in(&r->own_guards, item))
		return "was isolated at that time, but is not any more";
	if (is_protected)
		return "stays protected";
	if (ops && ops->is_one_time)
		return "does not run again";
	return ops && ops->rebuild_note ? ops->rebuild_note : "";
}

/* [loop] Decides the action of @item, and its reason, from the state of this cluster. */
static void decide_action(const struct rebuild *r, struct store *store, struct rebuild_item *item)
{
	const struct kind_ops *ops = kind_ops_named(item->key.kind);

	if (is_name_taken(store, item))
		survey_decide(
			item, REBUILD_BLOCKED,
			"another one has its name, and may have newer data; rename that VM, or use an empty cluster");
	else if (survey_exists(store, &item->key))
		survey_decide(item, REBUILD_KEEP, "");
	else if (stack_decide_action(r, store, item))
		return;
	else if (gives_access(ops) && !r->request.with_access)
		survey_decide(item, REBUILD_WITHHOLD, "gives access that may have been revoked; add --restore-access");
	else if (unpack_key(item->object, "second_site") && !item->is_at_home)
		survey_decide(item, REBUILD_WITHHOLD,
			      is_isolated(item)
				      ? "was isolated, but its standby is not; use kedge restore --network none"
				      : "the second site may be running it; fail back, or use kedge restore");
	else if (strcmp(item->key.kind, "network") == 0 && survey_has_clash(store, item, true))
		survey_decide(item, REBUILD_BLOCKED, "another managed network has its number or subnet; delete that");
	else if (is_isolated(item) && !r->restores_guards)
		survey_decide(item, REBUILD_BLOCKED, "would lose its isolation; use kedge restore --network none");
	else
		survey_decide(item, REBUILD_RESTORE, note_of(r, item, ops));
}

static bool is_withheld(const struct rebuild *, const struct rebuild_item *vm)
{
	return vm->action == REBUILD_WITHHOLD;
}

static bool is_not_withheld(const struct rebuild *r, const struct rebuild_item *vm)
{
	return !is_withheld(r, vm);
}

/* Returns whether @item must be withheld because the second site may be running its VMs. That holds for a standby
 * object, a VM set with a withheld member, and a load balancer whose VMs are all withheld. The set would replace its
 * members by blank ones, and the load balancer would claim an address that may be in use. */
static bool is_at_second_site(const struct rebuild *r, const struct rebuild_item *item)
{
	return unpack_key(item->object, "standby") ||
	       (survey_has_vm(r, item, is_withheld) &&
		(survey_is_kind(item, BACKUP_SET_KIND) || !survey_has_vm(r, item, is_not_withheld)));
}

/* [loop] Decides the action of every item. Fails if the configuration has a higher feature level than this cluster. */
static int decide_actions_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	struct rebuild *r = arg;
	uint64_t level = UINT64_MAX;

	(void)unpack_u64(unpack_key(r->configuration.definition.root, "level"), &level);
	if (level > store_level(store))
		return err_set(&t->error, -EINVAL, "a newer release has written the point; upgrade this cluster");
	r->restores_guards = unpack_key((r->newest_guards.point ? &r->newest : &r->configuration)->definition.root,
					"guards") != nullptr;
	for (size_t i = 0; i < r->n_items; i++)
		decide_action(r, store, &r->items[i]);
	for (size_t i = 0; i < r->n_items; i++)
		if (r->items[i].action == REBUILD_RESTORE && is_at_second_site(r, &r->items[i]))
			survey_decide(&r->items[i], REBUILD_WITHHOLD,
				      "the second site may be running its VMs; fail back, or restore them and repeat "
				      "the rebuild");
	return 0;
}

int survey_read(struct rebuild *r)
{
	const struct msgpack_object *objects;
	int rc;

	r->task->spec = r->request;
	rc = point_open(r->task, &r->configuration);
	if (rc < 0)
		return rc;
	objects = unpack_key(r->configuration.definition.root, "objects");
	r->n_items = unpack_count(objects);
	r->items = xcalloc(r->n_items + 1, sizeof *r->items);
	for (size_t i = 0; i < r->n_items; i++) {
		struct rebuild_item *item = &r->items[i];

		item->object = unpack_at(objects, i);
		(void)unpack_str(unpack_key(item->object, "kind"), item->key.kind, sizeof item->key.kind);
		(void)unpack_str(unpack_key(item->object, "name"), item->key.name, sizeof item->key.name);
		if (!name_is_valid(item->key.kind) || !name_is_valid(item->key.name))
			return err_set(&r->task->error, -EINVAL, "the point has no valid configuration");
		item->stage = stage_of(item->key.kind, kind_ops_named(item->key.kind));
		(void)survey_open_part(item, "definition", &item->definition);
	}
	return 0;
}

int survey_open(struct rebuild *r)
{
	int rc = survey_read(r);

	if (rc == 0 && r->request.stack[0])
		rc = stack_filter_items(r);
	if (rc == 0)
		rc = guards_open(r);
	for (size_t i = 0; rc == 0 && i < r->n_items; i++)
		r->items[i].guards = guards_choose(r, &r->items[i]);
	return rc < 0 ? rc : task_call(r->task, decide_actions_cb, r);
}

void survey_close(struct rebuild *r)
{
	point_close(&r->configuration);
	point_close(&r->newest);
	archive_free(r->archive);
	for (size_t i = 0; i < r->n_items; i++)
		unpack_free(&r->items[i].definition);
	free(r->items);
}

/* ---- choosing restore points on the targets ---- */

int survey_targets(struct rebuild *r)
{
	int rc = archive_open(r);

	if (rc == 0)
		newest_check_configuration(r);
	return rc;
}

int survey_select_point(const struct rebuild *r, struct rebuild_item *item, const char *target)
{
	struct backup_source source = r->request.source;
	struct task *t = r->task;
	char uuid[UUID_BYTES] = "";

	(void)unpack_str(unpack_key(item->object, "subject"), source.vm, sizeof source.vm);
	(void)unpack_str(unpack_key(item->object, "uuid"), uuid, sizeof uuid);
	if (!name_is_valid(uuid) || !name_is_valid(subject_bare_name(source.vm)))
		return err_set(&t->error, -EINVAL, "the point has no valid configuration");
	source.key = repository_key(target, uuid);
	t->query = (struct backup_query){.is_rebuild = true, .at = BACKUP_LATEST};
	memcpy(t->query.vm, source.vm, sizeof source.vm);
	return points_select(t, &source, &item->point);
}

/* Chooses the restore point of the image or boot file @item, or marks the item as lost or blocked. */
static void choose_file_point(const struct rebuild *r, struct rebuild_item *item)
{
	struct archive_doubt doubt = {};
	const struct archive_point *point;
	char uuid[UUID_BYTES] = "";

	(void)unpack_str(unpack_key(item->object, "uuid"), uuid, sizeof uuid);
	point = archive_choose(r->archive, uuid, &doubt);
	if (point)
		item->point = archive_chosen(point);
	newest_decide(r, item, &doubt);
}

/* Returns whether the boot file of the VM @item under @key, "kernel" or "initrd", is lost. */
static bool lacks_file(const struct rebuild *r, const struct rebuild_item *item, const char *key)
{
	const struct rebuild_item *file = NULL;
	char digest[DIGEST_BYTES_MAX];

	if (unpack_str(unpack_key(item->object, key), digest, sizeof digest))
		file = survey_find(r, resource_key(REBUILD_FILE, digest));
	return file && file->action == REBUILD_LOST;
}

int survey_points(struct rebuild *r)
{
	int rc = 0;

	/* Boot files precede the VMs in the configuration, so a VM's files are decided before the VM. */
	for (size_t i = 0; rc == 0 && i < r->n_items; i++) {
		struct rebuild_item *item = &r->items[i];

		if (item->action != REBUILD_RESTORE)
			continue;
		if (unpack_key(item->object, "digest"))
			choose_file_point(r, item);
		else if (lacks_file(r, item, "kernel") || lacks_file(r, item, "initrd"))
			survey_decide(item, REBUILD_LOST, "its boot files were never backed up; apply its file");
		rc = task_sleep(r->task, 0);
	}
	if (rc == 0)
		rc = disks_survey(r);
	if (rc == 0)
		newest_list_later(r);
	return rc;
}

/* ---- the dry run ---- */

/* Returns the text that tells the user what no backup can restore. */
static const char *not_included(const struct rebuild *r)
{
	if (!r->restores_guards)
		return NO_GUARDS NOT_INCLUDED;
	if (unpack_key(r->configuration.definition.root, "is_partial"))
		return r->lacks_newest ? NO_OTHERS NO_NEWEST NOT_INCLUDED : NO_OTHERS NOT_INCLUDED;
	return r->lacks_newest ? NO_NEWEST NOT_INCLUDED : NOT_INCLUDED;
}

struct object_row {
	const struct rebuild_item *item;
	const char *action;
	usec_t time;
};

#define S struct object_row
static const struct result_key object_keys[] = {
	{"kind", RESULT_STRING, VIA(item, key.kind), COLUMN(2, "KIND")},
	{"name", RESULT_STRING, VIA(item, key.name), COLUMN(3, "NAME")},
	{"action", RESULT_STRING, FROM(action), .values = "restore|keep|withhold|lost|blocked", COLUMN(1, "ACTION")},
	{"time", RESULT_TIME | OR_NULL, FROM(time), COLUMN(4, "POINT"), .help = "of the point that has its data"},
	{"reason", RESULT_STRING | OR_NULL, VIA(item, reason), COLUMN(5, "NOTE")},
	{0},
};
#undef S
static const struct result object_result = {"RebuildObject", object_keys};

struct plan_row {
	const struct backup_job *request;
	usec_t time;
	const char *not_included;
	size_t omitted;
	char path[BACKUP_PATH_BYTES];
};

#define S struct plan_row
static const struct result_key rebuild_plan_keys[] = {
	{"cluster", RESULT_STRING, VIA(request, source.cluster)},
	{"target", RESULT_STRING, VIA(request, source.key.target)},
	{"repository", RESULT_STRING, FROM(path)},
	{"point", RESULT_STRING, VIA(request, point), .help = "of the configuration, for `site.rebuild`"},
	{"time", RESULT_TIME | OR_NULL, FROM(time)},
	{"not_included", RESULT_STRING, FROM(not_included), .help = "what no backup can restore"},
	{"objects", RESULT_OBJECT | AS_STREAM, .of = &object_result},
	{"omitted", RESULT_INTEGER, FROM(omitted), .help = "the objects that did not fit"},
	{0},
};
#undef S
const struct result rebuild_plan_result = {"RebuildPlan", rebuild_plan_keys};

static void pack_plan(const struct rebuild *r, usec_t time, struct pack *p)
{
	static const char *const actions[] = {"restore", "keep", "withhold", "lost", "blocked"};
	struct plan_row plan = {&r->request, time, .not_included = not_included(r)};
	unsigned position = 0;

	backup_path_format(&r->request.source, plan.path);
	(void)result_pack_until(p, &rebuild_plan_result, &plan, &position);
	for (const struct rebuild_item *item = r->items; item < r->items + r->n_items; item++)
		if (p->out->len > (item->action > REBUILD_WITHHOLD ? PLAN_BYTES_MAX : ROUTINE_BYTES_MAX))
			plan.omitted++;
		else
			result_pack(p, &object_result,
				    &(struct object_row){item, actions[item->action],
							 item->action == REBUILD_RESTORE ? item->point.time : 0});
	CHECK(result_pack_until(p, &rebuild_plan_result, &plan, &position));
}

/* The body of the task that answers site.rebuild_plan: chooses a backup of the configuration, and surveys it. */
static void plan_run(struct task *t)
{
	struct rebuild r = {t, .request = {.with_access = t->query.with_access, .accept_loss = t->query.accepts_loss}};
	struct chosen_point chosen = {0};
	int rc;

	text_fit(r.request.name, sizeof r.request.name, t->query.at);
	text_fit(t->query.vm, sizeof t->query.vm, subject_of_configuration().vm);
	memcpy(r.request.stack, t->query.stack, sizeof r.request.stack);
	if (r.request.stack[0] && !t->query.cluster[0])
		text_fit(t->query.cluster, sizeof t->query.cluster, t->backups->config.cluster);
	rc = points_select(t, NULL, &chosen);
	if (rc == PROTO_E_NOT_FOUND && r.request.stack[0])
		(void)err_set(&t->error, rc,
			      "backup-target '%s' has no such point of the configuration, which needs include: "
			      "[configuration] in a "
			      "backup policy; kedge restore recreates single VMs",
			      t->query.target);
	else if (rc == PROTO_E_NOT_FOUND)
		(void)err_set(&t->error, rc,
			      "backup-target '%s' has no such point of another cluster's configuration (kedge backup "
			      "ls site:configuration); kedge restore recreates single VMs",
			      t->query.target);
	if (rc < 0 || (r.request.stack[0] && stack_find_configuration(&r, &chosen) < 0))
		return;
	r.request.source = chosen.source;
	memcpy(r.request.point, chosen.id, sizeof chosen.id);
	if (survey_open(&r) == 0 && survey_targets(&r) == 0 && survey_points(&r) == 0)
		pack_plan(&r, chosen.time, &(struct pack){.out = &t->answer});
	else
		t->error.code = PROTO_E_CONFLICT;
	survey_close(&r);
}

void backups_plan_rebuild(struct backups *b, struct request *r, const struct backup_query *query)
{
	backups_start_query(b, r, query, plan_run);
}
