/* SPDX-License-Identifier: Apache-2.0
 * The decisions of a live migration that one machine cannot show: the log's, the choice of a target, and CPUs. */
#include "hypervisor/cpu.h"
#include "hypervisor/incoming_xml.h"
#include "agent/scheduler/scheduler.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define GIB (1ULL << 30)

static struct fixture f;

static struct store_vm row(void)
{
	struct store_vm vm;

	assert_true(store_vm(f.s, "a", &vm));
	return vm;
}

static int move(uint32_t to)
{
	return apply(&f, &command_move_type, &(struct command_move){.vm = "a", .to = to, .gen = row().gen});
}

static int begin(uint32_t target)
{
	return apply(&f, &command_migration_begin_type,
		     &(struct command_migration_begin){.vm = "a", .gen = row().gen, .target = target});
}

static int advance(uint64_t id, uint32_t state)
{
	return apply(&f, &command_migration_update_type,
		     &(struct command_migration_update){.vm = "a", .id = id, .state = state, .pause = 1});
}

static uint64_t begin_copying(void)
{
	assert_int_equal(begin(2), 0);
	assert_int_equal(advance(row().migration.id, MIGRATION_COPYING), 0);
	return row().migration.id;
}

static int set_up(void **)
{
	const struct command_node_add nodes[] = {{.node = 1, .name = "n1", .address = "127.0.0.1:1"},
						 {.node = 2, .name = "n2", .address = "127.0.0.2:1"}};
	const struct command_vm_put vm = {.name = "a", .run = true, .uuid = "5dd0d3a8-7b5f-4a3c-9c55-1f2f6a1e0001"};
	const struct body all[] = {
		{&command_node_add_type, &nodes[0]}, {&command_node_add_type, &nodes[1]}, {&command_vm_put_type, &vm}};

	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(apply_all(&f, all, ARRAY_LEN(all)), 0);
	assert_int_equal(move(1), 0);
	rise_to_current(&f);
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static void the_switch_gives_the_reserved_generation(void **)
{
	struct command_vm_answers answers = {.vm = "a", .gen = row().gen, .addresses = "10.0.0.5"};
	uint64_t id = begin_copying();
	char addresses[REASON_BYTES_MAX];
	struct store_vm vm;

	assert_int_equal(apply(&f, &command_vm_answers_type, &answers), 0);
	assert_int_equal(begin(2), PROTO_E_CONFLICT);
	assert_int_equal(advance(id, MIGRATION_DONE), PROTO_E_CONFLICT);
	assert_int_equal(advance(id, MIGRATION_SWITCHED), 0);
	assert_int_equal(advance(id, MIGRATION_FAILED), PROTO_E_CONFLICT);
	assert_int_equal(advance(id, MIGRATION_DONE), 0);
	vm = row();
	assert_true(vm.owner == 2 && vm.gen == id && vm.movable);
	store_vm_answers(f.s, &vm, addresses);
	assert_string_equal(addresses, "10.0.0.5");
}

static void an_abort_excludes_the_switch(void **)
{
	uint64_t gen = row().gen, first = begin_copying();

	assert_int_equal(advance(first, MIGRATION_FAILED), 0);
	assert_int_equal(advance(first, MIGRATION_SWITCHED), PROTO_E_CONFLICT);
	assert_true(begin_copying() > first);
	assert_int_equal(advance(first, MIGRATION_SWITCHED), PROTO_E_CONFLICT);
	assert_true(row().owner == 1 && row().gen == gen);
}

static void a_failover_to_the_target_does_not_continue_its_copy(void **)
{
	uint64_t id = begin_copying();

	assert_int_equal(move(2), 0);
	assert_true(row().gen > id);
	assert_int_equal(row().migration.state, MIGRATION_FAILED);
	assert_int_equal(advance(id, MIGRATION_SWITCHED), PROTO_E_CONFLICT);
}

static void a_stopping_vm_is_not_switched(void **)
{
	uint64_t id = begin_copying();

	assert_int_equal(apply(&f, &command_vm_restart_type, &(struct command_vm_restart){.name = "a"}), 0);
	assert_int_equal(advance(id, MIGRATION_SWITCHED), PROTO_E_CONFLICT);
	assert_int_equal(row().migration.state, MIGRATION_COPYING);
}

static struct scheduler_node node_of(node_id_t id, uint64_t cpu_model)
{
	return (struct scheduler_node){.node = id,
				       .is_up = true,
				       .can_run = true,
				       .has_engine = true,
				       .memory_bytes = 10 * GIB,
				       .cpus = 2,
				       .cpu_model = cpu_model};
}

static void other_cpus_need_the_baseline(void **)
{
	struct scheduler_node nodes[] = {node_of(1, 7), node_of(2, 8), node_of(3, 7)};
	const struct scheduler_vm vm = {.owner = 1, .memory_bytes = GIB};
	const struct scheduler_view view = {.guests_max = 9, .n_nodes = 3, .nodes = nodes, .n_vms = 1, .vms = &vm};
	const struct scheduler_migration host = {0}, baseline = {.is_baseline = true};

	assert_non_null(strstr(scheduler_migration_refusal(&view, &host, 2), "cpu: baseline"));
	assert_null(scheduler_migration_refusal(&view, &baseline, 2));
	assert_int_equal(scheduler_migration_target(&view, &host), 3);
	assert_int_equal(scheduler_migration_target(&view, &baseline), 2);
	assert_int_equal(
		scheduler_migration_target(&view, &(struct scheduler_migration){.is_baseline = true, .failed_on = 2}),
		3);
	nodes[0].cpu_level = nodes[1].cpu_level = 4;
	for (nodes[2].cpu_level = 2; nodes[2].cpu_level <= 4; nodes[2].cpu_level++)
		assert_non_null(
			strstr(scheduler_migration_refusal(&view, &host, 2),
			       ((const char *[]){"baseline", "x86-64-v3", "x86-64-v4"})[nodes[2].cpu_level - 2]));
	nodes[1].cpu_model |= 1ULL << 32;
	assert_non_null(strstr(scheduler_migration_refusal(&view, &baseline, 2), "vendor"));
	nodes[2].host = SCHEDULER_EMULATED;
	assert_non_null(strstr(scheduler_migration_refusal(&view, &baseline, 3), "accelerator"));
	assert_int_equal(scheduler_migration_target(&view, &host), 0);
	nodes[0].host = SCHEDULER_VOTE_ONLY;
	assert_null(scheduler_migration_refusal(&view, &host, 3));
}

static void room_is_reserved_against_migrations_but_not_failovers(void **)
{
	const struct scheduler_node nodes[] = {node_of(1, 7), node_of(2, 7)};
	struct scheduler_vm vms[] = {{.run = true, .owner = 1, .memory_bytes = 5 * GIB},
				     {.run = true, .owner = 1, .memory_bytes = 5 * GIB, .target = 2}};
	const struct scheduler_view view = {.guests_max = 9, .n_nodes = 2, .nodes = nodes, .n_vms = 2, .vms = vms};
	struct scheduler_move failover;

	assert_non_null(scheduler_migration_refusal(&view, &(struct scheduler_migration){.vm = 0}, 2));
	assert_null(scheduler_migration_refusal(&view, &(struct scheduler_migration){.vm = 1}, 2));
	vms[0].out = SCHEDULER_LAPSED;
	assert_int_equal(scheduler_plan(&view, &failover, 1), 1);
	assert_int_equal(failover.to, 2);
}

static int compare(const char *vendor, int leaf_7, struct err *e)
{
	static const char shape[] = "{s:s, s:[{s:i, s:s, s:i}, {s:i, s:i, s:s, s:i}]}";
	json_t *cpus[2];
	int rc;

	for (size_t i = 0; i < ARRAY_LEN(cpus); i++)
		cpus[i] = json_pack(shape, "vendor", i ? vendor : "GenuineIntel", "words", "cpuid-input-eax", 1,
				    "cpuid-register", "EBX", "features", 0xff, "cpuid-input-eax", 7, "cpuid-input-ecx",
				    0, "cpuid-register", "EBX", "features", i ? leaf_7 : 0x21);
	rc = cpu_compare(cpus[0], cpus[1], e);
	json_decref(cpus[0]);
	json_decref(cpus[1]);
	return rc;
}

static bool accepts_tsc(json_int_t source_mhz, json_int_t target_mhz, bool scales)
{
	json_t *source = json_pack("{s:I}", "tsc_hz", source_mhz * 1000000);
	json_t *target = json_pack("{s:I, s:b}", "tsc_hz", target_mhz * 1000000, "scales_tsc", scales);
	int rc = cpu_compare(source, target, NULL);

	json_decref(source);
	json_decref(target);
	return rc == 0;
}

static void the_tsc_keeps_its_rate(void **)
{
	assert_false(accepts_tsc(2400, 3000, false));
	assert_false(accepts_tsc(3000, 2400, false));
	assert_true(accepts_tsc(2400, 3000, true));
	assert_true(accepts_tsc(2400, 2399, false));
	assert_true(accepts_tsc(0, 3000, false));
}

static void the_address_space_must_not_shrink(void **)
{
	json_t *wide = json_pack("{s:i}", "address_bits", 46), *narrow = json_pack("{s:i}", "address_bits", 39);
	json_t *earlier_release = json_object();

	assert_true(cpu_compare(wide, narrow, NULL) < 0);
	assert_int_equal(cpu_compare(narrow, wide, NULL), 0);
	assert_int_equal(cpu_compare(earlier_release, narrow, NULL), 0);
	json_decref(wide);
	json_decref(narrow);
	json_decref(earlier_release);
}

static void the_target_needs_every_cpu_feature(void **)
{
	struct err e = {0};

	assert_int_equal(compare("GenuineIntel", 0x21, &e), 0);
	assert_int_equal(compare("GenuineIntel", 0x23, &e), 0);
	assert_true(compare("GenuineIntel", 0x03, &e) < 0);
	assert_non_null(strstr(e.text, "0x20 of CPUID leaf 0x7"));
	assert_true(compare("AuthenticAMD", 0x21, &e) < 0);
}

#define DOMAIN(devices) "<domain><os/><devices>" devices "</devices></domain>"
#define NIC(mac)        "<interface type='ethernet'><mac address='" mac "'/></interface>"

static void a_running_guest_keeps_its_cpu(void **)
{
	static const char local[] = "<domain><cpu><feature name='arch-capabilities'/></cpu><devices/></domain>";
	char *xml = incoming_xml("<domain><cpu/><devices/></domain>", local, &(struct hypervisor_vm){0}, NULL);

	assert_non_null(strstr(xml, "<cpu/>"));
	free(xml);
}

static void a_definition_that_lacks_a_device_is_refused(void **)
{
	static const char *const running[] = {DOMAIN(NIC("b")), DOMAIN(""), "<domain", "",
					      DOMAIN(NIC("a") "<disk><source name='a.gone'/></disk>")};
	const struct hypervisor_vm vm = {.cards = {.n = 1}};
	struct err e = {0};
	char *xml = incoming_xml(DOMAIN(NIC("a")), DOMAIN(NIC("a")), &vm, &e);

	assert_non_null(strstr(xml, "-incoming"));
	free(xml);
	for (size_t i = 0; i < ARRAY_LEN(running); i++)
		assert_null(incoming_xml(running[i], DOMAIN(NIC("a")), &vm, &e));
	assert_non_null(strstr(e.text, "restart it first"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(the_switch_gives_the_reserved_generation, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_abort_excludes_the_switch, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_failover_to_the_target_does_not_continue_its_copy, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_stopping_vm_is_not_switched, set_up, tear_down),
		cmocka_unit_test(other_cpus_need_the_baseline),
		cmocka_unit_test(room_is_reserved_against_migrations_but_not_failovers),
		cmocka_unit_test(the_tsc_keeps_its_rate),
		cmocka_unit_test(the_address_space_must_not_shrink),
		cmocka_unit_test(a_running_guest_keeps_its_cpu),
		cmocka_unit_test(the_target_needs_every_cpu_feature),
		cmocka_unit_test(a_definition_that_lacks_a_device_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
