/* SPDX-License-Identifier: Apache-2.0
 * Which card or bridge of this machine a network is. */
#include "net/lan/bridge.h"
#include "net/lan/lan.h"
#include "net/lan/links.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static bool has_address(const struct ifaddrs *i, const char *address)
{
	char text[LAN_ADDRESS_BYTES_MAX] = "";

	if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET)
		(void)inet_ntop(AF_INET, &((const struct sockaddr_in *)(const void *)i->ifa_addr)->sin_addr, text,
				sizeof text);
	else if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET6)
		(void)inet_ntop(AF_INET6, &((const struct sockaddr_in6 *)(const void *)i->ifa_addr)->sin6_addr, text,
				sizeof text);
	return text[0] && strcmp(text, address) == 0;
}

/* ---- the card that has the node's address ---- */

/* A card that sends frames of others: not lo, no tunnel, no radio. */
static const char *what_is_wrong(const char *card, unsigned flags)
{
	char path[64 + IFNAMSIZ];

	(void)snprintf(path, sizeof path, "/sys/class/net/%s/phy80211", card);
	if (flags & IFF_LOOPBACK)
		return "the loopback interface, which VMs cannot use";
	if (flags & (IFF_POINTOPOINT | IFF_NOARP))
		return "a tunnel, which VMs cannot use";
	return access(path, F_OK) == 0 ? "a Wi-Fi interface, which allows only one MAC address" : NULL;
}

static int check_card(const char *card, unsigned flags, struct lan_place *ret, struct err *e)
{
	const char *wrong = what_is_wrong(card, flags);
	char type[16];

	if (wrong)
		return err_set(e, -ENODEV, "the node's address is on '%s', %s", card, wrong);
	links_type(card, type);
	*ret = (struct lan_place){.is_bridge = strcmp(type, "bridge") == 0};
	(void)snprintf(ret->card, sizeof ret->card, "%s", card);
	return 0;
}

void lan_host(const char *listen, char ret[LAN_ADDRESS_BYTES_MAX])
{
	const char *end = strrchr(listen, ':');
	bool in_brackets = listen[0] == '[';

	(void)snprintf(ret, LAN_ADDRESS_BYTES_MAX, "%.*s", end ? (int)(end - listen) - 2 * in_brackets : 0,
		       listen + in_brackets);
}

/* The node's devices for its guests have its addresses, too. */
static bool is_own(const char *card)
{
	char type[16];

	links_type(card, type);
	return strcmp(type, "macvlan") == 0 && links_is_ours(card);
}

int lan_find(const char *listen, struct lan_place *ret, struct err *e)
{
	char address[LAN_ADDRESS_BYTES_MAX];
	struct ifaddrs *all = NULL, *i;
	int rc;

	lan_host(listen, address);
	if (getifaddrs(&all) < 0)
		return err_set(e, -errno, "cannot list network interfaces: %s", strerror(errno));
	for (i = all; i && (!has_address(i, address) || is_own(i->ifa_name)); i = i->ifa_next)
		;
	if (i)
		rc = check_card(i->ifa_name, i->ifa_flags, ret, e);
	else
		rc = err_set(e, -ENODEV, "no interface has the node's address %s", address);
	freeifaddrs(all);
	return rc;
}

/* ---- what a network names ---- */

static int check_bridge(const char *card, const char *type, struct err *e)
{
	if (strcmp(type, "bridge") != 0)
		return err_set(e, -ENODEV, "'%s' is not a bridge; use uplink: %s", card, card);
	if (bridge_has_stp(card))
		return err_set(
			e, -ENODEV,
			"bridge '%s' has STP enabled, which blocks a VM's traffic for 30 s after each start: ip link "
			"set %s type bridge stp_state 0",
			card, card);
	return 0;
}

/* The kernel would say "busy". */
static int check_uplink(const char *card, const char *type, unsigned flags, struct err *e)
{
	const char *wrong = what_is_wrong(card, flags);
	char bridge[IFNAMSIZ];

	if (wrong)
		return err_set(e, -ENODEV, "'%s' is %s", card, wrong);
	if (strcmp(type, "bridge") == 0)
		return err_set(e, -ENODEV, "'%s' is a bridge; use bridge: %s", card, card);
	if (links_master(card, bridge))
		return err_set(e, -ENODEV, "'%s' is a port of '%s'; use bridge: %s", card, bridge, bridge);
	return 0;
}

/* A tag on a bridge that does not filter would have no effect: its guests would be in the untagged network. */
static int check_bridge_vlan(const struct lan_network *n, struct lan_place *ret, struct err *e)
{
	char port[IFNAMSIZ];

	if (!bridge_filters(n->card) && bridge_is_in(n->card, n->vlan))
		return 0;
	if (!bridge_filters(n->card))
		return err_set(e, -ENODEV,
			       "bridge '%s' does not filter VLANs, so VMs would not be in VLAN %u: ip link set "
			       "%s type bridge vlan_filtering 1",
			       n->card, n->vlan, n->card);
	if (bridge_carries(n->card, n->vlan, port) == BRIDGE_LACKS)
		return err_set(e, -ENODEV, "no port of bridge '%s' is in VLAN %u: bridge vlan add dev %s vid %u",
			       n->card, n->vlan, port, n->vlan);
	ret->vlan = n->vlan;
	return 0;
}

int lan_find_network(const struct lan_network *n, const char *listen, struct lan_place *ret, struct err *e)
{
	unsigned flags = 0;
	char type[16];
	int rc;

	*ret = (struct lan_place){.is_bridge = n->is_bridge};
	if (n->is_lan)
		return lan_find(listen, ret, e);
	if (n->card[0] == '\0')
		return err_set(e, -ENODEV, "the network specifies no bridge or uplink for this node");
	if (!links_flags(n->card, &flags))
		return err_set(e, -ENODEV, "%s '%s' does not exist", n->is_bridge ? "bridge" : "interface", n->card);
	links_type(n->card, type);
	rc = n->is_bridge ? check_bridge(n->card, type, e) : check_uplink(n->card, type, flags, e);
	if (rc == 0 && !(flags & IFF_UP))
		rc = err_set(e, -ENETDOWN, "'%s' is down: ip link set %s up", n->card, n->card);
	(void)snprintf(ret->card, sizeof ret->card, "%s", n->card);
	if (rc == 0 && n->vlan)
		rc = n->is_bridge ? check_bridge_vlan(n, ret, e) : links_vlan(n->card, n->vlan, ret->card, e);
	return rc;
}
