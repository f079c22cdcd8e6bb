/* SPDX-License-Identifier: Apache-2.0
 * A seed file: the machines of one cluster, and its hub (docs/guides/fleet.md). */
#ifndef KEDGE_RESOURCE_SEED_H
#define KEDGE_RESOURCE_SEED_H

#include "features/fleet/kinds/fleet.h"

struct seed_node {
	uint64_t said;
	char name[NAME_BYTES_MAX], listen[ADDRESS_BYTES_MAX], zone[NAME_BYTES_MAX];
};

struct seed_fleet {
	uint64_t said;
	char token[PATH_BYTES_MAX], role[NAME_BYTES_MAX], proxy[PATH_BYTES_MAX];
	bool witness, delegate_identity, delegate_secrets;
};

struct seed_file {
	uint64_t said;
	char cluster[NAME_BYTES_MAX], secret[FLEET_KEY_BYTES], timing[NAME_BYTES_MAX];
	uint32_t n_nodes;
	struct seed_node nodes[NODES_MAX];
	struct seed_fleet fleet;
};

/* [any] Parse @text of the file called @file. -EINVAL, and @e has the position and the reason. */
[[nodiscard]] int seed_file_read(const char *file, const struct buf *text, struct seed_file *ret, struct err *e);

#endif
