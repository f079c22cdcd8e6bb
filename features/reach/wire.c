/* SPDX-License-Identifier: Apache-2.0
 * Frames to a guest and in its name, on either kind of device.
 *
 * A packet socket on the NIC's device observes both directions. What it sends on a tap goes to the guest. What it sends
 * on a macvtap leaves as the guest's frames do, and returns to the guest if it has the guest's MAC address; a mark
 * exempts it from the outbound rules. Only QEMU can write into a tap, so frames in the guest's name enter its bridge
 * by a temporary second port, the twin. The bridge learns nothing from the twin, so responses go to the guest. */
#include "features/reach/wire.h"

#include "net/lan/bridge.h"
#include "net/lan/filter.h"
#include "net/lan/links.h"
#include "net/lan/filter_trusted.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/if_tun.h>
#include <netinet/ether.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define TAP_HEADER    10
#define PORT_FIRST    61000 /* above Linux's ephemeral ports */
#define CARRIER_POLLS 150
#define PORTS         4000

static const struct ether_addr probe_mac = {{0x0a, 0x6b, 0x72, 0x65, 0x61, 0x63}};

/* ARP, ICMP and our port. The rest of a busy guest's traffic would displace the responses. */
static int attach_filter(int fd, uint16_t port)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 12),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_ARP, 12, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_IPV6, 4, 0),
		BPF_STMT(BPF_LD | BPF_B | BPF_ABS, ETH_HLEN + 9), /* IPv4 */
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, IPPROTO_ICMP, 9, 0),
		BPF_STMT(BPF_LDX | BPF_B | BPF_MSH, ETH_HLEN),
		BPF_STMT(BPF_JMP | BPF_JA, 3),
		BPF_STMT(BPF_LD | BPF_B | BPF_ABS, ETH_HLEN + 6), /* IPv6 */
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, IPPROTO_ICMPV6, 5, 0),
		BPF_STMT(BPF_LDX | BPF_IMM, 40),
		BPF_STMT(BPF_LD | BPF_H | BPF_IND, ETH_HLEN), /* the ports */
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, port, 2, 0),
		BPF_STMT(BPF_LD | BPF_H | BPF_IND, ETH_HLEN + 2),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, port, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, LAN_FRAME_BYTES),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};
	const struct sock_fprog program = {ARRAY_LEN(code), code};

	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
}

int wire_open(struct wire *w, const char *device, const char *mac, struct err *e)
{
	const struct sockaddr_ll at = {
		.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)if_nametoindex(device)};
	int rc;

	*w = (struct wire){.port = (uint16_t)(PORT_FIRST + random_u64() % PORTS), .twin = -1};
	text_fit(w->device, sizeof w->device, device);
	if (!at.sll_ifindex || !ether_aton_r(mac, &w->mac))
		return err_set(e, -ENODEV, "device %s not found", device);
	if (!links_master(device, w->bridge))
		w->bridge[0] = '\0';
	w->fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (w->fd >= 0 && attach_filter(w->fd, w->port) == 0 &&
	    bind(w->fd, (const struct sockaddr *)&at, sizeof at) == 0)
		return 0;
	rc = err_set(e, -errno, "cannot observe device %s: %s", device, strerror(errno));
	if (w->fd >= 0)
		(void)close(w->fd);
	return rc;
}

void wire_close(struct wire *w)
{
	(void)close(w->fd);
	if (w->twin >= 0)
		(void)close(w->twin);
}

static bool send_marked(const struct wire *w, const struct lan_frame *frame, unsigned mark)
{
	uint8_t bytes[LAN_FRAME_BYTES];
	size_t n = frame_build(frame, bytes);

	return setsockopt(w->fd, SOL_SOCKET, SO_MARK, &mark, sizeof mark) == 0 && send(w->fd, bytes, n, 0) > 0;
}

void wire_send_to_guest(struct wire *w, struct lan_frame frame)
{
	frame.sender = probe_mac;
	frame.receiver = w->mac;
	(void)send_marked(w, &frame, FILTER_PROBE_MARK);
}

/* A bridge uses a port only after the kernel has noticed its carrier, which takes up to a second. */
static bool await_carrier(const char *device)
{
	unsigned flags = 0;

	for (int i = 0; i < CARRIER_POLLS && links_flags(device, &flags) && !(flags & IFF_RUNNING); i++)
		(void)poll(NULL, 0, 10);
	return flags & IFF_RUNNING;
}

/* The twin exists only as long as its file descriptor, so a crash leaves nothing behind. */
static int open_twin(struct wire *w)
{
	char *name = w->twin_name, mac[18];
	int fd;

	(void)snprintf(name, sizeof w->twin_name, "kr%08x", (uint32_t)random_u64());
	fd = bridge_tap(name, w->bridge, bridge_tap_vlan(w->device), ether_ntoa_r(&probe_mac, mac), "kedge vm reach",
			false, NULL);
	if (fd == 0)
		fd = bridge_tap_open(name, NULL);
	if (fd >= 0 && ioctl(fd, TUNSETPERSIST, 0) == 0 && bridge_stop_learning(name) &&
	    links_set(name, IFF_UP, 0, NULL) == 0 && await_carrier(name))
		return fd;
	if (fd >= 0)
		(void)close(fd);
	(void)links_remove(name, NULL);
	return -1;
}

bool wire_send_as_guest(struct wire *w, struct lan_frame frame)
{
	uint8_t bytes[TAP_HEADER + LAN_FRAME_BYTES] = {0};

	frame.sender = w->mac;
	if (!w->bridge[0]) {
		(void)send_marked(w, &frame, 0); /* it fails when the NIC's bandwidth limit drops it */
		return true;
	}
	if (frame.kind == FRAME_UDP)
		filter_expect_udp(w->device, &frame.to, frame.to_port, frame.from_port);
	if (w->twin < 0)
		w->twin = open_twin(w);
	if (w->twin >= 0 && w->pass && filter_trusted_mark(w->twin_name, w->pass, NULL) < 0)
		return false;
	return w->twin >= 0 && write(w->twin, bytes, TAP_HEADER + frame_build(&frame, bytes + TAP_HEADER)) > 0;
}

bool wire_receive(struct wire *w, usec_t until, struct lan_frame *ret, bool *ret_is_from_guest)
{
	for (usec_t now = clock_boottime(); now < until; now = clock_boottime()) {
		struct sockaddr_ll from = {0};
		socklen_t size = sizeof from;
		ssize_t n;

		(void)poll(&(struct pollfd){.fd = w->fd, .events = POLLIN}, 1, (int)((until - now) / USEC_PER_MS) + 1);
		n = recvfrom(w->fd, w->received, sizeof w->received, 0, (struct sockaddr *)&from, &size);
		if (n <= 0 || !frame_parse(w->received, (size_t)n, ret) ||
		    memcmp(&ret->sender, &probe_mac, sizeof probe_mac) == 0)
			continue;
		*ret_is_from_guest = (from.sll_pkttype == PACKET_OUTGOING) == !w->bridge[0];
		return true;
	}
	return false;
}
