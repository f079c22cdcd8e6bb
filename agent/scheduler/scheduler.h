/* SPDX-License-Identifier: Apache-2.0
 * Where VMs run: pure functions from a view of the cluster to a list of moves, each with its reason.
 *
 * Nothing here reads a clock, keeps memory or allocates; the same view gives the same list. */
#ifndef KEDGE_SCHEDULER_SCHEDULER_H
#define KEDGE_SCHEDULER_SCHEDULER_H

#include "base/base.h"
#include "proto/proto.h"
#include "agent/scheduler/rules.h"
#include "agent/scheduler/sizing.h"

/* How a node runs guests, best first. */
enum scheduler_host { SCHEDULER_KVM, SCHEDULER_EMULATED, SCHEDULER_VOTE_ONLY };

enum scheduler_host scheduler_host_of(const struct peer_node_info *info);

/* One bit for each network. */
__extension__ typedef unsigned __int128 network_set_t;
#define NETWORK_BIT(i) ((network_set_t)1 << (i))
_Static_assert(NETWORKS_MAX + 1 <= 8 * sizeof(network_set_t), "lan needs a bit too");

/* A hash of a pool's name, since views outlive the reports that they are made from. 0: the default pool. */
typedef uint64_t pool_id_t;
pool_id_t scheduler_pool_id(const char *name);

/* A pool of a node that can take replicas. */
struct scheduler_pool {
	pool_id_t id;
	bool exists;
	uint64_t free, unpromised;
};

struct scheduler_node {
	node_id_t node;
	bool is_up;   /* its lease is fresh */
	bool can_run; /* and its hypervisor is ready */
	bool is_away; /* silent for so long, or leaving, that its replicas are placed anew */
	bool is_draining;
	bool is_last_resort; /* see scheduler_plan_last_resort() */
	bool has_engine;
	enum scheduler_host host;
	network_set_t lacks;  /* networks that guests cannot use there, a bit each */
	network_set_t doubts; /* and those in which they would not be heard: they are placed elsewhere if they can be */
	network_set_t unplugged; /* those of both whose uplink has no carrier: running VMs move away if they can */
	network_set_t cuts;      /* those of @doubts whose only fault is that the overlay to @cut_from is cut */
	network_set_t untried;   /* those in which no trial has shown that they would be heard */
	node_set_t cut_from;
	bool unsound;        /* its engine cannot be relied on: disks are led and placed elsewhere if they can be */
	uint64_t disk_free;  /* bytes for replicas */
	uint64_t unpromised; /* of them, to the replicas that it has */
	uint32_t replicas;   /* that it has */
	uint64_t memory_bytes;
	uint64_t foreign_bytes; /* of that, in lasting use by anything but its guests */
	uint32_t cpus;
	uint32_t cpu_level; /* of x86-64; 0: unknown */
	uint64_t cpu_model;
	uint64_t devices; /* the passthrough devices that are usable there, a bit each */
	node_set_t zone;  /* the nodes in its zone; empty: it is a zone of its own */
	bool is_flapping;
	bool is_in_maintenance;                 /* a maintenance window for it is open */
	bool is_unreliable;                     /* by the leader's verdict: VMs avoid and leave it (L74) */
	bool is_failing;                        /* it cannot run a VM that another node can (L67) */
	bool has_slept;                         /* its replicas were moved for that */
	bool disk_fails;                        /* it is up, and the disk with its replicas keeps failing */
	bool is_shunned;                        /* it is away for that reason alone */
	bool lacks_default;                     /* its default pool is dead */
	struct scheduler_pool pools[POOLS_MAX]; /* the named ones; @disk_free and @unpromised are the default one's */
};

/* [any] Why no automatic actor places anything on @node while another could take it, as words that follow the node's
 * name; NULL: there is no such reason. */
const char *scheduler_avoids(const struct scheduler_node *node);

/* [any] All zero if @node lacks it. */
struct scheduler_pool scheduler_pool(const struct scheduler_node *node, pool_id_t id);

/* [any] Make the nodes with a failing disk away, provided that two others can hold replicas. */
void scheduler_shun_failing_disks(struct scheduler_node *nodes, size_t n);

/* Why the owner of a VM is known unable to run it any more (P2). */
enum scheduler_out {
	SCHEDULER_IN = 0,  /* it may run */
	SCHEDULER_STOPPED, /* it said that its process is gone (L16) */
	SCHEDULER_LAPSED,  /* its lease and the guard's bound have passed (L8) */
};

