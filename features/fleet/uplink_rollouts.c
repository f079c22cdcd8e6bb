/* SPDX-License-Identifier: Apache-2.0
 * Applies and judges rollouts at a site. Each state is committed to the site's own log before it is reported:
 *   pending (the alerts are noted) -> refused | soaking -> passed | alerted
 * The site keeps the last offer of each rollout. While the hub allows it, it tries again what it could not apply. */
#include "features/fleet/uplink.h"
#include "base/backoff.h"
#include "features/fleet/files/rollout.h"
#include "features/updates/kinds/host_update.h"

#include <stdio.h>
#include <string.h>

#define RECOVERY_TIME (30 * USEC_PER_SEC) /* in addition to the soak, while objects are not ready */
#define JOB_POLL_MAX  (30 * USEC_PER_SEC)
#define RETRY_MIN     (10 * USEC_PER_SEC) /* after a refusal */
#define RETRY_MAX     (600 * USEC_PER_SEC)

/* ---- soaking ---- */

static void conclude(struct uplink *u, struct fleet_record *r, enum fleet_outcome outcome, const char *text)
{
	r->result.outcome = outcome;
	r->result.is_stuck = false;
	(void)snprintf(r->result.text, sizeof r->result.text, "%s%.380s",
		       outcome == FLEET_REFUSED   ? "refused: "
		       : outcome == FLEET_ALERTED ? "new alert: "
						  : "",
		       text);
	r->is_unproven = outcome == FLEET_REFUSED ? r->is_unproven : outcome != FLEET_PASSED;
	uplink_save(u);
	uplink_send(u, &fleet_result_type, &r->result);
}

/* The soak runs only while every object is ready. Until then, the result has the reason. False: one has failed. */
static bool watch_objects(struct uplink *u, struct fleet_record *r)
{
	struct fleet_result now = r->result;

	if (!uplink_check_objects(u, r, &now)) {
		conclude(u, r, FLEET_REFUSED, now.text);
		return false;
	}
	if (!now.text[0])
		text_fit(now.text, sizeof now.text, u->soaks[r - u->records].doubt);
	if (now.wants_permit || u->soaks[r - u->records].is_updating || u->soaks[r - u->records].awaits_turn)
		u->soaks[r - u->records].applied = clock_boottime();
	if (now.text[0] || r->result.text[0])
		u->soaks[r - u->records].began = clock_boottime();
	now.is_stuck = now.text[0] && clock_boottime() - u->soaks[r - u->records].applied >= RECOVERY_TIME;
	if (strcmp(now.text, r->result.text) != 0 || now.is_stuck != r->result.is_stuck ||
	    now.wants_permit != r->result.wants_permit) {
		r->result = now;
		uplink_send(u, &fleet_result_type, &r->result);
	}
	return true;
}

static void judge(struct uplink *u, struct fleet_record *r, const struct msgpack_object *alerts)
{
	struct soak *soak = &u->soaks[r - u->records];
	bool is_over = !r->result.text[0] && clock_boottime() - soak->began >= r->soak;
	bool is_due =
		is_over || (!r->result.wants_permit && clock_boottime() - soak->applied >= r->soak + RECOVERY_TIME);
	char text[PATH_BYTES_MAX] = "";
	enum fleet_outcome outcome = uplink_judge_alerts(r, alerts, is_due, text);

	text_fit(soak->doubt, sizeof soak->doubt, text);
	if (outcome == FLEET_PASSED && is_over && strstr(r->objects, HOST_UPDATE_KIND " "))
		uplink_find_release(u, false, r->result.version);
	if (outcome == FLEET_ALERTED || (outcome == FLEET_PASSED && is_over))
		conclude(u, r, outcome, text);
}

/* ---- offers ---- */

static void forget(struct uplink *u, struct fleet_record *r)
{
	uplink_end_replacement(u, r);
	buf_free(&u->held[r - u->records].offer);
	u->held[r - u->records] = (struct held){0};
	*r = (struct fleet_record){0};
}

/* Also forgets the rollouts that are not @listed. NULL: the list is too long. */
static struct fleet_record *find_record(struct uplink *u, uint64_t uid, const struct msgpack_object *listed)
{
	struct fleet_record *found = NULL;

	for (struct fleet_record *r = u->records; r < u->records + FLEET_ROLLOUTS_MAX; r++) {
		bool exists = false;
		uint64_t other;

		for (size_t i = 0; unpack_u64(unpack_at(listed, i), &other); i++)
			exists |= other == r->result.uid;
		if (!exists && r->result.uid)
			forget(u, r);
		if (r->result.uid == uid || (!found && !r->result.uid))
			found = r;
	}
	return found;
}

