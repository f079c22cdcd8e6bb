/* SPDX-License-Identifier: Apache-2.0
 * Ends a person's access at every site.
 *
 * A revocation is a row of the hub's log with an entry for each site that was enrolled when it began. The hub calls
 * login.revoke at the site of each open entry whenever that can succeed, and writes the outcomes back. The stable ID
 * that the hub knows goes before the name, which a site refuses while two people have it. The row may lag behind the
 * calls: the next process repeats them in the same session, so a site reports success again instead of finding nobody.
 * Sites that had nothing are only counted, which keeps the row small while one site stays offline. No name that a site
 * reports goes to another site. */
#include "features/fleet/hub.h"

#include "base/codec.h"
#include "base/mask.h"
#include "proto/call.h"
#include "net/net.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SAVE_EVERY    USEC_PER_SEC
#define RETRY_SOON    (3 * USEC_PER_SEC)
#define RETRY_LATER   (60 * USEC_PER_SEC)
#define TIMEOUTS_MAX  3 /* in a row, before the entry counts as failed */
#define SITE_CALLS    (FLEET_SITE_CALLS_MAX / 4)
#define ROW_BYTES_MAX (RESOURCE_LARGE_BYTES_MAX - 1024)

struct entry {
	struct fleet_revoked stored;
	uint64_t call; /* in progress; 0: none */
	usec_t next_call;
	unsigned timeouts;
};

struct revocation {
	struct revocation *next;
	char name[NAME_BYTES_MAX];
	uint64_t revision, listing;
	struct fleet_revocation head; /* its list is not kept */
	struct entry *entries;
	size_t n;
	struct buf logged;
	bool is_dirty;
	usec_t next_save;
};

/* ---- the row ---- */

static void add_entry(struct revocation *r, const struct fleet_revoked *stored)
{
	r->entries = xrealloc(r->entries, (r->n + 1) * sizeof *r->entries);
	r->entries[r->n++] = (struct entry){.stored = *stored};
}

static void load(struct revocation *r, const struct fleet_revocation *head)
{
	struct fleet_revoked stored;

	r->head = *head;
	r->head.sites = (struct message_bin){0};
	r->n = 0;
	r->is_dirty = false;
	for (size_t at = 0; fleet_revoked_next(head, &at, &stored);)
		add_entry(r, &stored);
}

/* Only this process changes a revocation, so its memory is ahead of the log unless the revocation was replaced. */
void hub_take_revocation(struct hub *h, const struct fleet_row *row)
{
	struct message_bin state = fleet_state_of(row->secret);
	struct revocation *r = h->revocations;
	struct fleet_revocation head;

	while (r && strcmp(r->name, row->name) != 0)
		r = r->next;
	if (r)
		r->listing = h->listing;
	if (!row->has_changed || !fleet_decode(&fleet_revocation_type, state, &head))
		return;
	if (!r) {
		r = xcalloc(1, sizeof *r);
		*r = (struct revocation){.next = h->revocations, .listing = h->listing};
		memcpy(r->name, row->name, sizeof r->name);
		h->revocations = r;
	}
	if (r->head.id != head.id)
		load(r, &head);
	r->revision = row->revision;
	r->logged.len = 0;
	buf_append(&r->logged, state.p, state.n);
}

void hub_drop_unlisted_revocations(struct hub *h)
{
	for (struct revocation **at = &h->revocations, *r; (r = *at);) {
		if (r->listing == h->listing) {
			at = &r->next;
			continue;
		}
		*at = r->next;
		buf_free(&r->logged);
		free(r->entries);
		free(r);
	}
}

static void encode(const struct revocation *r, bool with_details, struct buf *ret)
{
	struct fleet_revocation head = r->head;
	struct buf list = {0};

	for (size_t i = 0; i < r->n; i++) {
		struct fleet_revoked stored = r->entries[i].stored;

		if (!with_details)
			stored.detail[0] = '\0';
		message_encode(&fleet_revoked_type, &stored, &list);
	}
	head.sites = fleet_view(&list);
	ret->len = 0;
	message_encode(&fleet_revocation_type, &head, ret);
	buf_free(&list);
}

