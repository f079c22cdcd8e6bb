/* SPDX-License-Identifier: Apache-2.0
 * What the node's files share. */
#ifndef KEDGE_NODE_NODE_INTERNAL_H
#define KEDGE_NODE_NODE_INTERNAL_H

#include "agent/node/cluster_time.h"
#include "agent/node/relocation.h"
#include "agent/node/node.h"
#include "agent/node/risk.h"
#include "agent/node/shutdown.h"
#include "agent/node/unreliable.h"
#include "agent/node/votes/votes.h"

#define MOVES_PER_STEP 8                   /* keeps a turn short */
#define STOPPED_EVERY  (300 * USEC_PER_MS) /* a lost STOPPED is sent again */
#define INFO_EVERY     (1000 * USEC_PER_MS)
#define PREEMPT_WAIT   (30 * USEC_PER_SEC) /* for a guest to shut down while a failover needs its capacity */
#define PRESS_EVERY    (3 * USEC_PER_SEC)
#define KILL_WAIT      (5 * USEC_PER_SEC)  /* a process that is there still hangs in the kernel */
#define KILL_PER_GIB   (250 * USEC_PER_MS) /* in addition, to free its memory */
#define PLAN_EVERY     (10 * USEC_PER_MS)
#define PLAN_CALM      (50 * USEC_PER_MS)
#define PLAN_REST_ROWS 128        /* so many VMs and volumes earn the planner a rest of 1 ms */
#define SHIFTS_MAX     32         /* rows that come or go at once; for more, reading the whole list is cheaper */
#define GVER_LOST      UINT64_MAX /* in a slot that was made anew: the one before may have asked (L20) */
/* A file of which nothing came for so long: another node may have it. */
#define FILES_WAIT (30 * USEC_PER_SEC)

/* In the queue for creating QEMUs. */
struct start_place {
	enum { PLACE_NONE, PLACE_WAITING, PLACE_STARTING } state;
	uint32_t priority;        /* higher first */
	usec_t until;             /* it holds up no other start afterwards */
	usec_t timeout, deadline; /* of its creation (L65) */
};

/* One instance of a VM on this node: a generation, and where it stands. */
enum instance_state {
	INSTANCE_SAVING,   /* `started` is being saved; no process yet */
	INSTANCE_STARTING, /* the hypervisor creates it */
	INSTANCE_WATCHED,  /* it has a process and a slot: the guard holds it or lets it run */
	INSTANCE_EXPORTED, /* an export: it has a slot that the engine reads */
	INSTANCE_ENDED,    /* no process: STOPPED is told until the generation changes */
	INSTANCE_STATES,
};

struct instance_end {
	uint32_t cause;         /* enum interruption_cause; 0: unknown */
	usec_t at, uncertainty; /* @at is a wall time, except in struct instance */
};

struct instance {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	const struct store_vm *row; /* of its VM, while the node's @changes are @row_changes; NULL: deleted */
	uint64_t row_changes;
	enum instance_state state;
	struct start_place place;
	uint64_t save_seq;
	usec_t files_wanted_at; /* INSTANCE_SAVING: since when only files are missing; 0: they are not */
	bool elsewhere;         /* it cannot be started here */
	bool no_start;          /* only `started` is saved: a generation that shall not run is given back */
	size_t slot;
	int32_t pid;
	bool is_promoting; /* it has taken a prepared QEMU, whose guest does not run yet */
	bool resumed;      /* `cont` was given */
	bool shutdown;     /* the power button was pressed; end it at @end_by */
	usec_t first_press, end_by, next_press;
	usec_t busy_at; /* the guest's last write since @first_press, or else that time */
	bool killed;
	usec_t killed_at;
	usec_t guarded_at, next_ask; /* L20: since when the guard shall watch it */
	bool asked_to_end;
	bool stays_off, was_forced, is_outage; /* see struct peer_stopped */
	uint32_t failure;                      /* likewise */
	usec_t next_stopped;
	usec_t starting_at;
	struct instance_end end;
	char reason[REASON_BYTES_MAX];
	char told[16]; /* state last told to the leader */
};

