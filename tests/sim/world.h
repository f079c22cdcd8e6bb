/* SPDX-License-Identifier: Apache-2.0
 * A whole cluster in one process on virtual time: real raft, store, leases, scheduler and guard decisions over links,
 * disks, clocks and guests that can fail in every way the design allows. A seed reproduces a run. */
#ifndef KEDGE_TESTS_SIM_WORLD_H
#define KEDGE_TESTS_SIM_WORLD_H

#include "agent/node/node.h"
#include "consensus/backend.h"
#include "consensus/self.h"
#include "agent/guard/core.h"

#ifndef SIM_NODES
#define SIM_NODES 3 /* with more, there are no disks, and the set of voters changes */
#endif
#define SIM_VMS 4
#define SIM_OPS 4096

#define SIM_WITNESS_SEEDS   2000000  /* from here on, node 3 is a witness and the timing profile changes */
#define SIM_SLOW_SYNC_SEEDS 3000000  /* from here on, slow_syncs.c */
#define SIM_SERVICE_SEEDS   4000000  /* and from here on, services.c instead */
#define SIM_PREPARING_SEEDS 5000000  /* and from here on, starts queue and failovers are prepared */
#define SIM_BROKEN_SEEDS    6000000  /* and from here on, QEMU is broken on some nodes (broken.c) */
#define SIM_DEPARTURE_SEEDS 7000000  /* and from here on, none of these, but departures.c */
#define SIM_OUTAGE_SEEDS    8000000  /* and from here on, outages.c */
#define SIM_SICK_SEEDS      9000000  /* and from here on, one node has a bad port (sick.c) */
#define SIM_CLAIM_SEEDS     10000000 /* and from here on, half of the volumes are claims */
#define SIM_SEQUENCE_SEEDS  11000000 /* and from here on, sequences.c */

struct world;
struct event;
typedef void (*event_fn)(struct world *w, struct event *e);

/* Who must be alive for an event to happen: else it is dropped. A hung agent gets it when it goes on. */
enum event_owner { OWNER_WORLD, OWNER_AGENT, OWNER_MACHINE, OWNER_GUARD };

struct event {
	usec_t at;
	uint64_t seq;
	event_fn fn;
	enum event_owner owner;
	unsigned node; /* 1.. */
	uint64_t life; /* of the owner: an event of an earlier life is dropped */
	bool outlives; /* but this one comes to the next agent */
	uint64_t a, b, c;
	void *p; /* free()d with the event */
	size_t n;
};

/* ---- the durable side of a node's log ---- */

struct sim_entry {
	uint64_t term;
	int type;
	void *data;
	size_t n;
};

struct sim_disk {
	uint64_t term, vote;
	uint64_t start; /* index of entries[0] */
	struct sim_entry *entries;
	size_t n, cap;
	bool has_snapshot;
	uint64_t snap_index, snap_term, snap_conf_index;
	void *snap_conf;
	size_t snap_conf_n;
	void *snap;
	size_t snap_n;
	/* the store's image as it was some time ago, and the file `started` */
	void *image;
	size_t image_n;
	struct {
		char vm[NAME_BYTES_MAX];
		uint64_t gen;
	} started[32];
	size_t n_started;
};

/* ---- a guest's process ---- */

struct process {
	bool exists;
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	int32_t pid;
	uint64_t definition; /* from which it was created */
	uint64_t verified;   /* the generation in which L69 held */
	bool stopped;        /* SIGSTOP has taken effect */
	bool cont;           /* the machine inside runs */
	bool hangs;          /* its creation ends only if it is killed */
	usec_t outdated_at;  /* its agent knew that; 0: not yet */
	bool orphan;         /* created for an agent that has died meanwhile */
	uint64_t stop_epoch; /* SIGCONTs and SIGSTOPs so far: a slow one is void when overtaken */
	enum { COPY_NONE, COPY_EMPTY, COPY_LISTENING, COPY_LOADED, COPY_OUTDATED } copy; /* of a migrating guest */
	uint64_t sent, sent_by; /* the migration that handed it over, and the life of the agent that began that */
};

