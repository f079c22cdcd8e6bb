/* SPDX-License-Identifier: Apache-2.0
 * Placement situations and their outcomes. placement_world.h explains the notation. */
#include "tests/unit/node/placement_world.h"

#include "features/backup/internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

struct situation {
	const char *title, *nodes, *vms, *expected;
};

/* The node of each VM once everything has settled, or - if it waits. */
static const struct situation starts[] = {
	/* Selectors */
	{"no rule: the emptiest node", "-,-", "a on=1, b", "1 2"},
	{"zones alone change nothing", "x,x,y", "a, b", "1 2"},
	{"a listed node", "-,-,-", "a nodes=3", "3"},
	{"the emptiest listed node", "-,-,-", "a on=2, b nodes=23", "2 3"},
	{"the listed node is down", "-,- down", "a nodes=2", "-"},
	{"the listed node is full", "-,-", "a on=2 size=4, b nodes=2", "2 -"},
	{"the listed node does not exist", "-,-", "a nodes=7", "-"},
	{"a zone", "x,y", "a zone=y", "2"},
	{"one of two zones", "x,y down,z", "a zone=y zone=z", "3"},
	{"a node without a zone is in none", "-,-", "a zone=x", "-"},
	{"a label", "-,- label=gpu", "a label=gpu", "2"},
	{"all labels", "- label=p,- label=q,- label=p label=q", "a label=p label=q", "3"},
	{"label and zone", "x label=p,y,y label=p", "a label=p zone=y", "3"},
	{"failover stays in the zone", "x down,y,x", "a on=1 zone=x", "3"},
	{"no failover out of the zone", "x down,y", "a on=1 zone=x", "-"},
	{"a running VM is not moved", "-,-", "a on=1 nodes=2", "1"},
	{"a restart obeys a new rule", "-,-", "a on=1 nodes=2 restarting", "2"},
	{"a preference beats free memory", "-,- label=p", "a on=2, b prefer=p", "2 2"},
	{"the preferred node is full", "-,- label=p", "a on=2 size=4, b prefer=p", "2 1"},
	{"KVM beats a preference", "-,- label=p emulated", "a prefer=p", "1"},
	/* Rehearsals */
	{"failover avoids a failed rehearsal", "- down,-,-", "a on=1 broken=2, b on=3 size=3", "3 3"},
	{"but tries that node if it is the last", "- down,-", "a on=1 broken=2", "2"},
	{"failover prefers a verified node", "- down,-,-", "a on=1 untried=2, b on=3 size=3", "3 3"},
	{"but does not wait for one", "- down,-", "a on=1 untried=2", "2"},
	{"untried beats broken", "- down,-,-", "a on=1 broken=2 untried=3, b on=3 size=3", "3 3"},
	{"a preference beats a verification", "- down,- label=p,-", "a on=1 untried=2 prefer=p", "2"},
	{"other starts ignore what is pending", "-,-", "a untried=2, b on=1", "2 1"},
	/* Anti-affinity */
	{"apart despite free memory", "-,-", "a on=2 size=3, b apart=g, c apart=g", "2 1 2"},
	{"more members than nodes", "-,-", "a apart=g, b apart=g, c apart=g", "1 2 -"},
	{"priority decides who waits", "-", "a apart=g, b apart=g priority=1", "- 1"},
	{"other groups do not matter", "-", "a apart=g, b apart=h", "1 1"},
	{"nor do other projects", "-", "a apart=g, b apart=g project=p", "1 1"},
	{"nor stopped members", "-", "a apart=g stopped, b apart=g", "- 1"},
	{"failover avoids the member", "- down,-,-", "a on=1 apart=g, b on=2 apart=g, c on=3 size=3", "3 2 3"},
	{"hard: no failover next to it", "- down,-", "a on=1 apart=g, b on=2 apart=g", "- 2"},
	{"soft: failover next to it", "- down,-", "a on=1 apart=g soft, b on=2 apart=g soft", "2 2"},
	{"soft: the fewest members", "-,-",
	 "a on=1 apart=g soft, b on=1 apart=g soft, c on=2 size=3 apart=g soft, d apart=g soft", "1 1 2 2"},
	{"the strictest member decides", "-", "a apart=g, b apart=g soft", "1 -"},
	{"different zones", "x,x,y", "a apart=g zones, b apart=g zones", "1 3"},
	{"more members than zones", "x,x", "a apart=g zones, b apart=g zones", "1 -"},
	{"a node without a zone is its own", "-,-", "a apart=g zones, b apart=g zones", "1 2"},
	{"soft: zones, then nodes", "x,x,y", "a apart=g soft zones, b apart=g soft, c apart=g soft", "1 3 2"},
	{"a frozen member keeps its zone", "x down,x", "a on=1 disk=1 apart=g zones, b apart=g", "- -"},
	{"failover beats a migration", "- down,-,-", "a on=1 apart=g, b on=2 to=3 apart=g", "3 2"},
	/* Affinity */
	{"together", "-,-", "a with=g, b with=g", "1 1"},
	{"joins the running member", "-,-", "a on=2 with=g, b with=g", "2 2"},
	{"hard: its node is full", "-,-", "a on=2 size=4 with=g, b with=g", "2 -"},
	{"soft: its node is full", "-,-", "a on=2 size=4 with=g soft, b with=g soft", "2 1"},
	{"the first heeds all selectors", "-,-", "a with=g, b with=g nodes=2", "2 2"},
	{"and all disks", "- down,-,-", "a on=1 with=g, b on=1 with=g disk=13", "3 3"},
	{"and the total size", "-,-", "a on=1 size=2, b with=g disk=12, c with=g size=2", "1 2 2"},
	{"and all anti-affinity", "-,-", "a on=1 apart=h, b on=2 size=2, c with=g, d with=g apart=h", "1 2 2 2"},
	{"a group fails over together", "- down,-,-", "a on=1 with=g, b on=1 with=g", "2 2"},
	{"or as far as it fits", "- down,-", "a on=1 with=g, b on=1 with=g, c on=2 size=3", "2 - 2"},
	{"leaves a drained node", "- drained,-", "a on=1 with=g restarting, b on=1 with=g", "2 1"},
	{"the same zone", "x,y,y", "a on=2 size=4 with=g zones, b with=g zones", "2 3"},
	{"another project is not drawn", "-,-", "a on=2 with=g, b with=g project=p", "2 1"},
	/* Start order */
	{"waits for its dependency", "-", "a after=b, b", "- 1"},
	{"and for the delay", "-", "a after=b, b on=1 ran=9", "- 1"},
	{"starts after the delay", "-", "a after=b, b on=1 ran=10", "1 1"},
	{"waits for all", "-", "a after=b after=c, b on=1 ran=10, c", "- 1 1"},
	{"but not beyond the timeout", "-", "a after=b waited=60, b size=9", "1 -"},
	{"waits for health", "-", "a well=b, b on=1 ran=10", "- 1"},
	{"starts after a healthy VM", "-", "a well=b, b on=1 ran=10 healthy", "1 1"},
	{"waits for a job", "-", "a after=missing done=b, b on=1 ran=10 healthy", "- 1"},
	{"starts after a job", "-", "a done=b, b stopped", "1 -"},
	{"waits for a failed job", "-", "a done=b, b stopped failed", "- -"},
	{"conditions time out", "-", "a done=b well=c waited=60, b stopped failed, c on=1 ran=10", "1 - 1"},
	{"conditions delay no failover", "- down,-", "a on=1 well=b done=b, b on=1", "2 2"},
	{"a stopped dependency", "-", "a after=b, b stopped", "1 -"},
	{"a missing dependency", "-", "a after=b", "1"},
	{"one in another project", "-", "a after=b, b project=p", "1 1"},
	{"applies after a power loss", "-", "a on=1 restarting after=b, b on=1 restarting", "- 1"},
	{"never delays a failover", "- down,-", "a on=1 after=b, b on=1", "2 2"},
	/* Preemption */
	{"only by consent", "-", "a on=1 size=4, b priority=1", "1 -"},
	{"a lower priority yields", "-", "a on=1 size=4 preemptible, b priority=1", "- 1"},
	{"but not immediately", "-", "a on=1 size=4 preemptible, b priority=1 waited=2", "1 -"},
	{"an equal one does not", "-", "a on=1 size=4 preemptible, b", "1 -"},
	{"nor another project", "-", "a on=1 size=4 preemptible, b priority=1 project=p", "1 -"},
	{"free capacity comes first", "-,-", "a on=1 size=4 preemptible, b priority=1", "1 2"},
	{"not in vain", "-", "a on=1 preemptible, b on=1 size=3, c size=2 priority=1", "1 1 -"},
	{"the lowest priority yields", "-,-",
	 "a on=1 size=4 preemptible priority=1, b on=2 size=4 preemptible, c priority=2", "1 - 2"},
	{"several yield", "-", "a on=1 size=2 preemptible, b on=1 size=2 preemptible, c size=3 priority=1", "- - 1"},
	{"a small one is spared", "-,-", "a on=1 preemptible, b on=1 size=3 preemptible, c size=3 priority=1 nodes=1",
	 "1 2 1"},
	{"only where the disks are", "-,-", "a on=1 size=4 preemptible, b on=2 size=4 preemptible, c priority=1 disk=2",
	 "1 - 2"},
	{"for a failover", "- down,-", "a on=1 priority=1 waited=0, b on=2 size=4 preemptible", "2 -"},
	{"not its own dependency", "-", "a on=1 size=4 preemptible ran=10, b priority=1 after=a", "1 -"},
	{"nor its affinity group", "-", "a on=1 size=4 preemptible with=g, b priority=1 with=g", "1 -"},
	/* Flapping */
	{"a flapping node is avoided", "- flapping,-", "a on=2 size=3, b", "2 2"},
	{"even if it is preferred", "- flapping label=p,-", "a prefer=p", "2"},
	{"but used as a last resort", "- flapping,-", "a on=2 size=4, b", "2 1"},
	{"and keeps its VMs", "- flapping,-", "a on=1", "1"},
};

