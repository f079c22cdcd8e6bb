/* SPDX-License-Identifier: Apache-2.0
 * The old and new values of the objects that a planned change affects, for the audit trail. */
#ifndef KEDGE_AGENT_API_CHANGED_VALUES_H
#define KEDGE_AGENT_API_CHANGED_VALUES_H

#include "agent/api/kinds.h"

/* Points into change.values. */
struct changed_values {
	const char *action; /* object.create, object.update or object.delete */
	const char *object; /* KIND/NAME */
	const char *text;   /* see kind_summarize(); it has nothing that an auditor could not read in the object */
};

/* [loop] Note that @c replaces the stored object @name, if there is one, by @spec. NULL: it deletes the object. */
void changed_values_add(struct api *api, const struct kind_ops *ops, const char *name, const void *spec,
			struct change *c);
/* [loop] The same for an object of which @c changes only the project. */
void changed_values_add_move(struct api *api, const struct kind_ops *ops, const char *name, struct change *c);
/* [any] Read the record at @at, which is 0 at first, and advance it. False: none is left. */
bool changed_values_next(const struct change *c, size_t *at, struct changed_values *ret);

#endif
