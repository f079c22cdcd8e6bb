/* SPDX-License-Identifier: Apache-2.0
 * Takes this node's snapshots on a thread. libraft 0.22 expects the image immediately, but reads it only through
 * io->snapshot_put. So it gets an empty buffer, which is filled on its way to the disk. */
#include "consensus/internal.h"

#include "store/database/background.h"

#include <stdlib.h>

struct own_snapshot {
	unsigned trailing;
	struct raft_io_snapshot_put *req;
	const struct raft_snapshot *snapshot;
	raft_io_snapshot_put_cb cb;
	struct store_pin *pin; /* NULL: the store has not reached the snapshot's index */
};

void snapshot_begin(struct consensus *c, unsigned trailing, struct raft_io_snapshot_put *req,
		    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	CHECK(c->own_snapshot == NULL);
	c->own_snapshot = xcalloc(1, sizeof *c->own_snapshot);
	*c->own_snapshot = (struct own_snapshot){trailing, req, snapshot, cb, NULL};
}

bool snapshot_precedes(const struct consensus *c, uint64_t index)
{
	return c->own_snapshot && !c->own_snapshot->pin && c->own_snapshot->snapshot->index < index;
}

/* [worker] */
static void fill_cb(struct consensus *, void *own)
{
	const struct own_snapshot *o = own;

	store_pin_image(o->pin, &o->snapshot->bufs[0].base, &o->snapshot->bufs[0].len);
}

static void finish(struct consensus *c, int status)
{
	struct own_snapshot *o = c->own_snapshot;

	c->own_snapshot = NULL;
	if (status != 0)
		o->cb(o->req, status);
	free(o);
}

static void filled_cb(struct consensus *c, void *own)
{
	const struct own_snapshot *o = own;

	if (c->started)
		finish(c, c->io_snapshot_put(c->io, o->trailing, o->req, o->snapshot, o->cb));
}

void snapshot_step(struct consensus *c)
{
	struct own_snapshot *o = c->own_snapshot;

	if (!o || o->pin || backlog_applied(c) < o->snapshot->index)
		return;
	o->pin = store_pin(c->store);
	work_start(c, fill_cb, filled_cb, o);
}

/* libraft accepts a cancellation only from here on. */
static void close_io(struct raft_io *io, raft_io_close_cb cb)
{
	struct consensus *c = consensus_of_io(io);

	if (c->own_snapshot)
		finish(c, RAFT_CANCELED);
	c->io_close(io, cb);
}

void snapshot_attach(struct consensus *c)
{
	c->io_close = c->io->close;
	c->io->close = close_io;
}
