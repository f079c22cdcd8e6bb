/* SPDX-License-Identifier: Apache-2.0
 * The replicated state machine as libraft sees it: the store. */
#include "consensus/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void fsm_too_new(struct consensus *c, const char *what)
{
	char why[200];

	(void)snprintf(why, sizeof why,
		       "%s needs a newer kedged (this release supports feature level %u): upgrade this node", what,
		       CLUSTER_LEVEL);
	c->cb.fatal(c->cb.ctx, why);
	abort();
}

/* libraft does not tell the index: inside apply it is the last applied one plus one. */
static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
	struct consensus *c = fsm->data;
	uint64_t index = raft_last_applied(&c->raft) + 1;

	*result = NULL;
	if (c->is_witness) {
		witness_apply(c, buf);
		return 0;
	}
	log_size_add(c, buf->len);
	if (index > store_applied(c->store))
		backlog_add(c, index, buf);
	return 0;
}

/* libraft 0.22 applies a change of members and takes note of it only in its next event, or not at all where the next
 * change is in the log already. A snapshot meanwhile would say that older members are the last ones, and once the log
 * behind it is cut, so would this node after its next start for good: a voter that takes itself for none. Refused, it
 * is taken when no change is under way. */
static bool members_are_behind(const struct consensus *c)
{
	return c->raft.configuration_uncommitted_index != 0;
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	struct consensus *c = fsm->data;
	struct raft_buffer *b, image = {0}; /* see snapshot.c */

	if (members_are_behind(c) || (c->is_witness && !witness_snapshot(c, &image)))
		return RAFT_BUSY;
	if (!c->is_witness)
		log_size_restart(c);
	b = raft_malloc(sizeof *b);
	CHECK(b != NULL && !c->snapshotting);
	*b = image;
	c->snapshotting = true;
	*bufs = b;
	*n_bufs = 1;
	return 0;
}

static int fsm_snapshot_finalize(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	struct consensus *c = fsm->data;

	if (*bufs) {
		CHECK(*n_bufs == 1);
		c->log.image_bytes = (*bufs)[0].len;
		work_free(c, (*bufs)[0].base, (*bufs)[0].len);
		raft_free(*bufs);
	}
	*bufs = NULL;
	*n_bufs = 0;
	c->snapshotting = false;
	return 0;
}

/* At the start libraft hands its last snapshot over: the database is kept if it is of this cluster and at or past it.
 * One that the leader sent at run time always replaces. */
static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
	struct consensus *c = fsm->data;
	struct store_cluster mine;
	char cluster[40];
	uint64_t index;
	bool keep;
	int rc = store_image_index(buf->base, buf->len, cluster, &index);

	if (rc == -EPROTONOSUPPORT)
		fsm_too_new(c, "a state snapshot");
	if (rc < 0)
		return RAFT_CORRUPT;
	backlog_clear(c);
	store_cluster(c->store, &mine);
	keep = !c->started && strcmp(cluster, mine.cluster) == 0 && store_applied(c->store) >= index;
	if (!keep && store_restore(c->store, buf->base, buf->len) < 0)
		return RAFT_CORRUPT;
	c->log.image_bytes = buf->len;
	log_size_restart(c);
	raft_free(buf->base);
	return 0;
}

static int fsm_restore_witness(struct raft_fsm *fsm, struct raft_buffer *buf)
{
	struct consensus *c = fsm->data;

	c->log.image_bytes = buf->len;
	witness_reset(c);
	raft_free(buf->base);
	return 0;
}

void fsm_init(struct consensus *c)
{
	c->fsm = (struct raft_fsm){
		.version = 2,
		.data = c,
		.apply = fsm_apply,
		.snapshot = fsm_snapshot,
		.restore = c->is_witness ? fsm_restore_witness : fsm_restore,
		.snapshot_finalize = fsm_snapshot_finalize,
	};
}