struct scheduler_replica {
	node_id_t node;
	bool good;         /* in sync, and it lost nothing */
	bool lost_power;   /* it was in sync when its node lost power */
	bool in_sync;      /* by the row */
	bool leaving;      /* its files are being erased */
	bool closed;       /* its engine has not said yet that it is open */
	bool broken;       /* nor can it be, for some seconds already */
	bool is_abandoned; /* and for replace-after */
	bool kept;         /* FORCE gave up what it has: it stays as it is until an administrator decides */
};

#define SCHEDULER_REPLICAS_MAX 4

/* A volume and who has it. */
struct scheduler_disk {
	const char *name;
	node_id_t primary;
	size_t n_replicas;
	struct scheduler_replica replicas[SCHEDULER_REPLICAS_MAX];
	uint64_t size;
	uint32_t wanted;                         /* replicas */
	node_id_t nodes[SCHEDULER_REPLICAS_MAX]; /* that shall have one, as an administrator named them, or the other
						    disks of its VM do; 0 behind the last */
	uint64_t beside;  /* nodes where other disks of its VM have a replica: 1 << (node - 1) each */
	bool waited;      /* COLD_WAIT has passed for those that did not report */
	bool filling;     /* from an image: nobody uses it yet */
	bool is_claim;    /* its VM may start without it (L31) */
	bool disputed;    /* it has undecided blocks (V42) */
	uint64_t damaged; /* nodes whose replicas have unreadable blocks, as in @beside */
	pool_id_t pool;
	node_set_t unfit;   /* nodes that lack the pool of a disk of its VM */
	bool needs_default; /* a disk of its VM is in the default pool */
};

/* [any] A failing default pool does not concern a VM or a volume that is wholly in others. */
bool scheduler_is_away(const struct scheduler_node *node, const struct scheduler_disk *d);

/* The passthrough devices of a VM. All zero: it has none. */
struct scheduler_devices {
	uint64_t all;   /* a bit each */
	uint64_t nodes; /* on which all of them are mapped, whether present or not: 1 << (node - 1) each */
	bool ties;      /* one keeps working while the guest is frozen, so an expired lease permits no failover */
};

struct scheduler_vm {
	const char *name;
	bool run; /* what the administrator wants */
	node_id_t owner;
	uint64_t gen;
	uint64_t memory_bytes;
	uint32_t vcpus;
	/* What its running guest has in addition. A live migration takes that along; a new start does not need it. */
	uint64_t excess_memory_bytes;
	uint32_t excess_vcpus;
	uint32_t priority;      /* higher first */
	bool is_new;            /* it has never been placed */
	bool busy;              /* a command for it is in flight */
	network_set_t networks; /* that it has cards in: those that some node lacks count */
	bool ending;            /* its instance shall end */
	enum scheduler_out out;
	const char *why;         /* it failed; NULL or "": not known */
	bool failed;             /* SCHEDULER_STOPPED: it ended by itself */
	bool elsewhere;          /* and could not be started on its node: rather on another one */
	usec_t not_before;       /* back-off */
	node_set_t failed_on;    /* where it has failed repeatedly (L66) */
	node_set_t cannot_start; /* where its rehearsal has failed */
	node_set_t unverified;   /* where no rehearsal of its definition has passed */
	/* It may be placed only where all of these can be led, except for claims. */
	size_t n_disks;
	const struct scheduler_disk *disks;
	/* An export: it needs no hypervisor, and @node is the only one for it. */
	bool is_export;
	node_id_t node;
	node_id_t target; /* of its pending live migration, or 0 */
	struct scheduler_devices devices;
	struct scheduler_rules rules;
	node_id_t bound_for; /* the target of its MOVE in flight, or 0 */
	bool is_immovable;   /* an expired lease permits no failover (L21) */
	bool may_release;    /* SCHEDULER_LAPSED: other VMs may be waiting for its claims (L32) */
	/* Since when its guest runs, and since when it needs a start. 0: it does not. */
	usec_t running_since, waiting_since;
	usec_t first_start_since; /* since when its first start is due; 0: it may not wait for a better node */
	bool has_pinned_disks;    /* an administrator has named nodes for one */
	/* Only with rules.is_awaited: its check passes, and its program last ended with a failure. */
	bool is_healthy, has_program_failed;
};

struct scheduler_view {
	usec_t now;
	size_t guests_max; /* VMs that one node can watch */
	size_t n_nodes;
	const struct scheduler_node *nodes;
	size_t n_vms;
	const struct scheduler_vm *vms;
	bool is_forecast; /* disks that are being initialized count as ready */
};

