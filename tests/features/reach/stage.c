/* SPDX-License-Identifier: Apache-2.0
 * A thread takes the place of QEMU, and copies frames between the node's device and a tap of the guest's namespace.
 * It also echoes UDP, and resolves `shop.example` on port 53. */
#include "stage.h"

#include "net/lan/bridge.h"
#include "tests/unit/net/lan_fixture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define SERVERS_MAX 64

const uint16_t stage_ports[3] = {22, 443, 8050};

static const char *const addresses[2][8] = {
	{"10.7.0.57", "fd07::57"},
	{"10.7.0.254", "10.7.0.9", "10.7.0.130", "198.51.100.9", "198.51.100.200", "fd07::9", "fd09::9"},
};

static struct {
	int node, sides[2];
	struct pollfd fds[2 + SERVERS_MAX]; /* the two taps, then the servers */
	size_t n;
	int dns;
	pthread_t thread;
	_Atomic bool is_stopping;
} stage;

static void enter(int namespace)
{
	assert_int_equal(setns(namespace, CLONE_NEWNET), 0);
}

static int new_namespace(void)
{
	assert_int_equal(unshare(CLONE_NEWNET), 0);
	run("ip link set lo up; sysctl -qew net.ipv4.icmp_ratemask=0 net.ipv6.icmp.ratemask=0 net.ipv6.icmp.ratelimit=0"
	    " net.ipv6.conf.default.accept_dad=0 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0"
	    " net.ipv4.ping_group_range='0 0' net.ipv4.tcp_invalid_ratelimit=0 net.bridge.bridge-nf-call-iptables=0"
	    " net.bridge.bridge-nf-call-ip6tables=0");
	return open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
}

void stage_run(enum side side, const char *command)
{
	enter(stage.sides[side]);
	run(command);
	enter(stage.node);
}

static struct sockaddr_storage endpoint(const struct lan_ip *ip, uint16_t port)
{
	struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
	struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
	struct sockaddr_storage ret = {0};

	memcpy(&v6.sin6_addr, ip->bytes, sizeof v6.sin6_addr);
	memcpy(&v4.sin_addr, ip->bytes, sizeof v4.sin_addr);
	if (ip->is_v6)
		memcpy(&ret, &v6, sizeof v6);
	else
		memcpy(&ret, &v4, sizeof v4);
	return ret;
}

