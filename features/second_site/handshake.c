/* SPDX-License-Identifier: Apache-2.0
 * Joins a handover at the active site and a failover at the other into one planned failover (S17).
 *
 * The sites have no connection, so each job appears in its site's heartbeats, and polls the target for the other's:
 *
 *   handover                                failover
 *   reports its ID            ------>       updates the standbys, and rehearses their start
 *   waits for the answer      <------       answers that ID, with any obstacle
 *   stops and saves the VMs                 waits while that job is active, or a member is leaving
 *   ends                      ------>       takes over what was released
 *
 * An answer names the handover, so it is never older than that job. A failover that may have answered ends only after
 * it has seen the handover end, so the VMs are not stopped for a failover that has given up. Only final points start
 * them here (S5), so no heartbeat can make them run at both sites. */
#include "features/second_site/handshake.h"

#include "features/second_site/channel.h"
#include "features/second_site/health.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

constexpr usec_t POLL_MIN = 150 * USEC_PER_MS;
constexpr usec_t POLL_MAX = 2 * USEC_PER_SEC;
constexpr usec_t REPORT_DELAY = HEARTBEAT_CHECK_MAX + 2 * USEC_PER_SEC; /* until a change is in a heartbeat */
constexpr usec_t START_PATIENCE = 600 * USEC_PER_SEC;                   /* for the other site's job to appear */
constexpr usec_t SILENCE_MAX = 3600 * USEC_PER_SEC; /* of a site that is handing over, while the target works */

/* A job's view of both sites. */
struct handshake {
	struct task *task;
	struct channel *channel; /* its heartbeat is the last one that was read */
	usec_t pause;
	bool is_unreadable, has_news; /* the outcome of the last read */

	size_t n_active, n_leaving, n_standby, n_released; /* this site's members */
	bool has_conflict, has_running;

	struct peer {
		char handover[NAME_BYTES_MAX]; /* the ID of its active handover */
		bool is_recent, is_taking, has_answered, has_active, is_leaving;
		struct err obstacle; /* of a takeover there */
		struct err mismatch; /* why its handover would not suffice for a takeover here */
	} peer;
};

/* ---- this site's report ---- */

void handshake_report(const struct backups *b, const char *plan, struct heartbeat_entry *entry)
{
	char id[NAME_BYTES_MAX];
	struct backup_job job;

	if (!store_site_job(b->config.store, plan, id) || !backup_job_load(b->config.store, id, &job))
		return;
	if (job.site_action == SITE_HAND_OVER)
		memcpy(entry->handover, id, sizeof id);
	entry->is_taking = job.site_action == SITE_FAIL_OVER && job.awaits_peer;
	for (const struct task *t = b->tasks; entry->is_taking && t; t = t->next)
		if (strcmp(t->job.id, id) == 0 && !t->control.cancel && t->site->consent.handover[0]) {
			memcpy(entry->answered, t->site->consent.handover, sizeof entry->answered);
			text_fit(entry->obstacle, sizeof entry->obstacle, t->site->consent.refusal);
		}
}

int handshake_check_standbys(const struct backups *b, const struct recovery_plan_spec *plan, bool no_start,
			     struct err *e)
{
	struct site_obstacles obstacles;

	site_find_obstacles(b, plan, &obstacles);
	for (size_t i = 0; i < plan->n_members; i++) {
		struct site_health health;
		struct site_view v;

		site_view_of(b->config.store, b->config.node, plan, i, &v);
		site_find_health(b, plan, &v, obstacles.of[i], &health);
		if (health.stall.text[0])
			return err_set(e, PROTO_E_CONFLICT, "%s '%s': %s", v.noun, v.name, health.stall.text);
		if (obstacles.of[i][0] && !no_start) {
			(void)err_set(e, PROTO_E_CONFLICT, "VM '%s' would not start here: %s", v.name, obstacles.of[i]);
			return err_needs_consent(e, PROTO_E_CONFLICT, "no_start", "; correct that, or use --no-start");
		}
	}
	return 0;
}

