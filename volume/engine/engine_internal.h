/* SPDX-License-Identifier: Apache-2.0
 * What the files of the engine share. */
#ifndef KEDGE_VOLUME_ENGINE_INTERNAL_H
#define KEDGE_VOLUME_ENGINE_INTERNAL_H

#include "proto/proto.h"
#include "volume/core/budget.h"
#include "volume/replica/cipher.h"
#include "volume/io/disk_io.h"
#include "volume/engine/engine.h"
#include "volume/engine/engine_label.h"
#include "volume/nbd/nbd.h"
#include "volume/pool/pool.h"
#include "volume/replica/replica.h"
#include "volume/io/spin.h"
#include "volume/replica/sums_file.h"
#include "volume/link/traffic.h"
#include "volume/core/window.h"

#include <uv.h>

enum vol_step {
	VOL_OPENING, /* a job opens or makes the replica, and reports it */
	VOL_OPEN,
	VOL_FAILED, /* could not be opened: tried again */
	VOL_ENDING, /* its core is over: it is closed once nothing is under way */
	VOL_CLOSED,
	VOL_ERASED, /* forgotten once the NBD server knows it no more */
};

struct map_job {
	struct map_job *next;
	uint32_t extent;
	bool keeps_doubts;
	struct volume_ballot stamps[VOLUME_EXTENT_BLOCKS];
};

/* Writes of metadata: one job at a time, the newest state and intents only. */
struct meta {
	bool busy;
	bool has_state, has_intents, has_sums;
	uint64_t grow_to; /* 0: nothing is to grow */
	size_t bytes;     /* of bits, for the replica as it is */
	struct volume_state state;
	uint64_t seq;
	uint8_t *bits;
	struct map_job *maps, **maps_end;
};

/* What kedged and a volume know of each other (engine_agent.c). */
struct vol_agent {
	bool dropping;           /* it was given up: closed, erased, forgotten */
	bool sets_aside;         /* instead of erasing it (V73) */
	bool wanted_again;       /* a row came meanwhile in which this node is a member again */
	uint32_t serve;          /* enum engine_serve */
	uint64_t gen;            /* of the placement here */
	char vm[NAME_BYTES_MAX]; /* whose guest alone may use it; "": not known, or nobody's */
	uint64_t asked;          /* the number of the proposal that is out; 0: none */
	usec_t asked_until;      /* then its outcome is unknown */
	struct volume_change change;
	usec_t next_opened, next_status; /* to be told */
	bool leads, serves;              /* as told */
	uint64_t size;                   /* likewise; 0: not yet */
	uint64_t size_known;             /* to clients that are connected */
	char problem[REASON_BYTES_MAX];
	uint64_t seal;           /* as in the last row */
	bool is_accepted;        /* likewise: a copy with that seal goes on */
	bool standby;            /* likewise */
	uint32_t forgotten_from; /* likewise */
	bool awaits_cold;        /* likewise */
	uint64_t aside;          /* likewise */
	uint32_t fetch;          /* likewise */
	uint64_t client_size;    /* likewise */
	uint64_t active_size;    /* likewise */
	bool can_pause;          /* R6 */
	bool is_adaptive;        /* likewise */
};

/* The seal of the files here (engine_seal.c). */
struct vol_seal {
	uint64_t name;           /* 0: none */
	uint32_t state;          /* enum engine_seal */
	int watch;               /* of `data`, while it is whole */
	bool is_stored;          /* the store knows this opening */
	struct volume_copy copy; /* ENGINE_SEAL_COPIED */
};

/* The views of a volume, and the writes that wait for them (view.h). */
struct vol_views {
	struct view *first;
	uint64_t held_by; /* B1: the mark that holds back all writes; 0: none */
	struct held_write *held;
	bool has_copied;         /* a block, since the last turn */
	struct sectors *written; /* B23; NULL: they are not tracked */
};

/* See shadow_engine.h. */
struct vol_shadows {
	struct shadow_order *order;
	struct shadow_take *take;
	struct shadow_restore *restore;
	struct shadow_clone *clones;
	struct shadow_scan *scan;
	bool may_share;  /* by the type of its file system */
	uint64_t shared; /* bytes of its data, at most (V54) */
	usec_t next_scan;
};

struct engine_views {
	struct mark *marks;
	struct view *all;
};

struct bulk_handover;
struct closed;
struct fetch;
struct link;
struct links;
struct message_type;
struct ask;
struct sock;
struct caller;
struct engine_store;
struct file_store;
struct agent_store;

