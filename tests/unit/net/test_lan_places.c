/* SPDX-License-Identifier: Apache-2.0
 * Networks in which guests would be in the wrong place, or would not be heard: each is named with its remedy. */
#include "net/lan/lan_internal.h"
#include "net/lan/links.h"
#include "net/lan/passage.h"
#include "net/lan/tables.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "lan_fixture.h"

/* Its device is made once, by whoever needs it first. Kernels without VLANs say so. */
static void a_vlan_on_a_card(void **)
{
	const struct lan_network network = {.name = "tills", .card = "eth0", .vlan = 20};
	struct lan_place place = {0};
	char device[IFNAMSIZ];
	struct err e = {0};
	int rc = lan_find_network(&network, "10.7.0.1:7443", &place, &e), tap;

	if (rc == -EOPNOTSUPP) {
		assert_string_equal(e.text, "this kernel does not support VLANs (module 8021q)");
		skip();
	}
	if (rc < 0)
		fail_msg("%s", e.text);
	assert_string_equal(place.card, "eth0.20");
	assert_int_equal(lan_find_network(&network, "10.7.0.1:7443", &place, &e), 0);
	run("ip link del eth0.20 && ip link add link eth0 name mine type vlan id 20");
	assert_int_equal(lan_find_network(&network, "10.7.0.1:7443", &place, &e), 0);
	assert_string_equal(place.card, "mine");

	/* What a guest there says leaves the card with the tag, and nobody else hears it. */
	run("ip link add link other0 name there type vlan id 20 && ip link set there up && ip addr add 10.9.0.1/24 dev "
	    "there");
	lan_device("/d/libvirt", "web", 0, device);
	assert_int_equal(lan_device_make(device, &place, MAC, "web", &e), 0);
	assert_int_equal(lan_device_guard(device, MAC, &no_limits, &e), 0);
	tap = open_tap(device);
	assert_int_equal(lan_device_up(device, &e), 0);
	for (int i = 0; i < 100; i++) {
		ask(tap, MAC, "10.9.0.7");
		(void)usleep(20000);
	}
	assert_true(count("there") >= 100);
	lan_device_remove(device);
	run("ip link del mine && ip link del there");
	(void)close(tap);
}

/* ---- bridges ---- */

static int open_port(const char *device)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);

	(void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", device);
	assert_true(fd >= 0 && ioctl(fd, TUNSETIFF, &request) == 0);
	return fd;
}

static void is_refused(const struct lan_network *network, const char *why)
{
	struct lan_place place;
	struct err e = {0};

	assert_true(lan_find_network(network, "10.7.0.1:7443", &place, &e) < 0);
	if (!strstr(e.text, why))
		fail_msg("'%s' does not say '%s'", e.text, why);
}

/* A bridge that keeps guests waiting, or that would put them into the wrong VLAN, is none for them. */
static void a_bridge_that_guests_cannot_use(void **)
{
	struct lan_network network = {.name = "tills", .is_bridge = true, .card = "bridge0", .vlan = 20};
	struct lan_place place;
	struct err e = {0};

	run("ip link add name bridge0 type bridge && ip link add port0 type veth peer name port1 &&"
	    " ip link set port0 master bridge0 && ip link set port0 up && ip link set port1 up");
	is_refused(&network, "'bridge0' is down: ip link set bridge0 up");
	run("ip link set bridge0 up");
	is_refused(&network, "does not filter VLANs, so VMs would not be in VLAN 20: ip link set bridge0 type bridge "
			     "vlan_filtering 1");
	network.vlan = 0;
	assert_int_equal(lan_find_network(&network, "10.7.0.1:7443", &place, &e), 0);
	run("ip link set bridge0 type bridge stp_state 1");
	is_refused(&network, "ip link set bridge0 type bridge stp_state 0");
	network.is_bridge = false;
	is_refused(&network, "'bridge0' is a bridge; use bridge: bridge0");
	(void)snprintf(network.card, sizeof network.card, "port0");
	is_refused(&network, "'port0' is a port of 'bridge0'; use bridge: bridge0");
	run("ip link del bridge0 && ip link del port0");
	is_refused(&network, "interface 'port0' does not exist");
}

