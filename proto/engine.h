/* SPDX-License-Identifier: Apache-2.0
 * Between kedged and kedge-vol, over `run/vol.sock` (SOCK_SEQPACKET; the engine listens, kedged connects): each
 * datagram is one message, or one struct bulk_handover with its socket (proto/bulk.h). docs/internals/wire.md lists
 * them.
 *
 * On every new connection kedged says HELLO and sends all it has; the engine tells all it has. All but HELLO may be
 * said again at any time: a row that is no newer than the newest seen is ignored (its version tells).
 */
#ifndef KEDGE_PROTO_ENGINE_H
#define KEDGE_PROTO_ENGINE_H

#include "proto/message.h"
#include "proto/pool.h"

#define ENGINE_BYTES_MAX    (48u << 10) /* one datagram; a hand-over is the largest */
#define VOLUME_NAME_ID      33          /* an id of 16 bytes as hexadecimal digits, with its zero */
#define ENGINE_KEY_BYTES    64          /* of a volume: AES-256-XTS */
#define ENGINE_REPLICAS_MAX 4           /* members of a volume, one on its way in or out included */

enum engine_id {
	/* kedged to engine */
	ENGINE_HELLO = 1,
	ENGINE_ROW,
	ENGINE_MEMBER, /* only inside ENGINE_ROW */
	ENGINE_DROP,
	ENGINE_PROPOSED,
	ENGINE_VERIFY,
	/* both ways: the engine sends it back from its I/O loop */
	ENGINE_ECHO,
	/* engine to kedged */
	ENGINE_OPENED,
	ENGINE_PROPOSE,
	ENGINE_LINK,
	ENGINE_STATUS,
	ENGINE_PEER, /* only inside ENGINE_STATUS */
	ENGINE_DROPPED,
	ENGINE_FINDING,
	ENGINE_ABOUT,
	/* both ways */
	ENGINE_DOOR,
	/* kedged to engine */
	ENGINE_VIEW,
	/* engine to kedged */
	ENGINE_MARKED,
	ENGINE_VIEWED, /* only inside ENGINE_MARKED */
	ENGINE_VIEW_BROKEN,
	ENGINE_POOLS,
	ENGINE_POOL,   /* inside ENGINE_POOLS, and behind the volumes of PEER_NODE_INFO */
	ENGINE_UNUSED, /* likewise, behind the pools */
	ENGINE_LABEL,  /* inside ENGINE_ROW, and in the file `label` */
	/* kedged to engine */
	ENGINE_SET_ASIDE,
};

/* First of all, with the guard's page attached (base/guard_page.h), which the engine maps read-only. */
struct engine_hello {
	uint32_t node;
	uint64_t history; /* names the last time that the node's folder had gone back; replicas of before may be old */
};

/* Who may use the volume here. */
enum engine_serve {
	ENGINE_SERVE_NOBODY,
	ENGINE_SERVE_VM,     /* its VM, which is placed here and frozen in time by the guard (V32) */
	ENGINE_SERVE_EXPORT, /* anybody, while the page has a slot of the volume with this @gen and @valid_until (L23)
			      */
};

/* What is known of a replica's seal (V35). The numbers are in the log. */
enum engine_seal {
	ENGINE_SEAL_BROKEN = 0,   /* or there is none: no copy of these files proves anything */
	ENGINE_SEAL_WHOLE = 1,    /* nobody else has opened the files since the engine did */
	ENGINE_SEAL_COPIED = 2,   /* the node has a copy with the whole seal, in place of the files */
	ENGINE_SEAL_ACCEPTED = 3, /* the store lets that copy go on */
};

