/* SPDX-License-Identifier: Apache-2.0
 * A warning about one field of a document, which a form shows at that field. [any] */
#ifndef KEDGE_AGENT_API_FIELD_WARNING_H
#define KEDGE_AGENT_API_FIELD_WARNING_H

#include "agent/api/objects/effects.h"

/* Adds an EFFECT_WARNING like effect_add(), and names its @field. */
void effect_warn_at(struct buf *effects, const char *kind, const char *name, const char *field, const char *text);

#endif
