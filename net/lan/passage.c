/* SPDX-License-Identifier: Apache-2.0
 * Packets that go the way of a guest's. */
#include "net/lan/passage.h"

#include "net/lan/bridge.h"
#include "net/lan/frame.h"
#include "net/lan/links.h"
#include "net/lan/tables.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/if_packet.h>
#include <netinet/ether.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define HEADER     10 /* before each frame of a tap */
#define MARK_BYTES 16
#define TRIES      3
#define AT_ALL     10 /* tries until the bridge takes note of the port */
#define WAIT_MS    200
#define POLL_MS    20 /* the agent must restart within its lease, so it cannot wait for a probe */

/* Both for examples only (RFC 5737), and one that no switch passes on. */
#define EXAMPLE "192.0.2.1"
#define OUTSIDE "192.0.2.2"
#define NOWHERE "01:80:c2:00:00:0e"

static const char *const macs[] = {"0a:6b:70:61:73:01", "0a:6b:70:61:73:02"};

/* Its last bytes are random, and identify it whatever its addresses are by then. */
struct packet {
	uint8_t bytes[HEADER + LAN_FRAME_BYTES];
	size_t n;
};

static struct packet ping(const char *sender, const char *receiver, const char *from)
{
	uint8_t mark[MARK_BYTES];
	struct lan_frame f = {
		.kind = FRAME_ECHO, .from_port = (uint16_t)random_u64(), .payload = mark, .payload_bytes = sizeof mark};
	struct packet packet = {0};

	random_bytes(mark, sizeof mark);
	(void)ether_aton_r(sender, &f.sender);
	(void)ether_aton_r(receiver, &f.receiver);
	(void)lan_ip_parse(from, &f.from);
	(void)lan_ip_parse(OUTSIDE, &f.to);
	packet.n = HEADER + frame_build(&f, packet.bytes + HEADER);
	return packet;
}

/* The same with an experimental EtherType, and another mark. */
static struct packet without_ip(struct packet packet)
{
	memcpy(packet.bytes + HEADER + offsetof(struct ether_header, ether_type), "\x88\xb5", 2);
	random_bytes(packet.bytes + packet.n - MARK_BYTES, MARK_BYTES);
	return packet;
}

static bool send_packet(int tap, const struct packet *packet)
{
	return write(tap, packet->bytes, packet->n) == (ssize_t)packet->n;
}

/* Sees what leaves by @card, too. */
static int watch(const char *card)
{
	struct sockaddr_ll at = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL)};
	int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	at.sll_ifindex = (int)if_nametoindex(card);
	if (fd >= 0 && at.sll_ifindex && bind(fd, (struct sockaddr *)&at, sizeof at) == 0)
		return fd;
	if (fd >= 0)
		(void)close(fd);
	return -1;
}

static bool comes(const struct passage *p, int fd, const struct packet *packet)
{
	const size_t at = packet->n - HEADER - MARK_BYTES;
	const usec_t until = clock_boottime() + WAIT_MS * USEC_PER_MS;
	struct pollfd poll_fd = {.fd = fd, .events = POLLIN};
	uint8_t frame[256];

	for (usec_t now = clock_boottime(); now < until; now = clock_boottime()) {
		ssize_t n;

		if (p->cancel && *p->cancel)
			return true;
		(void)poll(&poll_fd, 1, POLL_MS);
		n = recv(fd, frame, sizeof frame, 0);
		if (n >= (ssize_t)(at + MARK_BYTES) && memcmp(frame + at, packet->bytes + HEADER + at, MARK_BYTES) == 0)
			return true;
	}
	return false;
}

/* @card: where it shall arrive. */
static bool arrives(const struct passage *p, int tap, const struct packet *packet, const char *card, int tries)
{
	int fd = watch(card);
	bool ret = fd < 0;

	for (int i = 0; i < tries && !ret; i++)
		ret = !send_packet(tap, packet) || comes(p, fd, packet);
	if (fd >= 0)
		(void)close(fd);
	return ret;
}

/* What is no IP passes every firewall: it tells whether the bridge works at all, and shall arrive at @near. */
static bool passes(const struct passage *p, int tap, const struct packet *packet, const char *near, const char *far)
{
	const struct packet other = without_ip(*packet);

	return !arrives(p, tap, &other, near, AT_ALL) || arrives(p, tap, packet, far, TRIES);
}

/* Returns the guest's end of the port, which is up, or a negative errno. */
static int plug(const struct passage *p, size_t i, const char *bridge, uint32_t vlan)
{
	int rc = links_remove(p->devices[i], NULL), fd;

	if (rc == 0)
		rc = bridge_tap(p->devices[i], bridge, vlan, macs[i], "kedge firewall probe", false, NULL);
	fd = rc < 0 ? rc : bridge_tap_open(p->devices[i], NULL);
	if (fd >= 0 && links_set(p->devices[i], IFF_UP, 0, NULL) == 0)
		return fd;
	if (fd >= 0)
		(void)close(fd);
	return -1;
}

static void unplug(const struct passage *p, size_t i, int fd)
{
	if (fd >= 0)
		(void)close(fd);
	(void)links_remove(p->devices[i], NULL);
}

/* '\0' if the file is missing or empty. */
static char first_byte(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char value = '\0';

	if (fd < 0)
		return value;
	(void)!read(fd, &value, 1);
	(void)close(fd);
	return value;
}

static bool is_filtered(void)
{
	return first_byte("/proc/sys/net/bridge/bridge-nf-call-iptables") > '0';
}

/* The legacy iptables counts no changes. */
uint64_t passage_version(const char *bridge)
{
	uint64_t generation = first_byte("/proc/net/ip_tables_names") ? 0 : tables_generation();
	unsigned forwards = first_byte("/proc/sys/net/ipv4/ip_forward") > '0';

	return generation ? generation << 32 | if_nametoindex(bridge) << 2 | forwards << 1 | is_filtered() : 0;
}

/* The first frame tells the bridge where the second port is. */
bool passage_through(const struct passage *p, const char *bridge, uint32_t vlan)
{
	const struct packet hello = without_ip(ping(macs[1], NOWHERE, EXAMPLE)),
			    packet = ping(macs[0], macs[1], EXAMPLE);
	int fds[2] = {-1, -1};
	bool ret = true;

	if (!is_filtered())
		return true;
	for (size_t i = 0; i < 2; i++)
		fds[i] = plug(p, i, bridge, vlan);
	if (fds[0] >= 0 && fds[1] >= 0 && send_packet(fds[1], &hello))
		ret = passes(p, fds[0], &packet, p->devices[1], p->devices[1]);
	for (size_t i = 0; i < 2; i++)
		unplug(p, i, fds[i]);
	return ret;
}

bool passage_out(const struct passage *p, const char *bridge, const char *from, const char *card)
{
	struct packet packet;
	int fd = plug(p, 0, bridge, 0);
	char gateway[18];
	bool ret = true;

	links_address(bridge, gateway);
	packet = ping(macs[0], gateway, from);
	if (fd >= 0 && links_reach(card, OUTSIDE, NOWHERE, NULL) == 0)
		ret = passes(p, fd, &packet, bridge, card);
	links_leave(card, OUTSIDE);
	unplug(p, 0, fd);
	return ret;
}
