/* SPDX-License-Identifier: Apache-2.0
 * ARP requests to guests. A node has one MAC address for its own guests and another for all other hosts (own.c), so a
 * migration invalidates the guest's entries for two nodes. A request corrects the entry for its sender. The reply
 * confirms an address that the guest had before a migration or a restart of kedged. */
#include "net/lan/arp_packet.h"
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
#define DEPARTURE_ATTEMPTS 7 /* at doubling intervals, over 13 s */

static in_addr_t address_in(const struct sockaddr *a)
{
	return ((const struct sockaddr_in *)(const void *)a)->sin_addr.s_addr;
}

/* The address of @interface in the subnet of @target, or 0. */
static in_addr_t source_for(const char *interface, in_addr_t target)
{
	struct ifaddrs *all = NULL;
	in_addr_t found = 0;

	if (getifaddrs(&all) < 0)
		return 0;
	for (const struct ifaddrs *i = all; i && !found; i = i->ifa_next)
		if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET && strcmp(i->ifa_name, interface) == 0 &&
		    ((address_in(i->ifa_addr) ^ target) & address_in(i->ifa_netmask)) == 0)
			found = address_in(i->ifa_addr);
	freeifaddrs(all);
	return found;
}

void lan_solicit(const struct card *card, const char *from, const char *address)
{
	struct ether_arp arp;
	struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_halen = ETH_ALEN};
	in_addr_t target, source = inet_pton(AF_INET, address, &target) == 1 ? source_for(card->at, target) : 0;
	struct ether_addr own, guest;
	struct inspect_link link;
	int fd;

	if (!source)
		return;
	link = inspect_link(from);
	if (!ether_aton_r(link.mac, &own) || !ether_aton_r(card->mac, &guest))
		return;
	to.sll_ifindex = (int)link.index;
	memcpy(to.sll_addr, &guest, ETH_ALEN);
	arp = arp_request(&own, source, target);
	fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return;
	(void)sendto(fd, &arp, sizeof arp, 0, (const struct sockaddr *)&to, sizeof to);
	(void)close(fd);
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
			lan_solicit(card, own, at);
			is_pending = true;
		}
	if (!is_pending || ++card->solicitations == ATTEMPTS)
		card->expected[0] = '\0';
	return is_pending;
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
					lan_solicit(card, card->at, card->addresses[i]);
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
