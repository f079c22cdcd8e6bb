/* SPDX-License-Identifier: Apache-2.0
 * An entry that breaks a width or a constraint is refused, and a row that cannot be read is reported. Triggers stand in
 * for commands with such a bug. */
#include "store/internal.h"
#include "store/levels.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define WIDEN "UPDATE vms SET machine = hex(zeroblob(16))"

static const struct command_vm_put web = {.name = "web", .uuid = "00000000-0000-0000-0000-000000000001"};
static struct fixture f;

static void run(const char *sql)
{
	assert_int_equal(sqlite3_exec(f.s->q.db, sql, NULL, NULL, NULL), SQLITE_OK);
}

static void rise_to(uint32_t level)
{
	while (store_level(f.s) < level)
		assert_int_equal(apply(&f, &command_level_type, &(struct command_level){store_level(f.s) + 1}), 0);
}

static int setup(void **)
{
	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	rise_to(FEATURE_WIDTHS - 1);
	return 0;
}

static int teardown(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static void expect_refusal(const char *cause)
{
	assert_int_equal(apply(&f, &command_vm_put_type, &web), PROTO_E_INVALID);
	assert_non_null(strstr(f.s->q.violation, cause));
	assert_int_equal(store_count_vms(f.s), 0);
	run("DROP TRIGGER bug");
	assert_int_equal(apply(&f, &command_vm_put_type, &web), 0);
}

static void a_wide_text_is_refused(void **)
{
	rise_to(FEATURE_WIDTHS);
	run("CREATE TRIGGER bug AFTER INSERT ON placements BEGIN " WIDEN "; END");
	expect_refusal("vms.machine has at most 31 bytes");
}

static void a_violated_constraint_is_refused(void **)
{
	run("CREATE TRIGGER bug AFTER INSERT ON placements BEGIN UPDATE vms SET mac = NULL; END");
	expect_refusal("vms.mac");
}

static void expect_report(const char *column, const char *key)
{
	struct store_unreadable rows[STORE_UNREADABLE_MAX];

	assert_int_equal(store_unreadable(f.s, rows), column != NULL);
	if (!column)
		return;
	assert_string_equal(rows[0].column, column);
	assert_string_equal(rows[0].key, key);
}

static void an_earlier_wide_row_is_listed_changed_and_deleted(void **)
{
	struct store_vm vm;

	run("CREATE TRIGGER bug AFTER INSERT ON placements BEGIN " WIDEN "; END");
	assert_int_equal(apply(&f, &command_vm_put_type, &web), 0); /* as by the earlier release's nodes */
	rise_to(FEATURE_WIDTHS);
	assert_int_equal(store_vms(f.s, &vm, 1), 1);
	assert_string_equal(vm.spec.uuid, web.uuid);
	expect_report("machine", "web");
	assert_int_equal(apply(&f, &command_vm_put_type, &web), 0);
	assert_int_equal(apply(&f, &command_vm_delete_type, &(struct command_vm_delete){"web"}), 0);
	expect_report(NULL, NULL);
}

static void a_malformed_record_is_reported(void **)
{
	run("INSERT INTO resources(kind, name, uid, revision, spec) VALUES('power', 'operation', 1, 1, x'c1')");
	store_power(f.s, &(struct store_power){0});
	expect_report("spec", "power/operation");
	assert_false(store_spec_is_readable(f.s, "power", "operation"));
}

static void too_many_rows_are_reported(void **)
{
	struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];

	for (uint64_t i = 0; i <= SNAPSHOT_COPIES_MAX; i++)
		sql_write(&f.s->q, "INSERT INTO snapshot_copies VALUES('u', ?, 1)", "u", i);
	assert_int_equal(store_snapshot_copies(f.s, "u", copies), SNAPSHOT_COPIES_MAX);
	expect_report("uuid", "u/0");
}

/* Its row has the only key that is longer than a name. */
static void a_file_of_a_project_fits(void **)
{
	const struct command_node_add node = {.node = 1, .name = "n1", .address = "a:1", .role = "node"};
	const struct command_project_enter enter = {PROJECT_DEFAULT};
	struct command_image_held file = {.node = 1, .held = true};
	const struct body bodies[] = {{&command_project_enter_type, &enter}, {&command_image_held_type, &file}};

	rise_to(FEATURE_WIDTHS);
	memset(file.digest, 'a', sizeof file.digest - 1);
	assert_int_equal(apply(&f, &command_node_add_type, &node), 0);
	assert_int_equal(apply_all(&f, bodies, ARRAY_LEN(bodies)), 0);
	expect_report(NULL, NULL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(a_wide_text_is_refused),
					   TEST(a_violated_constraint_is_refused),
					   TEST(an_earlier_wide_row_is_listed_changed_and_deleted),
					   TEST(a_malformed_record_is_reported),
					   TEST(too_many_rows_are_reported),
					   TEST(a_file_of_a_project_fits)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