static void begin(struct uplink *u, struct fleet_record *r, const struct task *t)
{
	uplink_end_replacement(u, r);
	r->result = (struct fleet_result){.uid = t->offer.uid,
					  .digest = t->offer.digest,
					  .cause = FLEET_CAUSE_OTHER,
					  .applied = r->result.applied,
					  .applied_revision = r->result.applied_revision,
					  .held = r->result.held,
					  .is_late = t->is_correction || unpack_key(t->context, "is_late")};
	r->soak = t->offer.soak;
	r->is_applied = false;
	u->soaks[r - u->records] = (struct soak){0};
	u->held[r - u->records].compared = 0;
	uplink_save(u);
}

/* A message without documents is a fleet_terms. */
static void take_offer(struct uplink *u, const struct fleet_offer *offer)
{
	struct unpack context;
	const struct task t = {.offer = *offer, .context = fleet_open(&context, offer->context)};
	struct fleet_record *r = t.context ? find_record(u, offer->uid, unpack_key(t.context, "rollouts")) : NULL;

	if (r) {
		u->held[r - u->records].offer.len = 0;
		message_encode(&fleet_offer_type, offer, &u->held[r - u->records].offer);
		u->held[r - u->records].compared = u->soaks[r - u->records].retry_at = 0;
		r->converges = true;
		(void)unpack_u64(unpack_key(t.context, "revision"), &r->result.held);
		if (r->result.digest != offer->digest)
			begin(u, r, &t);
		else
			uplink_send(u, &fleet_result_type, &r->result);
	}
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (u->records[i].result.uid == offer->uid)
			u->held[i].allowed = offer->digest;
	unpack_free(&context);
}

static void take_offers(struct uplink *u)
{
	struct buf queue = u->offers; /* more can arrive meanwhile */
	struct fleet_result declined;
	struct fleet_offer offer;

	u->offers = (struct buf){0};
	for (size_t at = 0, used; at < queue.len; at += used) {
		CHECK(message_decode(&fleet_offer_type, queue.data + at, queue.len - at, &offer, &used) == 0);
		if (fleet_decline_offer(&offer, &declined))
			uplink_send(u, &fleet_result_type, &declined);
		else
			take_offer(u, &offer);
	}
	buf_free(&queue);
}

/* ---- applying ---- */

static void await(struct uplink *u, struct fleet_record *r, const struct err *why)
{
	struct soak *soak = &u->soaks[r - u->records];

	soak->backoff = r->stopped[0] ? 0 : backoff_next(USEC_PER_SEC, JOB_POLL_MAX, soak->backoff);
	soak->retry_at = clock_boottime() + soak->backoff;
	r->result.outcome = FLEET_PENDING;
	r->result.is_stuck = why->code != PROTO_E_NOT_YET;
	(void)snprintf(r->result.text, sizeof r->result.text, "%s%.380s", r->result.is_stuck ? "waiting: " : "",
		       why->text);
	uplink_send(u, &fleet_result_type, &r->result);
}

static void refuse(struct uplink *u, struct fleet_record *r, const struct err *why)
{
	struct soak *soak = &u->soaks[r - u->records];

	soak->backoff = backoff_next(RETRY_MIN, RETRY_MAX, soak->backoff < RETRY_MIN ? 0 : soak->backoff);
	soak->retry_at = clock_boottime() + soak->backoff;
	r->result.cause = err_is(why, FLEET_DETAIL_VALUE) ? FLEET_CAUSE_VALUE : FLEET_CAUSE_OTHER;
	if (r->result.outcome != FLEET_REFUSED || !strstr(r->result.text, why->text))
		conclude(u, r, FLEET_REFUSED, why->text);
}

/* What another rollout waits for may exist now. */
static void note_applied(struct uplink *u, struct fleet_record *r, const struct task *t)
{
	struct buf documents = {0};

	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		u->soaks[i].retry_at = 0;
	u->soaks[r - u->records] = (struct soak){.began = clock_boottime(), .applied = clock_boottime()};
	buf_append(&documents, t->offer.documents.p, t->offer.documents.n);
	buf_append(&documents, "", 1);
	r->is_applied = true;
	r->result.cause = FLEET_CAUSE_OTHER;
	r->result.applied = fleet_documents_id((char *)documents.data);
	r->result.applied_revision = r->result.held;
	buf_free(&documents);
	conclude(u, r, FLEET_SOAKING, "");
}

