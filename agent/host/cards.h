/* SPDX-License-Identifier: Apache-2.0
 * The network cards of the guests on this node, and where they answer. Everything is [loop]. */
#ifndef KEDGE_HOST_CARDS_H
#define KEDGE_HOST_CARDS_H

#include "hypervisor/hypervisor.h"
#include "proto/call.h"
#include "store/store.h"

struct cards;
struct uv_loop_s;

struct cards_config {
	struct uv_loop_s *loop;
	const char *root;         /* as struct hypervisor_config has it; copied */
	const char *listen;       /* likewise */
	const struct buf *secret; /* the key of the cluster's CA; empty on a node without it */
	const char *node;         /* this node's name; must outlive the cards */
	/* The addresses that the cluster has recorded for the instance @gen of @vm, separated by ", ".
	 * 0: for the last instance that had a record. */
	void (*addresses)(void *ctx, const char *vm, uint64_t gen, char ret[REASON_BYTES_MAX]);
	/* The cards of @vm by its definition. */
	void (*of_vm)(void *ctx, const char *vm, struct hypervisor_cards *ret);
	/* Counts up with each change of the state. */
	uint64_t (*changes)(void *ctx);
	void *ctx;
	struct caller caller;
};

struct cards *cards_open(const struct cards_config *config);
/* config->secret has changed. */
void cards_take_secret(struct cards *c);

/* The cards with which @vm starts now. */
void cards_of(const struct cards *c, const char *vm, struct hypervisor_cards *ret);

/* It runs here, or does so no more. */
void cards_watch(struct cards *c, const char *vm, uint64_t gen);
void cards_unwatch(struct cards *c, const char *vm, uint64_t gen);

/* The current addresses of the guest, in the form of the record, which may lag. */
void cards_addresses(struct cards *c, const char *vm, char ret[REASON_BYTES_MAX]);
/* The same for its NIC behind @device. */
void cards_addresses_on(struct cards *c, const char *vm, const char *device, char ret[REASON_BYTES_MAX]);
/* The addresses of a guest that does not execute do not expire. */
void cards_set_paused(struct cards *c, const char *vm, bool is_paused);
/* When the guest last used a new address, or any after cards_await_guest(). 0: never. */
usec_t cards_heard_at(struct cards *c, const char *vm);
void cards_await_guest(struct cards *c, const char *vm);

/* It has these cards, as HYPERVISOR_STARTED or HYPERVISOR_CARDS say. */
void cards_told(struct cards *c, const struct hypervisor_event *ev);
/* Its guest has released a NIC, possibly long after a removal that was since undone. */
void cards_ejected(struct cards *c, const char *vm);
/* Shall it get others while it runs, by its definition or its networks' one? Then @ret has them, and it counts as
 * asked.
 * @may: can its QEMU be asked now? */
bool cards_due(struct cards *c, const char *vm, uint64_t gen, bool may, struct hypervisor_vm *ret);
/* Has the state changed since the cards of all guests were looked at? */
bool cards_changed(struct cards *c);
/* Why its NICs differ from its definition, or NULL. The text begins with CARDS_FAILED. */
#define CARDS_FAILED "cannot change "
const char *cards_failure(const struct cards *c, const char *vm, uint64_t gen);

/* What the node has, for node_set_info(). */
void cards_info(struct cards *c, struct peer_node_info *ret);

/* Once per turn: what was heard is told. */
void cards_step(struct cards *c);

/* The networks of the cluster as they are here, all but `lan`. */
void cards_set_networks(struct cards *c, const struct lan_network *networks, size_t n);
/* VMs have other networks, but none `lan`. */
void cards_set_unused(struct cards *c, bool lan_is_unused);
/* No DHCP server is expected in `lan`. */
void cards_set_static(struct cards *c, bool lan_lacks_dhcp);
/* @peers: the nodes to which this one is connected now. @is_thorough: the cluster has FEATURE_CLIENT_TRIALS. */
void cards_start_tests(struct cards *c, node_set_t peers, bool is_thorough);

/* A part of a network that a feature provides, such as its VPN, does not work on this node. */
struct network_fault {
	char network[NAME_BYTES_MAX], text[REASON_BYTES_MAX];
	bool is_everywhere;
};

void cards_set_faults(struct cards *c, const struct network_fault *faults, size_t n);
/* The cluster has load balancers. */
void cards_set_balancing(struct cards *c, bool is_balancing);
/* The addresses that VMs of the cluster were given. */
void cards_set_given(struct cards *c, const struct lan_given *given, size_t n);
/* Replace those of @vm. */
void cards_set_given_to(struct cards *c, const char *vm, const struct lan_given *given, size_t n);
/* Why guests cannot use them: struct peer_wait, one after the other, for node_set_networks(). */
void cards_problems(struct cards *c, struct buf *ret);
/* Likewise why they would not be heard, in `lan` too, for node_set_doubts(). */
void cards_doubts(struct cards *c, struct buf *ret);

/* No guest gets what this node sends to another one. */
void cards_protect(struct cards *c, const struct store_node *nodes, size_t n);

/* The memory goes by cards_free() after the loop has ended. */
void cards_close(struct cards *c);
/* NULL is allowed; returns NULL. */
struct cards *cards_free(struct cards *c);

/* [loop] Has a change of its NICs or its firewall yet to be tried? */
bool cards_are_changing(struct cards *c, const char *vm, uint64_t gen);

#endif