enum prepared_state { PREPARED_WANTED, PREPARED_STARTING, PREPARED_HELD, PREPARED_KILLED, PREPARED_OVER };

/* A QEMU for a VM that may fail over to this node. */
struct prepared {
	char vm[NAME_BYTES_MAX];
	enum prepared_state state;
	node_id_t suspect; /* the owner; 0: a previous kedged prepared it */
	uint64_t suspect_gen;
	usec_t requested_at, next_compare;
	usec_t yields_until; /* to promotions of a higher priority; 0: it is not ready for its own */
	struct start_place place;
	struct buf description; /* by vm_describe(), when it was created */
	bool was_created, has_slot;
	size_t slot;
	int32_t pid;
};

struct node_prepared {
	struct prepared *v;
	size_t n;
	uint64_t changes;
	struct prepared_pause {
		usec_t until, length;
	} pauses[NODES_MAX + 1]; /* by suspect */
	usec_t next_request;     /* as leader */
};

struct started {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
};

/* What the two nodes of a migration last reported to this leader. */
struct leader_migration {
	uint64_t id;
	struct migration_side {
		uint32_t phase, percent;
		usec_t pause;
	} source, target;
	char failure[REASON_BYTES_MAX];
	bool is_announced;
};

/* The leader's memory about a VM, for one term. */
struct leader_vm {
	char name[NAME_BYTES_MAX];
	uint64_t busy; /* number of the command in flight, 0: none */
	uint64_t stopped_gen;
	bool failed, elsewhere, was_forced, is_outage;
	char why[REASON_BYTES_MAX]; /* it failed, in its node's words */
	uint32_t failure;           /* enum failure_code */
	usec_t not_before;
	uint64_t not_before_gen;
	node_id_t told_by; /* the state of its instance of @told_gen; 0: nobody */
	uint64_t told_gen;
	char told[16];
	struct leader_run {
		uint64_t gen;
		usec_t first, last; /* reports that it is running */
	} run;
	struct instance_end end; /* of @stopped_gen */
	struct leader_down {
		uint64_t gen;
		usec_t since;
		uint32_t recorded_cause;
	} down;
	struct leader_migration migration;
	node_id_t bound_for; /* while @busy with a MOVE */
	usec_t running_since, waiting_since, first_start_since;
	bool was_stopped;
	usec_t stays_until; /* L82: no other node could take it */
};

/* And about a volume. */
struct leader_volume {
	char id[VOLUME_NAME_ID];
	uint64_t busy;
	usec_t silent_since; /* since when only silent replicas keep it from serving; 0: not so */
	uint64_t open;       /* nodes whose engine has its replica open: 1 << (node - 1) each */
	uint64_t broken;     /* nodes whose engine cannot open it */
	usec_t broken_since;
	node_id_t drop;     /* that shall give up its replica; 0: none */
	usec_t drop_since;  /* since when that is so without a break */
	usec_t next_change; /* of its members, not before */
	usec_t changed_at;
	unsigned changes;             /* of its members, in a row */
	struct {                      /* before @drop (V47) */
		node_set_t new_nodes; /* that have never been in sync */
		usec_t valid_until;   /* the join of one counts as a scrub */
		node_id_t primary;    /* which must count more than */
		uint64_t passes;
	} scrub;
};

/* Where in what a node told of its volumes, or VMs, each of them stands, in the order of their names. */
struct told_index {
	bool good;
	size_t n, cap;
	struct told *v;
};

struct leader_node {
	uint32_t number; /* of the node that this describes */
	usec_t scrub_at; /* it is asked for no scrub before */
	usec_t info_at;  /* 0: never */
	struct peer_node_info info;
	struct buf volumes, waits, networks, doubts, devices;
	int64_t ahead;       /* its clock */
	usec_t silent_since; /* 0: its lease is fresh */
	uint32_t replicas;
	uint64_t promised;           /* bytes, to these */
	uint64_t session;            /* of its last request */
	usec_t asked_at;             /* when that came */
	usec_t before_at;            /* when the last one of the session before came; 0: none */
	bool was_sound, was_unsound; /* its engine, as this leader heard it last; neither: not heard yet */
	struct scheduler_flaps flaps;
	struct node_reach reach;
	unsigned port_loss; /* see node_port_loss() */
	usec_t lapsed_at;   /* when L8 last held for it; 0: never */
	usec_t next_verdict[UNRELIABLE_CAUSES];
	uint64_t server;      /* of Raft */
	usec_t readmitted_at; /* when this process saw that change (M6); 0: it has not */
	struct votes_notice notice;
};

