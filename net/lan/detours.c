/* SPDX-License-Identifier: Apache-2.0
 * Routes the node's own traffic through a router VM that runs on it.
 *
 * An interface cannot reach the macvtaps on it, so every route through such a guest is dead. Each gets a detour over
 * the node's macvlan (own.c). The original belongs to the administrator or a DHCP client, and is never changed: its
 * detour consists of the two halves of its destination, which are more specific. Their high metric lets a real route
 * of the same length win. A host route cannot be halved, and gets a lower metric instead.
 *
 * The wanted detours follow from the kernel's state alone, so a restarted kedged adopts them. A gateway is a guest's
 * if the macvlan has a neighbour entry for it with the MAC address of a NIC that may be that gateway. links_leave()
 * removes the detours with that entry. */
#include "net/lan/lan_internal.h"

#include "net/lan/inspect.h"
#include "net/lan/links.h"
#include "net/lan/routes.h"

#include <netinet/ether.h>
#include <stdlib.h>
#include <string.h>

#define HALF_METRIC 0x7fff0000u

struct survey {
	struct lan *lan;
	const struct own *own;
	const struct card *cards;
	struct routes routes;
	struct inspect_list neighbours;
	uint32_t uplink, macvlan;
	struct buf wanted; /* struct route */
};

static bool is_link_local(const struct lan_prefix *p)
{
	return p->ip.is_v6 && p->ip.bytes[0] == 0xfe && (p->ip.bytes[1] & 0xc0) == 0x80;
}

/* RFC 4291, appendix A */
static bool is_derived(const struct lan_prefix *address, const char *mac)
{
	const uint8_t *id = address->ip.bytes + 8;
	const uint8_t expected[] = {id[0] ^ 2, id[1], id[2], id[5], id[6], id[7]};
	struct ether_addr parsed;

	return id[3] == 0xff && id[4] == 0xfe && ether_aton_r(mac, &parsed) &&
	       memcmp(&parsed, expected, sizeof expected) == 0;
}

/* A guest may stay silent until it is asked. Link-local addresses are never learned, so they must be declared. */
static bool is_behind(const struct survey *s, const struct card *card, const struct lan_prefix *gateway)
{
	const struct inspect_entry *neighbour;
	char text[LAN_PREFIX_BYTES_MAX];
	struct lan_given nic;

	lan_prefix_format(gateway, text);
	if (strcmp(card->at, s->own->card) != 0 || !lan_find_given(s->lan, card, &nic) ||
	    !lan_given_may_route(&nic, text))
		return false;
	neighbour = inspect_find(&s->neighbours, text);
	if (neighbour)
		return strcmp(neighbour->mac, card->mac) == 0;
	if (is_link_local(gateway))
		return (lan_given_has_extra(&nic, text) || is_derived(gateway, card->mac)) &&
		       links_reach(s->own->device, text, card->mac, NULL) == 0;
	lan_solicit(card, s->own->device, text);
	return false;
}

static bool is_outranked(const struct routes *all, const struct route *r)
{
	for (const struct route *other = all->v; other < all->v + all->n; other++)
		if (!other->is_detour && memcmp(&other->to, &r->to, sizeof r->to) == 0 &&
		    (other->metric < r->metric || (other->metric == r->metric && other < r)))
			return true;
	return false;
}

/* The macvlan's addresses have no subnets, by which the kernel would choose an IPv4 source. */
static void add_detour(struct survey *s, const struct route *original)
{
	const struct route *to_gateway = routes_find(&s->routes, &original->via, s->macvlan);
	struct route detour = *original;

	detour.is_connected = false;
	detour.is_detour = true;
	detour.index = s->macvlan;
	if (!detour.source.bits && to_gateway && to_gateway->index == s->uplink)
		detour.source = to_gateway->source;
	if (lan_prefix_is_address(&original->to)) {
		detour.metric -= detour.metric > 1;
		buf_append(&s->wanted, &detour, sizeof detour);
		return;
	}
	detour.metric = HALF_METRIC;
	detour.to.bits++;
	buf_append(&s->wanted, &detour, sizeof detour);
	detour.to.ip.bytes[original->to.bits / 8] |= (uint8_t)(0x80 >> original->to.bits % 8);
	CHECK(lan_prefix_contains(&original->to, &detour.to));
	buf_append(&s->wanted, &detour, sizeof detour);
}

static void find_wanted(struct survey *s)
{
	for (size_t i = 0; i < s->routes.n; i++) {
		const struct route *r = &s->routes.v[i];
		const struct card *card = s->cards;

		if (r->index != s->uplink || !r->via.bits || is_outranked(&s->routes, r))
			continue;
		while (card && !is_behind(s, card, &r->via))
			card = card->next;
		if (card)
			add_detour(s, r);
	}
}

static bool is_among(const struct route *r, const struct route *all, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (memcmp(r, &all[i], sizeof *r) == 0)
			return true;
	return false;
}

static bool has_router(struct lan *lan, const struct own *own, const struct card *cards)
{
	struct lan_given nic;

	for (const struct card *card = cards; card; card = card->next)
		if (strcmp(card->at, own->card) == 0 && lan_find_given(lan, card, &nic) &&
		    (nic.forwards || nic.extra[0][0]))
			return true;
	return false;
}

/* Returns false if a detour is missing. */
static bool reconcile(const struct survey *s)
{
	const struct route *wanted = (const void *)s->wanted.data;
	size_t n = s->wanted.len / sizeof *wanted;
	bool is_complete = true;

	for (size_t i = 0; i < s->routes.n; i++)
		if (s->routes.v[i].is_detour && s->routes.v[i].index == s->macvlan &&
		    !is_among(&s->routes.v[i], wanted, n))
			(void)routes_set_detour(&s->routes.v[i], false);
	for (size_t i = 0; i < n; i++)
		if (!is_among(&wanted[i], s->routes.v, s->routes.n))
			is_complete &= routes_set_detour(&wanted[i], true) == 0;
	return is_complete;
}

void lan_keep_detours(struct lan *lan, struct own *own, const struct card *cards)
{
	struct survey s = {.lan = lan, .own = own, .cards = cards};
	bool is_routed, has_failed = false;

	if (!lan->knows_guests || !lan->has_given)
		return;
	is_routed = has_router(lan, own, cards);
	if (!is_routed && own->lacks_detours)
		return;
	s.routes = routes_read();
	s.neighbours = inspect_list(own->device, INSPECT_NEIGHBOURS);
	s.uplink = if_nametoindex(own->card);
	s.macvlan = if_nametoindex(own->device);
	if (s.routes.is_complete && s.uplink && s.macvlan) {
		find_wanted(&s);
		has_failed = !reconcile(&s);
		own->lacks_detours = !is_routed;
	}
	if (has_failed && !own->detour_failed)
		log_warning("network: cannot add a route through the router VM on '%s'", own->card);
	own->detour_failed = has_failed;
	buf_free(&s.wanted);
	free(s.neighbours.v);
	free(s.routes.v);
}
