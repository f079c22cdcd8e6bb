/* SPDX-License-Identifier: Apache-2.0
 * Drives rollouts. The log has only the state and the ring of each; sites remember their own results. Documents and
 * permits are sent to a ring only after the log has opened it, and no longer once any site has reported a failure. */
#include "features/fleet/hub.h"

#include "features/fleet/files/rollout.h"
#include "base/mask.h"

#include <stdio.h>
#include <string.h>

#define OFFERS_PER_TICK 50
#define PERMIT_EVERY    (2 * USEC_PER_SEC)

/* The sites of a rollout, besides its rings. */
struct census {
	struct rollout_status status;
	struct err failure, notice; /* the latter about a site that lacks a value or, preferably, delays its ring */
};

struct progress *hub_progress(struct site *s, size_t slot)
{
	if (!s->progress[slot])
		s->progress[slot] = xcalloc(1, sizeof(struct progress));
	return s->progress[slot];
}

/* Only those that the documents use, so that changing another one applies nothing. True: one is long. */
static bool pack_used(const struct rollout *r, const struct buf *values, struct pack *p)
{
	char name[NAME_BYTES_MAX], placeholder[2 * NAME_BYTES_MAX], text[FIELD_LINES_BYTES_MAX + 1];
	struct unpack u;
	const struct msgpack_object *map = fleet_open(&u, fleet_view(values)), *key, *value;
	bool is_long = false;

	for (size_t i = 0; unpack_pair(map, i, &key, &value) && unpack_str(key, name, sizeof name); i++) {
		(void)snprintf(placeholder, sizeof placeholder, "values.%s", name);
		if (strstr(r->spec.documents, placeholder) && unpack_str(value, text, sizeof text)) {
			pack_kv_str(p, placeholder, text);
			is_long |= strlen(text) >= NAME_BYTES_MAX;
		}
	}
	unpack_free(&u);
	return is_long;
}

/* A site uses the first value of a name. */
static bool pack_values(const struct rollout *r, const struct site *s, struct pack *p)
{
	bool is_long;

	pack_map(p);
	pack_kv_str(p, "site.name", s->spec.name);
	is_long = pack_used(r, &r->secrets, p);
	is_long |= pack_used(r, &s->spec.values, p);
	pack_end(p);
	return is_long;
}

