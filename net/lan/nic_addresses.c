/* SPDX-License-Identifier: Apache-2.0
 * Feeds the frames of a guest's NIC to learned.h, and follows its decisions with probes, routes and events. */
#include "net/lan/lan_internal.h"

#include "net/lan/frame.h"
#include "net/lan/inspect.h"
#include "net/lan/links.h"
#include "net/lan/watch.h"

#include <netinet/ether.h>
#include <netpacket/packet.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ASKED_MAX   4                    /* DHCP requests without a response; a client repeats them within seconds */
#define ASKING_FOR  (90 * USEC_PER_SEC)  /* a client's back-off ends at 64 s (RFC 2131, 4.1) */
#define RESTING_FOR (360 * USEC_PER_SEC) /* but some rest for five minutes between attempts */

/* The sources of probes, 0.0.0.0 and fe80::6b:6564:6765, which need no route in the guest. */
static const struct lan_ip probers[2] = {{0}, {true, {0xfe, 0x80, [11] = 'k', 'e', 'd', 'g', 'e'}}};

/* ---- routes and events ---- */

static void emit(struct lan *lan, const struct card *card, enum lan_event_kind kind, const char *address)
{
	struct lan_event event = {.kind = kind};

	memcpy(event.vm, card->vm, sizeof event.vm);
	memcpy(event.device, card->device, sizeof event.device);
	text_fit(event.address, sizeof event.address, address);
	lan_emit(lan, &event);
}

static void reach(struct lan *lan, struct card *card, const char *address)
{
	const char *own = lan_own_at(lan, card->at);
	struct err e = {0};

	if (own && links_reach(own, address, card->mac, &e) < 0)
		log_warning("vm %s: unreachable from this node: %s", card->vm, e.text);
	else if (own)
		(void)lan_solicit(card, own, address);
}

static void leave(struct lan *lan, const struct card *card, char *address)
{
	const char *own = lan_own_at(lan, card->at);

	if (own && address[0])
		links_leave(own, address);
	address[0] = '\0';
}

/* Act on the changes since @before. */
static void follow(struct lan *lan, struct card *card, const struct learned *before)
{
	for (size_t i = 0; i < CARD_ADDRESSES; i++) {
		const struct learned_address *old = &before->v[i], *a = &card->learned.v[i];
		const char *routed = a->state == LEARNED_OWN && !a->is_contested ? a->text : "";
		bool is_replaced = strcmp(old->text, a->text) != 0;

		if (strcmp(card->addresses[i], routed) != 0) {
			leave(lan, card, card->addresses[i]);
			text_fit(card->addresses[i], sizeof card->addresses[i], routed);
			if (routed[0])
				reach(lan, card, routed);
		}
		if (old->state > LEARNED_DORMANT && (is_replaced || a->state == LEARNED_DORMANT))
			emit(lan, card, LAN_ADDRESS_EXPIRED, old->text);
		if (a->state >= LEARNED_ECHOED && (is_replaced || old->state < LEARNED_ECHOED))
			emit(lan, card, LAN_ADDRESS, a->text);
	}
}

/* ---- evidence ---- */

static void note(struct lan *lan, struct card *card, const char *address, enum learned_evidence evidence)
{
	const struct learned before = card->learned;
	const struct learned_address *known = learned_find(&card->learned, address);
	bool is_listed = known && known->state >= LEARNED_ECHOED;

	if (atomic_exchange(&card->is_awaited, false) && is_listed)
		emit(lan, card, LAN_ADDRESS, address);
	if ((!known || known->state != LEARNED_OWN) && lan_is_protected(lan, card, address))
		return;
	if (!strchr(address, ':') && strncmp(address, "169.254.", 8) != 0)
		card->asked = 0;
	learned_note(&card->learned, address, evidence);
	follow(lan, card, &before);
}

static void contest(struct lan *lan, struct card *card, const char *address)
{
	const struct learned before = card->learned;

	learned_contest(&card->learned, address);
	follow(lan, card, &before);
}

static bool is_echo(const struct lan_frame *f)
{
	return lan_ip_equal(&f->to, &probers[f->to.is_v6]) &&
	       (f->to.is_v6 || memcmp(&f->receiver, &f->sender, ETH_ALEN) == 0);
}

/* With proxy ARP or NDP, a router replies for the hosts behind it, but not to a probe. Only an echo therefore proves
 * that an address is its own. An IPv6 reply that comes from another address may be a proxy's on any NIC. */
static void note_reply(struct lan *lan, struct card *card, const struct lan_frame *f, const char *source)
{
	char address[LAN_ADDRESS_BYTES_MAX];
	const struct learned_address *known = learned_find(&card->learned, lan_ip_format(&f->from, address));
	bool is_source = strcmp(address, source) == 0, is_expected = known && known->state > LEARNED_DORMANT;

	if (known && is_echo(f) && (is_source || is_expected))
		note(lan, card, address, LEARNED_ECHO);
	else if (is_expected || (is_source && !card->may_proxy))
		note(lan, card, address, LEARNED_REPLY);
	else if (is_source)
		learned_suggest(&card->learned, address, LEARNED_DORMANT);
}

