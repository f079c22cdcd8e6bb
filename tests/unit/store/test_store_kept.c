/* SPDX-License-Identifier: Apache-2.0
 * Which replicas a takeover keeps (V36), and which ones resync automatically. */
#include "tests/unit/store/store_help.h"
#include "store/levels.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define ID "000102030405060708090a0b0c0d0e0f"

enum { REMOVE, ADD };
enum { FIRST_BOOT = 10, SECOND_BOOT, THIRD_BOOT, SEAL = 99 };

static struct fixture f;

static struct store_volume row(void)
{
	struct store_volume v;

	assert_true(store_volume_by_id(f.s, ID, &v));
	return v;
}

/* A letter per node: in Sync, Kept, or Out of sync and free to rejoin. */
static const char *states(void)
{
	static char text[4];
	const struct store_volume v = row();

	for (size_t i = 0; i < 3; i++)
		text[i] = "OSK"[v.members[i].in_sync + 2 * store_replica_is_kept(&v.members[i])];
	return text;
}

static int report(uint32_t node, uint64_t incarnation, struct engine_found found)
{
	const struct command_volume_report c = {.id = ID, .node = node, .incarnation = incarnation, .found = found};

	return apply(&f, &command_volume_report_type, &c);
}

static void reboot(uint32_t node, uint32_t active, uint32_t promised)
{
	assert_int_equal(report(node, SECOND_BOOT, (struct engine_found){true, active, promised, 0, 0}), 0);
}

static int change(uint32_t kind, uint32_t node)
{
	const struct store_volume v = row();
	const struct command_volume_change c = {
		.id = ID, .from = v.primary, .kind = kind, .epoch = v.epoch, .node = node, .incarnation = FIRST_BOOT};

	return apply(&f, &command_volume_change_type, &c);
}

static void take_over(uint32_t kind, uint32_t node)
{
	const struct command_volume_takeover c = {
		.id = ID, .kind = kind, .epoch = row().epoch, .node = node, .silent = true};

	assert_int_equal(apply(&f, &command_volume_takeover_type, &c), 0);
}

/* Epoch 3: nodes 1 to 3 are in sync, and node 1 is the primary. */
static void create(uint32_t level)
{
	const struct command_volume_create c = {.id = ID, .name = "d", .size = 4096, .replicas = 3, .nodes = {1, 2, 3}};
	const struct command_volume_seal seal = {.id = ID, .node = 1, .seal = SEAL};

	f = (struct fixture){.s = store_close(f.s)};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	for (struct command_level l = {2}; l.level <= level; l.level++)
		assert_int_equal(apply(&f, &command_level_type, &l), 0);
	for (struct command_node_add a = {.node = 1}; a.node <= 3; a.node++) {
		(void)snprintf(a.name, sizeof a.name, "n%u", a.node);
		(void)snprintf(a.address, sizeof a.address, "127.0.0.%u:1", a.node);
		assert_int_equal(apply(&f, &command_node_add_type, &a), 0);
	}
	assert_int_equal(apply(&f, &command_volume_create_type, &c), 0);
	assert_int_equal(apply(&f, &command_volume_seal_type, &seal), 0);
	for (uint32_t node = 1; node <= 3; node++)
		assert_int_equal(report(node, FIRST_BOOT, (struct engine_found){0}), 0);
	assert_int_equal(change(ADD, 2), 0);
	assert_int_equal(change(ADD, 3), 0);
}