/* A committed row (docs/internals/replication.md, section 1) of a volume that has a replica on this node. */
struct engine_row {
	char id[VOLUME_NAME_ID];
	char name[NAME_BYTES_MAX];
	uint64_t size;    /* bytes */
	uint64_t version; /* grows with each change of the row */
	uint32_t epoch;
	uint32_t primary; /* node */
	uint32_t primary_since;
	uint32_t fork;
	uint32_t cold;
	uint32_t vm_epoch;
	uint32_t serve;             /* enum engine_serve: what holds on this node */
	uint64_t gen;               /* of the placement here, ENGINE_SERVE_EXPORT */
	struct message_bin members; /* struct engine_member, one after the other, at most ENGINE_REPLICAS_MAX */
	uint64_t grow_to;           /* bytes to make room for, then to say in `opened`; 0: none */
	char vm[NAME_BYTES_MAX];    /* whose disk it is, no other guest may open it; "": nobody's, or an export */
	bool has_seals;             /* always true; an engine of 0.12 reads it */
	uint64_t seal;              /* the name of this node's, as the store has it */
	uint32_t seal_state;        /* enum engine_seal */
	bool standby;               /* the VM is migrating to this node (V38) */
	bool encrypted;
	struct message_bin key;    /* ENGINE_KEY_BYTES if @encrypted */
	bool disputed;             /* it has undecided blocks (V42) */
	uint64_t damaged;          /* the recorded engine_damage.nodes */
	bool has_checksums;        /* always true; an engine of 0.12 reads it */
	char pool[NAME_BYTES_MAX]; /* of the replica here, as the store has it */
	char wanted_pool[NAME_BYTES_MAX];
	uint32_t forgotten_from;  /* V58: the first epoch that the state lacked when kedged started; 0: no check */
	bool awaits_cold;         /* V58: a replica that is in sync must begin a new incarnation */
	struct message_bin label; /* from replica_label_encode() */
	uint64_t aside;           /* V79: the nodes whose replicas are set aside; may change within a version */
	uint32_t fetch;           /* enum fetch_stage */
	uint64_t client_size;     /* R1: what follows is hidden from clients; 0: nothing is */
	bool is_firmware;         /* R6: its client cannot pause */
	uint64_t active_size;     /* V80: its limit; 0: the default */
	bool is_adaptive;         /* that default is larger than the node's setting */
};

struct engine_member {
	uint32_t node;
	char replica[VOLUME_NAME_ID]; /* "": not known yet */
	bool in_sync;
	uint64_t incarnation; /* in which it is in sync; 0: none yet */
	uint64_t reported;    /* that its node told last; 0: none */
	uint64_t size;        /* for which its node told that it has room; 0: not told */
	uint32_t unproven;    /* V22: the epoch from which the store has no record that it was in sync; 0: unknown */
};

/* What the engine is, when it is greeted; and again with @leaving when it was told to end (SIGTERM). */
struct engine_about {
	char version[64];
	bool leaving;
	bool has_views, has_encryption, has_fetch; /* always true; a kedged of 0.12 reads them */
};

/* The replica here was given up by commit: close it, erase its files, then say ENGINE_DROPPED. Also where there are
 * none (any more). As ENGINE_SET_ASIDE, the files get another name instead (V73). */
struct engine_drop {
	char id[VOLUME_NAME_ID];
};

/* What came of ENGINE_PROPOSE @seq: 0, -EAGAIN (the epoch is another one by now), -EINVAL (the rules forbid it), or
 * -ETIMEDOUT: not known, the next rows will tell. */
struct engine_proposed {
	uint64_t seq;
	uint32_t error; /* a positive errno, 0: done */
};

/* Compare all replicas of a volume that is led here; findings and status follow. */
struct engine_verify {
	char id[VOLUME_NAME_ID];
	bool primary_wins;
	bool zero_lost; /* overwrite the unreadable sectors of lost blocks with zeroes */
};

/* With the socket where guests connect. kedged keeps it open while there is no engine, so that a QEMU that connects
 * anew at once waits there, and tries not again after one second, two, four; the next engine gets it and lets them in.
 */
struct engine_door {
	uint64_t pid; /* of the engine whose it was */
};

struct engine_echo {
	uint64_t number;
};

/* What the engine found in a replica's files when it opened them (V36). */
struct engine_found {
	bool known; /* false in log entries that lack these fields */
	uint32_t active_epoch, promised_epoch;
	uint64_t closed_incarnation, closed_seal; /* of the previous opening if it ended in order, else 0 */
};

#define ENGINE_FOUND_FIELDS                                                             \
	F(BOOL, found.known), F(U32, found.active_epoch), F(U32, found.promised_epoch), \
		F(U64, found.closed_incarnation), F(U64, found.closed_seal)

/* REPORT: the replica was opened in this incarnation, or has more room. Repeated until the row says so. */
struct engine_opened {
	char id[VOLUME_NAME_ID];
	char replica[VOLUME_NAME_ID];
	uint64_t incarnation;
	uint64_t size; /* bytes for which its files have room */
	struct engine_found found;
	char pool[NAME_BYTES_MAX];
	bool is_forgotten; /* V58: the files were newer than the data directory */
};