static void save(struct hub *h, struct revocation *r, usec_t now)
{
	struct fleet_save request = {.is_revocation = true, .revision = r->revision};
	struct buf state = {0};

	encode(r, true, &state);
	if (state.len > ROW_BYTES_MAX)
		encode(r, false, &state);
	CHECK(state.len <= ROW_BYTES_MAX);
	r->is_dirty = state.len != r->logged.len || memcmp(state.data, r->logged.data, state.len) != 0;
	if (r->is_dirty) {
		r->next_save = now + SAVE_EVERY;
		memcpy(request.name, r->name, sizeof request.name);
		request.value = fleet_view(&state);
		web_pipe_put(&h->kedged, &fleet_save_type, &request);
	}
	buf_free(&state);
}

static void set_state(struct revocation *r, struct entry *e, enum fleet_revoked_state state)
{
	CHECK(fleet_revoked_is_open(&e->stored));
	r->is_dirty |= e->stored.state != state;
	if (e->stored.state == FLEET_REVOKED_FAILED)
		e->stored.detail[0] = '\0';
	e->stored.state = state;
}

/* ---- replies ---- */

static void take_success(struct revocation *r, struct entry *e, struct message_bin result)
{
	struct unpack u;

	fleet_revoked_add(&e->stored, r->head.user, fleet_open(&u, result));
	unpack_free(&u);
	mask_text(e->stored.detail, "");
}

/* A definite failure may be stored with its session, so the next attempt needs another. */
static void take_failure(struct revocation *r, struct entry *e, int code, const char *text)
{
	bool is_transient = call_is_transient(code);

	e->next_call = clock_boottime() + RETRY_SOON;
	e->stored.failures += !is_transient;
	if (code == PROTO_E_DENIED) {
		set_state(r, e, FLEET_REVOKED_REFUSED);
	} else if (!is_transient || ++e->timeouts >= TIMEOUTS_MAX) {
		set_state(r, e, FLEET_REVOKED_FAILED);
		text_fit(e->stored.detail, sizeof e->stored.detail, text);
		mask_text(e->stored.detail, "");
		e->next_call += RETRY_LATER;
	}
}

static void take_reply(struct revocation *r, struct entry *e, const struct fleet_reply *reply)
{
	int code = -(int)(reply->error & INT32_MAX);

	e->call = 0;
	e->next_call = 0;
	if (reply->error && code != PROTO_E_NOT_FOUND) {
		take_failure(r, e, code, reply->text);
		return;
	}
	r->is_dirty = true;
	e->timeouts = 0;
	set_state(r, e, FLEET_REVOKED_PENDING);
	if (!reply->error)
		take_success(r, e, reply->result);
	if (++e->stored.names_done >= (r->head.subject[0] ? 2 : 1))
		set_state(r, e, e->stored.has_matched ? FLEET_REVOKED_ENDED : FLEET_REVOKED_UNMATCHED);
}

void hub_take_own_reply(struct hub *h, const struct fleet_reply *reply)
{
	for (struct revocation *r = h->revocations; r; r = r->next)
		for (struct entry *e = r->entries; e && e < r->entries + r->n; e++)
			if (e->call == reply->id) {
				take_reply(r, e, reply);
				return;
			}
}

/* ---- calls ---- */

static uint64_t session_of(const struct revocation *r, const struct entry *e)
{
	const uint64_t inputs[] = {r->head.id, e->stored.names_done, e->stored.failures};

	return fnv64(FNV64_START, inputs, sizeof inputs) >> 11 | 1;
}

static const char *name_for(const struct revocation *r, const struct entry *e)
{
	return r->head.subject[0] && !e->stored.names_done ? r->head.subject : r->head.user;
}

