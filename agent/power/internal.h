/* SPDX-License-Identifier: Apache-2.0
 * What the files of power/ share. */
#ifndef KEDGE_POWER_INTERNAL_H
#define KEDGE_POWER_INTERNAL_H

#include "agent/power/power.h"

/* A node as the leader sees it. It is neither up nor down shortly after an election, or after its last lease. */
struct power_node {
	bool exists, is_witness;
	bool is_up;   /* it has a lease and has reported in this term; otherwise the rest is unknown */
	bool is_down; /* its lease has expired */
	bool is_off;  /* it sleeps, and nothing waits for it */
	bool can_power, is_draining;
	bool is_ready; /* its engine and, if it has one, its hypervisor */
	uint64_t boot, applied;
	char name[NAME_BYTES_MAX];
};

struct power_view {
	usec_t wall;    /* cluster time, only for display */
	usec_t elapsed; /* of the record's duration */
	struct power_node nodes[NODES_MAX + 1];
	size_t n_vms;
	const struct store_vm *vms;
};

/* What this node does about the record. */
struct power_local {
	uint64_t announced;  /* the ID of the shutdown that it has seen before POWER_OFF */
	usec_t off_since;    /* 0: the state is not POWER_OFF */
	usec_t due_since;    /* its clients must learn of a node's shutdown before it powers off */
	usec_t alone_since;  /* 0: it has a lease, or there is no shutdown */
	usec_t requested_at; /* 0: the host was not asked to go down */
	usec_t next_request;
	bool has_drained;
	bool holds_level, holds_drain; /* see power_update_hold() */
};

struct power {
	struct power_config config;
	const char *socket; /* NULL: this node cannot power off or reboot */
	uint64_t boot;
	struct store_power record;
	enum sleep_phase sleep; /* of this node in this boot */
	uint64_t changes;       /* store_changes() when @record was read */
	usec_t timed_from;      /* when this process first saw the record's deadline */
	struct power_progress progress;
	struct power_local local;

	usec_t next_decision;
	bool is_proposing;
	usec_t problem_since;           /* 0: nothing stands against the reboot */
	char waiting[REASON_BYTES_MAX]; /* what the reboot waits for */
	uint64_t finished;              /* see power_update_proceed() */
	bool needs_reboot;
	struct {
		uint64_t revision;
		usec_t until;
		char wait[REASON_BYTES_MAX];
	} permit; /* see power_update_permit() */
};

/* power.c */
void power_refresh(struct power *p);
void power_view(struct power *p, struct power_view *ret);
void power_event(struct power_change *c, const char *node, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* shutdown.c, reboot.c: true if @c, which has the current record, was changed and is to be logged. */
bool power_shutdown_decide(const struct power_view *view, struct power_change *c);
bool power_reboot_decide(struct power *p, const struct power_view *view, struct power_change *c);

/* shutdown.c: does a new request merge with @r? @self is the leader, in @boot. */
bool power_shutdown_is_joinable(const struct power_view *view, const struct store_power *r, node_id_t self,
				uint64_t boot);

/* local.c */
void power_local_open(struct power *p);
void power_local_step(struct power *p, usec_t now);

#endif
