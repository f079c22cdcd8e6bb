/* SPDX-License-Identifier: Apache-2.0
 * Guests as machines of the network that the node itself is in, without a bridge and without a change to the node's own
 * card: each guest's card is a macvtap on it, and the node reaches its guests by a macvlan of its own. Where the node's
 * address is on a bridge, libvirt makes taps there. docs/internals/networking.md explains why. */
#ifndef KEDGE_LAN_LAN_H
#define KEDGE_LAN_LAN_H

#include "base/base.h"
#include "base/node_set.h"
#include "net/lan/assigned.h"
#include "net/lan/policy.h"
#include "net/lan/service.h"

#include <net/if.h>
#include <string.h>

/* Where guests are connected. */
struct lan_place {
	char card[IFNAMSIZ];
	bool is_bridge;
	uint32_t vlan; /* of a bridge that keeps them apart: a guest's port is in this one; 0: as the bridge has it */
	bool is_multiqueue; /* for lan_device_make() */
};

/* [any] The card that has the node's own address, @listen: "HOST:PORT". -ENODEV: none that guests could use; @e says
 * why.
 */
[[nodiscard]] int lan_find(const char *listen, struct lan_place *ret, struct err *e);

/* [any] The address in @listen: "10.0.0.1:7443" or "[fd00::1]:7443". */
void lan_host(const char *listen, char ret[LAN_ADDRESS_BYTES_MAX]);

/* [any] Nodes on the loopback interface share a machine, whose settings and networks are not theirs to judge. */
static inline bool lan_is_loopback(const char *listen)
{
	return strncmp(listen, "127.", 4) == 0 || strncmp(listen, "[::1]", 5) == 0;
}

/* A network as it is on this node. */
struct lan_network {
	char name[NAME_BYTES_MAX];
	bool is_lan;         /* that of the card with the node's own address; the others count for the rest */
	char card[IFNAMSIZ]; /* "": none is named for this node */
	bool is_bridge;
	uint32_t vlan;   /* on that card or bridge; 0: none */
	uint32_t number; /* of one that the cluster makes, which has a subnet and a bridge of its own; 0: it is
			    another's */
	char subnet[LAN_ADDRESS_BYTES_MAX + 4];
	bool encrypt;       /* what goes between the nodes */
	bool second_port;   /* it uses the UDP port after that of `listen` */
	bool lacks_gateway; /* of a managed network: the nodes provide no gateway, NAT, DHCP or DNS */
	bool lacks_dhcp;    /* no DHCP server is expected, or provided */
};

/* [any] Whether each node is the gateway and the DNS server of its guests in @n. */
static inline bool lan_has_gateway(const struct lan_network *n)
{
	return n->number && !n->lacks_gateway;
}

/* [any] WireGuard and plain VXLAN cannot share a UDP port. Sets @second_port for the managed networks that differ in
 * encryption from the one with the lowest number. All nodes must do this, or none. */
void lan_assign_ports(struct lan_network *networks, size_t n);

/* [any] Where its guests are connected; a VLAN's device is made. Negative: they cannot use it here, and @e says why and
 * what to do. */
[[nodiscard]] int lan_find_network(const struct lan_network *n, const char *listen, struct lan_place *ret,
				   struct err *e);

/* ---- the devices of guests: [any], each call blocks for a moment ---- */

/* The hypervisor module has its own copy of this library. Before it creates a device, it passes kedged's lan_tables()
 * to its own lan_share_tables(), so that the process has one registry of nftables tables. */
struct lan_tables *lan_tables(void);
void lan_share_tables(struct lan_tables *tables);

/* The name of the device for card @i of @vm. @root tells nodes apart that are on one machine. */
void lan_device(const char *root, const char *vm, size_t i, char ret[IFNAMSIZ]);

/* Are the devices at @place made by lan_device_make()? Taps in other bridges are libvirt's. */
bool lan_device_is_own(const struct lan_place *place);
/* Make it at @place, down; what an earlier instance left under the name goes. */
[[nodiscard]] int lan_device_make(const char *device, const struct lan_place *place, const char *mac, const char *vm,
				  struct err *e);
/* It sends as @mac only, and what @limits let through; in place of what was said before. */
[[nodiscard]] int lan_device_guard(const char *device, const char *mac, const struct lan_limits *limits, struct err *e);
/* QEMU has it open: let frames through. Before that the machine itself would answer with the guest's address. */
[[nodiscard]] int lan_device_up(const char *device, struct err *e);
/* If @device is in a managed network, tell its guest which MAC address the gateway has on this node. */
void lan_announce_gateway(const char *device);
void lan_device_remove(const char *device);
/* True: it is down, and the node with @root has made it with lan_device_make() for @ret_vm. */
bool lan_device_is_down(const char *root, const char *device, char ret_vm[NAME_BYTES_MAX]);
/* Is it the device of a card @mac at @place? NULL: in whatever bridge, made by libvirt. */
bool lan_device_is(const char *device, const struct lan_place *place, const char *mac);

