/* SPDX-License-Identifier: Apache-2.0
 * Decides which alerts about a disk are only symptoms of another alert about the same disk. [any] */
#ifndef KEDGE_FEATURES_DISKS_API_SYMPTOMS_H
#define KEDGE_FEATURES_DISKS_API_SYMPTOMS_H

#include "store/store.h"

/* What is known about the node that is the object of an alert. */
struct node_disks {
	node_id_t node;
	const struct msgpack_object *report; /* the answer of node.disks, or NULL */
	bool has_slow_named_pool;            /* node-disk-slow may then be about that */
};

/* Returns the one of the @n alerts in @all of which @alert is a symptom, or NULL. The result is no symptom itself. */
const struct store_alert *symptoms_find_cause(const struct node_disks *disks, const struct store_alert *alert,
					      const struct store_alert *all, size_t n);

#endif
