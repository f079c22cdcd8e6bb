/* SPDX-License-Identifier: Apache-2.0
 * Turns a request and the applied state into the question of a diagnosis. */
#include "features/reach/api/reach.h"

#include "agent/api/apply/spec.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/firewall.h"
#include "agent/api/vms/networks.h"
#include "agent/host/cards.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/kinds/vpn.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

/* ---- the VM ---- */

static void read_rules(const struct hypervisor_cards *cards, struct lan_limits *ret)
{
	ret->n = cards->n_rules;
	memcpy(ret->rules, cards->rules, sizeof ret->rules);
	ret->filters_ping = cards->filters_ping;
}

static bool has_vpn(struct api *api, const char *network)
{
	struct vpn_spec *vpn = xcalloc(1, sizeof *vpn);
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "";
	bool is_found = false;

	while (!is_found && store_resource_names(api->store, vpn_kind.name, after, name, 1) > 0) {
		is_found = kind_load(api, &vpn_ops, name[0], vpn) && strcmp(vpn->network, network) == 0;
		memcpy(after, name[0], sizeof after);
	}
	free(vpn);
	return is_found;
}

/* What Kedge tells the guest, by cloud-init or by the DHCP of a managed network. */
static void read_settings(struct api *api, const struct vm_card *spec, const struct lan_network *network,
			  struct reach_nic *ret)
{
	uint32_t first, last;

	if (network->number && !network->lacks_gateway && lan_subnet(network->subnet, &first, &last)) {
		const uint32_t gateway = htonl(first + 1);

		CHECK(inet_ntop(AF_INET, &gateway, ret->gateway, sizeof ret->gateway) != NULL);
		memcpy(ret->dns, ret->gateway, sizeof ret->dns);
		ret->uses_nat = true;
		ret->is_behind_nat = !has_vpn(api, network->name);
	}
	memcpy(ret->subnet, network->subnet, sizeof ret->subnet);
	if (spec->prefix)
		(void)snprintf(ret->subnet, sizeof ret->subnet, "%.45s/%u", spec->address, spec->prefix % 1000);
	if (spec->gateway[0])
		text_fit(ret->gateway, sizeof ret->gateway, spec->gateway);
	if (spec->n_dns > 0)
		text_fit(ret->dns, sizeof ret->dns, spec->dns[0].text);
}

static void read_addresses_cb(void *core_api, void *question)
{
	struct reach_question *q = question;

	for (struct reach_nic *nic = q->nics; nic < q->nics + q->n_nics; nic++)
		cards_addresses_on(((struct api *)core_api)->cards, q->vm, nic->device, nic->addresses);
}

static bool describe_rule(void *inquiry, bool of_peer, unsigned index, struct buf *ret)
{
	const struct inquiry *i = inquiry;
	const struct vm_spec *spec = of_peer ? &i->peer_spec : &i->spec;

	if (index < spec->n_firewall)
		firewall_describe(&spec->firewall[index], ret);
	return index < spec->n_firewall;
}

int inquiry_read_vm(struct inquiry *i, struct err *e)
{
	struct reach_question *q = &i->question;
	struct api *api = i->api;
	struct hypervisor_cards *cards;
	char root[PATH_BYTES_MAX];

	*q = (struct reach_question){
		.nics = i->nics, .patience = REACH_PATIENCE, .describe_rule = describe_rule, .ctx = i};
	if (!unpack_str(unpack_key(i->request->params, "name"), q->vm, sizeof q->vm))
		return err_set(e, PROTO_E_INVALID, "invalid VM name");
	text_fit(q->node, sizeof q->node, api->name);
	q->is_isolated = store_is_isolated(api->store, q->vm);
	spec_of_vm(api->store, q->vm, &i->spec);
	cards = xcalloc(1, sizeof *cards);
	cards_on(api->store, q->vm, api->name, cards);
	(void)snprintf(root, sizeof root, "%.900s/libvirt", api->config->dir);
	for (; q->n_nics < cards->n; q->n_nics++) {
		const struct hypervisor_card *card = &cards->v[q->n_nics];
		struct reach_nic *nic = &q->nics[q->n_nics];

		nic->index = (unsigned)q->n_nics;
		nic->is_lan = card->network.is_lan;
		lan_device(root, q->vm, card->slot, nic->device);
		memcpy(nic->mac, card->mac, sizeof nic->mac);
		memcpy(nic->network, card->network.name, sizeof nic->network);
		memcpy(nic->limits.address, card->address, sizeof nic->limits.address);
		nic->limits.options = card->options;
		read_rules(cards, &nic->limits);
		read_settings(api, &i->spec.networks[q->n_nics], &card->network, nic);
		node_network_problem(api->node, api->self, nic->network, nic->problem);
	}
	free(cards);
	api_call_core(api, read_addresses_cb, q);
	return 0;
}

