/* SPDX-License-Identifier: Apache-2.0
 * Counts objects, for comparison with the limit of their kind. */
#ifndef KEDGE_STORE_OBJECTS_COUNTS_H
#define KEDGE_STORE_OBJECTS_COUNTS_H

#include <stddef.h>

struct store;

/* [loop] Returns the number of objects of @kind in the table of resources. */
size_t store_count_resources(struct store *s, const char *kind);

#endif
