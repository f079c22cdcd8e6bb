/* SPDX-License-Identifier: Apache-2.0
 * The networks of the cluster. */
#include "agent/api/vms/networks.h"

#include "agent/api/cluster/members.h"
#include "agent/api/vms/macs.h"
#include "agent/api/vms/nic_options.h"
#include "agent/api/vms/qos.h"
#include "agent/api/kinds.h"
#include "agent/api/vms/firewall.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "store/database/unreadable.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LEVEL      3 /* of the cluster, from which on there are networks */
#define LEVEL_VLAN 4 /* and bridges of which a VLAN counts */

/* ---- documents ---- */

/* As the kernel has it. */
static bool is_device(const char *name)
{
	for (const char *c = name; *c; c++)
		if (*c == '/' || *c == ':' || !isgraph((unsigned char)*c))
			return false;
	return strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
}

static int check_place(const char *bridge, const char *uplink, struct err *e)
{
	if (bridge[0] && uplink[0])
		return err_set_in(e, -EINVAL, "uplink", "bridge and uplink are mutually exclusive");
	if (!is_device(bridge) || !is_device(uplink))
		return err_set_in(e, -EINVAL, bridge[0] ? "bridge" : "uplink", "invalid interface name (ip link)");
	return 0;
}

static bool has_node(struct store *store, const char *name)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_hosts(store, nodes, NODES_MAX);

	for (size_t i = 0; i < n; i++)
		if (strcmp(nodes[i].name, name) == 0)
			return true;
	return false;
}

/* Its place on the @i-th node that it names. */
static int check_node(struct api *api, const struct network_spec *s, size_t i, struct err *e)
{
	const struct network_node *n = &s->nodes[i];

	for (size_t k = 0; k < i; k++)
		if (strcmp(s->nodes[k].node, n->node) == 0)
			return err_set_in(e, -EINVAL, "node", "listed twice");
	if (!has_node(api->store, n->node) && !method_names_node(api, &network_kind, s->name, n->node))
		return proto_error_reference(e, err_set(e, -EINVAL, "node not found (kedge node ls)"), "node");
	return check_place(n->bridge, n->uplink, e);
}

static int check_managed(const struct network_spec *s, struct err *e)
{
	uint32_t first, last;

	if (s->bridge[0] || s->uplink[0] || s->vlan || s->n_nodes)
		return err_set_in(e, -EINVAL, "managed",
				  "a managed network creates its own interface; omit bridge, uplink, vlan and nodes");
	if (s->subnet[0] && !lan_subnet(s->subnet, &first, &last))
		return err_set_in(e, -EINVAL, "subnet",
				  "invalid subnet; expected a form such as 10.9.0.0/24, with a prefix from /8 to /24");
	return 0;
}

static int check(struct api *api, const struct network_spec *s, struct err *e)
{
	int rc = s->managed ? check_managed(s, e) : check_place(s->bridge, s->uplink, e);

	if (rc == 0 && !s->managed && !s->bridge[0] && !s->uplink[0] && s->n_nodes == 0)
		return err_set_in(e, -EINVAL, "bridge",
				  "specify a bridge or an uplink: the host interface that VMs attach to");
	for (size_t i = 0; i < s->n_nodes && rc == 0; i++)
		if (check_node(api, s, i, e) < 0)
			rc = err_within(e, err_wrap(e, -EINVAL, "node %s", s->nodes[i].node), "nodes.%zu", i);
	return rc;
}

/* Nodes of the level before take a VLAN for that of an uplink, and put guests into the bridge without it. */
static uint32_t level_of(const struct network_spec *s)
{
	bool has_vlan = s->vlan != 0, has_own = false;

	for (size_t i = 0; i < s->n_nodes; i++) {
		has_vlan |= s->nodes[i].vlan != 0;
		has_own |= s->nodes[i].vlan && s->nodes[i].bridge[0];
	}
	return (s->bridge[0] && has_vlan) || has_own ? LEVEL_VLAN : LEVEL;
}

