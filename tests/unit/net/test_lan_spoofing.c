/* SPDX-License-Identifier: Apache-2.0
 * Which of a guest's frames pass, and that the others are counted: on a macvtap, and on a tap in a bridge. */
#include "net/lan/filter.h"
#include "net/lan/tables.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/if_tun.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "lan_fixture.h"

#define FRAME_BYTES 100
#define FROM_GUEST  "525400010203"
#define FROM_OTHER  "525400010204"
#define PRIORITY    "8100c000"
#define PROFINET    "8892"
#define OWN         "0a070039"
#define FOREIGN     "0a07003a"
#define GIVEN       "0a07003b"
#define UDP(source)                                  \
	"0800"                                       \
	"450000400000000040110000" source "0a070009" \
	"04000400002c0000"
#define ARP(sender) \
	"0806"      \
	"0001080006040001" FROM_GUEST sender

enum fate { PASSES, SPOOFED, BLOCKED };

static const struct lan_limits with_address = {.address = "10.7.0.57"};
static const struct lan_limits with_trunk = {.options = {.n_trunk = 1, .trunk = {{10, 10}}}};
static const struct lan_limits with_firewall = {
	.n = 2, .rules = {{.first = 80, .last = 80}, {.in = true, .first = 80, .last = 80}}};

static const struct {
	const struct lan_limits *limits;
	const char *hex; /* from the sender's address on */
	enum fate fate;
} frames[] = {
	{&no_limits, FROM_GUEST PROFINET, PASSES},
	{&no_limits, FROM_OTHER PROFINET, SPOOFED},
	{&no_limits, FROM_GUEST PRIORITY PROFINET, PASSES},
	{&no_limits, FROM_OTHER PRIORITY PROFINET, SPOOFED},
	{&no_limits, FROM_GUEST "8100000a" PROFINET, SPOOFED},
	{&no_limits, FROM_GUEST "88a80000" PROFINET, SPOOFED},
	{&no_limits, FROM_GUEST PRIORITY "8100000a" PROFINET, SPOOFED},
	{&no_limits, FROM_GUEST PRIORITY UDP(FOREIGN), PASSES},
	{&no_limits, FROM_GUEST UDP(GIVEN), SPOOFED},
	{&no_limits, FROM_GUEST PRIORITY UDP(GIVEN), SPOOFED},
	{&no_limits, FROM_GUEST PRIORITY ARP(GIVEN), SPOOFED},
	{&with_address, FROM_GUEST PRIORITY UDP(OWN), PASSES},
	{&with_address, FROM_GUEST PRIORITY ARP(OWN), PASSES},
	{&with_address, FROM_GUEST UDP(FOREIGN), SPOOFED},
	{&with_address, FROM_GUEST PRIORITY UDP(FOREIGN), SPOOFED},
	{&with_address, FROM_GUEST PRIORITY ARP(FOREIGN), SPOOFED},
	{&with_trunk, FROM_GUEST PRIORITY PROFINET, PASSES},
	{&with_trunk, FROM_GUEST "8100000a" PROFINET, PASSES},
	{&with_trunk, FROM_GUEST "8100000b" PROFINET, SPOOFED},
	{&with_firewall, FROM_GUEST PRIORITY PROFINET, PASSES},
	{&with_firewall, FROM_GUEST UDP(OWN), BLOCKED},
	{&with_firewall, FROM_GUEST PRIORITY UDP(OWN), BLOCKED},
};

/* A broadcast that ends with @mark. */
static void send_frame(int fd, size_t header, const char *hex, char mark)
{
	uint8_t frame[HEADER + FRAME_BYTES] = {0}, *at = frame + header + ETH_ALEN;

	memset(frame + header, 0xff, ETH_ALEN);
	for (; *hex; hex += 2)
		*at++ = (uint8_t)strtoul((const char[]){hex[0], hex[1], '\0'}, NULL, 16);
	memset(frame + header + FRAME_BYTES - 4, mark, 4);
	assert_int_equal(write(fd, frame, header + FRAME_BYTES), header + FRAME_BYTES);
}

