/* SPDX-License-Identifier: Apache-2.0
 * Which rows were changed. SQLite's pre-update hook reports each, so no change can be forgotten, and the file has
 * nothing of it. */
#include "store/internal.h"
#include "store/database/widths.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Positions of columns in schema.c. */
enum { VMS_VCPUS = 2, VMS_MEMORY = 3, VMS_MAC = 10 };
enum { VOLUMES_NAME = 1, VOLUMES_SIZE = 3, VOLUMES_VM = 5, VOLUMES_DELETING = 14 };
enum { RESOURCES_KIND = 0, RESOURCES_PROJECT = 4, RESOURCES_SPEC = 8 };

/* The row that is about to change. A command that updates a key calls store_touch_all(). */
struct row {
	struct store *s;
	int op;
	const char *key;
};

static const char *text_at(const struct row *r, int column)
{
	sqlite3_value *v = NULL;

	CHECK((r->op == SQLITE_INSERT ? sqlite3_preupdate_new : sqlite3_preupdate_old)(r->s->q.db, column, &v) ==
	      SQLITE_OK);
	return (const char *)sqlite3_value_text(v);
}

static bool alters(const struct row *r, int column)
{
	sqlite3_value *a = NULL, *b = NULL;
	int n;

	if (r->op != SQLITE_UPDATE)
		return true;
	CHECK(sqlite3_preupdate_old(r->s->q.db, column, &a) == SQLITE_OK);
	CHECK(sqlite3_preupdate_new(r->s->q.db, column, &b) == SQLITE_OK);
	if (sqlite3_value_type(a) == SQLITE_INTEGER)
		return sqlite3_value_int64(a) != sqlite3_value_int64(b);
	n = sqlite3_value_bytes(a);
	return n != sqlite3_value_bytes(b) ||
	       (n > 0 && memcmp(sqlite3_value_blob(a), sqlite3_value_blob(b), (size_t)n) != 0);
}

/* Without @key: any row. */
static void touch(struct store *s, enum store_list list, const char *key)
{
	struct store_touched *t = &s->touched[list];

	s->stamps.lists[list] = s->stamps.last;
	if (t->all)
		return;
	for (size_t i = t->n; key && i > 0; i--)
		if (strcmp(t->keys[i - 1], key) == 0)
			return;
	t->all = !key || t->n == STORE_TOUCHED_MAX;
	if (t->all)
		t->n = 0;
	else
		(void)snprintf(t->keys[t->n++], sizeof *t->keys, "%s", key);
}

static size_t bucket_of(const char *vm)
{
	return crc32c(0, vm, strlen(vm)) % VMS_MAX;
}

/* ---- by table. True: the row belongs to the VM that its key names. ---- */

static bool on_vm_part(const struct row *r)
{
	touch(r->s, STORE_VMS, r->key);
	return true;
}

static bool on_vm(const struct row *r)
{
	if (alters(r, VMS_MAC))
		touch(r->s, STORE_SPECS, r->key);
	if (alters(r, VMS_VCPUS) || alters(r, VMS_MEMORY))
		store_usage_forget(r->s);
	return on_vm_part(r);
}

static bool on_guest_size(const struct row *r)
{
	store_usage_forget(r->s);
	return on_vm_part(r);
}

static bool on_address(const struct row *)
{
	return true;
}

static bool on_volume_part(const struct row *r)
{
	touch(r->s, STORE_VOLUMES, r->key);
	return false;
}

static bool on_volume(const struct row *r)
{
	if (alters(r, VOLUMES_VM))
		store_project_suspect(r->s, "volume", text_at(r, VOLUMES_NAME));
	if (alters(r, VOLUMES_SIZE) || alters(r, VOLUMES_DELETING))
		store_usage_forget(r->s);
	return on_volume_part(r);
}

static bool on_growth(const struct row *r)
{
	store_usage_forget(r->s);
	return on_volume_part(r);
}

static bool on_image(const struct row *r)
{
	store_usage_forget(r->s);
	return false;
}

static bool on_project_object(const struct row *r)
{
	store_project_suspect(r->s, text_at(r, RESOURCES_KIND), r->key);
	return on_image(r);
}

static bool on_node(const struct row *r)
{
	r->s->cache.has_nodes = false;
	touch(r->s, STORE_RULES, NULL);
	return false;
}

static bool on_old_spec(const struct row *r)
{
	touch(r->s, STORE_SPECS, NULL);
	return false;
}

static bool on_reference(const struct row *r)
{
	const char *kind = text_at(r, RESOURCES_KIND);

	store_project_suspect(r->s, kind, r->key);
	return strcmp(kind, "vm") == 0;
}

static bool on_resource(const struct row *r)
{
	const char *kind = text_at(r, RESOURCES_KIND);
	bool is_vm = strcmp(kind, "vm") == 0, moves = alters(r, RESOURCES_PROJECT);

	if (strcmp(kind, ISOLATION_KIND) == 0)
		return true;
	if (!moves && !alters(r, RESOURCES_SPEC))
		return is_vm;
	if (moves)
		store_project_suspect(r->s, kind, r->key);
	if (moves || strcmp(kind, PROJECT_KIND) == 0)
		store_usage_forget(r->s);
	if (is_vm || strcmp(kind, "network") == 0)
		touch(r->s, STORE_SPECS, is_vm ? r->key : NULL);
	if (is_vm || strcmp(kind, "node-profile") == 0 || strcmp(kind, "placement-policy") == 0)
		touch(r->s, STORE_RULES, is_vm ? r->key : NULL);
	return is_vm;
}