#define FINDINGS_MAX   64
#define VOL_COPIES_MAX 128 /* 8 MiB on their way */
#define VOL_FAILS      3   /* to open it, in a row, until its VM had better be elsewhere */

/* What a volume shares with another node: two streams, the one of each as the primary. */
struct vol_peer {
	struct link *out; /* for what is begun here; NULL: none stands */
	struct link *in;  /* for answers: where its last HELLO came */
	usec_t relink;    /* when the core may greet it again; 0: it knows of the link */
	bool is_absent;   /* its last answer has disowned our session */
};

struct vol_scrub {
	uint64_t since; /* the time of `scrubbed` when the scheduled pass began */
	bool is_scheduled, is_noting;
	bool wants_early; /* V74, until that is noted */
	usec_t early_from;
	uint64_t noted; /* the position in the file */
	usec_t next_note;
	uint64_t counter, repaired; /* as in struct engine_findings */
	node_id_t repaired_node;
};

struct vol_checksums {
	struct sums *sums; /* NULL: the replica has none */
	/* engine_io.c */
	struct checked_io *newest, *blocked;
	unsigned n_ios[2]; /* reads and writes */
	unsigned n_waiting;
	bool has_worker;
	/* engine_sums.c */
	bool has_job;
	bool has_failed; /* a read of this pass */
	unsigned failed_passes;
	uint64_t learn_at; /* an offset */
	usec_t tidy_at, retry_at;
};

/* Of its disk, as in struct engine_status. */
struct vol_health {
	uint32_t errors;
	usec_t fastest_sync;
	usec_t full_at;   /* a write last found no space */
	uint32_t bad[64]; /* blocks, which count only once until they are repaired */
	unsigned n_bad;
};

struct vol {
	struct vol *next;
	struct engine *g;
	char name[NAME_BYTES_MAX];
	uint8_t id[VOLUME_ID_BYTES];
	struct volume_row row;               /* version 0: none yet */
	struct volume_encryption encryption; /* as in the row */
	uint8_t key_id[VOLUME_ID_BYTES];     /* @id, or the one that imported files had */
	struct cipher *cipher;               /* NULL: the volume is plain, or its key is missing */
	enum vol_step step;
	bool is_reported; /* the store knows what was opened here: */
	uint64_t incarnation;
	struct engine_found found;
	bool is_forgotten; /* as in struct engine_opened */
	uint8_t replica_id[VOLUME_ID_BYTES];
	char problem[REASON_BYTES_MAX]; /* why it cannot be opened; "" for none */
	struct vol_agent agent;
	struct vol_seal seal;
	struct vol_place place;
	struct vol_label label;
	struct vol_views views;
	struct vol_shadows shadows;
	struct fetch *fetch; /* NULL unless it leads a volume with absent blocks (fetch.h) */
	uint64_t room;       /* of the files, as the core knows; 0: nothing is open */
	uint64_t growing;    /* they are made larger; 0: no */
	usec_t grow_again;   /* not before */
	bool force;          /* the next opening is in a new incarnation (V13) */
	bool has_left;       /* closed_leave() has begun */
	usec_t again;        /* VOL_FAILED: when */
	unsigned fails;      /* to open it, in a row */
	unsigned breaks;     /* V13, in a row, the first one not counted */
	usec_t broke_at;
	node_id_t greeted_by; /* while nothing was open: who led it */
	usec_t greeted_at;
	struct volume_replica *replica;
	struct volume_core *core;
	bool is_direct;       /* its data goes around the page cache, as things are */
	bool is_never_direct; /* its file system cannot */
	usec_t next_loss;     /* when the log is told of the next I/O that failed */
	struct traffic traffic;
	unsigned ios;
	unsigned jobs;
	uint64_t buffers; /* bytes, of copies */
	struct vol_peer peers[NODES_MAX + 1];
	struct window window;
	struct backlog backlog;
	struct meta meta;
	struct volume_finding findings[FINDINGS_MAX]; /* of the last scrub, the first ones */
	size_t n_findings;
	uint64_t passes; /* of the scrub, as seen last */
	usec_t next_passes_look, next_scrub_look;
	struct vol_scrub scrub;
	struct vol_checksums checksums;
	struct vol_health health;
};