/* ---- a VM at the other end ---- */

bool inquiry_list_has(const char *list, const struct lan_ip *wanted)
{
	char copy[REASON_BYTES_MAX], *rest = NULL;
	struct lan_ip ip;

	text_fit(copy, sizeof copy, list);
	for (const char *at = strtok_r(copy, ", ", &rest); at; at = strtok_r(NULL, ", ", &rest))
		if (lan_ip_parse(at, &ip) && lan_ip_equal(&ip, wanted))
			return true;
	return false;
}

/* Mark the VM's NICs that are in one network with a NIC of @peer that may have @address. */
static bool mark_shared(struct reach_question *q, const struct vm_spec *peer, const char *address)
{
	bool is_assigned = false, any = false;

	for (size_t k = 0; k < peer->n_networks; k++)
		is_assigned |= strcmp(peer->networks[k].address, address) == 0;
	for (const struct vm_card *other = peer->networks; other < peer->networks + peer->n_networks; other++) {
		if (is_assigned ? strcmp(other->address, address) != 0 : peer->n_networks > 1)
			continue;
		for (struct reach_nic *nic = q->nics; nic < q->nics + q->n_nics; nic++) {
			nic->has_peer |= strcmp(nic->network, other->network) == 0;
			any |= nic->has_peer;
		}
	}
	return any;
}

static void take_peer(struct inquiry *i, const struct store_vm *vm)
{
	struct reach_peer *peer = &i->question.peer;
	struct hypervisor_cards *cards = xcalloc(1, sizeof *cards);

	memcpy(peer->name, vm->spec.name, sizeof peer->name);
	peer->is_stopped = !vm->owner;
	peer->is_isolated = store_is_isolated(i->api->store, peer->name);
	cards_on(i->api->store, peer->name, i->api->name, cards);
	read_rules(cards, &peer->limits);
	for (size_t k = 0; k < cards->n; k++)
		(void)snprintf(peer->macs + 18 * k, 19, "%-17s ", cards->v[k].mac);
	for (size_t k = 0; k < cards->n; k++)
		if (cards->v[k].options.allows_any_mac)
			peer->macs[0] = '\0';
	free(cards);
}

/* Addresses belong to their network, so only a VM in one of ours is recognized. */
static void find_peer_at(struct inquiry *i, const struct lan_ip *ip)
{
	char addresses[REASON_BYTES_MAX], text[LAN_ADDRESS_BYTES_MAX];
	size_t n;
	const struct store_vm *vms = node_vms(i->api->node, &n);

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		store_vm_answers(i->api->store, vm, addresses);
		if (!vm->owner || !inquiry_list_has(addresses, ip) || strcmp(vm->spec.name, i->question.vm) == 0 ||
		    !scope_shows(i->api, &i->request->who, "vm", vm->spec.name))
			continue;
		spec_of_vm(i->api->store, vm->spec.name, &i->peer_spec);
		if (mark_shared(&i->question, &i->peer_spec, lan_ip_format(ip, text))) {
			take_peer(i, vm);
			return;
		}
	}
}

/* By preference its assigned address in one of our networks, and then the IPv4 address that it has used. */
static bool choose_address(const struct inquiry *i, const struct store_vm *vm, char ret[REACH_HOST_BYTES])
{
	const struct vm_spec *peer = &i->peer_spec;
	char used[REASON_BYTES_MAX], *rest = NULL;

	ret[0] = '\0';
	store_vm_answers(i->api->store, vm, used);
	for (const char *at = strtok_r(used, ", ", &rest); at; at = strtok_r(NULL, ", ", &rest))
		if (!ret[0] || (strchr(ret, ':') && !strchr(at, ':')))
			text_fit(ret, REACH_HOST_BYTES, at);
	for (const struct vm_card *other = peer->networks; other < peer->networks + peer->n_networks; other++) {
		bool is_preferred = !ret[0];

		for (size_t k = 0; k < i->question.n_nics; k++)
			is_preferred |= strcmp(i->nics[k].network, other->network) == 0;
		if (is_preferred && other->address[0])
			text_fit(ret, REACH_HOST_BYTES, other->address);
	}
	return ret[0];
}