static int show_cb(struct task *t, void *text)
{
	text_fit(t->control.waiting, sizeof t->control.waiting, text);
	return 0;
}

void handshake_show(struct task *t, const char *text)
{
	(void)!task_call(t, show_cb, (void *)text); /* the job's next step notices a closed gate */
}

/* ---- reading the other site's report ---- */

/* Returns true if the heartbeat @header is at most a few periods old. The stored report relates the two clocks (H4).
 * Without one, the heartbeat has appeared since the leader's last look. */
static bool is_recent(struct store *store, const struct site_view *v, const struct heartbeat_header *header)
{
	struct site_reports known;

	store_site_reports(store, v->row.vm, &known);
	return header->sent && (!known.heard || known.sent + backup_age(known.heard, clock_cluster()) <=
							header->sent + SITE_SILENT_PERIODS * header->period);
}

static void count_member(struct handshake *h, const struct site_view *v)
{
	h->n_active += v->state == SITE_IS_ACTIVE || v->state == SITE_IS_IN_CONFLICT;
	h->n_leaving += v->state == SITE_IS_LEAVING;
	h->n_standby += v->state >= SITE_IS_MISSING;
	h->n_released += v->state == SITE_IS_READY && v->row.is_released && !v->row.is_own;
	h->has_running |= v->state == SITE_IS_ACTIVE && !v->is_stopped;
	h->has_conflict |= v->state == SITE_IS_IN_CONFLICT;
}

/* Notes that the other site has no entry for the member @v. A plan with a selector may still find a new VM. */
static void read_absence(struct handshake *h, const struct site_view *v)
{
	if (v->state == SITE_IS_ACTIVE && h->channel->heartbeat.header.lists_all)
		(void)err_set(&h->peer.obstacle, -EINVAL, "%s '%s' is in no recovery plan; add it there", v->noun,
			      v->name);
	else if (v->state >= SITE_IS_MISSING && !v->row.is_released)
		(void)err_set(&h->peer.mismatch, -EINVAL,
			      "the other site's plan would not hand over %s '%s'; add it there", v->noun, v->name);
}

static void read_entry(struct handshake *h, const struct site_view *v, const struct heartbeat_entry *entry)
{
	bool is_answer = strcmp(entry->answered, h->task->job.id) == 0;
	bool is_active = entry->report.presence == SITE_HAS_ACTIVE;
	struct peer *p = &h->peer;

	if (entry->handover[0])
		memcpy(p->handover, entry->handover, sizeof p->handover);
	p->is_taking |= entry->is_taking;
	p->has_answered |= is_answer;
	p->has_active |= is_active;
	p->is_leaving |= entry->is_leaving;
	if (entry->obstacle[0] && is_answer)
		(void)err_set(&p->obstacle, -EINVAL, "%s", entry->obstacle);
	else if (entry->obstacle[0] && !entry->answered[0] && v->state == SITE_IS_ACTIVE && !p->obstacle.code)
		(void)err_set(&p->obstacle, -EINVAL, "%s '%s' %s", v->noun, v->name, entry->obstacle);
	if (is_active && v->state == SITE_IS_ACTIVE)
		(void)err_set(&p->mismatch, -EINVAL,
			      "%s '%s' is active at both sites, and no backup shows yet which took over; run `kedge "
			      "backup run` for it where it was taken over",
			      v->noun, v->name);
}

/* Compares the members of the job's plan with the last heartbeat. Returns -EREMOTE unless this node is the leader,
 * which writes the heartbeats. */