struct engine {
	uv_loop_t *loop;
	struct engine_config config;
	char dir[PATH_BYTES_MAX];
	const struct engine_store *store;
	struct file_store *file_store;   /* static mode */
	struct agent_store *agent_store; /* cluster mode */
	node_id_t node;                  /* 0: not known yet */
	uint64_t history;                /* struct volume_replica_options */
	int lock;
	int watches; /* inotify, for the seals; -1: this engine makes none */
	struct disk_io *disk;
	struct nbd_server *nbd;
	struct nbd_server *fetch_nbd; /* NULL until a volume is fetched */
	usec_t fetch_listen_at;
	struct links *links;
	struct sock *sock;
	struct ask *ask;
	uv_timer_t timer;
	struct spin spin;
	struct vol *vols;
	struct budget budget;
	struct engine_views views;
	usec_t period_began; /* engine_pace.c */
	usec_t next_trim;    /* of the memory that nobody needs now */
	struct engine_pool_list pools;
	bool follows_crash;    /* the engine before did not end well */
	bool looks_for_losses; /* and the default pool was not checked yet */
	bool knows_closed;     /* the list of the engine before was read */
	struct closed *closed_list;
	size_t n_closed;
	bool is_learning; /* a volume is being read for its checksums */
	bool closing;
	unsigned parts; /* to be closed */
	void (*closed)(void *ctx);
	void *closed_ctx;
};

/* Where rows come from and what the cores ask for goes to: the static store's file (engine_static.c) or kedged
 * (engine_agent.c). */
struct engine_store {
	bool one_caller; /* a newer connection at run/vol.sock ends the older ones */
	/* Before anything else. @g->node is known afterwards, or by a message. */
	int (*begin)(struct engine *g, struct err *e);
	/* Have all volumes been named that shall be here? */
	bool (*knows_all)(const struct engine *g);
	/* Does the store say that a guest here uses it? */
	bool (*will_serve)(const struct vol *v);
	/* Every 20 ms. */
	void (*turn)(struct engine *g, usec_t now);
	/* The rows may be old. */
	void (*look)(struct engine *g);
	/* volume_core_proposed() with the outcome, never from inside. */
	void (*propose)(struct vol *v, const struct volume_change *change);
	/* [worker] REPORT, before the core begins. */
	int (*report)(const struct vol *v, const struct volume_replica *r, struct err *e);
	/* Its core has begun. */
	void (*opened)(struct vol *v);
	/* Whether it leads or serves may have changed, or why it cannot. Not from inside the core. */
	void (*moved)(struct vol *v);
	/* Its files have more room (@v->room), or are in another pool: to be reported. */
	void (*grown)(struct vol *v);
	/* The files are gone. */
	void (*erased)(struct vol *v);
	/* A link stands, or ended; @worn: it stands, and another one should be made. Again when that changes. */
	void (*linked)(struct engine *g, node_id_t node, bool up, bool worn);
	void (*found)(struct vol *v, const struct volume_finding *f);
	/* May anybody use it here and now, as far as it is not the core that says so (L23)? */
	bool (*allows)(const struct vol *v);
	/* A message at run/vol.sock; @fd, or -1, stays the caller's. False: it makes no sense. */
	bool (*message)(struct engine *g, struct caller *c, const uint8_t *p, size_t n, int fd);
	void (*caller_gone)(struct engine *g, struct caller *c);
	/* May it end? */
	bool (*is_idle)(const struct engine *g);
	void (*end)(struct engine *g);
};

extern const struct engine_store engine_static_store, engine_agent_store;

/* For a job that waits for no file of a volume; see vol_job_begin(). */
void job_begin(struct engine *g, struct job *j);

/* engine_volume.c */
struct vol *vol_new(struct engine *g, const uint8_t id[VOLUME_ID_BYTES]); /* VOL_CLOSED */
void vol_free(struct vol *v);
void vol_open(struct vol *v);
void vol_end(struct vol *v);
void vol_step(struct vol *v, usec_t now);
void vol_greeted(struct vol *v, node_id_t node, uint32_t epoch); /* HELLO came, and nothing is open */
uint64_t vol_size(const struct vol *v); /* in use here, or, where nothing is open, as the row says */
const struct volume_member *vol_member(const struct vol *v);       /* this node's, or NULL */
bool vol_serves(const struct vol *v);                              /* a client that connects now is let in */
void vol_path(const struct vol *v, char ret[PATH_BYTES_MAX + 64]); /* the replica's folder */

/* engine_effects.c */
extern const struct volume_effects vol_effects;
void vol_broken(struct vol *v, int rc); /* V13: it ends, and is opened in a new incarnation */
void vol_drop_clients(struct vol *v);
void vol_io_admit(struct vol *v, struct volume_io *io); /* the core's, once no shadow needs the old content */
void vol_io_perform(void *vol, struct volume_io *io);   /* and once its backlog allows it */

/* engine_backlog.c */
bool vol_write_back(void *vol);

