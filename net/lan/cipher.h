/* SPDX-License-Identifier: Apache-2.0
 * Encryption between the nodes, by the kernel's WireGuard: each has an address of its own inside. [worker] */
#ifndef KEDGE_LAN_CIPHER_H
#define KEDGE_LAN_CIPHER_H

#include "net/lan/lan.h"

#define CIPHER_OVERHEAD 80 /* bytes of a packet */

struct cipher_plan {
	const uint8_t *secret;
	size_t n_secret;
	uint16_t port; /* UDP, on every node */
	size_t node;
	const char **others;   /* addresses, NULL behind the last */
	const size_t *numbers; /* of these nodes */
};

/* The address of @node inside. */
void cipher_address(size_t node, char ret[LAN_ADDRESS_BYTES_MAX]);

/* Zero-initialize it. */
struct cipher {
	struct buf plan;     /* that the device was created for; empty if it was not */
	struct buf settings; /* that the kernel reported then */
};

/* Create the device unless it matches @p. Returns 1 if it was restored after a change from outside. */
[[nodiscard]] int cipher_keep(struct cipher *c, const struct cipher_plan *p, struct err *e);
/* Delete the device. */
void cipher_remove(struct cipher *c);
/* Free the memory; the device stays. */
void cipher_free(struct cipher *c);

#endif
