/* SPDX-License-Identifier: Apache-2.0
 * Quotas in the store: guests that are larger than their definition, standbys and dry runs. */
#include "tests/unit/store/store_help.h"
#include "store/levels.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define MIB              (1ULL << 20)
#define BIN(text)        ((struct message_bin){(const uint8_t *)(text), sizeof(text) - 1})
#define BODY(type, ...)  ((struct body){&command_##type##_type, &(struct command_##type){__VA_ARGS__}})
#define APPLY(type, ...) apply_all(&f, &BODY(type, __VA_ARGS__), 1)
#define VOLUME(bytes)                                                                                              \
	BODY(volume_create, .id = "000102030405060708090a0b0c0d0e0f", .name = "v", .size = (bytes), .replicas = 1, \
	     .nodes = {1})

/* 4 vCPUs, 4 MiB of memory and 1 MiB of disk. */
#define QUOTA BIN("\x81\xa5quota\x83\xa5vcpus\x04\xa6memory\xce\x00\x40\x00\x00\244disk\xce\x00\x10\x00\x00")

static struct fixture f;

static void open_at(uint32_t level)
{
	f.index = 0;
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(APPLY(node_add, .node = 1, .name = "n1", .address = "a1", .role = "node"), 0);
	assert_int_equal(APPLY(token_add, .id = "t", .role = "node", .expires = 2 * WALL), 0);
	assert_int_equal(APPLY(node_add, .node = 2, .name = "n2", .address = "a2", .role = "node", .token = "t"), 0);
	for (uint32_t next = 2; next <= level; next++)
		assert_int_equal(APPLY(level, next), 0);
}

