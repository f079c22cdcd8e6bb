/* SPDX-License-Identifier: Apache-2.0
 * Addresses that belong to their segment, and a node whose gateway is its own guest. The test plays the guests. */
#include "net/lan/links.h"
#include "net/lan/next_hop.h"

#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "lan_fixture.h"

#define GATEWAY "10.7.0.254"
#define DETOURS "ip route show proto 75; ip -6 route show proto 75"

struct node {
	struct lan *lan;
	char device[IFNAMSIZ];
	int tap;
};

static void start_agent(struct node *n, const struct lan_given *given, size_t count)
{
	static const struct lan_network networks[] = {{.name = "alias", .card = "eth0"},
						      {.name = "cell", .card = "cell0"}};

	n->lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	lan_set_networks(n->lan, networks, ARRAY_LEN(networks));
	lan_set_given(n->lan, given, count);
	lan_watch(n->lan, "fw", n->device, MAC, "");
	lan_guests_adopted(n->lan);
}

static struct node start(const char *interface, const struct lan_given *given, size_t count)
{
	struct lan_place place = {0};
	struct node n = {0};

	text_fit(place.card, sizeof place.card, interface);
	lan_device("/d/libvirt", "fw", 0, n.device);
	assert_int_equal(lan_device_make(n.device, &place, MAC, "fw", NULL), 0);
	assert_int_equal(lan_device_guard(n.device, MAC, &no_limits, NULL), 0);
	n.tap = open_tap(n.device);
	assert_int_equal(lan_device_up(n.device, NULL), 0);
	start_agent(&n, given, count);
	await("nft list ruleset", "elements = { " MAC " }", true);
	return n;
}

static void stop(struct node *n)
{
	lan_unwatch(n->lan, "fw");
	await("ip link", "kedge host-to-VM", false);
	lan_device_remove(n->device);
	assert_null(lan_close(n->lan));
	(void)close(n->tap);
}

/* The guest uses @address until the node has a neighbour entry for it. */
static void use(const struct node *n, const char *address)
{
	char command[96];

	(void)snprintf(command, sizeof command, "ip neigh show %s nud permanent", address);
	for (int i = 0; !says(command, MAC); i++) {
		assert_true(i < LAN_POLLS);
		ask(n->tap, MAC, address);
		(void)usleep(20000);
	}
}

static uint64_t next_hop_to(const char *address)
{
	struct sockaddr_storage ends[2] = {{.ss_family = AF_INET}, {.ss_family = AF_INET}};

	assert_int_equal(inet_pton(AF_INET, "10.7.0.1", &((struct sockaddr_in *)&ends[0])->sin_addr), 1);
	assert_int_equal(inet_pton(AF_INET, address, &((struct sockaddr_in *)&ends[1])->sin_addr), 1);
	return lan_next_hop(&ends[0], &ends[1]);
}

static int set_up_cell(void **state)
{
	int rc = set_up(state);

	if (rc == 0)
		run("ip link add cell0 up type veth peer name cell1 && ip link set cell1 up &&"
		    " ip addr add 192.168.0.2/24 dev cell0");
	return rc;
}

