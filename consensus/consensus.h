/* SPDX-License-Identifier: Apache-2.0
 * Agreement: a log of commands that a majority of voters keeps, applied to the store in the same order everywhere
 * (Raft, Ongaro 2014, by libraft), and the leases that rest on it (consensus/lease.h). No raft type shows here.
 *
 * Everything is [loop]. consensus_step() is called at least once per turn of the loop: it completes what the turn
 * began, and calls back. consensus_begin() and consensus_end() enclose the turn.
 */
#ifndef KEDGE_CONSENSUS_CONSENSUS_H
#define KEDGE_CONSENSUS_CONSENSUS_H

#include "consensus/integrity.h"
#include "consensus/lease.h"
#include "consensus/self.h"
#include "store/store.h"

struct consensus;
struct uv_loop_s;

/* Without a write for this long, the watermark is synced to measure the disk. So its change time shows when the node
 * last ran, and its modification time when it last had a leader. */
#define WATERMARK_PROBE_MS 30000

struct consensus_config {
	node_id_t self;
	uint64_t server;     /* of this node; 0: its first one (proto/server.h) */
	const char *address; /* of this node, as the others know it */
	const struct timing *timing;
	struct store *store;
	const char *dir;       /* of the log; must exist */
	const char *watermark; /* path of the log's watermark; NULL: none is kept */
	bool is_cramped;       /* its disk is nearly full: the log gets small files */
	struct uv_loop_s *loop;
	bool is_witness;            /* it stores encrypted commands and snapshots, and applies nothing (L44) */
	const struct buf *ca_key;   /* from which their key is derived; without it, nothing is sent to a witness */
	const uint8_t *storage_key; /* verified; NULL: the log is not encrypted on disk */
};

enum consensus_admission { CONSENSUS_APPLY, CONSENSUS_LATER, CONSENSUS_SKIP };

struct consensus_callbacks {
	void *ctx;
	/* Queue one frame on the link to @to: 0, or -EAGAIN, -ENOTCONN. Must not call back into consensus. */
	int (*send)(void *ctx, node_id_t to, const void *p, size_t n);
	/* The process must end: the log can no longer be written (P7), or says what only a newer release knows. Must
	 * not return. */
	void (*fatal)(void *ctx, const char *why);
	/* The highest level that the peer at the other end of the link knows; NULL: everybody knows ours. */
	uint32_t (*speaks)(void *ctx, node_id_t to);
	/* The server at the other end of the link; NULL: everybody's first one. */
	uint64_t (*server)(void *ctx, node_id_t node);
	/* Is a witness at the other end of the link? NULL: never. */
	bool (*is_witness)(void *ctx, node_id_t node);
	/* An entry that this node proposed was applied after @latency. May be NULL. */
	void (*committed)(void *ctx, usec_t latency);
	/* The store has applied @entry. May be NULL. */
	void (*applied)(void *ctx, uint64_t index, const void *entry, size_t n);
	/* What to do now with the next committed entry (L59). NULL: apply each immediately. */
	enum consensus_admission (*admit)(void *ctx, uint64_t index, const void *entry, size_t n);
	/* True: even a large entry is applied on the loop. May be NULL. */
	bool (*replays)(void *ctx);
	/* [any] Cause another turn. NULL: no threads are used. */
	void (*wake)(void *ctx);
};

enum consensus_role { CONSENSUS_NONE, CONSENSUS_SPARE, CONSENSUS_STANDBY, CONSENSUS_VOTER };

struct consensus_member {
	node_id_t node;
	uint64_t server;
	enum consensus_role role;
	bool was_voter; /* in the committed configuration, which counts too while a change is uncommitted */
};

/* Read at the call: raft may have moved on within this very turn. */
struct consensus_view {
	uint64_t term;
	bool is_leader;
	node_id_t leader;    /* 0: unknown, or a witness that is handing over */
	uint64_t last_index; /* uncommitted entries included */
	uint64_t commit;
	uint64_t applied;
	bool changing; /* a change of members is uncommitted */
	size_t n_members;
	struct consensus_member members[NODES_MAX];
};

/* @status: 0: committed and applied, @result says how it went. PROTO_E_UNKNOWN_OUTCOME: leadership was lost; it may or
 * may not be applied later. PROTO_E_NO_LEADER: it was not logged. */
typedef void (*consensus_done)(void *ctx, int status, const struct store_result *result);

/* Open the log in config->dir. Nothing runs yet. Call integrity_check() first. */
[[nodiscard]] int consensus_open(const struct consensus_config *config, const struct consensus_callbacks *cb,
				 struct consensus **ret, struct err *e);

/* Make this node the only voter of a new cluster. Before consensus_start(), on a pristine log only: -EEXIST else. */
[[nodiscard]] int consensus_bootstrap(struct consensus *c, struct err *e);