/* Did the frame marked 'x' arrive before the one marked 'z'? */
static bool arrives(int fd)
{
	uint8_t frame[2048];
	bool found = false;

	for (;;) {
		ssize_t n;

		assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 60000), 1);
		n = read(fd, frame, sizeof frame);
		found |= n > 4 && memcmp(frame + n - 4, "xxxx", 4) == 0;
		if (n > 4 && memcmp(frame + n - 4, "zzzz", 4) == 0)
			return found;
	}
}

static int open_switch(void)
{
	struct sockaddr_ll at = {.sll_family = AF_PACKET,
				 .sll_protocol = htons(ETH_P_ALL),
				 .sll_ifindex = (int)if_nametoindex("other0")};
	int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
	return fd;
}

static uint64_t spoofed(const char *device)
{
	uint64_t sum = 0;

	assert_true(filter_add_spoofed(device, &sum));
	return sum;
}

/* Links come up asynchronously. */
static void await_link(int tap, int wire)
{
	uint8_t frame[2048];

	for (int i = 0; i < LAN_POLLS; i++) {
		ssize_t n;

		send_frame(tap, HEADER, FROM_GUEST PROFINET, 'y');
		(void)usleep(20000);
		while ((n = recv(wire, frame, sizeof frame, MSG_DONTWAIT)) > 4)
			if (memcmp(frame + n - 4, "yyyy", 4) == 0)
				return;
	}
	fail_msg("no frame arrives");
}

static void check_frames(const char *device, int tap, bool is_tap)
{
	const char *const foreign[] = {"10.7.0.59", NULL};
	int wire = open_switch();
	struct err e = {0};

	if (lan_device_up(device, &e) < 0 || filter_foreign(device, is_tap, foreign, false, &e) < 0)
		fail_msg("%s", e.text);
	await_link(tap, wire);
	for (size_t i = 0; i < ARRAY_LEN(frames); i++) {
		uint64_t before;

		if (filter_guest(device, is_tap, MAC, frames[i].limits, &e) < 0)
			fail_msg("%s", e.text);
		before = spoofed(device);
		send_frame(tap, HEADER, frames[i].hex, 'x');
		send_frame(tap, HEADER, FROM_GUEST PROFINET, 'z');
		if (arrives(wire) != (frames[i].fate == PASSES) ||
		    spoofed(device) - before != (frames[i].fate == SPOOFED))
			fail_msg("frame %zu: %s", i, frames[i].hex);
	}
	/* The firewall is still set, and a tag does not get a packet past it. */
	send_frame(wire, 0, FROM_OTHER PRIORITY UDP(FOREIGN), 'x');
	send_frame(wire, 0, FROM_OTHER PRIORITY PROFINET, 'z');
	assert_false(arrives(tap));
	lan_device_remove(device);
	(void)close(wire);
	(void)close(tap);
}

static void on_a_macvtap(void **)
{
	struct err e = {0};

	assert_int_equal(lan_device_make("guest0", &eth0, MAC, "web", &e), 0);
	check_frames("guest0", open_tap("guest0"), false);
}

static void on_a_tap(void **)
{
	struct ifreq request = {.ifr_name = "guest1", .ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	int tap = open("/dev/net/tun", O_RDWR | O_CLOEXEC);

	assert_int_equal(ioctl(tap, TUNSETIFF, &request), 0);
	run("sysctl -qew net.bridge.bridge-nf-call-iptables=0 && ip link add name bridge0 up type bridge &&"
	    " ip link set eth0 master bridge0 && ip link set guest1 master bridge0");
	check_frames("guest1", tap, true);
}

/* Frames keep their order only on one CPU. */
static int set_up_tables(void **state)
{
	cpu_set_t one;

	CPU_ZERO(&one);
	CPU_SET(sched_getcpu(), &one);
	return sched_setaffinity(0, sizeof one, &one) == 0 && set_up(state) == 0 && tables_open("/nonexistent") ? 0
														: -1;
}

static int close_tables(void **state)
{
	tables_close();
	return tear_down(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(on_a_macvtap), cmocka_unit_test(on_a_tap)};

	return cmocka_run_group_tests(tests, set_up_tables, close_tables);
}
