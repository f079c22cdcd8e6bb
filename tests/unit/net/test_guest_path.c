/* SPDX-License-Identifier: Apache-2.0
 * A health check reaches the guest's NIC and nothing else. Runs in its own network namespace. */
#include "lan_fixture.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct lan_path path;

static int find(const char *address)
{
	return lan_guest_path("guest", MAC, address, &path, NULL);
}

static void test_bridge(void **)
{
	run("ip link add br0 up type bridge && ip link add guest type veth peer name inside &&"
	    " ip link set guest master br0 up && ip link set inside up &&"
	    " ip addr add 10.8.0.1/24 dev br0 && ip addr add fd08::1/64 dev br0 nodad &&"
	    " ip route add 10.9.0.0/24 via 10.8.0.5 && ip neigh add 10.8.0.6 dev br0 lladdr " OTHER " &&"
	    " for a in 10.8.0.1 10.8.0.5 10.9.0.5 fd08::1 fd08::5; do ip neigh add $a dev br0 lladdr " MAC "; done");
	await("ip link show br0", "state UP", true);
	await("ip -6 route show table local", "fd08::1", true);
	assert_int_equal(find("fd08::5"), 0);
	assert_int_equal(find("10.8.0.5"), 0);
	assert_string_equal(path.interface, "br0");
	assert_string_equal(path.source, "10.8.0.1");

	assert_int_equal(find("10.8.0.1"), -ENETUNREACH); /* the node */
	assert_int_equal(find("fd08::1"), -ENETUNREACH);
	assert_int_equal(find("127.0.0.1"), -ENETUNREACH);
	assert_int_equal(find("10.8.0.255"), -ENETUNREACH);
	assert_int_equal(find("10.9.0.5"), -ENETUNREACH); /* behind a router */
	assert_int_equal(find("10.7.0.5"), -ENETUNREACH); /* on another interface */
	assert_int_equal(find("10.8.0.6"), -EADDRINUSE);
	assert_int_equal(find("10.8.0.7"), -EHOSTDOWN);

	run("ip -6 route add default dev br0 && ip neigh add ::ffff:10.8.0.1 dev br0 lladdr " MAC);
	assert_int_equal(find("::ffff:10.8.0.1"), -ENETUNREACH); /* connect() would treat it as IPv4 */
	run("ip link set guest down");
	assert_int_equal(find("10.8.0.5"), -ENETUNREACH);
}

static void test_firewall(void **)
{
	const struct lan_rule rules[] = {
		{.in = false},
		{.in = true, .is_udp = true, .first = 80, .last = 80},
		{.in = true, .net = "fd00::/8"},
		{.in = true, .net = "10.8.0.0/25", .first = 80, .last = 81},
	};

	assert_true(lan_rules_admit(rules, 1, "10.8.0.1", 80));
	assert_false(lan_rules_admit(rules, 3, "10.8.0.1", 80));
	assert_true(lan_rules_admit(rules, 3, "fd08::1", 80));
	assert_true(lan_rules_admit(rules, 4, "10.8.0.1", 80));
	assert_false(lan_rules_admit(rules, 4, "10.8.0.1", 82));
	assert_false(lan_rules_admit(rules, 4, "10.8.0.129", 80));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_bridge),
		cmocka_unit_test(test_firewall),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
