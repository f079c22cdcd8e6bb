/* SPDX-License-Identifier: Apache-2.0
 * Generic resources in the store: migration, revisions, preconditions, references and limits. */
#include "tests/unit/store/store_help.h"
#include "store/levels.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define BIN(text)            ((struct message_bin){(const uint8_t *)(text), sizeof(text) - 1})
#define APPLY(type, ...)     apply(&f, &command_##type##_type, &(struct command_##type){__VA_ARGS__})
#define PUT(kind, name, ...) APPLY(resource_put, .key = {kind, name}, .project = "shop", __VA_ARGS__)
#define DELETE(kind, name)   APPLY(resource_delete, .key = {kind, name})

static struct fixture f;

static uint64_t revision(const char *kind, const char *name)
{
	struct store_resource row;

	(void)store_resource(f.s, kind, name, &row);
	return row.revision;
}

/* A VM on a network, defined at level 5 and then migrated. */
static int set_up(void **)
{
	f.index = 0;
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	for (uint32_t level = 2; level < FEATURE_RESOURCES; level++)
		assert_int_equal(APPLY(level, level), 0);
	assert_int_equal(APPLY(vm_put, .name = "a", .vcpus = 1, .memory_bytes = 64 << 20, .machine = "q",
			       .uuid = "01234567-89ab-cdef-0123-456789abcdef"),
			 0);
	assert_int_equal(APPLY(spec, "network", "tills", BIN("\x80")), 0);
	assert_int_equal(APPLY(spec, "vm", "a", BIN("\x81\xa8networks\x91\x81\xa7network\xa5tills")), 0);
	assert_int_equal(PUT("secret", "s", .limit = 1), PROTO_E_CONFLICT);
	assert_int_equal(revision("vm", "a"), 0);
	assert_int_equal(APPLY(level, FEATURE_RESOURCES), 0);
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static void migration_keeps_specs_and_finds_references(void **)
{
	char names[2][NAME_BYTES_MAX];

	assert_int_equal(revision("network", "tills"), f.index);
	assert_true(store_spec(f.s, "vm", "a", NULL));
	assert_int_equal(store_networks(f.s, names, 2), 1);
	assert_int_equal(store_network_vms(f.s, "tills", names, 2), 1);
	assert_int_equal(store_vms_saying(f.s, "networks", names, 2), 1);
	assert_int_equal(DELETE("network", "tills"), PROTO_E_CONFLICT);
	assert_int_equal(APPLY(vm_delete, "a"), 0);
	assert_int_equal(revision("vm", "a"), 0);
	assert_int_equal(APPLY(spec, .kind = "network", .name = "tills"), 0); /* proposed before the level rose */
	assert_int_equal(store_networks(f.s, names, 2), 0);
}

static void revisions_follow_the_definition(void **)
{
	uint64_t first = f.index;

	assert_int_equal(APPLY(resource_status, {"vm", "a"}, first, BIN("\x80")), 0);
	assert_int_equal(APPLY(resource_status, {"vm", "a"}, first - 1, BIN("\x80")), PROTO_E_CONFLICT);
	assert_int_equal(APPLY(resource_expect, {"vm", "a"}, first), 0);
	assert_int_equal(APPLY(vm_want, .name = "a"), 0);
	assert_int_equal(revision("vm", "a"), f.index);
	assert_true(store_resource_part(f.s, "vm", "a", RESOURCE_STATUS, NULL));
	assert_int_equal(APPLY(resource_expect, {"vm", "a"}, first), PROTO_E_CONFLICT);
	assert_int_equal(APPLY(resource_expect, {"vm", "a"}, 0), PROTO_E_EXISTS);
	assert_int_not_equal(APPLY(volume_create, .name = "refused"), 0);
	assert_int_equal(APPLY(resource_expect, {"volume", "refused"}, 0), 0);
}

static void references_and_owners_must_exist(void **)
{
	const struct command_resource_put secret = {.key = {"secret", "s"}, .project = "shop"};
	const struct command_resource_put user = {
		.key = {"notification-target", "t"}, .project = "shop", .refs = BIN("\x91\x92\xa6secret\xa1s")};
	const struct body both[] = {{&command_resource_put_type, &user}, {&command_resource_put_type, &secret}};

	assert_int_equal(apply_all(&f, both, 1), PROTO_E_NOT_FOUND);
	assert_int_equal(revision("notification-target", "t"), 0);
	assert_int_equal(apply_all(&f, both, 2), 0);
	assert_int_equal(DELETE("secret", "s"), PROTO_E_CONFLICT);
	assert_int_equal(PUT("notification-target", "t", .refs = BIN("\x91\x01")), PROTO_E_INVALID);
	assert_int_equal(PUT("notification-target", "t", .owner = {"vm", "b"}), PROTO_E_NOT_FOUND);
	assert_int_equal(PUT("notification-target", "t", .owner = {"vm", "a"}), 0);
	assert_int_equal(DELETE("secret", "s"), 0);
	assert_int_equal(APPLY(vm_delete, "a"), PROTO_E_CONFLICT);
}

static void limits_hold(void **)
{
	static const uint8_t large[RESOURCE_BYTES_MAX + 1];
	struct command_resource_put c = {
		.key = {"big", "aa"}, .project = "p", .spec = {large, RESOURCE_BYTES_MAX}, .limit = 99};

	assert_int_equal(PUT("secret", "s", .limit = 1), 0);
	assert_int_equal(PUT("secret", "s", .limit = 1), 0);
	assert_int_equal(PUT("secret", "t", .limit = 1), PROTO_E_TOO_MANY);
	assert_int_equal(PUT("secret", "s", .secret = {large, sizeof large}), PROTO_E_TOO_MANY);
	for (unsigned i = 1; i <= RESOURCE_KIND_BYTES_MAX / RESOURCE_BYTES_MAX; i++) {
		assert_int_equal(apply(&f, &command_resource_put_type, &c), 0);
		c.key.name[i + 1] = 'a';
	}
	assert_int_equal(apply(&f, &command_resource_put_type, &c), PROTO_E_TOO_MANY);
}

static int put_vm_with_spec(unsigned number, size_t bytes)
{
	static const uint8_t zeros[SPEC_BYTES_MAX_10 + 1];
	struct command_vm_put vm = {.vcpus = 1, .memory_bytes = 64 << 20, .machine = "q"};
	struct command_spec spec = {.kind = "vm", .spec = {zeros, bytes}};
	const struct body bodies[] = {{&command_vm_put_type, &vm}, {&command_spec_type, &spec}};

	(void)snprintf(vm.name, sizeof vm.name, "vm%u", number);
	(void)snprintf(vm.uuid, sizeof vm.uuid, "%08x-89ab-cdef-0123-456789abcdef", number);
	memcpy(spec.name, vm.name, sizeof spec.name);
	return apply_all(&f, bodies, ARRAY_LEN(bodies));
}

static void large_specs_share_a_total(void **)
{
	const unsigned n = SPEC_BYTES_TOTAL / SPEC_BYTES_MAX_10;

	assert_int_equal(put_vm_with_spec(0, SPEC_BYTES_MAX_10 + 1), PROTO_E_TOO_MANY);
	for (unsigned i = 0; i < n; i++)
		assert_int_equal(put_vm_with_spec(i, SPEC_BYTES_MAX_10), 0);
	assert_int_equal(put_vm_with_spec(0, SPEC_BYTES_MAX_10), 0);
	assert_int_equal(put_vm_with_spec(n, SPEC_BYTES_MAX_5 + 1), PROTO_E_TOO_MANY);
	assert_int_equal(put_vm_with_spec(n, SPEC_BYTES_MAX_5), 0);
}

/* Log at least @n events, and return how many the store retains. */
static uint64_t retained_after(unsigned n)
{
	const struct command_spec network = {"network", "events", BIN("\x80")};
	struct body bodies[1000];
	struct store_event oldest, newest;

	for (size_t i = 0; i < ARRAY_LEN(bodies); i++)
		bodies[i] = (struct body){&command_spec_type, &network};
	for (unsigned i = 0; i < n; i += ARRAY_LEN(bodies))
		assert_int_equal(apply_all(&f, bodies, ARRAY_LEN(bodies)), 0);
	assert_int_equal(store_events(f.s, 0, &oldest, 1), 1);
	assert_int_equal(store_events_select(f.s, &(struct store_event_filter){0}, &newest, 1), 1);
	return newest.id - oldest.id + 1;
}

/* Older releases apply the same entries until the level rises. */
static void higher_limits_wait_for_the_level(void **)
{
	struct command_spec network = {.kind = "network", .spec = BIN("\x80")};

	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	f.index = 0;
	for (uint32_t level = 2; level < FEATURE_HIGHER_LIMITS; level++)
		assert_int_equal(APPLY(level, level), 0);
	assert_int_equal(retained_after(EVENTS_MAX_5 + 1), EVENTS_MAX_5);
	assert_int_equal(put_vm_with_spec(0, SPEC_BYTES_MAX_5 + 1), PROTO_E_TOO_MANY);
	for (unsigned i = 2; i <= NETWORKS_MAX_5 + 1; i++) {
		(void)snprintf(network.name, sizeof network.name, "n%u", i);
		assert_int_equal(apply(&f, &command_spec_type, &network), i <= NETWORKS_MAX_5 ? 0 : PROTO_E_TOO_MANY);
	}
	assert_int_equal(APPLY(level, FEATURE_HIGHER_LIMITS), 0);
	assert_int_equal(put_vm_with_spec(0, SPEC_BYTES_MAX_5 + 1), 0);
	assert_int_equal(retained_after(EVENTS_MAX - EVENTS_MAX_5 + 1), EVENTS_MAX);
}

static uint64_t hash_with(struct message_bin spec, struct message_bin secret)
{
	assert_int_equal(tear_down(NULL), 0);
	assert_int_equal(set_up(NULL), 0);
	assert_int_equal(PUT("secret", "s", .spec = spec, .secret = secret), 0);
	return store_hash(f.s);
}

static void the_public_hash_covers_specs_but_not_secrets(void **)
{
	uint64_t hash = hash_with(BIN("a"), BIN("a"));

	assert_int_equal(hash_with(BIN("a"), BIN("b")), hash);
	assert_int_not_equal(hash_with(BIN("b"), BIN("a")), hash);
}

static void assert_failure_ends_with(const char *id, const char *end)
{
	struct command_job_create job = {.kind = "test", .spec = {(const uint8_t *)"x", 1}};
	struct command_job_update cancel = {.action = JOB_CANCEL};
	const struct body bodies[] = {{&command_job_create_type, &job}, {&command_job_update_type, &cancel}};
	struct store_event last;

	text_fit(job.id, sizeof job.id, id);
	text_fit(cancel.id, sizeof cancel.id, id);
	memset(cancel.error, 'x', 230);
	memcpy(cancel.error + 230, ": refused", sizeof ": refused");
	assert_int_equal(apply_all(&f, bodies, 2), 0);
	assert_int_equal(store_events_select(f.s, &(struct store_event_filter){0}, &last, 1), 1);
	assert_string_equal(last.text + strlen(last.text) - strlen(end), end);
}

static void events_keep_the_cause_from_their_level_on(void **)
{
	for (uint32_t level = FEATURE_RESOURCES + 1; level < FEATURE_EVENT_CAUSES; level++)
		assert_int_equal(APPLY(level, level), 0);
	assert_failure_ends_with("old", "x...");
	assert_int_equal(APPLY(level, FEATURE_EVENT_CAUSES), 0);
	assert_failure_ends_with("new", "x: refused");
}

static void events_name_the_principal_and_project(void **)
{
	const struct command_resource_delete deletion = {{"secret", "s"}};
	struct command_principal who = {0};
	const struct body bodies[] = {{&command_principal_type, &who}, {&command_resource_delete_type, &deletion}};
	struct store_event events[16];
	size_t n;

	memset(who.name, '@', sizeof who.name - 1);
	assert_int_equal(PUT("secret", "s", .limit = 1), 0);
	assert_int_equal(apply_all(&f, bodies, 2), 0);
	assert_int_equal(APPLY(vm_want, .name = "a"), 0);
	n = store_events(f.s, 0, events, ARRAY_LEN(events));
	assert_string_equal(events[0].actor, "");
	assert_string_equal(events[n - 2].actor, who.name);
	assert_string_equal(events[n - 2].project, "shop");
	assert_string_equal(events[n - 1].actor, "test");
	assert_string_equal(events[n - 1].project, PROJECT_DEFAULT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(migration_keeps_specs_and_finds_references, set_up, tear_down),
		cmocka_unit_test_setup_teardown(revisions_follow_the_definition, set_up, tear_down),
		cmocka_unit_test_setup_teardown(references_and_owners_must_exist, set_up, tear_down),
		cmocka_unit_test_setup_teardown(limits_hold, set_up, tear_down),
		cmocka_unit_test_setup_teardown(large_specs_share_a_total, set_up, tear_down),
		cmocka_unit_test_teardown(higher_limits_wait_for_the_level, tear_down),
		cmocka_unit_test_setup_teardown(the_public_hash_covers_specs_but_not_secrets, set_up, tear_down),
		cmocka_unit_test_setup_teardown(events_keep_the_cause_from_their_level_on, set_up, tear_down),
		cmocka_unit_test_setup_teardown(events_name_the_principal_and_project, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
