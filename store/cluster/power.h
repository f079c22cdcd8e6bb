/* SPDX-License-Identifier: Apache-2.0
 * The replicated record of a site shutdown or a rolling reboot (FEATURE_POWER). There is one record; it keeps the
 * outcome of the last operation. agent/power/power.h has the transitions. */
#ifndef KEDGE_STORE_POWER_H
#define KEDGE_STORE_POWER_H

#include "proto/proto.h"

/* Above every VM's priority: exports end after all VMs. */
#define POWER_RANK_EXPORT (UINT64_C(1) << 32)

struct store;
struct store_result;

/* Stored. The states from POWER_STOPPING on are those of an operation in progress. */
enum power_state : uint32_t {
	POWER_NONE,
	POWER_DONE,
	POWER_FAILED,
	POWER_CANCELLED,
	POWER_STOPPING,
	POWER_STOPPED,
	POWER_OFF,
	POWER_CHECKING,
	POWER_DRAINING,
	POWER_REBOOTING,
	POWER_SYNCING,
	POWER_INSTALLING, /* these two require FEATURE_HOST_UPDATES */
	POWER_CONFIRMING,
	POWER_STATES,
};

struct store_power {
	uint64_t revision; /* index of the entry that wrote it; 0: there is none */
	uint64_t id;       /* of the request, so that its retry starts nothing */
	enum power_state state;
	bool is_reboot;
	bool is_update;    /* reboot: of one node, for a host update */
	bool stays_off;    /* reboot: the node is powered off instead (FEATURE_HOST_SETUP) */
	bool keep_on;      /* shutdown: the nodes are not powered off */
	bool lacks_mains;  /* shutdown: it is unplanned */
	bool force;        /* reboot: VMs and the quorum may be interrupted */
	node_id_t node;    /* reboot: the current node */
	uint64_t pending;  /* reboot: the nodes after it, 1 << (node - 1) each */
	usec_t began, due; /* cluster time: of the request; of the deadline for the shutdown or the current node */
	usec_t duration;   /* from the start until that deadline */
	char outcome[REASON_BYTES_MAX];
	uint64_t boots[NODES_MAX + 1]; /* by node: the boot in which it obeys this record; 0: none */
};

/* Replaces the record if it still has @revision. */
struct command_power {
	uint64_t revision;
	struct message_bin record; /* from store_power_encode() */
	bool ends_vms;             /* the instances up to this priority or POWER_RANK_EXPORT shall end */
	uint64_t rank;
	bool hard;
	char node[NAME_BYTES_MAX];   /* the object of the event; "": the cluster */
	char event[EVENT_BYTES_MAX]; /* "": none */
};

extern const struct message_type command_power_type;

/* [any] */
static inline bool store_power_is_active(const struct store_power *p)
{
	return p->state >= POWER_STOPPING;
}

/* [any] No VM may be placed. */
static inline bool store_power_holds_vms(const struct store_power *p)
{
	return store_power_is_active(p) && !p->is_reboot;
}

/* [any] No in-sync set may change. Nothing is written any more, and a node that powers off a moment before
 * the others may be the only one that returns. */
static inline bool store_power_holds_volumes(const struct store_power *p)
{
	return p->state == POWER_STOPPED || p->state == POWER_OFF;
}

/* [any] */
void store_power_encode(const struct store_power *p, struct buf *ret);

/* [loop] All zeroes if there is no record. */
void store_power(struct store *s, struct store_power *ret);

/* For store_apply() only. */
void store_apply_power(struct store *s, const struct command_power *c, struct store_result *r);

#endif
