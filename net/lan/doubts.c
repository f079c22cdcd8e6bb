/* SPDX-License-Identifier: Apache-2.0
 * What would keep guests from being heard in a network though they can be connected to it. They run there where nothing
 * better is left. */
#include "net/lan/lan_internal.h"

#include "net/lan/bridge.h"
#include "net/lan/inspect.h"
#include "net/lan/passage.h"

#include <arpa/inet.h>
#include <net/ethernet.h>
#include <stdio.h>
#include <string.h>

#define TRY_EVERY (60 * USEC_PER_SEC)
#define TRY_AGAIN (10 * USEC_PER_SEC) /* where packets were dropped, and to look for a change */
#define PASSES    2                   /* an inconclusive probe passes too */
#define FAILURES  3
#define PROBE_NIC 99                         /* no VM has so many, so a VM may have a network's name */
#define REPEAT    (USEC_PER_SEC * 12 * 3600) /* although nothing has changed */

/* ---- the firewall ---- */

/* An address of the subnet that nobody has: the last ones are the nodes', by their numbers. False: all are taken. */
static bool find_free(struct lan *lan, const char *subnet, char ret[INET_ADDRSTRLEN])
{
	uint32_t first, last, free_one = 0;
	struct in_addr in;

	if (!lan_subnet(subnet, &first, &last))
		return false;
	lan_lock(lan);
	for (uint32_t i = 1; i < PROTECTED_MAX; i++)
		if (lan->protected[i][0] == '\0')
			free_one = last - i;
	lan_unlock(lan);
	in.s_addr = htonl(free_one);
	return free_one && inet_ntop(AF_INET, &in, ret, INET_ADDRSTRLEN);
}

/* What was seen there before, or what was seen longest ago. */
static struct tried *find_tried(struct lan *lan, const struct lan_place *place)
{
	struct tried *oldest = lan->tried;

	for (size_t i = 0; i < ARRAY_LEN(lan->tried); i++) {
		struct tried *t = &lan->tried[i];

		if (strcmp(t->place.card, place->card) == 0 && t->place.vlan == place->vlan)
			return t;
		if (t->next < oldest->next)
			oldest = t;
	}
	*oldest = (struct tried){.place = *place};
	return oldest;
}

/* The kernel and systemd-networkd log every probe's interfaces, so a result is kept while the firewall stays the same.
 */
static bool has_passed(struct tried *t, usec_t now)
{
	uint64_t version = passage_version(t->place.card);

	if (version == 0 || version != t->version || now >= t->repeat_at) {
		t->version = version;
		t->passes = 0;
		t->repeat_at = now + REPEAT;
	}
	return t->passes >= PASSES;
}

static bool is_dropped(struct lan *lan, const struct lan_network *n, const struct lan_place *place)
{
	struct tried *t = find_tried(lan, place);
	usec_t now = clock_boottime();
	struct lan_place outside;
	struct passage p = {.cancel = &lan->stopping};
	char from[INET_ADDRSTRLEN];

	if (now < t->next || lan->stopping)
		return t->is_dropped;
	if (has_passed(t, now)) {
		t->next = now + TRY_AGAIN;
		return false;
	}
	for (size_t i = 0; i < ARRAY_LEN(p.devices); i++)
		lan_device(lan->run, "", i + 1, p.devices[i]);
	t->is_dropped = !passage_through(&p, place->card, place->vlan);
	if (!t->is_dropped && lan_has_gateway(n) && find_free(lan, n->subnet, from) &&
	    lan_find(lan->listen, &outside, NULL) == 0)
		t->is_dropped = !passage_out(&p, place->card, from, outside.card);
	t->passes = t->is_dropped ? 0 : t->passes + 1;
	t->next = clock_boottime() + (t->is_dropped ? TRY_AGAIN : TRY_EVERY);
	return t->is_dropped;
}

/* ---- the gateway ---- */

/* dnsmasq may be restarting or slow. The firewall is blamed only after several failures in a row, between which dnsmasq
 * has always responded to the node itself. */