/* Move @vm (index) from its generation to @to (0: to nobody). */
struct scheduler_move {
	size_t vm;
	node_id_t to;
	bool failed;
	bool is_preemption; /* no move yet: shut its guest down */
	char reason[REASON_BYTES_MAX];
};

/* Share of a node's memory that guests may use, in percent: the rest is the host's. */
#define SCHEDULER_MEMORY_PERCENT 90

/* [any] Host memory used by @guests VMs that have @guest_bytes in total, including QEMU's overhead. */
uint64_t scheduler_memory_needed(uint64_t guest_bytes, size_t guests);

/* [any] What a node has for that, after the host's reserve. A new VM must fit in it. One that has run before may exceed
 * it as a last resort (P6), while the nominal sizes stay within SCHEDULER_MEMORY_PERCENT. */
uint64_t scheduler_memory_budget(uint64_t node_bytes);

/* [any] By how much these VMs exceed the budget, rounded up to MiB; 0: they fit. */
uint64_t scheduler_memory_excess(uint64_t node_bytes, uint64_t guest_bytes, size_t guests);

/* [any] The same two, less what other programs use beyond the host's reserve. These serve predictions and preferences,
 * and never prevent a start (P6). */
uint64_t scheduler_node_budget(const struct scheduler_node *node);
uint64_t scheduler_node_excess(const struct scheduler_node *node, uint64_t guest_bytes, size_t guests);

/* Virtual CPUs per real one. */
#define SCHEDULER_VCPUS_PER_CPU 16

/* [any] What to do now, most urgent first, at most @max. Returns the number. */
size_t scheduler_plan(const struct scheduler_view *view, struct scheduler_move *ret, size_t max);
/* [any] When that has nothing left: the same with the nodes that Kedge has drained for its own maintenance (P6). */
size_t scheduler_plan_last_resort(const struct scheduler_view *view, struct scheduler_move *ret, size_t max);

/* [any] Which VM shall be ended where it is, since the engine of its node is unsound, and a node whose engine is sound
 * has all of its disks in sync and room for it? One that no other can take stays. One by one: none while another is on
 * its way, since what that takes of the room elsewhere does not show yet. False: none. */
bool scheduler_leave(const struct scheduler_view *view, struct scheduler_move *ret);

enum scheduler_carrier {
	SCHEDULER_CARRIER_NONE, /* no VM would gain from a move */
	SCHEDULER_CARRIER_WAIT, /* one would, and fits in addition to those that are already moving */
	SCHEDULER_CARRIER_MOVE,
};

/* [any] Find a VM whose node has lost the carrier of one of its networks, and that another node can run with a carrier
 * on all of them and with all disks in sync. The highest priority goes first. */
enum scheduler_carrier scheduler_carrier(const struct scheduler_view *view, struct scheduler_move *ret);

/* [any] May @node lead @d now, and how? */
enum member_lead scheduler_lead(const struct scheduler_disk *d, node_id_t node);

/* [any] Does nobody that is up keep @d from serving but its silence? Then COLD_WAIT counts. */
bool scheduler_waits_for_silent(const struct scheduler_view *view, const struct scheduler_disk *d);

/* [any] Is there a node besides @owner that could take @vm over, once its lease is over? Whether it is up counts as
 * little as its room: both may change while nobody can be asked. */
bool scheduler_other_could_run(const struct scheduler_view *view, const struct scheduler_vm *vm);

/* [any] Who shall lead @d, which nobody uses, so that its replicas get in sync: 0 when it is well as it is, or cannot
 * be mended. @primary_out: the primary is known not to lead (its lease is over, or it reported a power loss). */
node_id_t scheduler_volume(const struct scheduler_view *view, const struct scheduler_disk *d, bool primary_out);

/* [any] Who shall lead the unused @d because its primary is up, but leaving; 0: it is not, or nobody can yet. */
node_id_t scheduler_successor(const struct scheduler_view *view, const struct scheduler_disk *d);

/* [any] The one node that shall be the primary of all @n disks of a VM that no node runs. 0: a primary is unavailable,
 * or no node has all of them in sync. The result stays the same while the primaries move there one by one. */
node_id_t scheduler_common_primary(const struct scheduler_view *view, const struct scheduler_disk *disks, size_t n);

enum scheduler_replicas { SCHEDULER_KEEP, SCHEDULER_ADD, SCHEDULER_DROP };

/* [any] Is @d whole on a node that is up, besides @node? Then it can do without that one (P3). */
bool scheduler_spares(const struct scheduler_view *view, const struct scheduler_disk *d, node_id_t node);

