/* SPDX-License-Identifier: Apache-2.0
 * Drives rollouts. The log has only the state and the ring of each; sites remember their own results. Documents and
 * permits are sent to a ring only after the log has opened it, and no longer once any site has reported a failure. */
#include "features/fleet/hub.h"

#include "features/fleet/files/rollout.h"
#include "base/mask.h"

#include <string.h>

/* The sites of a rollout, besides its rings. */
struct census {
	struct rollout_status status;
	struct err failure, notice; /* the latter about a site that lacks a value or, preferably, delays its ring */
	struct err excuse;          /* about a failure that does not stop it */
	char absent[FLEET_RINGS_MAX + 1][NAME_BYTES_MAX]; /* an offline site of each ring; preferably an awaited one */
	uint32_t failed, passed;
	uint32_t stalled[FLEET_RINGS_MAX + 1]; /* busy sites that are stuck or have vanished */
	uint32_t moving[FLEET_RINGS_MAX + 1];  /* online sites that have yet to pass, and are not stuck */
};

struct progress *hub_progress(struct site *s, size_t slot)
{
	if (!s->progress[slot])
		s->progress[slot] = xcalloc(1, sizeof(struct progress));
	return s->progress[slot];
}

enum fleet_outcome hub_outcome(const struct progress *p)
{
	return p->result.digest == p->wanted ? (enum fleet_outcome)p->result.outcome : FLEET_PENDING;
}

/* A site that vanishes with the documents may be their victim. One that this process has not seen may be soaking. */
static bool is_awaited(const struct site *s, const struct progress *p, usec_t now)
{
	return s->connection || p->offered == p->wanted || hub_outcome(p) == FLEET_SOAKING ||
	       (!s->seen && now < s->added + HUB_GRACE);
}

static void explain_delay(const struct rollout *r, const struct site *s, const struct progress *p, struct err *ret)
{
	usec_t wall = clock_wall(), opens = p->result.wants_permit ? hub_restart_time(r, s, p, wall) : wall;
	const char *note = "";
	char time[32] = "";

	if (hub_lacks_restart(r, p) && hub_outcome(p) == FLEET_PENDING)
		note = "; set restart: true";
	if (opens > wall && opens != USEC_INFINITY) {
		note = "; the window opens at ";
		clock_format(opens, time, sizeof time);
	}
	(void)err_set(ret, PROTO_E_NOT_YET, "site %s: %.280s%s%s", s->spec.name, p->result.text, note, time);
}

static bool lacks_value(const struct progress *p)
{
	return hub_outcome(p) == FLEET_REFUSED &&
	       (p->result.cause == FLEET_CAUSE_UNKNOWN ? strstr(p->result.text, FLEET_VALUE_MISSING) != NULL
						       : p->result.cause == FLEET_CAUSE_VALUE);
}

static void count_failure(struct rollout *r, const struct site *s, const struct progress *p, struct census *c)
{
	if (p->result.is_late) {
		r->rings[s->spec.ring].excused++;
		(void)err_set(&c->excuse, PROTO_E_CONFLICT, "site %s: %s", s->spec.name, p->result.text);
		return;
	}
	r->rings[s->spec.ring].failed++;
	c->failed++;
	memcpy(c->status.culprit, s->spec.name, sizeof c->status.culprit);
	c->status.culprit_digest = p->wanted;
	(void)err_set(&c->failure, PROTO_E_CONFLICT, "site %s: %s", s->spec.name, p->result.text);
}

static bool is_stuck(const struct rollout *r, const struct progress *p)
{
	return p->result.digest == p->wanted && (p->result.is_stuck || hub_lacks_restart(r, p));
}

/* After a restart of the hub, a site that has not reconnected yet may be soaking. */
static bool takes_place(const struct site *s, const struct progress *p, usec_t now)
{
	return hub_is_in_progress(p) || (!s->seen && s->seen_wall && !site_is_offline(s, now));
}

static void count_pace(struct rollout *r, const struct site *s, const struct progress *p, usec_t now, struct census *c)
{
	r->in_progress += takes_place(s, p, now);
	c->moving[s->spec.ring] +=
		site_is_online(s) && !is_stuck(r, p) && (p->result.digest == p->wanted || p->offered == p->wanted);
	c->stalled[s->spec.ring] +=
		is_awaited(s, p, now) && hub_is_in_progress(p) && (is_stuck(r, p) || site_is_offline(s, now));
}

