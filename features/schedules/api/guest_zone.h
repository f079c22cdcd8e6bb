/* SPDX-License-Identifier: Apache-2.0
 * Chooses the time zone of guests for a site that has not set one. Everything runs on the service loop. */
#ifndef KEDGE_SCHEDULES_GUEST_ZONE_H
#define KEDGE_SCHEDULES_GUEST_ZONE_H

#include "agent/api/vms/site_zone.h"

/* All zero at first. */
struct guest_zone {
	usec_t next_look;
	uint64_t stamp;                      /* of the VMs that @hosts reflects */
	node_set_t hosts;                    /* that run VMs with `clock: local` */
	char conflict[2 * REASON_BYTES_MAX]; /* names two of them whose zones differ, while none is recorded */
};

void guest_zone_step(struct api *api, struct guest_zone *g);

#endif
