/* SPDX-License-Identifier: Apache-2.0
 * Applies sequences of log entries to the store, and then reads every table. The entries are generated from the tables
 * of commands. Their values come from small sets, so that they refer to each other.
 *
 * Besides crashes, it finds a text column without a width, a reader that is narrower than its column, and a
 * copy that differs from its original. */
#include "store/backups/backup_watch.h"
#include "store/backups/verified.h"
#include "store/volumes/copy.h"
#include "store/internal.h"
#include "store/database/widths.h"
#include "tests/fuzz/fuzz.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define A8   "aaaaaaaa"
#define ID   A8 A8 A8 A8
#define UUID ID "aaaa"
#define LONG ID A8 A8 A8 /* the longest name of an exported volume */
#define NAME LONG "aaaaaaa"
#define ROWS 64

static const char *const words[] = {"",
				    "b",
				    (ID),
				    (UUID),
				    (LONG),
				    (NAME),
				    (STORE_EXPORT LONG),
				    "default",
				    "vm",
				    "volume",
				    "network",
				    "image",
				    "file",
				    "device",
				    "secret",
				    PROJECT_KIND,
				    BACKUP_TARGET_KIND,
				    BUILTIN_TARGET,
				    "raw",
				    "node",
				    "voter",
				    "witness",
				    "pki",
				    "authority",
				    "power",
				    "operation",
				    STORE_ACME_KIND,
				    STORE_DATA_KEY_KIND,
				    STORE_ENCRYPTION_NAME};

struct run {
	struct store *store, *copy;
	struct message_bin input;
};

static const uint8_t empty_map[256] = {0x80};
static void *image;
static size_t image_bytes, n_commands;

/* ---- widths ---- */

static size_t width_of(const char *table, const char *column, int position)
{
	size_t n;
	const struct store_width *w = store_widths(table, &n);

	for (size_t i = 0; i < n; i++)
		if (strcmp(w[i].column, column) == 0 && (position < 0 || position == w[i].position))
			return w[i].bytes;
	(void)fprintf(stderr, "%s.%s has no width\n", table, column);
	abort();
}

void __real_sql_str(sqlite3_stmt *stmt, int column, char *ret, size_t size);
void __wrap_sql_str(sqlite3_stmt *stmt, int column, char *ret, size_t size);

/* KEDGE_TEST_NARROW injects a bug: the readers of that table lack a byte. */
void __wrap_sql_str(sqlite3_stmt *stmt, int column, char *ret, size_t size)
{
	const char *table = sqlite3_column_table_name(stmt, column), *narrow = getenv("KEDGE_TEST_NARROW");

	size -= table && narrow && strcmp(table, narrow) == 0;
	if (size <= (size_t)sqlite3_column_bytes(stmt, column) ||
	    (table && size < width_of(table, sqlite3_column_origin_name(stmt, column), -1))) {
		(void)fprintf(stderr, "the reader of column %d is too narrow: %s\n", column, sqlite3_sql(stmt));
		abort();
	}
	__real_sql_str(stmt, column, ret, size);
}

static void check_columns(struct store *s)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT t.name, c.name, cid FROM sqlite_schema t, pragma_table_info(t.name) c"
				     " WHERE c.type = 'TEXT' AND c.name <> 'tenant'",
				     "");

	while (sql_row(&s->q, st))
		(void)width_of((const char *)sqlite3_column_text(st, 0), (const char *)sqlite3_column_text(st, 1),
			       sqlite3_column_int(st, 2));
}

/* ---- entries ---- */

static unsigned draw(struct run *r)
{
	if (r->input.n == 0)
		return 0;
	r->input.n--;
	return *r->input.p++;
}

static uint64_t draw_number(struct run *r)
{
	const uint64_t edges[] = {4096,          1 << 20,    1ULL << 46, NODES_MAX,
				  NODES_MAX + 1, UINT32_MAX, INT64_MAX,  UINT64_MAX};
	unsigned choice = draw(r);

	if (choice < 208)
		return choice % (choice < 128 ? 2 : 5);
	return choice < 224 ? draw(r) : edges[choice % ARRAY_LEN(edges)];
}

static void draw_text(struct run *r, const struct message_field *f, char *ret)
{
	unsigned choice = draw(r);

	if (choice < 160)
		memset(ret, choice < 136 ? 'a' : 'b', strstr(f->name, "uuid") ? strlen(UUID) : f->size - 1);
	else
		(void)snprintf(ret, f->size, "%s", words[choice % ARRAY_LEN(words)]);
}

static struct message_bin draw_bytes(struct run *r)
{
	unsigned choice = draw(r);

