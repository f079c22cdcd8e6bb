/* SPDX-License-Identifier: Apache-2.0
 * The parts of a conversion. After an error they continue with empty values, and the result is discarded. */
#ifndef KEDGE_FEATURES_AZURE_INTERNAL_H
#define KEDGE_FEATURES_AZURE_INTERNAL_H

#include "features/azure/arm/span.h"
#include "features/azure/azure.h"
#include "proto/resource/spec.h"

#define POOL_LABEL "pool." /* and the name of a backend pool */

enum azure_type {
	AZ_OTHER,
	AZ_VM,
	AZ_SET,
	AZ_DISK,
	AZ_AVAILABILITY_SET,
	AZ_NIC,
	AZ_NETWORK,
	AZ_SUBNET,
	AZ_GROUP,
	AZ_RULE,
	AZ_BALANCER,
	AZ_POOL,
	AZ_FRONTEND,
	AZ_BALANCER_RULE,
	AZ_PROBE,
	AZ_TYPES
};

struct item {
	enum azure_type type;
	json_t *body;
	const char *label; /* for messages */
	const char *name;  /* in Kedge, once it has one */
	struct item *parent, *children, *next;
	bool is_used;

	struct span span;        /* of a subnet, or of the managed network for a virtual one */
	uint32_t assigned;       /* subnet: its dynamic addresses so far */
	bool has_set;            /* subnet or network: the members of a set take any address of the network */
	json_t *addresses;       /* network: those of its VMs, as numbers */
	const char *widened_for; /* network: the address that nodes would have had, and its NIC */
	struct machine *machine; /* of a VM or a set */
	const struct item *user; /* of a NIC */
};

struct nic {
	struct item *owner;            /* the NIC, or its set */
	json_t *properties, *ip;       /* its own, and those of its primary IP configuration */
	struct item *subnet, *network; /* NULL: not in the template */
	const char *network_name;
	struct span own; /* its address, as far as that is known */
};

struct machine {
	json_t *profile, *fields; /* in Azure, and in Kedge */
	size_t n_nics;
	struct nic nics[VM_CARDS_MAX];
};

struct conversion {
	struct arm *a;
	struct azure_options options;
	struct azure_result result;
	json_t *index, *names;
	json_t *stated; /* its keys are the private addresses in the template */
	struct item *items, *end;
};

/* ---- items.c ---- */

enum azure_type azure_type_of(const char *type);
void azure_load_items(struct conversion *c);
/* The item that {"id": ...} names, which then counts as used. NULL: it is not in the template. */
struct item *azure_find(struct conversion *c, const struct item *user, json_t *reference, enum azure_type type);
/* arm_at(), for which an unknown value or another type is an error of @item. */
json_t *azure_value(struct conversion *c, const struct item *item, json_t *object, const char *path);
json_t *azure_list(struct conversion *c, const struct item *item, json_t *object, const char *path);
json_int_t azure_number(struct conversion *c, const struct item *item, json_t *object, const char *path,
			json_int_t preset);
bool azure_flag(struct conversion *c, const struct item *item, json_t *object, const char *path);
/* A valid name that resembles @text. Unless @kind is NULL, no other object of that kind gets it. */
const char *azure_name(struct conversion *c, const char *kind, const char *text);
json_t *azure_document(struct conversion *c, const char *kind, const char *name);
void azure_set(json_t *object, const char *key, const char *fmt, ...); /* with json_pack() */
void azure_need(struct conversion *c, const char *kind, const char *name);

/* ---- networks.c ---- */

/* The address prefixes of a subnet or a rule: those in @key and in its plural. */
json_t *azure_one_or_more(struct conversion *c, const struct item *item, const char *key, const char *plural);
void azure_read_nics(struct conversion *c, struct item *item);
void azure_reserve_addresses(struct conversion *c, struct item *item);
/* Each once the previous one is done for all items. */
void azure_keep_addresses(struct conversion *c, struct item *item);
void azure_add_nics(struct conversion *c, struct item *item);
/* Once the firewalls are added. */
void azure_note_vacant_peers(struct conversion *c, struct item *item);

/* ---- firewall.c: once all NICs are added ---- */

void azure_add_firewall(struct conversion *c, struct item *item);
/* Let the nodes of @network, which stand for Azure's load balancer, connect to this port. */
void azure_admit(struct conversion *c, const struct machine *m, const struct item *network, unsigned port, bool is_udp);
/* May every host outside its virtual network connect to this port? */
bool azure_is_public(struct conversion *c, const struct nic *nic, unsigned port, bool is_udp, bool needs_group);

/* ---- the rest ---- */

bool azure_size(const char *name, unsigned *ret_vcpus, unsigned *ret_mib);
void azure_add_machine(struct conversion *c, struct item *item);
void azure_add_balancer(struct conversion *c, struct item *balancer);

#endif