/* engine_io.c: disk_io_begin() on the replica's data, with checksums. The caller counts it in @v->ios. */
void vol_io_begin(struct vol *v, struct volume_io *io, disk_io_done done, void *ctx);

/* engine_sums.c */
/* [worker] While @r is being opened. @ret is untouched if it has none. */
int checksums_open(const struct vol *v, struct volume_replica *r, struct sums **ret, struct err *e);
void checksums_attach(struct vol *v, struct sums *sums);
void checksums_turn(struct vol *v, usec_t now);
bool checksums_close(struct vol *v);             /* false: call it again when the volume has no job */
uint64_t checksums_missing(const struct vol *v); /* bytes, at most */

/* shadow_clone.c: as disk_io_begin(), for VOLUME_IO_CLONE. It fills in @io->sums. */
void clone_begin(struct vol *v, struct volume_io *io, disk_io_done done, void *ctx);

/* engine_direct.c */
/* Before @next, while nothing is under way. */
void direct_choose(struct vol *v, const struct volume_io *next);
void direct_begin(struct vol *v);
void direct_moved(struct vol *v); /* `data` is another file, and no I/O has begun on it */

/* engine_key.c */
bool key_is_same(const struct volume_encryption *a, const struct volume_encryption *b);
void key_expect(struct vol *v, const struct volume_encryption *encryption); /* from each row */
bool key_offer(struct vol *v, const uint8_t key[CIPHER_KEY_BYTES]);         /* false: it is not the expected one */
bool key_is_missing(const struct vol *v); /* then the engine keeps a replica, but serves no client */
/* [worker] -EKEYREJECTED if @r is not encrypted as @expected. */
int key_verify_replica(const struct volume_encryption *expected, const struct volume_replica *r, struct err *e);

/* engine_meta.c */
void meta_init(struct vol *v);
void meta_free(struct vol *v);
void meta_state(struct vol *v, const struct volume_state *state, uint64_t seq);
void meta_intents(struct vol *v, const uint8_t *bits);
void meta_map(struct vol *v, uint32_t extent, const struct volume_ballot *stamps);
void meta_begin_sums(struct vol *v);
void meta_grow(struct vol *v, usec_t now); /* if it is to: see struct volume_row */

/* engine_loss.c: disk errors that an engine may have been told as it was killed */
void loss_begin(struct engine *g);     /* with the folder's lock */
void loss_look(struct engine *g);      /* [worker] before a replica is opened; the first one looks, others wait */
void loss_look_at(const char *dir);    /* [worker] the same for a named pool */
void loss_end(const struct engine *g); /* all is closed */
void loss_say(struct vol *v, const struct volume_io *io, int rc);          /* @io failed: into the log */
void loss_count(struct vol_health *h, const struct volume_io *io, int rc); /* @io has ended */

/* engine_room.c: is there room for @io? Else done(v, io, -ENOSPC) follows */
bool room_refuses(struct vol *v, struct volume_io *io, void (*done)(void *ctx, struct volume_io *io, int rc));
bool room_is_short(const struct pool *p);
void room_turn(struct engine *g);
/* It ended, refused or not. */
void room_io_done(struct vol *v, const struct volume_io *io);

/* engine_closed.c: replicas that were closed in order */
void closed_look(struct engine *g);                          /* [worker] before a replica is opened */
bool closed_accept(struct vol *v, struct volume_replica *r); /* [worker] its files were moved since, and go on */
void closed_set(struct engine *g, const uint8_t id[VOLUME_ID_BYTES], uint64_t name); /* [any] 0: it is open */
/* All its I/O has ended: what is copied from now on is whole. False: call it again when the volume has no job. */
bool closed_leave(struct vol *v);
void closed_abandon(struct engine *g); /* instead of closed_end(), just before the exit */
void closed_end(struct engine *g);     /* all is closed */

/* engine_leave.c: the process exits if its close waits only for a pool that hangs */
void leave_if_stuck(struct engine *g, usec_t now);

/* engine_seal.c: seals (V35), in cluster mode */
void seal_begin(struct engine *g);
void seal_end(struct engine *g);
void seal_turn(struct engine *g); /* breaks those whose files somebody has opened */
/* [worker] Is the lost replica @r a copy with the seal @accepted? Any sealed copy is described in @ret. */
bool seal_find(struct volume_replica *r, uint64_t accepted, struct vol_seal *ret);
/* [worker] The last step of an opening. -EIO: poisoned. */
int seal_make(const struct vol *v, struct volume_replica *r, struct vol_seal *ret, struct err *e);
void seal_opened(struct vol *v); /* before it is written */
void seal_row(struct vol *v);    /* a row came */
void seal_moved(struct vol *v);  /* the files are others, with a seal of the same name */
void seal_closing(struct vol *v);

