/* SPDX-License-Identifier: Apache-2.0
 * What the network security groups of a NIC allow. The result is a lower bound: a rule that allows counts only if it
 * certainly matches, and one that denies counts if it may. */
#ifndef KEDGE_FEATURES_AZURE_SECURITY_H
#define KEDGE_FEATURES_AZURE_SECURITY_H

#include "features/azure/internal.h"

#define PORTS      65536
#define PORT_WORDS (2 * PORTS / 64 + 1) /* TCP, UDP, and one word for all other protocols */

struct ports {
	uint64_t words[PORT_WORDS];
};

static inline bool ports_have(const struct ports *p, unsigned port, bool is_udp)
{
	return p->words[(is_udp * PORTS + port) / 64] >> port % 64 & 1;
}

/* The groups of a NIC and of its subnet, in one direction. */
struct groups {
	struct conversion *c;
	const struct nic *nic;
	bool is_inbound;
	bool denies_dns; /* Azure's resolver is exempt from all rules that do not name it */
	size_t n_groups;
	struct buf rules[2]; /* of each group, the weakest first */
	struct buf space;    /* the spans of the virtual network; empty: unknown */
	struct buf peers;    /* the spans that the rules name */
};

struct groups groups_open(struct conversion *c, const struct nic *nic, bool is_inbound);
void groups_close(struct groups *g);
/* Remove from @ports what is not allowed with every one of the @peers. @are_outside: only those count that are outside
 * the virtual network. */
void groups_restrict(const struct groups *g, struct span peers, bool are_outside, struct ports *ports);

#endif
