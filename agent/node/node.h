/* SPDX-License-Identifier: Apache-2.0
 * What a node decides: when it asks for its lease, what it starts, thaws, freezes, ends, and, as leader, who gets which
 * lease and which VM moves. The rules are those of docs/internals/leases.md; their numbers stand beside the code.
 *
 * It decides and does nothing itself: every effect goes through struct node_env, every event comes in by a call. So the
 * same code runs in kedged and in the simulator. Everything is [loop]; effects never call back from inside.
 */
#ifndef KEDGE_NODE_NODE_H
#define KEDGE_NODE_NODE_H

#include "consensus/consensus.h"
#include "agent/node/placement.h"
#include "agent/scheduler/scheduler.h"

struct node;

#define NODE_KEPT STORE_KEPT

/* The generation of a QEMU that was prepared for a failover. No placement has it, so that QEMU cannot run (L61). */
#define GEN_PREPARED ((uint64_t)INT64_MAX)

static inline bool node_replica_is_kept(const struct store_replica *r)
{
	return store_replica_is_kept(r);
}

struct node_env {
	void *ctx;
	usec_t (*now)(void *ctx); /* clock_steady(), read now */
	/* Guard, spare and engine judge what is in the page by clock_boottime(), which time servers slew. When that
	 * shows what this returns, @deadline is not over yet. */
	usec_t (*page_now)(void *ctx);
	usec_t (*page_time)(void *ctx, usec_t deadline);
	usec_t (*wall)(void *ctx);
	/* One frame to another node; may be lost. */
	void (*send)(void *ctx, node_id_t to, const void *p, size_t n);
	bool (*is_up)(void *ctx, node_id_t node); /* is there a link? */

	/* The guard: watch the process of @slot (SIGSTOP at once), forget it, look at the page. */
	void (*guard_watch)(void *ctx, size_t slot);
	void (*guard_drop)(void *ctx, size_t slot);
	void (*guard_kick)(void *ctx);
	/* SIGSTOP by the agent itself: only while the guard is gone (L18). */
	void (*freeze)(void *ctx, size_t slot);

	/* Save node_started() durably, then call node_started_saved(@seq). One at a time. */
	void (*started_save)(void *ctx, uint64_t seq);

	/* Create paused; then node_vm_started() or node_vm_ended(). If another node owns @vm, it is the incoming QEMU
	 * of a migration, and @vm->gen is the migration's ID; or @vm->gen is GEN_PREPARED. */
	void (*vm_start)(void *ctx, const struct store_vm *vm);
	/* Append everything that a QEMU for @vm would be created from now. False: it cannot be prepared. May be NULL:
	 * nothing is ever prepared. */
	bool (*vm_describe)(void *ctx, const struct store_vm *vm, struct buf *ret);
	/* 0: the prepared QEMU of @vm matches the volumes as they are served in @vm->gen (L69). -EAGAIN: ask again.
	 * May be NULL: it always does. */
	int (*vm_verify)(void *ctx, const struct store_vm *vm);
	/* In place of vm_start(): the prepared QEMU of @vm has the generation @vm->gen from now on (L62). */
	void (*vm_promote)(void *ctx, const struct store_vm *vm);
	/* Try to start a scratch copy of @vm (L90); node_vm_rehearsed() follows, possibly from inside, and also
	 * after rehearsal_cancel(). False: it cannot be tried now. Both may be NULL: nothing is ever rehearsed. */
	bool (*vm_rehearse)(void *ctx, const struct store_vm *vm);
	void (*rehearsal_cancel)(void *ctx);
	void (*vm_resume)(void *ctx, const char *vm, uint64_t gen);
	void (*vm_shutdown)(void *ctx, const char *vm, uint64_t gen);
	/* SIGKILL, also during its creation, which may still complete; node_vm_ended() follows when the process is
	 * gone. */
	void (*vm_kill)(void *ctx, const char *vm, uint64_t gen);
	/* May @vm's QEMU be created: does the engine here serve all of its disks, are its files here? */
	bool (*disks_serve)(void *ctx, const struct store_vm *vm);
	/* When a file that @vm's start needs last came nearer; 0: all are here. May be NULL: they always are. */
	usec_t (*files_progress)(void *ctx, const struct store_vm *vm);
	/* Is there an older process of @vm that was told to node_vm_lingers()? May be NULL: never. */
	bool (*vm_lingers)(void *ctx, const char *vm);
	/* The process is gone and everybody knows. */
	void (*vm_forget)(void *ctx, const char *vm, uint64_t gen);
	/* On a draining node: may @vm still leave by live migration? Otherwise it is shut down. May be NULL: never. */
	bool (*vm_may_migrate)(void *ctx, const struct store_vm *vm);
	/* Should planning wait for the next turn, which then follows immediately? May be NULL: never. */
	bool (*defers_plan)(void *ctx);
};