/* The same for new VMs, which are planned before any replica has moved. */
static const struct situation first_starts[] = {
	{"affinity heeds a selector", "x,x,y,y", "a new disk=12 with=g, b new disk=34 with=g zone=y", "3 3"},
	{"in either order", "x,x,y,y", "a new disk=34 with=g zone=y, b new disk=12 with=g", "3 3"},
	{"anti-affinity heeds a selector", "-,-", "a new disk=1 apart=g, b new disk=1 apart=g nodes=1", "2 1"},
	{"in either order", "-,-", "a new disk=1 apart=g nodes=1, b new disk=1 apart=g", "1 2"},
	{"two members need two nodes", "-,-,-", "a apart=g, b apart=g nodes=12, c apart=g nodes=12", "3 1 2"},
	{"a member needs the zone", "x,x,y", "a new disk=12 apart=g zones, b apart=g nodes=2", "3 2"},
	{"both need the same node", "-,-", "a new disk=1 apart=g nodes=1, b apart=g nodes=1", "1 -"},
	{"soft: heeds a selector", "-,-", "a apart=g soft, b apart=g soft nodes=1", "2 1"},
	{"soft: nodes", "-,-,-", "a new disk=1 apart=g soft, b new disk=1 apart=g soft, c new disk=1 apart=g soft",
	 "1 2 3"},
	{"soft: zones", "x,x,y,y", "a new disk=21 apart=g soft zones, b new disk=21 apart=g soft", "2 3"},
	{"soft: affinity", "-,-", "a new disk=1 with=g soft, b new disk=2 with=g soft", "1 1"},
	{"a flapping node", "- flapping,-", "a new disk=1", "2"},
	{"no copy for free memory", "-,-", "a on=1, b new disk=1 apart=g soft", "1 1"},
	{"nor without a rule", "- emulated,-", "a new disk=1", "1"},
	{"no wait for a full node", "- flapping,- full", "a new disk=1", "1"},
	{"nor beyond the timeout", "- flapping,-", "a new=120 disk=1", "1"},
	{"nor for a later start", "- flapping,-", "a disk=1", "1"},
	{"nor for a failover", "- down,- flapping,-", "a new on=1 disk=12", "2"},
};