static void prefixes_contain_by_bits(void **)
{
	static const char *const invalid[] = {"", "10.0.0/8", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/-1", "::/129"};
	struct lan_prefix outer, inner;
	char text[LAN_PREFIX_BYTES_MAX];

	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		assert_false(lan_prefix_parse(invalid[i], &outer));
	assert_true(lan_prefix_parse("10.0.0.16/28", &outer) && lan_prefix_parse("10.0.0.31/32", &inner));
	assert_true(lan_prefix_contains(&outer, &inner) && !lan_prefix_contains(&inner, &outer));
	lan_prefix_format(&inner, text);
	assert_string_equal(text, "10.0.0.31");
	assert_true(lan_prefix_parse("10.0.0.32", &inner) && !lan_prefix_overlaps(&outer, &inner));
	assert_true(lan_prefix_parse("::/0", &outer) && !lan_prefix_contains(&outer, &inner));
}

static void only_those_who_list_an_extra_address_share_it(void **)
{
	const struct lan_given a = {.vm = "a", .address = "10.7.0.5", .extra = {"10.7.0.9", "10.7.1.0/24"}};
	const struct lan_given b = {.vm = "b", .extra = {"10.7.0.0/24"}}, c = {.vm = "c", .forwards = true};

	assert_false(lan_given_reserves(&a, &a, "10.7.0.5"));
	assert_true(lan_given_reserves(&a, &b, "10.7.0.5"));
	assert_false(lan_given_reserves(&a, &b, "10.7.0.9"));
	assert_true(lan_given_reserves(&a, &c, "10.7.0.9"));
	assert_false(lan_given_reserves(&a, &c, "10.7.1.3"));
	assert_false(lan_given_reserves(&c, &a, ""));
}

static void extra_addresses_may_overlap(void **)
{
	static const struct lan_limits limits = {
		.address = "10.7.0.5",
		.options = {.n_extra = 4, .extra = {"10.7.0.0/24", "10.7.0.9", "10.7.0.9", "fd00::/64"}}};
	struct node n = start("eth0", NULL, 0);
	struct err e = {0};

	if (lan_device_guard(n.device, MAC, &limits, &e) < 0)
		fail_msg("%s", e.text);
	use(&n, "10.7.0.77");
	stop(&n);
}

static void an_address_is_reserved_in_its_segment(void **)
{
	const struct lan_given given[] = {{.vm = "a", .network = "alias", .address = "10.7.0.11"},
					  {.vm = "b", .network = "cell", .address = "10.7.0.22"},
					  {.vm = "c", .network = "lan", .extra = {"10.7.0.33"}}};
	struct node n = start("eth0", given, ARRAY_LEN(given));

	await("nft list ruleset", "elements = { 10.7.0.11, 10.7.0.33 }", true);
	use(&n, "10.7.0.22");
	lan_set_networks(
		n.lan, (struct lan_network[]){{.name = "alias", .card = "cell0"}, {.name = "cell", .card = "eth0"}}, 2);
	await("nft list ruleset", "elements = { 10.7.0.22, 10.7.0.33 }", true);
	stop(&n);
}

static void a_guest_captures_no_address_of_another_network(void **)
{
	struct node n = start("cell0", NULL, 0);

	use(&n, "10.7.0.50");
	use(&n, "192.168.0.10");
	assert_true(says("ip route get 10.7.0.50", "dev eth0"));
	assert_false(says("ip route get 192.168.0.10", "dev cell0"));
	stop(&n);
}

static void only_a_router_becomes_the_gateway(void **)
{
	struct lan_given fw = {.vm = "fw", .network = "lan", .mac = MAC, .address = GATEWAY};
	struct node n;

	run("ip route add default via " GATEWAY " && ip route add 192.0.2.7 via " GATEWAY " &&"
	    " ip route add 128.0.0.0/1 via 192.168.0.1 && ip route add 100.0.0.0/8 via 192.168.0.1 &&"
	    " ip route add 100.0.0.0/8 via " GATEWAY " metric 5");
	n = start("eth0", &fw, 1);
	use(&n, "10.7.0.60");
	ask(n.tap, MAC, GATEWAY);
	use(&n, "10.7.0.61");
	assert_true(says("ip route get " GATEWAY, "dev eth0"));

	fw.forwards = true;
	lan_set_given(n.lan, &fw, 1);
	use(&n, GATEWAY);
	await("ip route get 8.8.8.8", "via " GATEWAY " dev k", true);
	await("ip route get 192.0.2.7", "via " GATEWAY " dev k", true);
	assert_true(says("ip route get 8.8.8.8", "src 10.7.0.1"));
	assert_int_equal(next_hop_to("8.8.8.8"), lan_mac_number(MAC));
	assert_true(says("ip route get 10.7.0.2", "dev eth0"));
	assert_true(says("ip route get 200.0.0.1", "dev cell0"));
	assert_true(says("ip route get 100.0.0.1", "dev cell0"));

	assert_null(lan_close(n.lan));
	start_agent(&n, &fw, 1);
	use(&n, "10.7.0.62");
	assert_true(says("ip route get 8.8.8.8", "via " GATEWAY " dev k"));
	run("ip route del 192.0.2.7 via " GATEWAY " dev eth0");
	await(DETOURS, "192.0.2.7", false);

	fw.forwards = false;
	lan_set_given(n.lan, &fw, 1);
	await(DETOURS, "via", false);
	fw.forwards = true;
	lan_set_given(n.lan, &fw, 1);
	use(&n, GATEWAY);
	await(DETOURS, "via", true);
	stop(&n);
	assert_true(says("ip route get 8.8.8.8", "via " GATEWAY " dev eth0"));
	run("ip route flush scope global");
}

static void ipv6_routes_follow_the_router(void **)
{
	const struct lan_given fw = {.vm = "fw", .network = "lan", .mac = MAC, .forwards = true, .extra = {"fe80::1"}};
	char own[IFNAMSIZ];
	struct node n;

	run("ip addr add fd00::1/64 dev eth0 nodad && ip -6 route add default via fe80::1 dev eth0 &&"
	    " ip route add fd01::/64 via fe80::5054:ff:fe01:203 dev eth0 && ip route add fd02::7 via fd00::fe &&"
	    " ip route add fd03::/64 via fe80::2 dev eth0");
	n = start("eth0", &fw, 1);
	await("ip route get 2001:db8::1", "via fe80::1 dev k", true);
	await("ip route get fd01::1", "via fe80::5054:ff:fe01:203 dev k", true);
	assert_true(says("ip route get fd03::1", "dev eth0"));
	assert_true(says("ip route get fd02::7", "dev eth0"));
	lan_device("/d/libvirt", "/eth0", 0, own);
	assert_int_equal(links_reach(own, "fd00::fe", MAC, NULL), 0);
	await("ip route get fd02::7", "via fd00::fe dev k", true);
	assert_true(says("ip route get fd02::7", "src fd00::1"));
	links_leave(own, "fd00::fe");
	await("ip route get fd02::7", "dev eth0", true);
	stop(&n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(prefixes_contain_by_bits),
		cmocka_unit_test(only_those_who_list_an_extra_address_share_it),
		cmocka_unit_test(extra_addresses_may_overlap),
		cmocka_unit_test(an_address_is_reserved_in_its_segment),
		cmocka_unit_test(a_guest_captures_no_address_of_another_network),
		cmocka_unit_test(only_a_router_becomes_the_gateway),
		cmocka_unit_test(ipv6_routes_follow_the_router),
	};

	return cmocka_run_group_tests(tests, set_up_cell, tear_down);
}