/* Disks of one VM among the volumes. */
struct disk_range {
	size_t first, n;
};

/* What scheduler_explain() looks at, since the last step. */
struct explaining {
	struct scheduler_view view;
	struct scheduler_node *nodes;
	struct scheduler_vm *vms; /* NULL: it is not made yet */
	struct vm_copies {
		node_set_t in_sync, usable; /* the nodes with all disks; and those of them with free space */
	} *copies;                          /* likewise */
};

/* The applied placement rules. */
struct node_rules {
	bool has_policy, is_used;
	bool is_defined; /* it is used, and not only for a drill */
	struct placement_policy_spec *policy;
	struct node_profile_spec *profiles[NODES_MAX + 1];
	node_set_t zones[NODES_MAX + 1];
	uint32_t cpu_levels[NODES_MAX + 1]; /* as last reported to this node; 0: unknown */
	size_t n_vms;
	struct vm_rules *vms;           /* in the order of the node's VMs */
	struct scheduler_rules *linked; /* likewise */
	struct node_losses losses;
	usec_t losses_until;
};

/* This node's ports, and the lapses of its own lease. */
struct own_outage {
	char port_names[NAME_BYTES_MAX];
	uint32_t port_mbit;
	usec_t granted_at;                 /* 0: this session has had no lease */
	usec_t leased_since;               /* without a lapse; likewise */
	char ports[REASON_BYTES_MAX];      /* since then */
	struct command_node_outage report; /* of the last lapse; its ID is 0 if nothing is left to report */
	usec_t ended_at, next_report;
};

struct node_mirror {
	struct node_mirror_reads *reads; /* NULL: this is no mirror */
	struct node_env original;
	usec_t now, lease_deadline; /* when it was saved */
};

struct node {
	struct node_mirror mirror;
	struct node_config config;
	struct node_env env;
	struct {
		struct timing now; /* config.timing points here */
		const struct timing *lan;
		struct command_timing applied;
		uint64_t term;        /* in which this node, as leader, saw @applied; 0: it has not */
		usec_t settle_at;     /* L43 */
		usec_t granted_until; /* of a witness */
	} timing;
	struct lease_voter voter;
	struct lease_leader leader;
	struct lease_node lease;

	/* the applied state, read again when it changed */
	uint64_t changes;
	size_t n_vms, n_nodes;
	node_id_t node_max; /* the highest number that a node ever had */
	uint64_t gen_max;   /* the highest generation that was ever drawn */
	struct store_vm *vms;
	uint16_t vm_hints[8 * VMS_MAX]; /* by the hash of a name: its position in @vms when it was last found */
	struct store_node *nodes;
	struct store_power power;

	size_t n_volumes;
	struct store_volume *volumes;
	struct disk_range *disks; /* one per VM, in the order of vms */

	uint64_t networks_stamp;
	size_t n_networks;
	char networks[NETWORKS_MAX][NAME_BYTES_MAX];
	network_set_t networks_known; /* for which networks the next one is right */
	network_set_t *vm_networks;   /* one per VM, in the order of vms */

	size_t n_devices;
	struct store_device devices[DEVICES_MAX];
	struct scheduler_devices vm_devices[VMS_MAX]; /* in the order of vms */

	struct scheduler_disk *disk_views;
	struct relocation relocation;
	usec_t relocation_ends;
	struct node_rules rules;
	struct node_links *links;
	struct node_evidence *evidence;
	struct store_standing *standings; /* by node ID */
	struct own_outage outage;
	struct node_clock clock;
	node_set_t in_maintenance; /* node_set_maintenance() */