#define SIM_PROCESSES 32

/* What a node knows of itself, and its backup (folders.c). */
struct folder {
	struct self *self; /* of the last start; NULL: in seeds without this */
	struct buf file;   /* the same on the disk */
	uint64_t saved;
	uint64_t life; /* counts starts */
	bool is_moved; /* it is elsewhere at the next start */
	bool is_held;  /* the agent runs, and takes no part: it is not `agent_up` */
	usec_t since;
	struct sim_disk backup;
	struct buf backup_file; /* empty: there is none */
	uint64_t backup_start;
};

struct host {
	uint64_t incarnations; /* of its replicas, combined */
	unsigned id;
	bool up;          /* the machine has power */
	uint64_t boot;    /* counts machine lives */
	usec_t down_at;   /* when it lost power last */
	int64_t rate_ppm; /* of its clock */
	int64_t slew_ppm; /* of the clock by which its guard judges, beside that */
	usec_t offset;
	struct sim_disk disk;
	usec_t disk_delay;               /* mean of a write */
	usec_t sync_time, blocked_until; /* of the term or the vote, for which the agent waits */

	bool agent_up;
	bool hung;
	uint64_t agent_life;
	struct store *store;
	struct raft_io *io;
	struct consensus *consensus;
	struct node *node;
	struct sim_service *service; /* may be NULL */
	bool in_turn;
	uint64_t lagging_index;
	usec_t lags_until;
	uint64_t saving_seq;

	bool guard_up;
	uint64_t guard_life;
	usec_t guard_late; /* how late its wake-ups come at most */
	usec_t guard_at;   /* the step that is scheduled, virtual; 0: none */
	struct guard_core guard;
	struct guard_page page;

	struct process processes[SIM_PROCESSES];
	uint64_t hashed; /* applied index whose hash was compared last */
	struct folder folder;
	uint64_t migration; /* outgoing */
	usec_t migration_since, next_migration_tick;
};

/* A client's change, retried with its number until it is answered. */
struct op {
	uint64_t session, num;
	struct buf bodies;
	char name[NAME_BYTES_MAX]; /* of the VM defined, "" for another change */
	bool in_flight;
	bool done;
	int code;
};

struct faults {
	unsigned agent_crash, power, hang, guard_kill, isolate, one_way, break_link, slow_disk, guest_end, admin, lag,
		duplicate, slow_start, start_fails, engine;
	bool stories; /* faults in the order that a planted bug needs to show */
	bool behind;  /* raft's frames lag for seconds while leases come through, and lease frames outlive processes */
};

/* The story that is being told (stories.c). */
struct story {
	unsigned kind, step;
	usec_t until;
	unsigned leader, owner, third; /* as it began */
	unsigned next;                 /* the leader after that */
	uint64_t index;
};

/* The process beside the agent that has all replicas of a node (engines.c). */
struct sim_engine {
	bool up, linked; /* it runs; its agent and it have met */
	bool behind;     /* rows must be told again */
	uint64_t life;
	uint64_t changes; /* of the agent's store, when its rows were told last */
};

struct sim_volume; /* disks.h */