static void try_services(struct lan *lan, const struct lan_network *n, struct managed_test *test)
{
	struct tried *t = &test->services;
	struct passage p = {.cancel = &lan->stopping};
	char from[INET_ADDRSTRLEN];
	usec_t now = clock_boottime();
	uint16_t port;

	if (!test->dns.has_passed && !t->is_dropped)
		test->failures = 0;
	if (now < t->next || !test->dns.has_passed || lan->stopping)
		return;
	memcpy(t->place.card, n->card, sizeof t->place.card);
	t->next = now + TRY_AGAIN;
	if (has_passed(t, now) || !find_free(lan, n->subnet, from))
		return;
	lan_device(lan->run, "", 1, p.devices[0]);
	port = passage_blocked_port(&p, n->card, from, test->dns.server, !n->lacks_dhcp);
	test->failures = port ? test->failures + 1 : 0;
	t->is_dropped = test->failures >= FAILURES;
	t->passes = port ? 0 : t->passes + 1;
	t->next = clock_boottime() + (t->is_dropped ? TRY_AGAIN : port ? USEC_PER_SEC : TRY_EVERY);
	test->blocked_port = port;
}

void lan_doubt_gateway(struct lan *lan, const struct lan_network *n, const struct managed *m, struct managed_test *test,
		       char ret[REASON_BYTES_MAX])
{
	if (managed_server_fails(m, ret))
		return;
	try_services(lan, n, test);
	if (dns_test_has_failed(&test->dns))
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"dnsmasq on '%s' does not respond; allow UDP port 53 in the host firewall, or restart kedged",
			n->card);
	else if (test->services.is_dropped)
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"the host firewall drops %s requests from VMs; allow input from '%s' to UDP ports 53 and 67 "
			"and TCP port 53",
			test->blocked_port == DNS_PORT ? "DNS" : "DHCP", n->card);
}

/* ---- guests that get no address ---- */

/* Only the thread itself takes a card out of the list. */
static bool is_unanswered(struct lan *lan, const struct lan_place *place)
{
	usec_t now = clock_boottime();
	const struct card *card;
	bool ret = false;

	lan_lock(lan);
	card = lan->cards;
	lan_unlock(lan);
	for (; card; card = card->next)
		ret |= lan_awaits_lease(card, now) && strcmp(card->at, place->card) == 0 &&
		       (!place->vlan || card->vlan == place->vlan);
	return ret;
}

bool lan_doubt_leases(struct lan *lan, const struct lan_network *n, const struct lan_place *place,
		      char ret[REASON_BYTES_MAX])
{
	if (n->lacks_dhcp || !is_unanswered(lan, place))
		return false;
	(void)snprintf(ret, REASON_BYTES_MAX, "DHCP requests from VMs on '%s' get no response; %s", place->card,
		       lan_has_gateway(n) ? "allow UDP ports 53 and 67 on that interface in the host firewall"
		       : n->number        ? "check the VM that serves DHCP, or set dhcp: false"
					  : "check the DHCP server, the VLAN and the switch port, or set dhcp: false");
	return true;
}

/* ---- as a whole ---- */

void lan_doubt_place(struct lan *lan, const struct lan_network *n, const struct lan_place *place,
		     char ret[REASON_BYTES_MAX])
{
	const char *card = place->card;

	ret[0] = '\0';
	if (place->is_bridge && n->is_lan && bridge_has_stp(card))
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"bridge '%s' has STP enabled, which blocks a VM's traffic for 30 s after each start: ip link "
			"set %s type bridge stp_state 0",
			card, card);
	else if (place->is_bridge && is_dropped(lan, n, place))
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "the host firewall drops traffic forwarded on '%s'; allow both ways (ufw route; "
			       "Docker: iptables -I DOCKER-USER -i %s -j ACCEPT)",
			       card, card);
}

/* Nodes that share a machine cannot hear each other, so theirs would never be verified. */
void lan_add_call(const struct lan *lan, const struct lan_network *n, const struct lan_place *place, bool is_silent,
		  struct calls_place *places, size_t *n_places)
{
	bool is_thorough = lan->is_thorough && !lan_is_loopback(lan->listen);
	struct calls_place *p = &places[*n_places];
	struct inspect_link link;

	if (n->number || (place->vlan && !is_thorough))
		return;
	link = inspect_link(place->card);
	++*n_places;
	memset(p, 0, sizeof *p);
	(void)snprintf(p->network, sizeof p->network, "%s", n->name);
	(void)snprintf(p->card, sizeof p->card, "%s", place->card);
	(void)snprintf(p->mac, sizeof p->mac, "%s", link.mac);
	if (place->vlan)
		lan_device(lan->run, n->name, PROBE_NIC, p->tap);
	p->index = link.index;
	p->mtu = link.mtu < ETH_DATA_LEN ? link.mtu : ETH_DATA_LEN;
	p->vlan = place->vlan;
	p->is_bridge = place->is_bridge;
	p->is_lan = n->is_lan;
	p->is_silent = is_silent;
	p->is_thorough = is_thorough;
}
