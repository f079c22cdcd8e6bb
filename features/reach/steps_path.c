/* SPDX-License-Identifier: Apache-2.0
 * The steps beyond the NIC: the guest's route, DNS, and the service at either end.
 *
 * A guest reveals its route when it is sent a stray TCP segment or a ping from the host's address: it responds through
 * its next hop, or tries in vain to resolve that hop, or has no route and stays silent. A guest whose own firewall
 * drops strays is silent too, so a stray from a neighbour's address is the control. The connection is then opened in
 * the guest's name through the same next hop. The guest resets it, since it did not open it. */
#include "features/reach/steps.h"

#include "features/reach/names.h"
#include "net/lan/drops.h"
#include "net/lan/filter.h"
#include "net/lan/next_hop.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>

#define DNS_PORT   53
#define STRAY_PORT 9 /* discard */

#define TEXT_OF(ip) lan_ip_format(ip, (char[LAN_ADDRESS_BYTES_MAX]){0})

/* ---- probes ---- */

/* The first packet of a connection to @port. */
static struct lan_frame opening(const struct walk *w, const struct lan_ip *from, const struct lan_ip *to,
				uint8_t protocol, uint16_t port)
{
	return (struct lan_frame){.kind = protocol == IPPROTO_TCP   ? FRAME_TCP
					  : protocol == IPPROTO_UDP ? FRAME_UDP
								    : FRAME_ECHO,
				  .receiver = w->next_hop,
				  .from = *from,
				  .to = *to,
				  .from_port = w->wire.port,
				  .to_port = protocol == IPPROTO_ICMP ? w->wire.port : port,
				  .tcp_flags = TH_SYN,
				  .sequence = (uint32_t)random_u64()};
}

static bool responds_to(const struct lan_frame *probe, const struct lan_frame *f)
{
	if (f->kind == FRAME_UNREACHABLE)
		return lan_ip_equal(&f->to, &probe->to) && f->from_port == probe->from_port &&
		       f->to_port == probe->to_port;
	if (!lan_ip_equal(&f->from, &probe->to))
		return false;
	if (probe->kind == FRAME_SOLICIT)
		return f->kind == FRAME_ADVERTISE;
	return f->kind == (probe->kind == FRAME_ECHO ? FRAME_ECHO_REPLY : probe->kind) &&
	       lan_ip_equal(&f->to, &probe->from) && f->from_port == probe->to_port && f->to_port == probe->from_port;
}

static bool is_response(const struct exchange *x, const struct lan_frame *frame, bool is_from_guest)
{
	for (size_t i = 0; i < x->n && is_from_guest != x->as_guest; i++)
		if (responds_to(&x->probes[i], frame))
			return true;
	return false;
}

static enum outcome ask(struct walk *w, struct lan_frame probe, bool as_guest, struct lan_frame *ret)
{
	const struct exchange x = {&probe, 1, as_guest, .is_brief = probe.kind == FRAME_SOLICIT,
				   .accepts = is_response};

	return walk_exchange(w, &x, ret);
}

/* Find the MAC address of @ip in the guest's network. */
static enum outcome resolve(struct walk *w, const struct lan_ip *ip, struct ether_addr *ret)
{
	const struct lan_frame probe = {.kind = FRAME_SOLICIT, .receiver = frame_broadcast, .from = w->own, .to = *ip};
	struct lan_frame response;
	const enum outcome outcome = ask(w, probe, true, &response);

	if (outcome == RESPONDED)
		*ret = response.sender;
	return outcome;
}

/* ---- the route ---- */

struct strays {
	bool ends_at_request;  /* that the guest resolves the sender is response enough */
	struct lan_ip ignored; /* the control, which the guest may still be resolving for an earlier diagnosis */
	bool has_request;
	struct lan_ip unresolved; /* what the guest has last requested in vain */
};

static bool is_reaction(const struct exchange *x, const struct lan_frame *frame, bool is_from_guest)
{
	struct strays *s = x->ctx;
	const bool is_for_sender = s->has_request && lan_ip_equal(&s->unresolved, &x->probes[0].from);

	if (frame->kind == FRAME_SOLICIT && is_from_guest && !is_for_sender && !lan_ip_equal(&frame->to, &s->ignored) &&
	    !lan_ip_equal(&frame->to, &frame->from)) {
		s->has_request = true;
		s->unresolved = frame->to;
		return s->ends_at_request && lan_ip_equal(&frame->to, &x->probes[0].from);
	}
	if (frame->kind == FRAME_ADVERTISE && !is_from_guest && lan_ip_equal(&frame->from, &s->unresolved))
		s->has_request = false;
	return is_response(x, frame, is_from_guest);
}

