/* SPDX-License-Identifier: Apache-2.0
 * The pools of an engine, and the place of each replica among them (docs/internals/pools.md). Everything is [loop]. */
#ifndef KEDGE_VOLUME_POOL_H
#define KEDGE_VOLUME_POOL_H

#include "volume/core/backlog.h"
#include "volume/pool/pool_notes.h"
#include "volume/io/workers.h"

struct engine;
struct errand;
struct move;
struct vol;

/* It lives as long as its engine. */
struct pool {
	struct pool *next;
	struct engine *g;
	char name[NAME_BYTES_MAX]; /* "": the default one */
	char dir[PATH_BYTES_MAX];  /* that has `volumes` */
	struct workers *workers;   /* NULL for a default one that is not isolated; that is always POOL_OK here */
	enum pool_state state;
	bool is_listed;   /* it has a mount point */
	bool is_prepared; /* [worker] what the previous engine left was dealt with */
	usec_t probed_at; /* when the last probe began */
	bool is_probing, is_labelling;
	unsigned failures; /* of probes, in a row */
	struct room_size size;
	uint64_t identity;      /* of the disk that was mounted last */
	bool is_identified;     /* by this engine */
	struct errand *errands; /* under way, or waiting for that disk */
	struct pool_unused {    /* pool_unused.c */
		struct unused_files *files;
		uint32_t n;
		bool is_scanning;
		usec_t next_scan;
	} unused;
	struct pool_room {               /* engine_room.c */
		usec_t looked;           /* when there were */
		uint64_t left;           /* so many bytes for volumes, but for what was written since */
		uint64_t out;            /* of writes that are under way */
		struct refusal *waiting; /* writes that wait until scratch files are closed */
		uint64_t margin;         /* V66: with less left, it is short of space */
	} room;
	struct backlog_disk disk;
	uint64_t device_bytes; /* engine_pace.c */
	struct pool_speeds {   /* engine_speeds.c */
		struct speeds_note noted;
		usec_t next_look; /* USEC_INFINITY: a job is under way */
	} speeds;
};

struct engine_pool_list {
	struct pool *first; /* the default one */
	usec_t next_listing;
	struct workers *default_workers; /* once it was isolated */
	bool is_listing;
	bool has_all_rows; /* kedged has said so */
	bool had_unused;
	uint64_t owner;   /* replica_label_owner() for this node; 0: not known */
	struct buf notes; /* struct place_note: those that no volume has taken */
	struct buf saved; /* the note `cleanup` */
	unsigned jobs;
};

struct vol_place {
	struct pool *pool;           /* that has the files, or is searched next */
	struct pool *recorded;       /* as in the row */
	struct pool *wanted;         /* likewise */
	struct pool *newer;          /* has newer files of the replica than @pool, so neither are used */
	struct live_files older;     /* those of @pool, while there is @newer */
	struct move_name arrival;    /* the move that leads to @pool */
	unsigned hops;               /* moves that this search has followed */
	struct place_note note;      /* the last one that was written; without a number: none */
	struct place_note next_note; /* likewise, to be written once the files are open */
	bool is_noted;               /* @note counts, and names @pool */
	bool is_known;               /* this engine has had the files open, so it knows better than the row */
	bool is_rebuilding;          /* in @pool, whatever has left it earlier */
	bool is_outdated;            /* @recorded has changed since @pool was chosen */
	bool awaits_row;             /* the last one is from before the node went back */
	unsigned tidied;             /* enum pool_tidying: done since the pools last changed */
	uint64_t has, room_out;      /* bytes */
	/* move.c */
	unsigned running; /* jobs, reads and writes */
	struct move *move;
	bool is_held; /* new ones wait in @held */
	struct job *held, **held_end;
	usec_t next_move;
	uint64_t failed_at; /* bytes that the last attempt had copied: the problem lasts until one gets further */
	char move_problem[REASON_BYTES_MAX];
};

/* pool.c */
void pools_open(struct engine *g);
void pools_start(struct engine *g); /* in cluster mode */
void pools_confirm_rows(struct engine *g, uint64_t owner);
void pools_turn(struct engine *g, usec_t now);
void pools_tell(struct engine *g);
/* Without jobs. Returns how often @closed will be called. */
unsigned pools_close(struct engine *g, void (*closed)(void *ctx));
struct pool *pool_named(struct engine *g, const char *name);
/* Why its files cannot be used. False: they can. */
bool pool_problem(const struct pool *p, char ret[REASON_BYTES_MAX]);
/* The administrator has removed its mount point. */
bool pool_is_gone(const struct pool *p);

/* Another node has an in-sync replica. */
bool vol_has_other_copy(const struct vol *v);

/* Its workers make no progress. */
bool pool_hangs(const struct pool *p, usec_t now);

/* pool_unused.c */
void pool_find_unused(struct pool *p, usec_t now);
void pools_pack_unused(const struct engine *g, struct buf *ret);

/* pool_place.c */
void errands_begin(struct pool *p);
/* Those that wait for the pool: of @v, or all if that is NULL. */
void errands_cancel(struct pool *p, const struct vol *v);
/* Append the lines of @p in the note `cleanup`. */
void errands_note(const struct pool *p, struct buf *text);
void errand_restore(struct pool *p, const uint8_t id[VOLUME_ID_BYTES]);
/* For a move that is given up while it waits for @p. Its copy is erased after the release. */
struct errand *errand_reserve(struct pool *p, const struct vol *v);
void errand_release(struct errand *x);
/* Then @v must not begin to use @p: an errand is looking at what it has there, or removing that. */
bool pool_has_errand(const struct pool *p, const struct vol *v);

void place_begin(struct vol *v);
void place_tidy(struct vol *v); /* if that is due */
bool place_takes_notes(const struct vol *v);
struct place_note place_note_of(const struct vol *v, const struct move_name *move);
void place_row(struct vol *v, const char *recorded, const char *wanted);
/* Before the files are opened or erased. @may_rebuild: they keep failing, and another replica is whole. */
void place_choose(struct vol *v, bool may_rebuild);
/* Why the files in the chosen pool cannot be opened. False: they can. */
bool place_problem(const struct vol *v, char ret[REASON_BYTES_MAX]);
/* [worker] pool_locate() in the chosen pool, except that moves which lead in a circle count as none. */
[[nodiscard]] int place_look(const struct vol *v, struct move_name *at);
/* [worker] The same, before the files are opened. */
[[nodiscard]] int place_locate(const struct vol *v, uint64_t owner, struct move_name *at, struct err *e);
/* [worker] The last step of an opening, and that of an erasure. */
[[nodiscard]] int place_settle(const struct vol *v, struct err *e);
[[nodiscard]] int place_forget(const struct vol *v);
/* Continue the search in the pool that @move leads to. */
void place_follow(struct vol *v, const struct move_name *move);
/* Opening has failed with @rc. If the pool or the files are missing, a move may have ended without a report. */
void place_search(struct vol *v, int rc);
void place_opened(struct vol *v);
void place_erased(struct vol *v);

/* move.c */
/* Every job on the files of @v, so that it runs on the workers of its pool, and not while the files are exchanged. */
void vol_job_begin(struct vol *v, struct job *j);
void move_turn(struct engine *g, usec_t now);
/* What was copied of @v to @to, or to any pool if that is NULL. */
uint64_t move_bytes(const struct vol *v, const struct pool *to);

#endif
