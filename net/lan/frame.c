/* SPDX-License-Identifier: Apache-2.0
 * Builds and parses the Ethernet frames of probes.
 *
 * A frame is built from the inside out: the transport header and the payload first, then the IP header, whose addresses
 * complete the transport's checksum. Fields are read and written by offset, so no buffer needs an alignment. */
#include "net/lan/frame.h"

#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netinet/ip_icmp.h>
#include <string.h>

#define ARP_BYTES  28
#define IP4_BYTES  20
#define IP6_BYTES  40
#define TCP_BYTES  20
#define UDP_BYTES  8
#define ICMP_BYTES 8
#define NDP_BYTES  24 /* without options */

const struct ether_addr frame_broadcast = {{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}};

static const uint8_t arp_for_ip[] = {0, ARPHRD_ETHER, ETHERTYPE_IP >> 8, 0, ETH_ALEN, 4};

static void put16(uint8_t *at, size_t value)
{
	at[0] = (uint8_t)(value >> 8);
	at[1] = (uint8_t)value;
}

static uint16_t get16(const uint8_t *at)
{
	return (uint16_t)(at[0] << 8 | at[1]);
}

/* ---- building ---- */

/* RFC 1071 */
static uint32_t sum_of(const uint8_t *p, size_t n)
{
	uint32_t sum = 0;

	for (size_t i = 0; i < n; i++)
		sum += i % 2 ? p[i] : (uint32_t)p[i] << 8;
	return sum;
}

static void put_checksum(uint8_t *at, uint32_t sum)
{
	while (sum >> 16)
		sum = (sum & 0xffff) + (sum >> 16);
	put16(at, sum == 0xffff ? sum : ~sum & 0xffff); /* UDP reserves 0 */
}

static size_t build_arp(const struct lan_frame *f, uint8_t *p)
{
	memcpy(p, arp_for_ip, sizeof arp_for_ip);
	put16(p + 6, f->kind == FRAME_SOLICIT ? ARPOP_REQUEST : ARPOP_REPLY);
	memcpy(p + 8, &f->sender, ETH_ALEN);
	memcpy(p + 14, f->from.bytes, 4);
	if (f->kind == FRAME_ADVERTISE)
		memcpy(p + 18, &f->receiver, ETH_ALEN);
	memcpy(p + 24, f->to.bytes, 4);
	return ARP_BYTES;
}

struct transport {
	uint8_t protocol;
	size_t bytes, checksum_at; /* 0: it has no checksum */
};

/* RFC 4861, 4.3 and 4.4 */
static struct transport build_ndp(const struct lan_frame *f, uint8_t *p)
{
	const bool solicits = f->kind == FRAME_SOLICIT;

	p[0] = solicits ? ND_NEIGHBOR_SOLICIT : ND_NEIGHBOR_ADVERT;
	p[4] = solicits ? 0 : 0x60; /* solicited, override */
	memcpy(p + 8, solicits ? f->to.bytes : f->from.bytes, 16);
	p[NDP_BYTES] = solicits ? ND_OPT_SOURCE_LINKADDR : ND_OPT_TARGET_LINKADDR;
	p[NDP_BYTES + 1] = 1;
	memcpy(p + NDP_BYTES + 2, &f->sender, ETH_ALEN);
	return (struct transport){IPPROTO_ICMPV6, NDP_BYTES + 2 + ETH_ALEN, 2};
}

static struct transport build_echo(const struct lan_frame *f, uint8_t *p)
{
	static const uint8_t types[2][2] = {{ICMP_ECHOREPLY, ICMP_ECHO}, {ICMP6_ECHO_REPLY, ICMP6_ECHO_REQUEST}};

	p[0] = types[f->to.is_v6][f->kind == FRAME_ECHO];
	put16(p + 4, f->from_port);
	put16(p + 6, f->sequence & 0xffff);
	return (struct transport){f->to.is_v6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP, ICMP_BYTES, 2};
}

static struct transport build_transport(const struct lan_frame *f, uint8_t *p)
{
	if (f->kind == FRAME_SOLICIT || f->kind == FRAME_ADVERTISE)
		return build_ndp(f, p);
	if (f->kind == FRAME_ECHO || f->kind == FRAME_ECHO_REPLY)
		return build_echo(f, p);
	if (f->kind == FRAME_IP)
		return (struct transport){f->protocol, 0, 0};
	put16(p, f->from_port);
	put16(p + 2, f->to_port);
	if (f->kind == FRAME_UDP) {
		put16(p + 4, UDP_BYTES + f->payload_bytes);
		return (struct transport){IPPROTO_UDP, UDP_BYTES, 6};
	}
	CHECK(f->kind == FRAME_TCP);
	put16(p + 4, f->sequence >> 16);
	put16(p + 6, f->sequence & 0xffff);
	p[12] = TCP_BYTES / 4 << 4;
	p[13] = f->tcp_flags;
	put16(p + 14, 8192); /* the window */
	return (struct transport){IPPROTO_TCP, TCP_BYTES, 16};
}

