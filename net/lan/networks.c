/* SPDX-License-Identifier: Apache-2.0
 * The cluster's networks on this node, as the thread of lan.h keeps them. */
#include "net/lan/lan_internal.h"

#include "net/lan/inspect.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- networks that the cluster makes ---- */

static struct managed **find_managed(struct lan *lan, uint32_t number)
{
	struct managed **free_one = NULL;

	for (size_t i = 0; i < NETWORKS_MAX; i++) {
		if (lan->managed[i] && managed_number(lan->managed[i]) == number)
			return &lan->managed[i];
		if (!lan->managed[i])
			free_one = &lan->managed[i];
	}
	return free_one;
}

/* The first network that needs it makes it; a change of the nodes, anew. */
static int keep_cipher(struct lan *lan, const struct managed_plan *plan, struct err *e)
{
	struct cipher_plan p = {.port = managed_port(plan->network, lan->listen),
				.node = plan->node,
				.others = plan->others,
				.numbers = plan->numbers};
	struct buf secret = {0};
	int rc;

	lan_lock(lan);
	buf_append(&secret, lan->secret.data, lan->secret.len);
	lan_unlock(lan);
	p.secret = secret.data;
	p.n_secret = secret.len;
	rc = cipher_keep(&lan->cipher, &p, e);
	if (rc > 0)
		lan_restored(lan, "WireGuard device");
	buf_free(&secret);
	return rc < 0 ? rc : 0;
}

/* What it is made of is copied: nobody waits for the kernel. */
static void keep_managed(struct lan *lan, const struct lan_network *network, struct err *e)
{
	char own[LAN_ADDRESS_BYTES_MAX], nodes[PROTECTED_MAX][LAN_ADDRESS_BYTES_MAX];
	const char *others[PROTECTED_MAX + 1] = {NULL};
	size_t numbers[PROTECTED_MAX];
	struct managed **m = find_managed(lan, network->number);
	struct managed_plan plan = {
		.network = network, .run = lan->run, .listen = lan->listen, .others = others, .numbers = numbers};
	struct lan_given *given;
	size_t n = 0;

	lan_lock(lan);
	memcpy(nodes, lan->protected, sizeof nodes);
	given = xcalloc(lan->n_given + 1, sizeof *given);
	if (lan->n_given > 0)
		memcpy(given, lan->given, lan->n_given * sizeof *given);
	plan.n_given = lan->n_given;
	lan_unlock(lan);
	plan.given = given;
	lan_host(lan->listen, own);
	for (size_t i = 1; i < PROTECTED_MAX; i++)
		if (strcmp(nodes[i], own) == 0)
			plan.node = i;
		else if (nodes[i][0]) {
			numbers[n] = i;
			others[n++] = nodes[i];
		}
	if (m && plan.node && (!network->encrypt || keep_cipher(lan, &plan, e) == 0)) {
		*m = managed_keep(*m, &plan, e);
		if (managed_was_restored(*m))
			lan_restored(lan, "devices of network %s", network->name);
	}
	free(given);
}

static void free_managed(struct lan *lan, size_t i, bool forever)
{
	lan->managed[i] = managed_free(lan->managed[i], forever);
	if (!lan->tests[i])
		return;
	heartbeat_close(&lan->tests[i]->heartbeat);
	dns_test_close(&lan->tests[i]->dns);
	free(lan->tests[i]);
	lan->tests[i] = NULL;
}

static void drop_managed(struct lan *lan, const struct lan_network *networks, size_t n)
{
	for (size_t i = 0; i < NETWORKS_MAX; i++) {
		bool is_wanted = false;

		for (size_t k = 0; k < n && lan->managed[i]; k++)
			is_wanted |= networks[k].number == managed_number(lan->managed[i]);
		if (lan->managed[i] && !is_wanted)
			free_managed(lan, i, true);
	}
}