/* [any] Is @node named in @d->nodes? False also where none is. */
bool scheduler_is_named(const struct scheduler_disk *d, node_id_t node);

/* [any] The @n disks of one VM, which is on @owner (0: nowhere), belong together, or no node could run it: those for
 * which an administrator named no nodes go where the first one is, or the first one with names. Sets their @nodes and
 * @beside. */
void scheduler_gather(const struct scheduler_view *view, struct scheduler_disk *disks, size_t n, node_id_t owner);

/* [any] Shall a node get a replica of @d, or give up its own, so that there are as many as wanted on nodes that are not
 * away, and one on each that was named? One at a time. One is given up only when as many as wanted are whole on other
 * nodes that are up (P3), and the primary never. What it says of a view and what it says of the next one never
 * contradict each other: after a few steps it keeps. */
enum scheduler_replicas scheduler_replicas(const struct scheduler_view *view, const struct scheduler_disk *d,
					   node_id_t *ret_node);

/* [any] Are all these devices usable on @node now? Are they mapped there? */
bool scheduler_is_equipped(const struct scheduler_node *node, const struct scheduler_devices *needs);
bool scheduler_is_mapped(const struct scheduler_devices *needs, node_id_t node);

/* [any] Name nodes with the devices of @vm for the first of its @n disks, unless an administrator has named any. Call
 * it before scheduler_gather(). */
void scheduler_follow_devices(const struct scheduler_view *view, const struct scheduler_vm *vm,
			      struct scheduler_disk *disks, size_t n);

/* A live migration of the VM with the index @vm. */
struct scheduler_migration {
	size_t vm;
	bool is_baseline;    /* its CPU is the same on every node */
	bool needs_replicas; /* only to a node that has its disks in sync already */
	bool has_begun;      /* the CPUs were compared then; a restarted kedged has not reported its own yet */
	node_id_t failed_on; /* the target of its last migration if that failed: others are preferred */
};

/* [any] Why @to cannot be the target, as words that follow the node's name; NULL: it can. */
const char *scheduler_migration_refusal(const struct scheduler_view *view, const struct scheduler_migration *m,
					node_id_t to);

/* [any] The best target: a healthy node, then one with the disks, then the one with the most free memory. 0: none. */
node_id_t scheduler_migration_target(const struct scheduler_view *view, const struct scheduler_migration *m);

/* [any] Which of these @n VMs shall leave an unreliable node by live migration now, and for which node? False: none. */
bool scheduler_evacuate(const struct scheduler_view *view, const struct scheduler_migration *candidates, size_t n,
			struct scheduler_move *ret);

/* [any] Could @node take over all disks of @vm now, with every acknowledged write? */
bool scheduler_has_disks(const struct scheduler_vm *vm, node_id_t node);

/* [any] Set @unfit of the @n disks of one VM. Call it before anything names their nodes. */
void scheduler_mark_unfit(const struct scheduler_view *view, struct scheduler_disk *disks, size_t n);

/* [any] Do the pools of @node have free space for the disks of @vm that it lacks? With @is_strict, only space that is
 * promised to no volume counts, less @taken bytes of each pool. */
bool scheduler_pools_fit(const struct scheduler_node *node, const struct scheduler_vm *vm, bool is_strict,
			 uint64_t taken);

/* [any] Name @node for a replica of each of the @n disks, in addition to those that are named. */
void scheduler_want_replicas(struct scheduler_disk *disks, size_t n, node_id_t node);

/* [any] Why @vm (index) waits, in one line; "" when it does not. */
void scheduler_explain(const struct scheduler_view *view, size_t vm, char ret[REASON_BYTES_MAX]);

/* [any] The memory that @node (index) has left for more VMs. */
uint64_t scheduler_memory_free(const struct scheduler_view *view, size_t node);

/* What becomes of the VMs of a node that dies. */
enum scheduler_fate {
	SCHEDULER_ALL_GO_ON,
	SCHEDULER_NO_ROOM,   /* one does not fit into what is free on the others */
	SCHEDULER_NO_PLACE,  /* no other node that is up has its disks and networks */
	SCHEDULER_NO_DEVICE, /* or those and its passthrough devices */
	SCHEDULER_TIED,      /* a device prevents its automatic failover */
	SCHEDULER_FORBIDDEN, /* its placement rules exclude the nodes that could run it */
	SCHEDULER_UNARMED,   /* another node could run it, but it is not movable yet (L20) */
	/* It would be placed on a node, */
	SCHEDULER_CANNOT_START, /* whose rehearsal has failed */
	SCHEDULER_UNHEARD,      /* where one of its networks does not work */
	SCHEDULER_UNVERIFIED,   /* that has not rehearsed it, or tried its networks; this is no loss */
};

