/* SPDX-License-Identifier: Apache-2.0
 * Drives rollouts. The log has only the state and the ring of each; sites remember their own results. Documents are
 * sent to a ring only after the log has opened it, and no longer once any site has reported a failure. */
#include "features/fleet/hub.h"
#include "features/fleet/files/rollout.h"

#include <endian.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OFFERS_PER_TICK  50
#define SAVE_AGAIN_AFTER (2 * USEC_PER_SEC)

const char *hub_state_name(enum fleet_state state)
{
	return state == FLEET_RUNNING ? "running" : state == FLEET_STOPPED ? "stopped" : "complete";
}

/* Frees @input. The result is never 0, and is exact in JSON. */
static uint64_t digest_of(struct buf *input)
{
	uint8_t digest[SHA256_DIGEST_LENGTH];
	uint64_t first;

	CHECK(SHA256(input->data, input->len, digest));
	memcpy(&first, digest, sizeof first);
	buf_free(input);
	return be64toh(first) >> 11 | 1;
}

static struct message_bin documents_of(const struct rollout *r)
{
	return (struct message_bin){(const uint8_t *)r->spec.documents, strlen(r->spec.documents)};
}

static void read_spec(struct rollout *r, const struct fleet_row *row)
{
	struct buf input = {0};
	struct unpack u;

	buf_printf(&input, "%llu %s", (unsigned long long)row->uid, row->name); /* one apply gives all the same uid */
	*r = (struct rollout){.uid = digest_of(&input), .revision = row->revision};
	note_read(&fleet_rollout_kind, fleet_open(&u, row->spec), &r->spec);
	unpack_free(&u);
	memcpy(r->spec.name, row->name, sizeof r->spec.name);
	buf_printf(&input, "%llu %u\n", (unsigned long long)r->uid, r->spec.attempt);
	for (size_t i = 0; i < r->spec.n_site_labels; i++)
		buf_printf(&input, "%s=%s\n", r->spec.site_labels[i].name, r->spec.site_labels[i].text);
	buf_append(&input, r->spec.documents, strlen(r->spec.documents));
	r->version = digest_of(&input);
	(void)fleet_check_documents(r->spec.documents, &r->mistake);
}

static void read_status(struct rollout *r, const struct msgpack_object *status)
{
	char state[NAME_BYTES_MAX] = "";
	uint64_t version = 0, ring = 0;

	r->is_stored = unpack_u64(unpack_key(status, "version"), &version) && version == r->version;
	if (!r->is_stored)
		return;
	(void)unpack_str(unpack_key(status, "state"), state, sizeof state);
	r->lacks_values = unpack_key(status, "lacks_values") != NULL;
	(void)unpack_u64(unpack_key(status, "ring"), &ring);
	r->state = strcmp(state, "running") == 0    ? FLEET_RUNNING
		   : strcmp(state, "complete") == 0 ? FLEET_COMPLETE
						    : FLEET_STOPPED;
	r->ring = r->state == FLEET_COMPLETE ? FLEET_RINGS_MAX + 1 : (uint32_t)ring;
	if (r->state == FLEET_STOPPED)
		(void)unpack_str(unpack_key(status, "reason"), r->reason, sizeof r->reason);
}

void hub_take_rollout(struct hub *h, const struct fleet_row *row)
{
	struct rollout *r = NULL;
	struct unpack u;

	for (struct rollout *at = h->rollouts; at < h->rollouts + FLEET_ROLLOUTS_MAX; at++)
		if (at->uid ? strcmp(at->spec.name, row->name) == 0 : !r)
			r = at;
	if (!r) /* a deleted rollout still has the last slot; the next process starts afresh */
		exit(EXIT_SUCCESS);
	if (row->has_changed)
		read_spec(r, row);
	r->listing = h->listing;
	read_status(r, fleet_open(&u, row->status));
	unpack_free(&u);
}

static bool selects(const struct fleet_rollout_spec *r, const struct fleet_site_spec *s)
{
	size_t matches = 0;

	for (size_t i = 0; i < r->n_site_labels; i++)
		for (size_t k = 0; k < s->n_labels; k++)
			matches += strcmp(r->site_labels[i].name, s->labels[k].name) == 0 &&
				   strcmp(r->site_labels[i].text, s->labels[k].text) == 0;
	return matches == r->n_site_labels;
}

/* Only those that the documents use, so that changing another one applies nothing. */
static void pack_values(const struct rollout *r, const struct fleet_site_spec *s, struct pack *p)
{
	pack_map(p);
	pack_kv_str(p, "site.name", s->name);
	for (size_t i = 0; i < s->n_values; i++) {
		char name[2 * NAME_BYTES_MAX];

		(void)snprintf(name, sizeof name, "values.%s", s->values[i].name);
		if (strstr(r->spec.documents, name))
			pack_kv_str(p, name, s->values[i].text);
	}
	pack_end(p);
}