static void read_spec(struct store *store, const char *network, struct network_spec *ret)
{
	struct buf note = {0};
	struct unpack u = {0};

	if (store_spec(store, "network", network, &note))
		(void)store_unpack(&u, &note);
	*ret = (struct network_spec){0};
	note_read(&network_kind, u.root, ret);
	unpack_free(&u);
	buf_free(&note);
}

/* ---- what is chosen for a managed one ---- */

static uint32_t ip_of(const char *text)
{
	struct in_addr in;

	return inet_pton(AF_INET, text, &in) == 1 ? ntohl(in.s_addr) : 0;
}

static bool overlap(const char *a, const char *b)
{
	uint32_t first[2], last[2];

	return lan_subnet(a, &first[0], &last[0]) && lan_subnet(b, &first[1], &last[1]) && first[0] <= last[1] &&
	       first[1] <= last[0];
}

/* Such a network would cut the nodes off from each other, and nobody could delete it any more. */
static bool has_nodes(struct api *api, const char *subnet)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	uint32_t first = 0, last = 0;
	bool ret = false;

	(void)lan_subnet(subnet, &first, &last);
	for (size_t i = 0; i < n; i++) {
		char host[LAN_ADDRESS_BYTES_MAX];

		lan_host(nodes[i].address, host);
		ret |= ip_of(host) && ip_of(host) >= first && ip_of(host) <= last;
	}
	return ret;
}

/* Guests in it have addresses of it. */
static bool is_moved(struct api *api, const char *name, const struct network_spec *s)
{
	struct network_spec *old = xcalloc(1, sizeof *old);
	char vm[1][NAME_BYTES_MAX];
	bool ret;

	read_spec(api->store, name, old);
	ret = old->managed != s->managed ||
	      (s->managed && (strcmp(old->subnet, s->subnet) != 0 || old->number != s->number));
	free(old);
	return ret && store_network_vms(api->store, name, vm, 1) > 0;
}

/* Its number is above that of all others; its subnet follows from it, unless it is said. What is wrong, or NULL. */
static const char *choose(struct api *api, const char *name, struct apply_places *places, struct network_spec *s)
{
	char names[NETWORKS_MAX][NAME_BYTES_MAX];
	size_t n = store_networks(api->store, names, NETWORKS_MAX);
	struct network_spec *other = xcalloc(1, sizeof *other);
	uint32_t highest = 0;
	bool is_taken = false;

	for (size_t i = 0; i < n; i++) {
		read_spec(api->store, names[i], other);
		highest = other->number > highest ? other->number : highest;
	}
	if (s->number == 0)
		s->number = highest + 1 + (uint32_t)places->n_managed;
	if (s->subnet[0] == '\0')
		(void)snprintf(s->subnet, sizeof s->subnet, "10.%u.%u.0/24", 107 + s->number / 256 % 100,
			       s->number % 256);
	for (size_t i = 0; i < n; i++) {
		read_spec(api->store, names[i], other);
		is_taken |= strcmp(names[i], name) != 0 && overlap(other->subnet, s->subnet);
	}
	free(other);
	for (size_t i = 0; i < places->n_managed; i++)
		is_taken |= overlap(places->managed[i].subnet, s->subnet);
	if (places->n_managed < NETWORKS_MAX) {
		struct apply_managed *m = &places->managed[places->n_managed++];

		(void)snprintf(m->name, sizeof m->name, "%s", name);
		(void)snprintf(m->subnet, sizeof m->subnet, "%s", s->subnet);
	}
	if (has_nodes(api, s->subnet))
		return "the subnet overlaps a node's address; choose another, such as subnet: 10.9.0.0/24";
	return is_taken ? "the subnet overlaps that of another network" : NULL;
}

/* Its document holds only settings. */
static int validate_lan(struct plan *plan, struct mistake *m)
{
	const struct network_spec *s = plan->spec;
	uint32_t first, last;

	if (s->bridge[0] || s->uplink[0] || s->vlan || s->n_nodes || s->managed || s->subnet[0] || s->number ||
	    s->encrypt || !s->gateway)
		return mistake_in(m, NULL, "name",
				  "lan is built in and uses the interface with the node's IP address; its document can "
				  "set only dhcp, managed-range, description and labels");
	if (s->managed_range[0] && !lan_subnet(s->managed_range, &first, &last))
		return mistake_in(m, NULL, "managed-range",
				  "invalid range; expected a form such as 172.28.0.0/16, with a prefix from /8 to /24");
	plan->level = FEATURE_ROUTER_VMS;
	plan->feature = "a document for lan";
	return 0;
}

