/* SPDX-License-Identifier: Apache-2.0
 * What the files around libraft share. */
#ifndef KEDGE_CONSENSUS_INTERNAL_H
#define KEDGE_CONSENSUS_INTERNAL_H

#include "consensus/backend.h"

#define RAFT_FRAME_BYTES (512u << 10) /* an append message is split at this, a snapshot goes in pieces */

/* A command or barrier of ours. libraft calls back for a request only from inside its own uv backend, so no callback is
 * given: a request is over once its entry is applied, or once the leadership of its term is lost, and libraft forgets
 * it in the same step. */
struct proposal {
	struct proposal *next;
	uint64_t term;
	union {
		struct raft_apply apply;
		struct raft_barrier barrier;
	} req;
	bool is_barrier;
	size_t bytes;
	usec_t since; /* only with cb.committed */
	consensus_done done;
	void *ctx;
	struct store_result result;
};

/* A send that raft waits to hear of; the answer is given in the next step, never from inside io->send. */
struct send_done {
	struct raft_io_send *req;
	raft_io_send_cb cb;
	int status;
};

/* One message too big for a frame, on its way to or from a peer. */
struct bulk {
	node_id_t node;
	bool is_encoding;
	struct buf bytes;
	size_t at;
	size_t total;
	struct raft_io_send *req;
	raft_io_send_cb cb;
};

#define LOG_TRAILING_MAX 4096 /* entries that a snapshot leaves in the log */

struct log_size {
	unsigned entries_max, trailing_max;
	uint64_t image_bytes;             /* of the last snapshot */
	uint64_t bytes;                   /* of the commands since then; on a witness, see struct compaction */
	uint64_t commands;                /* since the start */
	uint32_t sizes[LOG_TRAILING_MAX]; /* of the newest commands, as a ring */
};

/* A witness replaces its log with an image of the state that it fetches from the leader (L48). */
struct compaction {
	uint64_t entries, bytes; /* of the commands since the last snapshot */
	uint64_t after;          /* the image must include this index; 0: none is wanted */
	struct buf tail;         /* the commands applied since then */
	struct buf image;        /* as far as it has arrived */
	uint64_t tag, total;     /* name and size of that image */
	uint64_t ask_at;         /* libraft's time in ms */
};

struct election {
	unsigned timeout_ms, leader_ms; /* of the timing profile */
	raft_term term;                 /* and the vote, as stored */
	raft_id vote;
	unsigned syncs_ms[3]; /* the latest first */
	raft_time slow_from;  /* when the disk counts as slow unless it recovers; 0: it is fast */
	bool is_slow;
	unsigned backoff_ms;
	bool is_unanswered; /* no voter has responded in the latest campaign */
	bool yields;        /* that campaign has a rival with a lower ID */
	struct raft_request_vote request;
	raft_time repeat_at;
	bool is_lost[NODES_MAX + 1]; /* by node: the request or its response may be lost */
};

struct quiet {
	raft_index commit;
	raft_time committed_at;
	bool are_heartbeats_rare; /* those that arrive here */
	struct quiet_peer {
		raft_time heartbeat_at; /* in either direction */
		raft_time answered_at;
		raft_index stored; /* by that answer */
	} peers[NODES_MAX + 1];
};

/* How the disk keeps up with the log. */
struct log_pace {
	uint64_t stored;    /* the index */
	usec_t waits_since; /* for an append; 0: none is in flight */
	usec_t strained_until;
};

#define DISK_STRAIN (30 * USEC_PER_MS) /* for one write or sync */

/* Committed entries that are not applied yet, oldest first. */
struct backlog {
	struct waiting_entry *first, *last;
	bool is_forked;              /* a thread applies the first */
	bool is_committing;          /* a thread commits the earlier ones */
	raft_time waits_until;       /* for either thread; then the loop hangs with it */
	raft_time next_commit;       /* on a thread */
	const struct log_pace *pace; /* NULL: the log has no disk */
};

