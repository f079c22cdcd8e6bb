/* SPDX-License-Identifier: Apache-2.0
 * Guests' cards on the node's own: real devices in a network namespace of this test, which plays the guest. */
#include "net/lan/links.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "lan_fixture.h"
#include "who_has.h"

static void the_card_is_the_one_with_the_address(void **)
{
	struct lan_place place = {0};
	struct err e = {0};

	assert_int_equal(lan_find("10.7.0.1:7443", &place, &e), 0);
	assert_string_equal(place.card, "eth0");
	assert_false(place.is_bridge);
	assert_int_equal(lan_find("127.0.0.1:7443", &place, &e), -ENODEV);
	assert_non_null(strstr(e.text, "loopback"));
	assert_int_equal(lan_find("10.7.0.9:7443", &place, &e), -ENODEV);
	run("ip link add name bridge0 type bridge && ip addr add 10.8.0.1/24 dev bridge0");
	assert_int_equal(lan_find("10.8.0.1:7443", &place, &e), 0);
	assert_true(place.is_bridge);
	run("ip link del dev bridge0");
}

/* Nobody takes note of it. */
static void unheard(struct lan *lan, int tap, const char *mac, const char *address)
{
	struct lan_event ev;

	for (int i = 0; i < 10; i++) {
		ask(tap, mac, address);
		(void)usleep(20000);
	}
	assert_false(lan_poll(lan, &ev));
}

static void a_guest_is_heard_and_reached(void **)
{
	char device[IFNAMSIZ], other[IFNAMSIZ];
	struct err e = {0};
	struct lan *lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	struct lan_event ev;
	int tap;

	lan_device("/d/libvirt", "web", 0, device);
	lan_device("/d/libvirt", "web", 1, other);
	assert_string_not_equal(device, other);
	lan_device("/e/libvirt", "web", 0, other);
	assert_string_not_equal(device, other);
	if (lan_device_make(device, &eth0, MAC, "web", &e) < 0 || lan_device_guard(device, MAC, &no_limits, &e) < 0)
		fail_msg("%s", e.text);
	tap = open_tap(device);
	assert_true(tap >= 0);
	assert_int_equal(lan_device_up(device, &e), 0);
	lan_protect(lan, 2, "10.7.0.2");
	lan_watch(lan, "web", device, MAC, "");
	await("nft list ruleset", "elements = { " MAC " }", true);

	ev = heard(lan, tap, MAC, "10.7.0.57");
	unheard(lan, tap, OTHER, "10.7.0.66"); /* does not get through */
	unheard(lan, tap, MAC, "10.7.0.2");    /* is another node's */
	assert_string_equal(ev.vm, "web");
	assert_string_equal(ev.device, device);
	assert_string_equal(ev.address, "10.7.0.57");
	assert_true(says("ip route get 10.7.0.57", "src 10.7.0.1"));
	assert_false(says("ip route get 10.7.0.57", "dev eth0"));
	assert_true(says("ip route get 10.7.0.2", "dev eth0"));
	assert_true(says("ip neigh", "10.7.0.57 dev "));

	run("ip link set eth0 down && ip link set eth0 up");
	(void)heard(lan, tap, MAC, "10.7.0.58"); /* what was sent while it came up is lost */

	lan_unwatch(lan, "web");
	await("ip route get 10.7.0.57", "dev eth0", true);
	lan_device_remove(device);
	assert_int_equal(if_nametoindex(device), 0);
	await("nft list ruleset", "table", false);
	assert_null(lan_close(lan));
	(void)close(tap);
}

/* The machine has no part in a guest's card, also while nobody has it open, and its own device for guests is theirs
 * alone: else the network would learn the node's address at the wrong place. */
static void the_network_learns_one_place(void **)
{
	char device[IFNAMSIZ], left[IFNAMSIZ], card[18], command[128];
	struct err e = {0};
	struct lan *lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	int tap, others = -1;

	lan_device("/d/libvirt", "web", 0, device);
	lan_device("/d/libvirt", "gone", 0, left);
	assert_int_equal(lan_device_make(device, &eth0, MAC, "web", &e), 0);
	assert_int_equal(lan_device_make(left, &eth0, OTHER, "gone", &e), 0);
	assert_true(if_nametoindex(device) >= 1 << 24); /* /dev/tapN is one name for all namespaces */
	tap = open_tap(device);
	assert_int_equal(lan_device_up(device, &e), 0);
	assert_int_equal(lan_device_up(left, &e), 0);
	lan_watch(lan, "web", device, MAC, "");
	(void)heard(lan, tap, MAC, "10.7.0.57");
	links_address("eth0", card);
	for (int i = 0; i < LAN_PROBES && others < 0; i++)
		others = others_that_have("other0", "0e:00:00:00:00:01", "10.7.0.1", card);
	assert_int_equal(others, 0);
	(void)snprintf(command, sizeof command, "ip link set %s arp on", left);
	run(command); /* the control */
	for (int i = 0; others_that_have("other0", "0e:00:00:00:00:01", "10.7.0.1", card) <= 0; i++)
		assert_true(i < LAN_PROBES);
	lan_device_remove(left);
	lan_unwatch(lan, "web");
	lan_device_remove(device);
	assert_null(lan_close(lan));
	(void)close(tap);
}

