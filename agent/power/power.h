/* SPDX-License-Identifier: Apache-2.0
 * Site shutdown and rolling reboots. The leader advances one replicated record (store/cluster/power.h), and each node
 * obeys it, so an operation outlives its client, its leader and any process.
 *
 *   shutdown   stopping <--> stopped --> off            any of them --(the power has returned)--> done
 *   reboot     checking --> draining --> rebooting --> syncing --> checking (the next node), or done
 *                                                       any of them --(a problem, the deadline)--> failed
 *   one node   checking --> draining --> rebooting (it powers off instead) --> done, once it is down
 *   update     checking --> draining --> installing --> [rebooting] --> syncing --> confirming --> done
 *                           draining, installing --(an outage)--> checking
 *
 * The record names the boot of each node that it applies to. A node therefore never powers off or reboots twice for
 * one request, and the leader recognizes the return of the power by the new boots. Everything is [loop]. */
#ifndef KEDGE_POWER_POWER_H
#define KEDGE_POWER_POWER_H

#include "agent/node/node.h"
#include "agent/power/deadline.h"

#define POWER_PROBLEMS_MAX 8

struct power;

struct power_config {
	node_id_t self;
	struct store *store;
	struct consensus *consensus;
	struct node *node;
	/* Leader only: would a drain move @vm live? */
	bool (*can_migrate)(void *ctx, const struct store_vm *vm, char ret_reason[ANSWER_BYTES_MAX]);
	/* Did @node fail its last check of the key providers? */
	bool (*would_stay_locked)(void *ctx, node_id_t node);
	void *ctx;
};

/* The next record, and what else its log entry does. */
struct power_change {
	struct store_power record;
	struct command_power command; /* without revision and record */
};

/* Why nodes should not be rebooted now. */
struct power_problems {
	size_t n;       /* may exceed POWER_PROBLEMS_MAX */
	bool stays_off; /* set by the caller: the node is to be shut down */
	bool is_fatal;  /* force does not override the first one */
	char texts[POWER_PROBLEMS_MAX][REASON_BYTES_MAX];
};

struct power *power_new(const struct power_config *config);
/* After the loop has ended. NULL is allowed; returns NULL. */
struct power *power_free(struct power *p);

/* Once per turn, after node_step(). */
void power_step(struct power *p);

/* Add this node's boot, and whether it can power off, to its report. */
void power_info(const struct power *p, struct peer_node_info *ret);

/* Is this node draining for a reboot that must restart no guest? One that cannot migrate then keeps running, and the
 * reboot fails. */
bool power_spares_guests(const struct power *p);

/* An administrator or the host's shutdown has requested a drain. It spares no guest, and outlasts the reboot's end. */
void power_drain_requested(struct power *p);
/* That request is withdrawn. Returns why the node must stay drained, with a remedy, or NULL. */
const char *power_undrain_requested(struct power *p);

/* May this node install or confirm its update now, by the record with @revision? */
bool power_update_is_due(struct power *p, uint64_t revision);

/* O4, for an update that is not confirmed: keep the feature @level from rising, and @drain this node. */
void power_update_hold(struct power *p, bool level, bool drain);
bool power_holds_level(const struct power *p);

/* One sentence on @record, which is the current one. */
void power_describe(struct power *p, const struct store_power *record, char ret[EVENT_BYTES_MAX]);

/* The following are for the leader. Those with a change take the current record in it. */

/* Begin a shutdown that ends within @duration. One in progress only gets an earlier deadline, or loses keep_on. */
void power_shutdown_begin(struct power *p, usec_t duration, bool keep_on, struct power_change *c);

/* The nodes, a bit each, that are up and run VMs or could, but are unable to power themselves off. */
uint64_t power_manual_nodes(struct power *p);

/* Add to @ret what stands against rebooting each of @nodes, a bit each. */
void power_reboot_check(struct power *p, uint64_t nodes, struct power_problems *ret);

/* Begin to reboot @nodes, each within @duration. */
void power_reboot_begin(struct power *p, uint64_t nodes, usec_t duration, bool force, struct power_change *c);

/* The node has installed or confirmed an update, as the record with @revision asked. A new leader must be told again.
 */
void power_update_proceed(struct power *p, uint64_t revision, bool needs_reboot);

/* O6: the update in the record with @revision may drain its node within the next seconds, unless @wait is a text. */
void power_update_permit(struct power *p, uint64_t revision, const char *wait);

/* End the operation with @state. The text becomes its outcome and an event. */
void power_end(struct power_change *c, enum power_state state, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* Append @c as one body of a log entry. */
void power_encode(const struct power_change *c, struct buf *ret);

static inline uint64_t power_node_bit(node_id_t node)
{
	return UINT64_C(1) << (node - 1);
}

#endif
