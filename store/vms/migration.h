/* SPDX-License-Identifier: Apache-2.0
 * Live migrations in the cluster state: the current or last one of each VM (L24). FEATURE_MIGRATION. */
#ifndef KEDGE_STORE_MIGRATION_H
#define KEDGE_STORE_MIGRATION_H

#include "proto/proto.h"

/* The numbers are in the log. */
enum migration_state : uint32_t {
	MIGRATION_NONE,
	MIGRATION_QUEUED,   /* waits for the target's replicas, or for another migration of either node */
	MIGRATION_COPYING,  /* memory is sent */
	MIGRATION_SWITCHED, /* the target owns the VM, and has not reported yet that the guest runs */
	MIGRATION_DONE,
	MIGRATION_FAILED,
};

struct store_migration {
	uint64_t id; /* the generation that the VM has on the target */
	enum migration_state state;
	node_id_t source, target;
	usec_t time_limit;       /* of the copy; 0: none */
	uint64_t started, ended; /* wall time; @ended is 0 while it is active */
	usec_t pause;
	char reason[REASON_BYTES_MAX]; /* why it failed */
};

/* The VM is still on the source. */
static inline bool migration_is_pending(const struct store_migration *m)
{
	return m->state == MIGRATION_QUEUED || m->state == MIGRATION_COPYING;
}

static inline bool migration_is_active(const struct store_migration *m)
{
	return migration_is_pending(m) || m->state == MIGRATION_SWITCHED;
}

/* Applies only at generation @gen. */
struct command_migration_begin {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	uint32_t target;
	uint64_t time_limit;
	bool is_drain;
};

/* Advances migration @id to @state. MIGRATION_SWITCHED follows the takeovers of the VM's disks in the same entry. */
struct command_migration_update {
	char vm[NAME_BYTES_MAX];
	uint64_t id;
	uint32_t state;
	uint64_t pause; /* is added */
	char reason[REASON_BYTES_MAX];
};

extern const struct message_type command_migration_begin_type, command_migration_update_type;

#endif
