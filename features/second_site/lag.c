/* SPDX-License-Identifier: Apache-2.0
 * Computes a member's replication lag from its row. */
#include "features/second_site/lag.h"

#include <stdio.h>

#define TENTH  (USEC_PER_SEC / 10)
#define MINUTE (60 * USEC_PER_SEC)

bool site_is_applying(const struct site_view *v)
{
	return v->state == SITE_IS_SYNCING && v->row.deltas.applying[0] && !v->row.error[0];
}

/* Returns the time up to which the standby has the member's writes, or 0 if that is unknown. It is unknown after a test
 * or a failed update, because the disks then continue from a backup that may be older. */
static usec_t instant_of(const struct site_view *v, bool *ret_is_estimate)
{
	const struct site_vm *row = &v->row;

	if (v->state == SITE_IS_ACTIVE)
		return row->term == 0 || row->sending.current >= row->since ? row->sending.current : 0;
	if (v->state != SITE_IS_READY && !site_is_applying(v))
		return 0;
	*ret_is_estimate = !row->deltas.current;
	return row->deltas.current ? row->deltas.current : row->point_time;
}

struct site_lag site_lag(usec_t rpo, const struct site_view *v, usec_t now)
{
	const struct site_vm *row = &v->row;
	bool follows = v->exists && row->role == SITE_STANDBY && !row->is_own && !row->is_released;
	struct site_lag lag = {.applies = follows || (v->state == SITE_IS_ACTIVE && rpo)};
	usec_t instant = lag.applies ? instant_of(v, &lag.is_estimate) : 0;

	lag.is_known = instant > 0 && instant <= now;
	if (!lag.is_known)
		instant = row->deltas.current > row->since ? row->deltas.current : row->since;
	lag.duration = instant < now ? now - instant : 0;
	return lag;
}

const char *site_loss(const struct site_view *v, usec_t now, char ret[SITE_LOSS_BYTES])
{
	const struct site_lag lag = site_lag(0, v, now);
	unsigned long long tenths = (lag.duration + TENTH - 1) / TENTH, minutes = (lag.duration + MINUTE - 1) / MINUTE;
	char amount[32];

	if (!lag.is_known)
		return NULL;
	if (minutes <= 2)
		(void)snprintf(amount, sizeof amount, "%llu.%llu s", tenths / 10, tenths % 10);
	else
		(void)snprintf(amount, sizeof amount, "%llu min", minutes);
	(void)snprintf(ret, SITE_LOSS_BYTES, "at most the last %s of writes%s", amount,
		       lag.is_estimate ? ", if the sites' clocks agree" : "");
	return ret;
}
