/* SPDX-License-Identifier: Apache-2.0
 * The networks of the cluster. */
#include "agent/api/vms/networks.h"

#include "agent/api/cluster/members.h"
#include "agent/api/vms/macs.h"
#include "agent/api/vms/nic_options.h"
#include "agent/api/vms/qos.h"
#include "agent/api/vms/subnets.h"
#include "agent/api/apply/nic_addresses.h"
#include "agent/api/apply/replaced_nics.h"
#include "agent/api/objects/controller.h"
#include "agent/api/kinds.h"
#include "agent/api/vms/firewall.h"
#include "agent/api/requests/scope.h"
#include "agent/api/apply/spec.h"
#include "store/database/unreadable.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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

	if (rc == 0 && s->managed_range[0])
		return err_set_in(e, -EINVAL, "managed-range", "set managed-range in the document of the network lan");
	if (rc == 0 && !s->managed && !s->gateway)
		return err_set_in(e, -EINVAL, "gateway",
				  "only a managed network has a gateway to omit; remove gateway");
	if (rc == 0 && !s->managed && !s->bridge[0] && !s->uplink[0] && s->n_nodes == 0)
		return err_set_in(e, -EINVAL, "bridge",
				  "specify a bridge or an uplink: the host interface that VMs attach to");
	for (size_t i = 0; i < s->n_nodes && rc == 0; i++)
		if (check_node(api, s, i, e) < 0)
			rc = err_within(e, err_wrap(e, -EINVAL, "node %s", s->nodes[i].node), "nodes.%zu", i);
	return rc;
}

void network_read(struct store *store, const char *network, struct network_spec *ret)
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

/* Guests in it have addresses of it. */
static bool is_moved(const struct plan *plan)
{
	const struct network_spec *old = plan->old, *s = plan->spec;
	char vm[1][NAME_BYTES_MAX];

	return old &&
	       (old->managed != s->managed ||
		(s->managed && (strcmp(old->subnet, s->subnet) != 0 || old->number != s->number))) &&
	       store_network_vms(plan->api->store, plan->name, vm, 1) > 0;
}

/* The addresses of NICs, load balancers and VPNs depend on these. */
static int check_services(const struct plan *plan, struct mistake *m)
{
	const struct network_spec *old = plan->old, *s = plan->spec;
	struct resource_key *users;
	const char *field;
	int rc = 0;

	if (!old || !s->managed || (old->gateway == s->gateway && (old->dhcp == s->dhcp || !s->gateway)))
		return 0;
	field = old->gateway != s->gateway ? "gateway" : "dhcp";
	users = xcalloc(VMS_MAX, sizeof *users);
	for (size_t i = 0, n = store_resource_users(plan->api->store, "network", plan->name, users, VMS_MAX);
	     i < n && rc == 0; i++)
		if (strcmp(users[i].kind, PROJECT_KIND) != 0 && kind_named(users[i].kind))
			rc = mistake_in(
				m, NULL, field,
				"%s cannot change while %s uses the network; move that to another network first", field,
				kind_named(users[i].kind)->article);
	free(users);
	return rc;
}

static bool is_unicast_range(const char *range)
{
	uint32_t first, last;

	return lan_subnet(range, &first, &last) && first >> 24 != 0 && first >> 24 != 127 && first >> 24 < 224;
}

/* Its document holds only settings. */
static int validate_lan(struct plan *plan, struct mistake *m)
{
	const struct network_spec *s = plan->spec;

	if (s->bridge[0] || s->uplink[0] || s->vlan || s->n_nodes || s->managed || s->subnet[0] || s->number ||
	    s->encrypt || !s->gateway)
		return mistake_in(m, NULL, "name",
				  "lan is built in and uses the interface with the node's IP address; its document can "
				  "set only dhcp, managed-range, description and labels");
	if (plan->places->project[0] && strcmp(plan->places->project, PROJECT_DEFAULT) != 0)
		return mistake_in(m, NULL, "project",
				  "lan cannot belong to a project; list it in the project's networks");
	if (s->managed_range[0] && !is_unicast_range(s->managed_range))
		return mistake_in(m, NULL, "managed-range",
				  "invalid range; expected a form such as 172.28.0.0/16, with a prefix from /8 to /24");
	return 0;
}

