/* SPDX-License-Identifier: Apache-2.0
 * Every table has a limit, the limits fit a snapshot, and a full state still deletes, fails over and keeps P4. */
#include "store/internal.h"
#include "store/backups/backup_site.h"
#include "store/vms/home.h"
#include "store/levels.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const struct command_vm_put put_vm = {.name = "vm", .run = true, .uuid = "00000000-0000-4000-8000-000000000001"};
static struct fixture f;

static void rise_to(uint32_t level)
{
	for (struct command_level l = {store_level(f.s) + 1}; l.level <= level; l.level++)
		assert_int_equal(apply(&f, &command_level_type, &l), 0);
}

static int set_up(void **)
{
	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	rise_to(FEATURE_BOUNDED_STATE - 1);
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static uint64_t number(const char *query)
{
	sqlite3_stmt *st = sql_query(&f.s->q, query, "");
	uint64_t n = 0;

	while (sql_row(&f.s->q, st))
		n = sql_u64(st, 0);
	return n;
}

/* Run @insert with the table n(i) of the numbers from 1 to @count. */
#define FILL(count, insert)                                                                                          \
	assert_int_equal(                                                                                            \
		sql_run(&f.s->q,                                                                                     \
			"WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < ?) " insert, "u", \
			(uint64_t)(count)),                                                                          \
		0)

static const char *unbounded_table(void)
{
	static char name[NAME_BYTES_MAX];
	sqlite3_stmt *st = sql_query(&f.s->q, "SELECT name FROM sqlite_schema WHERE type='table'", "");

	name[0] = '\0';
	while (sql_row(&f.s->q, st)) {
		const struct store_bound *b = store_bounds;

		while (b->table && strcmp(b->table, (const char *)sqlite3_column_text(st, 0)) != 0)
			b++;
		if (!b->table)
			sql_str(st, 0, name, sizeof name);
	}
	return name;
}

static void every_table_has_a_bound(void **)
{
	uint64_t bytes = DEFINITION_BYTES_TOTAL + SEED_BYTES_TOTAL;

	rise_to(CLUSTER_LEVEL);
	assert_string_equal(unbounded_table(), ""); /* limit it, and add it to store_bounds */
	(void)number("CREATE TABLE control(x)");
	assert_string_equal(unbounded_table(), "control");
	for (const struct store_bound *b = store_bounds; b->table; b++)
		bytes += b->rows * b->row_bytes;
	assert_in_range(2 * bytes, 0, SNAPSHOT_BYTES_MAX); /* pages may be half empty */
}

/* Each application adds an event. */
static int request(uint64_t session, uint64_t num)
{
	const struct command_head head = {.session = session, .num = num, .wall = WALL, .actor = "test", .bodies = 1};
	const struct command_node_event body = {.name = "n1"};
	struct buf entry = {0};
	struct store_result r;

	command_begin(&head, &entry);
	message_encode(&command_node_event_type, &body, &entry);
	assert_int_equal(store_apply(f.s, ++f.index, entry.data, entry.len, &r), 0);
	buf_free(&entry);
	return r.code;
}

static void answers_expire_but_nothing_applies_twice(void **)
{
	const uint64_t sessions = SESSION_WINDOWS_MAX + 10;
	uint64_t events;

	rise_to(FEATURE_BOUNDED_STATE);
	for (uint64_t id = 1; id <= sessions; id++)
		for (uint64_t num = 1; num <= 2; num++)
			assert_int_equal(request(id, num), 0);
	assert_int_equal(number("SELECT count(*) FROM answers"), sessions + SESSION_WINDOWS_MAX);
	events = number("SELECT event_max FROM meta");
	assert_int_equal(request(1, 1), PROTO_E_OLD_REQUEST);
	assert_int_equal(request(1, 2), 0);
	assert_int_equal(request(sessions, 1), 0);
	assert_int_equal(number("SELECT event_max FROM meta"), events);
	assert_int_equal(request(1, 3), 0);
	assert_int_equal(number("SELECT event_max FROM meta"), events + 1);
}

static void the_answers_of_an_older_release_leave_the_snapshot(void **)
{
	struct store_touched touched;
	uint64_t before, hash;
	void *image;
	size_t n;

	FILL(1000, "INSERT INTO sessions SELECT i, i, 30 FROM n");
	FILL(30, "INSERT INTO answers SELECT id, i, -1, hex(zeroblob(190)) FROM sessions, n");
	store_read_meta(f.s);
	assert_int_equal(request(0, 0), 0);
	assert_int_equal(number("SELECT count(*) FROM answers"), 30000);
	before = store_bytes(f.s);
	rise_to(FEATURE_BOUNDED_STATE);
	for (int i = 0; i < 250; i++)
		assert_int_equal(request(0, 0), 0);
	hash = store_hash(f.s);
	store_snapshot(f.s, &image, &n);
	assert_in_range(n, 0, before / 4);
	store_take_touched(f.s, STORE_VMS, &touched);
	assert_int_equal(apply(&f, &command_vm_put_type, &put_vm), 0);
	store_take_touched(f.s, STORE_VMS, &touched);
	assert_int_equal(touched.n, 1); /* the hook has survived */
	assert_int_equal(store_restore(f.s, image, n), 0);
	assert_int_equal(store_hash(f.s), hash);
	free(image);
}

static int put(const char *kind, const char *name, size_t bytes)
{
	static const uint8_t spec[16];
	const struct command_resource_put c = {
		.key = resource_key(kind, name), .project = PROJECT_DEFAULT, .spec = {spec, bytes}};

	return apply(&f, &command_resource_put_type, &c);
}

static void a_full_state_refuses_only_growth(void **)
{
	const struct command_node_add node = {.node = 1, .name = "n1", .address = "127.0.0.1:1"};
	const struct command_resource_delete deletion = {resource_key("large", "1")};
	struct store_vm vm;

	assert_int_equal(apply(&f, &command_node_add_type, &node), 0);
	assert_int_equal(apply(&f, &command_vm_put_type, &put_vm), 0);
	assert_null(store_nearly_full(f.s, 80));
	FILL(DEFINITION_BYTES_TOTAL >> 20,
	     "INSERT INTO resources(kind, name, uid, revision, spec) SELECT 'large', i, 1, "
	     "1, zeroblob(1 << 20) FROM n");
	assert_int_equal(put("secret", "a", 8), 0); /* as an older release would */
	rise_to(FEATURE_BOUNDED_STATE);
	assert_int_equal(put("secret", "a", 9), PROTO_E_TOO_MANY);
	assert_int_equal(put("secret", "b", 1), PROTO_E_TOO_MANY);
	assert_int_equal(put("secret", "a", 7), 0);
	assert_int_equal(put("login", "a", 8), 0);
	assert_true(store_vm(f.s, "vm", &vm));
	assert_int_equal(apply(&f, &command_move_type, &(struct command_move){.vm = "vm", .to = 1, .gen = vm.gen}), 0);
	assert_int_equal(apply(&f, &command_resource_delete_type, &deletion), 0);
	assert_int_equal(put("secret", "b", 1), 0);
	assert_string_equal(store_nearly_full(f.s, 80), "bytes of definitions");
}

/* A drain stores the home in the entry that begins the migration. */
static void a_home_is_no_definition(void **)
{
	struct store_stamp before, after;

	rise_to(CLUSTER_LEVEL);
	FILL(16384, "INSERT INTO resources(kind, name, uid, revision) SELECT 'small', i, 1, 1 FROM n");
	assert_int_equal(put("secret", "a", 1), PROTO_E_TOO_MANY);
	before = store_configuration_stamp(f.s);
	assert_int_equal(put(HOME_KIND, "vm", 0), 0);
	after = store_configuration_stamp(f.s);
	assert_true(after.count == before.count && after.latest == before.latest);
}

static void join_tokens_are_limited(void **)
{
	rise_to(FEATURE_BOUNDED_STATE);
	FILL(JOIN_TOKENS_MAX - 1, "INSERT INTO tokens SELECT i, '', '', 0, 0 FROM n");
	assert_int_equal(apply(&f, &command_token_add_type, &(struct command_token_add){.id = "a"}), 0);
	assert_int_equal(apply(&f, &command_token_add_type, &(struct command_token_add){.id = "b"}), PROTO_E_TOO_MANY);
}

#define TEST(t) cmocka_unit_test_setup_teardown(t, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(every_table_has_a_bound),
		TEST(answers_expire_but_nothing_applies_twice),
		TEST(the_answers_of_an_older_release_leave_the_snapshot),
		TEST(a_full_state_refuses_only_growth),
		TEST(a_home_is_no_definition),
		TEST(join_tokens_are_limited),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
