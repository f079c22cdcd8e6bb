/* SPDX-License-Identifier: Apache-2.0
 * When the leader takes a node to have lost power. */
#include "agent/node/node_internal.h"
#include "store/history/interruptions.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#define AT(seconds) ((usec_t)(seconds) * USEC_PER_SEC)

static usec_t now_cb(void *)
{
	return AT(100);
}

/* The node's last request to this one came at 80 s. By its own report, it failed between 81 s and 99 s. */
static struct instance_end end_if_leading_since(usec_t since)
{
	const struct peer_stopped report = {
		.cause = CAUSE_NODE_POWER, .wall = AT(100), .ended_wall = AT(81), .uncertainty = AT(18)};
	struct node *n = xcalloc(1, sizeof *n);
	struct instance_end end;

	n->env.now = n->env.wall = now_cb;
	n->config.timing = &timing_lan;
	n->leader.since = since;
	n->leader_nodes[2].before_at = AT(80);
	end = node_read_end(n, 2, &report);
	free(n);
	return end;
}

static void the_last_request_bounds_the_time(void **)
{
	struct instance_end end = end_if_leading_since(AT(70));

	assert_int_equal(end.at, AT(80));
	assert_int_equal(end.uncertainty, timing_lan.lease);
}

static void a_request_in_an_earlier_term_does_not(void **)
{
	struct instance_end end = end_if_leading_since(AT(95));

	assert_int_equal(end.at, AT(81));
	assert_int_equal(end.uncertainty, AT(18));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_last_request_bounds_the_time),
		cmocka_unit_test(a_request_in_an_earlier_term_does_not),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
