/* SPDX-License-Identifier: Apache-2.0
 * `kedge-vol --inspect` for a whole disk. */
#ifndef KEDGE_VOLUME_INSPECT_POOL_H
#define KEDGE_VOLUME_INSPECT_POOL_H

#include <stdbool.h>
#include <stdio.h>

/* List the replicas in @dir, which is a pool or its `volumes`. False: it has none, and nothing was printed. */
bool inspect_pool(const char *dir, FILE *out, bool json);

#endif