/* Did @address ask for somebody there, without a tag? */
static bool hears(int tap, const char *address)
{
	uint8_t frame[256], from[4];
	bool found = false;
	ssize_t n;

	assert_int_equal(inet_pton(AF_INET, address, from), 1);
	while ((n = read(tap, frame, sizeof frame)) > 0)
		found |= n >= HEADER + 42 && memcmp(frame + HEADER + 12, "\x08\x06", 2) == 0 &&
			 memcmp(frame + HEADER + 28, from, 4) == 0;
	return found;
}

static void check_trunk(const char *device)
{
	static const struct lan_limits trunk = {.options = {.n_trunk = 2, .trunk = {{19, 22}, {40, 40}}}};
	struct err e = {0};
	char show[96];

	(void)snprintf(show, sizeof show, "bridge vlan show dev %s | xargs", device);
	assert_int_equal(lan_device_guard(device, MAC, &trunk, &e), 0);
	assert_true(says(show, " 19 20 PVID Egress Untagged 21 22 40"));
	assert_true(lan_trunk_announce(device, MAC, &trunk.options, &e) < 0 && strstr(e.text, "vid 40"));
	assert_int_equal(lan_device_guard(device, MAC, &no_limits, &e), 0);
	assert_false(says(show, " 19 ") || says(show, "Untagged 21"));
}

/* From its first frame on the guest is in its VLAN, and in no other. */
static void a_vlan_of_a_bridge(void **)
{
	const struct lan_network network = {.name = "tills", .is_bridge = true, .card = "bridge0", .vlan = 20};
	const struct lan_place other = {.is_bridge = true, .card = "bridge0", .vlan = 30};
	struct lan_place place = {0};
	char device[IFNAMSIZ];
	struct err e = {0};
	int tap;

	run("ip link add name bridge0 type bridge && ip link add port0 type veth peer name port1 &&"
	    " ip link set port0 master bridge0 && ip link set port0 up && ip link set port1 up &&"
	    " ip addr add 10.8.0.1/24 dev port1 && ip link set bridge0 up");
	if (says("ip link set bridge0 type bridge vlan_filtering 1 2>&1 || echo no", "no")) {
		run("ip link del bridge0 && ip link del port0");
		skip();
	}
	is_refused(&network, "no port of bridge 'bridge0' is in VLAN 20: bridge vlan add dev port0 vid 20");
	run("bridge vlan add dev port0 vid 10-29 && ip link add link port1 name there type vlan id 20 &&"
	    " ip link set there up && ip addr add 10.9.0.1/24 dev there");
	assert_int_equal(lan_find_network(&network, "10.7.0.1:7443", &place, &e), 0);
	lan_device("/d/libvirt", "web", 0, device);
	if (lan_device_make(device, &place, MAC, "web", &e) < 0 || lan_device_guard(device, MAC, &no_limits, &e) < 0)
		fail_msg("%s", e.text);
	assert_true(lan_device_is(device, &place, MAC));
	assert_false(lan_device_is(device, &other, MAC));
	assert_false(lan_device_is(device, NULL, MAC));
	tap = open_port(device);
	assert_int_equal(lan_device_up(device, &e), 0);

	run("busybox arping -c 2 -I there 10.9.0.9 >/dev/null; true");
	assert_true(hears(tap, "10.9.0.1"));
	run("busybox arping -c 2 -I port1 10.8.0.9 >/dev/null; true");
	assert_false(hears(tap, "10.8.0.1"));
	for (int i = 0; i < 100; i++) {
		ask(tap, MAC, "10.9.0.7");
		(void)usleep(10000);
	}
	assert_true(count("there") >= 100);
	check_trunk(device);
	assert_true(lan_device_is(device, &place, MAC));
	lan_device_remove(device);
	assert_int_equal(if_nametoindex(device), 0);
	(void)close(tap);

	/* The device of a VLAN as its port makes all of the bridge a part of it. */
	run("ip link set bridge0 type bridge vlan_filtering 0 && ip link set there master bridge0");
	assert_int_equal(lan_find_network(&network, "10.7.0.1:7443", &place, &e), 0);
	assert_int_equal(place.vlan, 0);
	run("ip link del bridge0 && ip link del port0");
}

