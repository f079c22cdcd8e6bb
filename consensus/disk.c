/* SPDX-License-Identifier: Apache-2.0
 * The log on disk, by libraft's own uv backend; its transport is a dummy, for the messages travel on our links. */
#include "consensus/internal.h"
#include "consensus/watermark.h"

#include <errno.h>
#include <raft/uv.h>
#include <stdlib.h>
#include <string.h>

#define CRAMPED_SEGMENT_BYTES (1u << 20) /* libraft makes three at each start, of 8 MiB otherwise */

static int transport_init(struct raft_uv_transport *t, raft_id id, const char *address)
{
	(void)t;
	(void)id;
	(void)address;
	return 0;
}

static int transport_listen(struct raft_uv_transport *t, raft_uv_accept_cb cb)
{
	(void)t;
	(void)cb;
	return 0;
}

static int transport_connect(struct raft_uv_transport *t, struct raft_uv_connect *req, raft_id id, const char *address,
			     raft_uv_connect_cb cb)
{
	(void)t;
	(void)req;
	(void)id;
	(void)address;
	(void)cb;
	return RAFT_NOCONNECTION; /* never called: send is replaced */
}

static void transport_close(struct raft_uv_transport *t, raft_uv_transport_close_cb cb)
{
	cb(t);
}

/* The loop's cached time, which libraft would use, does not advance during a sync. */
static raft_time current_time(struct raft_io *)
{
	return uv_hrtime() / 1000 / USEC_PER_MS;
}

static bool synced(struct disk *d, unsigned ms)
{
	return election_note_sync(consensus_of_io(&d->io), ms);
}

static bool has_leader(struct disk *d)
{
	struct consensus_view view;

	consensus_view(consensus_of_io(&d->io), &view);
	return view.leader != 0;
}

static void disk_closed(struct raft_io *io)
{
	struct disk *d = CONTAINER_OF(io, struct disk, io);

	watermark_detach(d);
	disk_release(d);
	free(d);
}

int disk_init(struct disk *d, uv_loop_t *loop, const struct consensus_config *config, struct err *e)
{
	d->transport = (struct raft_uv_transport){
		.version = 1,
		.init = transport_init,
		.listen = transport_listen,
		.connect = transport_connect,
		.close = transport_close,
	};
	if (raft_uv_init(&d->io, loop, config->dir, &d->transport) != 0)
		return err_set(e, -EIO, "open the Raft log in '%s': %s", config->dir, d->io.errmsg);
	d->io.time = current_time;
	/* Otherwise a damaged closed segment is silently renamed. For open segments see integrity.c. */
	raft_uv_set_auto_recovery(&d->io, false);
	if (config->storage_key)
		log_cipher_attach(d, loop, config->storage_key);
	return 0;
}

void disk_release(struct disk *d)
{
	raft_uv_close(&d->io);
	explicit_bzero(d->cipher.key, sizeof d->cipher.key);
}

int consensus_open(const struct consensus_config *config, const struct consensus_callbacks *cb, struct consensus **ret,
		   struct err *e)
{
	struct disk *d = xcalloc(1, sizeof *d);
	int rv = disk_init(d, config->loop, config, e);

	if (rv < 0) {
		free(d);
		return rv;
	}
	d->synced = synced;
	d->has_leader = has_leader;
	if (config->watermark)
		watermark_attach(d, config, cb);
	if (config->is_cramped || config->is_witness) /* a segment is read into memory as a whole */
		raft_uv_set_segment_size(&d->io, CRAMPED_SEGMENT_BYTES);
	rv = consensus_open_on(config, cb, &d->io, disk_closed, ret, e);
	if (rv < 0)
		disk_closed(&d->io);
	else if (d->writer)
		(*ret)->backlog.pace = watermark_pace(d);
	return rv;
}
