/* SPDX-License-Identifier: Apache-2.0
 * Whether a VM that a drill or a test has started works. The conventions are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_LIVENESS_H
#define KEDGE_BACKUP_LIVENESS_H

#include "features/backup/internal.h"

#define LIVENESS_EVERY (250 * USEC_PER_MS)

/* Zero-initialize, and set @vm. */
struct liveness {
	char vm[NAME_BYTES_MAX];
	bool is_container, is_wanted;
	bool has_completed; /* its program has exited with the status 0 */
	bool has_responded; /* its kedge-init, at any time */
	bool has_check;
	node_id_t owner;
	uint64_t gen;
	usec_t up_since; /* when its kedge-init began to respond; 0: it does not */
	char problem[REASON_BYTES_MAX];
};

/* Read what the cluster knows. */
int liveness_look(struct task *t, struct liveness *v) KEDGE_MUST_CHECK;
/* After that, for a container: whether its programs stay up and pass their checks, or have completed. */
bool liveness_is_good(struct task *t, struct liveness *v);

struct dependency {
	char vm[NAME_BYTES_MAX];
	bool needs_health; /* or completion; otherwise it only has to start first */
};

/* [any] Number @i of those that the VM with @spec starts after; false past the last. */
bool liveness_dependency(const struct msgpack_object *spec, size_t i, struct dependency *ret);

#endif