static int compare_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct handshake *h = arg;
	const struct heartbeat *heartbeat = &h->channel->heartbeat;
	const struct recovery_plan_spec *plan = site_current_plan(t->backups, t->job.object);

	if (!node_leads(config->node))
		return -EREMOTE;
	if (!plan)
		return err_set(&t->error, -EINVAL, "the recovery plan was deleted");
	h->channel->task.spec.source.key = repository_key(plan->target, "");
	memcpy(h->channel->peer, plan->peer, sizeof h->channel->peer);
	h->n_active = h->n_leaving = h->n_standby = h->n_released = 0;
	h->has_conflict = h->has_running = false;
	h->peer = (struct peer){0};
	for (size_t i = 0; i < plan->n_members; i++) {
		const struct heartbeat_entry *entry;
		struct site_view v;

		site_view_of(config->store, config->node, plan, i, &v);
		entry = heartbeat_entry_of(heartbeat, v.row.vm, channel_identity(&v.row));
		count_member(h, &v);
		h->peer.is_recent |= entry && is_recent(config->store, &v, &heartbeat->header);
		if (entry)
			read_entry(h, &v, entry);
		else
			read_absence(h, &v);
	}
	return 0;
}

/* The caller passes @ret to end() in any case. */
static int begin(struct task *t, struct handshake *ret)
{
	*ret = (struct handshake){.task = t, .channel = channel_borrow(t)};
	return task_call(t, compare_cb, ret);
}

static void end(struct handshake *h)
{
	channel_return(h->channel);
	handshake_show(h->task, "");
}

/* Reads the newest heartbeat, after a pause that grows while there is no other. A failure leaves the previous one. */
static int look(struct handshake *h)
{
	usec_t known = h->channel->heartbeat.header.sent;
	int rc = task_sleep(h->task, h->pause);

	if (rc < 0)
		return rc;
	h->is_unreadable = channel_peek(h->channel) < 0;
	h->has_news = h->channel->heartbeat.header.sent != known;
	h->pause = h->has_news || !h->pause ? POLL_MIN : h->pause + h->pause / 16;
	if (h->pause > POLL_MAX)
		h->pause = POLL_MAX;
	return task_call(h->task, compare_cb, h);
}

/* ---- the handover ---- */

/* Polls until the other site has answered, or has no failover that could. */
static int await_answer(struct handshake *h)
{
	usec_t began = clock_boottime(), patience = h->task->spec.awaits_peer ? START_PATIENCE : REPORT_DELAY;
	int rc;

	while ((rc = look(h)) == 0 && !h->peer.has_answered) {
		bool is_preparing = h->peer.is_taking && h->peer.is_recent;

		if (is_preparing) {
			began = clock_boottime();
			patience = REPORT_DELAY;
		} else if (clock_boottime() >= began + patience ||
			   (!h->task->spec.awaits_peer && !h->peer.obstacle.code)) {
			break;
		}
		if (is_preparing || h->task->spec.awaits_peer)
			handshake_show(h->task, "waiting for the other site to prepare its failover");
	}
	return rc;
}

static int judge_answer(struct handshake *h, bool warns)
{
	struct task *t = h->task;

	if (h->peer.has_answered && h->peer.obstacle.code)
		return err_set(&t->error, -EINVAL, "the failover reports: %s", h->peer.obstacle.text);
	if (!h->peer.has_answered && t->spec.awaits_peer)
		return err_set(&t->error, -EINVAL, "no failover at the other site has answered (kedge job ls there)");
	if (h->peer.obstacle.code)
		return err_set(&t->error, -EINVAL, "the other site reports an obstacle (--force ignores it): %s",
			       h->peer.obstacle.text);
	if (warns && !h->peer.is_recent)
		task_warn(t, "the other site has not reported recently, so its standbys were not checked");
	return 0;
}

/* Once a member is leaving, only the rest of the handover lets either site run all of them. A site in conflict gives
 * way to one that runs them already, and one that runs none of them loses nothing. */
int handshake_await_consent(struct task *t, bool warns)
{
	struct handshake h;
	int rc;

	if (t->spec.site_action != SITE_HAND_OVER || t->spec.accept_loss)
		return 0;
	rc = begin(t, &h);
	if (rc == 0 && h.n_active > 0 && h.n_leaving == 0 &&
	    (t->spec.awaits_peer || (h.has_running && !h.has_conflict))) {
		rc = await_answer(&h);
		if (rc == 0)
			rc = judge_answer(&h, warns);
	}
	end(&h);
	return rc;
}