static size_t build_ip(const struct lan_frame *f, const struct lan_ip *to, uint8_t *p)
{
	const size_t size = lan_ip_size(to), header = to->is_v6 ? IP6_BYTES : IP4_BYTES;
	const struct transport t = build_transport(f, p + header);
	const size_t length = t.bytes + f->payload_bytes;
	uint8_t *addresses = p + header - 2 * size;
	uint32_t pseudo_header;

	if (f->payload_bytes > 0)
		memcpy(p + header + t.bytes, f->payload, f->payload_bytes);
	memcpy(addresses, f->from.bytes, size);
	memcpy(addresses + size, to->bytes, size);
	pseudo_header = t.protocol == IPPROTO_ICMP ? 0 : sum_of(addresses, 2 * size) + t.protocol + (uint32_t)length;
	if (t.checksum_at)
		put_checksum(p + header + t.checksum_at, pseudo_header + sum_of(p + header, length));
	p[0] = to->is_v6 ? 0x60 : 0x45;
	put16(p + (to->is_v6 ? 4 : 2), to->is_v6 ? length : header + length);
	p[to->is_v6 ? 6 : 9] = t.protocol;
	p[to->is_v6 ? 7 : 8] = to->is_v6 ? 255 : 64; /* NDP requires 255 */
	if (!to->is_v6)
		put_checksum(p + 10, sum_of(p, header));
	return header + length;
}

size_t frame_build(const struct lan_frame *f, uint8_t ret[LAN_FRAME_BYTES])
{
	const bool is_arp = !f->to.is_v6 && (f->kind == FRAME_SOLICIT || f->kind == FRAME_ADVERTISE);
	struct lan_ip to = f->to;

	CHECK(f->from.is_v6 == f->to.is_v6 && f->payload_bytes <= FRAME_PAYLOAD_MAX);
	memset(ret, 0, LAN_FRAME_BYTES);
	memcpy(ret, &f->receiver, ETH_ALEN);
	memcpy(ret + ETH_ALEN, &f->sender, ETH_ALEN);
	put16(ret + 12, is_arp ? ETHERTYPE_ARP : to.is_v6 ? ETHERTYPE_IPV6 : ETHERTYPE_IP);
	if (is_arp)
		return ETH_HLEN + build_arp(f, ret + ETH_HLEN);
	if (f->kind == FRAME_SOLICIT && memcmp(&f->receiver, &frame_broadcast, ETH_ALEN) == 0) {
		memcpy(to.bytes, (const uint8_t[13]){0xff, 2, [11] = 1, 0xff}, 13);
		ret[0] = ret[1] = 0x33;
		memcpy(ret + 2, to.bytes + 12, 4);
	}
	return ETH_HLEN + build_ip(f, &to, ret + ETH_HLEN);
}

/* ---- parsing ---- */

static struct lan_ip ip_at(const uint8_t *p, bool is_v6)
{
	struct lan_ip ip = {.is_v6 = is_v6};

	memcpy(ip.bytes, p, lan_ip_size(&ip));
	return ip;
}

static bool parse_arp(const uint8_t *p, size_t n, struct lan_frame *f)
{
	if (n < ARP_BYTES || memcmp(p, arp_for_ip, sizeof arp_for_ip) != 0)
		return false;
	f->kind = get16(p + 6) == ARPOP_REQUEST ? FRAME_SOLICIT : FRAME_ADVERTISE;
	f->from = ip_at(p + 14, false);
	f->to = ip_at(p + 24, false);
	return true;
}

/* Sets the addresses and the protocol, and the payload to what follows the header. */
static bool parse_ip(const uint8_t *p, size_t n, bool is_v6, struct lan_frame *f)
{
	size_t header, total;

	if (n < (is_v6 ? IP6_BYTES : IP4_BYTES))
		return false;
	header = is_v6 ? IP6_BYTES : 4u * (p[0] & 15);
	total = is_v6 ? header + get16(p + 4) : get16(p + 2);
	total = total < n ? total : n;
	if (header < IP4_BYTES || header > total || (!is_v6 && (get16(p + 6) & IP_OFFMASK)))
		return false;
	f->from = ip_at(p + (is_v6 ? 8 : 12), is_v6);
	f->to = ip_at(p + (is_v6 ? 24 : 16), is_v6);
	f->protocol = p[is_v6 ? 6 : 9];
	f->payload = p + header;
	f->payload_bytes = total - header;
	return true;
}