/* A compare-and-set on @epoch. */
struct engine_propose {
	uint64_t seq; /* of this engine's process, comes back in ENGINE_PROPOSED */
	char id[VOLUME_NAME_ID];
	uint32_t kind; /* enum volume_change_kind: 0 REMOVE, 1 ADD, 2 BUMP */
	uint32_t epoch;
	uint32_t node;
	uint64_t incarnation;
};

/* The bulk link with @node stands, or ended. @worn: it stands, but its keys have almost served their time: make another
 * one beside it. The engine ends the older one when nothing uses it any more. */
struct engine_link_state {
	uint32_t node;
	bool up;
	bool worn;
};

/* Requests that were answered, and the sum of their durations. */
struct engine_latency {
	uint64_t count, sum_us;
};

/* The requests of clients, since this node began to lead the volume. */
struct engine_traffic {
	uint64_t read_bytes, written_bytes, reads, writes;
	bool is_timed; /* the rest is valid */
	struct engine_latency read, write, flush;
	uint64_t awaited_us; /* as in struct engine_peer, for the replica here */
	uint64_t last_at;    /* when the last one arrived, by clock_boottime() */
	uint64_t stalled_at; /* since when reads, or the others, wait without any of them ending; 0: for under a second
			      */
};

/* Blocks that could not be repaired (V42). */
struct engine_damage {
	uint64_t undecided, unreadable;
	uint64_t nodes; /* whose replicas have the unreadable ones: 1 << (node - 1) each */
};

/* What a primary has found. */
struct engine_findings {
	struct engine_damage damage;
	bool is_complete;       /* it has scrubbed the entire volume, so there is no other damage */
	uint64_t counter;       /* random; changes when @repaired restarts from 0 */
	uint64_t repaired;      /* blocks */
	uint32_t repaired_node; /* of the last one */
};

#define ENGINE_FINDINGS_FIELDS                                                                                \
	F(U64, findings.damage.undecided), F(U64, findings.damage.unreadable), F(U64, findings.damage.nodes), \
		F(BOOL, findings.is_complete), F(U64, findings.counter), F(U64, findings.repaired),           \
		F(U32, findings.repaired_node)

/* Of a volume that is used while it is restored, from its primary. */
struct engine_fetch {
	bool is_known;            /* it has read the map */
	bool is_complete;         /* the map is empty and flushed */
	uint64_t absent, damaged; /* bytes; the damaged ones are absent too */
	uint64_t bytes_per_sec;
	uint64_t idle_us; /* since a block last arrived */
	bool is_stalled;  /* R6: a client waits for the target, or was paused for it */
};

/* V80, in bytes; all 0 except at the primary. */
struct engine_active {
	uint64_t bytes; /* under intents: what would be compared after a crash */
	uint64_t size, limit;
	bool is_limited;
};

/* A volume that is open here; once a second, and at once when @serves, @problem or the seal changes. */
struct engine_status {
	char id[VOLUME_NAME_ID];
	bool leads;
	bool serves;      /* a client that connects now is let in; for a VM: the epoch that it needs is led */
	uint32_t epoch;   /* led, else 0 */
	uint64_t need;    /* bytes to copy, over all peers */
	uint64_t waiting; /* requests of guests that have not begun */
	uint32_t clients; /* NBD connections */
	bool scrubbing;
	uint64_t scrub_at;  /* bytes */
	uint64_t scrub_bad; /* blocks found wrong, undecided or lost, in this pass or in the last one */
	uint64_t scrub_passes;
	char problem[REASON_BYTES_MAX]; /* why it cannot be used here; "" for none */
	struct message_bin peers;       /* struct engine_peer, one after the other: where it leads */
	uint64_t size;                  /* bytes in use here: it may grow later than the row */
	bool broken;                    /* it could not be opened again and again: @problem says why */
	uint64_t incarnation;           /* of what is open here; 0: nothing is */
	bool partial;                   /* what is open here never was equal to a primary */
	uint64_t has;                   /* bytes that its data takes up */
	uint64_t seal;                  /* its name (V35); 0: none */
	uint32_t seal_state;            /* enum engine_seal */
	uint32_t copy_epoch;            /* ENGINE_SEAL_COPIED: the last epoch that the copy knows, */
	uint64_t copy_wall;             /* and the modification time of its data */
	struct engine_traffic traffic;
	bool standby; /* as in the last row */
	struct engine_findings findings;
	bool has_checksums;
	uint64_t unchecked; /* bytes that may have no checksum yet */
	uint64_t shared;    /* the part of @has that other files may share, so that overwriting it takes space (V54) */
	/* Since the last status: */
	uint32_t errors;          /* bad blocks and failed writes of the replica here */
	uint64_t fastest_sync_us; /* of its metadata; 0: there was none */
	/* Where its files are, and its move to another pool: */
	char pool[NAME_BYTES_MAX];
	uint64_t moved; /* bytes of @has that were copied */
	char move_problem[REASON_BYTES_MAX];
	uint64_t slow_flush_us, usual_flush_us; /* V77: of its pool; both 0 unless that is slow */
	struct engine_fetch fetch;
	struct engine_active active;
};