static void keep_forwarding(struct lan *lan, const struct lan_network *networks, size_t n, struct err *errors)
{
	bool is_needed = lan->forward.admits_dnat;
	struct err e = {0};
	int rc;

	for (size_t i = 0; i < n; i++)
		is_needed |= lan_has_gateway(&networks[i]);
	if (!is_needed) {
		forward_disable(&lan->forward);
		return;
	}
	rc = forward_enable(&lan->forward, &e);
	if (rc > 0)
		lan_restored(lan, "IPv4 forwarding");
	for (size_t i = 0; i < n && rc < 0; i++)
		if (lan_has_gateway(&networks[i]) && errors[i].code == 0)
			errors[i] = e;
}

/* The order lets a UDP port pass between VXLAN and WireGuard in either direction. @errors has one entry per network. */
static void keep_all_managed(struct lan *lan, const struct lan_network *networks, size_t n, struct err *errors)
{
	bool any = false, any_encrypted = false;

	for (size_t i = 0; i < n; i++) {
		any |= networks[i].number != 0;
		any_encrypted |= networks[i].encrypt;
	}
	drop_managed(lan, networks, n);
	if (!any_encrypted && (any || lan->cipher.plan.len > 0))
		cipher_remove(&lan->cipher);
	lan->forward.admits_dnat = lan->is_balancing && !lan_is_loopback(lan->listen);
	if (any)
		managed_release_ports(networks, n, lan->listen);
	for (int encrypt = 1; encrypt >= 0; encrypt--)
		for (size_t i = 0; i < n; i++)
			if (networks[i].number && networks[i].encrypt == encrypt)
				keep_managed(lan, &networks[i], &errors[i]);
	keep_forwarding(lan, networks, n, errors);
}

/* ---- all networks ---- */

/* lan_find_network() recreates a VLAN device; this reports it. */
static int find_place(struct lan *lan, size_t i, const struct lan_network *network, struct lan_place *ret,
		      struct err *e)
{
	bool was_down = lan->vlans[i][0] && !(inspect_link(lan->vlans[i]).flags & IFF_UP);
	int rc = lan_find_network(network, lan->listen, ret, e);

	if (rc < 0)
		return rc;
	if (was_down && strcmp(lan->vlans[i], ret->card) == 0)
		lan_restored(lan, "VLAN device %s", ret->card);
	text_fit(lan->vlans[i], IFNAMSIZ, network->vlan && !network->is_bridge ? ret->card : "");
	return 0;
}

static bool lacks_carrier(const struct lan_network *network, const struct lan_place *place, char ret[REASON_BYTES_MAX])
{
	const char *uplink = network->is_lan ? place->card : network->card;

	if (network->number || inspect_carrier(uplink, place->is_bridge))
		return false;
	(void)snprintf(ret, REASON_BYTES_MAX, "%s '%s' has no carrier; check the cable and the switch port",
		       place->is_bridge ? "the uplink of bridge" : "interface", uplink);
	return true;
}

/* One look at one network. */
struct look {
	const struct lan_network *network;
	char doubt[REASON_BYTES_MAX];
	bool is_unplugged;
	struct lan_finding finding;
	uint32_t resolver; /* the address of its dnsmasq, unless that has failed */
};

/* The other nodes are the hosts among the peers. */
static node_set_t overlay_peers(struct lan *lan)
{
	node_set_t hosts = 0;

	lan_lock(lan);
	for (node_id_t node = 1; node < PROTECTED_MAX; node++)
		hosts |= lan->protected[node][0] ? node_set_of(node) : 0;
	lan_unlock(lan);
	return hosts & lan->peers;
}

static void test_managed(struct lan *lan, struct look *look, bool is_tick)
{
	const struct lan_network *n = look->network;
	struct managed **m = n->number && !lan_is_loopback(lan->listen) ? find_managed(lan, n->number) : NULL;
	struct managed_test *test;
	uint32_t first, last;

	if (!m || !*m)
		return;
	if (!lan->tests[m - lan->managed])
		lan->tests[m - lan->managed] = xcalloc(1, sizeof *test);
	test = lan->tests[m - lan->managed];
	if (is_tick)
		heartbeat_tick(&test->heartbeat, n->card, overlay_peers(lan));
	look->finding.unreached = heartbeat_unreached(&test->heartbeat);
	look->finding.unheard = heartbeat_unheard(&test->heartbeat);
	look->finding.port = managed_port(n, lan->listen);
	if (n->lacks_gateway || !lan_subnet(n->subnet, &first, &last)) {
		dns_test_close(&test->dns);
		return;
	}
	if (is_tick)
		dns_test_tick(&test->dns, first + 1);
	if (!look->doubt[0])
		lan_doubt_gateway(lan, n, *m, test, look->doubt);
	look->resolver = dns_test_has_failed(&test->dns) ? 0 : first + 1;
}

