/* SPDX-License-Identifier: Apache-2.0
 * Frames come from a packet socket; the kernel drops all but these few. */
#include "net/lan/watch.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <net/ethernet.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netinet/ip6.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PORT_AT    (ETH_HLEN + 20) /* that it comes from */
#define SERVER     67
#define CLIENT     68
#define LEASE_AT   (ETH_HLEN + 20 + 8)
#define OPTIONS_AT (LEASE_AT + 240)

/* ARP; DHCP; or IPv6 with ICMPv6 of the types 135 and 136, neighbour solicitation and advertisement. */
static const struct sock_filter wanted[] = {
	BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 12),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_ARP, 12, 0),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_IP, 0, 5),
	BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 23),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, IPPROTO_UDP, 0, 10),
	BPF_STMT(BPF_LD | BPF_H | BPF_ABS, PORT_AT),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SERVER, 7, 0),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CLIENT, 6, 7),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_IPV6, 0, 6),
	BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 20),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, IPPROTO_ICMPV6, 0, 4),
	BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 54),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ND_NEIGHBOR_SOLICIT, 1, 0),
	BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ND_NEIGHBOR_ADVERT, 0, 1),
	BPF_STMT(BPF_RET | BPF_K, WATCH_BYTES_MAX),
	BPF_STMT(BPF_RET | BPF_K, 0),
};

int watch_open(const char *device, struct err *e)
{
	struct sock_fprog program = {.len = ARRAY_LEN(wanted), .filter = (struct sock_filter *)(uintptr_t)wanted};
	struct sockaddr_ll at = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL)};
	int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), rc;

	at.sll_ifindex = (int)if_nametoindex(device);
	if (fd >= 0 && at.sll_ifindex && setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0 &&
	    bind(fd, (struct sockaddr *)&at, sizeof at) == 0)
		return fd;
	rc = err_set(e, -errno, "cannot open a packet socket on %s: %s", device, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	return rc;
}

static bool arp_address(const uint8_t *p, size_t n, char ret[LAN_ADDRESS_BYTES_MAX])
{
	struct ether_arp arp;
	struct in_addr address;

	if (n < ETH_HLEN + sizeof arp)
		return false;
	memcpy(&arp, p + ETH_HLEN, sizeof arp);
	memcpy(&address, arp.arp_spa, sizeof address);
	return memcmp(arp.arp_sha, p + ETH_ALEN, ETH_ALEN) == 0 && ntohl(address.s_addr) >> 24 != 0 &&
	       ntohl(address.s_addr) >> 24 != 127 && inet_ntop(AF_INET, &address, ret, LAN_ADDRESS_BYTES_MAX);
}

/* The sender's; while a guest looks whether an address is free, it has none. Link-local ones tell nobody anything. */
static bool neighbour_address(const uint8_t *p, size_t n, char ret[LAN_ADDRESS_BYTES_MAX])
{
	struct ip6_hdr ip;

	if (n < ETH_HLEN + sizeof ip)
		return false;
	memcpy(&ip, p + ETH_HLEN, sizeof ip);
	return !IN6_IS_ADDR_UNSPECIFIED(&ip.ip6_src) && !IN6_IS_ADDR_LINKLOCAL(&ip.ip6_src) &&
	       !IN6_IS_ADDR_MULTICAST(&ip.ip6_src) && inet_ntop(AF_INET6, &ip.ip6_src, ret, LAN_ADDRESS_BYTES_MAX);
}

static void write_mac(const uint8_t *mac, char ret[18])
{
	(void)snprintf(ret, 18, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4], mac[5]);
}

/* The last word of DHCP (RFC 2131): somebody has an address from now on. */
static bool lease_address(const uint8_t *p, size_t n, char ret_mac[18], char ret[LAN_ADDRESS_BYTES_MAX])
{
	struct in_addr address;
	size_t at = OPTIONS_AT;

	if (n <= OPTIONS_AT)
		return false;
	while (at + 2 < n && p[at] != 53 && p[at] != 255)
		at += p[at] == 0 ? 1 : 2u + p[at + 1];
	if (at + 2 >= n || p[at] != 53 || p[at + 2] != 5)
		return false;
	memcpy(&address, p + LEASE_AT + 16, sizeof address);
	write_mac(p + LEASE_AT + 28, ret_mac);
	return address.s_addr != 0 && inet_ntop(AF_INET, &address, ret, LAN_ADDRESS_BYTES_MAX);
}

enum watch_lease watch_lease(const uint8_t *p, size_t n, char ret_mac[18])
{
	if (n <= OPTIONS_AT || p[12] != ETHERTYPE_IP >> 8 || p[13] != (ETHERTYPE_IP & 0xff))
		return WATCH_NO_LEASE;
	write_mac(p + LEASE_AT + 28, ret_mac);
	return p[PORT_AT + 1] == CLIENT ? WATCH_ASKS : WATCH_IS_ANSWERED;
}

bool watch_address(const uint8_t *p, size_t n, char ret_mac[18], char ret[LAN_ADDRESS_BYTES_MAX])
{
	uint16_t type;

	if (n < ETH_HLEN)
		return false;
	write_mac(p + ETH_ALEN, ret_mac);
	memcpy(&type, p + 12, sizeof type);
	if (ntohs(type) == ETHERTYPE_IP)
		return lease_address(p, n, ret_mac, ret);
	return ntohs(type) == ETHERTYPE_ARP ? arp_address(p, n, ret) : neighbour_address(p, n, ret);
}
