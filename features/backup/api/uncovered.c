/* SPDX-License-Identifier: Apache-2.0
 * Finds the data that no backup policy covers, for the alert backup-uncovered and for backup.list.
 *
 * Data is a VM or a volume that is active at this site and has a disk worth keeping, the images that such a VM needs,
 * and the secrets of a site with any such disk. Each item is unprotected since its creation or its newest point,
 * whichever is later. Both times are in the replicated state, so a restart or a new leader does not begin the day
 * again. A secret has no time of its own, and takes that of the oldest disk. */
#include "features/backup/api/feature.h"

#include "agent/api/alerts/troubles.h"
#include "agent/api/requests/scope.h"
#include "features/backup/backup.h"
#include "features/backup/partial.h"
#include "features/backup/skipped.h"
#include "store/backups/site_notes.h"
#include "store/database/unreadable.h"
#include "store/vms/condition.h"
#include "store/vms/drill.h"

#include <string.h>

#define GRACE       (86400 * USEC_PER_SEC)
#define FRESH_FOR   (2 * USEC_PER_SEC) /* the least time between searches for the alert */
#define NAMES_BYTES 330                /* of the names in the alert's text */

struct item {
	struct resource_key key;
	usec_t since;
};

struct search {
	struct api *api;
	const struct backup_plan *plan;
	struct needed needed; /* by the VMs that have data */
	usec_t oldest;        /* when the oldest disk worth keeping was created; USEC_INFINITY: there is none */
	struct buf *items;
};

/* Adds an item that has existed, or was last used, at @since. A later point of the subject @uuid takes precedence. */
static void add_item(struct search *s, struct resource_key key, const char *uuid, usec_t since)
{
	usec_t point = 0, drill = 0;

	if (uuid)
		store_last_backup(s->api->store, uuid, &point, &drill);
	buf_append(s->items, &(struct item){key, point > since ? point : since}, sizeof(struct item));
}

/* Returns whether the stored spec of an object has @field, with any value but false. */
static bool has_field(struct store *store, const char *kind, const char *name, const char *field)
{
	struct buf spec = {0};
	struct unpack u = {0};
	bool has = store_spec(store, kind, name, &spec) && store_unpack(&u, &spec) && unpack_key(u.root, field);

	(void)unpack_bool(unpack_key(u.root, field), &has);
	unpack_free(&u);
	buf_free(&spec);
	return has;
}

/* ---- VMs and volumes ---- */

/* Returns whether @vm is an original whose data lives at this site. */
static bool is_original(struct store *store, const struct store_vm *vm)
{
	switch (store_vm_condition(store, vm)) {
	case VM_IS_ORDINARY:
	case VM_IS_ISOLATED:
	case VM_IS_RESTORING:
		return !store_is_drill(store, "vm", vm->spec.name);
	case VM_IS_EXPORT:
	case VM_IS_DELETING:
	case VM_IS_ISOLATED_STANDBY:
	case VM_IS_TEST_COPY:
	case VM_IS_STANDBY:
		break;
	}
	return false;
}

/* Returns whether the disk @v of a VM has data that Kedge itself would never discard, and that is not declared
 * disposable. Each update replaces a container's root disk, and a VM set erases the disks from its template. */
static bool is_worth_keeping(struct store *store, const struct store_volume *v)
{
	struct store_resource vm;

	if (v->disk == VM_FIRMWARE_DISK || skipped_volume(store, v) || skipped_is_container_root(store, v))
		return false;
	return !store_resource(store, "vm", v->vm, &vm) || strcmp(vm.owner.kind, BACKUP_SET_KIND) != 0 ||
	       has_field(store, BACKUP_SET_KIND, vm.owner.name, "keep-disks") || !store_disk_is_from_template(store, v);
}

static void visit_vm(struct search *s, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *disks = node_disks(s->api->node, vm, &n);
	usec_t created = USEC_INFINITY;

	for (size_t i = 0; i < n; i++)
		if (disks[i].created < created && is_worth_keeping(s->api->store, &disks[i]))
			created = disks[i].created;
	if (created == USEC_INFINITY || !is_original(s->api->store, vm))
		return;
	s->oldest = created < s->oldest ? created : s->oldest;
	needed_add(&s->needed, "vm", vm->spec.name);
	if (!duties_cover(s->plan, vm->spec.uuid))
		add_item(s, resource_key("vm", vm->spec.name), vm->spec.uuid, created);
}

/* A volume that has just left its VM gets its day too, so its time is that of its last use. */
static void visit_volume(struct search *s, const struct store_volume *v)
{
	struct store *store = s->api->store;
	struct backup_source source;

	if (!subject_is_volume(store, v) || skipped_volume(store, v) ||
	    store_site_volume_role(store, v->name) != SITE_ACTIVE)
		return;
	s->oldest = v->created < s->oldest ? v->created : s->oldest;
	source = subject_of_volume(store, v);
	if (!duties_cover(s->plan, source.key.uuid))
		add_item(s, resource_key("volume", v->name), source.key.uuid,
			 v->used > v->created ? v->used : v->created);
}

/* ---- images and secrets ---- */