/* It wants an address (@from 68), or is given one (67). */
static void lease(int tap, const char *mac, uint8_t from)
{
	uint8_t frame[HEADER + 300] = {0}, *p = frame + HEADER;

	memset(p, 0xff, 6);
	assert_int_equal(sscanf(mac, "%hhx:%hhx:%hhx:%hhx:%hhx:%hhx", &p[6], &p[7], &p[8], &p[9], &p[10], &p[11]), 6);
	memcpy(p + 12, "\x08\x00\x45", 3);
	p[23] = 17;
	p[35] = from;
	memcpy(p + 70, p + 6, 6);
	assert_int_equal(write(tap, frame, sizeof frame), sizeof frame);
}

static void await_network_doubt(struct lan *lan, const char *text)
{
	char doubt[REASON_BYTES_MAX] = "";

	for (int i = 0; i < LAN_POLLS; i++) {
		lan_network_doubt(lan, 0, doubt);
		if (text[0] ? strstr(doubt, text) != NULL : doubt[0] == '\0')
			return;
		(void)usleep(20000);
	}
	fail_msg("it says '%s' and not '%s'", doubt, text);
}

/* What no other way finds out is found by its effect. */
static void a_guest_gets_no_address(void **)
{
	char device[IFNAMSIZ], doubt[REASON_BYTES_MAX];
	struct err e = {0};
	struct lan *lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	int tap;

	lan_device("/d/libvirt", "web", 0, device);
	assert_int_equal(lan_device_make(device, &eth0, MAC, "web", &e), 0);
	assert_int_equal(lan_device_guard(device, MAC, &no_limits, &e), 0);
	tap = open_tap(device);
	assert_int_equal(lan_device_up(device, &e), 0);
	lan_watch(lan, "web", device, MAC, "");
	(void)heard(lan, tap, MAC, "10.7.0.57");
	await_network_doubt(lan, "");
	for (int i = 0; i < 4; i++)
		lease(tap, MAC, 68);
	await_network_doubt(lan, "DHCP requests from VMs on 'eth0' get no response; check the DHCP server");
	lease(tap, MAC, 67);
	await_network_doubt(lan, "");
	for (int i = 0; i < 4; i++)
		lease(tap, MAC, 68);
	await_network_doubt(lan, "get no response");
	lan_set_static(lan, true);
	await_network_doubt(lan, "");
	lan_set_static(lan, false);
	await_network_doubt(lan, "get no response");
	ask(tap, MAC, "10.7.0.57"); /* it has been given a static address */
	await_network_doubt(lan, "");
	for (int i = 0; i < 4; i++)
		lease(tap, MAC, 68);
	await_network_doubt(lan, "get no response");
	/* A managed network. This comes last, because it reads what only the LAN's thread may use. */
	assert_true(lan_doubt_leases(lan, &(struct lan_network){.number = 5}, &eth0, doubt));
	assert_non_null(strstr(doubt, "in the host firewall"));
	assert_null(lan_close(lan));
	lan_device_remove(device);
	(void)close(tap);
}

/* ---- what a node finds out by itself ---- */

#define DOCKER \
	"nft 'add table ip filter; add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }'"

/* The node's own address is on it, so it is good enough for guests that have nowhere else to go. */
static void a_node_on_a_slow_bridge(void **)
{
	struct lan *lan;

	run("ip link add name bridge0 type bridge stp_state 1 && ip link set bridge0 up && ip addr add 10.8.0.1/24 dev "
	    "bridge0");
	lan = lan_open("/d/libvirt", "10.8.0.1:7443", notify, NULL);
	await_network_doubt(lan, "ip link set bridge0 type bridge stp_state 0");
	assert_null(lan_close(lan));
	run("ip link del bridge0");
}

