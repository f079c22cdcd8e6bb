/* SPDX-License-Identifier: Apache-2.0
 * What the tables of fields say to people and to their editors. */
#ifndef KEDGE_RESOURCE_EXPLAIN_H
#define KEDGE_RESOURCE_EXPLAIN_H

#include "base/base.h"

/* [any] Append what @path means: "vm", "vm.disks", "vm.disks.size"; "" lists the kinds. -ENOENT: there is no such
 * field, and @e says which there are. */
[[nodiscard]] int explain_path(const char *path, struct buf *ret, struct err *e);

/* [any] Append the JSON Schema of a document. */
void explain_schema(struct buf *ret);

/* [any] Append the page docs/reference/resources.md. */
void explain_page(struct buf *ret);

#endif
