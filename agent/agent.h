/* SPDX-License-Identifier: Apache-2.0
 * kedged as a whole: the parts, and what its files call of each other. Everything is [loop]. */
#ifndef KEDGE_AGENT_AGENT_H
#define KEDGE_AGENT_AGENT_H

#include "agent/api/feature.h"
#include "agent/config.h"
#include "agent/machine_check.h"
#include "agent/memory.h"
#include "agent/refusals.h"
#include "agent/host/host.h"
#include "agent/image/image.h"
#include "net/net.h"
#include "agent/node/node.h"

#include <uv.h>

struct cards;
struct console;
struct ctl;
struct logs;
struct own;

enum founding { FOUNDING_OVER, FOUNDING_DUE, FOUNDING_LOGGED };

/* The last probe of the disk. */
struct hung {
	uv_work_t work;
	usec_t since;
	bool is_probing;
	bool has_failed, was_writable; /* set by the worker */
	unsigned failures;             /* in a row */
};

struct address_check {
	uv_work_t work;
	usec_t next;
	_Atomic bool is_leased;
};

/* The last minute of the core loop. */
struct vitals_window {
	struct vitals_slot {
		bool has_margin;
		usec_t margin, longest;
	} slots[12];
	size_t slot;
	usec_t next_slot, busy, deadline;
	bool has_lease;
};

/* The current iteration of the core loop. */
struct iteration {
	usec_t began;       /* in CPU time of the core loop; 0: the loop does not run yet */
	uint64_t applied;   /* store_applied() then */
	unsigned deferrals; /* incomplete iterations directly before it */
	bool is_incomplete; /* it has deferred work */
	bool was_current;   /* the state has been current since the start (L6) */
};

struct agent {
	uv_loop_t loop;
	char **argv;
	struct config config;
	char other_name[NAME_BYTES_MAX]; /* in kedge.conf; "": it is the node's */
	uint32_t number;                 /* in this node's certificate */
	struct own *self;
	struct store *store;
	struct consensus *consensus;
	struct node *node;
	struct net *net;
	struct guard_page *page;
	struct guard_link *guard;
	struct guests *guests;
	struct volumes *volumes;
	struct marks *marks;
	struct images *images;
	struct api api;
	struct ctl *ctl;
	struct console *console;
	struct logs *logs;
	char guest_dir[PATH_BYTES_MAX]; /* see agent/host/guest_files.h */
	struct cards *cards;
	struct comparison *comparisons; /* of vm_waits.c, by slot */
	struct refusals refusals;
	struct hung hung;
	struct address_check address_check;
	struct machine_check machine_check;
	struct crashes *crashes; /* NULL on a witness */
	struct iteration iteration;
	usec_t next_hops_at; /* USEC_INFINITY during a lookup */
	struct pki *pki;
	uint64_t peers_known; /* store_changes() when the links were last set up */
	usec_t next_links, next_address;
	bool is_telling_address;
	bool is_trying_witness; /* at the address of an administrator's hint */
	usec_t level_ready;     /* since when all nodes know a higher level than the cluster's; 0: they do not */
	usec_t next_slow, slow[NODES_MAX + 1]; /* round trips that are too long, by node */
	struct core core;
	struct service *service; /* NULL on a witness */
	struct vitals_window vitals;
	uint64_t link_lives[NODES_MAX + 1]; /* each rises when frames for that node are lost */
	bool recovery_logged;               /* the entry of a recovery is in flight */
	bool level_logged;                  /* an entry that lets it rise is in flight */
	enum net_refusal out;               /* why the others want no links with this node; NET_WELCOME: they do */
	usec_t twin_first, twin_last; /* since when, and when last, another machine was said to run as this node */
	enum founding founding;
	uv_check_t check;
	uv_timer_t timer;
	uv_async_t wake;
	uv_signal_t signals[2];
	uv_work_t saving, checkpointing, reserving;
	struct buf started; /* the file's next content, while saving */
	uint64_t started_seq;
	int started_rc;
	struct err started_error;
	bool is_checkpointing, is_hashing;
	bool is_reserving, is_trimming;
	uv_work_t trimming;
	struct memory_gap gap;
	usec_t next_checkpoint, next_hash, next_info, next_reserve, next_making, next_trim;
	uint64_t checkpointed; /* store_applied() then */
	uint64_t wal_moved;    /* store_wal_bytes() then */
	usec_t next_clock;
	usec_t inherited_time;    /* of the log, without what this node has stamped on its own authority */
	uint64_t inherited_index; /* at which that was read */
	struct {
		usec_t earliest, latest;
	} last_run;            /* for node_set_last_run() */
	bool clock_logged;     /* an entry that sets the time is in flight */
	bool clock_is_checked; /* most voters have agreed on the time since this node leads */
	bool clock_is_wrong;   /* as last logged */
	bool leading;          /* as last logged */
	bool is_witness;       /* by its certificate; then only the parts that witness.c opens exist */
	bool has_logged_unreadable;
	bool is_locked; /* this process is the folder's agent */
	usec_t stop_by; /* after a signal, while it thaws guests; otherwise 0 */
	bool stopping;
	bool is_libvirt_busy; /* a thread was left inside it at the stop */
	unsigned closing;
};

