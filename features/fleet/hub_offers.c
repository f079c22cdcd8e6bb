/* SPDX-License-Identifier: Apache-2.0
 * What each site is sent of a rollout: the current documents once its ring is open, and until then the last that have
 * completed, if it lacks those. */
#include "features/fleet/hub.h"

#include "base/codec.h"
#include "base/features.h"
#include "features/fleet/files/rollout.h"

#include <stdio.h>
#include <string.h>

#define OFFERS_PER_TICK 50
#define PERMIT_EVERY    (2 * USEC_PER_SEC)

constexpr uint64_t ATTEMPTS_PER_RUN = 10; /* the others are left to an admin of the site */

/* ---- values ---- */

/* Only those that the documents use, so that changing another one applies nothing. */
static void pack_used(const struct edition *e, const char *prefix, const struct buf *values, struct pack *p)
{
	char name[NAME_BYTES_MAX], placeholder[2 * NAME_BYTES_MAX], text[FIELD_LINES_BYTES_MAX + 1];
	struct unpack u;
	const struct msgpack_object *map = fleet_open(&u, fleet_view(values)), *key, *value;

	for (size_t i = 0; unpack_pair(map, i, &key, &value) && unpack_str(key, name, sizeof name); i++) {
		(void)snprintf(placeholder, sizeof placeholder, "%s.%s", prefix, name);
		if (strstr(e->documents, placeholder) && unpack_str(value, text, sizeof text))
			pack_kv_str(p, placeholder, text);
	}
	unpack_free(&u);
}

/* A site uses the first value of a name. */
static void pack_values(const struct rollout *r, const struct edition *e, const struct site *s, struct pack *p)
{
	pack_map(p);
	pack_kv_str(p, "site.name", s->spec.name);
	if (e->level >= FEATURE_FLEET_RUNS)
		pack_kv_str(p, FLEET_ESCAPES_KEY, "true");
	pack_used(e, "values", &e->secrets, p);
	pack_used(e, "values", &s->spec.values, p);
	pack_used(e, "values", &r->defaults, p);
	pack_used(e, "site.secrets", &s->spec.secrets, p);
	pack_end(p);
}

static uint64_t retries_of(const struct rollout *r, const struct site *s)
{
	uint64_t retries = 0;
	struct unpack u;

	(void)unpack_u64(unpack_key(fleet_open(&u, fleet_view(&r->retries)), s->spec.name), &retries);
	unpack_free(&u);
	return retries;
}

/* @runs is a count of struct rollout_runs. */
static uint64_t digest_for(const struct rollout *r, const struct edition *e, uint64_t runs, const struct site *s)
{
	uint64_t retries = retries_of(r, s);
	struct buf input = {0};

	buf_printf(&input, "%llu\n", (unsigned long long)e->version);
	pack_values(r, e, s, &(struct pack){.out = &input});
	if (retries)
		buf_printf(&input, "%llu", (unsigned long long)retries);
	if (runs && e->schedule[0])
		buf_printf(&input, " run %llu", (unsigned long long)runs);
	return hub_digest(&input);
}

void hub_refresh(const struct rollout *r, const struct site *s, struct progress *p)
{
	const uint64_t inputs[] = {r->stored.proven, r->stored.runs.count, r->stored.runs.proven};
	const uint64_t basis = fnv64(FNV64_START, inputs, sizeof inputs);

	if (p->rollout_stamp == r->stamp && p->site_revision == s->revision && p->basis == basis)
		return;
	p->rollout_stamp = r->stamp;
	p->site_revision = s->revision;
	p->basis = basis;
	p->wanted = p->fallback = 0;
	if (p->result.uid != r->uid) /* of the slot's previous rollout */
		p->result = (struct fleet_result){0};
	if (!s->credential.key[0] || !site_is_selected(r, s))
		return;
	p->wanted = digest_for(r, &r->current, r->stored.runs.count, s);
	if (hub_proven(r)->documents)
		p->fallback = digest_for(r, hub_proven(r), r->stored.runs.proven, s);
}

/* Why the site cannot take @e; NULL: it can. */
static const char *obstacle(const struct rollout *r, const struct edition *e, const struct site *s)
{
	bool is_scheduled = e->schedule[0] && r->stored.runs.count;

	if (site_outdated(s))
		return site_outdated(s);
	if (s->seen && is_scheduled && s->report.cluster_level < FEATURE_FLEET_RUNS)
		return "upgrade it: its release would run the schedule outside the rings";
	return s->seen && s->report.cluster_level < e->level ? "upgrade it: the documents need a newer release" : NULL;
}