static void count_unfinished(struct rollout *r, const struct site *s, const struct progress *p, usec_t now,
			     struct census *c)
{
	bool has_result = p->result.digest == p->wanted;
	struct fleet_ring *ring = &r->rings[s->spec.ring];

	if (has_result && p->result.text[0] && (c->notice.code != PROTO_E_NOT_YET || is_stuck(r, p)))
		explain_delay(r, s, p, &c->notice);
	if (!site_is_online(s) && (!c->absent[s->spec.ring][0] || is_awaited(s, p, now)))
		memcpy(c->absent[s->spec.ring], s->spec.name, sizeof s->spec.name);
	if (is_stuck(r, p) && p->result.is_late)
		ring->excused++;
	else if (is_awaited(s, p, now))
		ring->busy++;
	else
		ring->offline++;
	count_pace(r, s, p, now, c);
}

static void count_site(struct rollout *r, const struct site *s, const struct progress *p, usec_t now, struct census *c)
{
	const char *upgrade = hub_needs_upgrade(r, s, p);

	if (s->credential.is_replaced) {
		r->rings[s->spec.ring].offline++;
		if (!c->notice.code)
			(void)err_set(&c->notice, PROTO_E_INVALID, "site %s: " FLEET_REPLACED_TEXT, s->spec.name);
	} else if (hub_is_ahead(r, p)) {
		r->rings[s->spec.ring].excused++;
		(void)err_set(&c->failure, PROTO_E_CONFLICT,
			      "site %s has newer documents than the hub's backup: apply those, or raise attempt",
			      s->spec.name);
	} else if (upgrade || lacks_value(p)) {
		r->rings[s->spec.ring].incomplete++;
		c->status.lacks_values = true;
		if (!c->notice.code)
			(void)err_set(&c->notice, PROTO_E_INVALID, "site %s: %s", s->spec.name,
				      upgrade ? upgrade : p->result.text);
	} else if (hub_outcome(p) >= FLEET_REFUSED) {
		count_failure(r, s, p, c);
	} else if (hub_outcome(p) == FLEET_PASSED) {
		r->rings[s->spec.ring].passed++;
		c->passed++;
	} else {
		count_unfinished(r, s, p, now, c);
	}
}

/* A version that has passed nowhere does not leave the ring in which it has failed. */
static void tolerate(struct rollout *r, struct census *c)
{
	if (c->failed == 0 || c->failed > r->spec.tolerate || r->mistake.code ||
	    (c->passed == 0 && r->rings[r->stored.ring <= FLEET_RINGS_MAX ? r->stored.ring : 0].busy == 0))
		return;
	for (struct fleet_ring *ring = r->rings; ring <= r->rings + FLEET_RINGS_MAX; ring++) {
		ring->excused += ring->failed;
		ring->failed = 0;
	}
	c->excuse = c->failure;
	c->failure = (struct err){0};
	c->status.culprit[0] = '\0';
	c->status.culprit_digest = 0;
}

/* They use what the failures have left of the tolerance. */
static void tolerate_stalled(struct rollout *r, const struct census *c)
{
	uint32_t n = 0;

	for (size_t i = 0; i <= FLEET_RINGS_MAX; i++)
		n += c->stalled[i];
	if (c->passed == 0 || c->failed + n > r->spec.tolerate)
		return;
	r->in_progress -= n;
	for (size_t i = 0; i <= FLEET_RINGS_MAX; i++) {
		r->rings[i].busy -= c->stalled[i];
		r->rings[i].excused += c->stalled[i];
	}
}

static void count(struct hub *h, struct rollout *r, usec_t now, struct census *c)
{
	memset(r->rings, 0, sizeof r->rings);
	r->in_progress = 0;
	for (size_t i = 0; i < h->n_sites; i++) {
		struct site *s = h->sites[i];
		struct progress *p = hub_progress(s, (size_t)(r - h->rollouts));

		hub_refresh(r, s, p);
		if (!p->wanted)
			continue;
		c->status.lacks_sites = false;
		c->status.contents[s->spec.ring] ^= p->wanted;
		count_site(r, s, p, now, c);
	}
	for (size_t i = 0; i < r->spec.n_approve_rings && !r->spec.revert && r->current.id != r->stored.proven; i++) {
		uint32_t ring = fleet_ring_named(r->spec.approve_rings[i]);

		r->rings[ring].needs_approval = ring > r->approved;
	}
	tolerate(r, c);
	tolerate_stalled(r, c);
}

