/* SPDX-License-Identifier: Apache-2.0
 * Two nodes call each other in lan, and in the network tills through the ports s0 and s1 of a switch. */
#include "net/lan/calls.h"
#include "net/lan/frame.h"
#include "net/lan/inspect.h"
#include "net/lan/links.h"

#include <unistd.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lan_fixture.h"

#define PORT "nft 'add table netdev port; add chain netdev port in { type filter hook ingress device"

static const char untried[] = "(untried)";
static const char *const lan_cards[] = {"eth0", "other0"};
static struct calls *nodes[2];
static struct calls_place places[2][2];

static bool has_no_guest(void *, const uint8_t[6])
{
	return false;
}

static struct calls_place *describe(struct calls_place *p, const char *network, const char *card, bool is_thorough)
{
	const struct inspect_link link = inspect_link(card);

	memset(p, 0, sizeof *p);
	(void)snprintf(p->network, sizeof p->network, "%s", network);
	(void)snprintf(p->card, sizeof p->card, "%s", card);
	memcpy(p->mac, link.mac, sizeof link.mac);
	p->index = link.index;
	p->mtu = link.mtu;
	p->is_lan = strcmp(network, "lan") == 0;
	p->is_bridge = strncmp(card, "br", 2) == 0;
	p->is_thorough = is_thorough;
	return p;
}

static struct calls_place *prepare(size_t node, const char *card, bool is_thorough)
{
	(void)describe(&places[node][0], "lan", lan_cards[node], is_thorough);
	return describe(&places[node][1], "tills", card, is_thorough);
}

static void start(size_t node)
{
	nodes[node] = calls_open((struct calls_guests){.has = has_no_guest});
	calls_set_secret(nodes[node], "known to both", 13);
	calls_set(nodes[node], places[node], 2, true);
}

static void start_both(bool is_thorough)
{
	(void)prepare(0, "till0", is_thorough);
	(void)prepare(1, "till1", is_thorough);
	start(0);
	start(1);
}

/* @text is a part of the doubt, `untried`, or "" for a network that is verified. */
static void await_finding(size_t node, const char *network, const char *text)
{
	struct calls_finding f = {};

	for (int i = 0; i < LAN_POLLS; i++) {
		(void)usleep(20000);
		f = calls_finding(nodes[node], network);
		if (text == untried ? f.is_untried
		    : text[0]       ? strstr(f.doubt, text) != nullptr
				    : !f.doubt[0] && !f.is_untried)
			return;
	}
	fail_msg("node %zu says of %s '%s' (untried: %d), not '%s'", node, network, f.doubt, f.is_untried, text);
}

/* The switch has the address of the gateway, which answers ARP. */
static int add_switch(void **)
{
	run("ip link add sw up type bridge && ip addr add 10.8.0.1/24 dev sw && for i in 0 1; do"
	    " ip link add s$i up master sw type veth peer name till$i && ip link set till$i up &&"
	    " echo 1 >/proc/sys/net/ipv4/conf/till$i/arp_ignore; done");
	await("bridge link | grep -c forwarding", "2", true);
	return 0;
}

static int remove_switch(void **)
{
	for (size_t i = 0; i < 2; i++)
		nodes[i] = calls_close(nodes[i]);
	run("nft flush ruleset && ip link del sw && ip link del s0 && ip link del s1");
	return 0;
}

/* Switches that let one address through, and a port in another VLAN than that of the other node. */
static void a_port_that_guests_cannot_use(void **)
{
	char own[18], command[256];

	links_address("eth0", own);
	(void)snprintf(command, sizeof command,
		       PORT " other0 priority 0; }; add rule netdev port in ether saddr != %s drop'", own);
	run(command);
	start_both(false);
	await_finding(0, "lan", "port of 'eth0' allows only one MAC address");
	await_finding(1, "lan", "");
	run("nft delete table netdev port && " PORT " till1 priority 0; policy drop; }'");
	await_finding(0, "lan", "");
	await_finding(0, "tills", "no other node is reachable on 'till0'");
	run("nft delete table netdev port");
	await_finding(0, "tills", "");
}