struct consensus {
	const struct consensus_proxy *proxy; /* if it is set, nothing else is */
	struct raft raft;
	struct raft_fsm fsm;
	struct raft_io *io;
	void (*io_closed)(struct raft_io *io);
	struct consensus_callbacks cb;
	struct store *store;
	node_id_t self;
	bool started;
	bool is_starting; /* inside raft_start() */

	/* wrapped functions of io */
	int (*io_load)(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
		       raft_index *start, struct raft_entry *entries[], size_t *n);
	int (*io_start)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv);
	int (*io_set_term)(struct raft_io *io, raft_term term);
	int (*io_set_vote)(struct raft_io *io, raft_id id);
	int (*io_append)(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[], unsigned n,
			 raft_io_append_cb cb);
	int (*io_snapshot_put)(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
			       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
	int (*io_snapshot_get)(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb);
	void (*io_close)(struct raft_io *io, raft_io_close_cb cb);
	bool answers_old_term; /* libraft is being handed entries or a snapshot of an earlier term */
	raft_term got_term;    /* of the snapshot that is being handed to libraft, else 0 */
	raft_io_recv_cb recv;

	struct backlog backlog;
	struct log_size log;
	struct consensus_work *works;
	struct own_snapshot *own_snapshot; /* until it is handed to io */
	struct proposal *proposals;
	size_t bytes_in_flight;
	struct {
		struct send_done *v;
		size_t n, cap;
	} sent;
	struct {
		struct unstored_message *first, *last;
	} unstored;
	struct bulk out[NODES_MAX + 1], in[NODES_MAX + 1]; /* by node */
	bool snapshotting;                                 /* from fsm.snapshot to fsm.snapshot_finalize */
	struct {
		node_id_t from;
		struct buf frame;
	} held; /* an InstallSnapshot that came meanwhile */

	struct election election;
	struct quiet quiet;
	raft_time heard_at[NODES_MAX + 1]; /* by node: its last frame */
	bool is_witness, has_cipher;
	struct net_cipher cipher;
	struct net_cipher others[STORE_SECRETS_MAX + 2]; /* only for decrypting */
	size_t n_others;
	struct compaction compaction;
	raft_time campaign_from; /* a witness requests no votes before */
	struct {
		struct buf image;
		uint64_t tag, not_before;
		struct offer_work *work; /* that prepares the next one */
	} offer;                         /* what the witness is fetching from this node */

	struct raft_change change;
	struct raft_transfer transfer;
	void (*close_cb)(void *ctx);
	void *close_ctx;
};

static inline struct consensus *consensus_of_io(struct raft_io *io)
{
	return ((struct raft *)io->data)->data;
}

/* election.c */
void election_attach(struct consensus *c);
bool election_follows_leader(const struct consensus *c);
void election_step(struct consensus *c);
void election_sent(struct consensus *c, node_id_t to, const struct raft_message *m, bool is_queued);
void election_received(struct consensus *c, const struct raft_message *m);
/* A sync on the log's disk took @ms. True: the disk may be slow, so measure it again soon. */
bool election_note_sync(struct consensus *c, unsigned ms);

/* wire.c: @ret gets the frames of @message: one, or several appends. Returns the number of frames; ret_ends their ends
 * in @ret (at most @max). */
size_t wire_encode(const struct raft_message *message, struct buf *ret, size_t *ret_ends, size_t max);

/* wire.c: decode a frame and hand each message that it makes to @deliver, which owns what they point to. */
int wire_decode(uint64_t from, const char *address, const uint8_t *p, size_t n,
		void (*deliver)(void *ctx, struct raft_message *m), void *ctx);

/* wire.c: is it an InstallSnapshot? */
bool wire_is_snapshot(const uint8_t *p, size_t n);

/* links.c: @cb may be NULL. */
int links_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message, raft_io_send_cb cb);
void links_step(struct consensus *c);
void links_free(struct consensus *c);

/* encrypted.c: a box is an encrypted command or image. A witness's snapshot is the box of an image, followed by the
 * boxes of later commands. */
