/* SPDX-License-Identifier: Apache-2.0
 * Chooses the node that holds a load balancer or a VPN. Pure; [any]. */
#ifndef KEDGE_SCHEDULER_HOLDER_H
#define KEDGE_SCHEDULER_HOLDER_H

#include "base/base.h"

struct holder_view {
	node_id_t holder; /* or 0 */
	bool is_free;     /* no node can still be serving it */
	struct holder_node {
		bool is_up, is_draining, has_error;
		uint32_t held; /* services */
	} nodes[NODES_MAX + 1];
};

/* The next holder; 0 withdraws it. @ret_reason is static. */
node_id_t holder_choose(const struct holder_view *view, const char **ret_reason);

#endif