/* The segment passes all rules, as a part of an open connection would. */
static enum outcome send_strays(struct walk *w, const struct lan_ip *from, struct strays *s, struct lan_frame *ret)
{
	const struct lan_limits *limits = &w->nic->limits;
	const struct lan_flow ping = {.in = true, .peer = *from, .protocol = IPPROTO_ICMP};
	struct lan_frame probes[] = {opening(w, from, &w->own, IPPROTO_TCP, STRAY_PORT),
				     opening(w, from, &w->own, IPPROTO_ICMP, 0)};
	const struct exchange x = {
		probes, lan_rules_judge(limits->rules, limits->n, limits->filters_ping, &ping).passes ? 2 : 1,
		.is_brief = s->ends_at_request, .accepts = is_reaction, .ctx = s};

	probes[0].tcp_flags = TH_ACK;
	return walk_exchange(w, &x, ret);
}

/* The sender of the control: an address next to the guest's that is neither @but nor its gateway. */
static struct lan_ip neighbour_of(const struct walk *w, const struct lan_ip *but)
{
	struct lan_ip neighbour = w->own;
	const size_t last = lan_ip_size(&neighbour) - 1;

	for (uint8_t bits = 1; bits < 8; bits++) {
		const uint8_t byte = neighbour.bytes[last] = w->own.bytes[last] ^ bits;

		if (byte > 1 && byte < 254 && !lan_ip_equal(&neighbour, but) &&
		    !lan_ip_within(&neighbour, w->nic->gateway))
			break;
	}
	return neighbour;
}

/* The next hop of a guest that does not reveal it: the host itself, the configured gateway, or the node's. */
static void assume_next_hop(struct walk *w, const struct lan_ip *to)
{
	struct sockaddr_in any = {.sin_family = AF_INET}, peer = any;
	struct sockaddr_storage from = {0}, target = {0};
	struct lan_ip gateway;
	uint64_t router;

	w->hop = HOP_CONFIGURED;
	if ((!w->nic->subnet[0] || lan_ip_within(to, w->nic->subnet)) && resolve(w, to, &w->next_hop) == RESPONDED)
		return;
	if (!lan_ip_within(to, w->nic->subnet) && lan_ip_parse(w->nic->gateway, &gateway) &&
	    gateway.is_v6 == to->is_v6 && resolve(w, &gateway, &w->next_hop) == RESPONDED)
		return;
	memcpy(&peer.sin_addr, to->bytes, sizeof peer.sin_addr);
	memcpy(&from, &any, sizeof any);
	memcpy(&target, &peer, sizeof peer);
	router = w->nic->is_lan && !to->is_v6 ? lan_next_hop(&from, &target) : 0;
	for (size_t i = 0; i < ETH_ALEN; i++)
		w->next_hop.ether_addr_octet[i] = (uint8_t)(router >> 8 * (ETH_ALEN - 1 - i));
	w->hop = router ? HOP_GUESSED : HOP_UNKNOWN;
}

/* Set the next hop for @to. Only a failure is noted, as that of @step. */
static bool find_route(struct walk *w, const char *step, const struct lan_ip *to)
{
	struct strays s = {.ignored = neighbour_of(w, to)};
	struct lan_frame reaction;
	const enum outcome outcome = send_strays(w, to, &s, &reaction);

	w->may_use_other_nic = outcome != RESPONDED;
	w->hop = outcome == RESPONDED ? HOP_SEEN : HOP_UNKNOWN;
	if (outcome == RESPONDED) {
		w->next_hop = reaction.receiver;
		return true;
	}
	if (outcome == NOT_TRIED)
		return walk_give_up(w, step);
	if (s.has_request && lan_ip_equal(&s.unresolved, to))
		return walk_note(
			w, step, REACH_FAILED,
			"the guest expects %s in network %s, where nothing responds at that address; check the host, "
			"and the guest's prefix length",
			TEXT_OF(to), w->nic->network);
	if (send_strays(w, &s.ignored, &(struct strays){.ends_at_request = true}, &reaction) != RESPONDED) {
		assume_next_hop(w, to);
		return true;
	}
	if (s.has_request)
		return walk_note(w, step, REACH_FAILED,
				 "nothing responds at %s; if that is the guest's gateway, check the router, and "
				 "otherwise its route to %s",
				 TEXT_OF(&s.unresolved), TEXT_OF(to));
	return walk_note(
		w, step, REACH_FAILED,
		"the guest has no route to %s on this NIC, or its own firewall blocks that host; check its gateway",
		TEXT_OF(to));
}

