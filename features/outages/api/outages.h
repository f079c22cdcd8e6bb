/* SPDX-License-Identifier: Apache-2.0
 * What the files of this directory share. */
#ifndef KEDGE_OUTAGES_API_OUTAGES_H
#define KEDGE_OUTAGES_API_OUTAGES_H

#include "agent/api/feature.h"
#include "features/outages/watch.h"

/* Only the core loop uses it. */
struct outages {
	struct port_history history;
	struct solitude solitude;
	bool is_busy, is_closed;
	bool had_lease, has_reset;
	usec_t next_sample;
};

extern const struct feature outages_feature[];

/* ---- own_ports.c: the hooks of the core loop ---- */

void own_ports_step(struct api *api);
bool own_ports_report(struct api *api, struct pack *p);
void own_ports_close(struct api *api);

#endif
