/* SPDX-License-Identifier: Apache-2.0
 * Restores the devices of running guests, the routes to them and the nftables tables, and reports each repair. */
#include "net/lan/lan_internal.h"

#include "net/lan/bridge.h"
#include "net/lan/inspect.h"
#include "net/lan/links.h"
#include "net/lan/routes.h"
#include "net/lan/tables.h"

#include <net/ethernet.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- reports ---- */

void lan_restored(struct lan *lan, const char *fmt, ...)
{
	struct lan_event event = {.kind = LAN_RESTORED};
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(event.text, sizeof event.text, fmt, ap);
	va_end(ap);
	lan_emit(lan, &event);
}

void lan_keep_tables(struct lan *lan)
{
	struct err e = {0};
	int rc = tables_reconcile(&e);

	if (rc > 0)
		lan_restored(lan, "nftables rules");
	if (rc < 0 && !lan->tables_problem[0])
		log_error("network: %s", e.text);
	text_fit(lan->tables_problem, sizeof lan->tables_problem, rc < 0 ? e.text : "");
	rc = tables_hold(&e);
	if (rc < 0 && !lan->holder_failed)
		log_warning("network: %s; an nftables flush while kedged is down would remove VM firewalls", e.text);
	lan->holder_failed = rc < 0;
}

/* ---- guest devices ---- */

void lan_locate(struct card *card)
{
	card->index = if_nametoindex(card->device);
	card->is_port = links_master(card->device, card->at);
	card->is_ours = links_is_ours(card->device);
	if (card->is_port)
		card->vlan = bridge_filters(card->at) ? bridge_tap_vlan(card->device) : 0;
	else
		(void)links_parent(card->device, card->at);
}

/* Call it after reading the device's state, so that a change by the hypervisor is never taken for damage. */
static bool is_changing(struct lan *lan, const struct card *card)
{
	bool changing;

	lan_lock(lan);
	changing = card->ended || card->is_changing;
	lan_unlock(lan);
	return changing;
}

static void call_hypervisor(struct lan *lan, const struct card *card)
{
	struct lan_event event = {.kind = LAN_DEVICE_LOST};

	memcpy(event.vm, card->vm, sizeof event.vm);
	memcpy(event.device, card->device, sizeof event.device);
	lan_emit(lan, &event);
}

/* Only the hypervisor can replace a deleted device. A tap also disappears when QEMU exits, hence the second look. */
static void report_lost(struct lan *lan, struct card *card)
{
	if (card->was_missing)
		call_hypervisor(lan, card);
	card->was_missing = true;
}

static bool is_attached(const struct card *card, const struct inspect_link *link, unsigned bridge)
{
	return link->master == bridge && (!card->vlan || bridge_tap_vlan(card->device) == card->vlan);
}

/* The port is down meanwhile, because it joins in the default VLAN. A recreated bridge may not filter VLANs yet. */
static void reattach(struct lan *lan, const struct card *card)
{
	if (links_set(card->device, 0, IFF_UP, NULL) < 0 || (card->vlan && !bridge_filters(card->at)))
		return;
	if (bridge_attach(card->device, card->at, card->vlan, NULL, NULL) == 0 &&
	    lan_device_up(card->device, NULL) == 0)
		lan_restored(lan, "bridge port of VM %s", card->vm);
	if (bridge_filters(card->at))
		call_hypervisor(lan, card); /* the port has lost its trunk */
}

static void keep_settings(struct lan *lan, struct card *card, unsigned flags)
{
	unsigned wanted = IFF_UP | IFF_ALLMULTI | (card->is_ours ? IFF_NOARP : 0);
	bool has_ipv6 = card->is_ours && !inspect_setting(card->device, "ipv6", "disable_ipv6", "1");

	if (has_ipv6 && links_setting(card->device, "ipv6", "disable_ipv6", "1", NULL) < 0)
		return;
	if ((flags & wanted) != wanted && links_set(card->device, wanted, 0, NULL) < 0)
		return;
	if (card->was_up && (has_ipv6 || (flags & wanted) != wanted))
		lan_restored(lan, "NIC settings of VM %s", card->vm);
	card->was_up = true;
}

void lan_keep_device(struct lan *lan, struct card *card)
{
	struct inspect_link link = inspect_link(card->device), uplink = inspect_link(card->at);
	bool is_located = card->at[0] != '\0'; /* not if it was deleted or detached before lan_locate() */

	if (is_changing(lan, card) || (is_located && !(uplink.flags & IFF_UP)))
		return;
	if (link.index == 0 || !is_located) {
		report_lost(lan, card);
		return;
	}
	if (link.index != card->index)
		return;
	/* A guest may ignore a smaller MTU from DHCP, and a bridge would silently drop its frames to other guests. */
	if (card->is_port && uplink.mtu < ETH_DATA_LEN)
		uplink.mtu = ETH_DATA_LEN;
	if (link.mtu < uplink.mtu) /* the kernel lowers it with the uplink's, but never raises it */
		links_set_mtu(card->device, uplink.mtu);
	if (!card->is_port || is_attached(card, &link, uplink.index))
		keep_settings(lan, card, link.flags);
	else
		reattach(lan, card);
}

/* ---- routes ---- */

static bool is_wanted(const struct card *cards, const struct own *own, const struct inspect_entry *neighbour)
{
	for (const struct card *card = cards; card; card = card->next)
		if (strcmp(card->at, own->card) == 0 && strcmp(card->mac, neighbour->mac) == 0)
			return true;
	return false;
}

/* Two guests may claim one address, so a neighbour entry for either is left alone. */
static bool restore_routes(const struct own *own, const struct card *card, const struct inspect_list *routes,
			   const struct inspect_list *neighbours)
{
	bool restored = false;

	for (size_t i = 0; i < CARD_ADDRESSES; i++) {
		const char *address = card->addresses[i];

		if (address[0] && (!inspect_find(neighbours, address) ||
				   (!inspect_find(routes, address) && routes_admit_guest(own->device, address))))
			restored |= links_reach(own->device, address, card->mac, NULL) == 0;
	}
	return restored;
}

void lan_keep_routes(struct lan *lan, const struct own *own, const struct card *cards)
{
	struct inspect_list routes = inspect_list(own->device, INSPECT_ROUTES);
	struct inspect_list neighbours = inspect_list(own->device, INSPECT_NEIGHBOURS);

	for (size_t i = 0; i < neighbours.n && lan->knows_guests; i++)
		if (!is_wanted(cards, own, &neighbours.v[i])) {
			links_leave(own->device, neighbours.v[i].address);
			neighbours.v[i].address[0] = '\0';
		}
	for (const struct card *card = cards; card; card = card->next)
		if (card->fd >= 0 && strcmp(card->at, own->card) == 0 &&
		    restore_routes(own, card, &routes, &neighbours))
			lan_restored(lan, "route to VM %s", card->vm);
	free(routes.v);
	free(neighbours.v);
}