	struct instance *instances;
	size_t n_instances, cap_instances;
	struct node_prepared prepared;
	int free_starts;  /* in this turn */
	bool has_created; /* a QEMU, since the start queue was last empty */
	struct started *started;
	size_t n_started, cap_started;
	uint64_t save_seq;  /* of the last change of `started` */
	uint64_t saved_seq; /* durable up to here */
	bool saving;
	bool is_new_boot; /* no earlier kedged has had a lease in this guard page */
	struct {
		struct instance_end last_run;   /* of the previous kedged */
		usec_t started;                 /* of this one */
		usec_t contacts[NODES_MAX + 1]; /* when each had a link while this node got a lease */
		bool was_reset;
	} past;
	bool lost_starts; /* until node_started_recover() */
	uint64_t saving_seq;

	usec_t raise_to;  /* a deadline accepted while the old one was past: raised once all are held (L11); 0: none */
	usec_t frozen_at; /* deadline for which the agent itself froze (L18) */

	bool draining;       /* node_drain() */
	bool has_hypervisor; /* as last told; a drain clears only info.runs_vms */
	struct peer_node_info info;
	struct buf volumes_told, waits_told, networks_told, doubts_told, devices_told;
	struct told_index told[NODES_MAX + 1], told_waits[NODES_MAX + 1];
	struct explaining explaining;
	usec_t next_info;
	node_id_t info_told_to;

	struct leader_vm *leader_vms;         /* one per VM, in the order of vms */
	struct leader_volume *leader_volumes; /* one per volume, in the order of their ids */
	usec_t next_plan, plan_rests_until;
	uint64_t busy_count;
	struct leader_node leader_nodes[NODES_MAX + 1];
	usec_t next_members;
	usec_t next_evacuation;
	usec_t next_transfer;               /* of the leadership, on a draining node */
	usec_t members_calm_since;          /* no change of members since then; 0: one is under way */
	usec_t carrier_since, carrier_seen; /* when a move to regain a carrier became possible, and last was */
	usec_t carrier_moved;               /* when the last such move was ordered */
};

/* node.c */
/* Read what has changed in the store. */
void node_refresh(struct node *n);
void node_send(struct node *n, node_id_t to, const struct message_type *type, const void *msg);

/* node_timing.c */
void node_timing_init(struct node *n);
void node_timing_refresh(struct node *n);
/* As leader, after the barrier. */
void node_timing_settle(struct node *n, const struct consensus_view *raft);
void node_witness_granted(struct node *n, const struct peer_lease_grant *grant);
bool node_witness_rests(const struct node *n);
void node_witness_step(struct node *n, const struct consensus_view *raft);
/* Drop from @info whatever a witness cannot have. */
void node_witness_limit(const struct node *n, node_id_t from, struct peer_node_info *info);

/* node_lease.c */
/* By the clock of what is in the page. */
static inline usec_t node_page_now(const struct node *n)
{
	return n->env.page_now(n->env.ctx);
}
void node_lease_step(struct node *n, const struct consensus_view *raft);
void node_lease_granted(struct node *n, const struct peer_lease_grant *grant);

/* node_instance.c */
void node_instances_step(struct node *n, const struct consensus_view *raft);
struct instance *node_instance(struct node *n, const char *vm);
void node_instance_state(const struct node *n, const struct instance *i, char ret[16]);

/* node_shutdown.c */
/* When the guest, which has been asked to shut down, is forced off. */
usec_t node_shutdown_deadline(const struct node *n, const struct instance *i);

/* node_slots.c */
/* False: none is free. */
bool node_slot_take(struct node *n, const char *vm, int32_t pid, uint64_t start_time, uint64_t gen, size_t *ret);
void node_slot_release(struct node *n, size_t slot);