static void count_held_site(struct rollout *r, const struct site *s, const struct progress *p, struct fleet_ring *ring)
{
	enum fleet_outcome outcome = p->result.digest == p->fallback ? p->result.outcome : FLEET_PENDING;
	bool has_begun = p->result.digest == p->fallback || p->offered == p->fallback;

	if (outcome == FLEET_PASSED)
		ring->passed++;
	else if (!site_is_online(s) && !has_begun)
		ring->offline++;
	else if (p->result.applied != r->stored.proven || p->result.cause == FLEET_CAUSE_VALUE ||
		 hub_needs_upgrade(r, s, p) || (has_begun && p->result.is_late))
		ring->excused++;
	else if (outcome >= FLEET_REFUSED)
		ring->failed++;
	else
		ring->busy++;
	r->values.in_progress += has_begun && outcome <= FLEET_SOAKING;
}

/* Decide how far new values go behind a ring that awaits approval. The earlier rings have passed with them, and the
 * others get them in the same order as documents. */
static void decide_values(struct hub *h, struct rollout *r)
{
	struct fleet_ring rings[FLEET_RINGS_MAX + 1] = {0};
	struct fleet_decision d;
	uint32_t failed = 0;

	r->values.ring = r->values.in_progress = 0;
	if (!r->stored.awaits_approval)
		return;
	for (size_t i = 0; i < h->n_sites; i++) {
		struct site *s = h->sites[i];
		const struct progress *p = hub_progress(s, (size_t)(r - h->rollouts));

		if (p->fallback && s->spec.ring >= r->stored.ring)
			count_held_site(r, s, p, &rings[s->spec.ring]);
	}
	for (struct fleet_ring *ring = rings; ring <= rings + FLEET_RINGS_MAX; ring++)
		if ((failed += ring->failed) <= r->spec.tolerate && ring->passed > 0)
			ring->failed = 0;
	d = fleet_decide(rings, r->stored.ring);
	r->values.ring = d.state == FLEET_STOPPED ? 0 : d.ring;
}

/* New values or sites take a rollout back to the first ring that has any. */
static uint32_t ring_reached(const struct rollout_status *stored, const struct rollout_status *now)
{
	for (uint32_t i = 1; stored->has_contents && i < stored->ring && i <= FLEET_RINGS_MAX; i++)
		if (stored->contents[i] != now->contents[i])
			return i;
	return stored->ring;
}

/* A failure lasts until the version or that site's values change, even if the site is no longer there to report it. */
static bool stays_stopped(const struct hub *h, const struct rollout *r)
{
	const struct site *s = hub_find(h, r->stored.culprit);
	uint64_t wanted = s ? s->progress[r - h->rollouts]->wanted : 0;

	if (r->stored.state != FLEET_STOPPED || (r->stored.culprit[0] && r->spec.tolerate > r->stored.tolerate))
		return false;
	if (r->stored.culprit[0])
		return !wanted || wanted == r->stored.culprit_digest;
	return !r->stored.has_contents || !(r->stored.has_rival || r->stored.lacks_values);
}

static bool are_equal(const struct rollout_runs *a, const struct rollout_runs *b)
{
	return a->count == b->count && a->proven == b->proven && a->schedule == b->schedule && a->due == b->due &&
	       strcmp(a->version, b->version) == 0 && strcmp(a->proven_version, b->proven_version) == 0;
}

static bool is_stored(const struct rollout *r, const struct rollout_status *s)
{
	const struct rollout_status *old = &r->stored;

	return old->revision == r->revision && old->state == s->state &&
	       (old->ring == s->ring || s->state == FLEET_STOPPED) && old->lacks_values == s->lacks_values &&
	       old->lacks_sites == s->lacks_sites && old->has_rival == s->has_rival &&
	       old->awaits_approval == s->awaits_approval && old->is_blocked == s->is_blocked &&
	       old->proven_revision == s->proven_revision && old->culprit_digest == s->culprit_digest &&
	       memcmp(old->contents, s->contents, sizeof s->contents) == 0 && old->id == r->uid &&
	       are_equal(&old->runs, &s->runs);
}

