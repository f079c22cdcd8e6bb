/* SPDX-License-Identifier: Apache-2.0
 * What cluster tests cannot time or provide: late reports of unplugged disks, and the failover of a running VM with a
 * PCI device. */
#include "agent/node/node_internal.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define ID "00000000000000000000000000000001"

static struct fixture f;
static struct guard_page page;

void __wrap_consensus_view(struct consensus *c, struct consensus_view *ret);
bool __wrap_lease_leader_may_take(const struct lease_leader *l, const struct consensus_view *raft, node_id_t owner,
				  usec_t now);

void __wrap_consensus_view(struct consensus *, struct consensus_view *ret)
{
	*ret = (struct consensus_view){.term = 1, .applied = f.index};
}

/* Every lease has expired. */
bool __wrap_lease_leader_may_take(const struct lease_leader *, const struct consensus_view *, node_id_t, usec_t)
{
	return true;
}

static int move(uint32_t to)
{
	struct store_vm vm;

	assert_true(store_vm(f.s, "a", &vm));
	return apply(&f, &command_move_type, &(struct command_move){.vm = "a", .to = to, .gen = vm.gen});
}

/* ---- disks ---- */

static struct store_volume volume(void)
{
	struct store_volume v;

	assert_true(store_volume(f.s, "a.data", &v));
	return v;
}

static int set_number(uint32_t disk)
{
	return apply(&f, &command_disk_type, &(struct command_disk){.volume = "a.data", .vm = "a", .disk = disk});
}

static int report(uint64_t version)
{
	return apply(&f, &command_disk_released_type, &(struct command_disk_released){.id = ID, .version = version});
}

static void add_disk(void)
{
	const struct command_volume_create create = {
		.name = "a.data", .id = ID, .size = 1 << 20, .replicas = 1, .nodes = {1}};

	assert_int_equal(apply(&f, &command_volume_create_type, &create), 0);
	assert_int_equal(set_number(1), 0);
}

static void a_late_report_releases_nothing(void **)
{
	uint64_t first;

	add_disk();
	assert_int_equal(report(volume().version), PROTO_E_CONFLICT);
	assert_int_equal(set_number(VM_DETACHING_DISK), 0);
	first = volume().version;
	assert_int_equal(set_number(1), 0);
	assert_int_equal(set_number(VM_DETACHING_DISK), 0);
	assert_int_equal(report(first), PROTO_E_CONFLICT);
	assert_int_equal(apply(&f, &command_disk_type, &(struct command_disk){.volume = "a.data", .from = "a"}),
			 PROTO_E_CONFLICT);
	assert_string_equal(volume().vm, "a");
	assert_int_equal(report(volume().version), 0);
	assert_string_equal(volume().vm, "");
}

static void a_stop_releases_only_removed_disks(void **)
{
	add_disk();
	assert_int_equal(move(1), 0);
	assert_string_equal(volume().vm, "a");
	assert_int_equal(set_number(VM_DETACHING_DISK), 0);
	assert_int_equal(move(0), 0);
	assert_string_equal(volume().vm, "");
}

/* ---- passthrough ---- */

static void add_device(const char *type, bool auto_failover, size_t n_nodes)
{
	struct command_resource_put put = {.key = {"device", "d"}, .project = PROJECT_DEFAULT, .limit = DEVICES_MAX};
	struct command_spec spec = {.kind = "vm", .name = "a"};
	struct buf device = {0}, vm = {0};
	struct pack p = {.out = &device};

	pack_map(&p);
	pack_kv_str(&p, "type", type);
	pack_kv_bool(&p, "auto-failover", auto_failover);
	pack_key(&p, "nodes");
	pack_array(&p);
	for (size_t i = 0; i < n_nodes; i++) {
		pack_map(&p);
		pack_kv_str(&p, "node", i ? "n2" : "n1");
		pack_end(&p);
	}
	pack_end(&p);
	pack_end(&p);
	p = (struct pack){.out = &vm};
	pack_map(&p);
	pack_key(&p, "passthrough");
	pack_array(&p);
	pack_str(&p, "d");
	pack_end(&p);
	pack_end(&p);
	put.spec = (struct message_bin){device.data, device.len};
	spec.spec = (struct message_bin){vm.data, vm.len};
	assert_int_equal(apply(&f, &command_resource_put_type, &put), 0);
	assert_int_equal(apply(&f, &command_spec_type, &spec), 0);
	buf_free(&device);
	buf_free(&vm);
}

