/* SPDX-License-Identifier: Apache-2.0
 * Heartbeats between the bridges of a managed network.
 *
 * At each tick, a node sends one frame to the bridge of each peer, whose MAC address ends with the node's number. The
 * frame says whether the peer's own frames have lately arrived. So both ends notice a loss in either direction, and
 * know which direction it is. Ticks are counted, not seconds: a node that stalls finds its peers' frames waiting, and
 * accuses none of them. The leader acts only on a loss that both ends report (agent/node/network_faults.h).
 * docs/internals/wire.md has the frame. */
#include "net/lan/heartbeat.h"

#include "net/lan/calls.h"
#include "net/lan/inspect.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <netinet/ether.h>
#include <netpacket/packet.h>
#include <string.h>
#include <unistd.h>

#define VERSION    1
#define RECENT     2                 /* ticks; those of two nodes drift */
#define SENT_BYTES (ETH_HLEN + 1110) /* as the largest TCP segment that filter_tunnel() lets guests send */
#define FRAMES_MAX (16 * NODES_MAX)

struct beat {
	struct ether_header header;
	uint8_t version, confirms;
	uint8_t padding[ETH_ZLEN - ETH_HLEN - 2];
};

/* The filter keeps the frames of guests from filling the socket. */
static bool open_socket(struct heartbeat *h, unsigned index, const uint8_t own[ETH_ALEN])
{
	struct sock_filter from_bridges[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, ETH_ALEN),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K,
			 (uint32_t)own[0] << 24 | (uint32_t)own[1] << 16 | (uint32_t)own[2] << 8 | own[3], 0, 1),
		BPF_STMT(BPF_RET | BPF_K, sizeof(struct beat)),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};
	const struct sock_fprog program = {ARRAY_LEN(from_bridges), from_bridges};
	const struct sockaddr_ll at = {
		.sll_family = AF_PACKET, .sll_protocol = htons(CALLS_ETHERTYPE), .sll_ifindex = (int)index};

	heartbeat_close(h);
	h->fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (h->fd < 0)
		return false;
	h->index = index;
	if (setsockopt(h->fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) < 0 ||
	    bind(h->fd, (const struct sockaddr *)&at, sizeof at) < 0)
		heartbeat_close(h);
	return h->index != 0;
}

static void receive(struct heartbeat *h, const uint8_t own[ETH_ALEN])
{
	struct beat b;

	for (int i = 0; i < FRAMES_MAX; i++) {
		ssize_t n = recv(h->fd, &b, sizeof b, 0);
		uint8_t from = n == sizeof b ? b.header.ether_shost[ETH_ALEN - 1] : 0;

		if (n < 0)
			return;
		if (from == 0 || from > NODES_MAX || b.version != VERSION ||
		    memcmp(b.header.ether_shost, own, ETH_ALEN - 1) != 0 ||
		    memcmp(b.header.ether_dhost, own, ETH_ALEN) != 0)
			continue;
		h->silent[from] = 0;
		if (b.confirms)
			h->unconfirmed[from] = 0;
	}
}

static void send_beat(const struct heartbeat *h, const uint8_t own[ETH_ALEN], node_id_t to, size_t mtu)
{
	uint8_t frame[SENT_BYTES] = {0};
	struct beat b = {
		.header.ether_type = htons(CALLS_ETHERTYPE), .version = VERSION, .confirms = h->silent[to] < RECENT};

	memcpy(b.header.ether_shost, own, ETH_ALEN);
	memcpy(b.header.ether_dhost, own, ETH_ALEN);
	b.header.ether_dhost[ETH_ALEN - 1] = (uint8_t)to;
	memcpy(frame, &b, sizeof b);
	(void)!write(h->fd, frame, mtu + ETH_HLEN < sizeof frame ? mtu + ETH_HLEN : sizeof frame);
}

void heartbeat_tick(struct heartbeat *h, const char *bridge, node_set_t peers)
{
	const struct inspect_link link = peers ? inspect_link(bridge) : (struct inspect_link){0};
	struct ether_addr mac;
	const uint8_t *own = mac.ether_addr_octet;

	if (!link.index || !ether_aton_r(link.mac, &mac) ||
	    (link.index != h->index && !open_socket(h, link.index, own))) {
		heartbeat_close(h);
		return;
	}
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		h->silent[node] += h->silent[node] < HEARTBEAT_LOST;
		h->unconfirmed[node] += h->unconfirmed[node] < HEARTBEAT_LOST;
	}
	receive(h, own);
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		CHECK(h->silent[node] <= h->unconfirmed[node]);
		if (peers & node_set_of(node) && node != own[ETH_ALEN - 1])
			send_beat(h, own, node, link.mtu);
		else
			h->silent[node] = h->unconfirmed[node] = 0;
	}
}

static node_set_t lost(const uint8_t ticks[NODES_MAX + 1])
{
	node_set_t nodes = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		nodes |= ticks[node] >= HEARTBEAT_LOST ? node_set_of(node) : 0;
	return nodes;
}

node_set_t heartbeat_unreached(const struct heartbeat *h)
{
	return lost(h->unconfirmed);
}

node_set_t heartbeat_unheard(const struct heartbeat *h)
{
	return lost(h->silent);
}

void heartbeat_close(struct heartbeat *h)
{
	if (h->index)
		(void)close(h->fd);
	*h = (struct heartbeat){0};
}