/* M7: make this node the only voter, with the log that is here. Before consensus_start(), any number of times. */
[[nodiscard]] int consensus_found_anew(struct consensus *c, struct err *e);

/* Load the log, bring the store to it, take part. */
[[nodiscard]] int consensus_start(struct consensus *c, struct err *e);

/* A frame with an id from PEER_RAFT_FIRST on came from @from. -EBADMSG: not one of ours (close the link). */
[[nodiscard]] int consensus_receive(struct consensus *c, node_id_t from, const uint8_t *p, size_t n);

/* The link to @node broke: what was being sent there in pieces is given up. */
void consensus_link_down(struct consensus *c, node_id_t node);

/* First in each turn: apply committed entries that had to wait. */
void consensus_begin(struct consensus *c);
/* Last in each turn: commit the store. So an entry that crashes its turn does not reach the file. */
void consensus_end(struct consensus *c);

/* Once per turn, see above. */
void consensus_step(struct consensus *c);

/* Log @entry (copied). Returns 0 and calls @done later, never from inside; or -EAGAIN: too much in flight,
 * PROTO_E_NO_LEADER: not the leader, and @done is not called. */
[[nodiscard]] int consensus_propose(struct consensus *c, const void *entry, size_t n, consensus_done done, void *ctx);

/* The same for an entry that was derived from a settled state. Through a proxy, it is logged only if that state is
 * still current (T3). */
[[nodiscard]] int consensus_propose_derived(struct consensus *c, const void *entry, size_t n, consensus_done done,
					    void *ctx);

/* Stands in for the log on another thread. It supports the view, consensus_is_idle() and proposals. */
struct consensus_proxy {
	struct consensus_view view;
	bool is_idle;
	int (*propose)(void *ctx, struct message_bin entry, bool is_derived, consensus_done done, void *done_ctx);
	void *ctx;
};

/* @proxy must outlive the result. free() it. */
struct consensus *consensus_new_proxy(const struct consensus_proxy *proxy);

/* Is everything that was proposed here over? On a leader after its barrier the applied state is then what the next
 * entry will be applied to. */
bool consensus_is_idle(const struct consensus *c);

/* Log an entry of this term without content; @done(status 0) once it is applied (L5). Errors as above. */
[[nodiscard]] int consensus_barrier(struct consensus *c, consensus_done done, void *ctx);

/* All zero before consensus_start() and after consensus_close(). */
void consensus_view(struct consensus *c, struct consensus_view *ret);

/* The address of a member as the log has it; NULL: it is none. Valid until the next turn. */
const char *consensus_address(struct consensus *c, node_id_t node);

/* As leader, start at most one change of members towards: every node of @nodes is a member with its server, @voters_max
 * of those that @is_up says are voters; a server that is not among them was removed, and is no member, unless its
 * node's number is above @node_max. Standbys stay as they are. Returns true when a change was started or is under way.
 */
bool consensus_members_step(struct consensus *c, const struct store_node *nodes, size_t n, node_id_t node_max,
			    unsigned voters_max, bool (*is_up)(void *ctx, node_id_t node), void *ctx);

/* As leader, begin to pass the leadership to the voter @server. Returns false if that is not possible now. */
bool consensus_transfer(struct consensus *c, uint64_t server);

/* As leader, start to make the member @node a voter or a standby. False: that is not possible now. */
bool consensus_set_voter(struct consensus *c, node_id_t node, bool votes);

/* The same for a standby that is unreachable, and so cannot catch up first (M27). */
bool consensus_restore_voter(struct consensus *c, node_id_t node);

/* Use the election and heartbeat timeouts of @timing from now on. */
void consensus_set_timing(struct consensus *c, const struct timing *timing);

/* The median time of the last three syncs on the log's disk. */
unsigned consensus_sync_ms(const struct consensus *c);

/* The same if it has stayed so long that an election would outlast the leases; otherwise 0. */
unsigned consensus_slow_sync_ms(const struct consensus *c);

/* L56 to L58: fewer messages for a witness while the nodes do not need it. */
#define QUIET_RENEW  (4 * USEC_PER_SEC)
#define QUIET_REPORT (30 * USEC_PER_SEC)
bool consensus_is_quiet(const struct consensus *c);
/* Whether the leader omits the PING of its latest round to @node. */
bool consensus_spares_ping(const struct consensus *c, const struct lease_leader *l, node_id_t node);

/* After a CA rotation: encrypt for a witness with the CA key @current, and also decrypt with the @n @others. */
void consensus_set_keys(struct consensus *c, const struct buf *current, const struct buf *const *others, size_t n);

/* Take a snapshot of the state now; for tests. */
void consensus_set_snapshot_threshold(struct consensus *c, unsigned entries, unsigned trailing);

/* Stop; @cb(ctx) when all is closed and @c is freed. Not from inside a callback of consensus. */
void consensus_close(struct consensus *c, void (*cb)(void *ctx), void *ctx);

#endif
