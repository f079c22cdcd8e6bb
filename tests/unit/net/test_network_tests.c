/* SPDX-License-Identifier: Apache-2.0
 * A node's tests of overlays, DNS and the default route, in a network namespace. The test gives the ticks, and plays
 * the DNS server. */
#include "net/lan/gateway_test.h"
#include "net/lan/heartbeat.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <arpa/inet.h>
#include <poll.h>
#include <unistd.h>

#include <cmocka.h>

#include "lan_fixture.h"

#define BOTH    3
#define WAIT_MS 60000
#define SILENCE (-1)

static void exchange(struct heartbeat h[2])
{
	heartbeat_tick(&h[0], "one", BOTH);
	heartbeat_tick(&h[1], "two", BOTH);
}

static void await_contact(struct heartbeat h[2])
{
	for (int i = 0; i == 0 || h[0].unconfirmed[2] || h[1].unconfirmed[1]; i++) {
		assert_true(i < LAN_POLLS);
		exchange(h);
		(void)usleep(20000);
	}
}

static void both_ends_notice_a_loss_and_its_direction(void **)
{
	struct heartbeat h[2] = {0};

	run("ip link add one address 0a:6b:00:00:05:01 type veth peer name two address 0a:6b:00:00:05:02 &&"
	    " ip link set one up && ip link set two up");
	await_contact(h);
	run("nft 'add table netdev cut; add chain netdev cut in { type filter hook ingress device two priority 0; "
	    "policy "
	    "drop; }'");
	for (int i = 0; i < HEARTBEAT_LOST - 1; i++)
		exchange(h);
	assert_int_equal(heartbeat_unreached(&h[0]) | heartbeat_unreached(&h[1]), 0);
	for (int i = 0; !heartbeat_unreached(&h[0]) || heartbeat_unheard(&h[0]); i++) {
		assert_true(i < LAN_POLLS);
		exchange(h);
	}
	assert_int_equal(heartbeat_unreached(&h[0]), 2);
	assert_int_equal(heartbeat_unreached(&h[1]), 1);
	assert_int_equal(heartbeat_unheard(&h[1]), 1);

	heartbeat_tick(&h[1], "two", 2); /* the other node has gone down */
	assert_int_equal(heartbeat_unreached(&h[1]), 0);
	run("nft delete table netdev cut");
	await_contact(h);
	heartbeat_close(&h[0]);
	heartbeat_close(&h[1]);
}

static int open_server(void)
{
	const struct sockaddr_in at = {
		.sin_family = AF_INET, .sin_port = htons(DNS_PORT), .sin_addr = {htonl(INADDR_LOOPBACK)}};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (const struct sockaddr *)&at, sizeof at), 0);
	return fd;
}

/* Respond to the query of @t with @code, and wait until that has arrived. */
static void respond(int server, const struct dns_test *t, int code)
{
	struct sockaddr_in from;
	uint8_t packet[64];
	ssize_t n = recvfrom(server, packet, sizeof packet, 0, (struct sockaddr *)&from, &(socklen_t){sizeof from});

	assert_true(n > 12);
	if (code == SILENCE)
		return;
	packet[3] = (uint8_t)code;
	assert_int_equal(sendto(server, packet, (size_t)n, 0, (struct sockaddr *)&from, sizeof from), n);
	assert_int_equal(poll(&(struct pollfd){.fd = t->fd, .events = POLLIN}, 1, WAIT_MS), 1);
}

static void a_silent_dnsmasq_fails_after_several_queries(void **)
{
	struct dns_test t = {0};
	int server = open_server(), queries = 0;

	for (; !dns_test_has_failed(&t); queries++) {
		assert_true(queries < 10);
		dns_test_tick(&t, INADDR_LOOPBACK);
		respond(server, &t, SILENCE);
	}
	assert_true(queries > 5);
	dns_test_tick(&t, INADDR_LOOPBACK);
	respond(server, &t, 0);
	dns_test_tick(&t, INADDR_LOOPBACK);
	assert_true(t.has_passed && !dns_test_has_failed(&t));
	dns_test_close(&t);
	(void)close(server);
}

/* Returns the number of queries. */
static int pass(struct upstream_test *t, int server, int ticks, int code)
{
	int queries = 0;

	while (ticks-- > 0) {
		upstream_test_tick(t, INADDR_LOOPBACK);
		if (t->is_waiting)
			respond(server, &t->dns, code);
		queries += t->is_waiting;
	}
	return queries;
}

/* The nodes' queries are out of step. Neither may report success while the other reports a lack. */
static void an_outage_of_the_site_accuses_no_node(void **)
{
	int server = open_server();

	for (int offset = 0; offset < 16; offset++) {
		struct upstream_test t[2] = {0};

		(void)pass(&t[0], server, 20, 0);
		(void)pass(&t[1], server, 20 + offset, 0);
		for (int tick = 0; tick < 120; tick++)
			for (int i = 0; i < 2; i++) {
				(void)pass(&t[i], server, 1, tick < 60 ? SILENCE : 0);
				assert_false(upstream_test_result(&t[0]).has_dns &&
					     upstream_test_result(&t[1]).lacks_dns);
				assert_false(upstream_test_result(&t[1]).has_dns &&
					     upstream_test_result(&t[0]).lacks_dns);
				assert_true(tick != 59 || upstream_test_result(&t[i]).lacks_dns);
			}
		assert_true(upstream_test_result(&t[0]).has_dns);
		assert_in_range(pass(&t[0], server, 150, 0), 9, 11);
		upstream_test_close(&t[0]);
		upstream_test_close(&t[1]);
	}
	(void)close(server);
}

static void a_refusal_and_the_default_route_are_noticed(void **)
{
	struct upstream_test t = {0};
	int server = open_server();

	(void)pass(&t, server, 1, 5);
	assert_false(upstream_test_result(&t).lacks_route || upstream_test_result(&t).is_refused);
	(void)pass(&t, server, 5, 5);
	assert_true(upstream_test_result(&t).lacks_route && upstream_test_result(&t).is_refused);
	run("ip route add default via 10.7.0.254");
	(void)pass(&t, server, 5, 5);
	assert_true(upstream_test_result(&t).has_route);
	upstream_test_close(&t);
	(void)close(server);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(both_ends_notice_a_loss_and_its_direction),
		cmocka_unit_test(a_silent_dnsmasq_fails_after_several_queries),
		cmocka_unit_test(an_outage_of_the_site_accuses_no_node),
		cmocka_unit_test(a_refusal_and_the_default_route_are_noticed),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