static void count_asked(struct card *card, const uint8_t *frame, size_t n)
{
	char mac[18];
	enum watch_lease what = watch_lease(frame, n, mac);
	usec_t now;

	if (what == WATCH_NO_LEASE || strcmp(mac, card->mac) != 0)
		return;
	now = clock_boottime();
	card->rests = card->asked >= ASKED_MAX && (card->rests || now > card->asked_at + ASKING_FOR);
	card->asked = what == WATCH_ASKS ? card->asked + 1 : 0;
	card->asked_at = now;
}

bool lan_awaits_lease(const struct card *card, usec_t now)
{
	return card->asked >= ASKED_MAX && now < card->asked_at + (card->rests ? RESTING_FOR : ASKING_FOR);
}

void lan_learn(struct lan *lan, struct card *card, const uint8_t *bytes, size_t n)
{
	char mac[18] = "", address[LAN_ADDRESS_BYTES_MAX] = "";
	bool has_address = watch_address(bytes, n, mac, address);
	struct lan_frame f;

	count_asked(card, bytes, n);
	if (strcmp(mac, card->mac) != 0) {
		if (has_address && learned_find(&card->learned, address))
			contest(lan, card, address);
	} else if (frame_parse(bytes, n, &f) && f.kind == FRAME_ADVERTISE) {
		note_reply(lan, card, &f, has_address ? address : "");
	} else if (has_address) {
		note(lan, card, address, LEARNED_USE);
	}
}

/* ---- probes ---- */

/* It goes straight into the guest's device, so the node needs no address in the network. A macvtap accepts only the
 * guest's own MAC address as the sender. That also keeps a guest that is testing whether the address is free from
 * taking the probe for a rival (RFC 5227, 2.1.1). An IPv6 guest replies to the uplink's MAC address instead of its own,
 * because a router would forward a reply that came back to it. */
static void probe(int fd, const struct card *card, const char *address)
{
	const struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_ifindex = (int)card->index};
	struct lan_frame f = {.kind = FRAME_SOLICIT};
	uint8_t bytes[LAN_FRAME_BYTES];
	char uplink[18];
	size_t n;

	if (!lan_ip_parse(address, &f.to) || !ether_aton_r(card->mac, &f.receiver))
		return;
	f.from = probers[f.to.is_v6];
	f.sender = f.receiver;
	if (f.to.is_v6) {
		links_address(card->at, uplink);
		(void)ether_aton_r(uplink, &f.sender);
	}
	n = frame_build(&f, bytes);
	memcpy(bytes + ETH_ALEN, &f.receiver, ETH_ALEN);
	(void)sendto(fd, bytes, n, 0, (const struct sockaddr *)&to, sizeof to);
}

/* BSD ignores the probe, and an echo does not show the NIC, so an ordinary request may be needed too. */
static void probe_all(struct lan *lan, struct card *card)
{
	const char *from = card->is_port ? card->at : lan_own_at(lan, card->at);
	int fd = -1;

	for (size_t i = 0; i < CARD_ADDRESSES; i++) {
		struct learned_address *a = &card->learned.v[i];
		bool is_sure = a->state == LEARNED_OWN && card->learned.echoes[i / LEARNED_FAMILY_MAX] &&
			       a->silent_ticks <= LEARNED_PROBE_EVERY;

		if (a->state == LEARNED_FREE)
			continue;
		if (fd < 0)
			fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
		probe(fd, card, a->text);
		a->is_requested = from && !is_sure && lan_solicit(card, from, a->text);
	}
	if (fd >= 0)
		(void)close(fd);
}

void lan_verify_addresses(struct lan *lan, struct card *card)
{
	const struct learned before = card->learned;
	bool is_due = learned_tick(&card->learned);

	follow(lan, card, &before);
	if (is_due)
		probe_all(lan, card);
}

/* ---- the life of a NIC ---- */

void lan_expect_addresses(struct card *card)
{
	char list[sizeof card->expected], *rest = NULL;

	memcpy(list, card->expected, sizeof list);
	for (const char *at = strtok_r(list, ", ", &rest); at; at = strtok_r(NULL, ", ", &rest))
		learned_suggest(&card->learned, at, LEARNED_EXPECTED);
}

/* The neighbour entries on the node's own device are the addresses that the previous kedged had learned. */
void lan_resume_addresses(struct lan *lan, struct card *card)
{
	const char *own = lan_own_at(lan, card->at);
	struct inspect_list known = {0};

	for (size_t i = 0; i < CARD_ADDRESSES; i++)
		if (card->addresses[i][0])
			reach(lan, card, card->addresses[i]);
	if (own && card->learned.ticks == 0)
		known = inspect_list(own, INSPECT_NEIGHBOURS);
	for (size_t i = 0; i < known.n; i++)
		if (strcmp(known.v[i].mac, card->mac) == 0)
			note(lan, card, known.v[i].address, LEARNED_USE);
	free(known.v);
}

void lan_leave_addresses(struct lan *lan, struct card *card)
{
	for (size_t i = 0; i < CARD_ADDRESSES; i++)
		leave(lan, card, card->addresses[i]);
}