/* What was found, @i-th, unless the list has changed meanwhile: then it is looked at again at once. */
static void keep_found(struct lan *lan, size_t i, const char *problem, const struct look *look)
{
	lan_lock(lan);
	if (!lan->look_now && i < lan->n_networks)
		text_fit(lan->problems[i], sizeof lan->problems[i], problem);
	if (!lan->look_now) {
		text_fit(lan->doubts[i], sizeof lan->doubts[i], look->doubt[0] ? look->doubt : lan->tables_problem);
		lan->unplugged[i] = look->is_unplugged;
		lan->findings[i] = look->finding;
	}
	lan_unlock(lan);
}

static void test_upstream(struct lan *lan, bool has_gateway, uint32_t resolver)
{
	if (has_gateway && !lan_is_loopback(lan->listen))
		upstream_test_tick(&lan->upstream_test, resolver);
	else
		upstream_test_close(&lan->upstream_test);
	lan_lock(lan);
	lan->upstream = upstream_test_result(&lan->upstream_test);
	lan_unlock(lan);
}

static void test_network(struct lan *lan, struct look *look, const struct lan_place *place, bool is_tick)
{
	lan_doubt_place(lan, look->network, place, look->doubt);
	test_managed(lan, look, is_tick);
	look->finding.is_dhcp = !look->doubt[0] && lan_doubt_leases(lan, look->network, place, look->doubt);
}

void lan_look_at_networks(struct lan *lan, bool is_tick)
{
	struct lan_network networks[NETWORKS_MAX + 1];
	struct calls_place calls[CALLS_PLACES_MAX];
	size_t n, n_calls = 0;
	struct err errors[NETWORKS_MAX + 1] = {0};
	bool is_unused, has_networks, has_gateway = false;
	uint32_t resolver = 0;

	lan_lock(lan);
	n = lan->n_networks;
	memcpy(networks, lan->networks, n * sizeof *networks);
	is_unused = lan->is_unused;
	has_networks = lan->has_networks;
	lan_unlock(lan);
	networks[n] = (struct lan_network){.name = "lan", .is_lan = true, .lacks_dhcp = lan->lacks_dhcp};
	if (has_networks)
		keep_all_managed(lan, networks, n, errors);
	for (size_t i = 0; i <= n; i++) {
		struct look look = {.network = &networks[i]};
		struct lan_place place;
		struct err *e = &errors[i];
		int rc = e->code < 0 ? e->code : find_place(lan, i, &networks[i], &place, e);

		look.is_unplugged = rc == 0 ? lacks_carrier(&networks[i], &place, look.doubt) : rc == -ENETDOWN;
		if (rc == 0 && !look.is_unplugged) {
			test_network(lan, &look, &place, is_tick);
			lan_add_call(lan, &networks[i], &place, i == n && is_unused, calls, &n_calls);
		}
		keep_found(lan, i, rc < 0 ? e->text : "", &look);
		has_gateway |= lan_has_gateway(&networks[i]);
		resolver = resolver ? resolver : look.resolver;
	}
	calls_set(lan->calls, calls, n_calls, overlay_peers(lan) != 0);
	if (is_tick)
		test_upstream(lan, has_gateway, resolver);
}

void lan_set_balancing(struct lan *lan, bool is_balancing)
{
	lan_lock(lan);
	lan->look_now |= lan->is_balancing != is_balancing;
	lan->is_balancing = is_balancing;
	lan_unlock(lan);
}

void lan_close_networks(struct lan *lan)
{
	for (size_t i = 0; i < NETWORKS_MAX; i++)
		if (lan->managed[i])
			free_managed(lan, i, false);
	upstream_test_close(&lan->upstream_test);
	cipher_free(&lan->cipher);
	free(lan->forward.v);
}
