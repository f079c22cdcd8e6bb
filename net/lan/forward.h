/* SPDX-License-Identifier: Apache-2.0
 * IPv4 forwarding for the NAT of managed networks, without turning the node into a router.
 *
 * net.ipv4.ip_forward is left to the administrator. While it is 0, forwarding is enabled per interface, and a table
 * drops every routed packet that neither comes from nor goes to a managed network. [worker] */
#ifndef KEDGE_LAN_FORWARD_H
#define KEDGE_LAN_FORWARD_H

#include "base/base.h"

/* The indexes of the interfaces that forward. Zero-initialize it; free() @v. */
struct forward {
	unsigned *v;
	size_t n;
	bool admits_dnat; /* for load balancers */
};

/* Returns 1 if forwarding had been turned off since the last call, else 0 or a negative errno. */
[[nodiscard]] int forward_enable(struct forward *f, struct err *e);
/* Undo forward_enable(), also that of the previous process. */
void forward_disable(struct forward *f);

#endif