#define BOX_HEAD_BYTES 20
#define BOX_OVERHEAD   (BOX_HEAD_BYTES + NET_CIPHER_OVERHEAD)
void encrypted_image(const struct consensus *c, const void *p, size_t n, uint64_t applied, struct buf *ret);
/* The index of the box at @p, unverified. */
uint64_t encrypted_index(const uint8_t *p);
/* As wire_encode(), for a witness. */
size_t encrypted_encode(const struct consensus *c, const struct raft_message *message, struct buf *ret,
			size_t *ret_ends, size_t max);
/* Decrypt a decoded message from a witness in place. False: it is not authentic, and was freed. */
bool encrypted_open(struct consensus *c, struct raft_message *m);

/* log_size.c, on a node: count an applied command. */
void log_size_add(struct consensus *c, size_t bytes);
/* A snapshot is about to be taken, or has been installed: decide what it leaves in the log, and count from zero. */
void log_size_restart(struct consensus *c);

/* witness.c */
bool witness_at(const struct consensus *c, node_id_t node);
/* On a witness: note what it receives, and drop its requests for votes while a node can win. */
void witness_received(struct consensus *c, const struct raft_message *m);
bool witness_holds_back(const struct consensus *c, const struct raft_message *m);
/* On a witness that has sent @m to @to: hand the leadership over if possible. */
void witness_sent(struct consensus *c, node_id_t to, const struct raft_message *m);
void witness_apply(struct consensus *c, const struct raft_buffer *box);
/* False: no image is ready. */
bool witness_snapshot(struct consensus *c, struct raft_buffer *ret);
/* Forget the image and the commands since the last snapshot. */
void witness_reset(struct consensus *c);
void witness_step(struct consensus *c);
/* On a node, at the end of a turn: prepare the image that the witness has asked for. */
void witness_prepare_offer(struct consensus *c);
/* False: the frame is not part of an image's transfer. */
bool witness_receive(struct consensus *c, node_id_t from, const uint8_t *p, size_t n);

/* roles.c: pass @m to libraft. */
void roles_deliver(struct consensus *c, struct raft_message *m);
/* The server's ID; 0: there are several voters. */
raft_id roles_only_voter(const struct raft_configuration *conf);

/* unstored.c: true if @m waits for this node's disk (M28). It is then passed to links_send() again, or canceled. */
bool unstored_hold(struct consensus *c, struct raft_io_send *req, const struct raft_message *m, raft_io_send_cb cb);
void unstored_step(struct consensus *c);

/* quiet.c */
void quiet_step(struct consensus *c);
void quiet_received(struct consensus *c, const struct raft_message *m);
/* True: @m is a heartbeat that is not to be sent (L57). */
bool quiet_omits(struct consensus *c, node_id_t to, const struct raft_message *m);

/* watch.c: a failed write of the log or of a snapshot ends the process. */
void watch_writes(struct consensus *c);

/* work.c: call @run on a thread, and then @done, if any, in work_collect(). */
typedef void (*work_function)(struct consensus *c, void *arg);
void work_start(struct consensus *c, work_function run, work_function done, void *arg);
void work_collect(struct consensus *c);
/* Wait for all threads, without calling back. */
void work_wait(struct consensus *c);
/* Even free() takes long for an image. */
void work_free(struct consensus *c, void *p, size_t n);

/* backlog.c */
void backlog_add(struct consensus *c, uint64_t index, const struct raft_buffer *entry);
/* The index up to which the store has all entries. */
uint64_t backlog_applied(struct consensus *c);
void backlog_clear(struct consensus *c);

/* snapshot.c: fill the empty buffer of this node's own @snapshot, and then store it. */
void snapshot_attach(struct consensus *c);
void snapshot_begin(struct consensus *c, unsigned trailing, struct raft_io_snapshot_put *req,
		    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
void snapshot_step(struct consensus *c);
/* A snapshot of an earlier state has yet to be pinned. */
bool snapshot_precedes(const struct consensus *c, uint64_t index);

/* fsm.c */
_Noreturn void fsm_too_new(struct consensus *c, const char *what);
void fsm_init(struct consensus *c);

#endif
