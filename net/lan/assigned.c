/* SPDX-License-Identifier: Apache-2.0
 * The IP addresses that belong to a VM or a node.
 *
 * An address is reserved within its segment: the interface and VLAN that its network has on this node. Two networks
 * may name the same segment, so their names decide nothing. Where a segment is unknown, the address stays reserved
 * everywhere. */
#include "net/lan/lan_internal.h"

#include "net/lan/filter.h"
#include "net/lan/routes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- the rules ---- */

bool lan_given_has_extra(const struct lan_given *nic, const char *address)
{
	struct lan_prefix extra, wanted;

	for (size_t i = 0; i < LAN_EXTRA_MAX && nic->extra[i][0]; i++)
		if (lan_prefix_parse(nic->extra[i], &extra) && lan_prefix_parse(address, &wanted) &&
		    lan_prefix_contains(&extra, &wanted))
			return true;
	return false;
}

/* An extra subnet reserves nothing: it may contain the addresses of guests that use DHCP. */
bool lan_given_reserves(const struct lan_given *other, const struct lan_given *nic, const char *address)
{
	bool is_extra = false;

	if (!address[0] || strchr(address, '/') || strcmp(other->vm, nic->vm) == 0)
		return false;
	for (size_t i = 0; i < LAN_EXTRA_MAX && other->extra[i][0]; i++)
		is_extra |= strcmp(other->extra[i], address) == 0;
	return strcmp(other->address, address) == 0 || (is_extra && !lan_given_has_extra(nic, address));
}

bool lan_given_may_route(const struct lan_given *nic, const char *address)
{
	return nic->forwards || lan_given_has_extra(nic, address);
}

/* eno2.20 is VLAN 20 of eno2. Most switches and bridges leave VLAN 1 untagged. */
struct lan_segment lan_segment_of(const char *interface, uint32_t vlan)
{
	struct lan_segment s = {.vlan = vlan};
	char *dot;

	text_fit(s.interface, sizeof s.interface, interface);
	dot = strrchr(s.interface, '.');
	if (!vlan && dot && dot[1] && !dot[1 + strspn(dot + 1, "0123456789")]) {
		s.vlan = (uint32_t)strtoul(dot + 1, NULL, 10);
		memset(dot, 0, strlen(dot));
	}
	s.vlan = s.vlan == 1 ? 0 : s.vlan;
	return s;
}

bool lan_segment_is_same(const struct lan_segment *a, const struct lan_segment *b)
{
	return !a->interface[0] || !b->interface[0] || (strcmp(a->interface, b->interface) == 0 && a->vlan == b->vlan);
}

/* ---- the node's routes ---- */

bool lan_find_given(struct lan *lan, const struct card *card, struct lan_given *ret)
{
	bool found = false;

	lan_lock(lan);
	for (size_t i = 0; i < lan->n_given && !found; i++) {
		found = strcmp(lan->given[i].vm, card->vm) == 0 && strcmp(lan->given[i].mac, card->mac) == 0;
		if (found)
			*ret = lan->given[i];
	}
	lan_unlock(lan);
	return found;
}

/* A guest that says it is another node, or the router, must not get what this node sends them. */
bool lan_is_protected(struct lan *lan, const struct card *card, const char *address)
{
	bool is_node = false;
	struct lan_given nic;

	lan_lock(lan);
	for (size_t i = 0; i < PROTECTED_MAX; i++)
		is_node |= strcmp(lan->protected[i], address) == 0;
	lan_unlock(lan);
	if (is_node || strncmp(address, "fe80:", strlen("fe80:")) == 0)
		return true;
	if (!routes_have_gateway(card->at, address))
		return false;
	if (!lan_find_given(lan, card, &nic) || !lan_given_may_route(&nic, address))
		return true;
	if (!card->is_port && !routes_have_detour(address))
		lan->next_look = 0; /* the node is cut off until lan_keep_detours() has run */
	return false;
}

/* ---- the guests' filters ---- */

static struct lan_segment find_segment(const struct lan *lan, const struct lan_network *network)
{
	struct lan_place place;

	if (!network->number && lan_find_network(network, lan->listen, &place, NULL) == 0)
		return lan_segment_of(place.card, place.vlan);
	return lan_segment_of(network->card[0] || network->is_lan ? network->card : "/",
			      network->vlan); /* no name has a slash */
}

