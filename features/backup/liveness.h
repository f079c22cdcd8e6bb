/* SPDX-License-Identifier: Apache-2.0
 * Determines whether a VM works after a drill or a failover test has started it. The conventions of
 * features/backup/internal.h apply. */
#ifndef KEDGE_BACKUP_LIVENESS_H
#define KEDGE_BACKUP_LIVENESS_H

#include "features/backup/internal.h"

#define LIVENESS_EVERY (250 * USEC_PER_MS)

/* What is known about the health of one VM. Zero-initialize it, and set @vm. */
struct liveness {
	char vm[NAME_BYTES_MAX];
	bool is_container, is_wanted;
	bool has_completed; /* the container's program has exited with status 0 */
	bool has_responded; /* the container's kedge-init has responded at least once */
	bool has_check;
	node_id_t owner;
	uint64_t gen;
	usec_t up_since; /* since when kedge-init has been responding; 0: it is not responding */
	char problem[REASON_BYTES_MAX];
};

/* Updates @v from the VM's row in the store. Returns -EINVAL if the VM was deleted. */
[[nodiscard]] int liveness_refresh(struct task *t, struct liveness *v);
/* Returns whether a container's programs stay up and pass their health checks, or have completed. Call
 * liveness_refresh() first. */
bool liveness_is_healthy(struct task *t, struct liveness *v);

struct dependency {
	char vm[NAME_BYTES_MAX];
	bool needs_health; /* @vm must be healthy or have completed; otherwise it only has to start first */
};

/* [any] Reads the @i-th VM that must start before the VM with @spec. Returns false if @i is past the last one. */
bool liveness_dependency(const struct msgpack_object *spec, size_t i, struct dependency *ret);

#endif