/* Why the first VM waits. */
static const struct situation reasons[] = {
	{"replica", "- flapping,-", "a new disk=1", "a replica is being prepared on a more suitable node"},
	{"affinity", "-,-", "a with=g nodes=2, b with=g stopped, c on=1 with=g",
	 "its affinity with VM 'c' leaves no usable node; move or stop that VM, or relax the rule"},
	{"anti-affinity", "-,-,-", "a apart=g nodes=2, b on=1 apart=g, c on=2 apart=g, d on=3 apart=g",
	 "its anti-affinity with VM 'c' leaves no usable node; move or stop that VM, or relax the rule"},
};

/* The nodes that store each VM's disk. */
static const struct situation replicas[] = {
	{"no rule: nothing moves", "x,x,y", "a on=1 disk=12", "12"},
	{"follow the selector", "-,-,-", "a on=1 disk=12 nodes=13", "13"},
	{"move completely", "-,-,-,-", "a disk=12 nodes=34", "34"},
	{"are never reduced", "-,-,-", "a on=1 disk=12 nodes=1", "12"},
	{"the running VM keeps its own", "-,-,-", "a on=1 disk=12 nodes=23", "123"},
	{"follow a preference", "-,-,- label=p", "a on=1 disk=12 prefer=p", "13"},
	{"spread over zones", "x,x,y", "a on=1 disk=12 spread", "13"},
	{"three in two zones", "x,x,x,y", "a on=1 disk=123 spread", "124"},
	{"the selector beats spreading", "x,x,y", "a on=1 disk=12 spread zone=x", "12"},
	{"the other zone is full", "x,x,y full", "a on=1 disk=12 spread", "12"},
	{"a reboot moves nothing", "x,y down,y", "a on=1 disk=12 spread", "12"},
	{"avoid the other member", "-,-,-", "a on=1 disk=12 apart=g, b on=2 disk=12 apart=g", "13 23"},
	{"unless the rule is soft", "-,-,-", "a on=1 disk=12 apart=g soft, b on=2 disk=12 apart=g soft", "12 12"},
	{"a group shares its nodes", "-,-,-", "a on=1 disk=12 with=g, b on=1 disk=13 with=g", "12 12"},
	{"go to the running group", "-,-,-", "a on=3 with=g, b disk=1 with=g", "- 3"},
};

