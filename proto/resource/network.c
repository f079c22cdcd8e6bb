/* SPDX-License-Identifier: Apache-2.0
 * The fields of a network. */
#include "proto/resource/table.h"

#define BRIDGE "existing host bridge that VMs attach to"
#define UPLINK "host interface that VMs attach to; it keeps its IP addresses"
#define VLAN   "VLAN ID on the uplink or bridge; guests see untagged traffic"

#define S struct network_node
static const struct field node_fields[] = {
	{"node", "node name", NAME(node), .required = true, .refers_to = "node", .example = "n2"},
	{"bridge", BRIDGE, TEXT(bridge), .example = "br1"},
	{"uplink", UPLINK, TEXT(uplink), .example = "eno2"},
	{"vlan", VLAN, U32(vlan), .max = VLAN_MAX, .preset = "0"},
};
static const struct kind node_kind = {"node", "a node", "per-node override", FIELDS(node_fields)};
#undef S

#define S struct network_spec
static const struct field fields[] = {
	{"kind", "network", .type = FIELD_KIND, .required = true},
	{"name", "network name, unique in the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "tills"},
	PROJECT_FIELD,
	{"bridge", BRIDGE, TEXT(bridge), .in_specs = true, .example = "br0"},
	{"uplink", UPLINK, TEXT(uplink), .in_specs = true, .example = "eno2"},
	{"vlan", VLAN, U32(vlan), .in_specs = true, .max = VLAN_MAX, .preset = "0"},
	{"managed", "create a VXLAN overlay between the nodes, with DHCP, DNS and outbound NAT", BOOL(managed),
	 .shows_default = true, .in_specs = true, .preset = "false"},
	{"subnet", "IPv4 subnet of a managed network, from /8 to /24; chosen automatically if omitted", TEXT(subnet),
	 .in_specs = true, .stays = true, .counts = COUNTS_NEVER, .example = "10.9.0.0/24"},
	{"number", "numeric ID of a managed network; assigned at creation", U32(number), .in_specs = true,
	 .stays = true, .max = 9999, .preset = "0", .counts = COUNTS_NEVER},
	{"encrypt",
	 "encrypt a managed network between the nodes with WireGuard; if omitted, enabled when the node that handles "
	 "the request supports it",
	 BOOL(encrypt), .shows_default = true, .in_specs = true, .stays = true, .preset = "false"},
	{"gateway", "false: a managed network has no gateway, NAT, DHCP or DNS, so that a router VM can provide them",
	 BOOL(gateway), .in_specs = true, .preset = "true"},
	{"dhcp", "false: the network has no DHCP server, so a managed one runs none, and no alert expects one",
	 BOOL(dhcp), .in_specs = true, .preset = "true"},
	{"managed-range",
	 "only for the network lan: the IPv4 range, from /8 to /24, from which managed networks get automatic subnets",
	 TEXT(managed_range), .in_specs = true, .example = "172.28.0.0/16"},
	{"nodes", "overrides for nodes that use a different bridge, interface or VLAN", LIST(nodes, node_kind),
	 .in_specs = true, .is_live = true, .by_key = true, .example = "{n2: {bridge: br1}}"},
	{"description", "free-form description", TEXT(description), .in_specs = true,
	 .example = "point-of-sale devices"},
	{"labels", "free-form key-value labels", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind network_kind = {"network", "a network", "a network that VM NICs attach to", FIELDS(fields)};