static const char *format_mac(const struct ether_addr *mac, char ret[18])
{
	const uint8_t *m = mac->ether_addr_octet;

	(void)snprintf(ret, 18, "%02x:%02x:%02x:%02x:%02x:%02x", m[0], m[1], m[2], m[3], m[4], m[5]);
	return ret;
}

/* Addresses belong to their network, so the peer's may be that of another host here. */
static bool is_another_host(struct walk *w, struct ether_addr *ret)
{
	char mac[18];

	return w->q->peer.macs[0] && !(w->hop == HOP_SEEN && strstr(w->q->peer.macs, format_mac(&w->next_hop, mac))) &&
	       resolve(w, &w->host, ret) == RESPONDED && !strstr(w->q->peer.macs, format_mac(ret, mac));
}

bool step_route(struct walk *w)
{
	struct ether_addr other;
	char mac[18];

	if (lan_ip_is_group(&w->host) || lan_ip_equal(&w->host, &w->own)) {
		(void)walk_note(w, "route", REACH_UNVERIFIED, "%s is %s, which cannot be probed", TEXT_OF(&w->host),
				lan_ip_is_group(&w->host) ? "a multicast or broadcast address"
							  : "the guest's own address");
		return false;
	}
	if (w->q->in && w->nic->is_behind_nat && !lan_ip_within(&w->host, w->nic->subnet)) {
		w->may_use_other_nic = true;
		return walk_note(
			w, "route", REACH_FAILED,
			"%s is a managed network, which other hosts reach only through a load balancer or a VPN",
			w->nic->network);
	}
	if (!find_route(w, "route", &w->host))
		return false;
	if (is_another_host(w, &other))
		return walk_note(w, "route", REACH_FAILED,
				 "in network %s, %s belongs to %s and not to VM %s; connect both to one network, or "
				 "change an address",
				 w->nic->network, TEXT_OF(&w->host), format_mac(&other, mac), w->q->peer.name);
	if (w->hop == HOP_SEEN)
		return walk_note(w, "route", REACH_PASSED, "the guest sends packets for %s to %s", TEXT_OF(&w->host),
				 format_mac(&w->next_hop, mac));
	(void)walk_note(w, "route", REACH_UNVERIFIED, "the guest's own firewall hides its routes%s",
			w->hop != HOP_UNKNOWN ? ""
					      : ", and neither the host nor a known gateway responds in its network");
	return w->q->in || w->hop != HOP_UNKNOWN;
}

/* ---- DNS ---- */

static bool note_address(struct walk *w, int rc, enum reach_result result, const char *server)
{
	if (rc == 0)
		return walk_note(w, "dns", result, "%s resolves the name to %s%s", server,
				 lan_ip_format(&w->host, w->report->address),
				 result == REACH_PASSED ? "" : ", but the guest's DNS server is unknown to Kedge");
	(void)walk_note(w, "dns", result == REACH_PASSED ? REACH_FAILED : result,
			rc == -ENOENT ? "%s has no address for %s; give the full name, or an IP address"
				      : "%s cannot resolve %s; check its upstream servers, or give an IP address",
			server, w->q->host);
	return false;
}

static bool ask_server(struct walk *w, const struct lan_ip *server)
{
	uint8_t query[FRAME_PAYLOAD_MAX];
	struct lan_frame probe, response;
	enum outcome outcome;

	if (!walk_passes_rules(w, "dns", &(struct lan_flow){false, *server, IPPROTO_UDP, DNS_PORT},
			       "the query is blocked: ") ||
	    !find_route(w, "dns", server))
		return false;
	probe = opening(w, &w->own, server, IPPROTO_UDP, DNS_PORT);
	probe.payload = query;
	probe.payload_bytes = names_query(w->q->host, server->is_v6, query);
	outcome = w->hop == HOP_UNKNOWN ? SILENT : ask(w, probe, true, &response);
	w->hop = HOP_UNKNOWN;
	if (outcome == NOT_TRIED)
		return walk_give_up(w, "dns");
	if (outcome == SILENT || response.kind != FRAME_UDP)
		return walk_note(w, "dns", REACH_FAILED, "the DNS server %s does not respond", TEXT_OF(server));
	return note_address(w, names_read(response.payload, response.payload_bytes, server->is_v6, &w->host),
			    REACH_PASSED, TEXT_OF(server));
}

