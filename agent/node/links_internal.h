/* SPDX-License-Identifier: Apache-2.0
 * What the files about links share with the rest of the node. */
#ifndef KEDGE_NODE_LINKS_INTERNAL_H
#define KEDGE_NODE_LINKS_INTERNAL_H

#include "agent/node/link_quality.h"
#include "agent/node/links.h"
#include "agent/node/node_internal.h"

struct node_links {
	struct link_meter meters[NODES_MAX + 1];
	uint64_t next_hops[NODES_MAX + 1];
	char macs[PEER_MACS_BYTES];
	usec_t next_measure;
	struct link_contact {
		usec_t heard_at;
		usec_t gap_began, gap_ended; /* of the last silence that a working link does not have */
	} contacts[NODES_MAX + 1];
	/* As leader: */
	struct link_matrix matrix;
	usec_t next_judgement;
	struct link_hearing { /* by accuser */
		usec_t accused_at[NODES_MAX + 1], since[NODES_MAX + 1];
		usec_t blocked, blocked_at; /* for how long its VMs have waited because of its own port */
	} *hearings[NODES_MAX + 1];
	struct {
		node_id_t node;
		usec_t since;
		unsigned count; /* of recent handovers */
		usec_t last;
	} better;
};

/* node_links.c */
struct node_links *node_links_new(void);
void node_links_free(struct node_links *l);
void node_links_report(struct node *n, struct buf *ret);
void node_links_receive(struct node *n, node_id_t from, struct message_bin reports);
/* How long a working link between a node and its leader can be silent. */
usec_t node_links_silence(const struct node *n);
/* In each turn of a leader. */
void node_links_step(struct node *n);
/* L83: should @node lead instead of this node? */
bool node_links_prefer(const struct node *n, node_id_t node);
void node_links_handed_over(struct node *n);

/* node_hearing.c */
/* Have refusals kept the VMs on @node waiting for so long that they must leave? */
bool node_is_blocked(const struct node *n, node_id_t node);
void node_hearing_step(struct node *n, const struct scheduler_view *view, bool has_moved);

#endif
