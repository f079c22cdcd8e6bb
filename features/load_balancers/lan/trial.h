/* SPDX-License-Identifier: Apache-2.0
 * Whether a standby reaches the backends of a load balancer. */
#ifndef KEDGE_LAN_SERVICES_TRIAL_H
#define KEDGE_LAN_SERVICES_TRIAL_H

#include "net/lan/lan.h"

#define CANNOT_HOLD "cannot hold it: " /* precedes a node's error in a cause */

struct balancer_trial {
	struct lan_service plan; /* with its backends */
	const char *listen;
	size_t wanted; /* the number of backends that the holder reaches */
	bool has_down; /* the holder does not reach all */
	const _Atomic bool *cancel;
};

/* [worker] 0: enough backends have passed their check. Otherwise, @e has a cause for standby_trial_end(). */
[[nodiscard]] int balancer_try(const struct balancer_trial *trial, struct err *e);

#endif