/* A site that is too old may have drifted since it passed, but an alert there still counts against the version. */
const char *hub_needs_upgrade(const struct rollout *r, const struct site *s, const struct progress *p)
{
	if (hub_outcome(p) == FLEET_ALERTED)
		return NULL;
	return hub_outcome(p) == FLEET_PASSED ? site_outdated(s) : obstacle(r, &r->current, s);
}

/* ---- permits ---- */

/* Without `restart`, a site of an earlier release could not ask for a permit that the hub may give. */
static const char *window_of(const struct rollout *r, const struct site *s)
{
	return s->spec.window[0] && (r->spec.restart || s->report.cluster_level >= FEATURE_FLEET_RUNS) ? s->spec.window
												       : r->spec.window;
}

usec_t hub_restart_time(const struct rollout *r, const struct site *s, const struct progress *p, usec_t wall)
{
	struct calendar window;

	if (hub_lacks_restart(r, p) || calendar_parse_window(window_of(r, s), &window, NULL) < 0)
		return USEC_INFINITY;
	return calendar_next_open(&window, wall);
}

static void send_permit(const struct rollout *r, const struct site *s, struct progress *p, usec_t now)
{
	usec_t wall = clock_wall();

	if (now < p->next_permit)
		return;
	p->next_permit = now + PERMIT_EVERY;
	if (hub_restart_time(r, s, p, wall) == wall)
		hub_send(s->connection, &fleet_permit_type,
			 &(struct fleet_permit){r->uid, p->result.digest, !r->spec.restart});
}

/* ---- offers ---- */

/* An old record of a site does not say what it has applied. */
static bool is_behind(const struct rollout *r, const struct progress *p)
{
	const struct fleet_result *has = &p->result;

	return r->stored.proven_revision && (!has->digest || has->applied || has->is_late) &&
	       has->applied != r->stored.proven && has->applied_revision < r->stored.proven_revision;
}

static void pack_flag(struct pack *p, const char *key, bool is_set)
{
	if (is_set)
		pack_kv_bool(p, key, true);
}

/* The rings up to the first that has passed choose their own version. */
static void pack_run(const struct rollout *r, const struct site *s, bool is_wanted, struct pack *p)
{
	const struct rollout_runs *runs = &r->stored.runs;
	uint64_t count = is_wanted ? runs->count : runs->proven;

	if (count == 0)
		return;
	pack_kv_u64(p, "run", count > 1 ? (count - 1) * ATTEMPTS_PER_RUN + retries_of(r, s) : 0);
	if (!is_wanted || s->spec.ring > runs->ring)
		pack_kv_str(p, "version", is_wanted ? runs->version : runs->proven_version);
}

static void offer(const struct hub *h, const struct rollout *r, uint64_t digest, struct site *s,
		  struct progress *progress)
{
	const struct edition *e = digest == progress->wanted ? &r->current : hub_proven(r);
	struct fleet_offer message = {.uid = r->uid,
				      .digest = digest,
				      .soak = r->spec.soak,
				      .documents = {(const uint8_t *)e->documents, strlen(e->documents)}};
	struct buf context = {0};
	struct pack p = {.out = &context};

	pack_map(&p);
	pack_key(&p, "values");
	pack_values(r, e, s, &p);
	if (e->schedule[0])
		pack_run(r, s, digest == progress->wanted, &p);
	pack_flag(&p, "has_window", window_of(r, s)[0]);
	pack_flag(&p, "is_revert", r->spec.revert);
	pack_kv_u64(&p, "revision", hub_revision(r));
	pack_flag(&p, "is_late", e->id == r->stored.proven && is_behind(r, progress));
	pack_flag(&p, "is_proven", progress->result.applied == r->stored.proven && !r->spec.revert);
	pack_flag(&p, "corrects", r->spec.correct_drift);
	pack_flag(&p, "restarts", r->spec.restart);
	pack_flag(&p, "prunes", r->spec.prune);
	pack_key(&p, "rollouts");
	pack_array(&p);
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		pack_u64(&p, h->rollouts[i].uid);
	pack_end(&p);
	pack_end(&p);
	memcpy(message.rollout, r->spec.name, sizeof message.rollout);
	message.context = fleet_view(&context);
	progress->offered = progress->allowed = digest;
	progress->offered_revision = r->revision;
	progress->is_sent = true;
	progress->has_site_window = s->spec.window[0];
	hub_send(s->connection, &fleet_offer_type, &message);
	buf_free(&context);
}

