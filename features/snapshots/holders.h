/* SPDX-License-Identifier: Apache-2.0
 * Tells the API which nodes hold the built-in snapshots of a VM. */
#ifndef KEDGE_BACKUP_BUILTIN_HOLDERS_H
#define KEDGE_BACKUP_BUILTIN_HOLDERS_H

#include "features/backup/spec.h"

#define BUILTIN_JOB_CLONE BACKUP_JOB_PREFIX "-clone"

struct backups;

/* The nodes that have a copy of one VM's snapshots. A copy is available while its node is up. */
struct builtin_holders {
	size_t n, n_available;
	size_t wanted; /* how many copies there should be, given the cluster's nodes */
	struct builtin_holder {
		char name[NAME_BYTES_MAX];
		node_id_t node;
		bool is_available;
	} of[SNAPSHOT_COPIES_MAX];
	/* The newest former copy on a node that is up (store/backups/former_copies.h). All zero if there is none. */
	struct {
		char name[NAME_BYTES_MAX];
		struct snapshot_copy copy;
		usec_t since;
	} former;
};

/* [loop] Fills @ret with the nodes that hold the snapshots of the VM @uuid. Availability is as seen from this node. */
void builtin_holders(const struct backups *b, const char *uuid, struct builtin_holders *ret);

#endif
