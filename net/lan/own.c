/* SPDX-License-Identifier: Apache-2.0
 * The node's own way to its guests. A card and the macvtaps on it do not hear each other, so each card that has guests
 * has a macvlan for the node, too. */
#include "net/lan/lan_internal.h"

#include "net/lan/filter.h"
#include "net/lan/filter_host.h"
#include "net/lan/inspect.h"
#include "net/lan/links.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

/* No VM is called so. */
static void name_of(const struct lan *lan, const char *card, char ret[IFNAMSIZ])
{
	char name[IFNAMSIZ + 1];

	(void)snprintf(name, sizeof name, "/%s", card);
	lan_device(lan->run, name, 0, ret);
}

/* ---- addresses ---- */

static bool address_of(const struct ifaddrs *i, char ret[LAN_ADDRESS_BYTES_MAX])
{
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)(const void *)i->ifa_addr;
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)i->ifa_addr;

	if (v6 && v6->sin6_family == AF_INET6 && !IN6_IS_ADDR_LINKLOCAL(&v6->sin6_addr))
		return inet_ntop(AF_INET6, &v6->sin6_addr, ret, LAN_ADDRESS_BYTES_MAX) != NULL;
	return v4 && v4->sin_family == AF_INET && inet_ntop(AF_INET, &v4->sin_addr, ret, LAN_ADDRESS_BYTES_MAX);
}

static bool has_address(const struct ifaddrs *all, const char *device, const char *address)
{
	char text[LAN_ADDRESS_BYTES_MAX];

	for (const struct ifaddrs *i = all; i; i = i->ifa_next)
		if (strcmp(i->ifa_name, device) == 0 && address_of(i, text) && strcmp(text, address) == 0)
			return true;
	return false;
}

/* A VLAN that the node itself has no part in is reached by its router, or not at all. */
static bool is_at_home(const struct ifaddrs *all, const char *card)
{
	char text[LAN_ADDRESS_BYTES_MAX];

	for (const struct ifaddrs *i = all; i; i = i->ifa_next)
		if (strcmp(i->ifa_name, card) == 0 && address_of(i, text))
			return true;
	return false;
}

/* The node speaks to its guests as it does to all others at that card. True: an address has gone, and with it the
 * kernel forgot routes. */
static bool copy_addresses(const struct own *own)
{
	char text[LAN_ADDRESS_BYTES_MAX];
	struct ifaddrs *all = NULL;
	bool ret = false;

	if (getifaddrs(&all) < 0)
		return false;
	for (struct ifaddrs *i = all; i; i = i->ifa_next) {
		if (!address_of(i, text))
			continue;
		if (strcmp(i->ifa_name, own->card) == 0 && !has_address(all, own->device, text)) {
			(void)links_own(own->device, text, NULL);
		} else if (strcmp(i->ifa_name, own->device) == 0 && !has_address(all, own->card, text)) {
			links_disown(own->device, text);
			ret = true;
		}
	}
	freeifaddrs(all);
	return ret;
}

/* ---- devices ---- */

static const struct {
	const char *family, *name, *value;
} settings[] = {{"ipv4", "arp_filter", "1"}, {"ipv6", "addr_gen_mode", "1"}, {"ipv6", "accept_ra", "0"}};

static bool is_intact(const struct own *own)
{
	bool ret = inspect_link(own->device).flags & IFF_UP;

	for (size_t i = 0; i < ARRAY_LEN(settings); i++)
		ret &= inspect_setting(own->device, settings[i].family, settings[i].name, settings[i].value);
	return ret;
}

/* A recreated device gets the same MAC address, which guests have in their ARP caches. */
static int add_device(const struct own *own, struct err *e)
{
	char mac[18], hash[IFNAMSIZ];

	links_address(own->card, mac);
	lan_device(own->device, mac, 0, hash);
	(void)snprintf(mac, sizeof mac, "0e:%.2s:%.2s:%.2s:%.2s:%.2s", hash + 1, hash + 3, hash + 5, hash + 7,
		       hash + 9);
	return links_add(own->device, "macvlan", own->card, mac, OWN_ALIAS, e);
}

static int admit_guests(const struct own *own, const struct card *cards, struct err *e)
{
	struct buf macs = {0};
	int rc;

	for (const struct card *i = cards; i; i = i->next)
		if (strcmp(i->at, own->card) == 0)
			buf_printf(&macs, "%s%s", macs.len ? ", " : "", i->mac);
	buf_append(&macs, "", 1);
	rc = filter_node(own->device, (const char *)macs.data, e);
	buf_free(&macs);
	return rc;
}