static void find_images(struct search *s)
{
	struct store_image image;

	for (const struct resource_key *key = s->needed.keys; key < s->needed.keys + s->needed.n; key++) {
		struct backup_source source;

		if (strcmp(key->kind, "image") != 0 || !store_image(s->api->store, key->name, &image))
			continue;
		source = subject_of_image(image.digest);
		if (!duties_cover(s->plan, source.key.uuid))
			add_item(s, *key, source.key.uuid, image.created);
	}
}

/* Returns whether the value of the secret @name exists only here, rather than in Vault or at another site. */
static bool is_own_secret(struct store *store, const char *name)
{
	struct site_note note;

	return !has_field(store, "secret", name, "vault") && !store_is_drill(store, "secret", name) &&
	       !(store_site_note(store, "secret", name, &note) && note.flags & NOTE_COPY);
}

/* Adds the secrets of the partial configuration on @target to @ret. */
static void add_saved_secrets(struct search *s, const char *target, struct needed *ret)
{
	struct needed saved = {.store = s->api->store, .node = s->api->node};

	(void)partial_find(backup_state(s->api)->backups, target, &saved);
	for (size_t i = 0; i < saved.n; i++)
		if (strcmp(saved.keys[i].kind, "secret") == 0)
			needed_add_alone(ret, "secret", saved.keys[i].name);
	needed_free(&saved);
}

/* A recent point of the configuration does not count, because it may be partial. */
static void find_secrets(struct search *s)
{
	const struct backup_source configuration = subject_of_configuration();
	const char *uuid = configuration.key.uuid;
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";
	struct needed saved = {0};

	if (s->oldest == USEC_INFINITY || duties_including(s->plan, "configuration"))
		return;
	for (size_t i = 0; i < s->plan->n_duties; i++)
		if (strcmp(s->plan->duties[i].key.uuid, uuid) == 0)
			add_saved_secrets(s, s->plan->duties[i].key.target, &saved);
	while (store_resource_names(s->api->store, "secret", after, name, 1) > 0) {
		memcpy(after, name[0], sizeof after);
		if (!needed_has(&saved, "secret", after) && is_own_secret(s->api->store, after))
			add_item(s, resource_key("secret", after), nullptr, s->oldest);
	}
	needed_free(&saved);
}

/* Appends a struct item to @ret for all data without a policy. */
static void find_items(struct api *api, struct buf *ret)
{
	struct search s = {api, backups_plan(backup_state(api)->backups), .oldest = USEC_INFINITY, .items = ret};
	size_t n_vms, n_volumes;
	const struct store_vm *vms = node_vms(api->node, &n_vms);
	const struct store_volume *volumes = node_volumes(api->node, &n_volumes);

	if (duties_unrestricted(s.plan))
		return;
	s.needed = (struct needed){.store = api->store, .node = api->node};
	for (size_t i = 0; i < n_vms; i++)
		visit_vm(&s, &vms[i]);
	for (size_t i = 0; i < n_volumes; i++)
		visit_volume(&s, &volumes[i]);
	find_images(&s);
	find_secrets(&s);
	needed_free(&s.needed);
}

/* ---- results ---- */

/* Returns the items for the alert. They are searched again only after a change, and not more often than FRESH_FOR. */
static const struct item *cached_items(struct api *api, size_t *ret_n)
{
	auto cache = &backup_state(api)->uncovered;
	uint64_t changes = backups_plan(backup_state(api)->backups)->changes;

	if (cache->changes != changes && clock_boottime() >= cache->found_at + FRESH_FOR) {
		cache->items.len = 0;
		find_items(api, &cache->items);
		cache->changes = changes;
		cache->found_at = clock_boottime();
	}
	*ret_n = cache->items.len / sizeof(struct item);
	return (const void *)cache->items.data;
}

void uncovered_find_alerts(struct trouble_list *l)
{
	size_t n = 0, unnamed = 0;
	const struct item *items =
		store_level(l->api->store) >= FEATURE_BACKUP_COVERAGE ? cached_items(l->api, &n) : nullptr;
	const usec_t wall = clock_cluster();
	struct buf names = {0};

	for (size_t i = 0; i < n; i++) {
		const struct resource_key *key = &items[i].key;

		if (backup_age(items[i].since, wall) < GRACE)
			continue;
		if (names.len + strlen(key->kind) + strlen(key->name) > NAMES_BYTES)
			unnamed++;
		else
			buf_printf(&names, "%s%s %s", names.len ? ", " : "", key->kind, key->name);
	}
	if (unnamed > 0)
		buf_printf(&names, " and %zu more", unnamed);
	if (names.len > 0)
		(void)trouble_add(l, &backup_alerts[ALERT_BACKUP_UNCOVERED], "", "no backup policy covers %s",
				  (const char *)names.data);
	buf_free(&names);
}

void uncovered_put(const void *row, struct result_out *out)
{
	struct api *api = (struct api *)row;
	struct buf found = {0};
	struct item item;

	find_items(api, &found);
	for (size_t at = 0; at < found.len; at += sizeof item) {
		memcpy(&item, found.data + at, sizeof item);
		if (scope_shows(api, api->caller, item.key.kind, item.key.name))
			result_put_row(out, &item.key);
	}
	buf_free(&found);
}
