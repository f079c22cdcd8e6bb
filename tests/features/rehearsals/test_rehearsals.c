/* SPDX-License-Identifier: Apache-2.0
 * When node 2 rehearses the VMs of node 1, and what a leader makes of the reports (L91 to L94). Time is virtual. */
#include "agent/node/evidence_internal.h"
#include "agent/node/links_internal.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define STEP  (50 * USEC_PER_MS)
#define SEC   USEC_PER_SEC
#define HOUR  (3600 * USEC_PER_SEC)
#define VMS   30
#define NODES 4 /* the last is a witness */

static struct fixture f;
static struct guard_page page;
static struct node *n;
static usec_t now;
static unsigned trials[VMS], n_trials, n_cancelled, n_sent;
static bool is_trying, hangs;
static unsigned failures; /* of the next trials */
static node_set_t voters;

void __wrap_consensus_view(struct consensus *c, struct consensus_view *ret);

void __wrap_consensus_view(struct consensus *, struct consensus_view *ret)
{
	*ret = (struct consensus_view){.term = 1, .applied = f.index, .n_members = NODES};
	for (node_id_t node = 1; node <= NODES; node++)
		ret->members[node - 1] = (struct consensus_member){
			.node = node, .role = voters & node_set_of(node) ? CONSENSUS_VOTER : CONSENSUS_STANDBY};
}

static usec_t now_cb(void *)
{
	return now;
}

static bool rehearse_cb(void *, const struct store_vm *vm)
{
	assert_false(is_trying);
	is_trying = true;
	trials[vm - n->vms]++;
	n_trials++;
	return true;
}

static void cancel_cb(void *)
{
	assert_true(is_trying);
	n_cancelled++;
}

static void send_cb(void *, node_id_t, const void *, size_t)
{
	n_sent++;
}

static void run_for(usec_t time)
{
	for (usec_t end = now + time; now<end; now += time> HOUR && !is_trying ? 20 * STEP : STEP) {
		atomic_store(&page.deadline, now + 2 * SEC);
		node_refresh(n);
		if (is_trying && !hangs) {
			is_trying = false;
			node_vm_rehearsed(n, failures ? "no BIOS" : NULL);
			failures -= failures > 0;
		}
		node_rehearsals_step(n);
	}
}

static unsigned count(enum rehearsal_result result)
{
	unsigned found = 0;

	for (const struct store_vm *vm = n->vms; vm < n->vms + n->n_vms; vm++)
		found += node_rehearsal(n, 2, REHEARSAL_VM, vm->spec.name, node_rehearsal_inputs(n, vm)).result ==
			 result;
	return found;
}

static void put(unsigned i, uint32_t vcpus)
{
	struct command_vm_put vm = {.vcpus = vcpus, .memory_bytes = 64 << 20, .run = true, .machine = "m"};

	(void)snprintf(vm.name, sizeof vm.name, "v%02u", i);
	(void)snprintf(vm.uuid, sizeof vm.uuid, "00000000-0000-4000-8000-0000000000%02u", i % 100);
	assert_int_equal(apply(&f, &command_vm_put_type, &vm), 0);
	node_refresh(n);
}

static void move(unsigned i, node_id_t to)
{
	struct command_move move = {.to = to, .gen = n->vms[i].gen};

	memcpy(move.vm, n->vms[i].spec.name, sizeof move.vm);
	assert_int_equal(apply(&f, &command_move_type, &move), 0);
	node_refresh(n);
}

static int set_up(void **)
{
	const struct node_env env = {.now = now_cb,
				     .page_now = now_cb,
				     .wall = now_cb,
				     .send = send_cb,
				     .vm_rehearse = rehearse_cb,
				     .rehearsal_cancel = cancel_cb};

	f = (struct fixture){0};
	now = 10000 * SEC;
	memset(trials, 0, sizeof trials);
	n_trials = n_cancelled = n_sent = failures = 0;
	is_trying = hangs = false;
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	for (uint32_t i = 2; i <= CLUSTER_LEVEL; i++)
		assert_int_equal(apply(&f, &command_level_type, &(struct command_level){i}), 0);
	assert_int_equal(apply(&f, &command_genesis_type, &(struct command_genesis){.cluster = "c1", .name = "k"}), 0);
	for (uint32_t i = 1; i <= NODES; i++) {
		struct command_node_add add = {.node = i};

		text_fit(add.role, sizeof add.role, i == NODES ? "witness" : "node");
		(void)snprintf(add.name, sizeof add.name, "n%u", i);
		(void)snprintf(add.address, sizeof add.address, "127.0.0.%u:7443", i);
		assert_int_equal(apply(&f, &command_node_add_type, &add), 0);
	}
	n = node_new(&(struct node_config){.self = 2, .timing = &timing_lan, .page = &page, .store = f.s, .session = 1},
		     &env);
	n->lease.accepted = true;
	node_set_info(n, &(struct peer_node_info){.runs_vms = true});
	for (unsigned i = 0; i < VMS; i++) {
		put(i, 1);
		move(i, 1);
	}
	return 0;
}

