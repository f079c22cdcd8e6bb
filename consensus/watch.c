/* SPDX-License-Identifier: Apache-2.0
 * What libraft is told of its disk and keeps to itself: a write of the log or of a snapshot that failed. It goes on as
 * if it were late, and the node would neither lead nor follow any more. So the process ends in that turn (P7). */
#include "consensus/internal.h"

#include <stdio.h>
#include <stdlib.h>

struct watched {
	struct consensus *c;
	union {
		struct raft_io_append append;
		struct raft_io_snapshot_put put;
	} req;
	union {
		struct raft_io_append *append;
		struct raft_io_snapshot_put *put;
	} asked;
	union {
		raft_io_append_cb append;
		raft_io_snapshot_put_cb put;
	} cb;
};

/* Canceled: it is closing. Busy: the snapshot is taken later. */
static int check(struct consensus *c, const char *what, int status)
{
	char why[400];

	if (status == 0 || status == RAFT_CANCELED || status == RAFT_BUSY)
		return status;
	(void)snprintf(why, sizeof why, "%s cannot be written: %s%s%.300s", what, raft_strerror(status),
		       c->io->errmsg[0] ? ": " : "", c->io->errmsg);
	c->cb.fatal(c->cb.ctx, why);
	return status;
}

static void append_cb(struct raft_io_append *req, int status)
{
	struct watched *w = req->data;

	(void)check(w->c, "the Raft log", status);
	w->cb.append(w->asked.append, status);
	free(w);
}

static int append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[], unsigned n,
		  raft_io_append_cb cb)
{
	struct watched *w = xcalloc(1, sizeof *w);
	int rv;

	*w = (struct watched){
		.c = consensus_of_io(io), .req.append = {.data = w}, .asked.append = req, .cb.append = cb};
	rv = check(w->c, "the Raft log", w->c->io_append(io, &w->req.append, entries, n, append_cb));
	if (rv != 0)
		free(w);
	return rv;
}

static void put_cb(struct raft_io_snapshot_put *req, int status)
{
	struct watched *w = req->data;

	(void)check(w->c, "a state snapshot", status);
	w->cb.put(w->asked.put, status);
	free(w);
}

static int put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
	       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct watched *w = xcalloc(1, sizeof *w);
	int rv;

	*w = (struct watched){.c = consensus_of_io(io), .req.put = {.data = w}, .asked.put = req, .cb.put = cb};
	if (!snapshot->bufs[0].base) {
		snapshot_begin(w->c, trailing, &w->req.put, snapshot, put_cb);
		return 0;
	}
	rv = check(w->c, "a state snapshot", w->c->io_snapshot_put(io, trailing, &w->req.put, snapshot, put_cb));
	if (rv != 0)
		free(w);
	return rv;
}

void watch_writes(struct consensus *c)
{
	c->io_append = c->io->append;
	c->io_snapshot_put = c->io->snapshot_put;
	c->io->append = append;
	c->io->snapshot_put = put;
}
