/* SPDX-License-Identifier: Apache-2.0
 * The refusal of a drain that would leave a VM down, or the cluster without a quorum. Everything is [loop]. */
#ifndef KEDGE_API_DRAIN_H
#define KEDGE_API_DRAIN_H

#include "agent/api/requests/methods.h"

/* Leader only: refuse if no other node could run one of the VMs on @node. */
[[nodiscard]] int drain_check_vms(struct api *api, const struct store_node *node, struct err *e);

/* Leader only: the same, and for the quorum, unless the @params of node.drain force it. */
[[nodiscard]] int drain_check(struct api *api, const struct store_node *node, const struct msgpack_object *params,
			      struct err *e);

/* The method node.drain, on the core loop of the node that is to be drained. */
void drain_request(struct api *api, struct request *r);

#endif
