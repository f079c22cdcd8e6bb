/* SPDX-License-Identifier: Apache-2.0
 * What snapshots and the second site register with the backup feature, which calls them only through these tables.
 * kedged registers both before its first step. The conventions are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_EXTENSIONS_H
#define KEDGE_BACKUP_EXTENSIONS_H

#include "features/backup/backup.h"

struct builtin;
struct needed;
struct opened_point;
struct operation;
struct sites;
struct task;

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

/* The storage behind the target `builtin`. features/snapshots/builtin.h describes each function. */
struct builtin_ops {
	size_t task_bytes; /* for task.builtin */
	void (*step)(struct backups *b, usec_t now);
	void (*free)(struct backups *b); /* after all tasks have ended */

	int (*run_job)(struct task *t, int (*run)(struct task *t));
	void (*take_scheduled)(struct task *t);
	int (*check_quota)(struct task *t);
	int (*place)(struct task *t);
	int (*start)(struct operation *op, bool needs_all);
	bool (*leave_full_nodes)(struct task *t, uint32_t points);
	const struct builtin_holders *(*find_holders)(struct task *t, const struct repository_key *key);

	bool (*choose_shadows)(struct task *t, bool are_allowed);
	void (*shadow_places)(struct task *t, const struct repository_ready *ready, char ret[ENGINE_PLACES_BYTES]);
	int (*await_shadows)(struct task *t, const struct mark_result *mark, struct repository_disk *ret);
	node_set_t (*shadow_nodes)(struct task *t, const struct opened_point *point);
	int (*restore_shadow)(struct operation *op, const char *name, const struct command_restore_filled *volume);
};

/* The replication to a second site. features/second_site/internal.h and deltas.h describe each function. */
struct site_ops {
	size_t task_bytes; /* for task.site */
	void (*step)(struct backups *b);
	void (*tidy)(struct backups *b, struct buf *ret);
	void (*free)(struct backups *b); /* after all tasks have ended */

	bool (*needs_snapshot)(struct store *store, const char *vm);
	void (*add_needs)(const char *target, struct needed *needed);
	void (*find_vms)(struct store *store, const struct store_vm *vms, size_t n, bool *ret);
	bool (*must_share_link)(const struct task *t);

	bool (*wants_point)(const struct backups *b, const struct repository_key *key);
	uint64_t (*first_chain)(const struct backups *b, const struct backup_source *source);
	void (*place_point)(const struct task *t, struct repository_delta *ret);
	void (*compare_skipped)(const struct task *t, uint32_t skipped, struct repository_delta *place);
	void (*await_delta)(struct task *t, const struct repository_delta *place);
};

/* [loop] These register a table once, with the state that b->builtin or b->sites then points to. */
void backups_register_builtin(struct backups *b, const struct builtin_ops *ops, struct builtin *state);
void backups_register_site(struct backups *b, const struct site_ops *ops, struct sites *state);

#endif