/* ---- kedged.c ---- */

/* P7: end at once, since the disk fails or the state cannot be right. */
_Noreturn void agent_fatal(void *ctx, const char *why);

/* Begin this process anew, from what is on the disk; the guests go on, as if it had crashed. */
_Noreturn void agent_again(struct agent *agent);

/* Call @turn once per iteration of the loop, until a signal stops the process. */
void agent_open_handles(struct agent *agent, uv_check_cb turn);

/* ---- consensus.c: the Raft log ---- */

/* Check and open the log, and start Raft unless the node is quarantined. */
[[nodiscard]] int agent_open_consensus(struct agent *agent, struct err *e);

/* ---- iteration.c: the CPU time of one iteration of the core loop ---- */

/* Is @agent catching up after its start? It then applies entries at once, so that no module acts on the states between.
 */
bool iteration_replays(void *agent);
/* Is there time for another entry? */
bool iteration_admits_entry(const struct agent *agent);
/* Should work that grows with the cluster wait for the next iteration? */
bool iteration_defers(struct agent *agent);
/* Last in each iteration. */
void iteration_end(struct agent *agent);

/* ---- crashes.c: kedged crashes repeatedly (docs/internals/state.md) ---- */

/* Before the state is opened. */
[[nodiscard]] int crashes_open(struct agent *agent, struct err *e);
/* It has just crashed repeatedly, and stays out of Raft for a while; perhaps even without its state. */
bool crashes_halt(const struct agent *agent);
bool crashes_avoid_state(const struct agent *agent);
/* As struct consensus_callbacks has it. */
enum consensus_admission crashes_admit(void *ctx, uint64_t index, const void *entry, size_t n);
/* At the end of each iteration. */
void crashes_step(struct agent *agent);
void crashes_link_up(struct agent *agent, node_id_t node);
bool crashes_frame(struct agent *agent, node_id_t from, const uint8_t *p, size_t n);
/* Make all nodes refuse the entry @index, on which one crashes. @force: although nodes are unreachable. */
int crashes_skip(void *ctx, uint64_t index, bool force, bool dry_run, struct err *e);

/* ---- pki.c: certificates and CA keys ---- */

/* Before anything that uses a certificate or the CA key. */
[[nodiscard]] int agent_open_pki(struct agent *agent, struct err *e);
/* When everything else is open, before the loop runs. */
void agent_attach_pki(struct agent *agent);

/* ---- witness.c: kedged as a witness ---- */

/* Returns the exit code. */
int witness_run(struct agent *agent);
/* On any member: decode the greeting of @from. Of a witness's, only what it says about its own server remains (L46). */
bool witness_read_hello(const struct agent *agent, node_id_t from, const uint8_t *p, size_t n, struct peer_hello *ret);

/* ---- rooms.c: the parts, and what they ask of each other ---- */

/* Node, guests, volumes and images, which need the net. */
[[nodiscard]] int rooms_open(struct agent *agent, struct err *e);

/* ---- vm_waits.c ---- */

/* Report what a VM of this node gets only with its next start. As struct images_config has it; @ctx is the agent. */
void vm_waits_cb(void *ctx, const struct store_vm *vm, struct peer_wait *report);

/* ---- service_loop.c, service_port.c, service_status.c: the service loop, as the core sees it ---- */