/* A rebuild or a recovery plan keeps the setting, and the network's alert reports it. */
static bool begins_to_encrypt(const struct plan *plan)
{
	const struct network_spec *old = plan->old, *spec = plan->spec;

	return spec->encrypt && !(old && old->encrypt) && plan->api->caller->role != NET_ROLE_NODE;
}

static int validate(struct plan *plan, struct mistake *m)
{
	struct network_spec *spec = plan->spec;
	struct err e = {0};

	if (strcmp(plan->name, LAN) == 0)
		return validate_lan(plan, m);
	if (check(plan->api, spec, &e) < 0)
		return mistake_from(m, &e, "");
	if (spec->managed) {
		if (!plan_has(plan, "encrypt"))
			spec->encrypt = lan_can_encrypt();
		else if (begins_to_encrypt(plan) && !lan_can_encrypt())
			return mistake_in(m, NULL, "encrypt",
					  "encrypt requires wireguard-tools and a kernel with WireGuard, which node %s "
					  "lacks; install them on every node, or set encrypt: false",
					  plan->api->name);
		if (subnets_choose(plan, m) < 0)
			return -EINVAL;
		plan_set(plan, "subnet");
		plan_set(plan, "number");
		plan_set(plan, "encrypt");
	}
	if (is_moved(plan))
		return mistake_in(m, NULL, spec->managed ? "subnet" : "managed",
				  "managed, subnet and number cannot change while VMs use the network; move them to "
				  "another network first");
	if (check_services(plan, m) < 0 || nic_addresses_check_network(plan, m) < 0)
		return -EINVAL;
	replaced_nics_of_network(plan);
	return 0;
}

/* ---- as a request leaves them ---- */

bool network_load(struct api *api, const struct apply_places *places, const char *name, struct network_spec *ret)
{
	const struct msgpack_object *doc = apply_find(places->documents, "network", name);
	struct buf stored = {0}, merged = {0};
	bool exists = store_spec(api->store, "network", name, &stored);
	bool is_merged = doc && spec_note(&network_kind, &stored, doc, &merged, &(struct mistake){0}) == 0;
	struct unpack u;

	*ret = (struct network_spec){0};
	note_read(&network_kind, kind_open(&u, is_merged ? &merged : &stored), ret);
	text_fit(ret->name, sizeof ret->name, name);
	unpack_free(&u);
	buf_free(&stored);
	buf_free(&merged);
	return exists || is_merged || strcmp(name, LAN) == 0;
}

struct apply_managed network_as_managed(const char *name, const struct network_spec *s)
{
	struct apply_managed m = {.number = s->number, .has_gateway = s->gateway, .has_dhcp = s->gateway && s->dhcp};

	text_fit(m.name, sizeof m.name, name);
	text_fit(m.subnet, sizeof m.subnet, s->subnet);
	return m;
}

bool network_find_managed(struct api *api, const struct apply_places *places, const char *name,
			  struct apply_managed *ret)
{
	struct network_spec *s;
	bool found;