/* engine_erase.c: the files of a replica that was given up */
void vol_erase(struct vol *v); /* store->erased() follows, and VOL_ERASED or an opening anew */
void erase_leftovers(struct engine *g);
#define ERASE_ASIDE ".damaged"
int erase_files(const char *dir, const uint8_t id[VOLUME_ID_BYTES]); /* [worker] 0 also where there are none */
int erase_aside(const char *dir, const uint8_t id[VOLUME_ID_BYTES]); /* [worker] they stay, as ID.damaged, until then */
/* Remove what was moved aside, but give its `data` to the new replica, which is then a lost one (V25). */
void erase_reuse_data(const char *dir, const uint8_t id[VOLUME_ID_BYTES]);
/* [worker] Before that: on a full disk, the new metadata needs the space of the old, and of a spare file. */
void erase_make_room(const char *dir, const uint8_t id[VOLUME_ID_BYTES]);
void erase_keep_spare(const char *dir);
/* [worker] The descriptor of `volumes` in @dir; removing a directory of files in it, or only these; and what a crash
 * has left half removed. */
int erase_open_parent(const char *dir);
int erase_folder(int parent, const char *name);
int erase_content(int parent, const char *name);
void erase_sweep(const char *dir);

/* engine_sock.c: `run/vol.sock` */
int sock_new(struct engine *g, struct sock **ret, struct err *e);
void sock_close(struct sock *s, void (*cb)(void *ctx), void *ctx);
void sock_send_all(struct sock *s, const struct message_type *type, const void *msg);
void caller_send(struct caller *c, const void *p, size_t n);                            /* may end it */
[[nodiscard]] int caller_send_fd(struct caller *c, const void *p, size_t n, int fd);    /* at once, or not */
bool caller_is_slow(const struct caller *c); /* something waits until it reads */
void caller_end(struct caller *c);

/* engine_links.c */
struct links *links_new(struct engine *g);
void links_close(struct links *s, void (*cb)(void *ctx), void *ctx);
void links_take(struct links *s, const struct bulk_handover *h, int fd); /* takes @fd */
bool links_has(const struct links *s, node_id_t node, bool *ret_is_worn);
bool links_have_shadows(const struct links *s, node_id_t node); /* it is linked, and supports their frames */
void links_turn(struct links *s, usec_t now);
/* V78: end a period of @length. */
void links_judge(struct links *s, usec_t length, usec_t now);
const struct pace_verdict *links_pace(const struct links *s, node_id_t node);
void links_send(struct links *s, struct vol *v, node_id_t node, const struct volume_frame *f);
void links_relink(struct vol *v, node_id_t node);
void links_tell(struct links *s, struct vol *v, usec_t now);
void links_introduce(struct links *s, struct vol *v); /* a core that is new, to the links that are there */

/* engine_guests.c */
extern const struct nbd_callbacks engine_guest_callbacks; /* but for the context */
void guest_init(struct vol *v);
void guest_admit(struct vol *v); /* after an event of the core: the next writes of its window */
void guest_begin(struct vol *v, struct volume_request *r);          /* one that needs no absent block */
void guest_refuse(struct vol *v, struct volume_request *r, int rc); /* one that has not begun */
void guest_pass(struct vol *v, struct volume_request *r);
void guest_end(struct vol *v, struct volume_request *r, int rc); /* -ECANCELED: without an answer */
void guest_reply(void *ctx, struct volume_request *r, int rc);   /* effects of the core */
void guest_drop(void *ctx, struct volume_request *r);            /* to the core */

/* engine_scrub.c */
void scrub_prepare(const struct vol *v);                     /* [worker] before the replica is sealed */
void scrub_row(struct vol *v, const struct volume_row *row); /* before it replaces @v->row */
int scrub_begin(struct vol *v, struct volume_scrub options);
void scrub_found(struct vol *v, const struct volume_finding *f);
void scrub_turn(struct vol *v, usec_t now);

/* engine_ask.c: `run/volctl.sock` */
int ask_new(struct engine *g, struct ask **ret, struct err *e);
void ask_close(struct ask *a, void (*cb)(void *ctx), void *ctx);

/* engine.c */
struct vol *engine_find(struct engine *g, const char *name);

/* ---- engine_pace.c ---- */
void pace_turn(struct engine *g, usec_t now);

/* ---- engine_speeds.c ---- */
/* After a period in which @p was written. */
void speeds_step(struct pool *p, usec_t now);

#endif
