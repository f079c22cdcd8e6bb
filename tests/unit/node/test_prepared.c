/* SPDX-License-Identifier: Apache-2.0
 * The life of a prepared QEMU on node 2, for a VM of node 1 (L61 to L63). */
#include "agent/node/node_internal.h"
#include "tests/unit/store/store_help.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define PID 4711

static struct fixture f;
static struct guard_page page;
static struct node *n;
static usec_t now;
static const char *definition; /* NULL: it cannot be prepared */
static bool has_lease, is_served;
static int verdict;
static char effects[256];

void __wrap_consensus_view(struct consensus *c, struct consensus_view *ret);

void __wrap_consensus_view(struct consensus *, struct consensus_view *ret)
{
	*ret = (struct consensus_view){.term = 1, .applied = f.index};
}

static void note(const char *what)
{
	(void)snprintf(effects + strlen(effects), sizeof effects - strlen(effects), "%s%s", effects[0] ? " " : "",
		       what);
}

static void expect(const char *what)
{
	assert_string_equal(effects, what);
	effects[0] = '\0';
}

static usec_t now_cb(void *)
{
	return now;
}

static void save_cb(void *, uint64_t)
{
	note("save");
}

static void watch_cb(void *, size_t slot)
{
	atomic_store(&guard_slot(&page, slot)->state, GUARD_HELD);
}

static void drop_cb(void *, size_t slot)
{
	atomic_store(&guard_slot(&page, slot)->state, GUARD_FREE);
}

static void kick_cb(void *)
{
	if (atomic_exchange(&guard_slot(&page, 0)->state, GUARD_RUNNING) == GUARD_HELD)
		note("thaw");
}

static bool serve_cb(void *, const struct store_vm *)
{
	return is_served;
}

static bool describe_cb(void *, const struct store_vm *, struct buf *ret)
{
	buf_printf(ret, "%s", definition ? definition : "uefi");
	return definition != NULL;
}

static void start_cb(void *, const struct store_vm *vm)
{
	note(vm->gen == GEN_PREPARED ? "prepare" : "start");
}

static int verify_cb(void *, const struct store_vm *)
{
	assert_true(is_served);
	return verdict;
}

static void promote_cb(void *, const struct store_vm *)
{
	note("promote");
}

static void resume_cb(void *, const char *, uint64_t)
{
	note("resume");
}

static void kill_cb(void *, const char *, uint64_t)
{
	note("kill");
}

static void forget_cb(void *, const char *, uint64_t)
{
}

static void after(usec_t time)
{
	struct consensus_view raft;

	now += time;
	atomic_store(&page.deadline, has_lease ? now + USEC_PER_SEC : 0);
	n->n_vms = store_vms(f.s, n->vms, VMS_MAX);
	__wrap_consensus_view(NULL, &raft);
	for (int i = 0; i < 3; i++) {
		node_instances_step(n, &raft);
		if (n->saving)
			node_started_saved(n, n->saving_seq);
	}
}

static const struct store_vm *row(void)
{
	return node_find_vm(n, "a");
}

static void request(void)
{
	node_send(n, 2, &peer_prepare_type, &(struct peer_prepare){.vm = "a", .gen = row()->gen});
	after(0);
}

static void move_to(node_id_t node)
{
	assert_int_equal(
		apply(&f, &command_move_type, &(struct command_move){.vm = "a", .to = node, .gen = row()->gen}), 0);
	after(0);
}

static void prepare(void)
{
	request();
	expect("prepare");
	node_vm_started(n, "a", GEN_PREPARED, PID, 1);
	after(0);
}

static void end_process(void)
{
	node_vm_ended(n, "a", GEN_PREPARED, "");
	after(0);
}

static void start_agent(void)
{
	const struct node_env env = {.now = now_cb,
				     .page_now = now_cb,
				     .guard_watch = watch_cb,
				     .guard_drop = drop_cb,
				     .guard_kick = kick_cb,
				     .started_save = save_cb,
				     .disks_serve = serve_cb,
				     .vm_describe = describe_cb,
				     .vm_start = start_cb,
				     .vm_verify = verify_cb,
				     .vm_promote = promote_cb,
				     .vm_resume = resume_cb,
				     .vm_kill = kill_cb,
				     .vm_forget = forget_cb};

	node_free(n);
	n = node_new(&(struct node_config){.self = 2, .timing = &timing_lan, .page = &page, .store = f.s, .session = 1},
		     &env);
	n->lease.accepted = true;
}

static int set_up(void **)
{
	const struct command_vm_put vm = {.name = "a",
					  .vcpus = 1,
					  .memory_bytes = 64 << 20,
					  .run = true,
					  .machine = "m",
					  .uuid = "00000000-0000-4000-8000-000000000001"};

	f = (struct fixture){0};
	memset(&page, 0, sizeof page);
	now = 10000 * USEC_PER_SEC;
	definition = "first";
	verdict = 0;
	has_lease = is_served = true;
	effects[0] = '\0';
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	rise_to_current(&f);
	assert_int_equal(apply(&f, &command_genesis_type, &(struct command_genesis){.cluster = "c1", .name = "k"}), 0);
	for (uint32_t i = 1; i <= 3; i++) {
		struct command_node_add add = {.node = i, .role = "node"};

		(void)snprintf(add.name, sizeof add.name, "n%u", i);
		(void)snprintf(add.address, sizeof add.address, "127.0.0.%u:7443", i);
		assert_int_equal(apply(&f, &command_node_add_type, &add), 0);
	}
	assert_int_equal(apply(&f, &command_vm_put_type, &vm), 0);
	start_agent();
	after(0);
	move_to(1);
	return 0;
}

