/* SPDX-License-Identifier: Apache-2.0
 * Balancing: a table of situations, and its properties in random clusters. */
#include "features/planning/plan.h"
#include "tests/unit/node/placement_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define SEEDS 400

/* Nodes have 8 CPUs, and 1 to 3 are the voters. The digit in a VM's name is the CPUs that it uses. The result lists the
 * moves, with the replica nodes after one that copies, and then the nodes that can be switched off. */
/* clang-format off */
static const struct situation {
	const char *title, *nodes, *vms, *expected;
	bool packs, is_lasting;
	node_id_t home; /* of the first VM */
	node_set_t hot, shunned;
	const char *cause; /* a part of the reason why node 1 stays overloaded */
} situations[] = {
	{"below the threshold", "-,-,-", "a2 on=1, b3 on=1", .expected = ""},
	{"CPU above the threshold", "-,-,-", "a3 on=1, b4 on=1, c1 on=2", .expected = "a3>3"},
	{"memory above the threshold", "-,-,-", "a0 on=1, b0 on=1, c0 on=1, d0 on=2", .expected = "a0>3"},
	{"within the tolerance", "-,-", "a5 on=1, b1 on=1, c5 on=2", .expected = ""},
	{"a move would only shift the load", "-,-,-", "a8 on=1", .expected = "", .cause = "low enough"},
	{"only to a replica", "-,-,-", "a3 on=1 disk=13, b4 on=1 disk=1, c1 on=3", .expected = "a3>3"},
	{"a peak copies no disks", "-,-,-", "a3 on=1 disk=12, b4 on=1 disk=12, c5 on=2", .expected = "", .cause = "peak"},
	{"a lasting load does", "-,-,-", "a3 on=1 disk=12, b4 on=1 disk=12, c5 on=2", "a3>3@23", .is_lasting = true},
	{"but not while a node is missing", "-,-,-,- drained", "a3 on=1 disk=12, b4 on=1 disk=12, c5 on=2", "", .is_lasting = true},
	{"which may be the former leader", "-,-,-,- unheard=1", "a3 on=1 disk=12, b4 on=1 disk=12, c5 on=2", "", .is_lasting = true},
	{"but is no witness", "-,-,-,- unheard=0", "a3 on=1 disk=12, b4 on=1 disk=12, c5 on=2", "a3>3@23", .is_lasting = true},
	{"nor without space", "-,-,- full", "a3 on=1 disk=12, b4 on=1 disk=12, c5 on=2", "", .is_lasting = true},
	{"a new node restores N+1", "-,-,-", "a0 on=1 disk=12 size=2, b0 on=1 disk=12, c0 on=2 disk=12 size=2, d0 on=2 disk=12", .expected = "a0>1@13 c0>2@23"},
	{"with a migration for the load", "-,-,-", "a0 on=1 disk=12 size=2, b0 on=1 disk=12 size=2, c0 on=2 disk=12 size=2, d0 on=2 disk=12 size=2", .expected = "a0>3@13 b0>1@13 c0>2@23"},
	{"only where its rules allow", "-,-,-", "a0 on=1 disk=12 size=3 nodes=12, b0 on=2 disk=12 size=3 nodes=12", .expected = ""},
	{"a drained VM returns", "-,-", "a0 on=2 disk=12", "a0>1", .home = 1},
	{"but not to an avoided node", "- flapping,-", "a0 on=2 disk=12", "", .home = 1},
	{"nor to one that has filled up", "-,-", "a2 on=2, b5 on=1", "", .home = 1},
	{"hard anti-affinity", "-,-", "a3 on=1 apart=g, b4 on=1, c0 on=2 apart=g", .expected = "b4>2"},
	{"soft anti-affinity", "-,-", "a3 on=1 apart=g soft, b4 on=1, c0 on=2 apart=g soft", .expected = "b4>2"},
	{"a soft group is spread again", "-,-,-", "a0 on=1 apart=g soft, b0 on=1 apart=g soft, c0 on=2 apart=g soft", .expected = "a0>3"},
	{"with its disks if necessary", "-,-,-", "a0 on=1 disk=12 apart=g soft, b0 on=1 disk=12 apart=g soft, c0 on=2 apart=g soft", .expected = "a0>3@23"},
	{"but not beyond the threshold", "-,-", "a1 on=1 apart=g soft, b1 on=1 apart=g soft, c5 on=2", .expected = ""},
	{"nor to an equally crowded node", "-,-", "a0 on=1 apart=g soft, b0 on=1 apart=g soft, c0 on=2 apart=g soft", .expected = ""},
	{"affinity", "-,-", "a3 on=1 with=g, b4 on=1 with=g", .expected = "", .cause = "unsuitable"},
	{"unsuitable targets", "-,- drained,- down,- flapping,- emulated", "a3 on=1, b4 on=1", .expected = ""},
	{"N+1 needs the free node", "-,-,-", "a4 on=1, b4 on=1, c0 on=2 size=4", .expected = "", .cause = "reserve"},
	{"a hot node sheds busy VMs", "-,-,-", "a0 on=1, b1 on=1", "b1>3", .hot = 1, .shunned = 2},
	{"but overloads no other", "-,-", "a2 on=1, b5 on=2", "", .hot = 1},
	{"spread frees nothing", "-,-,-,-", "a1 on=4", .expected = ""},
	{"pack frees the nodes without a vote", "-,-,-,-,-", "a1 on=4, b1 on=5", "b1>1 a1>1 off4 off5", .packs = true},
	{"pack keeps the quorum", "-,-,-", "a1 on=3", "", .packs = true},
	{"pack waits for a dead voter", "-,-,- down,-", "a1 on=1", "", .packs = true},
	{"pack stays below the threshold", "-,-,-,-", "a3 on=1, b3 on=2, c3 on=3, d3 on=4", "", .packs = true},
	{"pack keeps N+1", "-,-,-,-", "a0 on=1 size=3, b0 on=2 size=3, c0 on=3 size=3", "", .packs = true},
	{"pack keeps a failover target", "-,-,-,-", "a0 on=1 nodes=14", "", .packs = true},
	{"pack frees all of a node or nothing", "-,-,-,-", "a0 on=4, b0 on=4 nodes=4", "", .packs = true},
	{"pack prefers a replica", "-,-,-,-", "a0 on=4 disk=43", "a0>3 off4", .packs = true},
	{"pack keeps replicas", "- full,- full,-,-", "a0 on=3 disk=34", "", .packs = true},
};
/* clang-format on */

