/* SPDX-License-Identifier: Apache-2.0
 * The state that the built-in snapshot target keeps behind struct backups and struct task. */
#ifndef KEDGE_BACKUP_BUILTIN_STATE_H
#define KEDGE_BACKUP_BUILTIN_STATE_H

#include "features/backup/extensions.h"

/* The built-in target's state on this node. Zero-initialize. */
struct builtin {
	const char *listen, *ca_cert, *cert, *key; /* for connections to other nodes' snapshot storage */
	usec_t replace_after;                      /* when a down node's snapshot copies are replaced; 0: never */
	usec_t scrub_every;                        /* the interval between scrubs of snapshots; 0: never */
	uint64_t scrub_bytes_per_sec;              /* the read rate of such a scrub; 0: unlimited */

	bool has_reserve;
	int reserve; /* a memory file with the number of bytes that snapshots must leave free on this node */
	uint64_t reserve_bytes;

	usec_t next_step, next_sweep;
	struct store_stamp swept;
	_Atomic bool is_unused;  /* the last sweep found no snapshot copies on this node */
	_Atomic bool was_opened; /* a copy on this node was opened since the last sweep began */
	bool was_upgraded;       /* this node was a member before the cluster had ownership labels (V70) */
	size_t next_row;
	usec_t down_since[NODES_MAX + 1];

	struct scrub_round {
		char last[UUID_BYTES]; /* the repository examined last; the next one follows in UUID order */
		size_t n_rows;
		uint64_t bad_blocks[NODES_MAX + 1]; /* by node: the bad blocks in all volumes with a replica there */
		uint64_t suspects;                  /* the set of nodes whose count of bad blocks has risen */
		size_t turns_left;                  /* the repositories still to be examined before @suspects expires */
	} scrub;
};

/* The built-in target's state in one task. */
struct builtin_task {
	bool is_tidying;
	bool wants_shadows;         /* the snapshot is to use reflinks, so put the copies on the replicas' nodes */
	uint64_t placed_gen;        /* the generation in which builtin_place() has last succeeded */
	struct err shortage;        /* why builtin_place() found too few nodes for the copies */
	bool lacks_space;           /* builtin_place() found a node too full for a copy */
	struct incoming_link *link; /* the connection that this task accepts; NULL after the handshake */
	bool is_serving;            /* the task serves a copy to another member */
	char holders_of[UUID_BYTES];
	struct builtin_holders holders;
};

#endif
