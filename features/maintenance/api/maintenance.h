/* SPDX-License-Identifier: Apache-2.0
 * Maintenance windows in kedged (docs/guides/maintenance.md). Everything is [loop]. */
#ifndef KEDGE_MAINTENANCE_API_MAINTENANCE_H
#define KEDGE_MAINTENANCE_API_MAINTENANCE_H

#include "agent/api/feature.h"
#include "features/maintenance/kinds/window.h"
#include "store/history/interruptions.h"

struct window {
	struct window_spec spec;
	struct store_resource row;
	struct openings openings;
};

struct maintenance {
	struct window *windows;
	size_t n_windows;
	uint64_t changes; /* of the store, when they were loaded */

	uint64_t term; /* in which this node has looked at the marks */
	usec_t next_look;
	bool has_open_marks, is_proposing;

	node_set_t nodes; /* in maintenance, as the core was told */
	usec_t next_nodes;
};

extern const struct feature maintenance_feature[];
extern const struct kind_ops window_ops;

/* ---- windows.c ---- */

/* With the current windows. */
struct maintenance *maintenance_of(struct api *api);
bool window_selects_vm(struct api *api, const struct window *w, const char *vm);
bool window_has_node(const struct window *w, const char *node);
/* A VM's window excuses only what its guest does, and not the failure of its node. */
bool window_covers(struct api *api, const struct window *w, const struct interruption *i, usec_t now);

/* Keep the core informed of the nodes that an open window names, so that placements avoid them. */
void maintenance_follow_nodes(struct api *api);

/* ---- marks.c ---- */

bool maintenance_step(struct api *api);

#endif