static struct world w;
static struct balance_vm loads[WORLD_VMS];
static struct balance_plan plan;
static unsigned short random_state[3];

static void balance(const struct situation *s)
{
	struct balance_volume volumes[WORLD_VMS] = {0};

	for (size_t i = 0; i < w.view.n_nodes; i++)
		w.nodes[i].unpromised = w.nodes[i].disk_free;
	for (size_t i = 0; i < w.view.n_vms; i++) {
		volumes[i] = (struct balance_volume){.size = 1, .wanted = w.disks[i].wanted};
		for (size_t k = 0; k < w.disks[i].n_replicas; k++)
			volumes[i].in_sync = volumes[i].holders |= node_set_of(w.disks[i].replicas[k].node);
	}
	scheduler_balance(&(struct balance_input){&w.view, loads, w.view.n_vms, volumes, s->packs, 0.7f, 0.2f, s->hot,
						  s->shunned, 7, false},
			  &plan);
}

static void describe(const struct balance_move *move, struct buf *text)
{
	buf_printf(text, " %s>%u%s", w.vms[move->vm].name, move->to, move->added ? "@" : "");
	for (node_id_t id = 1; id <= WORLD_NODES; id++)
		if (move->holders & node_set_of(id))
			buf_printf(text, "%u", id);
}

static void table(void **)
{
	for (const struct situation *s = situations; s < situations + ARRAY_LEN(situations); s++) {
		struct buf text = {0};

		world_parse(s->nodes, s->vms, &w);
		for (size_t i = 0; i < w.view.n_vms; i++)
			loads[i] =
				(struct balance_vm){.cpus = (float)(w.vms[i].name[1] - '0'),
						    .lasting_cpus = (float)(s->is_lasting * (w.vms[i].name[1] - '0')),
						    .home = i ? 0 : s->home};
		balance(s);
		for (size_t i = 0; i < plan.n_moves; i++)
			describe(&plan.moves[i], &text);
		for (node_id_t id = 1; id <= WORLD_NODES; id++)
			if (plan.spare & node_set_of(id))
				buf_printf(&text, " off%u", id);
		buf_append(&text, "\0", 2);
		if (strcmp((char *)text.data + 1, s->expected) != 0)
			fail_msg("%s: expected '%s', got '%s'", s->title, s->expected, (char *)text.data + 1);
		if (s->cause)
			assert_non_null(strstr(plan.stays_loaded[1], s->cause));
		buf_free(&text);
	}
}

