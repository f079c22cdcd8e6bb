/* SPDX-License-Identifier: Apache-2.0
 * Whether an object of any kind is in effect and healthy: `health` in the API (docs/guides/changes.md). [loop] */
#ifndef KEDGE_AGENT_API_READINESS_H
#define KEDGE_AGENT_API_READINESS_H

#include "agent/api/kinds.h"

enum readiness_state { READINESS_READY, READINESS_PROGRESSING, READINESS_FAILED };

/* Unless it is nothing, waiting does not help. */
enum readiness_need {
	NEEDS_NOTHING,
	NEEDS_RESTART,
	NEEDS_RESUME, /* it is paused */
	NEEDS_OTHERS, /* backends, sites or an outside service */
	NEEDS_REPAIR, /* of its definition or of the cluster */
};

/* It has no padding, so that lists can be cached by it. */
struct readiness {
	enum readiness_state state;
	enum readiness_need need;
	uint64_t revision;  /* of the definition */
	uint64_t in_effect; /* the revision that runs; 0: none, several or unknown */
	char reason[ANSWER_BYTES_MAX];
	bool awaits_turn; /* in a start order, which @reason says too */
};

/* For kind_ops.readiness. Both clear @in_effect. */
void readiness_wait(struct readiness *r, enum readiness_need need, const char *fmt, ...) KEDGE_PRINTF(3, 4);
void readiness_fail(struct readiness *r, enum readiness_need need, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* The object must exist. */
struct readiness readiness_of(struct api *api, const struct kind_ops *ops, const char *name);
/* Let @whole take the state of its part, if that is worse. */
void readiness_include(struct readiness *whole, struct api *api, const struct kind_ops *ops, const char *name);
/* The value of `health`. The row is a struct readiness. */
extern const struct result readiness_result;
/* Pack `health` into an open map. */
void readiness_pack(struct api *api, const struct kind_ops *ops, const char *name, struct pack *p);

/* The method resource.health. */
extern const struct param params_health[];
extern const struct result health_list_result;
int resource_health(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

#endif