/* Sorted by name. */
static const struct table {
	const char *name;
	int key;
	bool (*on_change)(const struct row *r); /* NULL: it describes no object */
} tables[] = {
	{"absent", 0, on_volume_part},
	{"adaptive_volumes", 0, NULL},
	{"addresses", 1, on_address},
	{"answers", 0, NULL},
	{"boots", 0, on_vm_part},
	{"deleted_disks", 0, NULL},
	{"deleted_vms", 0, NULL},
	{"doubts", 0, on_volume_part},
	{"downtime", 0, NULL},
	{"encrypted_volumes", 0, on_volume_part},
	{"events", 0, NULL},
	{"failing_nodes", 0, on_node},
	{"failure_codes", 0, NULL},
	{"failures", 0, on_vm_part},
	{"fetches", 0, on_volume_part},
	{"findings", 0, on_volume_part},
	{"growing", 0, on_growth},
	{"guest_labels", 0, NULL},
	{"guest_sizes", 0, on_guest_size},
	{"guests", 0, NULL},
	{"idle", 0, on_volume_part},
	{"images", 1, on_image},
	{"interruption_counts", 0, NULL},
	{"interruption_notes", 0, NULL},
	{"interruptions", 0, NULL},
	{"key_ids", 0, on_volume_part},
	{"leaving_nodes", 0, on_node},
	{"meta", 0, NULL},
	{"migrations", 0, on_vm_part},
	{"node_numbers", 0, on_node},
	{"nodes", 1, on_node},
	{"openings", 0, on_volume_part},
	{"origins", 0, on_volume_part},
	{"outages", 0, NULL},
	{"placements", 1, on_vm_part},
	{"pools", 0, on_volume_part},
	{"project_objects", 1, on_project_object},
	{"refs", 1, on_reference},
	{"removals", 0, NULL},
	{"replicas", 0, on_volume_part},
	{"resources", 1, on_resource},
	{"restored_copies", 0, NULL},
	{"rewinds", 0, on_volume_part},
	{"rooms", 0, on_volume_part},
	{"seals", 0, on_volume_part},
	{"sessions", 0, NULL},
	{"shutdowns", 0, on_vm_part},
	{"sleeping_nodes", 0, on_node},
	{"sources", 0, on_volume_part},
	{"specs", 2, on_old_spec},
	{"unreliable_nodes", 0, NULL},
	{"vm_files", 1, on_vm_part},
	{"vms", 1, on_vm},
	{"volumes", 2, on_volume},
	{"wanted", 0, on_volume_part},
	{"windows", 0, NULL},
};

static int compare_table(const void *name, const void *table)
{
	return strcmp(name, ((const struct table *)table)->name);
}

/* A wider text that an earlier release has stored must not block other changes of its row. */
static void check_widths(const struct row *r, const char *table)
{
	struct sql *q = &r->s->q;
	size_t n;
	const struct store_width *w = store_widths(table, &n);

	for (size_t i = 0; i < n && !q->violation[0]; i++) {
		sqlite3_value *v = NULL;

		if (w[i].position >= sqlite3_preupdate_count(q->db)) /* a later level adds the column */
			continue;
		CHECK(sqlite3_preupdate_new(q->db, w[i].position, &v) == SQLITE_OK);
		if ((size_t)sqlite3_value_bytes(v) >= w[i].bytes && alters(r, w[i].position))
			(void)snprintf(q->violation, sizeof q->violation, "%s.%s has at most %zu bytes", table,
				       w[i].column, w[i].bytes - 1);
	}
}

static void change_cb(void *ctx, sqlite3 *, int op, const char *, const char *table, sqlite3_int64, sqlite3_int64)
{
	const struct table *t = bsearch(table, tables, ARRAY_LEN(tables), sizeof *tables, compare_table);
	struct store *s = ctx;
	struct row r = {.s = s, .op = op};

	if (op != SQLITE_DELETE && s->level >= FEATURE_WIDTHS)
		check_widths(&r, table);
	if (t && !t->on_change)
		return;
	s->stamps.last++;
	r.key = t ? text_at(&r, t->key) : NULL;
	if (t && t->on_change(&r))
		s->stamps.any_vm = s->stamps.vms[bucket_of(r.key)] = s->stamps.last;
	else
		s->stamps.others = s->stamps.last;
}

void store_forget_cached(struct store *s)
{
	store_usage_forget(s);
	s->totals.knows_seeds = s->cache.has_nodes = false;
	s->cache.pki_stamp = 0;
	store_forget_ahead(s);
}

void store_touch_all(struct store *s)
{
	s->stamps.others = ++s->stamps.last;
	for (enum store_list list = 0; list < STORE_LISTS; list++)
		touch(s, list, NULL);
	s->suspects.all = true;
	store_forget_cached(s);
}

void store_watch(struct store *s)
{
	(void)sqlite3_preupdate_hook(s->q.db, change_cb, s);
}

void store_take_touched(struct store *s, enum store_list list, struct store_touched *ret)
{
	struct store_touched *t = &s->touched[list];

	ret->all = t->all;
	ret->n = t->n;
	memcpy(ret->keys, t->keys, t->n * sizeof *t->keys);
	t->all = false;
	t->n = 0;
}

uint64_t store_list_stamp(const struct store *s, enum store_list list)
{
	return s->stamps.lists[list];
}

uint64_t store_vm_stamp(const struct store *s, const char *vm)
{
	uint64_t own = s->stamps.vms[bucket_of(vm)];

	return own > s->stamps.others ? own : s->stamps.others;
}

uint64_t store_any_vm_stamp(const struct store *s)
{
	return s->stamps.any_vm + s->stamps.lists[STORE_SPECS] + s->stamps.lists[STORE_RULES];
}
