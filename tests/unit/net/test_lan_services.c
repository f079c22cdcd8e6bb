/* SPDX-License-Identifier: Apache-2.0
 * The kernel's part of load balancers and VPNs. tests/kernel.py also runs this on Debian's kernel. */
#include "tests/unit/net/lan_fixture.h"

#include "net/lan/links.h"
#include "net/lan/tables.h"

#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define KEY  "yAnz5TF+lXXJte14tji3zlMNq+hd2rYUIgJBgB3fBmk="
#define PEER "xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg="
#define PING "busybox ping -c 1 -W 1 10.7.0.80 2>&1; true"
#define LONG (600 * USEC_PER_SEC)

static int open_services(void **state)
{
	run("ip link set lo up");
	tables_open("/nonexistent");
	*state = lan_services_open("/nonexistent", "10.7.0.1:7443", 1);
	return 0;
}

static int close_services(void **state)
{
	(void)lan_services_close(*state);
	tables_close();
	return 0;
}

static void test_the_kernel_closes_the_gate(void **state)
{
	static struct lan_service s = {
		.name = "web",
		.holder = 1,
		.network.is_lan = true,
		.balancer = {.address = "10.7.0.80",
			     .backend_network.is_lan = true,
			     .n_ports = 1,
			     .n_backends = 1,
			     .ports = {{80, 8080, false}},
			     .backends = {{.vm = "a", .addresses = {0x0a070032}, .macs = {0x525400010203}}}}};
	int renewals = 0;

	lan_services_set(*state, &s, 1, clock_boottime() + LONG);
	await(PING, "bytes from", true);
	s.balancer.hashes_source = true;
	do { /* the gate abandons a slow renewal */
		assert_true(++renewals < LAN_POLLS);
		lan_services_set(*state, &s, 1, clock_boottime() + 5 * USEC_PER_SEC);
		(void)usleep(20000);
	} while (says("nft list ruleset | grep -Eq 'timeout [0-9]+m[^s]' && echo minutes", "minutes"));
	await("nft list ruleset", "jhash", true);
	*state = lan_services_close(*state);
	await(PING, "bytes from", false);
}

static void await_backend(struct lan_services *all, const char *wanted)
{
	static struct lan_service_state s;

	for (int i = 0; !lan_services_state(all, 0, &s) || s.n == 0 || strcmp(s.targets[0].state, wanted) != 0; i++) {
		assert_true(i < LAN_POLLS);
		(void)usleep(20000);
	}
}

/* Whether a packet of a client that the load balancer has sent to its backend can leave the node. */
static bool leaves(void)
{
	const struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(8080), .sin_addr = {htonl(0x0a070032)}};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool is_sent;

	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_MARK, &(int){0x6b700000}, sizeof(int)), 0);
	assert_int_equal(setsockopt(fd, SOL_IP, IP_RECVERR, &(int){1}, sizeof(int)), 0);
	is_sent = sendto(fd, "x", 1, 0, (const struct sockaddr *)&to, sizeof to) == 1;
	(void)close(fd);
	return is_sent;
}

static void test_another_host_with_a_backends_address_gets_no_client(void **state)
{
	static struct lan_service s = {
		.name = "web",
		.holder = 1,
		.epoch = 1,
		.network.is_lan = true,
		.balancer = {.address = "10.7.0.80",
			     .backend_network.is_lan = true,
			     .n_ports = 1,
			     .n_backends = 1,
			     .ports = {{80, 8080, true}},
			     .backends = {{.vm = "a", .addresses = {0x0a070032}, .macs = {0x525400010203}}}}};

	run("ip neigh replace 10.7.0.50 dev eth0 lladdr " MAC);
	lan_services_set(*state, &s, 1, clock_boottime() + LONG);
	await_backend(*state, "up");
	await("nft list ruleset", "jump owners", true);
	assert_true(leaves());
	run("ip neigh replace 10.7.0.50 dev eth0 lladdr " OTHER);
	assert_false(leaves());
	await_backend(*state, "down");
	assert_true(says("ip neigh show 10.7.0.50", "PERMANENT"));
	run("ip neigh replace 10.7.0.50 dev eth0 lladdr " MAC);
	await_backend(*state, "up");
	run("ip neigh del 10.7.0.50 dev eth0");
}