static int tear_down(void **)
{
	n = node_free(n);
	f.s = store_close(f.s);
	return 0;
}

/* ---- the schedule ---- */

static void each_vm_is_tried_once_and_then_daily(void **)
{
	run_for(HOUR - SEC);
	assert_int_equal(count(REHEARSAL_PASSED), VMS);
	assert_int_equal(n_trials, VMS);
	run_for(24 * HOUR - 600 * SEC);
	for (unsigned i = 0; i < VMS; i++)
		assert_int_equal(trials[i], 2);
}

static void a_change_or_an_update_makes_it_pending(void **)
{
	run_for(10 * SEC);
	put(3, 2);
	assert_int_equal(count(REHEARSAL_PENDING), 1);
	run_for(SEC);
	assert_int_equal(count(REHEARSAL_PASSED), VMS);
	assert_int_equal(n_trials, VMS + 1);
	node_software_changed(n);
	assert_int_equal(count(REHEARSAL_PENDING), VMS);
	run_for(10 * SEC);
	assert_int_equal(count(REHEARSAL_PASSED), VMS);
}

static void an_owner_keeps_no_record(void **)
{
	run_for(10 * SEC);
	move(0, 2);
	run_for(SEC);
	assert_int_equal(count(REHEARSAL_PENDING), 1);
	assert_int_equal(n_trials, VMS);
}

static void one_failure_is_no_verdict(void **)
{
	failures = 1;
	for (int i = 0; i < 200; i++) {
		run_for(STEP);
		assert_int_equal(count(REHEARSAL_FAILED), 0);
	}
	assert_int_equal(count(REHEARSAL_PASSED), VMS);
}

static void a_fault_of_the_node_is_found_within_an_hour_and_its_repair_within_a_minute(void **)
{
	run_for(10 * SEC);
	failures = UINT32_MAX;
	run_for(HOUR + 60 * SEC);
	assert_int_equal(count(REHEARSAL_FAILED), VMS);
	run_for(600 * SEC);
	n_trials = 0;
	run_for(600 * SEC);
	assert_in_range(n_trials, 9, 11);
	failures = 0;
	run_for(80 * SEC);
	assert_int_equal(count(REHEARSAL_PASSED), VMS);
}

static void a_real_start_cancels_it(void **)
{
	struct instance starting = {.state = INSTANCE_STARTING};

	hangs = true;
	run_for(SEC);
	n->instances = &starting;
	n->n_instances = 1;
	run_for(STEP);
	assert_int_equal(n_cancelled, 1);
	hangs = false;
	failures = 1;
	run_for(60 * SEC);
	assert_int_equal(n_trials, 1);
	assert_int_equal(count(REHEARSAL_PENDING), VMS);
	n->instances = NULL;
	n->n_instances = 0;
	run_for(10 * SEC);
	assert_int_equal(count(REHEARSAL_PASSED), VMS);
}

static void a_hung_trial_fails(void **)
{
	hangs = true;
	run_for(100 * SEC);
	assert_int_equal(n_cancelled, 1);
	assert_int_equal(count(REHEARSAL_FAILED), 1);
}

/* ---- the leader ---- */

static bool is_verified_on_3(void)
{
	struct scheduler_vm vms[VMS] = {0};

	node_standbys_view(n, true, vms);
	return !(vms[0].unverified & node_set_of(3));
}

/* This node's own list stands in for that of node 3. */
static void a_round_disregards_earlier_reports(void **)
{
	struct buf earlier = {0};
	uint64_t round;

	run_for(10 * SEC);
	buf_append(&earlier, node_evidence_report(n).p, node_evidence_report(n).n);
	node_evidence_heard(n, 3, (struct message_bin){earlier.data, earlier.len});
	assert_true(is_verified_on_3());
	round = node_request_rehearsals(n, 0);
	assert_int_equal(n_sent, 2); /* not to the witness */
	node_evidence_heard(n, 3, (struct message_bin){earlier.data, earlier.len});
	assert_false(is_verified_on_3());
	assert_int_equal(n_sent, 3);
	run_for(10 * SEC);
	node_evidence_heard(n, 3, node_evidence_report(n));
	assert_int_equal(node_request_rehearsals(n, round), round);
	assert_true(is_verified_on_3());
	assert_int_equal(n_trials, 2 * VMS);
	put(0, 2);
	assert_false(is_verified_on_3());
	buf_free(&earlier);
}