/* node_prepared.c */
bool node_can_prepare(const struct node *n);
void node_prepared_receive(struct node *n, const struct peer_prepare *request);
void node_prepared_started(struct node *n, const char *vm, int32_t pid, uint64_t start_time);
void node_prepared_ended(struct node *n, const char *vm);
void node_prepared_adopt(struct node *n, size_t slot);
void node_prepared_step(struct node *n);
void node_prepared_free(struct node *n);
/* Only when L13 lets @i be created now. PROMOTED: it has a process and a slot. WAIT: a process is in its way. */
enum prepared_offer { PREPARED_NONE, PREPARED_WAIT, PREPARED_PROMOTED };
enum prepared_offer node_prepared_claim(struct node *n, struct instance *i, const struct store_vm *row);

/* node_suspects.c */
void node_suspects_step(struct node *n, const struct scheduler_view *view);

/* node_start_queue.c */
/* In every turn, before any start. */
void node_start_queue_step(struct node *n);
/* A start will be ready in a moment: lower priorities leave a CPU for it. */
void node_start_queue_join(const struct node *n, struct start_place *place, uint32_t priority);
/* It is ready. True: it must begin now, and clear @place when it has completed or failed. */
bool node_start_queue_admits(struct node *n, struct start_place *place, const struct store_vm *row);
/* In every turn of a start that has begun (L65). */
bool node_start_is_overdue(const struct node *n, struct start_place *place);

/* node_failures.c */
/* Should @row, whose owner has reported STOPPED, be tried on another node? */
bool node_fails_repeatedly(struct node *n, const struct store_vm *row);
/* Append the record of that failure to the entry of its MOVE. */
void node_add_failure(struct node *n, const struct store_vm *row, struct command_head *head, struct buf *bodies);
/* The owner has reported @row as running. */
void node_heard_running(struct node *n, const struct store_vm *row);
void node_failures_step(struct node *n);

/* node_started.c */
/* 0: none. */
uint64_t node_started_gen(const struct node *n, const char *vm);
/* Before anything is begun: replace a damaged `started`, once the state is current (L13). */
void node_started_recover(struct node *n, const struct consensus_view *raft);
/* Saves what is not durable yet, without what cannot matter any more. */
void node_started_step(struct node *n);

/* node_volume.c, node_volume_doubt.c node_volume_drop.c */
/* Reads what was changed. @is_first: nothing is known yet. @vms_are_new: their list is another one. */
void node_volumes_refresh(struct node *n, bool is_first, bool vms_are_new);
void node_volumes_gained(struct node *n);
uint64_t node_unpromised(const struct leader_node *l);
/* @from has told of its volumes. */
void node_volumes_heard(struct node *n, node_id_t from);
/* Is the disk of an instance here good for nothing any more (V13)? */
bool node_disk_is_lost(const struct node *n, const struct store_vm *row);
/* Fill n->disk_views; @view needs now and nodes only. */
void node_disks_view(struct node *n, const struct scheduler_view *view);
/* Mark the replicas of @d that must not take over yet as broken. */
void node_doubt_replicas(const struct node *n, const struct store_volume *v, struct scheduler_disk *d);
void node_abandon_broken(const struct node *n, struct leader_volume *m, usec_t now, struct scheduler_disk *d);
/* Should the leader report a new incarnation for the broken replica @r, and with which capacity? */
bool node_should_report_broken(const struct scheduler_view *view, const struct store_volume *v,
			       const struct scheduler_disk *d, const struct store_replica *r, uint64_t *ret_room);
/* Where @v is in sync, and open in that incarnation, as of node_disks_view(). */
node_set_t node_confirmed_replicas(const struct node *n, const struct store_volume *v);
bool node_disk_is_dead(const struct node *n, node_id_t node);
/* The next step in moving @v off a dead disk or node that has never opened it. Returns the number of bodies. */
uint32_t node_replace_unopened(const struct node *n, const struct scheduler_view *view, const struct store_volume *v,
			       struct buf *bodies);