	for (size_t i = 0; i < places->n_managed; i++)
		if (strcmp(places->managed[i].name, name) == 0) {
			*ret = places->managed[i];
			return true;
		}
	s = xcalloc(1, sizeof *s);
	network_read(api->store, name, s);
	found = s->managed;
	if (found)
		*ret = network_as_managed(name, s);
	free(s);
	return found;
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

/* Only the node knows the interface of its lan. Until it has reported that, it is assumed to be like this one. */
static void locate_lan(struct api *api, node_id_t node, struct lan_network *ret)
{
	const struct msgpack_object *report = controller_report(api, node, SUBNETS_REPORT, "lan");
	struct lan_place place;

	if (unpack_str(unpack_key(report, "interface"), ret->card, sizeof ret->card)) {
		(void)unpack_bool(unpack_key(report, "is_bridge"), &ret->is_bridge);
	} else if (lan_find(api->listen, &place, NULL) == 0) {
		memcpy(ret->card, place.card, sizeof ret->card);
		ret->is_bridge = place.is_bridge;
	}
}

struct lan_network network_locate(struct api *api, const struct network_spec *s, const struct store_node *node)
{
	struct lan_network network = {.is_lan = strcmp(s->name, LAN) == 0};

	place_of(s, node->name, &network);
	if (network.is_lan)
		locate_lan(api, node->node, &network);
	return network;
}

static bool meet_on_a_node(struct api *api, const struct network_spec both[2])
{
	struct store_node nodes[NODES_MAX];

	for (size_t i = 0, n = store_hosts(api->store, nodes, NODES_MAX); i < n; i++) {
		struct lan_network a = network_locate(api, &both[0], &nodes[i]);
		struct lan_network b = network_locate(api, &both[1], &nodes[i]);
		struct lan_segment first = lan_segment_of(a.card, a.vlan), second = lan_segment_of(b.card, b.vlan);

		if (a.card[0] && b.card[0] && lan_segment_is_same(&first, &second))
			return true;
	}
	return false;
}

bool networks_share_addresses(struct api *api, const struct apply_places *places, const char *a, const char *b)
{
	struct network_spec *both;
	bool is_shared;

	if (strcmp(a, b) == 0)
		return true;
	both = xcalloc(2, sizeof *both);
	is_shared = !network_load(api, places, a, &both[0]) || !network_load(api, places, b, &both[1]) ||
		    (!both[0].managed && !both[1].managed && meet_on_a_node(api, both));
	free(both);
	return is_shared;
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
	network_read(store, network, spec);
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

struct slot_search {
	const char *project;
	bool is_found;
};

static void find_slots_cb(void *ctx, const struct resource_key *, const struct store_resource *row, struct message_bin spec)
{
	static const char field[] = "volume-slots";
	struct slot_search *search = ctx;
	struct unpack u = {0};
	uint64_t slots = 0;

	if (search->is_found || strcmp(row->project, search->project) != 0 ||
	    !memmem(spec.p, spec.n, field, strlen(field)))
		return;
	if (unpack_open(&u, spec.p, spec.n) == 0 && !unpack_u64(unpack_key(u.root, field), &slots))
		(void)unpack_u64(unpack_key(unpack_key(u.root, "template"), field), &slots);
	search->is_found = slots > 0;
	unpack_free(&u);
}

/* The driver's controller runs on a control plane, which shares its project with the workers, but has no slots. */
static bool has_kubernetes_workers(struct store *store, const char *project)
{
	struct slot_search search = {.project = project};

	if (strcmp(project, PROJECT_DEFAULT) == 0)
		return false;
	store_resources_since(store, "vm-set", 0, find_slots_cb, &search);
	if (!search.is_found)
		store_resources_since(store, "vm", 0, find_slots_cb, &search);
	return search.is_found;
}

/* The Kubernetes driver calls the API. A project that is kept off the nodes' network does not get at its services by
 * writing a rule. */
static void give_passes(struct store *store, const char *vm, const struct vm_spec *spec, struct lan_options *ret)
{
	char project[NAME_BYTES_MAX];

	if (!store_project_of(store, "vm", vm, project))
		return;
	ret->pass = spec->volume_slots > 0 || has_kubernetes_workers(store, project) ? PASS_API : PASS_NONE;
	if (spec->n_firewall > 0)
		ret->rule_pass = store_project_may_use(store, project, "network", LAN) ? PASS_ALL : PASS_API;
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
		if (lan_has_gateway(&ret->v[i].network))
			give_passes(store, vm, &spec, &ret->v[i].options);
	}
}

_Static_assert(NIC_ALIASES_MAX == LAN_ALIASES_MAX, "every alias is served");

/* An item is a text, or a map that has it as @key. */
static void read_item(const struct msgpack_object *list, size_t i, const char *key, char *ret, size_t size)
{
	const struct msgpack_object *item = unpack_at(list, i);

	(void)unpack_str(unpack_is_str(item) ? item : unpack_key(item, key), ret, size);
}

/* False: it has neither an address nor a grant. */
static bool read_given(const struct msgpack_object *nic, struct lan_given *ret)
{
	const struct msgpack_object *aliases = unpack_key(nic, "aliases"), *extra = unpack_key(nic, "extra-addresses");

	(void)unpack_str(unpack_key(nic, "address"), ret->address, sizeof ret->address);
	(void)unpack_str(unpack_key(nic, "network"), ret->network, sizeof ret->network);
	(void)unpack_str(unpack_key(nic, "mac"), ret->mac, sizeof ret->mac);
	(void)unpack_bool(unpack_key(nic, "forwards"), &ret->forwards);
	ret->has_trunk = unpack_count(unpack_key(nic, "trunk")) > 0;
	for (size_t i = 0; i < unpack_count(aliases) && i < LAN_ALIASES_MAX; i++)
		read_item(aliases, i, "alias", ret->aliases[i], sizeof ret->aliases[i]);
	for (size_t i = 0; i < unpack_count(extra) && i < LAN_EXTRA_MAX; i++)
		read_item(extra, i, "address", ret->extra[i], sizeof ret->extra[i]);
	return ret->address[0] || ret->forwards || ret->has_trunk || ret->extra[0][0];
}

/* Reads the packed NICs directly: parsing the whole spec, with its firewall, costs many times as much. */
size_t networks_granted_to(struct store *store, const char *vm, struct lan_given ret[VM_CARDS_MAX])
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