/* ---- placement rules ---- */

/* [any] Judge every node of the view for @vm (index). @ret is in the order of the view's nodes. */
void scheduler_judge(const struct scheduler_view *view, size_t vm, struct scheduler_verdict ret[NODES_MAX]);

/* [any] For each VM, the hard rule that it violates where it runs, or OBSTACLE_NONE. */
void scheduler_violations(const struct scheduler_view *view, enum scheduler_obstacle ret[VMS_MAX]);

/* [any] The VM that must run before @vm may start; NULL: none. A failover never waits. */
const struct scheduler_vm *scheduler_awaited(const struct scheduler_view *view, const struct scheduler_vm *vm);

/* [any] Does the first start of @vm wait for a replica on the node that its rules favour? */
bool scheduler_awaits_replica(const struct scheduler_view *view, const struct scheduler_vm *vm);

/* [any] Name the nodes for the first disk of each VM with rules, unless an administrator has named any. @disks is the
 * array that the VMs of @view point into. Call it before scheduler_follow_devices(). */
void scheduler_follow_rules(const struct scheduler_view *view, struct scheduler_disk *disks);

/* [any] Is @node named for a replica that it does not have in sync yet? */
bool scheduler_is_receiving(const struct scheduler_view *view, node_id_t node);

/* ---- forecasts ---- */

/* A copy of a view, to which the moves of scheduler_plan() are applied. Too large for the stack. */
struct scheduler_forecast {
	struct scheduler_view view;
	struct scheduler_node nodes[NODES_MAX];
	struct scheduler_vm vms[VMS_MAX];
	bool is_preempted[VMS_MAX];
	struct scheduler_move moves[VMS_MAX]; /* private */
};

/* [any] The state after all pending starts, stops and failovers. */
void scheduler_forecast(const struct scheduler_view *view, struct scheduler_forecast *ret);

/* [any] The state that follows @before if the nodes in @failed fail simultaneously, and a quorum remains. It does not
 * rely on nodes that are failing. */
void scheduler_forecast_failure(const struct scheduler_forecast *before, node_set_t failed,
				struct scheduler_forecast *ret);

/* [any] Bound the cost of trying many failures: all but a few of the VMs that already wait are not planned again. */
void scheduler_forecast_limit(struct scheduler_forecast *f);

/* [any] Where @vm (index) runs; 0: nowhere. */
node_id_t scheduler_forecast_node(const struct scheduler_forecast *f, size_t vm);

/* [any] Why @vm (index) should run but does not; otherwise SCHEDULER_ALL_GO_ON. */
enum scheduler_fate scheduler_forecast_fate(const struct scheduler_forecast *f, size_t vm);

/* [any] What becomes of @vm if it is placed on @to. */
enum scheduler_fate scheduler_takeover_fate(const struct scheduler_view *view, const struct scheduler_vm *vm,
					    node_id_t to);
/* No VMs will run on the nodes @gone, so a node that is cut off only from them misses nothing. */
void scheduler_forget_cuts(struct scheduler_node *nodes, size_t n, node_set_t gone);

/* [any] That reason in words; NULL for SCHEDULER_ALL_GO_ON. */
const char *scheduler_fate_text(enum scheduler_fate fate);

/* What a failure costs. Preemptible VMs are not counted. */
struct scheduler_loss {
	size_t vms;               /* that stop */
	size_t first;             /* the index of one of them */
	enum scheduler_fate fate; /* of that one */
	node_id_t target;         /* on which that one would be placed in vain, or 0 */
	uint64_t
		shortfall_bytes; /* the memory of those that only lack capacity, and what others take beyond a budget */
	node_id_t overcommitted; /* a node that takes over more than its memory budget allows, or 0 */
	size_t unverified;       /* the index of a VM that would be placed on */
	node_id_t unverified_on; /* this node, which has not rehearsed it; 0: there is none */
};

static inline bool scheduler_tolerates(const struct scheduler_loss *loss)
{
	return loss->vms == 0 && !loss->overcommitted;
}

/* [any] Without @before, all VMs that wait in @after are counted. */
struct scheduler_loss scheduler_loss(const struct scheduler_forecast *before, const struct scheduler_forecast *after);

/* [any] How long to wait before a guest that ended by itself @fails times in a row is started again: at once the first
 * time, then 1 s doubling to a minute. It never gives up. */
usec_t scheduler_backoff(uint32_t fails);

#endif