struct lan_path {
	char interface[IFNAMSIZ];
	char source[LAN_ADDRESS_BYTES_MAX];
};

/* [worker] How this node reaches @address, provided that it belongs to the NIC @mac behind @device. Blocks for up to
 * 3 s. -EHOSTDOWN: no host responds there. -EADDRINUSE: another host does. -ENETUNREACH: the address is the node's own,
 * or not directly on the NIC's network. -EIO. */
[[nodiscard]] int lan_guest_path(const char *device, const char *mac, const char *address, struct lan_path *ret,
				 struct err *e);

struct lan_neighbour {
	unsigned interface; /* the index; 0: the address is not directly on a network of this node */
	char mac[18];       /* "": unresolved */
};

/* [worker] Where the kernel would send a packet for @address now. It does not wait, but has the entry refreshed. */
struct lan_neighbour lan_neighbour(const char *address);

/* ---- the node's own way to its guests, and their addresses ---- */

struct lan;

enum lan_event_kind {
	LAN_ADDRESS,         /* the guest @vm uses @address on @device */
	LAN_ADDRESS_EXPIRED, /* it has given that up, or has not confirmed an expected address */
	LAN_DEVICE_LOST,     /* @device of @vm was deleted or detached, and can be created again */
	LAN_RESTORED,        /* @text names kernel state that was changed from outside and has been restored */
};

struct lan_event {
	enum lan_event_kind kind;
	char text[NAME_BYTES_MAX + 32];
	char vm[NAME_BYTES_MAX];
	char device[IFNAMSIZ];
	char address[LAN_ADDRESS_BYTES_MAX];
};

/* [loop] Start the thread that does this, for the node that listens at @listen. @notify(@ctx) is called from any thread
 * when an event waits. */
struct lan *lan_open(const char *root, const char *listen, void (*notify)(void *ctx), void *ctx);
/* [loop] What all nodes know and nobody else: keys between them are made of it. Copied. */
void lan_set_secret(struct lan *lan, const void *secret, size_t n);
/* [any] Could this machine encrypt? */
bool lan_can_encrypt(void);
/* [any] The first and the last address of a subnet such as "10.9.0.0/24"; false: it is none that the cluster could
 * make. */
bool lan_subnet(const char *text, uint32_t *ret_first, uint32_t *ret_last);
/* The name of the bridge of the network @number that the cluster makes. */
void lan_bridge(uint32_t number, char ret[IFNAMSIZ]);

/* [loop] The guest @vm runs with a card @mac, whose device is @device. @expected: the addresses that it has or
 * had on any NIC, separated by commas. Each is reported once it is confirmed. */
void lan_watch(struct lan *lan, const char *vm, const char *device, const char *mac, const char *expected);
/* [loop] All guests that outlived the previous kedged are watched now; routes to any others can be removed. */
void lan_guests_adopted(struct lan *lan);
/* [loop] While the hypervisor changes the NICs of @vm, their devices are not restored. */
void lan_set_changing(struct lan *lan, const char *vm, bool is_changing);
/* [loop] While the guest does not execute, its addresses do not age. */
void lan_set_paused(struct lan *lan, const char *vm, bool is_paused);
/* [loop] The guest behind @device is a router, which may reply for addresses that are not its own. */
void lan_set_forwarding(struct lan *lan, const char *device, bool forwards);
/* [loop] It has ended. */
void lan_unwatch(struct lan *lan, const char *vm);
/* [loop] Report the next address that @vm uses, even if it is known. */
void lan_await_guest(struct lan *lan, const char *vm);
/* [loop] It has no such card any more. */
void lan_unwatch_device(struct lan *lan, const char *device);
/* [loop] Why this node has no network for guests; "": it has. */
void lan_problem(struct lan *lan, char ret[REASON_BYTES_MAX]);

/* [loop] The other networks of the cluster, as they are here: VLANs are made before a guest needs them, and what is
 * wrong is known. */
void lan_set_networks(struct lan *lan, const struct lan_network *networks, size_t n);
/* [loop] Why guests cannot use the @i-th of them; "": they can. */
void lan_network_problem(struct lan *lan, size_t i, char ret[REASON_BYTES_MAX]);
/* [loop] Why guests would not be heard in the @i-th of them, or, behind the last one, in `lan`; "": they would.
 * Returns whether the reason is that no other node answers there. */
bool lan_network_doubt(struct lan *lan, size_t i, char ret[REASON_BYTES_MAX]);
/* The rest of what this node has found out about a network. It takes the other nodes' findings to judge it. */
struct lan_finding {
	bool is_dhcp;                  /* the doubt is that guests get no lease */
	bool is_lossy, is_untried;     /* as in struct calls_finding */
	node_set_t unreached, unheard; /* overlay traffic is lost with these nodes, and from these */
	uint16_t port;                 /* UDP, of the overlay */
};