static int validate(struct plan *plan, struct mistake *m)
{
	struct network_spec *spec = plan->spec;
	struct err e = {0};
	const char *wrong;

	if (strcmp(plan->name, LAN) == 0)
		return validate_lan(plan, m);
	if (check(plan->api, spec, &e) < 0)
		return mistake_from(m, &e, "");
	if (level_of(spec) == LEVEL_VLAN) {
		plan->level = LEVEL_VLAN;
		plan->feature = "the VLAN of a bridge";
	}
	if (spec->managed) {
		if (!plan_has(plan, "encrypt"))
			spec->encrypt = lan_can_encrypt();
		wrong = choose(plan->api, plan->name, plan->places, spec);
		if (wrong)
			return mistake_field(m, mistake_set(m, NULL, "%s", wrong), "subnet");
		plan_set(plan, "subnet");
		plan_set(plan, "number");
		plan_set(plan, "encrypt");
	}
	if (is_moved(plan->api, plan->name, spec))
		return mistake_in(m, NULL, spec->managed ? "subnet" : "managed",
				  "managed, subnet and number cannot change while VMs use the network; move them to "
				  "another network first");
	return 0;
}

/* ---- addresses in managed ones ---- */

bool network_find_subnet(struct api *api, const struct apply_places *places, const char *name, uint32_t *first,
			 uint32_t *last)
{
	struct network_spec *s;
	bool found;

	for (size_t i = 0; i < places->n_managed; i++)
		if (strcmp(places->managed[i].name, name) == 0)
			return lan_subnet(places->managed[i].subnet, first, last);
	s = xcalloc(1, sizeof *s);
	read_spec(api->store, name, s);
	found = s->managed && lan_subnet(s->subnet, first, last);
	free(s);
	return found;
}

static bool is_given(const struct apply_places *places, uint32_t address)
{
	for (size_t i = 0; i < places->n_addresses; i++)
		if (places->addresses[i] == address)
			return true;
	return false;
}

/* The first is the gateway's; the last ones are the nodes' own. 0: none is free. */
static uint32_t find_free(struct api *api, struct apply_places *places, uint32_t first, uint32_t last)
{
	return nic_index_find_free(&places->existing, api, places->addresses, places->n_addresses, first + 2,
				   last - NODES_MAX);
}

static void keep_address(const struct vm_spec *old, struct vm_card *card)
{
	for (size_t i = 0; i < old->n_networks; i++)
		if (old->networks[i].slot == card->slot && strcmp(old->networks[i].network, card->network) == 0)
			memcpy(card->address, old->networks[i].address, sizeof card->address);
}

/* What is wrong with the address that a file gives a card, or NULL. */
static const char *check_address(const struct apply_places *places, const char *address, uint32_t first, uint32_t last)
{
	uint32_t ip = ip_of(address);

	if (ip && is_given(places, ip))
		return "an earlier VM in this file has the address";
	return last && (ip < first + 2 || ip >= last) ? "the network's address range for VMs does not include" : NULL;
}

