/* SPDX-License-Identifier: Apache-2.0
 * ARP requests and neighbour solicitations to guests. A node has one MAC address for its own guests and another for all
 * other hosts (own.c), so a migration invalidates the guest's entries for two nodes. A request corrects the entry for
 * its sender. The reply confirms an address that the guest had before a migration or a restart of kedged. */
#include "net/lan/frame.h"
#include "net/lan/inspect.h"
#include "net/lan/lan_internal.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netinet/ether.h>
#include <netpacket/packet.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ATTEMPTS           50
#define DEPARTURE_ATTEMPTS 7  /* at doubling intervals, over 13 s */
#define UNRESOLVED_MAX     32 /* at a time; a scan of the network leaves many more */

struct request {
	struct sockaddr_ll to;
	struct lan_frame frame;
};

union ip_address {
	uint8_t bytes[16];
	struct in_addr v4;
	struct in6_addr v6;
};

static union ip_address address_in(const struct sockaddr *a, int family)
{
	union ip_address ret = {.bytes = {0}};

	if (family == AF_INET)
		memcpy(ret.bytes, &((const struct sockaddr_in *)(const void *)a)->sin_addr, sizeof ret.v4);
	else
		ret.v6 = ((const struct sockaddr_in6 *)(const void *)a)->sin6_addr;
	return ret;
}

static bool is_in_subnet(const struct ifaddrs *i, int family, const union ip_address *target)
{
	union ip_address own = address_in(i->ifa_addr, family), mask = address_in(i->ifa_netmask, family);

	for (size_t k = 0; k < sizeof own.bytes; k++)
		if ((own.bytes[k] ^ target->bytes[k]) & mask.bytes[k])
			return false;
	return true;
}

/* The address of @interface in the subnet of @target. */
static bool find_source(const char *interface, int family, const union ip_address *target, union ip_address *ret)
{
	struct ifaddrs *all = NULL;
	bool is_found = false;

	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *i = all; i && !is_found; i = i->ifa_next)
		if (i->ifa_addr && i->ifa_addr->sa_family == family && strcmp(i->ifa_name, interface) == 0 &&
		    is_in_subnet(i, family, target)) {
			*ret = address_in(i->ifa_addr, family);
			is_found = true;
		}
	freeifaddrs(all);
	return is_found;
}

static int family_of(const char *address)
{
	return strchr(address, ':') ? AF_INET6 : AF_INET;
}

/* False: @address is in no subnet of @interface, or the device @from is gone. */
static bool build_request(const char *interface, const char *from, const char *address, struct request *ret)
{
	union ip_address target = {.bytes = {0}}, source = target;
	int family = family_of(address);
	bool is_v6 = family == AF_INET6;
	struct inspect_link link;

	if (inet_pton(family, address, &target) != 1 || !find_source(interface, family, &target, &source))
		return false;
	link = inspect_link(from);
	ret->to = (struct sockaddr_ll){.sll_family = AF_PACKET, .sll_ifindex = (int)link.index};
	ret->frame = (struct lan_frame){.kind = FRAME_SOLICIT, .from.is_v6 = is_v6, .to.is_v6 = is_v6};
	memcpy(ret->frame.from.bytes, source.bytes, sizeof source.bytes);
	memcpy(ret->frame.to.bytes, target.bytes, sizeof target.bytes);
	return ether_aton_r(link.mac, &ret->frame.sender) != NULL;
}

static int open_socket(void)
{
	return socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
}

static bool send_request(int fd, struct request *request, const struct card *card)
{
	uint8_t bytes[LAN_FRAME_BYTES];

	return ether_aton_r(card->mac, &request->frame.receiver) &&
	       sendto(fd, bytes, frame_build(&request->frame, bytes), 0, (const struct sockaddr *)&request->to,
		      sizeof request->to) > 0;
}

bool lan_solicit(const struct card *card, const char *from, const char *address)
{
	struct request request;
	int fd = build_request(card->at, from, address, &request) ? open_socket() : -1;
	bool is_sent = fd >= 0 && send_request(fd, &request, card);

	if (fd >= 0)
		(void)close(fd);
	return is_sent;
}

static bool is_known(const struct card *cards, const char *address)
{
	for (const struct card *card = cards; card; card = card->next)
		for (size_t i = 0; i < CARD_ADDRESSES; i++)
			if (strcmp(card->addresses[i], address) == 0)
				return true;
	return false;
}

bool lan_solicit_expected(const struct lan *lan, const struct card *cards, struct card *card)
{
	const char *own = lan_own_at(lan, card->at);
	char list[sizeof card->expected], *rest = NULL;
	bool is_pending = false;

	if (!own || !card->expected[0])
		return false;
	if (clock_boottime() < card->next_solicitation)
		return true;
	card->next_solicitation = clock_boottime() + SOLICIT_EVERY_MS * USEC_PER_MS;
	memcpy(list, card->expected, sizeof list);
	for (const char *at = strtok_r(list, ", ", &rest); at; at = strtok_r(NULL, ", ", &rest))
		if (!is_known(cards, at)) {
			(void)lan_solicit(card, own, at);
			is_pending = true;
		}
	if (!is_pending || ++card->solicitations == ATTEMPTS)
		card->expected[0] = '\0';
	return is_pending;
}

static bool has_family(const struct card *card, int family)
{
	for (size_t i = 0; i < CARD_ADDRESSES; i++)
		if (card->addresses[i][0] && family_of(card->addresses[i]) == family)
			return true;
	return false;
}

void lan_solicit_unresolved(const struct own *own, const struct card *cards)
{
	struct inspect_list wanted = inspect_list(own->card, INSPECT_UNRESOLVED);
	int fd = wanted.n > 0 ? open_socket() : -1;
	struct request request;

	for (size_t i = 0; fd >= 0 && i < wanted.n && i < UNRESOLVED_MAX; i++) {
		if (!build_request(own->card, own->device, wanted.v[i].address, &request))
			continue;
		for (const struct card *card = cards; card; card = card->next)
			if (strcmp(card->at, own->card) == 0 && !has_family(card, family_of(wanted.v[i].address)))
				(void)send_request(fd, &request, card);
	}
	if (fd >= 0)
		(void)close(fd);
	free(wanted.v);
}

void lan_note_departure(struct lan *lan, const struct card *card)
{
	struct card *copy;

	if (!lan_own_at(lan, card->at))
		return;
	copy = xcalloc(1, sizeof *copy);
	*copy = *card;
	copy->solicitations = 0;
	copy->next_solicitation = 0;
	copy->next = lan->departed;
	lan->departed = copy;
}

/* The first requests are lost if the guest has not resumed yet, or a switch has not learned its new port. */
bool lan_solicit_departed(struct lan *lan, const struct card *cards)
{
	usec_t now = clock_boottime();

	for (struct card **at = &lan->departed, *card; (card = *at);) {
		if (now >= card->next_solicitation) {
			for (size_t i = 0; i < CARD_ADDRESSES; i++)
				if (!is_known(cards, card->addresses[i]))
					(void)lan_solicit(card, card->at, card->addresses[i]);
			card->next_solicitation = now + (SOLICIT_EVERY_MS * USEC_PER_MS << card->solicitations++);
		}
		if (card->solicitations < DEPARTURE_ATTEMPTS) {
			at = &card->next;
		} else {
			*at = card->next;
			free(card);
		}
	}
	return lan->departed != NULL;
}
