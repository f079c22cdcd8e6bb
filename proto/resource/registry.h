/* SPDX-License-Identifier: Apache-2.0
 * Merges the tables of the core and the features into one list with a stable order. [any] */
#ifndef KEDGE_PROTO_RESOURCE_REGISTRY_H
#define KEDGE_PROTO_RESOURCE_REGISTRY_H

#include "base/base.h"

/* Zero-initialize. */
struct registry {
	struct registry_row {
		const char *name, *after;
		const void *item;
	} *rows;
	size_t n;
	const char *last; /* in the current table */
};

/* @item follows the item named @after. With NULL, it follows the previous item of its table, and a table's first item
 * follows all earlier tables. Names are unique. */
void registry_add(struct registry *r, const void *item, const char *name, const char *after);
void registry_end_table(struct registry *r);
/* After the last table. */
void registry_sort(struct registry *r);
/* NULL past the last. */
const void *registry_at(const struct registry *r, size_t i);

#endif