/* ---- the failover ---- */

struct answering {
	struct handshake h;
	struct err refusal; /* once set, it stays */
	bool has_met;       /* the other site was seen handing over */
	bool was_active;    /* it was seen with active members */
	usec_t end;
};

/* Checks the standbys, and answers the handover that the other site reports. */
static int answer_cb(struct task *t, void *arg)
{
	struct answering *a = arg;
	const struct peer *p = &a->h.peer;
	const struct recovery_plan_spec *plan = site_current_plan(t->backups, t->job.object);

	if (!a->refusal.code && p->handover[0] && !p->is_leaving)
		a->refusal = p->mismatch;
	if (!a->refusal.code && plan && !p->is_leaving && p->has_active)
		(void)!handshake_check_standbys(t->backups, plan, t->spec.no_start, &a->refusal);
	memcpy(t->site->consent.handover, p->handover, sizeof t->site->consent.handover);
	text_fit(t->site->consent.refusal, sizeof t->site->consent.refusal, a->refusal.text);
	return 0;
}

/* Returns true if the other site has sent a heartbeat, and has no active member in it. */
static bool is_peer_idle(const struct handshake *h)
{
	return h->channel->heartbeat.header.sent && !h->peer.has_active;
}

/* Returns true if the other site has ended a handover. That of an earlier release shows only in the members' roles. */
static bool has_handover_ended(const struct answering *a)
{
	const struct handshake *h = &a->h;

	if (a->has_met || (h->n_released > 0 && h->n_released == h->n_standby))
		return true;
	return is_peer_idle(h) && (a->was_active || h->n_released > 0);
}

/* Returns true if no handover is left to wait for. A job that may have answered, also in an earlier attempt, needs a
 * heartbeat to know that. */
static bool is_over(struct answering *a)
{
	const struct handshake *h = &a->h;
	bool is_handing_over = h->peer.handover[0] || h->peer.is_leaving;
	usec_t now = clock_boottime();

	a->has_met |= is_handing_over;
	a->was_active |= h->peer.has_active;
	if (h->is_unreadable && (a->has_met || h->task->job.attempt > 1))
		return false;
	if (!is_handing_over && has_handover_ended(a))
		return true;
	if (is_handing_over && h->has_news)
		a->end = now + SILENCE_MAX;
	else if (!is_handing_over && (a->refusal.code || is_peer_idle(h)) && a->end > now + REPORT_DELAY)
		a->end = now + REPORT_DELAY;
	return now >= a->end;
}

static int conclude(struct answering *a, bool *ret_is_handed_over)
{
	const struct handshake *h = &a->h;
	struct err *e = &h->task->error;

	if (h->peer.handover[0] || h->peer.is_leaving)
		return err_set(
			e, -EINVAL,
			"the other site has stopped reporting during its handover; if it is lost, use --unplanned");
	*ret_is_handed_over = h->n_released > 0 || is_peer_idle(h);
	if (*ret_is_handed_over || !(a->refusal.code || h->peer.mismatch.code))
		return 0;
	return err_set(e, -EINVAL, "nothing was stopped at the other site: %s",
		       a->refusal.code ? a->refusal.text : h->peer.mismatch.text);
}

int handshake_await_handover(struct task *t, struct err refusal, bool *ret_is_handed_over)
{
	struct answering a = {.refusal = refusal, .end = clock_boottime() + START_PATIENCE};
	int rc = begin(t, &a.h);

	while (rc == 0 && (rc = look(&a.h)) == 0 && (rc = task_call(t, answer_cb, &a)) == 0 && !is_over(&a))
		handshake_show(t, a.has_met ? "waiting for the other site to stop and save the VMs"
					    : "waiting for a handover at the other site");
	if (rc == 0)
		rc = conclude(&a, ret_is_handed_over);
	end(&a.h);
	return rc;
}
