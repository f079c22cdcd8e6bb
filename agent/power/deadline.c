/* SPDX-License-Identifier: Apache-2.0
 * When a rolling reboot or an update has spent too long on one node. */
#include "agent/power/deadline.h"

void power_progress_note(struct power_progress *p, uint64_t unsynced_bytes, bool is_migrating, usec_t elapsed)
{
	if (is_migrating || unsynced_bytes < p->unsynced_bytes)
		p->advanced = elapsed;
	p->unsynced_bytes = unsynced_bytes;
}

bool power_is_overdue(const struct power_progress *p, bool is_update, usec_t duration, usec_t elapsed)
{
	usec_t usual = (is_update ? POWER_UPDATE_SEC_USUAL : POWER_REBOOT_SEC_USUAL) * USEC_PER_SEC;

	if (duration != usual)
		return elapsed >= duration;
	return elapsed >= p->advanced + duration || elapsed >= POWER_DEADLINE_SEC_MAX * USEC_PER_SEC;
}