/* REMOVE where it is in sync, then MEMBER -x. Returns the number of bodies. */
uint32_t node_add_drop(const struct store_volume *v, node_id_t node, struct buf *bodies);
/* Choose the nodes on which the disks of each VM belong; @view needs its VMs only if they have rules. */
void node_disks_gather(struct node *n, const struct scheduler_view *view);
/* In every step. False: @m->drop must wait for a scrub, which this requests. */
bool node_drop_is_verified(struct node *n, const struct store_volume *v, struct leader_volume *m, usec_t now);
void node_disks_of(const struct node *n, const struct store_vm *row, struct scheduler_vm *ret);
/* [loop] Which disk keeps @row from starting on its node, and why; "": none. */
void node_explain_disks(const struct node *n, const struct store_vm *row, char ret[REASON_BYTES_MAX]);
/* "its disk 'till.root' is being filled from image 'x': 12 %"; false: none is. */
bool node_explain_filling(const struct node *n, const struct store_vm *row, char ret[REASON_BYTES_MAX]);
/* The takeovers of @row's disks by @to, as bodies of the entry that moves it. Returns their number. */
uint32_t node_takeovers(const struct node *n, const struct store_vm *row, node_id_t to, bool confirmed,
			const char *reason, struct buf *entry);
/* The bug `splitmove`: in an entry of their own. */
void node_takeovers_alone(struct node *n, const struct store_vm *row, node_id_t to, bool confirmed);
/* Volumes that nobody uses. */
void node_volumes_step(struct node *n, const struct consensus_view *raft, const struct scheduler_view *view);

/* node_told.c */
/* What @node, which may be this one, told last of the volume @id. False: nothing. */
bool node_told_find(const struct node *n, node_id_t node, const char *id, struct engine_status *ret);
/* Only its incarnation, or 0. */
uint64_t node_told_incarnation(const struct node *n, node_id_t node, const char *id);
/* @node has told anew, or is forgotten. */
void node_told_changed(struct node *n, node_id_t node);

/* node_export.c */
bool node_export_begin(struct node *n, struct instance *i);
void node_export_end(struct node *n, struct instance *i);
void node_export_order(struct node *n, const struct instance *i, usec_t valid_until);
bool node_export_is_ordered(const struct node *n, const struct instance *i);

/* node_movable.c */
void node_movable_step(struct node *n, struct instance *i, const struct store_vm *row,
		       const struct consensus_view *raft);
void node_movable_receive(struct node *n, node_id_t from, const struct peer_ask *ask);
/* L21 and what the owners shall know; @vms as the scheduler saw them. */
void node_movable_plan(struct node *n, const struct scheduler_view *view);

/* node_migration.c */
void node_migration_receive(struct node *n, node_id_t from, const struct peer_migration_report *report);
void node_migrations_step(struct node *n, const struct scheduler_view *view);

/* node_drain.c */
/* As leader: a node that is draining, stalled or badly connected passes the leadership on. */
void node_drain_leader_step(struct node *n, const struct consensus_view *raft);

/* node_rules.c */
void node_rules_init(struct node *n);
void node_rules_free(struct node *n);
void node_rules_refresh(struct node *n, bool is_first, bool vms_are_new);
/* After a report of @node. */
void node_rules_follow_cpu(struct node *n, node_id_t node);

/* node_rules_link.c */
/* [any] Resolve the groups and dependencies among @n VMs, separately for each project. */
void node_rules_link(const struct vm_rules *vms, size_t n, struct scheduler_rules *ret);

/* node_networks.c */
void node_networks_refresh(struct node *n, bool vms_are_new);
/* The networks that @node lacks, a bit each. */
network_set_t node_lacks(const struct node *n, node_id_t node);
/* Those in which its guests would not be heard. */
network_set_t node_doubts(const struct node *n, node_id_t node);
network_set_t node_untried(const struct node *n, node_id_t node);
const char *node_network_name(const struct node *n, network_set_t networks); /* of the first; NULL: none */
/* Without those in which no other node answers: there, the others may be at fault. */
network_set_t node_certain_doubts(const struct node *n, node_id_t node);
/* The leader has received the doubts of @node. */
void node_judge_doubts(struct node *n, node_id_t node, struct message_bin reports);
void node_view_cuts(const struct node *n, struct scheduler_node *node);
network_set_t node_unplugged(const struct node *n, node_id_t node);
/* Returns the first of @networks in which guests of @node would not be heard, with the reason; or NULL. */
const char *node_doubted_network(const struct node *n, node_id_t node, network_set_t networks,
				 char ret_problem[REASON_BYTES_MAX]);