/* After rooms_open(). */
[[nodiscard]] int service_open(struct agent *agent, struct err *e);
/* Start its thread, after agent_open_handles(). */
void service_start(struct agent *agent);
/* At the end of each loop iteration. */
void service_step(struct agent *agent);
bool service_is_stalled(const struct agent *agent);
/* Call it in each loop iteration until it returns true: the service has ended, or is given up. */
bool service_stop(struct agent *agent);
/* After the core loop has ended. False: the thread is still running. */
bool service_free(struct agent *agent);

/* Each passes on what has happened, and does nothing on a witness. The second takes @fd. */
void service_frame(struct agent *agent, node_id_t from, const uint8_t *p, size_t n);
void service_client(void *agent, int fd, const uint8_t *first, size_t n);
void service_link_down(struct agent *agent, node_id_t node);
void service_refusal(struct agent *agent, const char *host, const char *why);
void service_event(struct agent *agent, const struct feature_event *event);
void service_ca_changed(struct agent *agent);

/* ---- vitals.c ---- */

/* At the end of each loop iteration: update agent->api.vitals. */
void vitals_step(struct agent *agent);

/* ---- started.c: the file `started` ---- */

/* As struct node_env has it; @ctx is the agent. */
void started_save(void *ctx, uint64_t seq);
/* Tell the node what the file says. */
[[nodiscard]] int started_load(struct agent *agent, struct err *e);

/* ---- port.c: the listener, the links to the other nodes ---- */

/* Make agent->net; it listens later. */
[[nodiscard]] int port_open(struct agent *agent, struct err *e);
/* The same with other callbacks. Those for greetings and refusals are filled in. */
[[nodiscard]] int port_open_with(struct agent *agent, struct net_callbacks cb, struct err *e);
/* Create another struct net with this node's identity. @is_local: it has the control socket. */
[[nodiscard]] int port_new_net(const struct agent *agent, uv_loop_t *loop, const struct net_callbacks *cb,
			       bool is_local, struct net **ret, struct err *e);
/* Log that somebody at @from was refused @what, unless that was just said of others there. */
void port_refused(struct agent *agent, const char *from, const char *what);
/* Once per turn: links follow the members in the store. */
void port_step(struct agent *agent);

/* ---- level.c: the cluster's level after an upgrade ---- */

/* Once per turn. */
void level_step(struct agent *agent);
/* Once per turn while store_awaits_level(), instead of all other parts: links, a recovery, the status and the rise.
 * Guests can only end, and the volumes' files stay as their release left them. */
void level_await_step(struct agent *agent);
/* Let it rise by one, now. */
void level_raise(struct agent *agent);
/* When it will rise if nothing changes, on the wall clock; 0: it will not. Until then the release before can be put
 * back. */
usec_t level_rises_at(const struct agent *agent);

/* ---- clock.c: the time of the cluster ---- */

/* Once per turn, before anything is stamped. */
void clock_step(struct agent *agent);

/* ---- out.c: others want no link with this node ---- */

void out_told(struct agent *agent, node_id_t by, enum net_refusal why);
/* One line for an administrator; NULL: the others take this node for a member. */
const char *out_problem(const struct agent *agent);

/* It was told that its VMs run elsewhere, or will. */
void out_end_guests(struct agent *agent);

/* ---- self.c: has this node forgotten something? (docs/internals/members.md) ---- */