bool network_choose(struct api *api, struct apply_places *places, const struct vm_spec *old, struct vm_spec *new,
		    size_t *ret_nic, char ret[REASON_BYTES_MAX])
{
	for (size_t i = 0; i < new->n_networks; i++) {
		struct vm_card *card = &new->networks[i];
		uint32_t first = 0, last = 0, address;
		bool is_managed = network_find_subnet(api, places, card->network, &first, &last);
		const char *wrong = card->address[0] ? check_address(places, card->address, first, last) : NULL;
		struct in_addr in;

		*ret_nic = i;
		if (wrong) {
			(void)snprintf(ret, REASON_BYTES_MAX, "%s %s", wrong, card->address);
			return false;
		}
		if (card->address[0] == '\0' && is_managed) {
			keep_address(old, card);
			address = card->address[0] ? ip_of(card->address) : find_free(api, places, first, last);
			in.s_addr = htonl(address);
			if (address == 0) {
				(void)snprintf(ret, REASON_BYTES_MAX, "network '%s' has no free address",
					       card->network);
				return false;
			}
			CHECK(inet_ntop(AF_INET, &in, card->address, sizeof card->address) != NULL);
		}
		if (card->address[0] && places->n_addresses < APPLY_ADDRESSES_MAX)
			places->addresses[places->n_addresses++] = ip_of(card->address);
	}
	return true;
}

/* ---- as they are on a node ---- */

/* The network's `vlan` is that of its own bridge or uplink. A node's bridge beside an uplink may be in it as a whole,
 * by its switch port: such files worked before bridges could have VLANs. */
static void place_of(const struct network_spec *s, const char *node, struct lan_network *ret)
{
	const char *bridge = s->bridge, *uplink = s->uplink;
	uint32_t vlan = s->vlan;

	ret->lacks_dhcp = !s->dhcp;
	if (ret->is_lan)
		return;
	if (s->managed) {
		ret->lacks_gateway = !s->gateway;
		ret->is_bridge = true;
		ret->number = s->number;
		ret->encrypt = s->encrypt;
		(void)snprintf(ret->subnet, sizeof ret->subnet, "%.49s", s->subnet);
		lan_bridge(s->number, ret->card);
		return;
	}
	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct network_node *n = &s->nodes[i];

		if (strcmp(n->node, node) != 0)
			continue;
		if (n->bridge[0] || n->uplink[0]) {
			bridge = n->bridge;
			uplink = n->uplink;
			vlan = n->bridge[0] && !s->bridge[0] ? 0 : vlan;
		}
		vlan = n->vlan ? n->vlan : vlan;
	}
	ret->is_bridge = bridge[0];
	ret->vlan = vlan;
	(void)snprintf(ret->card, sizeof ret->card, "%s", bridge[0] ? bridge : uplink);
}

bool network_on(struct store *store, const char *network, const char *node, struct lan_network *ret)
{
	struct network_spec *spec;

	memset(ret, 0, sizeof *ret); /* they are compared byte by byte */
	(void)snprintf(ret->name, sizeof ret->name, "%s", network);
	ret->is_lan = strcmp(network, LAN) == 0;
	if (!store_spec(store, "network", network, NULL))
		return ret->is_lan;
	spec = xcalloc(1, sizeof *spec);
	read_spec(store, network, spec);
	place_of(spec, node, ret);
	free(spec);
	return true;
}

size_t networks_on(struct store *store, const char *node, struct lan_network ret[NETWORKS_MAX])
{
	char names[NETWORKS_MAX][NAME_BYTES_MAX];
	size_t n = store_networks(store, names, NETWORKS_MAX);

	for (size_t i = 0; i < n; i++)
		CHECK(network_on(store, names[i], node, &ret[i]));
	if (store_level(store) >= FEATURE_SECOND_UDP_PORT)
		lan_assign_ports(ret, n);
	return n;
}

bool network_lan_is_unused(struct store *store)
{
	char name[1][NAME_BYTES_MAX];

	return store_count_vms(store) > 0 && store_network_vms(store, LAN, name, 1) == 0;
}

static void card_on(struct store *store, const struct vm_card *c, const char *mac, const char *node,
		    struct hypervisor_card *ret)
{
	ret->slot = c->slot - 1;
	ret->pci_slot = c->pci_slot;
	text_fit(ret->model, sizeof ret->model, nic_options_model(c) ? c->model : "");
	nic_options_of(c, &ret->options);
	(void)network_on(store, c->network, node, &ret->network);
	mac_of_slot(mac, ret->slot, ret->mac);
	if (c->mac[0])
		memcpy(ret->mac, c->mac, sizeof ret->mac);
	(void)snprintf(ret->address, sizeof ret->address, "%.45s", c->address);
}

