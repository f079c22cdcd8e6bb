/* SPDX-License-Identifier: Apache-2.0
 * Stores and evaluates the pauses of backup policies. */
#include "features/backup/pause.h"

#define F(kind, field) MESSAGE_FIELD(struct backup_pause, kind, field)
static const struct message_field fields[] = {F(U64, since), F(U64, until), F(STR, by), F(STR, reason)};
static const struct message_type pause_type = {0, "backup_pause", sizeof(struct backup_pause), ARRAY_LEN(fields),
					       fields};

void backup_pause_load(struct store *store, const char *policy, struct backup_pause *ret)
{
	store_status_load(store, BACKUP_POLICY_KIND, policy, &pause_type, ret);
}

void backup_pause_pack(const struct backup_pause *pause, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_map(&p);
	pack_kv_u64(&p, "since", pause->since);
	pack_kv_u64(&p, "until", pause->until);
	pack_kv_str(&p, "by", pause->by);
	pack_kv_str(&p, "reason", pause->reason);
	pack_end(&p);
}

usec_t backup_pause_end(const struct backup_pause *pause, usec_t wall)
{
	return wall < pause->until && backup_age(pause->since, wall) != USEC_INFINITY ? pause->until : 0;
}

usec_t backup_pause_overlap(const struct backup_pause *pause, usec_t since, usec_t wall)
{
	usec_t first = pause->since > since ? pause->since : since, last = pause->until < wall ? pause->until : wall;

	return last > first ? last - first : 0;
}

usec_t backup_paused_until(const struct backup_plan *plan, const struct backup_duty *duty, usec_t wall)
{
	usec_t first = USEC_INFINITY;

	CHECK(duty->policies); /* so there is an end */
	for (size_t i = 0; i < plan->n_policies; i++)
		if (duty->policies >> i & 1 && backup_pause_end(&plan->policies[i].pause, wall) < first)
			first = backup_pause_end(&plan->policies[i].pause, wall);
	return first;
}
