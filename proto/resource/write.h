/* SPDX-License-Identifier: Apache-2.0
 * Specs as files: what would make a resource that is there. */
#ifndef KEDGE_RESOURCE_WRITE_H
#define KEDGE_RESOURCE_WRITE_H

#include "proto/resource/kind.h"

/* Stands in a file for what the cluster has and does not tell, or holds under no path of this machine. */
#define VALUE_KEPT "(kept)"

/* [any] Append @spec as a YAML document, which is read as the same spec. What is empty or the default is left out, but
 * for `run`. */
void kind_write(const struct kind *k, const void *spec, struct buf *ret);

#endif
