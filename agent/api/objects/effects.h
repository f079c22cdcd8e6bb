/* SPDX-License-Identifier: Apache-2.0
 * The consequences of a change besides the changed fields, for every way in (docs/guides/changes.md). [any] */
#ifndef KEDGE_AGENT_API_EFFECTS_H
#define KEDGE_AGENT_API_EFFECTS_H

#include "proto/proto.h"
#include "proto/result.h"

enum effect {
	EFFECT_RESTART,
	EFFECT_STOP,
	EFFECT_REPLACE,
	EFFECT_REMOVE,
	EFFECT_DETACH,
	EFFECT_ERASE,
	EFFECT_NO_FAILOVER,
	EFFECT_BLOCKED,
	EFFECT_POLICY,
	EFFECT_WARNING,
	EFFECT_START,
	EFFECT_UNPROTECT,
	EFFECT_MOVE,
};

/* The text continues "KIND NAME". @effects may be NULL. */
void effect_add(struct buf *effects, enum effect effect, const char *kind, const char *name, const char *fmt, ...)
	KEDGE_PRINTF(5, 6);
/* The keys `effects` and `effects_omitted`, for RESULT_KEYS. The row is the struct buf of effect_add(). */
extern const struct result effects_result;

#endif
