/* SPDX-License-Identifier: Apache-2.0
 * Who a node is, and whether it has forgotten something: the rules M1 to M6 of docs/internals/members.md as functions
 * without a disk, a socket or a clock. The same code runs in kedged and in the simulator.
 *
 * Raft is safe only while no voter forgets. So each start of a node has a name, its peers remember the last one, and
 * ask for it when they link. Everything is [loop]. */
#ifndef KEDGE_CONSENSUS_SELF_H
#define KEDGE_CONSENSUS_SELF_H

#include "net/net.h"
#include "proto/proto.h"

/* Claimed as the end of a log that has not been read yet. It outranks every real log. */
#define SELF_LOG_END_UNKNOWN UINT64_MAX

#define SELF_STARTS_MAX 4096
#define SELF_ALONE      (10 * USEC_PER_SEC) /* whoever knows better has dialled by then */
#define SELF_HEARD      (5 * USEC_PER_SEC)
#define SELF_UNANSWERED (60 * USEC_PER_SEC)
#define SELF_QUORUM_LOST \
	(5 * USEC_PER_SEC) /* without a leader, before a recovery; every reachable node has dialled by then */
#define SELF_INVITES    (5 * USEC_PER_SEC)
#define SELF_LEADERLESS (60 * USEC_PER_SEC) /* though all members are there */

/* The numbers are on disks and go over the wire. */
enum self_state {
	SELF_OWN = 0,     /* nothing was forgotten: it takes part */
	SELF_MENDING = 1, /* it has come back, and takes part; until it has the whole state, it vouches for nobody */
	SELF_COPIED = 2,  /* the folder was copied after an orderly stop: held until all others have agreed */
	SELF_BACK = 3,    /* it has gone back in time: held until it gets a new server */
};

/* M16: what a quarantined node could restart the cluster with. */
enum self_log {
	SELF_LOG_USABLE,
	SELF_LOG_IN_STATE, /* the log is damaged, and can be rebuilt from the store */
	SELF_LOG_LOST,     /* nothing: log_term and log_index only tell where the log used to end */
};

struct self_peer {
	char address[ADDRESS_BYTES_MAX]; /* "": it is no member */
	char said[ADDRESS_BYTES_MAX];    /* where it said last that it listens; "": never */
	uint64_t server, start;          /* heard last; 0: never */
	uint64_t machine;                /* on which that was */
	uint32_t number; /* of the latest node with this ID; 0: there is none, or it is not recorded (M18) */
	/* in memory */
	bool is_linked; /* the caller says so before self_follows() and self_step() */
	bool agreed;
	bool is_over;                   /* it said that its server is over, at @heard_at, with this log */
	bool runs;                      /* and that guests run there */
	bool log_lost, damaged, blocks; /* as in its hello */
	usec_t heard_at;
	uint64_t survivors; /* as in its hello */
	uint64_t log_term, log_index;
};

struct self {
	node_id_t node;
	uint64_t server;
	enum self_state state;
	bool closed;      /* stopped in order */
	bool is_new;      /* a new server: log and state of the one before are to be removed */
	bool founds;      /* M7: it begins the cluster anew, as its only member, with the log that is here */
	bool damaged;     /* M15: it is SELF_BACK only because of its log, so its replicas are current */
	uint32_t level;   /* of the cluster, as far as this node knows */
	uint64_t history; /* the start that found last that this folder had gone back in time; 0: none did */
	size_t n_starts;
	uint64_t starts[SELF_STARTS_MAX]; /* of this server, the newest last */
	struct self_peer peers[NODES_MAX + 1];
	uint32_t number_max; /* M18: up to this number, only those in @peers are members */
	bool removed;        /* M13: it never takes part again */
	struct self_recovery {
		uint64_t survivors; /* 0: there is no recovery */
		bool is_founder;    /* this node has to log the removal of the others */
		char requester[NAME_BYTES_MAX];
		uint64_t rolled_back; /* as the founder heard it: survivors whose replicas may be outdated */
	} recovery;
	/* in memory */
	usec_t invites_until;
	bool restarts;                /* self_step() returns true */
	uint64_t changes;             /* counts up with all that must be saved */
	usec_t now;                   /* since the start */
	usec_t led_at;                /* when there was a leader last */
	bool runs;                    /* guests run here */
	bool has_leader;              /* somebody could give it a new server */
	uint64_t log_term, log_index; /* of the last entry, where the server is over */
	enum self_log log;
	bool is_only_voter; /* by that log */
	bool has_state;     /* the store was not empty when the log was found damaged */
	bool accepts_loss;  /* log_index is the store's, and log_term is only an upper bound */
};