static void test_only_the_holder_has_peers(void **state)
{
	static struct lan_service s = {.name = "hq",
				       .is_vpn = true,
				       .holder = 1,
				       .network = {.number = 5, .subnet = "10.9.0.0/24"},
				       .vpn = {KEY, 51820, 1, {{"hq", PEER, "10.7.0.9:51820", {"172.20.0.0/16"}}}}};

	if (links_wireguard("probe", NULL) < 0)
		skip();
	run("ip link add kn5 type bridge && ip addr add 10.9.0.254/24 dev kn5 && ip link set kn5 up");
	lan_services_set(*state, &s, 1, clock_boottime() + LONG);
	await("wg show all transfer", PEER "\t0\t148", true); /* a handshake was sent */
	await("ip route show table all", "172.20.0.0/16 dev kp5n1", true);
	await("nft list ruleset", "snat to ip saddr", true);
	s.holder = 2;
	lan_services_set(*state, &s, 1, 0);
	await("ip route show table all", "172.20.0.0/16 via 10.9.0.253", true);
	assert_false(says("wg show all peers", PEER));
	lan_services_set(*state, &s, 0, 0);
	await("ip link; nft list ruleset", "kp5n1", false);
}

/* Routes and rules need no real tunnel, so a bridge and a script stand in for WireGuard. */
static char stand_in[] = "/tmp/kedge-wg-XXXXXX";

static int open_without_wireguard(void **state)
{
	char text[8192];

	assert_non_null(mkdtemp(stand_in));
	(void)snprintf(text, sizeof text, "cd %s && printf '#!/bin/sh\\necho a b\\n' >wg && chmod 755 wg", stand_in);
	run(text);
	(void)snprintf(text, sizeof text, "%s:%s", stand_in, getenv("PATH"));
	assert_int_equal(setenv("PATH", text, 1), 0);
	return open_services(state);
}

static int close_without_wireguard(void **state)
{
	char command[64];
	int rc = close_services(state);

	(void)snprintf(command, sizeof command, "rm -r %s", stand_in);
	run(command);
	return rc;
}

/* Docker's subnet on this node says nothing about the same one at the peer's site. */
static void test_a_wide_peer_leaves_local_subnets_alone(void **state)
{
	static struct lan_service s = {.name = "hq",
				       .is_vpn = true,
				       .holder = 1,
				       .network = {.number = 6, .subnet = "10.9.6.0/24"},
				       .vpn = {KEY, 51820, 1, {{"hq", PEER, "10.7.0.9:51820", {"10.0.0.0/8"}}}}};

	run("ip link add kp6n1 type bridge && ip link add kn6 up alias kedge type bridge && ip addr add 10.9.6.254/24 "
	    "dev kn6 &&"
	    " ip link add docker0 up type bridge && ip addr add 10.17.0.1/16 dev docker0");
	lan_services_set(*state, &s, 1, clock_boottime() + LONG);
	await("ip route show table 7443006", "throw 10.7.0.0/24", true);
	await("nft list ruleset", "ip daddr != 10.7.0.0/24", true);
	assert_true(says("ip route show table 7443006", "10.0.0.0/8 dev kp6n1"));
	assert_false(says("ip route show table 7443006; nft list ruleset", "10.17.0.0/16"));
	run("ip addr add 10.20.0.1/24 dev other0");
	await("ip route show table 7443006", "throw 10.20.0.0/24", true);
	run("ip addr del 10.20.0.1/24 dev other0");
	await("ip route show table 7443006; nft list ruleset", "10.20.0.0/24", false);
	lan_services_set(*state, &s, 0, 0);
	await("ip link; nft list ruleset", "kp6n1", false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_the_kernel_closes_the_gate, open_services, close_services),
		cmocka_unit_test_setup_teardown(test_another_host_with_a_backends_address_gets_no_client, open_services,
						close_services),
		cmocka_unit_test_setup_teardown(test_only_the_holder_has_peers, open_services, close_services),
		cmocka_unit_test_setup_teardown(test_a_wide_peer_leaves_local_subnets_alone, open_without_wireguard,
						close_without_wireguard),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