/* Alerts that appear while the offer waits are not its fault either. */
static void attempt(struct uplink *u, struct fleet_record *r, const struct task *t, const struct msgpack_object *alerts)
{
	struct err e = {0};
	int rc;

	if (!r->stopped[0]) {
		uplink_note_alerts(alerts, r->before);
		if (!r->is_unproven)
			uplink_note_alerts(alerts, r->tolerated);
	}
	rc = uplink_apply(u, r, t, &e);
	if (rc == PROTO_E_NOT_YET) {
		await(u, r, &e);
		return;
	}
	if (call_is_transient(rc) && rc != PROTO_E_UNREACHABLE)
		return;
	uplink_end_replacement(u, r);
	if (rc == 0)
		note_applied(u, r, t);
	else if (err_is(&e, DETAIL_REFERENCE))
		await(u, r, &e);
	else
		refuse(u, r, &e);
}

static bool is_unapplied(const struct fleet_record *r)
{
	return r->result.outcome == FLEET_PENDING ||
	       (r->result.outcome == FLEET_REFUSED && !r->is_applied && r->result.cause != FLEET_CAUSE_VALUE);
}

/* Once system disks are being replaced, the site finishes without the hub. During a rebuild, the documents would create
 * blank VMs in place of those that are yet to be restored. */
static bool is_due(const struct uplink *u, const struct fleet_record *r)
{
	const struct soak *soak = &u->soaks[r - u->records];
	usec_t now = clock_boottime();

	return r->stopped[0] ||
	       (u->hub.is_open && u->rebuild != REBUILD_ACTIVE && u->held[r - u->records].allowed == r->result.digest &&
		(now >= soak->retry_at || (r->result.wants_permit && now < soak->window_ends)));
}

/* A correction takes the same steps as a new version, but its failure is only the site's own. */
static void compare(struct uplink *u, struct fleet_record *r, struct task *t, uint64_t index)
{
	struct held *held = &u->held[r - u->records];
	char drift[REASON_BYTES_MAX];

	if (held->compared != index && uplink_find_drift(u, r, t, drift)) {
		held->compared = index;
		held->has_drift = drift[0] != '\0';
		if (!held->has_drift && held->allowed == r->result.digest && unpack_key(t->context, "prunes"))
			uplink_prune_again(u, held, drift);
		if (strcmp(drift, r->result.drift) != 0) {
			memcpy(r->result.drift, drift, sizeof drift);
			uplink_send(u, &fleet_result_type, &r->result);
		}
	}
	if (!held->has_drift || !unpack_key(t->context, "corrects") || held->allowed != r->result.digest ||
	    clock_boottime() < held->next_correction)
		return;
	held->next_correction = clock_boottime() + RETRY_MIN;
	log_info("correcting drift from rollout %s: %s", t->offer.rollout, r->result.drift);
	t->is_correction = true;
	held->has_drift = false;
	begin(u, r, t);
}

static void pursue(struct uplink *u, struct fleet_record *r, const struct msgpack_object *status)
{
	const struct buf *held = &u->held[r - u->records].offer;
	struct unpack context;
	uint64_t index = 0;
	struct task t;

	CHECK(message_decode(&fleet_offer_type, held->data, held->len, &t.offer, NULL) == 0);
	t.context = fleet_open(&context, t.offer.context);
	t.is_unproven = r->is_unproven;
	t.is_correction = r->result.is_late && r->result.applied && !unpack_key(t.context, "is_late");
	(void)unpack_u64(unpack_key(status, "applied"), &index);
	if (r->result.outcome == FLEET_PASSED)
		compare(u, r, &t, index);
	if (is_unapplied(r) && is_due(u, r))
		attempt(u, r, &t, unpack_key(status, "alerts"));
	unpack_free(&context);
}

bool uplink_step_rollouts(struct uplink *u, const struct msgpack_object *status)
{
	bool is_busy = false;

	for (struct fleet_record *r = u->records; r < u->records + FLEET_ROLLOUTS_MAX; r++) {
		bool was_updating = u->soaks[r - u->records].is_updating;

		if (r->stopped[0] && (!is_unapplied(r) || u->held[r - u->records].offer.len == 0))
			uplink_end_replacement(u, r);
		/* A host update raises alerts as it drains and reboots nodes. */
		if (r->result.outcome == FLEET_SOAKING && watch_objects(u, r) && !was_updating &&
		    !u->soaks[r - u->records].is_updating)
			judge(u, r, unpack_key(status, "alerts"));
	}
	take_offers(u);
	for (struct fleet_record *r = u->records; r < u->records + FLEET_ROLLOUTS_MAX; r++) {
		const struct held *held = &u->held[r - u->records];

		if (held->offer.len > 0)
			pursue(u, r, status);
		is_busy |= r->result.outcome == FLEET_SOAKING || r->stopped[0] ||
			   (r->result.outcome == FLEET_PENDING && held->allowed);
	}
	return is_busy;
}