struct world {
	uint64_t seed, random;
	usec_t now; /* virtual */
	uint64_t seq;
	struct event **heap;
	size_t n_heap, cap_heap;
	struct host hosts[SIM_NODES + 1];
	struct timing timing;
	bool cut[SIM_NODES + 1][SIM_NODES + 1];  /* frames from a to b vanish */
	bool link[SIM_NODES + 1][SIM_NODES + 1]; /* a and b have a connection (symmetric) */
	uint64_t link_life[SIM_NODES + 1][SIM_NODES + 1];
	usec_t raft_lag[SIM_NODES + 1];                 /* to this node */
	usec_t lease_lag[SIM_NODES + 1];                /* to this node */
	usec_t link_last[SIM_NODES + 1][SIM_NODES + 1]; /* FIFO: nothing overtakes */
	struct faults faults;
	struct story story;
	bool disks;                 /* the VMs have them */
	bool unsound;               /* and the nodes' engines cannot be relied on, now this one's, now that one's */
	bool claims;                /* or some have claims instead */
	bool grows;                 /* they begin small, and get larger */
	bool flaps;                 /* and their replicas part and meet again all the time */
	uint64_t disks_seen;        /* index up to which their rows were looked at */
	struct sim_volume *volumes; /* one per VM, or NULL */
	struct sim_engine engines[SIM_NODES + 1];
	bool late;     /* ends with the power cuts of late.c */
	bool migrates; /* runs migrations.c */
	bool prepares;
	unsigned appends_to_cut;     /* of the only voter, until it loses power; 0: never */
	bool departs;                /* with departures.c */
	bool is_sick, is_sick_alone; /* with sick.c; without other faults */
	bool outages;                /* with outages.c */
	bool sequences;              /* with sequences.c */
	bool has_policy;             /* that of sim_set_policy() is stored */
	bool pools;                  /* with pools.c */
	bool folders;                /* are put back, moved and copied */
	bool forgets;                /* so many of them that changes may be lost */
	bool slewed;                 /* time servers are at work on all machines */
	bool acts;                   /* people do what they should not (acts.c) */
	unsigned created[16];        /* how often somebody was told that they did so */
	uint64_t proposals;
	uint64_t applied;          /* the highest index that any store has reached */
	uint64_t started[SIM_VMS]; /* the highest generation of each VM for which its owner has created a QEMU */
	uint64_t resumed[SIM_VMS]; /* the highest generation of each VM that an agent has resumed */
	unsigned pinned;           /* VMs that were unmovable when that node died: a bit each */
	unsigned dead;             /* a node that stays without power after all others are healed; 0: none */
	unsigned witness;          /* the node that is one; 0: none */
	bool is_wan;               /* every link has round trips of 500 ms and loses 5 % of its packets */
	bool healing;
	int32_t next_pid;

	struct op ops[SIM_OPS];
	size_t n_ops;

	struct {
		uint64_t index, hash;
	} hashes[4096];
	const char *violation;
	char detail[256];
	bool verbose;
	uint64_t steps, failovers, thaws, migrated, promoted;
};

/* ---- world.c ---- */
uint64_t sim_random(struct world *w, uint64_t below);
bool sim_chance(struct world *w, unsigned permille);
usec_t sim_local(const struct world *w, unsigned node);
/* The clock of its guard, and when that shows @slewed. */
usec_t sim_slewed(const struct world *w, unsigned node);
usec_t sim_virtual_of(const struct world *w, unsigned node, usec_t slewed);
struct event *sim_after(struct world *w, usec_t delay, event_fn fn, enum event_owner owner, unsigned node);
void sim_run(struct world *w, usec_t until);
void sim_violate(struct world *w, const char *what, const char *fmt, ...) KEDGE_PRINTF(3, 4);
void sim_log(struct world *w, const char *fmt, ...) KEDGE_PRINTF(2, 3);
void sim_drop_events(struct world *w);

/* ---- io.c: raft_io on virtual time ---- */
struct raft_io *sim_io_new(struct world *w, unsigned node);
void sim_io_free(struct raft_io *io);
void sim_disk_wipe(struct sim_disk *d);

/* ---- links.c ---- */
int sim_raft_send(void *ctx, node_id_t to, const void *p, size_t n);
void sim_lease_send(void *ctx, node_id_t to, const void *p, size_t n);
bool sim_is_up(void *ctx, node_id_t node);
void sim_link_break(struct world *w, unsigned a, unsigned b);
void sim_links_of_agent_down(struct world *w, unsigned node);

/* ---- faults.c ---- */
/* @node and all others do not hear each other. */
void sim_isolate(struct world *w, unsigned node, usec_t how_long);
/* Any node that lives, once all is healed. */
struct host *sim_alive(struct world *w);

