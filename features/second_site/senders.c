/* SPDX-License-Identifier: Apache-2.0
 * Keeps a delta sender running for each active member whose primary is this node, and coordinates the senders with the
 * members' backups. */
#include "features/second_site/sender.h"

#include "base/backoff.h"

#include <string.h>

#define POINTS_APART (2 * USEC_PER_SEC)
#define BACKOFF_MAX  (300 * USEC_PER_SEC)
#define REPAIR_FIRST (8 * USEC_PER_SEC)
#define REPAIR_MAX   (900 * USEC_PER_SEC)
#define AWAIT_FOR    (10 * USEC_PER_SEC)
#define AWAIT_POLL   (50 * USEC_PER_MS)

static bool senders_manage(const struct task *t)
{
	return t->run == sender_run;
}

/* Returns this node's sender for the repository @key, or NULL. */
static struct sender *find_sender(const struct backups *b, const struct repository_key *key)
{
	for (struct task *t = b->tasks; t; t = t->next)
		if (senders_manage(t) && strcmp(t->spec.source.key.uuid, key->uuid) == 0 &&
		    strcmp(t->spec.source.key.target, key->target) == 0)
			return CONTAINER_OF(t, struct sender, task);
	return NULL;
}

/* ---- starting and cancelling senders ---- */

/* Initializes in @ret the sender that @member needs on this node. Returns false if it needs none. */
static bool init_sender(const struct backups *b, const struct recovery_plan_spec *plan, const char *member,
			struct sender *ret)
{
	const struct backups_config *config = &b->config;
	struct store_resource target;
	struct site_view v;

	if (!plan || !plan->rpo || site_node(config->store, config->node, member) != config->self ||
	    !store_resource(config->store, BACKUP_TARGET_KIND, plan->target, &target))
		return false;
	site_view_load(config->store, config->node, member, &v);
	*ret = (struct sender){.task = {.run = sender_run,
					.is_managed = true,
					.spec.source = site_source(config->store, plan->target, &v.row)},
			       .period = plan->rpo / DELTAS_PER_RPO,
			       .idle_period = plan->rpo / HEARTBEATS_PER_RPO,
			       .peer_time = USEC_INFINITY,
			       .term = v.row.term,
			       .target_revision = target.revision};
	text_fit(ret->task.spec.source.cluster, sizeof ret->task.spec.source.cluster, config->cluster);
	text_fit(ret->task.job.object, sizeof ret->task.job.object, member);
	memcpy(ret->peer, plan->peer, sizeof ret->peer);
	return v.exists && v.row.role <= SITE_LEAVING;
}

/* Returns true if the sender @s is still needed, and its plan, term and target are unchanged. */
static bool is_current(const struct backups *b, const struct site_plans *plans, const struct sender *s)
{
	const char *member = s->task.job.object;
	struct sender wanted;

	return init_sender(b, site_plan_of(plans, member), member, &wanted) &&
	       find_sender(b, &wanted.task.spec.source.key) == s && wanted.period == s->period &&
	       wanted.term == s->term && wanted.target_revision == s->target_revision &&
	       strcmp(wanted.peer, s->peer) == 0;
}

void senders_listen(struct backups *b)
{
	for (struct task *t = b->tasks; t; t = t->next) {
		struct sender *s = senders_manage(t) ? CONTAINER_OF(t, struct sender, task) : NULL;
		struct site_reports reports;

		if (!s)
			continue;
		store_site_reports(b->config.store, t->job.object, &reports);
		/* Ignore the first heartbeat: it predates the sender, and may have the time of a former peer. */
		if (reports.sent != s->peer_time)
			s->heard = reports.sent && s->peer_time != USEC_INFINITY ? clock_boottime() : 0;
		s->peer_time = reports.sent;
	}
}

