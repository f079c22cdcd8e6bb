/* SPDX-License-Identifier: Apache-2.0
 * The results that kedge-disks packs, and that kedged passes on. */
#ifndef KEDGE_FEATURES_HOSTS_API_RESULTS_H
#define KEDGE_FEATURES_HOSTS_API_RESULTS_H

#include "features/hosts/block.h"
#include "proto/result.h"

struct disk_change_row {
	const char *pool, *disk, *state, *error;
};

struct block_list_row {
	const struct blocks *blocks;
	const struct msgpack_object *change; /* a packed disk_change_result, or NULL */
};

extern const struct result disk_change_result, block_list_result;

#endif
