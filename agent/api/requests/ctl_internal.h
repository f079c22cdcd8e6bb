/* SPDX-License-Identifier: Apache-2.0
 * What the files of the control port share: a request and where it stands. */
#ifndef KEDGE_API_CTL_INTERNAL_H
#define KEDGE_API_CTL_INTERNAL_H

#include "agent/api/requests/methods.h"

#define RESEND_EVERY (100 * USEC_PER_MS)
#define CTL_TOO_BUSY "the change is too large to plan while the cluster is busy: retry, or split the file"

enum request_state {
	REQUEST_LOOKING,   /* for a leader */
	REQUEST_READING,   /* this node leads; a majority has to confirm it */
	REQUEST_PROPOSED,  /* the entry is logged; request_applied() follows in any case */
	REQUEST_FORWARDED, /* another node answers, or its link breaks; or the other loop answers */
	REQUEST_LOCAL,     /* ctl_answer() follows in any case */
	REQUEST_ANSWERED,
	REQUEST_STATES,
};

struct request {
	struct request *next;
	struct ctl *ctl;
	enum request_state state;
	uint64_t number; /* of this node, names it in PEER_FORWARD */
	/* whose it is: one of these */
	struct net_conn *conn;
	node_id_t from;
	uint64_t from_number;
	uint64_t handed_number; /* on the other loop */
	bool is_routed;         /* the service loop has found that this node serves it */
	bool in_parts;          /* it takes a long answer in parts */
	reply_fn done;
	void *ctx;
	bool is_raw;          /* with @done: as in struct caller */
	const char *host;     /* with @done: the address of an HTTP client, for the log; or NULL */
	const void *uploader; /* with @done: stands for the connection in an upload */

	struct principal who;
	char actor[NAME_BYTES_MAX]; /* for the text of events: the name, and the address if it fits */
	struct buf raw;
	struct unpack unpacked;
	uint64_t msgid;
	const struct msgpack_object *params;
	const struct method *method;
	struct change change;
	struct listing listing;
	struct buf listed;
	uint64_t made_of;     /* store_changes() when @change or @listing was begun */
	unsigned interrupted; /* how often the state changed before it was done */
	bool goes_on;         /* there is more to do in the next turn: it is not late */
	struct node_read read;
	uint64_t awaited; /* the log index, for method.catches_up */
	node_id_t asked;
	usec_t deadline, not_before, refuse_at, forwarded_at;
	usec_t lease;        /* its deadline when the request began; 0: there was none */
	struct buf response; /* REQUEST_ANSWERED */
	bool has_place;      /* it counts among the requests that wait */
	bool is_held;        /* it has not started, because the state is below CLUSTER_LEVEL_LOWEST */
};

/* What came on one connection and is no whole request yet. */
struct client {
	struct buf in;
	struct unpack_progress seen;
	size_t n_requests; /* that wait for their answers */
};

struct ctl {
	struct api *api;
	struct request *requests, **end; /* where the next one goes */
	size_t n_requests;               /* of clients, that were not refused at once */
	uint64_t numbers;                /* even on the core loop, odd on the other */
	bool waits;                      /* a derived change does, in this turn */
	usec_t waits_since;              /* since when, or since the last one got through */
	usec_t until;                    /* when this turn has worked enough */
	usec_t current_at;               /* when this node's state was last known to be current (L6) */
	bool goes_on;                    /* there is more to do than this turn had time for */
};

/* Then say whose it is and what it says, and begin it. It is freed when its answer was handed out. */
struct request *ctl_request_new(struct ctl *ctl, const struct principal *who, const char *actor);
void ctl_request_begin(struct request *r);
/* Does @r ask for the local state? */
bool ctl_is_stale(const struct request *r);

/* ctl_submit.c: the same for a request that originates in this process. */
void ctl_request_submit(struct request *r, const char *method, const struct buf *params, reply_fn done, void *ctx);
/* ctl_work.c: must @r wait before it, or its response, is queued for @node? Leases and Raft share that link. */
bool ctl_must_yield(const struct request *r, node_id_t node);
/* ctl_work.c: authorize @r for its object, by the state that is about to serve it. False: it has been refused. */
bool ctl_admit(struct request *r);
/* ctl_handover.c: pass @r to the other loop, which responds through ctl_take_answer(). */
void ctl_hand_over(struct request *r);
/* Do that if this is the service loop, and the core runs the method. */
bool ctl_leave_to_core(struct request *r);
/* ctl_peer.c. The first leaves @r as it is if the link cannot take it now. */
void ctl_forward(struct request *r, node_id_t to);
void ctl_send_back(struct request *r);
void ctl_take_answer(struct ctl *ctl, node_id_t from, const struct peer_answer *a);
/* ctl_work.c: tell the other loop whether a derived change has waited for too long. */
void ctl_claim_log(struct ctl *ctl);
/* ctl_conn.c: how events name a client. */
void ctl_name_actor(const char *name, const char *host, char ret[NAME_BYTES_MAX]);

/* Its answer: an error, or one packed value, nothing for {}. */
void ctl_fail(struct request *r, int code, const char *text);
void ctl_succeed(struct request *r, const struct buf *result);
/* ctl_fail(), which also logs a denial. */
void ctl_reject(struct request *r, int code, const char *text);
void ctl_refuse(struct request *r, int code, const struct err *e);
void ctl_move(struct request *r, enum request_state to);

/* ctl_work.c. The first is for what this node may answer now; the second tells what it knows without a leader; the
 * third is for the leader. Where @r is in the same state after them, they are called again in the next turn. */
void ctl_answer_now(struct request *r);
void ctl_answer_locally(struct request *r);
void ctl_change(struct request *r);
void ctl_forget_change(struct request *r);

/* ctl_files.c: are all files that the documents of @params name sent by whoever asks, or named before? Else
 * PROTO_E_DENIED with the first one that is not. For roles below admin. */
[[nodiscard]] int ctl_files_check(struct api *api, const struct msgpack_object *params, struct err *e);

#endif