/* Docker's firewall drops what is forwarded, with br_netfilter also from port to port of a bridge. */
static void a_firewall_that_drops_guests(void **)
{
	const struct passage p = {.devices = {"kpass0", "kpass1"}};

	run("ip link add name bridge0 type bridge && ip link set bridge0 up && ip addr add 10.9.0.1/24 dev bridge0 &&"
	    " echo 1 >/proc/sys/net/ipv4/ip_forward");
	assert_true(passage_through(&p, "bridge0", 0));
	assert_true(passage_out(&p, "bridge0", "10.9.0.200", "eth0"));
	run(DOCKER);
	for (int i = 0; passage_out(&p, "bridge0", "10.9.0.200", "eth0"); i++) /* an inconclusive probe passes */
		assert_true(i < LAN_PROBES);
	if (access("/proc/sys/net/bridge", F_OK) == 0) {
		for (int i = 0; passage_through(&p, "bridge0", 0); i++)
			assert_true(i < LAN_PROBES);
		run("echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables");
		assert_true(passage_through(&p, "bridge0", 0));
		run("echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables");
	}
	for (size_t i = 0; i < 2; i++) { /* as ufw, which passes pings, but with one protocol more */
		run(i ? "nft 'flush chain ip filter FORWARD; add rule ip filter FORWARD ip protocol { icmp, udp } "
			"accept'"
		      : "nft 'add rule ip filter FORWARD ip protocol { icmp, tcp } accept'");
		for (int k = 0; passage_out(&p, "bridge0", "10.9.0.200", "eth0"); k++)
			assert_true(k < LAN_PROBES);
	}
	run("nft 'add rule ip filter FORWARD iifname bridge0 accept'");
	assert_true(passage_through(&p, "bridge0", 0));
	assert_true(passage_out(&p, "bridge0", "10.9.0.200", "eth0"));
	assert_int_equal(if_nametoindex("kpass0") + if_nametoindex("kpass1"), 0);
	assert_false(says("ip route; ip neigh", "192.0.2"));
	run("nft delete table ip filter && ip link del bridge0");
}

/* The number of interfaces that were created during one look at bridge0, which is made due. */
static unsigned probe(struct lan *lan, char doubt[REASON_BYTES_MAX])
{
	const struct lan_network network = {.number = 1, .subnet = "10.9.0.0/24"};
	const struct lan_place place = {.card = "bridge0", .is_bridge = true};
	unsigned indexes[2];

	for (size_t i = 0; i < ARRAY_LEN(lan->tried); i++)
		lan->tried[i].next = 0;
	for (size_t i = 0; i < 2; i++) {
		run("ip link add name marker type bridge");
		indexes[i] = if_nametoindex("marker");
		run("ip link del marker");
		if (i == 0)
			lan_doubt_place(lan, &network, &place, doubt);
	}
	return indexes[1] - indexes[0] - 1;
}

static void only_a_changed_firewall_is_probed_again(void **)
{
	struct lan lan = {.run = "/d/libvirt", .listen = "10.7.0.1:7443", .lock = PTHREAD_MUTEX_INITIALIZER};
	char doubt[REASON_BYTES_MAX];

	run("ip link add name bridge0 type bridge && ip link set bridge0 up && ip addr add 10.9.0.1/24 dev bridge0 &&"
	    " echo 1 >/proc/sys/net/ipv4/ip_forward");
	assert_true(tables_open("/d/libvirt"));
	assert_true(probe(&lan, doubt) > 0);
	for (int i = 0; probe(&lan, doubt) > 0; i++)
		assert_true(i < LAN_PROBES);
	assert_int_equal(probe(&lan, doubt), 0);
	run(DOCKER);
	assert_true(probe(&lan, doubt) > 0);
	run("nft delete table ip filter && ip link del bridge0");
	tables_close();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_vlan_on_a_card),
		cmocka_unit_test(a_bridge_that_guests_cannot_use),
		cmocka_unit_test(a_vlan_of_a_bridge),
		cmocka_unit_test(a_guest_gets_no_address),
		cmocka_unit_test(a_node_on_a_slow_bridge),
		cmocka_unit_test(a_firewall_that_drops_guests),
		cmocka_unit_test(only_a_changed_firewall_is_probed_again),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