bool hub_is_in_progress(const struct progress *p)
{
	return hub_outcome(p) <= FLEET_SOAKING &&
	       (p->result.digest == p->wanted ? !p->result.is_late : p->offered == p->wanted);
}

static bool is_open(const struct rollout *r, const struct site *s, const struct progress *p)
{
	return r->stored.state != FLEET_STOPPED && s->spec.ring + r->stored.awaits_approval <= r->stored.ring &&
	       !obstacle(r, &r->current, s) &&
	       (!r->spec.max_in_progress || r->in_progress < r->spec.max_in_progress || p->result.digest == p->wanted ||
		p->offered == p->wanted);
}

static bool is_withheld(const struct rollout *r)
{
	return r->spec.paused || r->stored.has_rival || r->mistake.code;
}

bool hub_is_ahead(const struct rollout *r, const struct progress *p)
{
	return r->revision == r->created && p->result.applied != r->current.id &&
	       p->result.applied_revision < r->stored.epoch &&
	       p->result.applied_revision > r->stored.epoch - FLEET_EPOCH_GAP;
}

/* May a site that waits for an approval apply the proven documents with new values? */
static bool takes_values(const struct rollout *r, const struct site *s, const struct progress *p)
{
	return s->spec.ring <= r->values.ring && p->result.applied == r->stored.proven &&
	       (!r->spec.max_in_progress || r->values.in_progress < r->spec.max_in_progress ||
		p->result.digest == p->fallback || p->offered == p->fallback);
}

/* The digest of the version that the site may apply now, or 0. */
static uint64_t choose(const struct rollout *r, const struct site *s, const struct progress *p)
{
	if (is_withheld(r) || !p->wanted || s->credential.is_replaced || hub_is_ahead(r, p))
		return 0;
	if (is_open(r, s, p))
		return p->wanted;
	if (hub_proven(r)->id != r->stored.proven || !r->stored.proven_revision || obstacle(r, hub_proven(r), s))
		return 0;
	if (takes_values(r, s, p))
		return p->fallback;
	if (p->result.digest == p->fallback)
		return p->result.is_late || p->result.outcome == FLEET_PASSED ? p->fallback : 0;
	return is_behind(r, p) ? p->fallback : 0;
}

/* A site keeps the offer, to try again and to find drift. */
static bool needs_offer(const struct rollout *r, const struct site *s, const struct progress *p, uint64_t digest)
{
	return p->has_site_window != (s->spec.window[0] != '\0') ||
	       ((p->result.digest != digest || p->result.held != hub_revision(r)) &&
		!(p->is_sent && p->offered == digest && p->offered_revision == r->revision));
}

/* Sends one message at most, because that can close the connection. True: it was an offer. */
static bool serve(const struct hub *h, struct rollout *r, struct site *s, struct progress *p, usec_t now)
{
	uint64_t digest = choose(r, s, p);

	p->allowed_uid = r->uid;
	if (digest && needs_offer(r, s, p, digest)) {
		*(digest == p->wanted ? &r->in_progress : &r->values.in_progress) +=
			p->offered != digest && p->result.digest != digest;
		offer(h, r, digest, s, p);
		return true;
	}
	if (p->allowed != digest) {
		p->allowed = digest;
		hub_send(s->connection, &fleet_terms_type, &(struct fleet_terms){r->uid, digest});
	} else if (digest && p->result.wants_permit && p->result.digest == digest) {
		send_permit(r, s, p, now);
	}
	return false;
}

void hub_send_offers(const struct hub *h, struct rollout *r, usec_t now)
{
	for (size_t i = 0, sent = 0; i < h->n_sites && sent < OFFERS_PER_TICK; i++)
		if (site_is_online(h->sites[i]))
			sent += serve(h, r, h->sites[i], hub_progress(h->sites[i], (size_t)(r - h->rollouts)), now);
}

void hub_withdraw_deleted(const struct hub *h)
{
	for (size_t i = 0; i < h->n_sites; i++)
		for (size_t slot = 0; slot < FLEET_ROLLOUTS_MAX && site_is_online(h->sites[i]); slot++) {
			struct progress *p = h->sites[i]->progress[slot];

			if (!p || !p->allowed || p->allowed_uid == h->rollouts[slot].uid)
				continue;
			p->allowed = 0;
			hub_send(h->sites[i]->connection, &fleet_terms_type, &(struct fleet_terms){p->allowed_uid, 0});
		}
}