struct node_config {
	node_id_t self;
	const struct timing *timing; /* of the profile lan */
	bool is_witness;             /* it only confirms leaders and reports that it is up; its store stays empty */
	struct store *store;
	struct consensus *consensus;
	struct guard_page *page;
	uint64_t session; /* random_u64(), new for each process (L2) */
	unsigned voters_max;
	usec_t replace_after; /* a node that is silent for so long has its replicas placed anew; 0: never */
};

struct node *node_new(const struct node_config *config, const struct node_env *env);
/* NULL is allowed; returns NULL. */
struct node *node_free(struct node *n);

/* Before the first step: what the file `started` says, and what runs already (L17). */
void node_started_load(struct node *n, const char *vm, uint64_t gen);
void node_adopt(struct node *n, size_t slot, int32_t pid);
/* Before node_adopt(): a guest runs that has no slot, since the page was lost. It gets a new one, of the generation
 * that `started` has: no other can have a process here (L13). False: it has none there, or the page is full. */
bool node_recall(struct node *n, const char *vm, int32_t pid, uint64_t start_time);
/* [loop] vm_resume() has taken effect. */
void node_vm_resumed(struct node *n, const char *vm, uint64_t gen);
/* What the page says of exports; after the VMs. */
void node_adopt_exports(struct node *n);

/* A frame with an id below PEER_RAFT_FIRST; true when it was one of the node's. @from may be the node itself. */
bool node_receive(struct node *n, node_id_t from, const uint8_t *p, size_t len);

/* Events. */
void node_started_saved(struct node *n, uint64_t seq);
void node_vm_started(struct node *n, const char *vm, uint64_t gen, int32_t pid, uint64_t start_time);
/* No process of this generation exists and none will: it is gone, or its start failed. */
void node_vm_ended(struct node *n, const char *vm, uint64_t gen, const char *reason);
/* The guest of a VM with on-shutdown: stop has powered itself off. May come before or after node_vm_ended(). */
void node_vm_powered_off(struct node *n, const char *vm);
/* After node_vm_ended(): wait a moment for node_vm_powered_off() before reporting an unexpected exit. */
void node_vm_await_cause(struct node *n, const char *vm);
/* It was killed and can execute nothing any more (L16), but a disk that hangs keeps its process: others may run it. */
void node_vm_lingers(struct node *n, const char *vm, uint64_t gen);

/* What this node has; told to the leader about once a second. @vms and @volumes of @info are ignored. */
void node_set_info(struct node *n, const struct peer_node_info *info);
/* What its engine says of the volumes here: struct engine_status, one after the other; copied. */
void node_set_volumes(struct node *n, const void *p, size_t len);

/* What VMs and volumes wait for here: struct peer_wait, one after the other; copied. */
void node_set_waits(struct node *n, const void *p, size_t len);

/* The networks that guests cannot use here, and why: struct peer_wait, one after the other; copied. */
void node_set_networks(struct node *n, const void *p, size_t len);
/* Likewise those in which they would not be heard. */
void node_set_doubts(struct node *n, const void *p, size_t len);

/* The passthrough devices that are mapped here: struct peer_wait, without a text for those that are usable; copied. */
void node_set_devices(struct node *n, const void *p, size_t len);
/* The devices as applied, in the order of their names; valid until the next node_step(). */
const struct store_device *node_devices(const struct node *n, size_t *ret_n);
/* The first device of @vm, or NULL. */
const char *node_vm_device(const struct node *n, const char *vm);
/* Did @node last report @device as usable? If not, @ret_problem says why, or is empty without a report. */
bool node_has_device(const struct node *n, node_id_t node, const char *device, char ret_problem[REASON_BYTES_MAX]);

/* Shall this node have no guests? Then those that it has end by their power button, and run elsewhere where they can.
 */