static unsigned draw(size_t below)
{
	return (unsigned)((size_t)nrand48(random_state) % below);
}

static struct situation generate(unsigned short seed)
{
	static const char *const rules[] = {"",      "", "", "", "apart=a", "with=b", "nodes=1234", "apart=c soft",
					    "size=2"};
	size_t n_nodes = 3 + seed % (WORLD_NODES - 2);
	char nodes[] = "-,-,-,-,-,-,-,-";
	struct buf vms = {0};

	random_state[0] = random_state[1] = random_state[2] = seed;
	nodes[2 * n_nodes - 1] = '\0';
	for (unsigned i = 0, n = 2 + draw(2 * n_nodes); i < n; i++) {
		buf_printf(&vms, "%svm%u %s", i ? "," : "", i, rules[draw(ARRAY_LEN(rules))]);
		loads[i] = (struct balance_vm){.cpus = (float)draw(draw(2) ? 600 : 100) / 100};
	}
	buf_append(&vms, "", 1);
	world_parse(nodes, (char *)vms.data, &w);
	buf_free(&vms);
	w.nodes[1].can_run = false; /* as if it had been down */
	world_settle(&w);
	w.nodes[1].can_run = true;
	world_settle(&w);
	return (struct situation){.packs = draw(2), .hot = draw(4) == 0};
}

static bool is_n_plus_1(void)
{
	struct node_losses losses;
	size_t lost = 0;

	node_forecast_losses(&w.view, &losses);
	for (size_t i = 0; i <= w.view.n_nodes; i++)
		lost += losses.of[i].vms;
	return lost == 0;
}

/* Makes only the first move of each plan, as kedged does. Returns their number. */
static size_t settle(const struct situation *s)
{
	enum scheduler_obstacle violations[VMS_MAX];
	bool was_tolerant = is_n_plus_1();
	size_t moves = 0;

	for (balance(s); plan.n_moves > 0; balance(s)) {
		assert_true(++moves <= 3 * w.view.n_vms);
		assert_false(s->hot & node_set_of(plan.moves[0].to));
		w.vms[plan.moves[0].vm].owner = plan.moves[0].to;
		scheduler_violations(&w.view, violations);
		for (size_t i = 0; i < w.view.n_vms; i++)
			assert_int_equal(violations[i], OBSTACLE_NONE);
		assert_true(!was_tolerant || is_n_plus_1());
		world_settle(&w);
	}
	return moves;
}

static void settles_within_the_rules(void **)
{
	size_t moves = 0, freed = 0;

	for (unsigned short seed = 0; seed < SEEDS; seed++) {
		struct situation s = generate(seed);
		bool was_tolerant = is_n_plus_1();

		moves += settle(&s);
		for (node_id_t id = 1; id <= w.view.n_nodes; id++)
			if (plan.spare & node_set_of(id))
				world_fail(&w, id);
		freed += plan.spare != 0;
		assert_true(!was_tolerant || is_n_plus_1());
	}
	assert_true(moves > SEEDS && freed > SEEDS / 10);
}

/* Noise may tip a few more moves, but moves nothing back and forth. */
static void noise_does_not_keep_vms_moving(void **)
{
	for (unsigned short seed = 0; seed < SEEDS / 10; seed++) {
		struct situation s = generate(seed);
		struct balance_vm means[WORLD_VMS];
		size_t moves = 0;

		(void)settle(&s);
		memcpy(means, loads, sizeof means);
		for (size_t round = 0; round < 60; round++) {
			for (size_t i = 0; i < w.view.n_vms; i++)
				loads[i].cpus = means[i].cpus * (float)(95 + draw(11)) / 100;
			moves += settle(&s);
		}
		assert_in_range(moves, 0, 6);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(table),
		cmocka_unit_test(settles_within_the_rules),
		cmocka_unit_test(noise_does_not_keep_vms_moving),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