/* Any other name is left to DNS, so the response does not reveal the VMs of other projects. */
static int find_peer_named(struct inquiry *i, struct err *e)
{
	struct reach_question *q = &i->question;
	const struct store_vm *vm = strlen(q->host) < NAME_BYTES_MAX ? node_find_vm(i->api->node, q->host) : NULL;

	if (!vm || !scope_shows(i->api, &i->request->who, "vm", q->host))
		return 0;
	spec_of_vm(i->api->store, vm->spec.name, &i->peer_spec);
	if (!choose_address(i, vm, q->host)) {
		(void)err_set(e, PROTO_E_CONFLICT, "VM '%s' %s", vm->spec.name,
			      vm->owner ? "has no known IP address; check its network settings, or give the address"
					: "is not running");
		return vm->owner ? e->code : err_suggest(e, e->code, "vm.start", vm->spec.name, " (kedge vm start)");
	}
	(void)mark_shared(q, &i->peer_spec, q->host);
	take_peer(i, vm);
	return 0;
}

/* ---- the request ---- */

static int read_port(const struct msgpack_object *params, struct reach_question *q, struct err *e)
{
	const struct msgpack_object *given = unpack_key(params, "protocol");
	char protocol[4] = "tcp";
	uint64_t port = 0;

	q->protocol = IPPROTO_ICMP;
	if (!unpack_key(params, "port"))
		return given ? err_set(e, PROTO_E_INVALID, "a protocol requires a port") : 0;
	if (!unpack_u64(unpack_key(params, "port"), &port) || port == 0 || port > UINT16_MAX)
		return err_set(e, PROTO_E_INVALID, "invalid port; expected a number from 1 to 65535");
	if ((given && !unpack_str(given, protocol, sizeof protocol)) ||
	    (strcmp(protocol, "tcp") != 0 && strcmp(protocol, "udp") != 0))
		return err_set(e, PROTO_E_INVALID, "invalid protocol; expected tcp or udp");
	q->port = (uint16_t)port;
	q->protocol = protocol[0] == 't' ? IPPROTO_TCP : IPPROTO_UDP;
	return 0;
}

static int read_nic(const struct msgpack_object *params, struct reach_question *q, struct err *e)
{
	uint64_t index;

	if (!unpack_key(params, "nic"))
		return 0;
	if (!unpack_u64(unpack_key(params, "nic"), &index) || index >= q->n_nics)
		return err_set(e, PROTO_E_NOT_FOUND, "NIC not found (kedge vm nic ls %s)", q->vm);
	q->nics += index;
	q->n_nics = 1;
	return 0;
}

static bool is_remote(const struct lan_ip *ip)
{
	return !lan_ip_within(ip, "0.0.0.0/8") && !lan_ip_within(ip, "127.0.0.0/8") && !lan_ip_within(ip, "::/80");
}

int inquiry_read_target(struct inquiry *i, struct err *e)
{
	const struct msgpack_object *params = i->request->params;
	struct reach_question *q = &i->question;
	struct lan_ip ip;
	int rc = 0;

	(void)unpack_bool(unpack_key(params, "inbound"), &q->in);
	if (read_port(params, q, e) < 0 || read_nic(params, q, e) < 0)
		return e->code;
	(void)unpack_str(unpack_key(params, "host"), q->host, sizeof q->host);
	if (lan_ip_parse(q->host, &ip) && is_remote(&ip))
		find_peer_at(i, &ip);
	else if (!q->host[strspn(q->host, HOST_CHARACTERS)] && q->host[strspn(q->host, "0123456789.")])
		rc = find_peer_named(i, e);
	else
		rc = err_set(e, PROTO_E_INVALID,
			     "invalid host; expected the IP address of another host, a VM or a DNS name");
	return rc;
}