		if (!read_given(nic, &g))
			continue;
		if (n == 0 && !store_vm(store, vm, &row))
			break;
		memcpy(g.vm, row.spec.name, sizeof g.vm);
		(void)unpack_u64(unpack_key(nic, "slot"), &slot);
		if (!g.mac[0])
			mac_of_slot(row.mac, (uint32_t)slot - 1, g.mac);
		ret[n++] = g;
	}
	unpack_free(&u);
	buf_free(&note);
	return n;
}

size_t networks_given_to(struct store *store, const char *vm, struct lan_given ret[VM_CARDS_MAX])
{
	size_t n = 0;

	for (size_t i = 0, all = networks_granted_to(store, vm, ret); i < all; i++)
		if (ret[i].address[0])
			memmove(&ret[n++], &ret[i], sizeof *ret);
	return n;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(a, b);
}

struct lan_given *networks_given(struct store *store, size_t *ret_n)
{
	static const char *const fields[] = {"address", "extra-addresses", "forwards", "trunk"};
	char(*vms)[NAME_BYTES_MAX] = xcalloc(ARRAY_LEN(fields) * VMS_MAX, sizeof *vms);
	size_t n_vms = 0, n = 0;
	struct lan_given *ret;

	for (size_t i = 0; i < ARRAY_LEN(fields); i++)
		n_vms += store_vms_saying(store, fields[i], vms + n_vms, VMS_MAX);
	qsort(vms, n_vms, sizeof *vms, compare_names);
	ret = xcalloc(n_vms * VM_CARDS_MAX + 1, sizeof *ret);
	for (size_t i = 0; i < n_vms; i++)
		if (i == 0 || strcmp(vms[i], vms[i - 1]) != 0)
			n += networks_granted_to(store, vms[i], ret + n);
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
	.status_result = &network_status_result,
};