static void refresh(const struct rollout *r, const struct site *s, struct progress *p)
{
	struct buf input = {0};

	if (p->rollout_stamp == r->stamp && p->site_revision == s->revision)
		return;
	p->rollout_stamp = r->stamp;
	p->site_revision = s->revision;
	p->wanted = 0;
	if (!s->credential.key[0] || !fleet_selects(&r->spec, s->spec.labels, s->spec.n_labels))
		return;
	buf_printf(&input, "%llu\n", (unsigned long long)r->version);
	p->has_long_value = pack_values(r, s, &(struct pack){.out = &input});
	p->wanted = hub_digest(&input);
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

static bool is_old(const struct site *s)
{
	return s->seen && s->report.level < FEATURE_AUTOMATION;
}

/* Such a site would report the value as missing, and would not try again after its upgrade. */
static bool needs_upgrade(const struct site *s, const struct progress *p)
{
	return p->has_long_value && is_old(s);
}

/* The next time at which the site may restart a VM. Never, if this node lacks the time zone. */
static usec_t restart_time(const struct rollout *r, const struct site *s, usec_t wall)
{
	struct calendar window;

	if (!r->spec.restart ||
	    calendar_parse_window(r->spec.window[0] && s->spec.window[0] ? s->spec.window : r->spec.window, &window,
				  NULL) < 0)
		return USEC_INFINITY;
	return calendar_next_open(&window, wall);
}

static void explain_delay(const struct rollout *r, const struct site *s, const struct progress *p, struct err *ret)
{
	usec_t wall = clock_wall(), opens = p->result.wants_permit ? restart_time(r, s, wall) : wall;
	const char *note = r->spec.restart && is_old(s) ? "; the site must be upgraded to restart VMs" : "";
	char time[32] = "";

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

static void count_site(struct rollout *r, const struct site *s, const struct progress *p, usec_t now, struct census *c)
{
	struct fleet_ring *ring = &r->rings[s->spec.ring];

	if (p->result.digest == p->wanted && hub_outcome(p) <= FLEET_SOAKING && p->result.text[0] &&
	    c->notice.code != PROTO_E_NOT_YET)
		explain_delay(r, s, p, &c->notice);
	if (needs_upgrade(s, p) || lacks_value(p)) {
		ring->incomplete++;
		c->status.lacks_values = true;
		if (!c->notice.code)
			(void)err_set(&c->notice, PROTO_E_INVALID, "site %s: %s", s->spec.name,
				      needs_upgrade(s, p) ? "upgrade it for values of more than 63 bytes"
							  : p->result.text);
	} else if (hub_outcome(p) >= FLEET_REFUSED) {
		ring->failed++;
		memcpy(c->status.culprit, s->spec.name, sizeof c->status.culprit);
		c->status.culprit_digest = p->wanted;
		(void)err_set(&c->failure, PROTO_E_CONFLICT, "site %s: %s", s->spec.name, p->result.text);
	} else if (hub_outcome(p) == FLEET_PASSED) {
		ring->passed++;
	} else if (is_awaited(s, p, now)) {
		ring->busy++;
	} else {
		ring->offline++;
	}
}

static void count(struct hub *h, struct rollout *r, usec_t now, struct census *c)
{
	memset(r->rings, 0, sizeof r->rings);
	for (size_t i = 0; i < h->n_sites; i++) {
		struct site *s = h->sites[i];
		struct progress *p = hub_progress(s, (size_t)(r - h->rollouts));

		refresh(r, s, p);
		if (!p->wanted)
			continue;
		c->status.lacks_sites = false;
		c->status.contents[s->spec.ring] ^= p->wanted;
		count_site(r, s, p, now, c);
	}
}

static void offer(const struct hub *h, const struct rollout *r, struct site *s, struct progress *progress)
{
	struct fleet_offer message = {.uid = r->uid,
				      .digest = progress->wanted,
				      .soak = r->spec.soak,
				      .documents = {(const uint8_t *)r->spec.documents, strlen(r->spec.documents)}};
	struct buf context = {0};
	struct pack p = {.out = &context};

	pack_map(&p);
	pack_key(&p, "values");
	(void)pack_values(r, s, &p);
	if (r->spec.window[0])
		pack_kv_bool(&p, "has_window", true);
	if (r->spec.revert)
		pack_kv_bool(&p, "is_revert", true);
	pack_key(&p, "rollouts");
	pack_array(&p);
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		pack_u64(&p, h->rollouts[i].uid);
	pack_end(&p);
	pack_end(&p);
	memcpy(message.rollout, r->spec.name, sizeof message.rollout);
	message.context = fleet_view(&context);
	progress->offered = progress->wanted;
	progress->is_sent = true;
	hub_send(s->connection, &fleet_offer_type, &message);
	buf_free(&context);
}

static void send_permit(const struct rollout *r, const struct site *s, struct progress *p, usec_t now)
{
	usec_t wall = clock_wall();

	if (now < p->next_permit)
		return;
	p->next_permit = now + PERMIT_EVERY;
	if (restart_time(r, s, wall) == wall)
		hub_send(s->connection, &fleet_permit_type, &(struct fleet_permit){r->uid, p->wanted});
}

/* The site has put the offer aside until the window opens, or is removed. */
static void repeat_offer(const struct rollout *r, const struct site *s, struct progress *p, usec_t now)
{
	usec_t wall = clock_wall();

	if (now < p->next_permit)
		return;
	send_permit(r, s, p, now);
	if (r->spec.window[0] && restart_time(r, s, wall) != wall)
		return;
	p->is_sent = false;
	p->next_permit = now + FLEET_PERMIT_TIME / 2;
}

static void send_offers(const struct hub *h, const struct rollout *r, usec_t now)
{
	for (size_t i = 0, sent = 0; i < h->n_sites && sent < OFFERS_PER_TICK; i++) {
		struct site *s = h->sites[i];
		struct progress *p = s->progress[r - h->rollouts];

		if (!p->wanted || s->spec.ring > r->stored.ring || !site_is_online(s) || needs_upgrade(s, p))
			continue;
		if (p->result.outcome == FLEET_PENDING && p->result.wants_permit)
			repeat_offer(r, s, p, now);
		if (hub_outcome(p) == FLEET_SOAKING && p->result.wants_permit) {
			send_permit(r, s, p, now);
		} else if (hub_outcome(p) == FLEET_PENDING && !(p->is_sent && p->offered == p->wanted)) {
			offer(h, r, s, p);
			sent++;
		}
	}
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

	if (r->stored.state != FLEET_STOPPED)
		return false;
	if (r->stored.culprit[0])
		return !wanted || wanted == r->stored.culprit_digest;
	return !r->stored.has_contents || !(r->stored.has_rival || r->stored.lacks_values);
}

static bool is_stored(const struct rollout *r, const struct rollout_status *s)
{
	const struct rollout_status *old = &r->stored;

	return old->revision == r->revision && old->state == s->state &&
	       (old->ring == s->ring || s->state == FLEET_STOPPED) && old->lacks_values == s->lacks_values &&
	       old->lacks_sites == s->lacks_sites && old->has_rival == s->has_rival &&
	       old->culprit_digest == s->culprit_digest && memcmp(old->contents, s->contents, sizeof s->contents) == 0;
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
	if (c->status.lacks_sites)
		d.reason = "no enrolled site has its site-labels";
	text_fit(r->reason, sizeof r->reason,
		 c->failure.code  ? c->failure.text
		 : c->notice.code ? c->notice.text
				  : d.reason);
	mask_text(r->reason, "");
	c->status.state = d.state;
	c->status.ring = d.ring;
	c->status.proven = d.state == FLEET_COMPLETE ? fleet_documents_id(r->spec.documents) : r->stored.proven;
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
	if (!is_stored(r, &c.status)) {
		hub_save_status(h, r, &c.status, now);
		return false;
	}
	if (!r->spec.paused && c.status.state != FLEET_STOPPED)
		send_offers(h, r, now);
	return true;
}

bool hub_step_rollouts(struct hub *h, usec_t now)
{
	bool are_stored = true;

	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (h->rollouts[i].uid)
			are_stored &= step(h, &h->rollouts[i], now);
	return are_stored;
}