static void call(struct hub *h, struct revocation *r, struct entry *e, struct site *s)
{
	struct fleet_call request = {
		.id = HUB_OWN_CALL | ++h->own_calls, .role = NET_ROLE_ADMIN, .method = "login.revoke"};
	struct buf params = {0};

	call_params(ARGS(ARG_STR("user", name_for(r, e)), ARG_SESSION(session_of(r, e), 1)), &params);
	request.params = fleet_view(&params);
	memcpy(request.site, s->spec.name, sizeof request.site);
	memcpy(request.user, r->head.by, sizeof request.user);
	e->call = request.id; /* a failed send replies immediately */
	e->next_call = clock_boottime() + FLEET_CALL_TIME;
	if (!hub_call(s->connection, &request, SITE_CALLS))
		e->call = e->next_call = 0;
	buf_free(&params);
}

/* The site's report shows that another call would end like the last. */
static bool is_blocked(const struct entry *e, const struct site *s)
{
	return e->stored.state == FLEET_REVOKED_REFUSED && strcmp(s->report.role, "admin") != 0;
}

static void advance(struct hub *h, struct revocation *r, struct entry *e, usec_t now)
{
	struct site *s = hub_find(h, e->stored.site);

	if (e->call && now >= e->next_call) {
		e->call = 0;
		take_failure(r, e, PROTO_E_TIMED_OUT, "the site does not respond");
	}
	if (e->call)
		return;
	if (!s) {
		set_state(r, e, FLEET_REVOKED_REMOVED);
		return;
	}
	if (!site_is_online(s))
		set_state(r, e, FLEET_REVOKED_OFFLINE);
	else if (site_outdated(s))
		set_state(r, e, FLEET_REVOKED_OUTDATED);
	else if (e->stored.state == FLEET_REVOKED_OFFLINE || e->stored.state == FLEET_REVOKED_OUTDATED)
		set_state(r, e, FLEET_REVOKED_PENDING);
	if (site_is_online(s) && !site_outdated(s) && now >= e->next_call && !is_blocked(e, s))
		call(h, r, e, s);
}

static void start(const struct hub *h, struct revocation *r)
{
	for (size_t i = 0; i < h->n_sites; i++) {
		struct fleet_revoked stored = {.state = FLEET_REVOKED_PENDING};

		memcpy(stored.site, h->sites[i]->spec.name, sizeof stored.site);
		if (h->sites[i]->credential.key[0] && !h->sites[i]->spec.witness_address[0])
			add_entry(r, &stored);
	}
	r->head.is_started = r->is_dirty = true;
}

static void count_unmatched(struct revocation *r)
{
	size_t n = 0;

	for (size_t i = 0; i < r->n; i++)
		if (r->entries[i].stored.state == FLEET_REVOKED_UNMATCHED)
			r->head.unmatched++;
		else
			r->entries[n++] = r->entries[i];
	r->n = n;
}

static void note_open(const struct hub *h, const struct entry *e)
{
	struct site *s = fleet_revoked_is_open(&e->stored) ? hub_find(h, e->stored.site) : NULL;

	if (s && e->stored.state > s->revocation.worst)
		s->revocation.worst = e->stored.state;
	if (s)
		s->revocation.open++;
}

void hub_step_revocations(struct hub *h, usec_t now)
{
	for (size_t i = 0; i < h->n_sites; i++)
		h->sites[i]->revocation.open = h->sites[i]->revocation.worst = 0;
	for (struct revocation *r = h->revocations; r; r = r->next) {
		if (!r->head.is_started)
			start(h, r);
		for (size_t i = 0; i < r->n; i++) {
			if (fleet_revoked_is_open(&r->entries[i].stored))
				advance(h, r, &r->entries[i], now);
			note_open(h, &r->entries[i]);
		}
		count_unmatched(r);
		if (r->is_dirty && now >= r->next_save)
			save(h, r, now);
	}
}