	if (choice < 192)
		return (struct message_bin){empty_map, choice < 128 ? choice % 2 : choice % 16 * 8};
	return (struct message_bin){r->input.p, r->input.n};
}

static void draw_body(struct run *r, const struct message_type *t, struct buf *ret)
{
	char *body = xcalloc(1, t->size);

	for (const struct message_field *f = t->fields; f < t->fields + t->n_fields; f++) {
		void *at = body + f->offset;

		if (f->kind == MESSAGE_STR)
			draw_text(r, f, at);
		else if (f->kind == MESSAGE_BIN)
			*(struct message_bin *)at = draw_bytes(r);
		else if (f->kind == MESSAGE_BOOL)
			*(bool *)at = draw(r) % 2;
		else if (f->kind == MESSAGE_U32)
			*(uint32_t *)at = (uint32_t)draw_number(r);
		else
			*(uint64_t *)at = draw_number(r);
	}
	message_encode(t, body, ret);
	free(body);
}

static void apply_next(struct run *r)
{
	unsigned choice = draw(r);
	struct command_head head = {.wall = 2, .actor = NAME, .bodies = choice < 224 ? 1 : 2 + choice % 3};
	struct store_verdict verdict;
	struct store_result result;
	struct buf entry = {0};

	if (choice % 16 == 15) {
		head.session = draw_number(r);
		head.num = draw_number(r);
	}
	command_begin(&head, &entry);
	for (uint32_t i = 0; i < head.bodies; i++) {
		const struct message_type *t = store_command_type(draw(r) % n_commands);

		draw_body(r, t == &command_level_type ? &command_vm_put_type : t, &entry); /* no level is left */
	}
	CHECK(store_apply(r->store, store_applied(r->store) + 1, entry.data, entry.len, &result) == 0);
	CHECK(result.code < 0 || !r->store->q.violation[0]);
	verdict = store_last_verdict(r->store);
	store_replay(r->copy, &verdict, entry.data, entry.len);
	buf_free(&entry);
}

/* ---- reading ---- */

static union {
	struct store_vm vms[ROWS];
	struct store_volume volumes[ROWS];
	struct store_device devices[DEVICES_MAX];
	struct store_pki pki;
	struct site_vm site;
} rows; /* large enough for any reader */

static void read_lists(struct store *s, void *out)
{
	struct store_certificate *certificates;
	struct store_repository *repositories;
	struct store_project *projects;
	struct store_watch watch = {0};
	struct store_job *jobs;

	store_cluster(s, out);
	(void)store_nodes(s, out, ROWS);
	(void)store_volumes(s, out, ROWS);
	(void)store_images(s, out, ROWS);
	(void)store_files(s, out, ROWS);
	(void)store_networks(s, out, ROWS);
	(void)store_alerts(s, out, ROWS);
	(void)store_events_select(s, &(struct store_event_filter){0}, out, ROWS);
	(void)store_devices(s, out);
	(void)store_data_key(s, out);
	(void)store_timing(s);
	(void)store_abandoned_restore(s, out);
	(void)store_site_orphan(s, "", out);
	(void)store_next_hold(s, &watch);
	store_power(s, out);
	store_pki(s, out);
	for (node_id_t node = 1; node <= 4; node++)
		store_sleep(s, node, out);
	for (size_t i = store_vms(s, rows.vms, ROWS); i-- > 0;)
		store_vm_answers(s, &rows.vms[i], (char[REASON_BYTES_MAX]){0});
	certificates = store_certificates(s, &(size_t){0});
	(void)store_repositories(s, &repositories);
	(void)store_projects(s, &projects);
	(void)store_jobs(s, &jobs);
	free(certificates);
	free(repositories);
	free(projects);
	free(jobs);
}

static void read_named(struct store *s, const char *name, void *out)
{
	struct buf bytes = {0};

	(void)store_token(s, name, 0, out);
	(void)store_vm_cdroms(s, name, out);
	(void)store_vm_seed(s, name, &bytes, &bytes);
	(void)store_restoring(s, name, out);
	(void)store_snapshot_copies(s, name, out);
	(void)store_resource_names(s, name, "", out, ROWS);
	(void)store_resource(s, name, NAME, out);
	(void)store_resource_users(s, name, NAME, out, ROWS);
	(void)store_project_of(s, name, NAME, out);
	store_site_vm(s, name, out);
	store_acme(s, name, out, &bytes);
	buf_free(&bytes);
}

static struct store *open_image(void)
{
	struct store *s;

	CHECK(store_open(":memory:", &s, NULL) == 0 && store_restore(s, image, image_bytes) == 0);
	return s;
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct run r = {open_image(), open_image(), {p, n}};