/* The target of a live migration of the first VM. */
static const struct situation migrations[] = {
	{"obeys the selector", "-,-,-", "a on=1 nodes=13", "3"},
	{"obeys anti-affinity", "-,-", "a on=1 apart=g, b on=2 apart=g", "-"},
	{"avoids another migration", "-,-,-", "a on=1 apart=g, b on=2 to=3 apart=g", "-"},
	{"may stay in its own zone", "x,y,x", "a on=1 apart=g zones, b on=2 apart=g", "3"},
	{"does not split a group", "-,-", "a on=1 with=g, b on=1 with=g", "-"},
	{"reunites a group", "-,-,-", "a on=1 with=g, b on=3 with=g", "3"},
	{"a drain suits the whole group", "- drained,-,-", "a on=1 with=g, b on=1 with=g disk=13", "3"},
	{"and follows its first VM", "- drained,-,-", "a on=1 with=g, b on=1 to=3 with=g", "3"},
	{"avoids a flapping node", "-,- flapping,-", "a on=1", "3"},
};

/* What keeps the first VM from each node. */
static const struct situation verdicts[] = {
	{"nodes", "- down,- drained,-", "a", "down drained -"},
	{"rules", "-,-,-,-", "a nodes=234 apart=g with=h, b on=2 apart=g, c on=4 with=h",
	 "selector anti-affinity affinity -"},
	{"resources", "-,-", "a disk=2, b on=2 size=4", "disks capacity"},
};

