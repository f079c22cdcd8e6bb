/* SPDX-License-Identifier: Apache-2.0
 * Applies and judges rollouts at a site. Each state is committed to the site's own log before it is reported:
 *   pending (the alerts are noted) -> refused | soaking -> passed | alerted */
#include "features/fleet/uplink.h"
#include "base/backoff.h"
#include "features/fleet/files/rollout.h"
#include "features/policy/kinds/policy.h"
#include "features/updates/kinds/host_update.h"
#include "proto/effects.h"

#include <stdio.h>
#include <string.h>

#define RECOVERY_TIME (30 * USEC_PER_SEC) /* in addition to the soak, while objects are not ready */
#define JOB_POLL_MAX  (30 * USEC_PER_SEC)
#define MARK_BYTES    10

struct alert_id {
	char code[NAME_BYTES_MAX], object[NAME_BYTES_MAX];
};

static void write_mark(const struct alert_id *key, char ret[MARK_BYTES])
{
	(void)snprintf(ret, MARK_BYTES, "%08x ", crc32c(0, key, sizeof *key));
}

/* False: the alert is about the fleet itself, or a scan has only revealed it. */
static bool mark_of(const struct msgpack_object *alert, char ret[MARK_BYTES])
{
	struct alert_id key = {0};

	(void)unpack_str(unpack_key(alert, "code"), key.code, sizeof key.code);
	(void)unpack_str(unpack_key(alert, "object"), key.object, sizeof key.object);
	write_mark(&key, ret);
	return strncmp(key.code, "fleet-", strlen("fleet-")) != 0 &&
	       strncmp(key.code, "vulnerabilities-", strlen("vulnerabilities-")) != 0;
}

/* Alerts that do not fit will count as new. */
static void note_alerts(const struct msgpack_object *alerts, char ret[FLEET_ALERT_SET_BYTES])
{
	ret[0] = '\0';
	for (size_t i = 0; i < unpack_count(alerts) && strlen(ret) + MARK_BYTES <= FLEET_ALERT_SET_BYTES; i++)
		(void)mark_of(unpack_at(alerts, i), ret + strlen(ret));
}

static void conclude(struct uplink *u, struct fleet_record *r, enum fleet_outcome outcome, const char *text)
{
	if (outcome != FLEET_SOAKING)
		r->objects[0] = '\0';
	r->result.outcome = outcome;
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
	if (now.wants_permit || u->soaks[r - u->records].is_updating)
		u->soaks[r - u->records].applied = clock_boottime();
	if (now.text[0] || r->result.text[0])
		u->soaks[r - u->records].began = clock_boottime();
	if (strcmp(now.text, r->result.text) != 0 || now.wants_permit != r->result.wants_permit) {
		r->result = now;
		uplink_send(u, &fleet_result_type, &r->result);
	}
	return true;
}

/* An alert that an earlier version caused has until the end of the soak to clear. One that the cluster has not recorded
 * yet may be transient, and extends the soak. */
static void judge(struct uplink *u, struct fleet_record *r, const struct msgpack_object *alerts)
{
	bool is_over = !r->result.text[0] && clock_boottime() - u->soaks[r - u->records].began >= r->soak,
	     is_clean = true;
	bool is_due = is_over || (!r->result.wants_permit &&
				  clock_boottime() - u->soaks[r - u->records].applied >= r->soak + RECOVERY_TIME);

	for (size_t i = 0; i < unpack_count(alerts); i++) {
		const struct msgpack_object *alert = unpack_at(alerts, i);
		char mark[MARK_BYTES], text[PATH_BYTES_MAX] = "";

		if (!mark_of(alert, mark) || (strstr(r->before, mark) && (!is_due || strstr(r->tolerated, mark))))
			continue;
		is_clean = false;
		if (unpack_is_str(unpack_key(alert, "since"))) {
			(void)unpack_str(unpack_key(alert, "text"), text, sizeof text);
			conclude(u, r, FLEET_ALERTED, text);
			return;
		}
	}
	if (is_over && is_clean)
		conclude(u, r, FLEET_PASSED, "");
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
			*r = (struct fleet_record){0};
		if (r->result.uid == uid || (!found && !r->result.uid))
			found = r;
	}
	return found;
}

/* A policy of the rollout only reveals violations, so its alert is no fault. */
static void accept_policies(const struct msgpack_object *changes, char marks[FLEET_ALERT_SET_BYTES])
{
	for (size_t i = 0; i < unpack_count(changes) && strlen(marks) + MARK_BYTES <= FLEET_ALERT_SET_BYTES; i++) {
		struct alert_id key = {.code = "policy-violated"};
		char kind[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_at(changes, i), "kind"), kind, sizeof kind);
		(void)unpack_str(unpack_key(unpack_at(changes, i), "name"), key.object, sizeof key.object);
		if (strcmp(kind, policy_kind.name) == 0)
			write_mark(&key, marks + strlen(marks));
	}
}

