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
		(void)fleet_find_schedule(&earlier, r->previous.schedule, nullptr);
	}
	r->current.level = fleet_level_needed(&r->parsed);
	(void)fleet_find_schedule(&r->parsed, r->current.schedule, nullptr);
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
	(void)unpack_u64(unpack_key(fleet_open(&u, row->status), "id"), &r->uid);
	unpack_free(&u);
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

/* A rollout that was complete begins again at the first ring, where the results of the sites take it further. One from
 * a backup without its ID would be new to them. */
static void read_rebuilt(struct rollout *r, const char *state)
{
	if (strcmp(state, "complete") == 0 && r->stored.id)
		return;
	r->stored.state = FLEET_STOPPED;
	text_fit(r->reason, sizeof r->reason,
		 strcmp(state, "complete") == 0
			 ? "the hub's backup is of an earlier release: raise attempt to check the sites"
			 : "it was not complete when the hub was rebuilt");
}

static void read_status(struct rollout *r, const struct msgpack_object *status)
{
	struct rollout_status *s = &r->stored;
	char state[NAME_BYTES_MAX] = "";
	uint64_t version = 0, ring = 0, tolerate = 0;

	*s = (struct rollout_status){0};
	fleet_read_lasting(status, s);
	if (r->revision == r->created && unpack_str(unpack_key(status, "rebuilt"), state, sizeof state))
		read_rebuilt(r, state);
	if (!unpack_u64(unpack_key(status, "version"), &version) || version != r->current.version)
		return;
	(void)unpack_str(unpack_key(status, "run_version"), s->runs.version, sizeof s->runs.version);
	(void)unpack_u64(unpack_key(status, "run_ring"), &ring);
	s->runs.ring = (uint32_t)ring;
	ring = 0;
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
	/* A site that has connected before the rollout was restored sends its results again. */
	for (size_t i = 0; row->has_changed && unpack_key(u.root, "rebuilt") && i < h->n_sites; i++)
		hub_close(h->sites[i]->connection);
	unpack_free(&u);
}

void hub_save_status(struct hub *h, struct rollout *r, const struct rollout_status *s, usec_t now)
{
	struct fleet_save request = {.is_rollout = true, .revision = r->revision};
	char reason[sizeof r->reason];
	struct fleet_saved_row row = {.status = s,
				      .id = r->uid,
				      .epoch = r->stored.epoch,
				      .state = hub_state_name(s->state),
				      .reason = reason,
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
	while (row.n_digests > 0 && !s->contents[row.n_digests])
		row.n_digests--;
	for (size_t size = sizeof reason; status.len == 0 || status.len > RESOURCE_STATUS_BYTES_MAX; size /= 2) {
		CHECK(size > 0); /* all other keys fit */
		text_fit(reason, size, r->reason);
		status.len = 0;
		result_encode(&fleet_saved_result, &row, &status);
	}
	memcpy(request.name, r->spec.name, sizeof request.name);
	request.value = fleet_view(&status);
	web_pipe_put(&h->kedged, &fleet_save_type, &request);
	buf_free(&status);
}