/* Its filter is there before it is up: else the whole network would learn the node's address at it. */
static int make(const struct own *own, const struct card *cards, struct err *e)
{
	const char *d = own->device;
	int rc = if_nametoindex(d) ? 0 : add_device(own, e);

	for (size_t i = 0; i < ARRAY_LEN(settings) && rc == 0; i++)
		rc = links_setting(d, settings[i].family, settings[i].name, settings[i].value, e);
	if (rc == 0)
		rc = admit_guests(own, cards, e);
	if (rc == 0)
		rc = links_set(d, IFF_UP, 0, e);
	if (rc == 0)
		(void)copy_addresses(own);
	return rc;
}

static void drop(const char *device)
{
	if (if_nametoindex(device) == 0)
		return;
	(void)links_remove(device, NULL);
	filter_remove(device); /* not before it is gone */
}

/* Of an agent that ran before, also of the release that had one of them only. */
static void drop_strays(const struct lan *lan)
{
	struct if_nameindex *all = if_nameindex();
	char device[IFNAMSIZ];

	for (const struct if_nameindex *i = all; i && i->if_index; i++) {
		name_of(lan, i->if_name, device);
		if (!lan_own_at(lan, i->if_name))
			drop(device);
	}
	if_freenameindex(all);
	lan_device(lan->run, "", 0, device);
	drop(device);
}

static struct own *slot_for(struct lan *lan, const char *card)
{
	struct own *free_one = NULL;

	for (struct own *own = lan->own; own < lan->own + OWN_MAX; own++) {
		if (strcmp(own->card, card) == 0)
			return own;
		if (own->card[0] == '\0')
			free_one = own;
	}
	if (free_one) {
		(void)snprintf(free_one->card, sizeof free_one->card, "%s", card);
		name_of(lan, card, free_one->device);
	}
	return free_one;
}

/* What is made anew knows no guests yet. */
static void keep(struct lan *lan, struct own *own, struct card *cards)
{
	struct err e = {0};
	bool is_new = !own->is_made || !is_intact(own);
	int rc = is_new ? make(own, cards, &e) : admit_guests(own, cards, &e);

	if (rc == 0 && is_new && own->is_made)
		lan_restored(lan, "macvlan on %s", own->card);
	if (rc < 0 && !own->told)
		log_error("network: this node cannot reach its VMs on '%s': %s", own->card, e.text);
	own->told = rc < 0;
	own->is_made = rc == 0;
	if (!is_new && !copy_addresses(own)) {
		lan_keep_routes(lan, own, cards);
		lan_keep_detours(lan, own, cards);
		lan_solicit_unresolved(own, cards);
		return;
	}
	for (struct card *i = cards; i; i = i->next)
		if (strcmp(i->at, own->card) == 0)
			lan_unlisten(i);
}

static void mark_needed(struct lan *lan, struct card *cards)
{
	struct ifaddrs *all = NULL;

	if (cards && getifaddrs(&all) < 0)
		return;
	for (struct own *own = lan->own; own < lan->own + OWN_MAX; own++)
		own->is_needed = false;
	for (struct card *i = cards; i; i = i->next) {
		struct own *own = !i->is_port && is_at_home(all, i->at) ? slot_for(lan, i->at) : NULL;

		if (own)
			own->is_needed = true;
	}
	freeifaddrs(all);
}

void lan_keep_own(struct lan *lan, struct card *cards)
{
	if (cards)
		lan_keep_segments(lan);
	mark_needed(lan, cards);
	for (struct own *own = lan->own; own < lan->own + OWN_MAX; own++) {
		if (own->is_needed) {
			keep(lan, own, cards);
		} else if (own->card[0]) {
			drop(own->device);
			*own = (struct own){0};
		}
	}
	if (lan->knows_guests && !lan->is_clean)
		drop_strays(lan);
	lan->is_clean = lan->knows_guests;
}

const char *lan_own_at(const struct lan *lan, const char *card)
{
	for (const struct own *own = lan->own; own < lan->own + OWN_MAX; own++)
		if (own->is_made && strcmp(own->card, card) == 0)
			return own->device;
	return NULL;
}