/* What this node offers as a gateway. Where both of a pair are false, it is not known. */
struct lan_upstream {
	bool has_route, lacks_route; /* a default route */
	bool has_dns, lacks_dns;     /* a server that responds to what dnsmasq forwards */
	bool is_refused;             /* no server is configured, or it refuses */
};

/* [loop] Of the same network. */
struct lan_finding lan_network_finding(struct lan *lan, size_t i);
/* [loop] All is unknown while no network has a gateway. */
struct lan_upstream lan_upstream(struct lan *lan);
/* [loop] The networks are tested with @peers: the nodes to which this one is connected. @is_thorough: the cluster has
 * FEATURE_CLIENT_TRIALS. */
void lan_set_peers(struct lan *lan, node_set_t peers, bool is_thorough);
/* [loop] No DHCP server is expected in `lan`. */
void lan_set_static(struct lan *lan, bool lacks_dhcp);
/* [loop] Whether the uplink of that network is down or has no carrier. */
bool lan_network_is_unplugged(struct lan *lan, size_t i);
/* [loop] VMs have other networks, but none `lan`: this node says nothing there in the name of others. */
void lan_set_unused(struct lan *lan, bool is_unused);
/* [loop] Take the next event. False when there is none. */
bool lan_poll(struct lan *lan, struct lan_event *ret);

/* [loop] End the thread; what runs keeps its devices. NULL is allowed; returns NULL. */
struct lan *lan_close(struct lan *lan);

/* ---- services/: load balancers and VPNs (L50 to L54). The kernel carries their traffic, and a thread configures it.
 * ---- */

struct lan_balancer {
	char address[16];
	struct lan_network backend_network;
	bool hashes_source;
	bool tries_failed; /* backends, if none passes its check */
	size_t n_ports, n_backends;
	struct lan_port {
		uint16_t port, target;
		bool is_udp;
	} ports[BALANCER_PORTS_MAX];
	struct lan_check {
		uint16_t port;  /* 0: every backend passes */
		char path[256]; /* "": TCP only */
		usec_t interval, timeout;
		uint32_t failures;
		char host[NAME_BYTES_MAX]; /* for the Host header; "": the address */
	} check;
	struct lan_backend {
		char vm[NAME_BYTES_MAX];
		uint32_t addresses[VM_CARDS_MAX]; /* host byte order, or 0; the first one in the backend network is used
						   */
		bool is_withheld;                 /* it is probed, but gets no new connections */
		uint32_t skipped_ports;           /* a bit for each of @ports that it does not serve */
		uint16_t check_port;              /* instead of check.port, if it skips some ports */
		uint64_t macs[3]; /* of its NICs in the backend network, as lan_mac_number(); none: any */
	} backends[BACKENDS_MAX];
};

struct lan_vpn {
	char key[48]; /* private; "": the secret has no valid one */
	uint16_t port;
	size_t n_peers;
	struct lan_peer {
		char name[NAME_BYTES_MAX], key[48], endpoint[64];
		char subnets[VPN_SUBNETS_MAX + 1][20]; /* the last one is empty */
	} peers[VPN_PEERS_MAX];
};

struct lan_service {
	char name[NAME_BYTES_MAX];
	bool is_vpn;
	node_id_t holder;
	uint64_t epoch; /* of that assignment */
	bool is_shared; /* its address may be in use by its original at the other site */
	struct lan_network network;
	union {
		struct lan_balancer balancer;
		struct lan_vpn vpn;
	};
};

struct lan_service_state {
	char name[NAME_BYTES_MAX];
	bool is_vpn;
	uint64_t epoch;               /* that the kernel enforces */
	char error[REASON_BYTES_MAX]; /* why this node cannot hold it */
	bool is_address_taken;        /* the cause: another host has the address, or it is reserved */
	char public_key[48];
	size_t n;
	struct lan_target {
		char name[NAME_BYTES_MAX];
		const char *state, *reason; /* static: checking, up, withheld or down; the reason may be NULL */
	} targets[BACKENDS_MAX];            /* backends or peers, on the holder */
};

struct lan_services;

/* [loop] Whether load balancers exist, which need IPv4 forwarding. */
void lan_set_balancing(struct lan *lan, bool is_balancing);
/* [loop] May an earlier kedged with the data directory @dir have left services in the kernel? */
bool lan_services_remain(const char *dir);
/* [loop] Start the thread. */
struct lan_services *lan_services_open(const char *dir, const char *listen, node_id_t self);
/* [loop] L50: @services are those of the applied state, or NULL if unchanged; @deadline is that of the guard page. */
void lan_services_set(struct lan_services *all, const struct lan_service *services, size_t n, usec_t deadline);
/* [loop] False past the last. */
bool lan_services_state(struct lan_services *all, size_t i, struct lan_service_state *ret);
/* [loop] Before lan_close(). Traffic flows until the deadline. NULL is allowed; returns NULL. */
struct lan_services *lan_services_close(struct lan_services *all);

#endif
