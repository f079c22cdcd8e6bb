/* SPDX-License-Identifier: Apache-2.0
 * When a rolling reboot or an update has spent too long on one node. The default deadline runs from the last progress,
 * and any other from the start. Times are relative to that start. [any] */
#ifndef KEDGE_POWER_DEADLINE_H
#define KEDGE_POWER_DEADLINE_H

#include "base/base.h"

#define POWER_REBOOT_SEC_USUAL 3600
#define POWER_UPDATE_SEC_USUAL 7200 /* the default of a host update's deadline */
#define POWER_DEADLINE_SEC_MAX (UINT64_C(7) * 24 * 3600)

struct power_progress {
	uint64_t unsynced_bytes;
	usec_t advanced;
};

/* A running migration is progress, because its source gives up one that stalls. */
void power_progress_note(struct power_progress *p, uint64_t unsynced_bytes, bool is_migrating, usec_t elapsed);

bool power_is_overdue(const struct power_progress *p, bool is_update, usec_t duration, usec_t elapsed);

#endif
