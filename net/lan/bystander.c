/* SPDX-License-Identifier: Apache-2.0
 * Finds a host that answers a guest's MAC address, for a network in which the other nodes do not, or not reliably.
 *
 * The candidates are the senders of ARP frames. One of them is the target, and gets full-size ARP probes (RFC 5227),
 * which need no IP address of the node. It *answers* if at most one of the last 16 was lost. Otherwise the next
 * candidate is tried.
 *
 * A port in the wrong VLAN has hosts too. The nodes therefore name their targets to each other, and adopt the lowest.
 * A router may still answer for all its addresses in each VLAN, but it sends its requests only in the right one. */
#include "net/lan/bystander.h"

#include "net/lan/frame.h"

#include <netinet/ether.h>
#include <stdio.h>

static constexpr unsigned WINDOW = 16;       /* the bits of the history */
static constexpr unsigned SILENT_MAX = 4;    /* probes after which a target that has never answered is given up */
static constexpr unsigned EAGER_PROBES = 64; /* these are sent as fast as the caller allows */
static constexpr usec_t CALM_EVERY = 2 * USEC_PER_SEC;

static const struct bystander_id nobody;

static bool is_same(const struct bystander_id *a, const struct bystander_id *b)
{
	return memcmp(a, b, sizeof *a) == 0;
}

/* The last probe counts once it is answered, or when the next is due. */
static uint16_t closed_history(const struct bystander *b)
{
	return b->is_pending ? (uint16_t)(b->history >> 1 | (b->samples > WINDOW) << (WINDOW - 1)) : b->history;
}

static bool answers(const struct bystander *b)
{
	return (unsigned)__builtin_popcount(closed_history(b)) >= WINDOW - 1;
}

static struct bystander_host *find_heard(struct bystander *b, const struct bystander_id *id)
{
	for (size_t i = 0; i < ARRAY_LEN(b->heard); i++)
		if (is_same(&b->heard[i].id, id))
			return &b->heard[i];
	return nullptr;
}

static void note(struct bystander *b, const struct lan_ip *ip, const struct ether_addr *mac, bool has_asked)
{
	struct bystander_id id;
	struct bystander_host *host;

	memcpy(id.ip, ip->bytes, sizeof id.ip);
	memcpy(id.mac, mac, sizeof id.mac);
	if (id.ip[0] == 0 || id.mac[0] & 1 || memcmp(id.mac, nobody.mac, ETH_ALEN) == 0)
		return;
	host = find_heard(b, &id);
	if (!host) {
		host = &b->heard[b->n_heard++ % ARRAY_LEN(b->heard)];
		*host = (struct bystander_host){.id = id};
	}
	host->has_asked |= has_asked;
	b->target.has_asked |= has_asked && is_same(&b->target.id, &id);
}

static void note_neighbours(struct bystander *b, const char *interface)
{
	char line[256], address[LAN_ADDRESS_BYTES_MAX], text[18], device[IFNAMSIZ];
	FILE *table = fopen("/proc/thread-self/net/arp", "re");
	struct ether_addr mac;
	struct lan_ip ip;

	while (table && fgets(line, sizeof line, table))
		if (sscanf(line, "%15s %*s %*s %17s %*s %15s", address, text, device) == 3 &&
		    strcmp(device, interface) == 0 && lan_ip_parse(address, &ip) && ether_aton_r(text, &mac))
			note(b, &ip, &mac, false);
	if (table)
		(void)fclose(table);
}

static void aim(struct bystander *b, const struct bystander_id *id, bool is_shared)
{
	const struct bystander_host *heard = find_heard(b, id);

	b->target = heard ? *heard : (struct bystander_host){.id = *id};
	b->is_shared = is_shared;
	b->is_pending = false;
	b->history = 0;
	b->samples = 0;
}

void bystander_start(struct bystander *b, struct call_port *port)
{
	if (!port->hears_arp && !port->place.vlan)
		note_neighbours(b, port->place.card);
	call_port_hear_arp(port, true);
}