/* If node 1 fails: the VMs that stop, and the size of those that only lack capacity. */
static const struct situation losses[] = {
	{"the only standby has failed its rehearsal", "-,-", "a on=1 broken=2", "1 0"},
	{"another standby has not", "-,-,-", "a on=1 broken=2", "0 0"},
	{"the standby has no carrier", "-,- unplugged", "a on=1 nic, b on=1", "1 0"},
	{"a pending rehearsal is no loss", "-,-", "a on=1 untried=2", "0 0"},
	{"enough capacity", "-,-", "a on=1 size=2, b on=2 size=2", "0 0"},
	{"fragmented capacity", "-,-,-", "a on=1 size=3, b on=2 size=2, c on=3 size=2", "1 3"},
	{"a pending start counts", "-,-", "a on=1 size=3, b size=2", "1 3"},
	{"a pending stop too", "-,-", "a on=1 size=3, b on=2 size=2 stopped", "0 0"},
	{"preemptible VMs are reserve", "-,-", "a on=1 priority=1, b on=2 size=4 preemptible", "0 0"},
	{"a single replica", "-,-", "a on=1 disk=1", "1 0"},
	{"a hard rule", "-,-", "a on=1 nodes=1", "1 0"},
};

static void add_nodes(node_set_t nodes, struct buf *text)
{
	buf_printf(text, "%s", nodes ? " " : " -");
	for (node_id_t node = 1; node <= WORLD_NODES; node++)
		if (nodes & node_set_of(node))
			buf_printf(text, "%u", node);
}

static void run_starts(struct world *w, struct buf *text)
{
	world_settle(w);
	for (size_t i = 0; i < w->view.n_vms; i++) {
		char reason[REASON_BYTES_MAX];

		add_nodes(node_set_of(world_node_of(w, i)), text);
		scheduler_explain(&w->view, i, reason);
		assert_int_equal(reason[0] != '\0', w->vms[i].run && !world_node_of(w, i));
	}
}

static void run_first_starts(struct world *w, struct buf *text)
{
	for (size_t i = 0; i < w->view.n_vms; i++) {
		world_settle(w);
		world_settle_replicas(w);
	}
	run_starts(w, text);
	world_settle_replicas(w);
	for (size_t i = 0; i < w->view.n_vms; i++)
		assert_int_equal(w->disks[i].n_replicas, w->disks[i].wanted);
}

static void run_reasons(struct world *w, struct buf *text)
{
	char reason[REASON_BYTES_MAX];

	scheduler_explain(&w->view, 0, reason);
	buf_printf(text, " %s", reason);
}

static void run_replicas(struct world *w, struct buf *text)
{
	world_settle_replicas(w);
	world_settle(w);
	world_settle_replicas(w);
	for (size_t i = 0; i < w->view.n_vms; i++) {
		node_set_t nodes = 0;

		for (size_t k = 0; k < w->disks[i].n_replicas; k++)
			nodes |= node_set_of(w->disks[i].replicas[k].node);
		add_nodes(nodes, text);
	}
}

static void run_migrations(struct world *w, struct buf *text)
{
	add_nodes(node_set_of(scheduler_migration_target(&w->view, &(struct scheduler_migration){0})), text);
}

static void run_verdicts(struct world *w, struct buf *text)
{
	struct scheduler_verdict found[NODES_MAX];

	scheduler_judge(&w->view, 0, found);
	for (size_t i = 0; i < w->view.n_nodes; i++)
		buf_printf(text, " %s", found[i].obstacle ? scheduler_obstacle_code(found[i].obstacle) : "-");
}

static void run_losses(struct world *w, struct buf *text)
{
	struct node_losses found;

	node_forecast_losses(&w->view, &found);
	buf_printf(text, " %zu %u", found.of[1].vms, (unsigned)(found.of[1].shortfall_bytes >> 30));
}

static void check(const struct situation *table, size_t n, void (*run)(struct world *w, struct buf *text))
{
	unsigned failures = 0;

	for (const struct situation *s = table; s < table + n; s++) {
		struct buf text = {0};
		struct world w;

		world_parse(s->nodes, s->vms, &w);
		run(&w, &text);
		buf_append(&text, "", 1);
		if (strcmp((char *)text.data + 1, s->expected) != 0) {
			print_error("%s: expected %s, got%s\n", s->title, s->expected, (char *)text.data);
			failures++;
		}
		buf_free(&text);
	}
	assert_int_equal(failures, 0);
}