static void refresh(const struct rollout *r, const struct site *s, struct progress *p)
{
	struct buf input = {0};

	if (p->rollout_revision == r->revision && p->site_revision == s->revision)
		return;
	p->rollout_revision = r->revision;
	p->site_revision = s->revision;
	p->wanted = 0;
	if (!s->credential.key[0] || !selects(&r->spec, &s->spec))
		return;
	buf_printf(&input, "%llu\n", (unsigned long long)r->version);
	pack_values(r, &s->spec, &(struct pack){.out = &input});
	p->wanted = digest_of(&input);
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

/* @ret_notice is about a site that lacks a value or, preferably, one that delays its ring. */
static void count(struct hub *h, struct rollout *r, usec_t now, struct err *ret_failure, struct err *ret_notice)
{
	memset(r->rings, 0, sizeof r->rings);
	for (size_t i = 0; i < h->n_sites; i++) {
		struct site *s = h->sites[i];
		struct progress *p = &s->progress[r - h->rollouts];
		struct fleet_ring *ring = &r->rings[s->spec.ring];

		refresh(r, s, p);
		if (!p->wanted)
			continue;
		if (hub_outcome(p) == FLEET_SOAKING && p->result.text[0])
			(void)err_set(ret_notice, PROTO_E_NOT_YET, "site %s: %s", s->spec.name, p->result.text);
		if (hub_outcome(p) == FLEET_REFUSED && strstr(p->result.text, FLEET_VALUE_MISSING)) {
			ring->incomplete++;
			if (!ret_notice->code)
				(void)err_set(ret_notice, PROTO_E_INVALID, "site %s: %s", s->spec.name, p->result.text);
		} else if (hub_outcome(p) >= FLEET_REFUSED) {
			ring->failed++;
			(void)err_set(ret_failure, PROTO_E_CONFLICT, "site %s: %s", s->spec.name, p->result.text);
		} else if (hub_outcome(p) == FLEET_PASSED) {
			ring->passed++;
		} else if (is_awaited(s, p, now)) {
			ring->busy++;
		} else {
			ring->offline++;
		}
	}
}

static bool lacks_values(const struct rollout *r)
{
	for (size_t i = 0; i <= FLEET_RINGS_MAX; i++)
		if (r->rings[i].incomplete > 0)
			return true;
	return false;
}

static void save(struct hub *h, struct rollout *r, const struct fleet_decision *d, usec_t now)
{
	struct fleet_save request = {.is_rollout = true, .revision = r->revision};
	struct buf status = {0};
	struct pack p = {.out = &status};

	if (now < r->next_save)
		return;
	r->next_save = now + SAVE_AGAIN_AFTER;
	pack_map(&p);
	pack_kv_str(&p, "state", hub_state_name(d->state));
	if (d->ring > 0 && d->ring <= FLEET_RINGS_MAX)
		pack_kv_u64(&p, "ring", d->ring);
	pack_kv_str(&p, "reason", d->state == FLEET_STOPPED ? r->reason : NULL);
	if (lacks_values(r))
		pack_kv_bool(&p, "lacks_values", true);
	pack_kv_u64(&p, "version", r->version);
	pack_end(&p);
	memcpy(request.name, r->spec.name, sizeof request.name);
	request.value = fleet_view(&status);
	web_pipe_put(&h->kedged, &fleet_save_type, &request);
	buf_free(&status);
}

static void offer(const struct hub *h, const struct rollout *r, struct site *s, struct progress *progress)
{
	struct fleet_offer message = {
		.uid = r->uid, .digest = progress->wanted, .soak = r->spec.soak, .documents = documents_of(r)};
	struct buf context = {0};
	struct pack p = {.out = &context};

	pack_map(&p);
	pack_key(&p, "values");
	pack_values(r, &s->spec, &p);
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

static void send_offers(const struct hub *h, const struct rollout *r)
{
	for (size_t i = 0, sent = 0; i < h->n_sites && sent < OFFERS_PER_TICK; i++) {
		struct site *s = h->sites[i];
		struct progress *p = &s->progress[r - h->rollouts];

		if (p->wanted && s->spec.ring <= r->ring && site_is_online(s) && hub_outcome(p) == FLEET_PENDING &&
		    !(p->is_sent && p->offered == p->wanted)) {
			offer(h, r, s, p);
			sent++;
		}
	}
}

static void step(struct hub *h, struct rollout *r, usec_t now)
{
	struct err failure = r->mistake, notice = {0};
	struct fleet_decision d;

	count(h, r, now, &failure, &notice);
	if (r->state == FLEET_STOPPED)
		return;
	d = r->mistake.code ? (struct fleet_decision){.state = FLEET_STOPPED} : fleet_decide(r->rings, r->ring);
	text_fit(r->reason, sizeof r->reason, failure.code ? failure.text : notice.code ? notice.text : d.reason);
	fleet_mask(r->reason, "");
	if (!r->is_stored || d.state != r->state || d.ring != r->ring || r->lacks_values != lacks_values(r))
		save(h, r, &d, now);
	else if (!r->spec.paused)
		send_offers(h, r);
}

void hub_step_rollouts(struct hub *h, usec_t now)
{
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (h->rollouts[i].uid)
			step(h, &h->rollouts[i], now);
}