static int bound_socket(enum side side, const struct lan_ip *ip, uint16_t port, uint8_t protocol)
{
	const struct sockaddr_storage at = endpoint(ip, port);
	const int one = 1;
	int fd;

	enter(stage.sides[side]);
	fd = socket(at.ss_family, (protocol == IPPROTO_TCP ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK | SOCK_CLOEXEC,
		    protocol == IPPROTO_ICMP && ip->is_v6 ? IPPROTO_ICMPV6 : protocol);
	enter(stage.node);
	assert_int_equal(setsockopt(fd, SOL_IP, IP_FREEBIND, &one, sizeof one), 0);
	assert_int_equal(bind(fd, (const struct sockaddr *)&at, sizeof at), 0);
	return fd;
}

static int add_server(enum side side, const char *address, uint16_t port, uint8_t protocol)
{
	struct lan_ip ip;
	int fd;

	assert_true(lan_ip_parse(address, &ip) && stage.n < ARRAY_LEN(stage.fds));
	fd = bound_socket(side, &ip, port, protocol);
	if (protocol == IPPROTO_TCP)
		assert_int_equal(listen(fd, 1000), 0);
	stage.fds[stage.n++] = (struct pollfd){.fd = fd, .events = protocol == IPPROTO_TCP ? 0 : POLLIN};
	return fd;
}

static size_t resolve(uint8_t *message, size_t n)
{
	static const uint8_t record[] = {0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 198, 51, 100, 9};
	const bool is_known = memmem(message, n, "\4shop\7example", 13);

	message[2] |= 0x80;
	message[3] = is_known ? 0 : 3;
	message[7] = is_known;
	memcpy(message + n, record, sizeof record);
	return n + (is_known ? sizeof record : 0);
}

static void serve(size_t i)
{
	const int fd = stage.fds[i].fd;
	struct sockaddr_storage from;
	socklen_t size = sizeof from;
	uint8_t bytes[4096];
	ssize_t n =
		i < 2 ? read(fd, bytes, sizeof bytes) : recvfrom(fd, bytes, 512, 0, (struct sockaddr *)&from, &size);

	if (n >= 0 && i < 2)
		(void)!write(stage.fds[!i].fd, bytes, (size_t)n);
	else if (n >= 0)
		(void)sendto(fd, bytes, fd == stage.dns ? resolve(bytes, (size_t)n) : (size_t)n, 0,
			     (struct sockaddr *)&from, size);
}

static void *thread_main(void *)
{
	while (!stage.is_stopping)
		for (size_t i = poll(stage.fds, stage.n, 50) > 0 ? 0 : stage.n; i < stage.n; i++)
			if (stage.fds[i].revents & POLLIN)
				serve(i);
	return NULL;
}

static void connect_guest(bool is_tap)
{
	const struct lan_place bridge = {.card = "br0", .is_bridge = true};
	struct err e = {0};

	if (is_tap)
		run("ip link add name br0 up type bridge mcast_snooping 0 && ip link set eth0 master br0");
	if (lan_device_make(STAGE_DEVICE, is_tap ? &bridge : &eth0, MAC, "web", &e) < 0)
		fail_msg("%s", e.text);
	stage.fds[0] = (struct pollfd){is_tap ? bridge_tap_open(STAGE_DEVICE, &e) : open_tap(STAGE_DEVICE), POLLIN, 0};
	assert_int_equal(lan_device_up(STAGE_DEVICE, &e), 0);
	enter(stage.sides[GUEST]);
	stage.fds[1] = (struct pollfd){bridge_tap_open("eth0", &e), POLLIN, 0};
	assert_true(stage.fds[0].fd >= 0 && stage.fds[1].fd >= 0);
	stage_run(GUEST, "ip link set eth0 address " MAC " up && ip addr add 10.7.0.57/24 dev eth0 &&"
			 " ip addr add fd07::57/64 dev eth0 nodad && ip route add default via 10.7.0.254 &&"
			 " ip route add default via fd07::254");
	stage.n = 2;
}

void stage_open(bool is_tap)
{
	char command[192];

	stage.sides[GUEST] = new_namespace();
	stage.sides[PEERS] = new_namespace();
	stage.node = new_namespace();
	(void)snprintf(command, sizeof command, "ip link add eth0 up type veth peer name other0 netns /proc/self/fd/%d",
		       stage.sides[PEERS]);
	assert_int_equal(fcntl(stage.sides[PEERS], F_SETFD, 0), 0);
	run(command);
	stage_run(PEERS,
		  "ip link set other0 up && for a in 10.7.0.254/24 10.7.0.9/24 10.7.0.130/24 fd07::254/64 fd07::9/64;"
		  " do ip addr add $a dev other0; done && for a in 198.51.100.9 198.51.100.200 fd09::9;"
		  " do ip addr add $a dev lo; done && sysctl -qw net.ipv4.conf.all.arp_ignore=1 "
		  "net.ipv4.conf.all.arp_announce=2");
	connect_guest(is_tap);
	for (enum side side = GUEST; side <= PEERS; side++)
		for (const char *const *address = addresses[side]; *address; address++)
			for (size_t i = 0; i < 2 * ARRAY_LEN(stage_ports); i++)
				(void)add_server(side, *address, stage_ports[i / 2], i % 2 ? IPPROTO_UDP : IPPROTO_TCP);
	stage.dns = add_server(PEERS, "10.7.0.254", 53, IPPROTO_UDP);
	stage.is_stopping = false;
	assert_int_equal(pthread_create(&stage.thread, NULL, thread_main, NULL), 0);
}

void stage_close(void)
{
	stage.is_stopping = true;
	assert_int_equal(pthread_join(stage.thread, NULL), 0);
	lan_device_remove(STAGE_DEVICE);
	for (size_t i = 0; i < stage.n; i++)
		(void)close(stage.fds[i].fd);
	(void)close(stage.sides[GUEST]);
	(void)close(stage.sides[PEERS]);
	(void)close(stage.node);
}

int stage_send(const struct lan_flow *flow)
{
	const uint8_t echo[8] = {flow->peer.is_v6 ? 128 : 8};
	struct sockaddr_storage to;
	struct lan_ip own;
	int fd;

	assert_true(lan_ip_parse(addresses[GUEST][flow->peer.is_v6], &own));
	fd = bound_socket(flow->in ? PEERS : GUEST, flow->in ? &flow->peer : &own, 0, flow->protocol);
	to = endpoint(flow->in ? &own : &flow->peer, flow->port);
	if (connect(fd, (struct sockaddr *)&to, sizeof to) == 0 && flow->protocol != IPPROTO_TCP)
		(void)send(fd, echo, sizeof echo, 0);
	return fd;
}

int stage_finish(int fd, int wait_ms)
{
	int type = 0;
	struct pollfd p = {.fd = fd};

	assert_int_equal(getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &(socklen_t){sizeof type}), 0);
	p.events = type == SOCK_STREAM ? POLLOUT : POLLIN;
	(void)poll(&p, 1, wait_ms);
	(void)close(fd);
	return !p.revents ? -ETIMEDOUT : p.revents & (POLLERR | POLLHUP) ? -ECONNREFUSED : 0;
}

static int open_switch(void)
{
	struct sockaddr_ll at = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL)};
	int fd;

	enter(stage.sides[PEERS]);
	fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
	at.sll_ifindex = (int)if_nametoindex("other0");
	enter(stage.node);
	assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
	return fd;
}

void stage_send_frame(const struct lan_frame *frame)
{
	uint8_t bytes[LAN_FRAME_BYTES];
	const int fd = open_switch();

	assert_true(send(fd, bytes, frame_build(frame, bytes), 0) > 0);
	(void)close(fd);
}

bool stage_await_igmp_report(const struct lan_frame *query)
{
	uint8_t bytes[LAN_FRAME_BYTES];
	struct pollfd p = {.fd = open_switch(), .events = POLLIN};
	bool is_found = false;
	struct lan_frame f;

	for (int i = 0; i < LAN_PROBES * 4 && !is_found; i++) {
		stage_send_frame(query);
		while (!is_found && poll(&p, 1, 500) > 0) {
			const ssize_t n = recv(p.fd, bytes, sizeof bytes, 0);

			is_found = n > 0 && frame_parse(bytes, (size_t)n, &f) && f.protocol == IPPROTO_IGMP &&
				   f.payload_bytes > 0 && f.payload[0] == 0x16;
		}
	}
	(void)close(p.fd);
	return is_found;
}