static void test_starts(void **)
{
	check(starts, ARRAY_LEN(starts), run_starts);
	check(first_starts, ARRAY_LEN(first_starts), run_first_starts);
	check(reasons, ARRAY_LEN(reasons), run_reasons);
}

static void test_replicas(void **)
{
	check(replicas, ARRAY_LEN(replicas), run_replicas);
}

static void test_migrations(void **)
{
	check(migrations, ARRAY_LEN(migrations), run_migrations);
}

static void test_verdicts(void **)
{
	check(verdicts, ARRAY_LEN(verdicts), run_verdicts);
}

static void test_losses(void **)
{
	check(losses, ARRAY_LEN(losses), run_losses);
}

static void a_slow_victim_causes_no_further_preemption(void **)
{
	struct scheduler_move moves[MOVES_PER_STEP];
	struct world w;

	world_parse("-,-", "a on=1 size=4 preemptible, b on=2 size=4 preemptible, c priority=1, d priority=1", &w);
	assert_int_equal(scheduler_plan(&w.view, moves, MOVES_PER_STEP), 1);
	assert_string_equal(moves->reason, "preempted by VM 'c'");
	w.vms[moves->vm].busy = true;
	assert_int_equal(scheduler_plan(&w.view, moves, MOVES_PER_STEP), 0);
	w.vms[0].busy = false;
	w.vms[1].ending = true;
	assert_int_equal(scheduler_plan(&w.view, moves, MOVES_PER_STEP), 0);
}

static void flapping_begins_and_expires(void **)
{
	/* One tick for each character, with a limit of 3 failures and a period of 5 ticks. */
	const char *down = "xxx.x.....x.x.x......x";
	const char *flap = "..............xxxxx...";
	struct scheduler_flaps flaps = {0};

	for (usec_t t = 0; down[t]; t++)
		assert_int_equal(scheduler_is_flapping(&flaps, down[t] == 'x', t, 3, 5), flap[t] == 'x');
	assert_false(scheduler_is_flapping(&flaps, true, strlen(down), 0, 5));
}

/* Does a VM that is restored under the name @as keep @rule? */
static bool survives_restore(const char *rule, const char *as)
{
	const struct definition_changes changes = {.name = as, .network = ""};
	struct buf point = {0}, document = {0}, images = {0};
	struct command_restore_begin begin = {0};
	struct pack p = {.out = &point};
	struct unpack in, out;
	bool survives;

	pack_map(&p);
	pack_kv_str(&p, "uuid", "");
	pack_kv_str(&p, "mac", "");
	pack_kv_str(&p, "machine", "");
	pack_key(&p, "vm");
	pack_map(&p);
	pack_kv_str(&p, "name", "a");
	pack_kv_bool(&p, "run", true);
	pack_key(&p, "placement");
	pack_map(&p);
	pack_kv_str(&p, rule, "any");
	for (int depth = 3; depth > 0; depth--)
		pack_end(&p);
	assert_int_equal(unpack_open(&in, point.data, point.len), 0);
	assert_int_equal(definition_restore(in.root, &changes, &(struct pack){.out = &document}, &begin, &images, NULL),
			 0);
	assert_int_equal(unpack_open(&out, document.data, document.len), 0);
	survives = unpack_key(unpack_key(out.root, "placement"), rule) != NULL;
	unpack_free(&in);
	unpack_free(&out);
	buf_free(&point);
	buf_free(&document);
	buf_free(&images);
	return survives;
}

static void a_restored_copy_leaves_its_groups(void **)
{
	assert_true(survives_restore("anti-affinity", ""));
	assert_false(survives_restore("anti-affinity", "copy"));
	assert_false(survives_restore("nodes", ""));
	assert_true(survives_restore("node-labels", "copy"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_starts),
		cmocka_unit_test(test_replicas),
		cmocka_unit_test(test_migrations),
		cmocka_unit_test(test_verdicts),
		cmocka_unit_test(test_losses),
		cmocka_unit_test(a_slow_victim_causes_no_further_preemption),
		cmocka_unit_test(flapping_begins_and_expires),
		cmocka_unit_test(a_restored_copy_leaves_its_groups),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