static int set_up(void **)
{
	open_at(FEATURE_PROJECTS);
	assert_int_equal(
		APPLY(resource_put, .key = {PROJECT_KIND, PROJECT_DEFAULT}, .project = PROJECT_DEFAULT, .spec = QUOTA),
		0);
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static struct command_vm_put definition(char name, uint32_t vcpus, uint64_t mib)
{
	struct command_vm_put c = {.name = {name}, .vcpus = vcpus, .memory_bytes = mib * MIB, .run = true};

	(void)snprintf(c.uuid, sizeof c.uuid, "%c1234567-89ab-cdef-0123-456789abcdef", name);
	return c;
}

static int put(char name, uint32_t vcpus, uint64_t mib)
{
	struct command_vm_put c = definition(name, vcpus, mib);

	return apply(&f, &command_vm_put_type, &c);
}

static struct store_vm row(void)
{
	struct store_vm vm;

	assert_true(store_vm(f.s, "a", &vm));
	return vm;
}

static int move(uint32_t to)
{
	return APPLY(move, .vm = "a", .to = to, .gen = row().gen);
}

static uint64_t used(size_t project, enum quota quota)
{
	struct store_project *all;
	uint64_t amount;

	assert_true(store_projects(f.s, &all) > project);
	amount = all[project].used[quota];
	free(all);
	return amount;
}

static void run_and_shrink(void)
{
	assert_int_equal(put('a', 4, 4), 0);
	assert_int_equal(move(1), 0);
	assert_int_equal(put('a', 1, 1), 0);
}

static void a_guest_counts_until_it_restarts(void **)
{
	run_and_shrink();
	assert_int_equal(put('b', 1, 1), PROTO_E_TOO_MANY);
	assert_int_equal(put('a', 2, 3), 0);
	assert_int_equal(row().excess_vcpus, 2);
	assert_int_equal(row().excess_memory_bytes, MIB);
	assert_int_equal(put('a', 1, 1), 0);
	assert_int_equal(APPLY(vm_restart, .name = "a"), 0);
	assert_int_equal(used(0, QUOTA_VCPUS), 4);
	assert_int_equal(used(0, QUOTA_MEMORY), 4 * MIB);
	assert_int_equal(move(1), 0);
	assert_int_equal(put('b', 3, 3), 0);
}

static void each_size_counts_separately(void **)
{
	assert_int_equal(put('a', 4, 4), 0);
	assert_int_equal(put('a', 3, 1), 0); /* it has no guest */
	assert_int_equal(move(1), 0);
	assert_int_equal(put('a', 1, 2), 0);
	assert_int_equal(used(0, QUOTA_VCPUS), 3);
	assert_int_equal(used(0, QUOTA_MEMORY), 2 * MIB);
	assert_int_equal(row().excess_memory_bytes, 0);
}

static void a_guest_keeps_its_size_when_it_migrates(void **)
{
	run_and_shrink();
	assert_int_equal(APPLY(migration_begin, .vm = "a", .gen = row().gen, .target = 2), 0);
	while (row().owner != 2)
		assert_int_equal(APPLY(migration_update, .vm = "a", .id = row().migration.id,
				       .state = row().migration.state + 1),
				 0);
	assert_int_equal(used(0, QUOTA_VCPUS), 4);
}

static void a_guest_counts_in_its_new_project_and_until_it_is_deleted(void **)
{
	run_and_shrink();
	assert_int_equal(APPLY(resource_put, .key = {PROJECT_KIND, "shop"}, .project = PROJECT_DEFAULT, .spec = QUOTA),
			 0);
	assert_int_equal(APPLY(project_move, {"vm", "a"}, "shop"), 0);
	assert_int_equal(used(0, QUOTA_VCPUS), 0);
	assert_int_equal(APPLY(vm_delete, "a"), 0);
	assert_int_equal(used(1, QUOTA_VCPUS), 4);
	assert_int_equal(move(0), 0);
	assert_int_equal(put('a', 1, 1), 0);
	assert_int_equal(used(0, QUOTA_VCPUS) + used(1, QUOTA_VCPUS), 1);
}

static void a_project_above_its_quota_fails_over(void **)
{
	run_and_shrink();
	assert_int_equal(APPLY(resource_put, .key = {PROJECT_KIND, PROJECT_DEFAULT}, .project = PROJECT_DEFAULT,
			       .spec = BIN("\x81\xa5quota\x81\xa6memory\x01")),
			 0);
	assert_int_equal(move(2), 0);
	assert_int_equal(used(0, QUOTA_MEMORY), MIB);
}

static void released_levels_record_no_guest_size(void **)
{
	open_at(FEATURE_PROJECTS - 1);
	run_and_shrink();
	assert_int_equal(row().excess_vcpus, 0);
}

static void a_standby_exceeds_a_quota_only_on_request(void **)
{
	const struct body update[] = {VOLUME(2 * MIB), BODY(site_put, .row = {.vm = "a"})};

	assert_int_equal(apply_all(&f, update, 2), PROTO_E_TOO_MANY);
	assert_int_equal(APPLY(job_create, .id = "other", .kind = BACKUP_JOB_PREFIX, .object = "a"), 0);
	assert_int_equal(apply_all(&f, update, 2), PROTO_E_TOO_MANY);
	assert_int_equal(APPLY(job_create, .id = "failover", .kind = BACKUP_JOB_SITE, .object = "plan"), 0);
	assert_int_equal(apply_all(&f, update, 1), PROTO_E_TOO_MANY);
	assert_int_equal(apply_all(&f, update, 2), 0);
	assert_int_equal(APPLY(job_update, .id = "failover", .action = JOB_CANCEL), 0);
	assert_int_equal(apply_all(&f, &update[1], 1), 0); /* without growth, it is still updated */
	assert_int_equal(apply_all(&f, (struct body[]){BODY(volume_grow, .name = "v", .size = 3 * MIB), update[1]}, 2),
			 PROTO_E_TOO_MANY);
}

static int dry_run(const struct body *bodies, uint32_t n)
{
	uint64_t hash = store_hash(f.s);
	struct store_touched touched;
	struct store_result r;
	struct buf encoded = {0};

	for (uint32_t i = 0; i < n; i++)
		message_encode(bodies[i].type, bodies[i].body, &encoded);
	store_take_touched(f.s, STORE_VMS, &touched);
	store_try_quotas(f.s, n, &encoded, &r);
	store_take_touched(f.s, STORE_VMS, &touched);
	assert_false(touched.all || touched.n);
	assert_int_equal(store_hash(f.s), hash);
	buf_free(&encoded);
	return r.code;
}

static void a_dry_run_reports_quotas_and_changes_nothing(void **)
{
	const struct command_vm_put fits = definition('a', 4, 4), more = definition('b', 1, 1);
	const struct body bodies[] = {{&command_vm_put_type, &fits},
				      BODY(vm_files, .vm = "a", .kernel = "not uploaded"),
				      {&command_vm_put_type, &more},
				      BODY(resource_put, .key = {PROJECT_KIND, PROJECT_DEFAULT},
					   .project = PROJECT_DEFAULT, .spec = BIN("\x80"))};
	struct store_vm vm;

	assert_int_equal(dry_run(bodies, 2), 0);
	assert_int_equal(dry_run(bodies, 3), PROTO_E_TOO_MANY);
	assert_int_equal(dry_run(bodies, 4), 0);
	store_hold(f.s);
	assert_int_equal(dry_run(&VOLUME(2 * MIB), 1), PROTO_E_TOO_MANY);
	assert_false(store_vm(f.s, "a", &vm));
	assert_int_equal(put('a', 4, 4), 0);
	store_let_go(f.s);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(a_guest_counts_until_it_restarts),
		TEST(each_size_counts_separately),
		TEST(a_guest_keeps_its_size_when_it_migrates),
		TEST(a_guest_counts_in_its_new_project_and_until_it_is_deleted),
		TEST(a_project_above_its_quota_fails_over),
		cmocka_unit_test_teardown(released_levels_record_no_guest_size, tear_down),
		TEST(a_standby_exceeds_a_quota_only_on_request),
		TEST(a_dry_run_reports_quotas_and_changes_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