/* ---- disks.c ---- */
struct vsim;
void sim_disks_new(struct world *w);
void sim_disks_end(struct world *w);
/* The volume whose event comes first, NULL: there is none; let it happen. */
struct vsim *sim_disks_next(const struct world *w);
void sim_disks_step(struct world *w, struct vsim *s);
/* It is w->now for them too. */
void sim_disks_now(struct world *w);
void sim_disks_heal(struct world *w);
void sim_disks_look(struct world *w);
void sim_disks_check_end(struct world *w, const struct store_vm *vm);
void sim_disks_found(struct world *w, unsigned vm, struct buf *bodies);
void sim_disks_start(struct world *w);
/* Could @vm run without the dead node, if COLD_WAIT has passed? */
void sim_disks_pin(struct world *w);
bool sim_disks_allow(const struct world *w, struct store *s, const struct store_vm *vm);
bool sim_disks_serve(struct world *w, const struct host *h, const struct store_vm *vm);
void sim_disks_check(struct world *w);

/* ---- engines.c ---- */
void sim_engines_turn(struct world *w, unsigned node);
void sim_engines_agent_gone(struct world *w, unsigned node);
void sim_engines_power(struct world *w, unsigned node, bool on);

/* ---- host.c ---- */
void sim_host_found(struct world *w, unsigned node);
void sim_agent_start(struct world *w, unsigned node);
void sim_agent_crash(struct world *w, unsigned node);
void sim_machine_crash(struct world *w, unsigned node);
void sim_machine_boot(struct world *w, unsigned node);
void sim_turn(struct world *w, unsigned node);
void sim_guard_kick(struct world *w, unsigned node, usec_t delay);
void sim_guard_kill(struct world *w, unsigned node);
void sim_guard_ensure(struct world *w, unsigned node);

/* ---- guests.c ---- */
extern const struct node_env sim_guest_env; /* vm_* and freeze */
struct process *sim_process(struct host *h, const char *vm, uint64_t gen);
void sim_process_end(struct world *w, unsigned node, struct process *p, const char *why);
bool sim_executes(const struct host *h, const struct process *p);
void sim_vm_start(void *ctx, const struct store_vm *vm);
bool sim_vm_describe(void *ctx, const struct store_vm *vm, struct buf *ret);
int sim_vm_verify(void *ctx, const struct store_vm *vm);
void sim_vm_promote(void *ctx, const struct store_vm *vm);
void sim_vm_resume(void *ctx, const char *vm, uint64_t gen);
void sim_vm_shutdown(void *ctx, const char *vm, uint64_t gen);
void sim_vm_kill(void *ctx, const char *vm, uint64_t gen);
void sim_vm_forget(void *ctx, const char *vm, uint64_t gen);
void sim_freeze(void *ctx, size_t slot);
void sim_guard_ops(struct world *w, unsigned node);

/* ---- broken.c ---- */
enum sim_defect { SIM_WORKS, SIM_START_FAILS, SIM_START_HANGS, SIM_GUEST_CRASHES };
enum sim_defect sim_defect(const struct world *w, unsigned node, const char *vm);
/* Do guests end because their health checks fail, for which no node is to blame (L67)? */
bool sim_has_bad_workload(const struct world *w);
/* Is there a node without a defect for @vm that has its disk? */
bool sim_broken_allows(const struct world *w, struct store *s, const struct store_vm *vm);
void sim_broken_start(struct world *w);
/* After healing, which leaves the defects. */
void sim_broken_run(struct world *w);

/* ---- clients.c ---- */
void sim_clients_start(struct world *w);
void sim_clients_check(struct world *w);

/* ---- faults.c ---- */
void sim_faults_choose(struct world *w);
void sim_faults_start(struct world *w);
void sim_heal(struct world *w);

/* ---- acts.c ---- */
void sim_acts_start(struct world *w);
void sim_ignore(void *ctx, int status, const struct store_result *result);
/* Does one of two agents know the address of the other? */
bool sim_acts_can_link(const struct world *w, unsigned a, unsigned b);

/* ---- jobs.c ---- */
void sim_jobs_run(struct world *w);

/* ---- migrations.c ---- */
void sim_migrations_start(struct world *w);
void sim_migrations_turn(struct world *w, struct host *h);
void sim_migrations_check(struct world *w);