/* 0 stands for no sync. */
static inline uint64_t engine_faster_sync(uint64_t a, uint64_t b)
{
	return a && (!b || a < b) ? a : b;
}

struct engine_peer {
	uint32_t node;
	bool connected, known;
	uint64_t need;                  /* bytes to copy */
	uint64_t need_total;            /* of how many since @busy_us */
	uint64_t busy_us;               /* for how long */
	uint64_t awaited_us;            /* the durations of the writes and flushes that it was the last to complete */
	uint64_t slow_rate, usual_rate; /* V78: of the link, in bytes per second; both 0 unless that is slow */
};

/* A scrub's finding. */
struct engine_finding {
	char id[VOLUME_NAME_ID];
	uint32_t verdict; /* enum volume_verdict: 0 wrong, 1 undecided, 2 lost, 3 unrepaired */
	uint32_t node;
	bool unreadable;
	uint64_t offset, length;
};

/* Where shadows are, below `volumes` (V50): words of the form NODE:DIRECTORY. Node 0 stands for every replica. */
#define ENGINE_PLACES_BYTES  256
#define ENGINE_IMAGE_SHADOWS "images" /* the directory for those of images */

#define ENGINE_MARK_VIEWS_MAX 64
#define ENGINE_MARK_WITHIN    (10 * USEC_PER_SEC) /* the engine answers within this time */

/* What a volume was at a mark, as far as the next view depends on it (B7). */
struct engine_base {
	uint64_t size;  /* 0: there is no base */
	uint64_t since; /* a packed ballot (B2) */
	uint32_t fork, cold;
};

/* One view of a mark, with the socket on which it is to be served. The mark begins when all its views have come. */
struct engine_view {
	uint64_t mark; /* random, not 0 */
	uint32_t n_views;
	uint32_t reader; /* views of one mark with the same number are read by one process */
	char id[VOLUME_NAME_ID];
	uint32_t chunk_bytes;
	struct engine_base base;
	uint64_t idle_us;                 /* it breaks if its reader sends no request for so long; 0: never */
	bool is_frozen;                   /* the guest waits for the answer, so the engine gives up sooner */
	char places[ENGINE_PLACES_BYTES]; /* if set: take shadows instead, and write the outcome to the socket */
	bool skips_lost;                  /* a read of a lost sector fails without breaking the view (B20) */
	bool tracks_sectors;              /* B23: record the sectors that are written from this mark on */
	uint64_t follows;                 /* the mark of `base`, if that tracked them too */
};

struct engine_viewed {
	struct engine_base base; /* for the next view */
	bool is_full;
};

struct engine_marked {
	uint64_t mark;
	uint32_t error; /* a positive errno; 0: marked */
	char text[REASON_BYTES_MAX];
	uint64_t held_us;
	struct message_bin views; /* struct engine_viewed, in the order of the requests */
};

struct engine_view_broken {
	uint64_t mark;
	char text[REASON_BYTES_MAX];
};

extern const struct message_type engine_view_type, engine_viewed_type, engine_marked_type, engine_view_broken_type;

extern const struct message_type engine_hello_type, engine_row_type, engine_member_type, engine_drop_type,
	engine_proposed_type, engine_verify_type, engine_echo_type, engine_door_type, engine_opened_type,
	engine_propose_type, engine_link_state_type, engine_status_type, engine_peer_type, engine_dropped_type,
	engine_finding_type, engine_about_type, engine_set_aside_type;

#endif