static bool skip_header(struct lan_frame *f, size_t bytes)
{
	if (f->payload_bytes < bytes)
		return false;
	f->payload += bytes;
	f->payload_bytes -= bytes;
	return true;
}

static bool is_icmp(const struct lan_frame *f)
{
	return f->protocol == (f->to.is_v6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
}

static bool parse_unreachable(struct lan_frame *f)
{
	struct lan_frame quoted = {0};

	if (!parse_ip(f->payload, f->payload_bytes, f->to.is_v6, &quoted) || quoted.payload_bytes < ICMP_BYTES)
		return false;
	f->kind = FRAME_UNREACHABLE;
	f->to = quoted.to;
	f->from_port = get16(quoted.payload + (is_icmp(&quoted) ? 4 : 0));
	f->to_port = get16(quoted.payload + (is_icmp(&quoted) ? 4 : 2));
	return true;
}

static bool parse_ndp(uint8_t type, struct lan_frame *f)
{
	if (f->payload_bytes < NDP_BYTES - ICMP_BYTES)
		return false;
	f->kind = type == ND_NEIGHBOR_SOLICIT ? FRAME_SOLICIT : FRAME_ADVERTISE;
	*(f->kind == FRAME_SOLICIT ? &f->to : &f->from) = ip_at(f->payload, true);
	return true;
}

static bool parse_icmp(struct lan_frame *f)
{
	static const struct {
		uint8_t echo, reply, unreachable, expired, closed;
	} versions[] =
		{
			{ICMP_ECHO, ICMP_ECHOREPLY, ICMP_DEST_UNREACH, ICMP_TIME_EXCEEDED, ICMP_PORT_UNREACH},
			{ICMP6_ECHO_REQUEST, ICMP6_ECHO_REPLY, ICMP6_DST_UNREACH, ICMP6_TIME_EXCEEDED,
			 ICMP6_DST_UNREACH_NOPORT},
		},
	  *v = &versions[0];
	const uint8_t *p = f->payload;
	const bool is_v6 = f->to.is_v6;

	if (!skip_header(f, ICMP_BYTES))
		return false;
	if (is_v6 && (p[0] == ND_NEIGHBOR_SOLICIT || p[0] == ND_NEIGHBOR_ADVERT))
		return parse_ndp(p[0], f);
	if (p[0] == v[is_v6].unreachable || p[0] == v[is_v6].expired) {
		f->is_port_closed = p[0] == v[is_v6].unreachable && p[1] == v[is_v6].closed;
		return parse_unreachable(f);
	}
	if (p[0] == v[is_v6].echo || p[0] == v[is_v6].reply)
		f->kind = p[0] == v[is_v6].echo ? FRAME_ECHO : FRAME_ECHO_REPLY;
	f->from_port = f->to_port = get16(p + 4);
	f->sequence = get16(p + 6);
	return true;
}

static bool parse_transport(struct lan_frame *f)
{
	const uint8_t *p = f->payload;

	if (is_icmp(f))
		return parse_icmp(f);
	if (f->protocol != IPPROTO_TCP && f->protocol != IPPROTO_UDP)
		return true;
	f->kind = f->protocol == IPPROTO_TCP ? FRAME_TCP : FRAME_UDP;
	if (!skip_header(f, f->kind == FRAME_TCP ? TCP_BYTES : UDP_BYTES))
		return false;
	f->from_port = get16(p);
	f->to_port = get16(p + 2);
	if (f->kind == FRAME_UDP)
		return true;
	f->sequence = (uint32_t)get16(p + 4) << 16 | get16(p + 6);
	f->tcp_flags = p[13];
	return p[12] >> 4 >= TCP_BYTES / 4 && skip_header(f, 4u * (p[12] >> 4) - TCP_BYTES);
}

bool frame_parse(const uint8_t *bytes, size_t n, struct lan_frame *ret)
{
	const uint16_t type = n >= ETH_HLEN ? get16(bytes + 12) : 0;
	struct lan_frame f = {.kind = FRAME_IP};
	bool is_valid = false;

	if (type == ETHERTYPE_ARP)
		is_valid = parse_arp(bytes + ETH_HLEN, n - ETH_HLEN, &f);
	else if (type == ETHERTYPE_IP || type == ETHERTYPE_IPV6)
		is_valid = parse_ip(bytes + ETH_HLEN, n - ETH_HLEN, type == ETHERTYPE_IPV6, &f) && parse_transport(&f);
	if (!is_valid)
		return false;
	memcpy(&f.receiver, bytes, ETH_ALEN);
	memcpy(&f.sender, bytes + ETH_ALEN, ETH_ALEN);
	CHECK(!f.payload || f.payload + f.payload_bytes <= bytes + n);
	*ret = f;
	return true;
}