static int tear_down(void **)
{
	n = node_free(n);
	f.s = store_close(f.s);
	return 0;
}

static void it_runs_only_when_a_start_could(void **)
{
	prepare();
	assert_true(node_prepares(n, row()));
	has_lease = is_served = false;
	move_to(2);
	assert_false(node_prepares(n, row())); /* or the engine would never serve it */
	after(100 * USEC_PER_SEC);
	expect("");
	has_lease = true;
	after(1);
	expect("save");
	is_served = true;
	after(1);
	expect("promote thaw resume");
	assert_int_equal(atomic_load(&guard_slot(&page, 0)->gen), row()->gen);
	assert_int_equal(node_instance(n, "a")->pid, PID);
}

static void a_takeover_waits_for_its_creation(void **)
{
	request();
	move_to(2);
	expect("prepare save");
	node_vm_started(n, "a", GEN_PREPARED, PID, 1);
	after(1);
	expect("promote thaw resume");
}

static void a_failure_is_not_repeated_and_costs_no_generation(void **)
{
	request();
	end_process();
	request();
	move_to(2);
	expect("prepare save start");
}

static void a_changed_definition_discards_it(void **)
{
	prepare();
	definition = "second";
	after(USEC_PER_SEC);
	expect("kill");
}

static void a_change_at_the_takeover_replaces_it(void **)
{
	prepare();
	definition = "second";
	move_to(2);
	expect("save kill");
	end_process();
	expect("start");
}

static void stale_firmware_state_replaces_it(void **)
{
	prepare();
	verdict = -EAGAIN;
	move_to(2);
	after(USEC_PER_SEC);
	expect("save");
	verdict = -ESTALE;
	after(1);
	expect("kill");
	end_process();
	expect("start");
}

/* Returns the generation of b, which has a higher priority than a. */
static uint64_t take_over_two(bool is_created)
{
	const struct command_vm_put vm = {.name = "b",
					  .vcpus = 1,
					  .memory_bytes = 64 << 20,
					  .run = true,
					  .machine = "m",
					  .priority = 200,
					  .uuid = "00000000-0000-4000-8000-000000000002"};
	struct command_move move = {.vm = "b", .to = 1};

	prepare();
	assert_int_equal(apply(&f, &command_vm_put_type, &vm), 0);
	after(0);
	move.gen = node_find_vm(n, "b")->gen;
	assert_int_equal(apply(&f, &command_move_type, &move), 0);
	after(0);
	move = (struct command_move){.vm = "b", .to = 2, .gen = node_find_vm(n, "b")->gen};
	node_send(n, 2, &peer_prepare_type, &(struct peer_prepare){.vm = "b", .gen = move.gen});
	after(0);
	if (is_created)
		node_vm_started(n, "b", GEN_PREPARED, PID + 1, 1);
	assert_int_equal(apply(&f, &command_move_type, &move), 0);
	move_to(2);
	assert_int_equal(node_instance(n, "b")->state, is_created ? INSTANCE_WATCHED : INSTANCE_SAVING);
	assert_int_equal(node_instance(n, "a")->state, INSTANCE_SAVING);
	return node_find_vm(n, "b")->gen;
}

static void a_higher_priority_runs_first(void **)
{
	node_vm_resumed(n, "b", take_over_two(true));
	after(1);
	assert_int_equal(node_instance(n, "a")->state, INSTANCE_WATCHED);
}

static void a_hung_start_does_not_block_the_others(void **)
{
	(void)take_over_two(false);
	after(USEC_PER_SEC);
	assert_int_equal(node_instance(n, "a")->state, INSTANCE_WATCHED);
}

static void another_target_discards_it(void **)
{
	prepare();
	move_to(3);
	expect("kill");
	end_process();
	assert_string_equal(guard_slot(&page, 0)->vm, "");
	prepare(); /* it was no false alarm */
}

static void a_new_agent_discards_it(void **)
{
	prepare();
	start_agent();
	node_adopt(n, 0, PID);
	after(0);
	expect("kill");
	move_to(2);
	end_process();
	expect("save start");
}

/* The node is suspect for a moment in every five seconds of an hour. */
static void false_alarms_become_rare(void **)
{
	unsigned created = 0;

	for (int i = 0; i < 720; i++) {
		request();
		if (effects[0]) {
			expect("prepare");
			node_vm_started(n, "a", GEN_PREPARED, PID, 1);
			after(timing_lan.lease);
			expect("kill");
			end_process();
			assert_false(node_prepares(n, row()));
			created++;
		}
		after(5 * USEC_PER_SEC);
	}
	assert_in_range(created, 2, 10);
}

static void it_is_not_created_after_the_requests_have_ended(void **)
{
	is_served = false;
	request();
	is_served = true;
	after(USEC_PER_SEC);
	expect("");
}

static void other_vms_start_as_usual(void **)
{
	definition = NULL;
	request();
	move_to(2);
	expect("save start");
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(it_runs_only_when_a_start_could),
		T(a_takeover_waits_for_its_creation),
		T(a_failure_is_not_repeated_and_costs_no_generation),
		T(a_changed_definition_discards_it),
		T(a_change_at_the_takeover_replaces_it),
		T(stale_firmware_state_replaces_it),
		T(a_higher_priority_runs_first),
		T(a_hung_start_does_not_block_the_others),
		T(another_target_discards_it),
		T(a_new_agent_discards_it),
		T(false_alarms_become_rare),
		T(it_is_not_created_after_the_requests_have_ended),
		T(other_vms_start_as_usual),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
