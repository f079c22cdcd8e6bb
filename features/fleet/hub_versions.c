/* SPDX-License-Identifier: Apache-2.0
 * The rollouts as the log has them: the version that each sends, and its stored status. */
#include "features/fleet/hub.h"
#include "features/fleet/files/rollout.h"
#include "features/fleet/results.h"

#include <endian.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SAVE_AGAIN_AFTER (2 * USEC_PER_SEC)

const char *hub_state_name(enum fleet_state state)
{
	return state == FLEET_RUNNING ? "running" : state == FLEET_STOPPED ? "stopped" : "complete";
}

uint64_t hub_digest(struct buf *input)
{
	uint8_t digest[SHA256_DIGEST_LENGTH];
	uint64_t first;

	CHECK(SHA256(input->data, input->len, digest));
	memcpy(&first, digest, sizeof first);
	buf_free(input);
	return be64toh(first) >> 11 | 1;
}

static void set_edition(const struct rollout *r, const char *documents, struct edition *ret)
{
	struct buf input = {0};

	buf_printf(&input, "%llu %u\n", (unsigned long long)r->uid, r->spec.attempt);
	for (size_t i = 0; i < r->spec.n_site_labels; i++)
		buf_printf(&input, "%s=%s\n", r->spec.site_labels[i].name, r->spec.site_labels[i].text);
	buf_append(&input, documents, strlen(documents));
	ret->version = hub_digest(&input);
	ret->id = fleet_documents_id(documents);
	ret->documents = memcpy(xcalloc(1, strlen(documents) + 1), documents, strlen(documents));
}

/* After a revert, the version is the earlier one again, so sites that still have that are left alone. */
static void read_editions(struct rollout *r, const struct msgpack_object *secret)
{
	static char previous[FLEET_DOCUMENTS_BYTES_MAX];
	bool has_previous = unpack_str(unpack_key(secret, FLEET_PREVIOUS_KEY), previous, sizeof previous);
	struct buf earlier = {0};

	set_edition(r, r->spec.revert && has_previous ? previous : r->spec.documents, &r->current);
	(void)fleet_check_documents(r->current.documents, &r->parsed, &r->mistake);
	if (has_previous && !r->spec.revert && fleet_check_documents(previous, &earlier, &(struct err){0}) == 0) {
		set_edition(r, previous, &r->previous);
		r->previous.level = fleet_level_needed(&earlier);
	}
	r->current.level = fleet_level_needed(&r->parsed);
	buf_free(&earlier);
}

static void clear(struct rollout *r)
{
	free(r->current.documents);
	free(r->previous.documents);
	buf_free(&r->current.secrets);
	buf_free(&r->previous.secrets);
	buf_free(&r->retries);
	buf_free(&r->defaults);
	buf_free(&r->parsed);
	memset(r, 0, sizeof *r);
}

static void read_spec(struct rollout *r, const struct fleet_row *row)
{
	const struct msgpack_object *approved;
	uint64_t id = 0, ring = 0;
	struct buf input = {0};
	struct unpack u;

	clear(r);
	buf_printf(&input, "%llu %s", (unsigned long long)row->uid, row->name); /* one apply gives all the same uid */
	r->uid = hub_digest(&input);
	r->created = row->uid;
	r->revision = row->revision;
	r->moved = clock_boottime();
	note_read(&fleet_rollout_kind, fleet_open(&u, row->spec), &r->spec);
	unpack_free(&u);
	memcpy(r->spec.name, row->name, sizeof r->spec.name);
	field_pack(kind_field(&fleet_rollout_kind, "values"), &r->spec, &(struct pack){.out = &r->defaults});
	read_editions(r, fleet_open(&u, row->secret));
	if (unpack_key(u.root, FLEET_RETRIES_KEY))
		unpack_copy(unpack_key(u.root, FLEET_RETRIES_KEY), &r->retries);
	approved = unpack_key(u.root, FLEET_APPROVED_KEY);
	if (unpack_u64(unpack_key(approved, "documents"), &id) && id == r->current.id &&
	    unpack_u64(unpack_key(approved, "ring"), &ring))
		r->approved = (uint32_t)ring;
	unpack_free(&u);
}

/* True: they have changed. */
static bool set_secrets(struct edition *e, struct message_bin values)
{
	if (e->secrets.len == values.n && (values.n == 0 || memcmp(e->secrets.data, values.p, values.n) == 0))
		return false;
	e->secrets.len = 0;
	buf_append(&e->secrets, values.p, values.n);
	return true;
}

static uint64_t inheritance_of(const struct rollout *r)
{
	struct buf input = {0};

	buf_printf(&input, "%llu\n", (unsigned long long)r->current.version);
	buf_append(&input, r->current.secrets.data, r->current.secrets.len);
	return hub_digest(&input);
}

/* A rebuild gives a rollout a new ID, for which the sites have no results. It must not be sent to them again. */
static void read_rebuilt(struct rollout *r, const char *state)
{
	if (strcmp(state, "complete") == 0) {
		r->stored.inherited = inheritance_of(r);
		return;
	}
	r->stored.state = FLEET_STOPPED;
	text_fit(r->reason, sizeof r->reason, "it was not complete when the hub was rebuilt");
}

