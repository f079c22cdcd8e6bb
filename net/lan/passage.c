/* SPDX-License-Identifier: Apache-2.0
 * Packets that go the way of a guest's: the first of a TCP connection, and a UDP datagram. Firewalls that forward
 * neither often forward a ping. Their ports are those of HTTPS and DNS, which a selective firewall is most likely to
 * allow. */
#include "net/lan/passage.h"

#include "net/lan/bridge.h"
#include "net/lan/frame.h"
#include "net/lan/gateway_test.h"
#include "net/lan/links.h"
#include "net/lan/tables.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/if_packet.h>
#include <netinet/ether.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define HTTPS_PORT 443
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

static struct packet build(enum frame_kind kind, const char *sender, const char *receiver, const char *from)
{
	uint8_t mark[MARK_BYTES];
	struct lan_frame f = {.kind = kind,
			      .from_port = (uint16_t)(0xc000 | random_u64()),
			      .to_port = kind == FRAME_TCP ? HTTPS_PORT : DNS_PORT,
			      .tcp_flags = TH_SYN,
			      .payload = mark,
			      .payload_bytes = sizeof mark};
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
static bool passes(const struct passage *p, int tap, const char *receiver, const char *from, const char *near,
		   const char *far)
{
	const struct packet tcp = build(FRAME_TCP, macs[0], receiver, from),
			    udp = build(FRAME_UDP, macs[0], receiver, from), other = without_ip(udp);

	return !arrives(p, tap, &other, near, AT_ALL) ||
	       (arrives(p, tap, &tcp, far, TRIES) && arrives(p, tap, &udp, far, TRIES));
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
	const struct packet hello = without_ip(build(FRAME_UDP, macs[1], NOWHERE, EXAMPLE));
	int fds[2] = {-1, -1};
	bool ret = true;

	if (!is_filtered())
		return true;
	for (size_t i = 0; i < 2; i++)
		fds[i] = plug(p, i, bridge, vlan);
	if (fds[0] >= 0 && fds[1] >= 0 && send_packet(fds[1], &hello))
		ret = passes(p, fds[0], macs[1], EXAMPLE, p->devices[1], p->devices[1]);
	for (size_t i = 0; i < 2; i++)
		unplug(p, i, fds[i]);
	return ret;
}

bool passage_out(const struct passage *p, const char *bridge, const char *from, const char *card)
{
	int fd = plug(p, 0, bridge, 0);
	char gateway[18];
	bool ret = true;

	links_address(bridge, gateway);
	if (fd >= 0 && links_reach(card, OUTSIDE, NOWHERE, NULL) == 0)
		ret = passes(p, fd, gateway, from, bridge, card);
	links_leave(card, OUTSIDE);
	unplug(p, 0, fd);
	return ret;
}

/* ---- the gateway's own services ---- */

#define DHCP_SERVER  67
#define DHCP_CLIENT  68
#define DHCP_BYTES   300
#define SERVER_TRIES 5 /* a program responds, not the kernel */

/* Repeat @request until a frame of the kind @wanted returns. That of DHCP comes from the node's own address. */
static bool is_responded(const struct passage *p, int tap, const struct lan_frame *request, enum frame_kind wanted,
			 int tries)
{
	uint8_t out[HEADER + LAN_FRAME_BYTES] = {0}, in[HEADER + ETH_FRAME_LEN];
	const size_t size = HEADER + frame_build(request, out + HEADER);
	usec_t next = 0;
	struct lan_frame f;

	while (!p->cancel || !*p->cancel) {
		ssize_t n = poll(&(struct pollfd){.fd = tap, .events = POLLIN}, 1, next ? POLL_MS : 0) > 0
				    ? read(tap, in, sizeof in)
				    : 0;

		if (n > HEADER && frame_parse(in + HEADER, (size_t)n - HEADER, &f) && f.kind == wanted &&
		    lan_ip_equal(&f.to, &request->from) && f.from_port == request->to_port)
			return true;
		if (clock_boottime() < next)
			continue;
		if (tries-- == 0)
			return false;
		next = clock_boottime() + WAIT_MS * USEC_PER_MS;
		(void)!write(tap, out, size);
	}
	return true;
}

/* DHCPINFORM requests no lease (RFC 2131, 3.4). */
static void write_inform(const struct lan_frame *f, uint8_t ret[DHCP_BYTES])
{
	static const uint8_t head[] = {1, 1, ETH_ALEN, 0, 'k', 'e', 'd', 'g'},
			     options[] = {99, 130, 83, 99, 53, 1, 8, 255};

	memset(ret, 0, DHCP_BYTES);
	memcpy(ret, head, sizeof head);
	memcpy(ret + 12, f->from.bytes, 4);
	memcpy(ret + 28, &f->sender, ETH_ALEN);
	memcpy(ret + 236, options, sizeof options);
}

/* The ARP request shows that the port works, and tells the kernel where to send the responses. */
static uint16_t find_blocked(const struct passage *p, int tap, struct lan_frame *f, bool has_dhcp)
{
	uint8_t inform[DHCP_BYTES];
	struct lan_frame dns = *f, dhcp;

	if (!is_responded(p, tap, f, FRAME_ADVERTISE, AT_ALL))
		return 0;
	dns.kind = FRAME_UDP;
	dhcp = dns;
	dns.from_port = (uint16_t)(0xc000 | random_u64());
	dns.to_port = DNS_PORT;
	dns.payload = dns_test_query;
	dns.payload_bytes = sizeof dns_test_query;
	if (!is_responded(p, tap, &dns, FRAME_UDP, SERVER_TRIES))
		return DNS_PORT;
	write_inform(f, inform);
	dhcp.from_port = DHCP_CLIENT;
	dhcp.to_port = DHCP_SERVER;
	dhcp.payload = inform;
	dhcp.payload_bytes = sizeof inform;
	return has_dhcp && !is_responded(p, tap, &dhcp, FRAME_UDP, SERVER_TRIES) ? DHCP_SERVER : 0;
}

uint16_t passage_blocked_port(const struct passage *p, const char *bridge, const char *from, uint32_t gateway,
			      bool has_dhcp)
{
	struct lan_frame f = {.kind = FRAME_SOLICIT};
	int fd = plug(p, 0, bridge, 0);
	uint16_t port = 0;
	char mac[18];

	links_address(bridge, mac);
	(void)ether_aton_r(macs[0], &f.sender);
	(void)ether_aton_r(mac, &f.receiver);
	memcpy(f.to.bytes, &(uint32_t){htonl(gateway)}, sizeof gateway);
	if (fd >= 0 && lan_ip_parse(from, &f.from))
		port = find_blocked(p, fd, &f, has_dhcp);
	unplug(p, 0, fd);
	return port;
}