static bool is_host_update(const struct msgpack_object *object)
{
	char kind[NAME_BYTES_MAX];

	return unpack_str(unpack_key(object, "kind"), kind, sizeof kind) && strcmp(kind, HOST_UPDATE_KIND) == 0;
}

static bool has_host_update(const struct msgpack_object *changes)
{
	for (size_t i = 0; i < unpack_count(changes); i++)
		if (is_host_update(unpack_at(changes, i)))
			return true;
	return false;
}

/* An earlier host update cannot undo a later one, and would install it again. False: no document is left. */
static bool omit_host_updates(struct pack *p)
{
	const struct msgpack_object *all, *doc;
	struct buf rendered;
	struct unpack u;
	bool has_any = false;

	pack_end(p);
	rendered = *p->out;
	*p->out = (struct buf){0};
	*p = (struct pack){.out = p->out};
	all = fleet_open(&u, fleet_view(&rendered));
	pack_map(p);
	pack_key(p, "documents");
	pack_array(p);
	for (size_t i = 0; (doc = unpack_at(unpack_key(all, "documents"), i)); i++)
		if (!is_host_update(doc)) {
			pack_copy(p, doc);
			has_any = true;
		}
	pack_end(p);
	if (has_any) {
		pack_key(p, "files");
		pack_copy(p, unpack_key(all, "files"));
	}
	unpack_free(&u);
	buf_free(&rendered);
	return has_any;
}

static const struct msgpack_object *submit(struct uplink *u, const struct fleet_offer *offer,
					   const struct msgpack_object *context, bool is_dry_run,
					   struct uplink_answer *ret)
{
	char user[2 * NAME_BYTES_MAX];
	struct buf params = {0};
	struct pack p = {.out = &params};

	*ret = (struct uplink_answer){0};
	pack_map(&p);
	if (fleet_render(offer->documents, unpack_key(context, "values"), &p, &ret->error) < 0)
		ret->error.code = PROTO_E_INVALID;
	if (ret->error.code || (unpack_key(context, "is_revert") && !omit_host_updates(&p))) {
		buf_free(&params);
		return NULL;
	}
	call_pack(&p, ARGS(ARG_IF(is_dry_run, ARG_BOOL("dry_run", true)), ARG_NEW_SESSION));
	(void)snprintf(user, sizeof user, "rollout:%s", offer->rollout);
	return uplink_call(u, user, NET_ROLE_ADMIN, "resource.apply", &p, ret);
}

/* A host update and a container's new image take effect with the apply, so the whole offer needs a permit. */
static int check_window(struct uplink *u, struct fleet_record *r, const struct fleet_offer *offer,
			const struct msgpack_object *context, struct err *e)
{
	char text[sizeof EFFECT_TEXT_NEW_IMAGE], vm[NAME_BYTES_MAX] = "";
	const struct msgpack_object *effects, *effect;
	struct uplink_answer answer;

	r->result.wants_permit = false;
	if (!unpack_key(context, "has_window"))
		return 0;
	effects = unpack_key(submit(u, offer, context, true, &answer), "effects");
	r->result.wants_permit = has_host_update(unpack_key(answer.opened.root, "changes"));
	for (size_t i = 0; (effect = unpack_at(effects, i)); i++)
		if (unpack_str(unpack_key(effect, "text"), text, sizeof text) &&
		    strcmp(text, EFFECT_TEXT_NEW_IMAGE) == 0)
			r->result.wants_permit = unpack_str(unpack_key(effect, "name"), vm, sizeof vm);
	*e = answer.error;
	uplink_answer_free(&answer);
	if (r->result.wants_permit && clock_boottime() >= u->soaks[r - u->records].permit_ends)
		return vm[0] ? err_set(e, PROTO_E_NOT_YET, "vm %s: its new image needs a restart", vm)
			     : err_set(e, PROTO_E_NOT_YET, "the hosts have to be updated");
	return e->code;
}

static int apply(struct uplink *u, struct fleet_record *r, const struct fleet_offer *offer,
		 const struct msgpack_object *context, struct err *e)
{
	const struct msgpack_object *changes;
	struct uplink_answer answer;

	if (check_window(u, r, offer, context, e) < 0)
		return e->code;
	changes = unpack_key(submit(u, offer, context, false, &answer), "changes");
	accept_policies(changes, r->before);
	accept_policies(changes, r->tolerated);
	if (!uplink_note_objects(r, changes))
		(void)err_set(&answer.error, PROTO_E_TOO_MANY,
			      "applied, but too many objects to check: split the rollout");
	*e = answer.error;
	uplink_answer_free(&answer);
	return e->code;
}