/* Also while the other node has not reached the level. */
static void a_network_is_untried_until_a_node_answers(void **)
{
	(void)prepare(0, "till0", true);
	start(0);
	await_finding(0, "tills", untried);
	(void)prepare(1, "till1", false);
	start(1);
	await_finding(0, "tills", "");
	await_finding(0, "lan", "");
}

static void a_low_mtu_is_its_own_node_s_fault(void **)
{
	run("ip link set till1 mtu 1400");
	start_both(true);
	await_finding(1, "tills", "'till1' has an MTU of 1400, but another node has 1500");
	await_finding(0, "tills", "");
}

/* A VLAN of a bridge is tried through a tap. One that is not in a VLAN works on any kernel. */
static void large_frames_are_tried_on_a_bridge_and_through_a_tap(void **)
{
	run("for i in 0 1; do ip link add br$i up type bridge && ip link set till$i master br$i; done &&"
	    " ip link set s1 mtu 1400");
	(void)prepare(0, "br0", true);
	memcpy(prepare(1, "br1", true)->tap, "kprobe", sizeof "kprobe");
	start(0);
	start(1);
	for (size_t i = 0; i < 2; i++)
		await_finding(i, "tills", "full-size frames");
	run("ip link set s1 mtu 1500 && ip link del kprobe");
	for (size_t i = 0; i < 2; i++)
		await_finding(i, "tills", "");
	assert_true(if_nametoindex("kprobe") != 0);
	nodes[1] = calls_close(nodes[1]);
	assert_int_equal(if_nametoindex("kprobe"), 0);
	run("ip link del br0 && ip link del br1");
}

/* The switch does not look at tags, until its port drops the VLAN. Kernels without VLANs skip this. */
static void a_vlan_of_a_bridge_is_tried(void **)
{
	if (!says("ip link add br0 type bridge vlan_filtering 1 && echo filters", "filters"))
		skip();
	run("ip link add br1 type bridge vlan_filtering 1 && for i in 0 1; do ip link set br$i up &&"
	    " ip link set till$i master br$i && bridge vlan add dev till$i vid 20; done && " PORT
	    " s1 priority 0; }; add rule netdev port in vlan id 20 drop'");
	for (size_t i = 0; i < 2; i++) {
		struct calls_place *p = prepare(i, i ? "br1" : "br0", true);

		(void)snprintf(p->tap, sizeof p->tap, "kprobe%zu", i);
		p->vlan = 20;
		start(i);
	}
	await_finding(1, "tills", "no other node is reachable on 'br1'");
	run("nft delete table netdev port");
	for (size_t i = 0; i < 2; i++)
		await_finding(i, "tills", "");
	run("ip link del br0 && ip link del br1");
}

/* It makes the gateway broadcast an ARP request every second for a while. */
static void let_gateway_ask(void)
{
	run("echo 200 >/proc/sys/net/ipv4/neigh/sw/mcast_solicit && ip neigh replace 10.8.0.99 dev sw use");
}

static void a_gateway_tells_whose_port_loses_frames(void **)
{
	run(PORT " s1 priority 0; }; add rule netdev port in numgen inc mod 5 < 2 drop'");
	let_gateway_ask();
	start_both(true);
	await_finding(1, "tills", "of the probes between 'till1' and another node were lost");
	await_finding(0, "tills", "");
}

static void isolated_ports_are_verified_by_the_gateway(void **)
{
	run("bridge link set dev s0 isolated on && bridge link set dev s1 isolated on");
	start_both(true);
	await_finding(0, "tills", "no other node is reachable");
	let_gateway_ask();
	for (size_t i = 0; i < 2; i++)
		await_finding(i, "tills", "");
}

int main(void)
{
#define WITH_SWITCH(name) cmocka_unit_test_setup_teardown(name, add_switch, remove_switch)
	const struct CMUnitTest tests[] = {
		WITH_SWITCH(a_port_that_guests_cannot_use),
		WITH_SWITCH(a_network_is_untried_until_a_node_answers),
		WITH_SWITCH(a_low_mtu_is_its_own_node_s_fault),
		WITH_SWITCH(large_frames_are_tried_on_a_bridge_and_through_a_tap),
		WITH_SWITCH(a_vlan_of_a_bridge_is_tried),
		WITH_SWITCH(a_gateway_tells_whose_port_loses_frames),
		WITH_SWITCH(isolated_ports_are_verified_by_the_gateway),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
