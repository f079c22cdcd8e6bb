/* SPDX-License-Identifier: Apache-2.0
 * Determines a protected VM's state at the other site: its name, and whether it is stopped, isolated or deleted (S14).
 *
 * There are two sources, the VM's backup and the backup of that site's configuration. Each is stored in a note,
 * NOTE_POINT or NOTE_PEER. Both are dated by the other site's clock, and the newer one takes precedence. */
#include "features/second_site/internal.h"
#include "features/second_site/objects.h"

#include <string.h>

#define NOT_RUNNING (NOTE_STOPPED | NOTE_ISOLATED | NOTE_DELETED)

/* Reads the VM's name, run state and use of named pools from its @definition into the note @ret. A handover stops every
 * VM, so `was_stopped` says whether it ran before. Earlier releases did not record that; the VM then counts as
 * running. */
static void read_vm_state(const struct msgpack_object *definition, struct site_note *ret)
{
	const struct msgpack_object *vm = unpack_key(definition, "vm"), *site = unpack_key(definition, "site");
	bool runs = true, was_stopped = false;

	if (unpack_bool(unpack_key(site, "was_stopped"), &was_stopped) ||
	    (site && !definition_has_text(site, "final", "")))
		runs = !was_stopped;
	else
		(void)unpack_bool(unpack_key(vm, "run"), &runs);
	ret->flags = (runs ? 0 : NOTE_STOPPED) | (unpack_key(definition, "is_isolated") ? NOTE_ISOLATED : 0);
	(void)unpack_str(unpack_key(vm, "name"), ret->vm, sizeof ret->vm);
	for (size_t i = 0; i < VM_DISKS_MAX; i++)
		if (unpack_key(unpack_at(unpack_key(vm, "disks"), i), "preferred_pool"))
			ret->pooled |= 1U << i;
}

void peer_state_note_point(const struct standby_sync *p, struct buf *ret)
{
	struct store *store = p->task->backups->config.store;
	struct site_note note = {NOTE_POINT, .time = p->newest.time};

	text_fit(note.subject, sizeof note.subject, p->row.uuid);
	read_vm_state(p->point.definition.root, &note);
	if (p->at[0])
		note.vm[0] = '\0';
	store_site_note_update(store, &note, ret);
}

/* ---- reading the other site's configuration ---- */

static struct rebuild_item *find_vm(const struct rebuild *r, const char *uuid)
{
	for (struct rebuild_item *item = r->items; item < r->items + r->n_items; item++)
		if (definition_has_text(item->definition.root, "uuid", uuid))
			return item;
	return NULL;
}

/* Returns true if the other site's VM @item is active there, and may overwrite the standby @v. The terms decide as for
 * backups (S2). */
static bool may_follow(const struct site_view *v, const struct rebuild_item *item)
{
	uint64_t term = 0;

	if (unpack_key(item->object, "standby"))
		return false;
	(void)unpack_u64(unpack_key(unpack_key(item->definition.root, "site"), "term"), &term);
	return !definition_has_text(item->definition.root, "uuid", v->row.uuid) || term > v->row.term ||
	       (term == v->row.term && !v->row.is_own);
}

/* Returns the note on the VM @uuid, as the other site's configuration describes it in @item. If @item is NULL, the note
 * says that the VM was deleted. */
static struct site_note note_of(const struct object_sync *c, const struct rebuild_item *item, const char *uuid)
{
	struct site_note note = {NOTE_PEER, .flags = NOTE_DELETED};
	const struct msgpack_object *status;
	struct unpack u = {0};

	text_fit(note.subject, sizeof note.subject, uuid);
	memcpy(note.plan, c->plan->name, sizeof note.plan);
	if (!item)
		return note;
	read_vm_state(item->definition.root, &note);
	status = survey_open_part(item, "status", &u);
	(void)unpack_str(unpack_key(item->object, "project"), note.project, sizeof note.project);
	(void)unpack_str(unpack_key(item->object, "set"), note.set, sizeof note.set);
	(void)unpack_u64(unpack_key(status, "number"), &note.number);
	(void)unpack_u64(unpack_key(status, "version"), &note.version);
	(void)unpack_u64(unpack_key(status, "phase"), &note.phase);
	unpack_free(&u);
	return note;
}

/* Returns true if @item is a VM that is active at the other site and is protected by a plan there. */
static bool is_planned(const struct rebuild_item *item)
{
	return item && unpack_key(item->object, "second_site") && !unpack_key(item->object, "standby");
}

static void append_note(const struct site_note *note, struct buf *notes)
{
	buf_append(notes, note, sizeof *note);
}

