/* SPDX-License-Identifier: Apache-2.0
 * What the files of the audit trail share on the loop. */
#ifndef KEDGE_AUDIT_INTERNAL_H
#define KEDGE_AUDIT_INTERNAL_H

#include "features/audit/audit.h"
#include "features/audit/files.h"
#include "net/throttle.h"

#include <uv.h>

#define FOLLOWERS        2 /* nodes that get a copy */
#define REPEATS_MAX      256
#define ANCHORS_MAX      4096         /* in one request */
#define SEARCH_BYTES_MAX (448u << 10) /* a page ends with the entry that crosses this size */

/* One of this node's chains. */
struct own_chain {
	struct writer durable; /* as of the last write that has ended */
	struct buf queue;      /* drafts */
	uint64_t lost;         /* dropped, and not recorded as lost yet */
	bool is_used;          /* by this process */

	struct writer writer; /* these belong to the worker while it writes */
	struct buf writing;
	size_t writing_bytes;
};

struct writing {
	uv_work_t work;
	bool is_busy;
	usec_t began, not_before;
	int rc;
	struct err error;
	bool encrypts; /* it also encrypts some plain segments */
	int n_plain;   /* and may have left any, or has failed */
	struct err encryption_error;
};

/* An event whose repetitions are being counted. */
struct repeat {
	struct buf description; /* empty: the slot is free */
	enum stream stream;
	uint64_t count;
	usec_t first, last, last_wall;
};

/* The rate limit of a class of refusals, and what it has held back. */
struct flood {
	struct throttle sources;
	usec_t clear_at;
	uint64_t count;
	usec_t since;
};

struct recorder {
	struct repeat repeats[REPEATS_MAX];
	struct flood floods[AUDIT_CLASSES - AUDIT_CONNECTION];
	struct {
		uint64_t minute;
		uint32_t count;
	} failed_logins[AUDIT_LOGIN_WINDOW_MINUTES];
};

struct follower {
	struct audit *audit;
	node_id_t node; /* 0: none */
	bool is_busy;
	bool is_stale;   /* the cursors are void once it is no longer busy */
	bool has_failed; /* the last transfer */
	usec_t not_before;
	struct segment cursors[STREAMS];

	uv_work_t work;
	struct segment at, end; /* of the transfer in progress */
	struct buf lines;
	int rc;
};

struct audit {
	struct audit_config config;
	char dir[PATH_BYTES_MAX + 8];
	struct audit_status status;
	struct own_chain chains[STREAMS];
	struct writing writing;
	struct recorder recorder;
	struct follower followers[FOLLOWERS];
	uint64_t hosts;                /* the set of members that are not witnesses */
	usec_t reached[NODES_MAX + 1]; /* when each could last be asked */
	struct target *targets;
	struct gather *gathers;
	unsigned n_reads;
	uint64_t copying;     /* the set of nodes whose copy is being written */
	uv_rwlock_t copies;   /* shared by the workers that append to copies; exclusive while a segment is encrypted */
	usec_t encrypt_after; /* USEC_INFINITY: no segment is plain */
	uint64_t changes;     /* store_changes() when the hosts and targets were read */
	uint64_t trail_bytes; /* from the audit policy; 0: there is none */
	usec_t next_look;
	bool is_closed;
};

/* audit.c: queue an entry, or count it as lost. */
void audit_enqueue(struct audit *a, enum stream stream, const struct buf *description, usec_t wall, uint64_t repeats);
/* The same for an entry about the trail itself. */
void audit_enqueue_note(struct audit *a, enum stream stream, const char *action, const char *detail, uint64_t repeats);
/* Why @node cannot be asked; NULL: it can. */
const char *audit_obstacle(const struct audit *a, node_id_t node);
/* Has @cursor reached the durable end of @stream? */
bool audit_is_at_end(const struct audit *a, enum stream stream, const struct segment *cursor);

/* record.c: write the counts that are due at @now. USEC_INFINITY: all. */
void recorder_step(struct audit *a, usec_t now);

/* followers.c */
void followers_follow_store(struct audit *a);
void followers_choose(struct audit *a, usec_t now);
void followers_step(struct audit *a, usec_t now);

/* forward.c */
void forward_follow_store(struct audit *a);
void forward_step(struct audit *a, usec_t now);
void forward_close(struct audit *a);

/* gather.c */
void gathers_step(struct audit *a, usec_t now);
void gathers_free(struct audit *a);

/* serve.c: read the parameters of audit.list. PROTO_E_INVALID. */
[[nodiscard]] int search_from_params(const struct msgpack_object *params, struct search *ret, struct err *e);
/* An anchor on the wire is [file, seq, hash, holder]. */
void anchor_pack(const struct anchor *anchor, struct pack *p);
bool anchor_unpack(const struct msgpack_object *o, struct anchor *ret);

#endif