static usec_t now_cb(void *)
{
	return 60 * USEC_PER_SEC;
}

static void kick_cb(void *)
{
	/* There is no guard. */
}

/* What a leader decides about the VM, which is still movable, when n2 has the device and n1 has lost its lease. */
static void expect(bool wants_movable, node_id_t target, enum scheduler_fate fate)
{
	const struct node_env env = {.now = now_cb, .page_now = now_cb, .wall = now_cb, .guard_kick = kick_cb};
	const struct node_config config = {.self = 2, .timing = &timing_lan, .page = &page, .session = 1, .store = f.s};
	struct node *n = node_new(&config, &env);
	struct scheduler_move planned = {0};
	struct buf ready = {0};
	struct scheduler_node *nodes;
	struct scheduler_view view;
	struct scheduler_vm *vms;
	static struct scheduler_forecast forecast;

	message_encode(&peer_wait_type, &(struct peer_wait){.object = "d"}, &ready);
	node_set_devices(n, ready.data, ready.len);
	node_step(n);
	node_view(n, &(struct consensus_view){0}, &view, &nodes, &vms);
	nodes[1].is_up = nodes[1].can_run = true;
	nodes[1].memory_bytes = 4ULL << 30;
	(void)scheduler_plan(&view, &planned, 1);
	assert_int_equal(planned.to, target);
	assert_int_equal(scheduler_other_could_run(&view, vms), wants_movable);
	scheduler_forecast(&view, &forecast);
	assert_int_equal(scheduler_forecast_fate(&forecast, 0), fate);
	free(nodes);
	free(vms);
	buf_free(&ready);
	(void)node_free(n);
}

static void a_pci_device_prevents_failover_by_default(void **)
{
	add_device("pci", false, 2);
	expect(false, 0, SCHEDULER_TIED);
	add_device("pci", true, 2);
	expect(true, 2, SCHEDULER_ALL_GO_ON);
}

static void a_usb_device_needs_a_second_mapping(void **)
{
	add_device("usb", false, 1);
	expect(false, 0, SCHEDULER_NO_DEVICE);
	add_device("usb", false, 2);
	expect(true, 2, SCHEDULER_ALL_GO_ON);
}

static void data_moves_only_for_a_waiting_vm(void **)
{
	const struct scheduler_node nodes[] = {
		{.node = 1, .can_run = true}, {.node = 2, .can_run = true, .devices = 1}, {.node = 3, .can_run = true}};
	const struct scheduler_view view = {.n_nodes = ARRAY_LEN(nodes), .nodes = nodes};
	struct scheduler_disk d = {.wanted = 1, .n_replicas = 1, .replicas = {{.node = 3}}};
	struct scheduler_vm vm = {.run = true, .owner = 3, .devices = {.all = 1, .nodes = 6}};

	scheduler_follow_devices(&view, &vm, &d, 1);
	assert_int_equal(d.nodes[0], 3);
	vm.owner = d.nodes[0] = 0;
	scheduler_follow_devices(&view, &vm, &d, 1);
	assert_int_equal(d.nodes[0], 2);
	d.nodes[0] = 1;
	scheduler_follow_devices(&view, &vm, &d, 1);
	assert_int_equal(d.nodes[0], 1);
}

static int set_up(void **)
{
	const struct command_node_add nodes[] = {{.node = 1, .role = "node", .name = "n1", .address = "127.0.0.1:1"},
						 {.node = 2, .role = "node", .name = "n2", .address = "127.0.0.2:1"}};
	const struct command_vm_put vm = {.name = "a", .run = true, .uuid = "5dd0d3a8-7b5f-4a3c-9c55-1f2f6a1e0001"};
	const struct body all[] = {
		{&command_node_add_type, &nodes[0]}, {&command_node_add_type, &nodes[1]}, {&command_vm_put_type, &vm}};

	f = (struct fixture){0};
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(apply_all(&f, all, ARRAY_LEN(all)), 0);
	rise_to_current(&f);
	return move(1);
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(a_late_report_releases_nothing),
		TEST(a_stop_releases_only_removed_disks),
		TEST(a_pci_device_prevents_failover_by_default),
		TEST(a_usb_device_needs_a_second_mapping),
		TEST(data_moves_only_for_a_waiting_vm),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