void senders_step(struct backups *b, const struct site_plans *plans)
{
	struct sender wanted;

	for (struct task *t = b->tasks; t; t = t->next)
		if (senders_manage(t) && !is_current(b, plans, CONTAINER_OF(t, struct sender, task)))
			t->control.cancel = true;
	for (const struct recovery_plan_spec *plan = plans->v; plans->n > 0 && plan < plans->v + plans->n; plan++)
		for (size_t i = 0; plan->rpo && i < plan->n_members; i++)
			if (site_plan_of(plans, plan->members[i]) == plan &&
			    init_sender(b, plan, plan->members[i], &wanted) &&
			    !find_sender(b, &wanted.task.spec.source.key))
				task_start(b, memcpy(xcalloc(1, sizeof wanted), &wanted, sizeof wanted));
	senders_listen(b);
}

/* ---- coordination with backups ---- */

/* Returns the minimum time between backups that the sender requests. It grows while they do not repair the deltas (D6),
 * because many backups would crowd out the history and hide ransomware from the check. */
static usec_t backup_interval(const struct sender *s)
{
	return s->repairs > 1 ? backoff_delay(REPAIR_FIRST, REPAIR_MAX, s->repairs - 2) : POINTS_APART;
}

bool senders_want_point(const struct backups *b, const struct repository_key *key)
{
	const struct sender *s = find_sender(b, key);
	const struct store_repository *row = s ? backup_plan_row(&b->plan, key) : NULL;

	return s && s->wants_point > row->newest &&
	       backup_age(row->attempted, clock_cluster()) >=
		       backup_interval(s) + backoff_delay(USEC_PER_SEC, BACKOFF_MAX, row->failures);
}

/* Returns the last chain number committed to the row of the member that @source backs up. Returns 0 if there is none,
 * or if the target is the built-in storage. */
static uint64_t recorded_chain(const struct backups *b, const struct backup_source *source)
{
	struct store_volume v;
	char member[NAME_BYTES_MAX], id[VOLUME_NAME_ID];
	struct site_vm row;

	memcpy(member, source->vm, sizeof member);
	site_volume_id(b->config.store, source->key.uuid, id);
	if (subject_kind(source->key.uuid) == SUBJECT_VOLUME && store_volume_by_id(b->config.store, id, &v))
		site_volume_member(v.name, member);
	store_site_vm(b->config.store, member, &row);
	return store_target_is_builtin(source->key.target) ? 0 : row.sending.chain;
}

uint64_t senders_first_chain(const struct backups *b, const struct backup_source *source)
{
	uint64_t chain = recorded_chain(b, source);

	return chain && !find_sender(b, &source->key) ? chain + 1 : chain;
}

void senders_place_point(const struct task *t, struct repository_delta *ret)
{
	struct sender *s = find_sender(t->backups, &t->spec.source.key);
	struct store_repository row;

	*ret = (struct repository_delta){.chain = recorded_chain(t->backups, &t->spec.source), .number = DELTAS_ENDED};
	if (s && s->chain && s->chain >= ret->chain) {
		ret->chain = s->chain;
		ret->number = s->placed = s->marked;
		s->is_urgent = true;
	}
	if (ret->chain && store_repository(t->backups->config.store, &t->spec.source.key, &row))
		memcpy(ret->newest, row.newest_point, sizeof ret->newest);
}

void senders_compare_skipped(const struct task *t, uint32_t skipped, struct repository_delta *place)
{
	const struct sender *s = find_sender(t->backups, &t->spec.source.key);

	if (!s || s->chain != place->chain || s->skipped != skipped)
		place->number = DELTAS_ENDED;
}

/* Returns CALL_YES if the sender has yet to upload the first delta after the position @arg. */
static int is_pending_cb(struct task *t, void *arg)
{
	const struct sender *s = find_sender(t->backups, &t->spec.source.key);
	const struct repository_delta *place = arg;

	return s && s->chain == place->chain && place->number != DELTAS_ENDED && s->sent <= place->number ? CALL_YES
													  : 0;
}

void senders_await(struct task *t, const struct repository_delta *place)
{
	struct repository_delta copy = *place;
	usec_t end = clock_boottime() + AWAIT_FOR;

	while (place->chain && t->is_site_pass && task_call(t, is_pending_cb, &copy) == CALL_YES &&
	       clock_boottime() < end && task_sleep(t, AWAIT_POLL) == 0)
		continue;
}