void hub_inherit(struct hub *h)
{
	for (struct rollout *r = h->rollouts; r < h->rollouts + FLEET_ROLLOUTS_MAX; r++) {
		if (!r->uid || !r->stored.inherited || r->stored.inherited != inheritance_of(r))
			continue;
		for (size_t i = 0; i < h->n_sites; i++) {
			struct site *s = h->sites[i];

			if (s->revision < r->created && s->credential.key[0] && site_is_selected(r, s))
				*hub_progress(s, (size_t)(r - h->rollouts)) = (struct progress){
					.rollout_stamp = r->stamp,
					.site_revision = s->revision,
					.wanted = r->stored.inherited,
					.is_inherited = true,
					.result = {
						.uid = r->uid, .digest = r->stored.inherited, .outcome = FLEET_PASSED}};
		}
	}
}

static void read_status(struct rollout *r, const struct msgpack_object *status)
{
	struct rollout_status *s = &r->stored;
	char state[NAME_BYTES_MAX] = "";
	uint64_t version = 0, ring = 0, tolerate = 0;

	*s = (struct rollout_status){0};
	(void)unpack_u64(unpack_key(status, "proven"), &s->proven);
	(void)unpack_u64(unpack_key(status, "proven_revision"), &s->proven_revision);
	if (r->revision == r->created && unpack_str(unpack_key(status, "rebuilt"), state, sizeof state))
		read_rebuilt(r, state);
	if (!unpack_u64(unpack_key(status, "version"), &version) || version != r->current.version)
		return;
	(void)unpack_u64(unpack_key(status, "inherited"), &s->inherited);
	(void)unpack_u64(unpack_key(status, "revision"), &s->revision);
	(void)unpack_str(unpack_key(status, "state"), state, sizeof state);
	(void)unpack_u64(unpack_key(status, "ring"), &ring);
	(void)unpack_str(unpack_key(status, "site"), s->culprit, sizeof s->culprit);
	(void)unpack_u64(unpack_key(status, "site_digest"), &s->culprit_digest);
	s->lacks_values = unpack_key(status, "lacks_values") != NULL;
	s->lacks_sites = unpack_key(status, "lacks_sites") != NULL;
	s->has_rival = unpack_key(status, "has_rival") != NULL;
	s->awaits_approval = unpack_key(status, "awaits_approval") != NULL;
	s->is_blocked = unpack_key(status, "blocked") != NULL;
	(void)unpack_u64(unpack_key(status, "tolerate"), &tolerate);
	s->tolerate = (uint32_t)tolerate;
	s->has_contents = unpack_key(status, "digests") != NULL;
	for (size_t i = 0; i < FLEET_RINGS_MAX; i++)
		(void)unpack_u64(unpack_at(unpack_key(status, "digests"), i), &s->contents[i + 1]);
	s->state = strcmp(state, "running") == 0    ? FLEET_RUNNING
		   : strcmp(state, "complete") == 0 ? FLEET_COMPLETE
						    : FLEET_STOPPED;
	s->ring = s->state == FLEET_COMPLETE ? FLEET_RINGS_MAX + 1 : (uint32_t)ring;
	if (s->state == FLEET_STOPPED)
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
	h->has_new_rollouts |= row->has_changed;
	if (set_secrets(&r->current, r->spec.revert && row->previous_values.n ? row->previous_values : row->values))
		r->stamp = 0;
	if (set_secrets(&r->previous, row->previous_values.n ? row->previous_values : row->values) || !r->stamp)
		r->stamp = ++h->stamps;
	r->listing = h->listing;
	read_status(r, fleet_open(&u, row->status));
	unpack_free(&u);
}

void hub_save_status(struct hub *h, struct rollout *r, const struct rollout_status *s, usec_t now)
{
	struct fleet_save request = {.is_rollout = true, .revision = r->revision};
	struct fleet_saved_row row = {.status = s,
				      .state = hub_state_name(s->state),
				      .reason = r->reason,
				      .site = s->culprit,
				      .has_reason = s->state == FLEET_STOPPED || s->is_blocked,
				      .ring = s->ring <= FLEET_RINGS_MAX ? s->ring : 0,
				      .version = r->current.version,
				      .revision = r->revision,
				      .proven = s->proven,
				      .digests = s->contents + 1,
				      .n_digests = FLEET_RINGS_MAX};
	struct buf status = {0};

	if (now < r->next_save)
		return;
	r->next_save = now + SAVE_AGAIN_AFTER;
	if (r->stored.inherited == inheritance_of(r))
		row.inherited = r->stored.inherited;
	while (row.n_digests > 0 && !s->contents[row.n_digests])
		row.n_digests--;
	result_encode(&fleet_saved_result, &row, &status);
	memcpy(request.name, r->spec.name, sizeof request.name);
	request.value = fleet_view(&status);
	web_pipe_put(&h->kedged, &fleet_save_type, &request);
	buf_free(&status);
}