/* Name this start, before anything else is read or sent. */
[[nodiscard]] int self_open(struct agent *agent, struct err *e);
/* M15: before consensus_open(). */
[[nodiscard]] int self_check_log(struct agent *agent, const struct consensus_config *config, struct err *e);
/* Between consensus_open() and consensus_start(). */
[[nodiscard]] int self_open_log(struct agent *agent, struct err *e);
/* When everything has ended. */
void self_close(struct agent *agent);
/* Once per turn. */
void self_turn(struct agent *agent);
/* Changes are saved by self_turn(). */
struct self *self_of(const struct agent *agent);
/* M4: it takes no part: neither raft nor a lease, no VM and no volume. */
bool self_is_out(const struct agent *agent);
/* Names the last time that its folder had gone back in time; 0: it never had. */
uint64_t self_history(const struct agent *agent);
/* Raft's server of this node, and of the one at the other end of the link. */
uint64_t self_server(const struct agent *agent);
uint64_t self_server_of(const struct agent *agent, node_id_t node);
/* The other members, known without log and state. NULL: @node is none. */
const char *self_address(const struct agent *agent, node_id_t node);
void self_set_member(struct agent *agent, node_id_t node, const char *address);
/* Where @node said last that it listens, or somebody said so of it; "": never. */
const char *self_said(const struct agent *agent, node_id_t node);
void self_say(struct agent *agent, node_id_t node, const char *address);
/* As struct net_callbacks has them. */
void self_hello_cb(void *ctx, node_id_t node, struct buf *ret);
enum net_refusal self_judge_cb(void *ctx, node_id_t node, uint64_t process, const uint8_t *p, size_t n);
void self_refused_cb(void *ctx, node_id_t node, enum net_refusal why, const uint8_t *p, size_t n);
/* Why this node, or the silent @node, takes no part; NULL: not for such a reason. */
const char *self_problem(const struct agent *agent);
const char *self_peer_problem(const struct agent *agent, node_id_t node);
bool self_has_heard(const struct agent *agent, node_id_t node); /* ever, also before this start */

/* ---- recovery.c: the roster, and the end of a recovery ---- */

/* Whenever the @n members in @rows may have changed. */
void recovery_step(struct agent *agent, const struct store_node *rows, size_t n, uint32_t number_max);
/* One line for an administrator; NULL: no recovery is in progress. */
const char *recovery_problem(const struct self *self);

/* ---- address.c: where nodes are ---- */

/* Where others find this node; "": its configuration does not say. */
const char *address_own(const struct agent *agent);
/* Once per turn: tell the leader of an address that the state does not have. */
void address_step(struct agent *agent);
/* An administrator says that @node listens at @address. False: it is a node with a link, and says that itself. */
bool address_hint(struct agent *agent, node_id_t node, const char *address);

/* ---- folder.c: the node's folder ---- */

/* Of what is called @file there. */
void folder_path(const struct agent *agent, const char *file, char ret[PATH_BYTES_MAX + 32]);
[[nodiscard]] int folder_make(const struct agent *agent, struct err *e);
/* -EWOULDBLOCK: it has another agent. */
[[nodiscard]] int folder_lock(struct agent *agent, struct err *e);
/* L18: agent and guard may both have died, and the start may fail by its configuration (@path), a full disk, a damaged
 * state. So its guests are cared for first, for which the folder is enough. What fails here is told when it is tried
 * again. Afterwards @agent may have a guard. */
void folder_care(struct agent *agent, const char *path);

/* ---- reserve.c: room for log and state on a full disk ---- */

/* Before either is opened: both need some. */
void reserve_open(const struct agent *agent);
/* Is the disk too full for a log with files of the usual size? */
bool reserve_is_needed(const struct agent *agent);
/* Was there no room, and is there some now? */
bool reserve_helps(const struct agent *agent);
/* The same after a start that failed with @e. */
bool reserve_helps_start(const struct agent *agent, const struct err *e);
/* The part of reserve_open() that a witness needs. */
void reserve_open_inodes(const struct agent *agent);
/* [any] Delete reserved files until @needed inodes are free. */
void reserve_release_inodes(const struct agent *agent, unsigned needed);
/* Once per turn. */
void reserve_step(struct agent *agent, usec_t now);

/* ---- address_check.c ---- */

void address_check_step(struct agent *agent, usec_t now, struct peer_node_info *ret);

/* ---- hung.c: a disk that does not answer ---- */

/* About once a second. */
void hung_step(struct agent *agent, usec_t now, struct peer_node_info *ret);

/* ---- slow.c: links that are too slow for the timing profile ---- */

/* Once per turn. */
void slow_step(struct agent *agent, usec_t now);
/* What a round trip to @node takes, where that is too long; else 0. */
usec_t slow_link(const struct agent *agent, node_id_t node);
/* The slowest of them, for the leader. */
void slow_info(const struct agent *agent, struct peer_node_info *ret);

/* ---- memory.c ---- */

void memory_step(struct agent *agent, usec_t now);

/* ---- founding.c: the first entry of a new cluster ---- */

/* True when `kedge init` left its mark: this node is to found a cluster. */
bool founding_is_due(const struct agent *agent);
/* Once per turn: log the cluster's identity and its first node, then remove the mark. */
void founding_step(struct agent *agent);

#endif