/* ---- pools.c ---- */
void sim_pools_start(struct world *w);
void sim_pools_info(const struct world *w, const struct host *h, struct peer_node_info *info);
void sim_pools_check_end(struct world *w);

/* ---- late.c ---- */
void sim_late_run(struct world *w);
/* Discards all kept replicas, as an administrator who chooses the current data. */
void sim_late_release(struct world *w);

/* ---- folders.c ---- */
void sim_folders_start(struct world *w);
void sim_folders_end(struct world *w);
/* The agent of @node reads who it is. False: it takes no part. */
bool sim_folders_begin(struct world *w, unsigned node);
void sim_folders_found(struct world *w, struct host *h);
void sim_folders_turn(struct world *w, struct host *h);
/* Do two agents want a link, of which @a dials? */
bool sim_folders_greet(struct world *w, unsigned a, unsigned b);
uint64_t sim_folders_server(void *ctx, node_id_t node);

/* ---- acts_disks.c ---- */
void sim_acts_disks_start(struct world *w);
/* Whether a replica on @node has a new incarnation since the last call. Every engine reports that. */
bool sim_acts_has_new_incarnation(struct world *w, unsigned node);
/* What the engine of @node says of its replicas. */
void sim_acts_engines(struct world *w, unsigned node);

/* ---- witness.c ---- */
extern const struct buf sim_ca_key;
bool sim_is_witness(void *ctx, node_id_t node);
/* The node that grants leases, or NULL. */
struct host *sim_leader(struct world *w);
/* Change the timing profile at random times. */
void sim_witness_start(struct world *w);
void sim_witness_check_end(struct world *w);

/* departures.c */
void sim_departures_start(struct world *w);
/* @node appends to its log. Returns how much longer that takes, because the node is about to lose power. */
usec_t sim_departures_append(struct world *w, unsigned node, bool is_change);
void sim_departures_heal(struct world *w);
void sim_departures_run(struct world *w);
/* The one-way delay of a frame when w->is_wan. */
usec_t sim_wan_delay(struct world *w);
/* Run @seconds with the profile wan, and node @w->dead without power. No lease may expire. */
void sim_wan_run(struct world *w, unsigned seconds);

/* ---- outages.c ---- */
void sim_outages_run(struct world *w);
/* In any history: an unreliable node may be sending a guest away when the final checks are due. */
void sim_outages_settle(struct world *w);

/* ---- services.c ---- */

void sim_service_start(struct world *w, struct host *h);
void sim_service_end(struct host *h);
void sim_service_applied(void *host, uint64_t index, const void *entry, size_t n);
/* The core's part, at the end of its turn. */
void sim_service_turn(struct host *h);

/* ---- sick.c ---- */
/* Count a frame, and return by how much its losses delay it. */
usec_t sim_sick_delay(struct world *w, unsigned from, unsigned to);
void sim_sick_turn(struct world *w, struct host *h);
/* The leader has logged this REMOVE. */
void sim_sick_granted(struct world *w, const struct command_volume_change *change);
void sim_sick_reset(void);
void sim_sick_start(struct world *w);
void sim_sick_run(struct world *w);

/* ---- slow_syncs.c ---- */
/* The agent of @node syncs on its loop. Until that is over, its frames do not leave and its events wait. */
void sim_sync(struct world *w, unsigned node);
usec_t sim_blocked_for(const struct world *w, unsigned node);
void sim_slow_syncs_run(struct world *w);

/* ---- stories.c ---- */
void sim_stories_start(struct world *w);

/* ---- check.c ---- */
void sim_check_step(struct world *w);
/* Does it decide by what the store has? */
uint64_t *sim_resumed(struct world *w, const char *vm);
void sim_check_guarded(struct world *w, unsigned node);
void sim_check_movable(struct world *w, unsigned node);
void sim_check_copy(struct world *w, unsigned node);
void sim_check_agreement(struct world *w, unsigned node);
void sim_check_end(struct world *w);

#endif