void node_drain(struct node *n, bool draining);
bool node_is_draining(const struct node *n);
/* VMs with a process here or a start under way, and those that have ended, but are not placed elsewhere yet. */
struct node_guests {
	size_t here, ended;
};
void node_left(const struct node *n, struct node_guests *ret);
/* Leader only: call @found for each VM on @node that no other node could run if @node were drained now. */
typedef void (*node_drain_blocker)(void *ctx, const char *vm, const char *reason);
void node_drain_blockers(struct node *n, node_id_t node, node_drain_blocker found, void *ctx);
/* How much of its @memory_bytes @node has left for more VMs. */
uint64_t node_memory_free(const struct node *n, node_id_t node, uint64_t memory_bytes);

/* ---- live migration ---- */

enum node_incoming { NODE_INCOMING_WAIT, NODE_INCOMING_READY, NODE_INCOMING_GONE };
/* L25: create the incoming instance for the migration of @row, once, and say whether it can receive. */
enum node_incoming node_incoming(struct node *n, const struct store_vm *row, char ret_reason[REASON_BYTES_MAX]);
/* Was a start of @gen or a later generation of @vm ever begun on this node? */
bool node_has_started(const struct node *n, const char *vm, uint64_t gen);
/* To the leader; may be lost. */
void node_migration_report(struct node *n, const struct peer_migration_report *report);

struct node_migration_wish {
	node_id_t to; /* 0: the best */
	bool is_baseline, needs_replicas;
};
/* Leader only: the target for @row, which is one of node_vms(); or 0 and the reason. */
node_id_t node_migration_target(struct node *n, const struct store_vm *row, const struct node_migration_wish *wish,
				char ret_refusal[ANSWER_BYTES_MAX]);
/* The state of the last migration of @vm as it is shown; NULL: there was none. */
const char *node_migration_status(struct node *n, const struct store_vm *vm, uint32_t *ret_percent);

/* Must the engine answer the handshake for the disks of @vm, because its QEMU is prepared here (V38)? */
bool node_prepares(const struct node *n, const struct store_vm *vm);
/* Increases when that changes although the applied state does not. */
uint64_t node_prepared_changes(const struct node *n);

/* Does a site shutdown forbid placing VMs, or also changing the replicas of volumes (store/cluster/power.h)? */
bool node_holds_vms(const struct node *n);
bool node_holds_volumes(const struct node *n);

/* Was the process of @vm here killed, and is still there? It waits in the kernel for a disk that does not answer. */
bool node_vm_hangs(struct node *n, const char *vm);

/* Once per turn, after consensus_step(). */
void node_step(struct node *n);

/* The highest generation begun per VM, for the file. Returns false past the end. */
bool node_started(const struct node *n, size_t i, const char **ret_vm, uint64_t *ret_gen);

/* ---- node_mirror.c: a copy for another thread, which answers every query and is never stepped ---- */

/* Linearizable reads on a mirror, numbered from 1. Its owner has the original confirm them. */
struct node_mirror_reads {
	uint64_t begun, confirmed;
};

/* @store is a copy of the original's, and @consensus a proxy. The clocks of the original must be thread-safe. */
struct node *node_mirror_new(const struct node *original, struct store *store, struct consensus *consensus,
			     struct node_mirror_reads *reads);
/* Append what @n knows beyond its store. */
void node_mirror_save(struct node *n, struct buf *ret);
/* The mirror's store must have the state that the original's had then. */
void node_mirror_load(struct node *mirror, const struct buf *saved);
/* Changes when a node loses its lease, or gets one again. */
uint64_t node_absences(const struct node *n);

/* ---- asking ---- */

/* The timing in effect. The pointer stays valid, and follows the cluster's profile. */
const struct timing *node_timing(const struct node *n);

/* May this node take changes and answer reads? (leader, own term's barrier applied) */
bool node_leads(const struct node *n);

/* May an entry be made of what store and node say now? Only if nothing can come between. */
bool node_is_settled(const struct node *n);

/* L8: has all that this leader granted to @peer ended, and is nothing in flight? */
bool node_is_over(const struct node *n, node_id_t peer);

/* A linearizable read: begin, then poll each turn. */
struct node_read {
	uint64_t term;
	uint64_t round;
	uint64_t index;
};
enum node_read_state { NODE_READ_WAIT, NODE_READ_READY, NODE_READ_LOST };
bool node_read_begin(struct node *n, struct node_read *ret); /* false: not the leader */
enum node_read_state node_read_poll(struct node *n, const struct node_read *read);

