/* SPDX-License-Identifier: Apache-2.0
 * ARP probes (RFC 5227) before the first assignment of an address. They claim nothing, so they need no lease. A
 * failover does not wait for them. */
#include "features/load_balancers/lan/internal.h"

#include "net/lan/arp_packet.h"
#include "net/lan/inspect.h"

#include <netinet/ether.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PROBE_EVERY      (300 * USEC_PER_MS)
#define RECHECK_EVERY    (2 * USEC_PER_SEC) /* once there is a verdict */
#define UNANSWERED_MIN   4
#define ANSWERED_MIN     3 /* the holder of a deleted load balancer may answer the first ones */
#define PACKETS_PER_STEP 1024

static bool is_probed(const struct service *s)
{
	return !s->plan.is_vpn && !s->plan.is_shared && s->plan.epoch == 0 && s->front.index;
}

static void probe(int fd, struct service *s)
{
	const struct inspect_link link = inspect_link(s->front.interface);
	struct sockaddr_ll to = {.sll_family = AF_PACKET,
				 .sll_protocol = htons(ETH_P_ARP),
				 .sll_ifindex = (int)link.index,
				 .sll_halen = ETH_ALEN};
	struct vacancy *v = &s->vacancy;
	struct ether_addr own = {{0}};
	struct ether_arp arp;

	if (v->unanswered++ >= UNANSWERED_MIN)
		v->verdict = VACANCY_FREE;
	v->next_probe = clock_boottime() + (v->verdict == VACANCY_UNKNOWN ? PROBE_EVERY : RECHECK_EVERY);
	(void)ether_aton_r(link.mac, &own);
	memset(to.sll_addr, 0xff, ETH_ALEN);
	arp = arp_request(&own, 0, htonl(s->address));
	(void)sendto(fd, &arp, sizeof arp, 0, (const struct sockaddr *)&to, sizeof to);
}

static void take_packet(struct service *s, unsigned index, const struct ether_arp *arp)
{
	uint32_t address = htonl(s->address);
	const uint8_t *mac = arp->arp_sha;
	struct vacancy *v = &s->vacancy;

	if (!is_probed(s) || index != s->front.index || memcmp(arp->arp_spa, &address, sizeof address) != 0)
		return;
	v->answered += v->unanswered > 0;
	v->unanswered = 0;
	v->verdict = v->answered >= ANSWERED_MIN ? VACANCY_TAKEN : VACANCY_UNKNOWN;
	(void)snprintf(v->mac, sizeof v->mac, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4],
		       mac[5]);
}

static void receive(int fd, struct service *const *services, size_t n)
{
	for (int count = 0; count < PACKETS_PER_STEP; count++) {
		struct sockaddr_ll from = {0};
		struct ether_arp arp;
		ssize_t size = recvfrom(fd, &arp, sizeof arp, 0, (struct sockaddr *)&from, &(socklen_t){sizeof from});

		if (size < 0)
			return;
		for (size_t i = 0; i < n && size == sizeof arp && from.sll_pkttype != PACKET_OTHERHOST; i++)
			take_packet(services[i], (unsigned)from.sll_ifindex, &arp);
	}
}

void vacancy_step(int *fd, struct service *const *services, size_t n)
{
	bool is_needed = false;

	if (*fd >= 0)
		receive(*fd, services, n);
	for (size_t i = 0; i < n; i++) {
		if (!is_probed(services[i])) {
			services[i]->vacancy = (struct vacancy){0};
			continue;
		}
		is_needed = true;
		if (*fd < 0)
			*fd = arp_open();
		if (*fd >= 0 && clock_boottime() >= services[i]->vacancy.next_probe)
			probe(*fd, services[i]);
	}
	if (!is_needed && *fd >= 0) {
		(void)close(*fd);
		*fd = -1;
	}
}

bool vacancy_describe(const struct service *s, struct lan_service_state *state)
{
	state->is_address_taken |= s->vacancy.verdict == VACANCY_TAKEN;
	if (s->vacancy.verdict == VACANCY_TAKEN)
		(void)snprintf(state->error, sizeof state->error,
			       "the host %s has the address %s; recreate it with another one", s->vacancy.mac,
			       s->plan.balancer.address);
	return !is_probed(s) || s->vacancy.verdict != VACANCY_UNKNOWN;
}