/* What the judge knows beside. */
struct self_facts {
	uint64_t server; /* of the peer, as the state has it; 0: not known */
	bool only_two;   /* this node and the peer are the only voters, of the old and the new members */
};

/* A folder without the file: it belongs to the node with @number, and this is the first start that has a name. */
void self_init(struct self *s, uint32_t number);

/* M1, M2: a start named @start begins. @fits: the folder is where it was when the file was written. Then save. */
void self_begin(struct self *s, bool fits, uint64_t start);

/* M15: the log is damaged. Set @log, @log_term and @log_index first. Then save. */
void self_damaged(struct self *s);

/* M16: an administrator gives up the entries after @applied, the last one that the store has. */
void self_accept_loss(struct self *s, uint64_t applied);

/* M16: the cluster waits for that decision. */
bool self_blocks_founding(const struct self *s);

/* M15: @node has lost nothing but its log. */
bool self_trusts_replicas(const struct self *s, node_id_t node, const struct peer_hello *hello);

/* M4: neither raft nor a lease, no VM and no volume. */
bool self_is_held(const struct self *s);

/* What it says of itself. @ret->starts is valid until the next change. */
void self_hello(const struct self *s, struct peer_hello *ret);

/* M3, M5: @node says @hello of itself. What is noted must be saved before it is answered: see @changes. */
enum net_refusal self_judge(struct self *s, node_id_t node, const struct peer_hello *hello,
			    const struct self_facts *facts);

/* @node has answered @why, and @hello of itself. True: save, and begin the process again. */
bool self_told(struct self *s, node_id_t node, enum net_refusal why, const struct peer_hello *hello);

/* Is @leader, as raft has it, there? Who has no vote never looks for another one. */
bool self_follows(const struct self *s, node_id_t leader);

/* Once per turn, @since microseconds after the start; @led: there is a leader; @knows: it has the whole state now (L6).
 * Result as above. */
bool self_step(struct self *s, usec_t since, bool led, bool knows);

/* M7: is it time to end the guests here? What the nodes know of them may be old everywhere. */
bool self_must_end(const struct self *s);

/* @node is a member at @address; NULL: it is none. */
void self_member(struct self *s, node_id_t node, const char *address);

/* An administrator, or the node itself, says that @node listens at @address. */
void self_hint(struct self *s, node_id_t node, const char *address);

/* ---- self_members.c ---- */

/* M18, M20: may the node whose certificate has @number have a link? */
enum net_refusal self_admits(const struct self *s, uint32_t number);

/* That node was admitted: forget an earlier one that had its ID. */
void self_meet(struct self *s, uint32_t number);

/* M18: record the members of a current state. @numbers is indexed by ID, and has 0 for an unused one. */
void self_set_roster(struct self *s, const uint32_t numbers[NODES_MAX + 1], uint32_t number_max);

/* M13: a member reports that this node was removed. */
void self_removed(struct self *s);

/* The other members that are linked, or have just answered. */
uint64_t self_reachable(const struct self *s);

/* Has there been no leader for long enough to begin a recovery? */
bool self_has_lost_quorum(const struct self *s);

/* M19: retire this server, and continue only with @survivors, which include this node. */
void self_recover(struct self *s, uint64_t survivors, const char *requester);

/* M19: for a few seconds, ask the other survivors to do the same. */
void self_invite(struct self *s);

/* M19: follow the invitation in @hello, if there is one. */
void self_follow_invitation(struct self *s, const struct peer_hello *hello);

/* M22: the survivors that have lost more than their logs. */
uint64_t self_rolled_back_survivors(const struct self *s);

/* M21: have all other survivors retired their servers for the same recovery? */
bool self_survivors_agree(const struct self *s);

/* The state is current and has the result. Record the roster first. */
void self_end_recovery(struct self *s);

/* ---- the file ---- */

/* The content of the file. -EBADMSG: it is damaged. */
void self_encode(const struct self *s, struct buf *ret);
[[nodiscard]] int self_decode(struct self *s, const uint8_t *p, size_t n);

#endif