/* Containers have a /dev in which nobody makes the file that libvirt opens. */
static void a_dev_without_the_kernel(void **)
{
	pid_t pid = fork();
	char device[IFNAMSIZ], name[32];
	int status;

	if (pid == 0) {
		lan_device("/d/libvirt", "web", 0, device);
		if (unshare(CLONE_NEWNS) < 0 || mount("", "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 ||
		    mount("sysfs", "/sys", "sysfs", 0, NULL) < 0 || mount("tmpfs", "/dev", "tmpfs", 0, NULL) < 0 ||
		    lan_device_make(device, &eth0, MAC, "web", NULL) < 0 || open_tap(device) < 0)
			_exit(1);
		(void)snprintf(name, sizeof name, "/dev/tap%u", if_nametoindex(device));
		lan_device_remove(device);
		_exit(access(name, F_OK) == 0 ? 2 : 0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
}

/* Is there a frame from @mac? */
static bool gets_from(int tap, const char *mac)
{
	uint8_t frame[1600], from[6];
	bool found = false;
	ssize_t n;

	assert_int_equal(sscanf(mac, "%hhx:%hhx:%hhx:%hhx:%hhx:%hhx", &from[0], &from[1], &from[2], &from[3], &from[4],
				&from[5]),
			 6);
	while ((n = read(tap, frame, sizeof frame)) > 0)
		found |= n > HEADER + 12 && memcmp(frame + HEADER + 6, from, 6) == 0;
	return found;
}

/* What changes at the node's card while guests are on it: addresses, also where the machine answers for each at its own
 * device only, and the size of frames. Neighbours that look for a guest by IPv6 ask by multicast. */
static void a_card_that_changes(void **)
{
	char device[IFNAMSIZ], node[IFNAMSIZ], own[18], command[128];
	struct err e = {0};
	struct lan *lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	int tap;

	lan_device("/d/libvirt", "web", 0, device);
	assert_int_equal(lan_device_make(device, &eth0, MAC, "web", &e), 0);
	tap = open_tap(device);
	assert_int_equal(lan_device_up(device, &e), 0);
	lan_watch(lan, "web", device, MAC, "");
	(void)heard(lan, tap, MAC, "10.7.0.57");

	run("ip addr add fd07::1/64 dev eth0 nodad && ip addr add 10.7.0.5/24 dev eth0");
	await("ip -o addr | grep '/128.* k\\|k.*/128'", "fd07::1", true);
	run("ip addr del fd07::1/64 dev eth0 && ip addr del 10.7.0.5/24 dev eth0");
	await("ip -o addr", "fd07::1", false);
	await("ip -o addr", "10.7.0.5", false);
	await("ip route get 10.7.0.57", "dev k", true);

	run("echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore");
	lan_device("/d/libvirt", "/eth0", 0, node);
	links_address(node, own);
	(void)gets_from(tap, own);
	for (int i = 0; !gets_from(tap, own); i++) {
		assert_true(i < LAN_PROBES);
		ask(tap, MAC, "10.7.0.57");
		(void)usleep(500000);
	}
	run("echo 0 >/proc/sys/net/ipv4/conf/all/arp_ignore");

	run("ip link set eth0 mtu 1400 && ip link set eth0 mtu 1500");
	(void)snprintf(command, sizeof command, "ip link show %s", device);
	await(command, "mtu 1500", true);

	links_address("other0", own);
	(void)gets_from(tap, own);
	for (int i = 0; !gets_from(tap, own); i++) { /* ping fails at once while its source address is tentative */
		assert_true(i < LAN_PROBES);
		run("busybox ping -6 -c 1 -W 1 ff02::1:ff00:57%other0 >/dev/null 2>&1; sleep 0.5");
	}
	lan_unwatch(lan, "web");
	lan_device_remove(device);
	assert_null(lan_close(lan));
	(void)close(tap);
}

/* Given an address, it speaks as no other, and others do not speak as it; what it sends in a VLAN goes nowhere. */
static void a_guest_has_limits(void **)
{
	const struct lan_limits own = {
		.address = "10.7.0.57",
		.n = 4,
		.rules = {{.in = true, .first = 22, .last = 22},
			  {.in = true, .net = "fd00::/8", .is_udp = true, .first = 53, .last = 60},
			  {.in = true, .net = "10.7.0.0/24"},
			  {.net = "10.7.0.9", .first = 80, .last = 80}}};
	const struct lan_given given[] = {{.vm = "web", .address = "10.7.0.57"}, {.vm = "web", .address = "fd00::1"}};
	char device[IFNAMSIZ];
	struct err e = {0};
	struct lan *lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	int tap;

	lan_device("/d/libvirt", "web", 0, device);
	assert_int_equal(lan_device_make(device, &eth0, MAC, "web", &e), 0);
	if (lan_device_guard(device, MAC, &own, &e) < 0)
		fail_msg("%s", e.text);
	tap = open_tap(device);
	assert_int_equal(lan_device_up(device, &e), 0);
	lan_set_given(lan, given, 2);
	lan_watch(lan, "web", device, MAC, "");
	await("nft list ruleset", "elements = { " MAC " }", true);
	(void)heard(lan, tap, MAC, "10.7.0.57");
	unheard(lan, tap, MAC, "10.7.0.58");
	lan_unwatch(lan, "web");

	assert_int_equal(lan_device_guard(device, MAC, &no_limits, &e), 0);
	lan_watch(lan, "other", device, MAC, "");
	await("nft list ruleset", "elements = { 10.7.0.57 }", true);
	(void)heard(lan, tap, MAC, "10.7.0.59");
	unheard(lan, tap, MAC, "10.7.0.57");
	lan_device_remove(device);
	assert_null(lan_close(lan));
	(void)close(tap);
}

/* Another machine got the address that the guest had: this node must find it where it is. */
static void an_address_changes_hands(void **)
{
	char one[IFNAMSIZ], two[IFNAMSIZ];
	struct err e = {0};
	struct lan *lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	int taps[2];

	lan_device("/d/libvirt", "one", 0, one);
	lan_device("/d/libvirt", "two", 0, two);
	assert_int_equal(lan_device_make(one, &eth0, MAC, "one", &e), 0);
	assert_int_equal(lan_device_make(two, &eth0, OTHER, "two", &e), 0);
	assert_int_equal(lan_device_guard(one, MAC, &no_limits, &e), 0);
	assert_int_equal(lan_device_guard(two, OTHER, &no_limits, &e), 0);
	taps[0] = open_tap(one);
	taps[1] = open_tap(two);
	assert_int_equal(lan_device_up(one, &e), 0);
	assert_int_equal(lan_device_up(two, &e), 0);
	lan_watch(lan, "one", one, MAC, "");
	await("nft list ruleset", "elements = { " MAC " }", true);
	assert_string_equal(heard(lan, taps[0], MAC, "10.7.0.57").vm, "one");
	ask(taps[1], OTHER, "10.7.0.57"); /* no guest that is watched: as any machine of the network */
	await("ip route get 10.7.0.57", "dev eth0", true);
	assert_null(lan_close(lan));
	for (int i = 0; i < 2; i++)
		(void)close(taps[i]);
	lan_device_remove(one);
	lan_device_remove(two);
}

#define FRAME_BYTES   1600
#define ARP_TARGET_AT 38
#define NDP_TARGET_AT 62
#define NDP_END       86

/* Waits for a frame from @device that has the @n bytes of @target at the offset @at. */
static void await_request(int tap, const char *device, size_t at, const void *target, size_t n,
			  uint8_t ret[FRAME_BYTES])
{
	char wanted[18], from[18];

	for (int i = 0; i < LAN_POLLS; i++) {
		ssize_t size = read(tap, ret, FRAME_BYTES);

		if (size < (ssize_t)(HEADER + at + n) || memcmp(ret + HEADER + at, target, n) != 0) {
			(void)usleep(20000);
			continue;
		}
		memmove(ret, ret + HEADER, (size_t)size - HEADER);
		links_address(device, wanted);
		(void)snprintf(from, sizeof from, "%02x:%02x:%02x:%02x:%02x:%02x", ret[6], ret[7], ret[8], ret[9],
			       ret[10], ret[11]);
		if (strcmp(from, wanted) == 0)
			return;
	}
	fail_msg("no request from %s", device);
}

static void await_solicitation(int tap, const char *device, const char *address, uint8_t ret[FRAME_BYTES])
{
	uint32_t sum = 32 + 58; /* the length and the protocol */
	struct in6_addr target;

	assert_int_equal(inet_pton(AF_INET6, address, &target), 1);
	await_request(tap, device, NDP_TARGET_AT, &target, sizeof target, ret);
	assert_memory_equal(ret + 12, "\x86\xdd\x60\x00\x00\x00\x00\x20\x3a\xff", 10);
	assert_memory_equal(ret + 54, "\x87\x00", 2);
	assert_memory_equal(ret + 78, "\x01\x01", 2);
	assert_memory_equal(ret + 80, ret + 6, 6);
	for (size_t i = 22; i < NDP_END; i += 2)
		sum += (uint32_t)ret[i] << 8 | ret[i + 1];
	assert_int_equal(sum % 0xffff, 0);
}

static int plug_in(struct lan *lan, const char *expected, char ret_device[IFNAMSIZ])
{
	struct err e = {0};
	int tap;

	lan_device("/d/libvirt", "web", 0, ret_device);
	assert_int_equal(lan_device_make(ret_device, &eth0, MAC, "web", &e), 0);
	tap = open_tap(ret_device);
	assert_int_equal(lan_device_up(ret_device, &e), 0);
	lan_watch(lan, "web", ret_device, MAC, expected);
	return tap;
}

static void a_migrated_guest_is_solicited_over_ipv6(void **)
{
	struct lan *lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	char device[IFNAMSIZ], node[IFNAMSIZ], source[INET6_ADDRSTRLEN];
	uint8_t frame[FRAME_BYTES];
	int tap;

	run("ip addr add fd07::1/64 dev eth0 nodad && ip addr add fd08::1/64 dev eth0 nodad");
	lan_device("/d/libvirt", "/eth0", 0, node);
	tap = plug_in(lan, "fd07::57", device);
	await_solicitation(tap, node, "fd07::57", frame);
	assert_string_equal(inet_ntop(AF_INET6, frame + 22, source, sizeof source), "fd07::1");
	assert_null(lan_close(lan));
	(void)close(tap);
	lan_device_remove(device);
	run("ip addr del fd07::1/64 dev eth0 && ip addr del fd08::1/64 dev eth0");
}

static void a_silent_guest_is_asked(void **)
{
	struct lan *lan = lan_open("/d/libvirt", "10.7.0.1:7443", notify, NULL);
	char device[IFNAMSIZ], node[IFNAMSIZ];
	uint8_t frame[FRAME_BYTES];
	int tap = plug_in(lan, "", device);

	lan_device("/d/libvirt", "/eth0", 0, node);
	run("echo 100 >/proc/sys/net/ipv4/neigh/eth0/mcast_solicit"); /* a busy machine can miss the usual 3 s */
	run("! busybox ping -c 1 -W 1 10.7.0.77 >/dev/null");
	await_request(tap, node, ARP_TARGET_AT, "\x0a\x07\x00\x4d", 4, frame);
	assert_memory_equal(frame + 12, "\x08\x06", 2);
	assert_null(lan_close(lan));
	(void)close(tap);
	lan_device_remove(device);
	run("echo 3 >/proc/sys/net/ipv4/neigh/eth0/mcast_solicit");
}

/* The node's macvlan outlives lan_close(), and the next test would inherit its routes. */
static int remove_macvlan(void **)
{
	char device[IFNAMSIZ];

	lan_device("/d/libvirt", "/eth0", 0, device);
	lan_device_remove(device);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(the_card_is_the_one_with_the_address, remove_macvlan),
		cmocka_unit_test_teardown(a_guest_is_heard_and_reached, remove_macvlan),
		cmocka_unit_test_teardown(the_network_learns_one_place, remove_macvlan),
		cmocka_unit_test_teardown(a_dev_without_the_kernel, remove_macvlan),
		cmocka_unit_test_teardown(a_card_that_changes, remove_macvlan),
		cmocka_unit_test_teardown(a_guest_has_limits, remove_macvlan),
		cmocka_unit_test_teardown(an_address_changes_hands, remove_macvlan),
		cmocka_unit_test_teardown(a_migrated_guest_is_solicited_over_ipv6, remove_macvlan),
		cmocka_unit_test_teardown(a_silent_guest_is_asked, remove_macvlan),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
