/* SPDX-License-Identifier: Apache-2.0
 * Which node the leader finds at fault for a network, and what that means after a failure. */
#include "agent/node/network_faults.h"
#include "agent/scheduler/scheduler.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define N1 1
#define N2 2
#define N3 4

static struct network_reports site(void)
{
	return (struct network_reports){.nodes = {[1].name = "n1", [2].name = "n2", [3].name = "n3"}};
}

static void lose(struct network_reports *r, node_id_t from, node_id_t to)
{
	r->nodes[from].unreached |= node_set_of(to);
	r->nodes[to].unreached |= node_set_of(from);
	r->nodes[to].unheard |= node_set_of(from);
}

static struct peer_wait judge(const struct network_reports *r, node_id_t node, uint32_t lacks)
{
	struct peer_wait w = {
		.unreached = r->nodes[node].unreached, .unheard = r->nodes[node].unheard, .port = 7443, .lacks = lacks};

	network_faults_judge(&w, node, r);
	return w;
}

static void expect(const struct network_reports *r, node_id_t node, uint32_t lacks, const char *text)
{
	const struct peer_wait w = judge(r, node, lacks);

	if (text[0] ? !strstr(w.text, text) : w.text[0])
		fail_msg("n%u has '%s' instead of '%s'", node, w.text, text);
}

static void a_node_that_reports_nothing_cuts_nothing(void **)
{
	struct network_reports r = site();

	r.nodes[1].unreached = r.nodes[1].unheard = N2 | N3;
	expect(&r, 1, 0, "");
	assert_int_equal(judge(&r, 1, 0).cut_from, 0);
}

static void the_node_that_has_lost_more_peers_is_at_fault(void **)
{
	struct network_reports r = site();

	lose(&r, 2, 1);
	lose(&r, 2, 3);
	expect(&r, 2, 0, "overlay traffic to node n1 and 1 more is lost; allow UDP port 7443 in this node's firewall");
	expect(&r, 1, 0, "");
	expect(&r, 3, 0, "");
	assert_int_equal(judge(&r, 1, 0).cut_from, N2);
}

static void among_equals_it_is_the_receiver_or_both(void **)
{
	struct network_reports r = site();

	lose(&r, 1, 2);
	expect(&r, 1, 0, "");
	expect(&r, 2, 0, "from node n1 is lost; allow UDP port 7443 into this node and out of that one");
	lose(&r, 2, 1);
	expect(&r, 1, 0, "with node n2 is lost; allow UDP port 7443 on both nodes");
	expect(&r, 2, 0, "with node n1 is lost");
	expect(&r, 3, 0, "");
}

static void an_isolated_site_is_not_broken(void **)
{
	const uint32_t all = UPSTREAM_ROUTE | UPSTREAM_DNS | UPSTREAM_RESOLVER;
	struct network_reports r = site();

	expect(&r, 1, all, "");
	r.upstream = UPSTREAM_ROUTE;
	expect(&r, 1, all, "no default route");
	expect(&r, 1, UPSTREAM_DNS, "");      /* the site's line is down */
	expect(&r, 1, UPSTREAM_RESOLVER, ""); /* or it resolves only its own names */
	r.upstream |= UPSTREAM_DNS;
	expect(&r, 1, UPSTREAM_RESOLVER, "has no DNS server");
	expect(&r, 1, UPSTREAM_DNS, "do not respond");
	assert_false(judge(&r, 1, UPSTREAM_RESOLVER).is_everywhere);
}

static void a_cut_explains_missing_leases_but_hides_no_other_fault(void **)
{
	struct network_reports r = site();
	struct peer_wait w = {.text = "local", .unreached = N1, .unheard = N1};

	lose(&r, 1, 2);
	r.upstream = UPSTREAM_ROUTE;
	assert_false(judge(&r, 2, UPSTREAM_ROUTE).is_cut);
	network_faults_judge(&w, 2, &r);
	assert_string_equal(w.text, "local");
	assert_false(w.is_cut);
	w.is_dhcp = true;
	network_faults_judge(&w, 2, &r);
	assert_true(w.is_cut && !w.is_dhcp);
}

static void a_cut_ends_with_its_other_nodes(void **)
{
	struct scheduler_node node = {
		.node = 2, .doubts = NETWORK_BIT(0) | NETWORK_BIT(1), .cuts = NETWORK_BIT(1), .cut_from = N1 | N3};

	scheduler_forget_cuts(&node, 1, N1);
	assert_true(node.doubts == (NETWORK_BIT(0) | NETWORK_BIT(1)));
	scheduler_forget_cuts(&node, 1, N1 | N3);
	assert_true(node.doubts == NETWORK_BIT(0));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_node_that_reports_nothing_cuts_nothing),
		cmocka_unit_test(the_node_that_has_lost_more_peers_is_at_fault),
		cmocka_unit_test(among_equals_it_is_the_receiver_or_both),
		cmocka_unit_test(an_isolated_site_is_not_broken),
		cmocka_unit_test(a_cut_explains_missing_leases_but_hides_no_other_fault),
		cmocka_unit_test(a_cut_ends_with_its_other_nodes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