void cards_on(struct store *store, const char *vm, const char *node, struct hypervisor_cards *ret)
{
	struct vm_spec spec;
	struct store_vm row;

	memset(ret, 0, sizeof *ret);
	if (!store_vm(store, vm, &row))
		return;
	spec_of_vm(store, vm, &spec);
	ret->n = spec.n_networks;
	for (size_t i = 0; i < ret->n; i++)
		card_on(store, &spec.networks[i], row.mac, node, &ret->v[i]);
	firewall_of(&spec, ret);
	ret->bandwidth = spec.qos.network_bandwidth;
	for (size_t i = 0; i < ret->n; i++) {
		if (!ret->v[i].model[0] || strcmp(ret->v[i].model, "virtio") == 0)
			ret->v[i].queues = qos_nic_queues(&spec, row.spec.vcpus);
		ret->v[i].legacy_slot = vm_legacy_pci_slot(&spec.networks[i]);
		ret->v[i].options.is_unplugged |= store_is_isolated(store, vm);
	}
}

_Static_assert(NIC_ALIASES_MAX == LAN_ALIASES_MAX, "every alias is served");

static void read_aliases(const struct msgpack_object *aliases, struct lan_given *ret)
{
	for (size_t i = 0; i < unpack_count(aliases) && i < LAN_ALIASES_MAX; i++) {
		const struct msgpack_object *alias = unpack_at(aliases, i);

		(void)unpack_str(unpack_is_str(alias) ? alias : unpack_key(alias, "alias"), ret->aliases[i],
				 sizeof ret->aliases[i]);
	}
}

/* Reads the packed NICs directly: parsing the whole spec, with its firewall, costs many times as much. */
size_t networks_given_to(struct store *store, const char *vm, struct lan_given ret[VM_CARDS_MAX])
{
	const struct msgpack_object *nic;
	struct buf note = {0};
	struct unpack u = {0};
	struct store_vm row;
	size_t n = 0;

	if (store_spec(store, "vm", vm, &note))
		(void)store_unpack(&u, &note);
	for (size_t i = 0; i < VM_CARDS_MAX && (nic = unpack_at(unpack_key(u.root, "networks"), i)); i++) {
		struct lan_given g = {0};
		uint64_t slot = 0;

		if (!unpack_str(unpack_key(nic, "address"), g.address, sizeof g.address) || !g.address[0])
			continue;
		if (n == 0 && !store_vm(store, vm, &row))
			break;
		memcpy(g.vm, row.spec.name, sizeof g.vm);
		(void)unpack_str(unpack_key(nic, "network"), g.network, sizeof g.network);
		(void)unpack_u64(unpack_key(nic, "slot"), &slot);
		if (!unpack_str(unpack_key(nic, "mac"), g.mac, sizeof g.mac) || !g.mac[0])
			mac_of_slot(row.mac, (uint32_t)slot - 1, g.mac);
		read_aliases(unpack_key(nic, "aliases"), &g);
		ret[n++] = g;
	}
	unpack_free(&u);
	buf_free(&note);
	return n;
}

struct lan_given *networks_given(struct store *store, size_t *ret_n)
{
	char(*vms)[NAME_BYTES_MAX] = xcalloc(VMS_MAX, sizeof *vms);
	size_t n_vms = store_vms_saying(store, "address", vms, VMS_MAX), n = 0;
	struct lan_given *ret = xcalloc(n_vms * VM_CARDS_MAX + 1, sizeof *ret);

	for (size_t i = 0; i < n_vms; i++)
		n += networks_given_to(store, vms[i], ret + n);
	free(vms);
	*ret_n = n;
	return ret;
}

const struct kind_ops network_ops = {
	.kind = &network_kind,
	.access = {.read = NET_ROLE_VIEWER,
		   .write = NET_ROLE_OPERATOR,
		   .use = NET_ROLE_OPERATOR,
		   .grants = ACCESS_OWNED},
	.limit = NETWORKS_MAX,
	.validate = validate,
	.status = network_pack_status,
	.legacy_level = LEVEL,
};