/* As leader: shut down a VM whose uplink has no carrier, so that it starts on a node that has one. */
void node_carrier_step(struct node *n, const struct scheduler_view *view, bool has_moved);
/* As leader: end the current instance of @row by ACPI shutdown. */
void node_shut_down(struct node *n, const struct store_vm *row, const char *reason, usec_t timeout_max);
/* Shorten the shutdowns that a failover waits for. */
void node_hurry_step(struct node *n, const struct scheduler_view *view);
/* Append @move to an entry, and the record of a shutdown that was forced. */
void node_add_move(struct node *n, const struct store_vm *row, const struct command_move *move,
		   struct command_head *head, struct buf *bodies);
/* Make n->vm_networks right for @lacking. */
void node_networks_know(struct node *n, network_set_t lacking);

/* node_devices.c */
void node_devices_refresh(struct node *n);
/* For struct scheduler_node. */
uint64_t node_ready_devices(const struct node *n, node_id_t node);

/* node_unreliable.c */
/* As leader: log one of the commands of store/cluster/unreliable.h. It may be lost. */
void node_record_standing(struct node *n, const struct message_type *type, const void *command);
void node_evacuation_step(struct node *n, const struct scheduler_view *view);

/* node_outages.c */
/* Before an accepted grant raises the deadline. */
void node_outage_granted(struct node *n);
void node_outage_step(struct node *n, const struct consensus_view *raft);
void node_outage_receive(struct node *n, node_id_t from, const uint8_t *p, size_t len);
void node_note_lapses(struct node *n, const struct consensus_view *raft);
/* As leader: when @row may be taken from its owner if that stays silent (L70). L8 must hold as well. */
usec_t node_failover_at(const struct node *n, const struct store_vm *row);

/* node_unsound.c */
/* Who leaves a node whose engine cannot be relied on; what became of the engines is kept as an event. */
void node_unsound_step(struct node *n, const struct scheduler_view *view, bool has_moved);

/* node_leader.c */
/* node_power_off.c: true if @m has been dealt with because its guest powered itself off. */
bool node_leave_off(struct node *n, const struct store_vm *row, const struct peer_stopped *m);
/* Propose @entry, which holds the one command for @row that is in flight. Takes @entry. */
void node_leader_propose(struct node *n, const struct store_vm *row, struct buf *entry);
bool node_lease_is_fresh(const struct node *n, node_id_t node);
void node_leader_refresh(struct node *n, struct leader_vm *old, size_t n_old);
/* What was explained may be so no more. */
void node_explained(struct node *n);
void node_leader_step(struct node *n, const struct consensus_view *raft);
/* What the leader remembers of a VM. @row is one of @n->vms. */
struct leader_vm *node_leader_vm(struct node *n, const struct store_vm *row);
/* What the scheduler judges by. The arrays are the caller's, to be freed. */
void node_view(struct node *n, const struct consensus_view *raft, struct scheduler_view *ret,
	       struct scheduler_node **ret_nodes, struct scheduler_vm **ret_vms);
bool node_leader_receive(struct node *n, node_id_t from, uint32_t id, const uint8_t *p, size_t len);

/* node_voters.c */
/* The rows of the nodes were read again. */
void node_members_refresh(struct node *n);
/* As leader: start at most one change of Raft's members. */
void node_members_step(struct node *n, const struct consensus_view *raft);

/* node_interruptions.c */
void node_note_contacts(struct node *n);
void node_note_state(const struct node *n, struct instance *i);
void node_describe_end(const struct node *n, const struct instance *i, struct peer_stopped *m);
struct instance_end node_read_end(const struct node *n, node_id_t from, const struct peer_stopped *m);
/* For the entry that moves @row away from its owner. */
void node_add_interruption(struct node *n, const struct store_vm *row, struct command_head *head, struct buf *bodies);
/* Record the VMs that are down and are not being moved. */
void node_interruptions_step(struct node *n, const struct consensus_view *raft, const struct scheduler_view *view);

#endif