	while (r.input.n > 0)
		apply_next(&r);
	read_lists(r.store, &rows);
	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		read_named(r.store, words[i], &rows);
	(void)store_unreadable(r.store, (void *)&rows);
	CHECK(store_hash(r.store) == store_hash(r.copy));
	(void)store_close(r.store);
	(void)store_close(r.copy);
	return 0;
}

/* ---- the first state ---- */

#define GIVEN(s, name, ...) given(s, &command_##name##_type, &(struct command_##name){__VA_ARGS__})

static void given(struct store *s, const struct message_type *type, const void *body)
{
	struct store_result result;
	struct buf entry = {0};

	command_begin(&(struct command_head){.wall = 1, .bodies = 1}, &entry);
	message_encode(type, body, &entry);
	CHECK(store_apply(s, store_applied(s) + 1, entry.data, entry.len, &result) == 0);
	if (result.code < 0)
		(void)fprintf(stderr, "%s: %s\n", type->name, result.text);
	CHECK(result.code == 0);
	buf_free(&entry);
}

static uint64_t gen_of(struct store *s, const char *name)
{
	struct store_vm vm;

	CHECK(store_vm(s, name, &vm));
	return vm.gen;
}

/* Rows that only several matching entries create. */
static void begin_operations(struct store *s)
{
	const struct message_bin rates = {empty_map, VM_DISKS_MAX * sizeof(uint16_t)};

	GIVEN(s, vm_put, .name = "b", .uuid = ID "bbbb", .run = true);
	GIVEN(s, move, .vm = "b", .to = 1, .gen = gen_of(s, "b"));
	GIVEN(s, migration_begin, "b", gen_of(s, "b"), .target = 2);
	GIVEN(s, backup_claim, {NAME, UUID}, NAME, .node = 1, .gen = 1);
	GIVEN(s, backup_watch, .watch = {.key = {NAME, UUID}, .held_before = 1}, .usual = rates, .unusual = rates);
	GIVEN(s, backup_slices, .key = {NAME, UUID}, .first = 98, .count = 5);
	GIVEN(s, backup_claim, {BUILTIN_TARGET, UUID}, NAME, .node = 1, .gen = 1);
	GIVEN(s, job_create, .id = NAME, .kind = "restore", .object = NAME);
	GIVEN(s, job_update, NAME, JOB_ASSIGN, .node = 1);
	GIVEN(s, restore_begin, NAME, 1, NAME, .gen = gen_of(s, NAME), .volumes = ID);
}

void fuzz_begin(void)
{
	struct store *s;

	while (store_command_type(n_commands))
		n_commands++;
	CHECK(store_open(":memory:", &s, NULL) == 0);
	GIVEN(s, genesis, UUID, NAME);
	GIVEN(s, node_add, .node = 1, .name = NAME, .address = "a:1", .role = "node");
	GIVEN(s, node_add, .node = 2, .name = "b", .address = "b:1", .role = "node");
	GIVEN(s, node_add, .node = 3, .name = LONG, .address = "c:1", .role = "node");
	for (uint32_t level = 2; level <= CLUSTER_LEVEL; level++)
		GIVEN(s, level, level);
	GIVEN(s, vm_put, .name = NAME, .uuid = UUID);
	GIVEN(s, volume_create, ID, NAME, 4096, .replicas = 2, .nodes = {1, 2});
	GIVEN(s, volume_create, "b" A8 A8 A8 "aaaaaaa", LONG, 4096, .replicas = 1, .nodes = {1});
	GIVEN(s, export, .volume = LONG, .node = 1);
	GIVEN(s, disk, .volume = NAME, .vm = NAME);
	GIVEN(s, image_add, NAME, ID ID, 4096, 4096, "raw", 1, 1);
	GIVEN(s, resource_put, .key = {BACKUP_TARGET_KIND, NAME}, .project = "default", .spec = {empty_map, 1});
	GIVEN(s, resource_put, .key = {PROJECT_KIND, "b"}, .project = "default", .spec = {empty_map, 1});
	begin_operations(s);
	check_columns(s);
	store_snapshot(s, &image, &image_bytes);
	(void)store_close(s);
}

bool fuzz_seed(unsigned i, struct buf *ret)
{
	uint64_t x = i + 1;

	for (unsigned k = 0; k < 4096; k++) {
		x = x * 6364136223846793005ULL + 1442695040888963407ULL;
		buf_append(ret, &(uint8_t){(uint8_t)(x >> 56)}, 1);
	}
	return i < 32;
}