/* As seen by the leader; on other nodes what they can know. */
struct node_peer_status {
	bool heard;                 /* info is there */
	bool lease;                 /* its lease is fresh */
	usec_t silent;              /* since the last grant, or since this term began; USEC_INFINITY: not the leader */
	struct peer_node_info info; /* vms: valid until the next frame from that node */
	uint64_t promised;          /* bytes, to the volumes with a replica there */
	uint64_t unpromised;        /* that others may be promised besides */
	int64_t ahead;              /* of this node's clock, if info.wall says so */
};
void node_peer_status(struct node *n, node_id_t peer, struct node_peer_status *ret);

/* store_changes() of the state that the following functions show. */
uint64_t node_changes(const struct node *n);
/* The VMs and exports as applied, in the order of their names; valid until the next node_step(). */
const struct store_vm *node_vms(const struct node *n, size_t *ret_n);
/* The one called @name, or NULL; likewise. */
const struct store_vm *node_find_vm(const struct node *n, const char *name);
/* The volumes as applied, those of one VM together; valid until the next node_step(). */
const struct store_volume *node_volumes(const struct node *n, size_t *ret_n);
/* The disks in the definition of @row, in their order, and then its firmware volume. */
const struct store_volume *node_disks(const struct node *n, const struct store_vm *row, size_t *ret_n);
/* The volumes that owners have attached to it (store/vms/attachments.h), by name. */
const struct store_volume *node_attached(const struct node *n, const struct store_vm *row, size_t *ret_n);
/* Both of the above, in that order: all that its guest needs. */
const struct store_volume *node_guest_disks(const struct node *n, const struct store_vm *row, size_t *ret_n);
/* Those that were removed from it, and that its guest may still use. They follow the others in memory. */
const struct store_volume *node_detaching(const struct node *n, const struct store_vm *row, size_t *ret_n);
/* What the node that leads @v told last about it; false: nothing. @ret->peers is valid until the next frame. */
bool node_volume_status(const struct node *n, const struct store_volume *v, struct engine_status *ret);
/* The same of what the engine of @node says of its replica. */
bool node_replica_status(const struct node *n, const struct store_volume *v, node_id_t node, struct engine_status *ret);
/* What @node told last that @object (a VM's name, a volume's id) waits for there; "": nothing. */
void node_wait(const struct node *n, node_id_t node, const char *object, char ret[REASON_BYTES_MAX]);
/* The complete report that has this text; zero if there is none. */
struct peer_wait node_report_of(const struct node *n, node_id_t node, const char *object);
/* Why guests cannot use @network, "lan" too, on @node, or would not be heard in it, as it told last; "": all is well.
 */
void node_network_problem(const struct node *n, node_id_t node, const char *network, char ret[REASON_BYTES_MAX]);
/* The first such problem that affects the running VM @name; "": none does. */
void node_vm_network_fault(struct node *n, const char *name, char ret[REASON_BYTES_MAX]);
/* Why no other node could run @vm though each of its disks has another replica, and what to do; "": one could, or a
 * replica is missing, which is the volume's own problem. */
void node_disks_apart(const struct node *n, const struct store_vm *vm, char ret[REASON_BYTES_MAX]);
/* What @v waits for, in one line; "" when all is well. */
void node_volume_problem(struct node *n, const struct store_volume *v, char ret[REASON_BYTES_MAX]);

/* State of @vm in the words of `vm ls`, and why it waits ("" when it does not). */
void node_vm_status(struct node *n, const struct store_vm *vm, char ret_state[16], char ret_reason[REASON_BYTES_MAX]);

/* Of this node itself. */
bool node_lease_valid(const struct node *n);
usec_t node_lease_deadline(const struct node *n); /* in the guard page */
usec_t node_lease_length(const struct node *n);
/* L6: is the applied state no older than the last grant that this process got? */
bool node_knows(const struct node *n);
bool node_guard_lives(const struct node *n);
size_t node_instances(const struct node *n);

/* What node_set_info() and node_set_volumes() were given last. */
const struct peer_node_info *node_own_info(const struct node *n);
const struct buf *node_own_volumes(const struct node *n);
/* The instances on this node. False past the last. */
struct node_guest {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	int32_t pid; /* 0: it has no process */
	bool is_running;
};
bool node_own_guest(const struct node *n, size_t i, struct node_guest *ret);

/* End all exports on this node. A quarantined node cannot learn from the log that they are over. */
void node_end_exports(struct node *n);

#endif