/* The guest's dropped queries name its server. */
static bool find_blocked_server(const struct walk *w, struct lan_ip *ret)
{
	struct buf drops = {0};
	bool is_found = false;

	filter_read_drops(w->nic->device, &drops);
	for (size_t i = 0; i < drops.len / sizeof(struct drop) && !is_found; i++) {
		const struct drop *d = (const struct drop *)(const void *)drops.data + i;

		is_found = (d->reason == DROP_DENIED_OUT || d->reason == DROP_UNMATCHED_OUT) && d->port == DNS_PORT &&
			   d->protocol == IPPROTO_UDP && lan_ip_parse(d->to, ret) && ret->is_v6 == w->own.is_v6;
	}
	buf_free(&drops);
	return is_found;
}

/* An inbound connection does not depend on the guest's DNS. */
bool step_dns(struct walk *w)
{
	struct lan_ip server;

	if (lan_ip_parse(w->q->host, &w->host)) {
		(void)lan_ip_format(&w->host, w->report->address);
		return true;
	}
	if (!w->q->in &&
	    ((lan_ip_parse(w->nic->dns, &server) && server.is_v6 == w->own.is_v6) || find_blocked_server(w, &server)))
		return ask_server(w, &server);
	if (clock_boottime() + REACH_PATIENCE > w->deadline)
		return walk_give_up(w, "dns");
	return note_address(w, names_resolve(w->q->host, w->own.is_v6, &w->host),
			    w->q->in ? REACH_PASSED : REACH_UNVERIFIED, "the node's DNS server");
}

/* ---- the service ---- */

static bool note_response(struct walk *w, const char *step, const char *who, const struct lan_frame *f,
			  const struct lan_ip *to, enum reach_result bad)
{
	if (f->kind == FRAME_UNREACHABLE && !(f->is_port_closed && lan_ip_equal(&f->from, to)))
		return walk_note(
			w, step, bad,
			"%s reports that it cannot or may not deliver the packet; check its routes and firewall",
			TEXT_OF(&f->from));
	if (f->kind == FRAME_UNREACHABLE || (f->kind == FRAME_TCP && (f->tcp_flags & TH_RST)))
		return walk_note(w, step, REACH_FAILED,
				 "%s refuses it; nothing listens on that port, or a firewall rejects it", who);
	return walk_note(w, step, REACH_PASSED, "%s %s", who,
			 f->kind == FRAME_TCP ? "accepts the connection" : "responds");
}

/* Open the connection. @who is the side that should accept it, and @suspects are the likely causes of silence. */
static bool try_service(struct walk *w, const char *step, const char *who, const char *suspects)
{
	const struct reach_question *q = w->q;
	const struct lan_ip *from = q->in ? &w->host : &w->own, *to = q->in ? &w->own : &w->host;
	const enum reach_result bad = !q->in && w->hop == HOP_GUESSED ? REACH_UNVERIFIED : REACH_FAILED;
	struct lan_frame f;
	const enum outcome outcome = ask(w, opening(w, from, to, q->protocol, q->port), !q->in, &f);

	if (outcome == NOT_TRIED)
		return walk_give_up(w, step);
	if (outcome == SILENT && q->protocol == IPPROTO_UDP)
		return walk_note(w, step, REACH_UNVERIFIED, "%s neither responds nor refuses, as is usual for UDP",
				 who);
	if (outcome == SILENT)
		return walk_note(w, step, bad, "%s does not respond; check %s", who, suspects);
	return note_response(w, step, who, &f, to, bad);
}

bool step_host(struct walk *w)
{
	return try_service(w, "host", TEXT_OF(&w->host), "the host, its firewall, and the routers on the way and back");
}

bool step_service(struct walk *w)
{
	return try_service(w, "service", "the guest", "its own firewall");
}

/* Nothing can be sent in the host's name from where it is, so only a neighbour's path is certain. */
bool step_source(struct walk *w)
{
	struct ether_addr mac;

	if (resolve(w, &w->host, &mac) != RESPONDED)
		return walk_note(
			w, "host", REACH_UNVERIFIED,
			"%s is not in network %s, or is down; the routers on its way cannot be tested from here",
			TEXT_OF(&w->host), w->nic->network);
	return walk_note(w, "host", REACH_PASSED, "%s responds in the same network", TEXT_OF(&w->host));
}