static int set_up(void **)
{
	create(FEATURE_KEPT_REPLICAS);
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static void unreachable_replica_is_kept_until_released(void **)
{
	const struct command_volume_report release = {.id = ID, .node = 3, .incarnation = 7, .releases_kept = true};

	reboot(1, 3, 3);
	reboot(2, 3, 3);
	take_over(VOLUME_COLD, 1);
	assert_int_equal(report(3, SECOND_BOOT, (struct engine_found){0}), PROTO_E_CONFLICT);
	assert_int_equal(change(ADD, 3), PROTO_E_CONFLICT);
	assert_string_equal(states(), "SSK");
	assert_int_equal(apply(&f, &command_volume_report_type, &release), 0);
	assert_string_equal(states(), "SSO");
}

static void failover_and_a_later_power_cut_keep_nothing(void **)
{
	take_over(VOLUME_TAKEOVER, 2);
	assert_string_equal(states(), "OSS");
	reboot(2, 4, 4);
	reboot(3, 3, 3);
	take_over(VOLUME_COLD, 2);
	assert_string_equal(states(), "OSS");
}

static void replica_removed_after_the_snapshot_is_kept(void **)
{
	assert_int_equal(change(REMOVE, 3), 0);
	assert_int_equal(change(REMOVE, 2), 0);
	reboot(1, 4, 5);
	take_over(VOLUME_COLD, 1);
	assert_string_equal(states(), "SKO");
}

static void replica_that_reports_a_later_epoch_is_kept(void **)
{
	reboot(1, 1, 2);
	reboot(2, 2, 3);
	reboot(3, 3, 3);
	take_over(VOLUME_COLD, 1);
	assert_string_equal(states(), "SSK");
}

static void only_the_last_orderly_shutdown_is_proof(void **)
{
	static const struct {
		struct engine_found found;
		const char *states;
	} cases[] = {
		{{true, 3, 3, FIRST_BOOT, SEAL}, "SOO"},
		{{true, 3, 3, FIRST_BOOT, SEAL - 1}, "SKK"}, /* opened again since */
		{{true, 3, 3, SECOND_BOOT, SEAL}, "SKK"},    /* shut down after the rollback */
		{{true, 2, 2, FIRST_BOOT, SEAL}, "SKK"},     /* the others continued */
		{{false, 0, 0, 0, 0}, "SKK"},                /* an older engine */
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		create(FEATURE_KEPT_REPLICAS);
		assert_int_equal(report(1, THIRD_BOOT, cases[i].found), 0);
		take_over(VOLUME_COLD, 1);
		assert_string_equal(states(), cases[i].states);
	}
}

/* Node 1 resumes alone, node 2 returns, and node 3 stays away. */
static void late_replica_resyncs_unless_it_shows_a_later_epoch(void **)
{
	static const struct {
		struct engine_found primary, late;
		uint64_t late_boot;
		const char *states;
	} cases[] = {
		{{true, 3, 3, 0, 0}, {true, 3, 3, 0, 0}, SECOND_BOOT, "SOO"},
		{{true, 2, 3, 0, 0}, {true, 3, 3, 0, 0}, SECOND_BOOT, "SOO"}, /* cut between HELLO and ACTIVE */
		{{true, 2, 2, 0, 0}, {true, 2, 2, 0, 0}, SECOND_BOOT, "SOO"}, /* no engine has seen the row's epoch */
		{{true, 2, 2, 0, 0}, {true, 3, 3, 0, 0}, SECOND_BOOT, "SKO"}, /* the primary was rolled back */
		{{true, 2, 2, 0, 0}, {true, 1, 1, 0, 0}, FIRST_BOOT, "SKO"},  /* or may be: this report is stale */
		{{true, 2, 2, 0, 0}, {false, 0, 0, 0, 0}, SECOND_BOOT, "SKO"},
	};
	const struct command_volume_takeover cold = {
		.id = ID, .kind = VOLUME_COLD, .epoch = 3, .node = 1, .silent = true, .resyncs_late = true};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		create(FEATURE_LIVING_VOTES);
		assert_int_equal(report(1, SECOND_BOOT, cases[i].primary), 0);
		assert_int_equal(apply(&f, &command_volume_takeover_type, &cold), 0);
		assert_string_equal(states(), "SOO");
		assert_int_equal(report(2, cases[i].late_boot, cases[i].late), 0);
		assert_string_equal(states(), cases[i].states);
	}
}

static void force_keeps_a_replica_that_was_in_sync_longer(void **)
{
	for (uint32_t forced = 2; forced <= 3; forced++) {
		create(FEATURE_KEPT_REPLICAS);
		assert_int_equal(change(REMOVE, 3), 0);
		assert_int_equal(change(REMOVE, 2), 0);
		take_over(VOLUME_FORCE, forced);
		assert_string_equal(states(), forced == 2 ? "OSO" : "OKS");
	}
}

static void previous_level_is_unchanged(void **)
{
	create(FEATURE_KEPT_REPLICAS - 1);
	reboot(1, 3, 3);
	assert_false(row().members[0].opening.known);
	take_over(VOLUME_COLD, 1);
	assert_string_equal(states(), "SOO");
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(unreachable_replica_is_kept_until_released),    T(failover_and_a_later_power_cut_keep_nothing),
		T(replica_removed_after_the_snapshot_is_kept),    T(replica_that_reports_a_later_epoch_is_kept),
		T(only_the_last_orderly_shutdown_is_proof),       T(late_replica_resyncs_unless_it_shows_a_later_epoch),
		T(force_keeps_a_replica_that_was_in_sync_longer), T(previous_level_is_unchanged),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