/* Looks up the standby @v in the other site's configuration, by UUID or else by name, and appends the resulting struct
 * site_note values to @notes. Adds the VM to c->followed if it is active there. */
static void read_member(struct object_sync *c, const struct site_view *v, struct buf *notes)
{
	struct rebuild_item *item = v->exists ? find_vm(&c->rebuild, v->row.uuid) : NULL;
	struct rebuild_item *namesake = survey_find(&c->rebuild, resource_key("vm", v->row.vm));
	bool is_replaced = !v->row.is_own && is_planned(namesake) && !is_planned(item);
	char uuid[UUID_BYTES];
	struct site_note note;

	if (v->exists && (is_replaced || !item)) {
		note = note_of(c, item, v->row.uuid);
		note.flags |= is_replaced ? NOTE_REPLACED : 0;
		append_note(&note, notes);
	}
	if (!v->exists || is_replaced)
		item = namesake;
	if (!item || !may_follow(v, item) ||
	    !unpack_str(unpack_key(item->definition.root, "uuid"), uuid, sizeof uuid)) {
		c->is_partial |= item != NULL;
		return;
	}
	note = note_of(c, item, uuid);
	append_note(&note, notes);
	CHECK(c->n_followed < ARRAY_LEN(c->followed)); /* at most one for each VM of the plan */
	c->followed[c->n_followed++] = item;
}

int peer_state_read_configuration_cb(struct task *t, void *carry)
{
	const struct backups_config *config = &t->backups->config;
	struct object_sync *c = carry;
	struct buf notes = {0};
	struct site_note note;

	for (size_t i = 0; i < c->plan->n_vms; i++) {
		struct site_view v;

		site_view_load(config->store, config->node, c->plan->vms[i], &v);
		if (!v.exists || v.row.role >= SITE_STANDBY)
			read_member(c, &v, &notes);
	}
	for (struct site_note old = {0}; store_site_note_next(config->store, NOTE_PEER, &old);)
		if (strcmp(old.plan, c->plan->name) == 0 &&
		    !(notes.len && memmem(notes.data, notes.len, old.subject, strlen(old.subject))))
			site_note_delete(&old, &c->notes);
	for (size_t at = 0; at < notes.len; at += sizeof note)
		store_site_note_update(config->store, memcpy(&note, notes.data + at, sizeof note), &c->notes);
	buf_free(&notes);
	return 0;
}

/* ---- queries ---- */

bool peer_state_from_configuration(struct store *store, const char *uuid, struct site_note *ret)
{
	struct site_note plan;

	if (!store_site_note(store, NOTE_PEER, uuid, ret) || !store_site_note(store, SITE_PLAN_KIND, ret->plan, &plan))
		return false;
	ret->time = plan.time;
	return plan.time > 0;
}

void peer_state_of(struct store *store, const struct site_vm *row, struct site_note *ret)
{
	struct site_note configured;

	if (!store_site_note(store, NOTE_POINT, row->uuid,
			     ret)) /* an earlier release applied the backup, without a note */
		ret->time = row->point_time;
	if (!row->is_own && peer_state_from_configuration(store, row->uuid, &configured) && configured.time > ret->time)
		*ret = configured;
}

uint64_t peer_state_start_blockers(struct store *store, const struct site_vm *row, const struct backup_job *job)
{
	struct site_note latest, point;

	if (row->role == SITE_ACTIVE)
		return 0;
	peer_state_of(store, row, &latest);
	if (!job->point[0])
		return latest.flags & NOT_RUNNING;
	(void)store_site_note(store, NOTE_POINT, row->uuid, &point);
	return (point.flags & NOT_RUNNING) | (job->site_action == SITE_BEGIN_TEST ? 0 : latest.flags & NOTE_ISOLATED);
}

void peer_state_isolate(const char *vm, struct buf *ret)
{
	const struct command_resource_put put = {resource_key(ISOLATION_KIND, vm), .project = PROJECT_DEFAULT};
	struct buf status = {0};
	struct pack p = {.out = &status};

	pack_map(&p);
	pack_kv_str(&p, "by", SITE_PLAN_KIND);
	pack_kv_u64(&p, "since", clock_cluster());
	pack_kv_u64(&p, "needs_admin", 1);
	pack_end(&p);
	message_encode(&command_resource_put_type, &put, ret);
	message_encode(&command_resource_own_type,
		       &(struct command_resource_own){put.key, .status = {status.data, status.len}}, ret);
	buf_free(&status);
}

const char *peer_state_name(uint64_t flags)
{
	if (flags & (NOTE_DELETED | NOTE_ISOLATED))
		return flags & NOTE_DELETED ? "deleted" : "isolated";
	return flags & NOTE_STOPPED ? "stopped" : NULL;
}
