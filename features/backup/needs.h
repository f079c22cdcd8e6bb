/* SPDX-License-Identifier: Apache-2.0
 * Collects the objects that VMs need in order to return after the loss of their site. Everything is [loop]. */
#ifndef KEDGE_BACKUP_NEEDS_H
#define KEDGE_BACKUP_NEEDS_H

#include "agent/node/node.h"

/* A set of objects that also has whatever they depend on. Set @store and @node, and zero the rest. */
struct needed {
	struct store *store;
	const struct node *node;
	struct resource_key *keys; /* sorted */
	size_t n, capacity;
};

/* Adds the object @name of @kind, and its dependencies. Does nothing for an empty name. */
void needed_add(struct needed *needed, const char *kind, const char *name);
/* Adds the object @name of @kind without its dependencies. A later needed_add() does not add them either. */
void needed_add_alone(struct needed *needed, const char *kind, const char *name);
/* Returns whether the set has the object @name of @kind. */
bool needed_has(const struct needed *needed, const char *kind, const char *name);
/* Returns whether the set has an image or a boot file with this @digest. */
bool needed_has_file(const struct needed *needed, const char *digest);
/* Frees the keys. */
void needed_free(struct needed *needed);

#endif
