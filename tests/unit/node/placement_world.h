/* SPDX-License-Identifier: Apache-2.0
 * A cluster for placement tests, built from two lines of text. Items are separated by commas, their words by spaces. */
#ifndef KEDGE_TESTS_UNIT_PLACEMENT_WORLD_H
#define KEDGE_TESTS_UNIT_PLACEMENT_WORLD_H

#include "agent/node/node_internal.h"

#define WORLD_NODES 8
#define WORLD_VMS   24

struct world {
	struct scheduler_view view;
	struct scheduler_node nodes[WORLD_NODES];
	struct scheduler_vm vms[WORLD_VMS];
	struct scheduler_disk disks[WORLD_VMS];
	struct vm_rules named[WORLD_VMS];
};

/* clang-format off */
/* A node is its zone, or "-", followed by any of:
 *   down  drained  flapping  emulated  full (its disk)  unplugged  label=VALUE
 * Nodes are numbered from 1. Each has capacity for VMs with sizes that add up to 4.
 *
 * A VM is its name, followed by any of:
 *   on=NODE  to=NODE (migrating)  size=N (default 1)  priority=N  project=NAME  stopped  restarting  disk=NODES
 *   nodes=NODES  zone=NAME  label=VALUE  prefer=VALUE  spread  preemptible
 *   with=GROUP  apart=GROUP, and after either: soft  zones
 *   after=VM (delay 10 s, timeout 60 s)  ran=SECONDS  waited=SECONDS (default 5)
 *   nic  broken=NODE (its rehearsal has failed there)  untried=NODE
 *   new, or new=SECONDS since its first start was due
 * NODES has one digit for each node. */
/* clang-format on */
void world_parse(const char *nodes, const char *vms, struct world *ret);

/* The node is down, and its lease has expired. */
void world_fail(struct world *w, node_id_t node);
void world_apply(struct world *w, const struct scheduler_move *move);
/* Plan and apply moves until there are none. */
void world_settle(struct world *w);
/* Add and drop replicas until there is nothing to do. */
void world_settle_replicas(struct world *w);
/* 0: it does not run. */
node_id_t world_node_of(const struct world *w, size_t vm);

#endif
