/* SPDX-License-Identifier: Apache-2.0
 * The schedule of an object whose runs a fleet's hub starts, by raising its field `attempt`. */
#ifndef KEDGE_PROTO_RESOURCE_RECURRING_H
#define KEDGE_PROTO_RESOURCE_RECURRING_H

#include <string.h>

#define SCHEDULE_BY_ROLLOUT "rollout"

static inline bool schedule_is_by_rollout(const char *schedule)
{
	return strcmp(schedule, SCHEDULE_BY_ROLLOUT) == 0;
}

#endif