/* Name what the rollout waits for. */
static void explain(struct rollout *r, const struct fleet_decision *d, const struct census *c)
{
	uint32_t ring = d->state == FLEET_RUNNING && d->ring <= FLEET_RINGS_MAX ? d->ring : 0;
	struct err why = c->failure.code ? c->failure : c->notice.code ? c->notice : c->excuse;

	if (d->awaits_approval)
		(void)err_set(&why, PROTO_E_NOT_YET, "ring %u awaits approval (kedge fleet approve %s)", ring,
			      r->spec.name);
	else if (c->absent[ring][0] && c->moving[ring] == 0 && why.code != PROTO_E_NOT_YET)
		(void)err_set(&why, PROTO_E_NOT_YET, "%s; site %s is offline", d->reason, c->absent[ring]);
	else if (ring && !why.code && r->spec.max_in_progress && r->rings[ring].busy > r->in_progress)
		(void)err_set(&why, PROTO_E_NOT_YET, "%s, %u at a time", d->reason, r->spec.max_in_progress);
	text_fit(r->reason, sizeof r->reason,
		 why.code                ? why.text
		 : c->status.lacks_sites ? "no enrolled site has its site-labels"
					 : d->reason);
	mask_text(r->reason, "");
}

static bool is_blocked(struct rollout *r, const struct fleet_decision *d, const struct census *c, usec_t now)
{
	if (d->state != FLEET_RUNNING || d->awaits_approval || r->spec.paused || c->status.lacks_sites ||
	    d->ring != r->stored.ring || c->moving[d->ring] > 0) {
		r->moved = now;
		return false;
	}
	return now > r->moved + HUB_GRACE || (r->stored.is_blocked && r->stored.revision == r->revision);
}

static void decide(struct hub *h, struct rollout *r, struct census *c)
{
	struct fleet_decision d = {.state = FLEET_STOPPED, .ring = ring_reached(&r->stored, &c->status)};

	if (!c->failure.code) {
		hub_find_rival(h, r, &c->failure);
		c->status.has_rival = c->failure.code != 0;
	}
	if (!c->failure.code)
		d = fleet_decide(r->rings, d.ring);
	if (!c->excuse.code && hub_find_unscheduled(h, r))
		(void)err_set(&c->excuse, PROTO_E_INVALID, "its schedule ignores the rings until site %s is upgraded",
			      hub_find_unscheduled(h, r)->spec.name);
	explain(r, &d, c);
	c->status.state = d.state;
	c->status.ring = d.ring;
	c->status.awaits_approval = d.awaits_approval;
	c->status.is_blocked = is_blocked(r, &d, c, clock_boottime());
	c->status.tolerate = r->spec.tolerate;
	c->status.proven = d.state == FLEET_COMPLETE ? r->current.id : r->stored.proven;
	c->status.proven_revision = r->stored.proven_revision;
	if (d.state == FLEET_COMPLETE && (r->stored.proven != r->current.id || !r->stored.proven_revision))
		c->status.proven_revision = hub_revision(r);
}

static void assess(struct hub *h, struct rollout *r, usec_t now, struct census *c)
{
	count(h, r, now, c);
	if (stays_stopped(h, r)) {
		c->status = r->stored;
		c->status.lacks_values = false; /* it is not the cause */
	} else {
		decide(h, r, c);
	}
}

static bool step(struct hub *h, struct rollout *r, usec_t now)
{
	struct census c = {.status.lacks_sites = true, .failure = r->mistake};

	if (fleet_check_secrets(&r->spec, &r->parsed, &c.failure) < 0) {
		/* No site counts, because a result from before the upgrade of the hub may quote the secret. As with a
		 * rival, the rollout resumes once the cause is gone. */
		c.status = (struct rollout_status){.has_rival = true};
		decide(h, r, &c);
	} else {
		assess(h, r, now, &c);
	}
	hub_follow_schedule(h, r, &c.status);
	if (!is_stored(r, &c.status)) {
		hub_save_status(h, r, &c.status, now);
		return false;
	}
	decide_values(h, r);
	hub_send_offers(h, r, now);
	return true;
}

static struct rollout *next_created(struct hub *h, const struct rollout *after)
{
	struct rollout *next = NULL;

	for (struct rollout *r = h->rollouts; r < h->rollouts + FLEET_ROLLOUTS_MAX; r++)
		if (r->uid && (!after || r->created > after->created || (r->created == after->created && r > after)) &&
		    (!next || r->created < next->created))
			next = r;
	return next;
}

/* In the order of their creation, so that a site rarely waits for what another rollout defines. */
bool hub_step_rollouts(struct hub *h, usec_t now)
{
	bool are_stored = true;

	hub_withdraw_deleted(h);
	for (struct rollout *r = next_created(h, NULL); r; r = next_created(h, r))
		are_stored &= step(h, r, now);
	return are_stored;
}