void lan_keep_segments(struct lan *lan)
{
	struct lan_network networks[NETWORKS_MAX + 1] = {{.name = "lan", .is_lan = true}};
	bool has_changed;
	size_t n;

	lan_lock(lan);
	n = lan->n_given > 0 ? 1 + lan->n_networks : 0;
	memcpy(networks + 1, lan->networks, lan->n_networks * sizeof *networks);
	lan_unlock(lan);
	has_changed = n != lan->n_segments;
	lan->n_segments = n;
	for (size_t i = 0; i < n; i++) {
		struct network_segment found = {.segment = find_segment(lan, &networks[i])};

		text_fit(found.network, sizeof found.network, networks[i].name);
		has_changed |= memcmp(&found, &lan->segments[i], sizeof found) != 0;
		lan->segments[i] = found;
	}
	lan_lock(lan);
	lan->givens += has_changed;
	lan_unlock(lan);
}

/* A trunk reaches the other VLANs of its bridge. */
static bool is_near(const struct lan *lan, const struct card *card, const struct lan_given *nic, const char *network)
{
	struct lan_segment own = lan_segment_of(card->at, card->vlan), other = {.interface = ""};

	for (size_t i = 0; i < lan->n_segments; i++)
		if (strcmp(lan->segments[i].network, network) == 0)
			other = lan->segments[i].segment;
	if (nic->has_trunk)
		other.vlan = own.vlan;
	return lan_segment_is_same(&own, &other);
}

static void add_foreign(const struct lan_given *other, const struct lan_given *nic, struct buf *ret)
{
	for (size_t i = 0; i <= LAN_EXTRA_MAX; i++) {
		const char *address = i < LAN_EXTRA_MAX ? other->extra[i] : other->address;

		if (lan_given_reserves(other, nic, address) && strcmp(address, nic->address) != 0)
			buf_append(ret, &address, sizeof address);
	}
}

/* A change that comes meanwhile is done in the next turn. */
void lan_keep_given(struct lan *lan, struct card *card)
{
	struct lan_given *given, nic = {0};
	struct buf foreign = {0};
	struct err e = {0};
	uint64_t givens;
	size_t n;

	lan_lock(lan);
	givens = lan->givens;
	n = lan->n_given;
	given = givens == card->givens ? NULL : xcalloc(n + 1, sizeof *given);
	if (given && n > 0)
		memcpy(given, lan->given, n * sizeof *given);
	lan_unlock(lan);
	if (!given)
		return;
	card->givens = givens;
	if (!lan_find_given(lan, card, &nic))
		memcpy(nic.vm, card->vm, sizeof nic.vm);
	for (size_t i = 0; i < n; i++)
		if (is_near(lan, card, &nic, given[i].network))
			add_foreign(&given[i], &nic, &foreign);
	buf_append(&foreign, &(const char *){NULL}, sizeof(const char *));
	if (filter_foreign(card->device, card->is_port, (const void *)foreign.data, nic.forwards, &e) < 0)
		log_warning("vm %s: IP spoofing protection is not active: %s", card->vm, e.text);
	buf_free(&foreign);
	free(given);
}

/* ---- the agent's side ---- */

void lan_protect(struct lan *lan, size_t i, const char *address)
{
	CHECK(i < PROTECTED_MAX);
	lan_lock(lan);
	lan->look_now |= strcmp(lan->protected[i], address) != 0;
	(void)snprintf(lan->protected[i], sizeof lan->protected[i], "%s", address);
	lan_unlock(lan);
}

void lan_set_given(struct lan *lan, const struct lan_given *given, size_t n)
{
	lan_lock(lan);
	if (n != lan->n_given || (n > 0 && memcmp(given, lan->given, n * sizeof *given) != 0)) {
		free(lan->given);
		lan->given = xcalloc(n + 1, sizeof *given);
		if (n > 0)
			memcpy(lan->given, given, n * sizeof *given);
		lan->n_given = n;
		lan->givens++;
		lan->look_now = true;
		lan_wake(lan);
	}
	lan->has_given = true;
	lan_unlock(lan);
}