void bystander_stop(struct bystander *b, struct call_port *port)
{
	call_port_hear_arp(port, false);
	aim(b, &nobody, false);
	b->probes = 0;
}

static const uint8_t *answer_address(const struct call_port *port)
{
	return call_port_is_deaf_to_guest(port) ? port->own : port->guest;
}

void bystander_hear(struct bystander *b, const struct call_port *port, const uint8_t *frame, size_t n)
{
	struct lan_frame f;

	if (!frame_parse(frame, n, &f) || f.from.is_v6 || (f.kind != FRAME_SOLICIT && f.kind != FRAME_ADVERTISE))
		return;
	note(b, &f.from, &f.sender, f.kind == FRAME_SOLICIT);
	if (f.kind == FRAME_ADVERTISE && b->samples > 0 && memcmp(f.from.bytes, b->target.id.ip, 4) == 0 &&
	    memcmp(&f.sender, b->target.id.mac, ETH_ALEN) == 0 &&
	    memcmp(&f.receiver, answer_address(port), ETH_ALEN) == 0) {
		b->history |= 1;
		b->is_pending = false;
	}
}

void bystander_suggest(struct bystander *b, const struct bystander_id *id)
{
	if (is_same(id, &nobody))
		return;
	if (is_same(id, &b->target.id))
		b->is_shared = true;
	else if (!is_same(id, &b->rejected) && (b->history == 0 || memcmp(id, &b->target.id, sizeof *id) < 0))
		aim(b, id, true);
}

struct bystander_id bystander_named(const struct bystander *b)
{
	return b->history ? b->target.id : nobody;
}

static bool is_exhausted(const struct bystander *b)
{
	return is_same(&b->target.id, &nobody) || (b->samples >= SILENT_MAX && b->history == 0) ||
	       (b->samples >= WINDOW && !answers(b));
}

/* A suggestion that has failed gets another chance after the next candidate. */
static void try_next(struct bystander *b)
{
	size_t count = b->n_heard < ARRAY_LEN(b->heard) ? b->n_heard : ARRAY_LEN(b->heard);

	b->rejected = b->target.id;
	aim(b, count ? &b->heard[b->next_heard++ % count].id : &nobody, false);
}

void bystander_probe(struct bystander *b, const struct call_port *port, const struct calls_guests *guests, usec_t now)
{
	struct lan_frame f = {.kind = FRAME_SOLICIT};
	uint8_t frame[ETH_FRAME_LEN] = {};

	static_assert(LAN_FRAME_BYTES <= sizeof frame);
	b->is_pending = false;
	if (is_exhausted(b) || guests->has(guests->ctx, b->target.id.mac))
		try_next(b);
	b->next = now + CALM_EVERY;
	if (is_same(&b->target.id, &nobody) || guests->has(guests->ctx, b->target.id.mac))
		return;
	if (++b->probes < EAGER_PROBES && !answers(b))
		b->next = now;
	b->history = (uint16_t)(b->history << 1);
	b->samples += b->samples <= WINDOW;
	b->is_pending = true;
	memcpy(&f.sender, answer_address(port), ETH_ALEN);
	memcpy(&f.receiver, b->target.id.mac, ETH_ALEN);
	memcpy(f.to.bytes, b->target.id.ip, 4);
	(void)frame_build(&f, frame);
	memcpy(frame + ETH_ALEN, port->guest, ETH_ALEN);
	call_port_send(port, frame, ETH_HLEN + port->place.mtu);
}

enum bystander_word bystander_word(const struct bystander *b)
{
	if (answers(b))
		return !b->is_shared ? BYSTANDER_ANSWERS : b->target.has_asked ? BYSTANDER_PROVEN : BYSTANDER_SHARED;
	return b->probes < EAGER_PROBES / 2 && !is_exhausted(b) ? BYSTANDER_TRYING : BYSTANDER_NONE;
}
