/* SPDX-License-Identifier: Apache-2.0
 * Opens a packet socket on an interface or a bridge. A bridge itself is in none of its VLANs, so for those it adds a
 * tap as a guest has one, which disappears with its descriptor. */
#include "net/lan/call_port.h"

#include "net/lan/bridge.h"
#include "net/lan/links.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <linux/if_tun.h>
#include <netinet/ether.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

static constexpr size_t TAP_HEADER = 10;

static bool is_tap(const struct call_port *p)
{
	return p->place.tap[0] != '\0';
}

/* Selects the frames that arrive. Tagged ones belong to the VLANs of other networks. */
static bool select_frames(const struct call_port *p)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 2 * ETH_ALEN),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CALLS_ETHERTYPE, 1, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, p->hears_arp ? ETHERTYPE_ARP : CALLS_ETHERTYPE, 0, 3),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_VLAN_TAG_PRESENT)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, ETH_FRAME_LEN),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};
	const struct sock_fprog program = {ARRAY_LEN(code), code};
	const struct sockaddr_ll at = {.sll_family = AF_PACKET,
				       .sll_protocol = htons(p->hears_arp ? ETH_P_ALL : CALLS_ETHERTYPE),
				       .sll_ifindex = (int)p->place.index};

	if (is_tap(p))
		return ioctl(p->fd, TUNATTACHFILTER, &program) == 0;
	return setsockopt(p->fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0 &&
	       bind(p->fd, (const struct sockaddr *)&at, sizeof at) == 0;
}

static int open_tap(const struct calls_place *place)
{
	int rc = links_remove(place->tap, nullptr), fd;

	if (rc == 0)
		rc = bridge_tap(place->tap, place->card, place->vlan, place->mac, "kedge network probe", false,
				nullptr);
	fd = rc < 0 ? -1 : bridge_tap_open(place->tap, nullptr);
	if (fd >= 0 && ioctl(fd, TUNSETPERSIST, 0) == 0 && links_set(place->tap, IFF_UP, 0, nullptr) == 0)
		return fd;
	if (fd >= 0)
		(void)close(fd);
	(void)links_remove(place->tap, nullptr);
	return -1;
}

static int open_socket(void)
{
	int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd >= 0)
		(void)setsockopt(fd, SOL_PACKET, PACKET_IGNORE_OUTGOING, &(int){1}, sizeof(int));
	return fd;
}

/* A guest's address follows from the node's, so that switches see no new one after each start. */
void call_port_open(struct call_port *p)
{
	struct ether_addr own;

	p->fd = -1;
	p->hears_arp = false;
	if (!ether_aton_r(p->place.mac, &own))
		return;
	memcpy(p->guest, &own, ETH_ALEN);
	p->guest[0] = p->guest[0] == 0x0a ? 0x0e : 0x0a;
	memcpy(p->own, is_tap(p) ? p->guest : own.ether_addr_octet, ETH_ALEN);
	p->fd = is_tap(p) ? open_tap(&p->place) : open_socket();
	if (p->fd >= 0 && !select_frames(p))
		call_port_close(p);
}

void call_port_close(struct call_port *p)
{
	if (p->fd >= 0)
		(void)close(p->fd);
	p->fd = -1;
}

/* A bridge would have to pass all of its traffic up for that. */
bool call_port_is_deaf_to_guest(const struct call_port *p)
{
	return p->place.is_bridge && !is_tap(p);
}

void call_port_expect(const struct call_port *p, bool is_on)
{
	struct packet_mreq request = {
		.mr_ifindex = (int)p->place.index, .mr_type = PACKET_MR_UNICAST, .mr_alen = ETH_ALEN};

	memcpy(request.mr_address, p->guest, ETH_ALEN);
	if (!p->place.is_bridge)
		(void)setsockopt(p->fd, SOL_PACKET, is_on ? PACKET_ADD_MEMBERSHIP : PACKET_DROP_MEMBERSHIP, &request,
				 sizeof request);
}

void call_port_hear_arp(struct call_port *p, bool is_on)
{
	if (p->fd < 0 || p->hears_arp == is_on)
		return;
	p->hears_arp = is_on;
	call_port_expect(p, is_on);
	if (!select_frames(p))
		call_port_close(p);
}

void call_port_send(const struct call_port *p, const uint8_t *frame, size_t n)
{
	uint8_t header[TAP_HEADER] = {};
	const struct iovec parts[] = {{header, is_tap(p) ? TAP_HEADER : 0}, {(void *)(uintptr_t)frame, n}};

	(void)!writev(p->fd, parts, ARRAY_LEN(parts));
}

/* A tap that was deleted fails forever, whereas a socket reports an error once. */
size_t call_port_receive(struct call_port *p, uint8_t ret[ETH_FRAME_LEN])
{
	uint8_t header[TAP_HEADER];
	const struct iovec parts[] = {{header, is_tap(p) ? TAP_HEADER : 0}, {ret, ETH_FRAME_LEN}};
	ssize_t n = readv(p->fd, parts, ARRAY_LEN(parts));

	if (n < 0 && errno != EAGAIN && is_tap(p))
		call_port_close(p);
	if (n <= (ssize_t)parts[0].iov_len)
		return 0;
	n -= (ssize_t)parts[0].iov_len;
	return n < ETH_FRAME_LEN ? (size_t)n : ETH_FRAME_LEN;
}
