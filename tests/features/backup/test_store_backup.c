/* SPDX-License-Identifier: Apache-2.0
 * Backups in the store: a deposed owner or attempt changes nothing, and no VM starts on half-restored disks. */
#include "tests/unit/store/store_help.h"
#include "store/vms/rename.h"
#include "store/volumes/rewinds.h"
#include "store/levels.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define VOLUME "000102030405060708090a0b0c0d0e0f"
#define OTHER  "100102030405060708090a0b0c0d0e0f"
#define UUID   "11111111-1111-4111-8111-111111111111"
#define KEY    .key = {.target = "nas", .uuid = UUID}

/* The result of applying the command @name with these members. */
#define APPLY(name, ...) apply(*state, &command_##name##_type, &(struct command_##name){__VA_ARGS__})
#define ACCEPT(...)      assert_int_equal(APPLY(__VA_ARGS__), 0)
#define REFUSE(...)      assert_int_not_equal(APPLY(__VA_ARGS__), 0)

static struct store *store_of(void **state)
{
	return ((struct fixture *)*state)->s;
}

static int setup(void **state)
{
	struct fixture *f = *state = xcalloc(1, sizeof *f);

	assert_int_equal(store_open(":memory:", &f->s, NULL), 0);
	ACCEPT(genesis, .cluster = "c", .name = "test");
	ACCEPT(node_add, .node = 1, .name = "n1", .address = "127.0.0.1:7443", .role = "node");
	for (uint32_t level = 2; level <= FEATURE_BACKUP; level++)
		ACCEPT(level, .level = level);
	ACCEPT(resource_put, .key = {.kind = BACKUP_TARGET_KIND, .name = "nas"}, .project = PROJECT_DEFAULT);
	ACCEPT(vm_put, .name = "web", .uuid = UUID);
	ACCEPT(volume_create, .id = VOLUME, .name = "web.root", .size = 4096, .replicas = 1, .nodes = {1});
	ACCEPT(disk, .volume = "web.root", .vm = "web");
	ACCEPT(job_create, .id = "j", .kind = BACKUP_JOB_PREFIX, .object = "web");
	ACCEPT(job_update, .id = "j", .action = JOB_ASSIGN, .node = 1);
	return 0;
}

static int teardown(void **state)
{
	(void)store_close(store_of(state));
	free(*state);
	return 0;
}

static struct store_repository row_of(void **state)
{
	struct repository_key key = repository_key("nas", UUID);
	struct store_repository row;

	(void)store_repository(store_of(state), &key, &row);
	return row;
}

static uint64_t gen_of(void **state)
{
	struct store_vm vm;

	assert_true(store_vm(store_of(state), "web", &vm));
	return vm.gen;
}

static void only_the_owner_commits(void **state)
{
	uint64_t stale;

	ACCEPT(backup_claim, KEY, .vm = "web", .node = 1, .gen = 5);
	stale = row_of(state).version;
	ACCEPT(backup_commit, KEY, .gen = 5, .base = "first", .points = 1);
	REFUSE(backup_commit, KEY, .gen = 5, .base = "repeated");
	REFUSE(backup_claim, KEY, .node = 2, .gen = 9, .version = stale);
	REFUSE(backup_claim, KEY, .node = 2, .gen = 5, .version = row_of(state).version);
	ACCEPT(backup_claim, KEY, .node = 2, .gen = 9, .version = row_of(state).version);
	REFUSE(backup_commit, KEY, .gen = 5, .revision = 1, .base = "deposed");
	REFUSE(backup_note, KEY, .gen = 5, .event = BACKUP_REPAIRED);
	ACCEPT(backup_commit, KEY, .gen = 9, .revision = 1, .points = 1);
	assert_string_equal(row_of(state).base, "first");
	ACCEPT(resource_delete, .key = {.kind = BACKUP_TARGET_KIND, .name = "nas"});
	REFUSE(backup_commit, KEY, .gen = 9, .revision = 2);
	REFUSE(backup_claim, KEY, .node = 1, .gen = 20);
}

static void a_rollback_locks_the_disks_until_one_succeeds(void **state)
{
	REFUSE(restore_begin, .job = "j", .attempt = 1, .vm = "web", .volumes = VOLUME, .gen = gen_of(state) + 1);
	REFUSE(restore_begin, .job = "j", .attempt = 1, .vm = "web", .volumes = VOLUME VOLUME, .gen = gen_of(state));
	ACCEPT(restore_begin, .job = "j", .attempt = 1, .vm = "web", .volumes = VOLUME, .gen = gen_of(state));
	ACCEPT(job_update, .id = "j", .action = JOB_CANCEL);
	ACCEPT(restore_end, .job = "j");
	REFUSE(restore_filled, .job = "j", .attempt = 1, .volume = VOLUME, .primary_since = 1);
	REFUSE(move, .vm = "web", .to = 1, .gen = gen_of(state));

	ACCEPT(job_create, .id = "k", .kind = BACKUP_JOB_PREFIX, .object = "web");
	ACCEPT(job_update, .id = "k", .action = JOB_ASSIGN, .node = 1);
	ACCEPT(restore_begin, .job = "k", .attempt = 1, .vm = "web", .volumes = VOLUME, .gen = gen_of(state));
	REFUSE(restore_filled, .job = "k", .attempt = 1, .volume = VOLUME, .primary_since = 2);
	ACCEPT(restore_filled, .job = "k", .attempt = 1, .volume = VOLUME, .primary_since = 1);
	ACCEPT(move, .vm = "web", .to = 1, .gen = gen_of(state));
}

