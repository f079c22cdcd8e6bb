/* SPDX-License-Identifier: Apache-2.0
 * Disks and links that keep guests waiting, and setting their node's replicas aside (docs/guides/slow-parts.md). */
#ifndef KEDGE_FEATURES_SLOW_PARTS_API_SLOW_PARTS_H
#define KEDGE_FEATURES_SLOW_PARTS_API_SLOW_PARTS_H

#include "agent/api/feature.h"

enum { SLOW_PARTS_ACTIVE_BYTES = 2 }; /* in slow_parts_metrics */
enum { SLOW_PARTS_ACTIVE_SIZE = 3 };  /* in slow_parts_alerts */

/* active_size.c */
void active_size_find_alerts(struct trouble_list *l);
void active_size_collect(struct api *api, struct buf *out);

/* monitoring.c */
extern const struct alert_type slow_parts_alerts[];
extern const struct metric slow_parts_metrics[];
void slow_parts_find_alerts(struct trouble_list *l);
void slow_parts_collect(struct api *api, struct buf *out);

#endif