/* Is a later version of the first offer's rollout in the queue? */
static bool is_superseded(const struct buf *offers, uint64_t uid)
{
	struct fleet_offer offer;

	for (size_t at = 0, used; at < offers->len; at += used) {
		CHECK(message_decode(&fleet_offer_type, offers->data + at, offers->len - at, &offer, &used) == 0);
		if (at > 0 && offer.uid == uid)
			return true;
	}
	return false;
}

static void await_job(struct uplink *u, struct fleet_record *r, const char *why)
{
	struct soak *soak = &u->soaks[r - u->records];

	soak->backoff = backoff_next(USEC_PER_SEC, JOB_POLL_MAX, soak->backoff);
	soak->retry_at = clock_boottime() + soak->backoff;
	text_fit(r->result.text, sizeof r->result.text, why);
	uplink_send(u, &fleet_result_type, &r->result);
}

/* Alerts that appear while the offer waits for its window are not its fault either. */
static void begin(struct uplink *u, struct fleet_record *r, const struct fleet_offer *offer,
		  const struct msgpack_object *alerts)
{
	bool is_new = r->result.digest != offer->digest;

	r->result = (struct fleet_result){.uid = offer->uid, .digest = offer->digest, .cause = FLEET_CAUSE_OTHER};
	r->soak = offer->soak;
	note_alerts(alerts, r->before);
	if (!r->is_unproven)
		note_alerts(alerts, r->tolerated);
	if (!is_new)
		return;
	u->soaks[r - u->records].permit_ends = 0;
	uplink_save(u);
}

/* False: try again. The hub repeats an offer that needs a permit, so that one does not hold up the queue. */
static bool take_offer(struct uplink *u, const struct fleet_offer *offer, const struct msgpack_object *context,
		       const struct msgpack_object *alerts)
{
	struct fleet_record *r = find_record(u, offer->uid, unpack_key(context, "rollouts"));
	struct err e = {0};
	int rc;

	if (!r || (r->result.digest == offer->digest && r->result.outcome != FLEET_PENDING))
		return true;
	if (r->result.digest != offer->digest || r->result.wants_permit) {
		begin(u, r, offer, alerts);
	} else if (clock_boottime() < u->soaks[r - u->records].retry_at) {
		return is_superseded(&u->offers, offer->uid);
	}
	rc = apply(u, r, offer, context, &e);
	if (rc == PROTO_E_NOT_YET) {
		await_job(u, r, e.text);
		return r->result.wants_permit;
	}
	r->result.wants_permit = false;
	if (call_is_transient(rc) && rc != PROTO_E_UNREACHABLE)
		return false;
	u->soaks[r - u->records] = (struct soak){.began = clock_boottime(), .applied = clock_boottime()};
	r->result.cause = err_is(&e, FLEET_DETAIL_VALUE) ? FLEET_CAUSE_VALUE : FLEET_CAUSE_OTHER;
	conclude(u, r, rc < 0 ? FLEET_REFUSED : FLEET_SOAKING, e.text);
	return true;
}

bool uplink_step_rollouts(struct uplink *u, const struct msgpack_object *status)
{
	const struct msgpack_object *alerts = unpack_key(status, "alerts");
	struct fleet_offer offer;
	struct buf copy = {0}; /* the queue can grow meanwhile */
	struct unpack context;
	bool is_soaking = false;
	size_t used;

	for (struct fleet_record *r = u->records; r < u->records + FLEET_ROLLOUTS_MAX; r++)
		if (r->result.outcome == FLEET_SOAKING) {
			bool was_updating = u->soaks[r - u->records].is_updating;

			/* A host update raises alerts as it drains and reboots nodes. */
			if (watch_objects(u, r) && !was_updating && !u->soaks[r - u->records].is_updating)
				judge(u, r, alerts);
			is_soaking = true;
		}
	if (u->offers.len == 0)
		return is_soaking;
	buf_append(&copy, u->offers.data, u->offers.len);
	CHECK(message_decode(&fleet_offer_type, copy.data, copy.len, &offer, &used) == 0);
	if (take_offer(u, &offer, fleet_open(&context, offer.context), alerts))
		buf_consume(&u->offers, used);
	unpack_free(&context);
	buf_free(&copy);
	return true;
}
