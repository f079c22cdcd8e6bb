/* SPDX-License-Identifier: Apache-2.0
 * Quarantines a node whose Raft log is damaged, and replaces the log. */
#include "agent/raft_log.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define ACCEPT_LOSS "accept-log-loss" /* created by an administrator */

static void remove_file(const struct agent *agent, const char *name)
{
	char path[PATH_BYTES_MAX + 32];

	folder_path(agent, name, path);
	(void)unlink(path);
}

static void remove_log_files(const struct agent *agent)
{
	char path[PATH_BYTES_MAX + 32];
	const struct dirent *entry;
	DIR *dir;

	folder_path(agent, "raft", path);
	dir = opendir(path);
	if (!dir)
		return;
	while ((entry = readdir(dir)))
		(void)unlinkat(dirfd(dir), entry->d_name, 0); /* fails for . and .. */
	(void)fsync(dirfd(dir));
	(void)closedir(dir);
}

void raft_log_remove(const struct agent *agent)
{
	static const char *const files[] = {"state.db",      "state.db-wal", "state.db-shm",
					    "state.db-mark", "state.db-sum", RAFT_LOG_WATERMARK};

	for (size_t i = 0; i < ARRAY_LEN(files); i++)
		remove_file(agent, files[i]);
	remove_log_files(agent);
}

void raft_log_remove_watermark(const struct agent *agent)
{
	remove_file(agent, RAFT_LOG_WATERMARK);
}

static bool is_loss_accepted(const struct agent *agent)
{
	char path[PATH_BYTES_MAX + 32];

	folder_path(agent, ACCEPT_LOSS, path);
	return access(path, F_OK) == 0;
}

/* A quarantined node takes its members from the file `self`. If that was lost too, it must not conclude that it is
 * alone. */
static void recall_members(const struct agent *agent, struct self *self)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_nodes(agent->store, nodes, NODES_MAX);

	for (size_t i = 0; i < n; i++)
		if (nodes[i].node != self->node)
			self_member(self, nodes[i].node, nodes[i].address);
	self->level = store_level(agent->store);
	free(nodes);
}

/* The store is the only copy from here on, so it is made durable first. */
static int rebuild(struct agent *agent, const struct consensus_config *config, const struct integrity *found,
		   struct err *e)
{
	char path[PATH_BYTES_MAX + 32];
	int rc;

	log_warning("rebuilding the damaged Raft log from state.db%s",
		    found->state_is_complete ? "" : "; later changes are lost");
	folder_path(agent, "state.db", path);
	rc = store_checkpoint(path);
	if (rc < 0)
		return err_set(e, rc, "cannot checkpoint '%s'", path);
	remove_log_files(agent);
	rc = integrity_rebuild(config, found, e);
	if (rc == 0)
		remove_file(agent, ACCEPT_LOSS);
	return rc;
}

int raft_log_check(struct agent *agent, const struct consensus_config *config, struct self *self, struct integrity *ret,
		   struct err *e)
{
	int rc = integrity_check(config, self->level >= 2 && self->state != SELF_MENDING, ret, e);
	enum self_log log = SELF_LOG_USABLE;

	if (rc < 0)
		return rc;
	if (ret->verdict == INTEGRITY_ENTRIES_LOST)
		log = ret->state_is_complete ? SELF_LOG_IN_STATE : SELF_LOG_LOST;
	else
		remove_file(agent, ACCEPT_LOSS); /* consent does not carry over to later damage */
	self->log_term = ret->last_term;
	self->log_index = ret->last_index;
	self->is_only_voter = ret->is_only_voter;
	if (ret->verdict == INTEGRITY_OK)
		return 0;
	self->log = log;
	self->has_state = store_applied(agent->store) > 0;
	if (log == SELF_LOG_LOST && is_loss_accepted(agent))
		self_accept_loss(self, store_applied(agent->store));
	if (self->founds && !self_is_held(self) && self->log == SELF_LOG_IN_STATE && ret->server != self->server) {
		self->log = SELF_LOG_USABLE;
		return rebuild(agent, config, ret, e);
	}
	log_warning("the Raft log in '%s' is damaged: %s; check this node's disk", config->dir, ret->reason);
	if (self->level == 0)
		recall_members(agent, self);
	self_damaged(self);
	return 0;
}

static const char *describe(bool blocks)
{
	if (blocks)
		return "the Raft log is damaged and no other node has its last changes: to continue without them, back "
		       "up "
		       "the data directory, create the file " ACCEPT_LOSS " in it and restart kedged";
	return "the Raft log is damaged: the node does not vote, and rejoins automatically once the other nodes are "
	       "up; "
	       "keep its data directory, which holds volume replicas";
}

static bool is_alone(const struct self *self)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (self->peers[node].address[0])
			return false;
	return true;
}

const char *raft_log_problem(const struct self *self)
{
	if (self->log == SELF_LOG_LOST && !self->has_state && is_alone(self))
		return "the Raft log is damaged and the state is empty: restore state.db.damaged or a backup (see "
		       "\"Damaged Raft log\" in the recovery guide)";
	if (self->damaged || self->log != SELF_LOG_USABLE)
		return describe(self_blocks_founding(self));
	for (node_id_t node = 1; self->state == SELF_BACK && node <= NODES_MAX; node++)
		if (raft_log_peer_problem(self, node))
			return "this node waits for the cluster to recover from another node's damaged Raft log";
	return NULL;
}

const char *raft_log_peer_problem(const struct self *self, node_id_t node)
{
	const struct self_peer *peer = &self->peers[node];

	return peer->damaged || peer->log_lost ? describe(peer->blocks) : NULL;
}