static void a_round_keeps_failures_until_they_are_tried_again(void **)
{
	struct rehearsal failure = {.kind = REHEARSAL_VM, .result = REHEARSAL_FAILED, .cause = "no BIOS"};

	run_for(10 * SEC);
	memcpy(failure.name, n->vms[0].spec.name, sizeof failure.name);
	failure.inputs = node_rehearsal_inputs(n, &n->vms[0]);
	node_record_rehearsal(n, &failure);
	node_evidence_heard(n, 3, node_evidence_report(n));
	(void)node_request_rehearsals(n, 0);
	for (size_t i = 0; i < 2; i++)
		assert_true(node_rehearsal(n, i ? 3 : n->config.self, REHEARSAL_VM, failure.name, 0).is_due);
	run_for(10 * SEC);
	node_evidence_heard(n, 3, node_evidence_report(n));
	assert_true(is_verified_on_3());
}

static void a_damaged_report_yields_a_sorted_list(void **)
{
	struct buf report = {0};

	run_for(10 * SEC);
	buf_append(&report, node_evidence_report(n).p, node_evidence_report(n).n);
	for (size_t i = 0; i < 8 * report.len; i++) {
		const struct rehearsal *records;
		size_t n_records;

		report.data[i / 8] ^= (uint8_t)(1 << i % 8);
		node_evidence_receive(n, 3, (struct message_bin){report.data, report.len - i % 3});
		report.data[i / 8] ^= (uint8_t)(1 << i % 8);
		records = node_rehearsals(n, 3, &n_records);
		for (size_t k = 0; k < n_records; k++)
			assert_ptr_equal(node_find_rehearsal(n, 3, records[k].kind, records[k].name), &records[k]);
	}
	buf_free(&report);
}

/* Is there a surviving host that reaches a majority of the voters, and all other surviving hosts? */
static bool could_elect(node_id_t failed, const node_set_t *reached)
{
	const node_set_t hosts = (node_set_of(NODES) - 1) & ~node_set_of(failed);

	for (node_id_t leader = 1; leader < NODES; leader++) {
		node_set_t followers = (reached[leader] | node_set_of(leader)) & ~node_set_of(failed);

		if (hosts & voters & node_set_of(leader) && !(hosts & ~followers) &&
		    2 * __builtin_popcountll(followers & voters) > __builtin_popcountll(voters))
			return true;
	}
	return false;
}

static void report_links(unsigned links, node_set_t *reached)
{
	for (node_id_t a = 1, bit = 0; a <= NODES; a++)
		for (node_id_t b = a + 1; b <= NODES; b++)
			if (links >> bit++ & 1) {
				reached[a] |= node_set_of(b);
				reached[b] |= node_set_of(a);
			}
	for (node_id_t node = 1; node <= NODES; node++) {
		n->leader_nodes[node].reach =
			(struct node_reach){.reached = reached[node], .changed_at = now - 10 * SEC};
		n->leader.holders[node] = (struct lease_holder){.granted = true, .wait_from = now};
	}
}

static void every_set_of_links_is_judged(void **)
{
	for (voters = 1; voters < 1U << NODES; voters++)
		for (unsigned links = 0; links < 1U << NODES * (NODES - 1) / 2; links++) {
			node_set_t reached[NODES + 1] = {0};

			report_links(links, reached);
			for (node_id_t failed = 1; failed <= NODES; failed++) {
				struct promise p = {0};

				node_judge_quorum(n, node_set_of(failed), NULL, &p);
				assert_int_equal(p.answer, could_elect(failed, reached) ? PROMISE_YES : PROMISE_NO);
			}
		}
}

static void a_router_counts_only_if_it_fails_too(void **)
{
	const struct routed_links routed = {1, &(struct routed_link){2, NODES, 1, &n->vms[0]}};
	node_set_t reached[NODES + 1] = {0};
	struct promise with_owner = {0}, with_other = {0};

	voters = node_set_of(1) | node_set_of(2) | node_set_of(NODES);
	report_links(UINT32_MAX, reached);
	node_judge_quorum(n, node_set_of(1), &routed, &with_owner);
	assert_string_equal(with_owner.cause, "the cluster loses its quorum: n2 reaches n4 through vm v00");
	routed.v->host = 3;
	node_judge_quorum(n, node_set_of(1), &routed, &with_other);
	assert_int_equal(with_other.answer, PROMISE_YES);
	*routed.v = (struct routed_link){.from = NODES, .to = 2, .host = 1};
	node_judge_quorum(n, node_set_of(1), &routed, &with_other);
	assert_string_equal(with_other.cause, "the cluster loses its quorum: n2 reaches n4 through node n1");
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(each_vm_is_tried_once_and_then_daily),
		T(a_change_or_an_update_makes_it_pending),
		T(an_owner_keeps_no_record),
		T(one_failure_is_no_verdict),
		T(a_fault_of_the_node_is_found_within_an_hour_and_its_repair_within_a_minute),
		T(a_real_start_cancels_it),
		T(a_hung_trial_fails),
		T(a_round_disregards_earlier_reports),
		T(a_round_keeps_failures_until_they_are_tried_again),
		T(a_damaged_report_yields_a_sorted_list),
		T(every_set_of_links_is_judged),
		T(a_router_counts_only_if_it_fails_too),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