static void a_cancelled_restore_is_removed(void **state)
{
	char job[NAME_BYTES_MAX];
	struct store_volume volume;
	struct store_vm vm;

	ACCEPT(restore_begin, .job = "j", .attempt = 1, .vm = "web", .is_new = true);
	ACCEPT(restore_end, .job = "j");
	assert_true(store_vm(store_of(state), "web", &vm));
	assert_false(store_abandoned_restore(store_of(state), job));
	ACCEPT(job_update, .id = "j", .action = JOB_CANCEL);
	assert_true(store_abandoned_restore(store_of(state), job));
	ACCEPT(restore_end, .job = "j");
	assert_false(store_vm(store_of(state), "web", &vm));
	assert_true(store_volume(store_of(state), "web.root", &volume) && volume.deleting);
	assert_false(store_abandoned_restore(store_of(state), job));
}

static void only_a_restored_copy_is_marked(void **state)
{
	for (uint32_t level = FEATURE_BACKUP + 1; level <= FEATURE_INSTANT_RESTORE; level++)
		ACCEPT(level, .level = level);
	ACCEPT(restore_begin, .job = "j", .attempt = 1, .vm = "web", .is_new = true);
	assert_int_equal(store_volume_copied_at(store_of(state), VOLUME), 0);

	ACCEPT(vm_put, .name = "copy", .uuid = "22222222-2222-4222-8222-222222222222");
	ACCEPT(volume_create, .id = OTHER, .name = "copy.root", .size = 4096, .replicas = 1, .nodes = {1});
	ACCEPT(disk, .volume = "copy.root", .vm = "copy");
	ACCEPT(job_create, .id = "k", .kind = BACKUP_JOB_PREFIX "-restore", .object = "copy");
	ACCEPT(job_update, .id = "k", .action = JOB_ASSIGN, .node = 1);
	ACCEPT(restore_begin, .job = "k", .attempt = 1, .vm = "copy", .is_new = true);
	assert_int_not_equal(store_volume_copied_at(store_of(state), OTHER), 0);
}

/* Returns the row afterwards. */
static struct store_repository claim(void **state, const struct repository_key *key, const char *name)
{
	struct command_backup_claim c = {.key = *key, .node = 1};
	struct store_repository row;

	(void)store_repository(store_of(state), key, &row);
	text_fit(c.vm, sizeof c.vm, name);
	c.version = row.version;
	c.gen = row.gen + 1;
	assert_int_equal(apply(*state, &command_backup_claim_type, &c), 0);
	assert_true(store_repository(store_of(state), key, &row));
	return row;
}

static void a_claim_renames_what_an_earlier_level_has_left(void **state)
{
	const struct repository_key key = repository_key("nas", BACKUP_VOLUME_ID VOLUME);
	char directory[NAME_BYTES_MAX];

	for (uint32_t level = FEATURE_BACKUP + 1; level < FEATURE_VOLUME_NAMES; level++)
		ACCEPT(level, .level = level);
	ACCEPT(job_update, .id = "j", .action = JOB_CANCEL);
	(void)claim(state, &key, "volume:web.root");
	ACCEPT(vm_rename, .name = "web", .to = "shop");
	assert_string_equal(claim(state, &key, "volume:shop.root").vm, "volume:web.root");
	ACCEPT(level, .level = FEATURE_VOLUME_NAMES);
	assert_string_equal(claim(state, &key, "volume:outdated.root").vm, "volume:web.root");
	assert_string_equal(claim(state, &key, "volume:shop.root").vm, "volume:shop.root");
	store_repository_directory(store_of(state), &key, directory);
	assert_string_equal(directory, "web.root");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_claim_renames_what_an_earlier_level_has_left, setup, teardown),
		cmocka_unit_test_setup_teardown(only_a_restored_copy_is_marked, setup, teardown),
		cmocka_unit_test_setup_teardown(only_the_owner_commits, setup, teardown),
		cmocka_unit_test_setup_teardown(a_rollback_locks_the_disks_until_one_succeeds, setup, teardown),
		cmocka_unit_test_setup_teardown(a_cancelled_restore_is_removed, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
