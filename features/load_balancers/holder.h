/* SPDX-License-Identifier: Apache-2.0
 * Chooses the node that holds a load balancer, a VPN or the management address. Pure; [any]. */
#ifndef KEDGE_SCHEDULER_HOLDER_H
#define KEDGE_SCHEDULER_HOLDER_H

#include "base/base.h"

#define HELD_MAX (SERVICES_MAX + 1) /* with the management address */

/* In the kernel, the management address is a load balancer without backends, whose one port leads to the holder's
 * cluster port. No object can have this name. */
#define MANAGEMENT_PLAN "(management)"

struct holder_view {
	node_id_t holder; /* or 0 */
	bool is_free;     /* no node can still be serving it */
	struct holder_node {
		bool is_up, is_draining, has_error;
		bool is_avoided, is_unreliable;       /* see scheduler_avoids(); the second is one of its reasons */
		uint32_t held;                        /* services */
		bool is_unverified, has_failed_check; /* its standby check (api/service_checks.c) */
	} nodes[NODES_MAX + 1];
};

/* The next holder; 0 withdraws it. @ret_reason is static. */
node_id_t holder_choose(const struct holder_view *view, const char **ret_reason);

#endif
