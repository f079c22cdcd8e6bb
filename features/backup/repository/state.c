/* SPDX-License-Identifier: Apache-2.0
 * Encodes, changes and commits the repository's state. The supervisor stores the state as opaque bytes. */
#include "features/backup/repository/internal.h"
#include "features/backup/repository/shadows/shadows.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SNAPSHOT_FILE_BYTES_MAX 3072

/* A range of live point numbers. Both ends are inclusive and little-endian. */
struct range {
	uint32_t first, last;
};

/* struct state in the form that is encoded. */
struct stored {
	char repository[REPOSITORY_ID_BYTES], deletions[REPOSITORY_ID_BYTES];
	uint64_t next, adopted;
	struct message_bin live, key, config, snapshot;
	bool is_destroyed;
	uint64_t shortened_before;
	struct repository_keep shortened;
	char ledger[REPOSITORY_ID_BYTES];
	uint64_t gaps;
};

#define F(kind, field) MESSAGE_FIELD(struct stored, kind, field)
static const struct message_field fields[] = {F(STR, repository),
					      F(U64, next),
					      F(BIN, live),
					      F(BIN, key),
					      F(BIN, config),
					      F(BIN, snapshot),
					      F(STR, deletions),
					      F(BOOL, is_destroyed),
					      F(U64, adopted),
					      F(U64, shortened_before),
					      F(U32, shortened.last),
					      F(U32, shortened.hourly),
					      F(U32, shortened.daily),
					      F(U32, shortened.weekly),
					      F(U32, shortened.monthly),
					      F(U32, shortened.yearly),
					      F(STR, ledger),
					      F(U64, gaps)};
static const struct message_type stored_type = {1, "state", sizeof(struct stored), ARRAY_LEN(fields), fields};

int state_decode(const struct message_bin *encoded, struct state *ret, struct err *e)
{
	struct stored s = {.next = 1};

	if (encoded->n > 0 && (message_decode_whole(&stored_type, encoded->p, encoded->n, &s, NULL) < 0 ||
			       s.live.n % sizeof(struct range) != 0 || s.next == 0))
		return err_set(e, -EINVAL,
			       "the repository's state is invalid or from a newer release: upgrade this node");
	*ret = (struct state){.next = s.next,
			      .adopted = s.adopted,
			      .is_destroyed = s.is_destroyed,
			      .shortened_before = s.shortened_before,
			      .shortened = s.shortened,
			      .gaps = s.gaps};
	memcpy(ret->ledger, s.ledger, sizeof s.ledger);
	memcpy(ret->repository, s.repository, sizeof s.repository);
	memcpy(ret->deletions, s.deletions, sizeof s.deletions);
	buf_append(&ret->live, s.live.p, s.live.n);
	buf_append(&ret->key, s.key.p, s.key.n);
	buf_append(&ret->config, s.config.p, s.config.n);
	buf_append(&ret->snapshot, s.snapshot.p, s.snapshot.n);
	return 0;
}

static void encode(const struct state *state, struct buf *ret)
{
	struct stored s = {.next = state->next,
			   .adopted = state->adopted,
			   .live = {state->live.data, state->live.len},
			   .key = {state->key.data, state->key.len},
			   .config = {state->config.data, state->config.len},
			   .snapshot = {state->snapshot.data, state->snapshot.len},
			   .is_destroyed = state->is_destroyed,
			   .shortened_before = state->shortened_before,
			   .shortened = state->shortened,
			   .gaps = state->gaps};
	struct message_type type = stored_type;

	/* A node of an earlier release refuses a state with more fields than it has, so unused ones are left out. */
	if (!s.gaps && !state->ledger[0])
		type.n_fields -= 2 + (s.shortened_before ? 0 : 1 + REPOSITORY_KEEP_RULES);
	memcpy(s.ledger, state->ledger, sizeof s.ledger);
	memcpy(s.repository, state->repository, sizeof s.repository);
	memcpy(s.deletions, state->deletions, sizeof s.deletions);
	message_encode(&type, &s, ret);
}

static int compare_with_range(const void *number, const void *range)
{
	const struct range *r = range;

	return *(const uint64_t *)number < le32toh(r->first) ? -1 : *(const uint64_t *)number > le32toh(r->last);
}

bool state_is_live(const struct state *s, uint64_t number)
{
	return s->live.len > 0 &&
	       bsearch(&number, s->live.data, COUNT(struct range, &s->live), sizeof(struct range), compare_with_range);
}

uint64_t state_count(const struct state *s)
{
	const struct range *ranges = ITEMS(struct range, &s->live);
	uint64_t n = 0;

	for (size_t i = 0; i < COUNT(struct range, &s->live); i++)
		n += le32toh(ranges[i].last) - le32toh(ranges[i].first) + 1;
	return n - s->gaps;
}

void state_add(struct state *s, uint64_t number)
{
	size_t n = COUNT(struct range, &s->live);
	uint32_t stored = htole32((uint32_t)number);

	if (n > 0 && number <= le32toh(ITEMS(struct range, &s->live)[n - 1].last) + 1ULL)
		ITEMS(struct range, &s->live)[n - 1].last = stored;
	else
		buf_append(&s->live, &(struct range){stored, stored}, sizeof(struct range));
	if (s->next <= number)
		s->next = number + 1;
}

void state_drop_newest(struct state *s)
{
	struct range *last = ITEMS(struct range, &s->live) + COUNT(struct range, &s->live) - 1;

	CHECK(s->live.len > 0);
	if (last->first == last->last)
		s->live.len -= sizeof *last;
	else
		last->last = htole32(le32toh(last->last) - 1);
}

void state_set_live(struct state *s, const struct buf *points)
{
	s->live.len = s->gaps = 0;
	for (size_t i = 0; i < COUNT(struct point_summary, points); i++)
		if (ITEMS(struct point_summary, points)[i].number)
			state_add(s, ITEMS(struct point_summary, points)[i].number);
}

void state_apply_shortened(const struct state *s, uint64_t number, struct repository_keep *keep)
{
	if (number < s->shortened_before)
		*keep = s->shortened;
}

/* Joins the oldest ranges until only @limit are left (B27). A late snapshot file is most likely a recent one. */
static void join_ranges(struct state *s, size_t limit)
{
	struct range *ranges = ITEMS(struct range, &s->live);
	const size_t n = COUNT(struct range, &s->live);
	const uint64_t count = state_count(s);

	if (limit < 2 || n <= limit)
		return;
	ranges[0].last = ranges[n - limit].last;
	memmove(ranges + 1, ranges + n - limit + 1, (limit - 1) * sizeof *ranges);
	s->live.len = limit * sizeof *ranges;
	s->gaps += state_count(s) - count;
	CHECK(state_count(s) == count);
}

/* Fills in the revision and the statistics of a commit. A point with lost sectors is never reported as the newest
 * (B20). */
static void describe(const struct repository *r, struct repository_commit *ret)
{
	const struct point_summary *newest = NULL;

	ret->revision = r->request.revision;
	ret->stored_bytes = r->stored_bytes + shadows_bytes(r);
	ret->points = (uint32_t)r->unloaded_points;
	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++) {
		const struct point_summary *p = &ITEMS(struct point_summary, &r->points)[i];

		ret->points += p->number != 0;
		if (p->number && !p->has_lost_bytes)
			newest = p;
	}
	if (newest) {
		memcpy(ret->newest, id_format(&newest->id).text, sizeof ret->newest);
		ret->newest_time = newest->time;
	}
}

int state_commit(struct repository *r, const struct id *base, struct err *e)
{
	struct repository_commit commit = {0};
	struct repository_answer answer = {0};
	struct buf encoded = {0};
	bool is_forgetting = r->request.operation == REPOSITORY_COLLECT && r->state.deletions[0];
	int fd, rc = 0;

	CHECK(r->is_owner);
	describe(r, &commit);
	if (base) {
		CHECK(r->state.snapshot.len > 0); /* B10: a new base is committed together with its snapshot file */
		memcpy(commit.base, id_format(base).text, sizeof commit.base);
		commit.number = r->state.next - 1;
		commit.changes = (struct message_bin){(const uint8_t *)r->changes, r->n_changes * sizeof *r->changes};
	}
	join_ranges(&r->state, r->request.many_points);
	encode(&r->state, &encoded);
	commit.state = (struct message_bin){encoded.data, encoded.len};
	/* A prune must leave space in the state for the snapshot file of the next backup. */
	if (encoded.len > REPOSITORY_STATE_BYTES_MAX - (is_forgetting ? SNAPSHOT_FILE_BYTES_MAX : 0)) {
		buf_free(&encoded);
		return err_set(
			e, -EINVAL,
			"the retention keeps more than about 1000 separate points: finish the upgrade of the cluster");
	}
	supervisor_send(&repository_commit_type, &commit, -1);
	(void)supervisor_receive(&encoded, &fd);
	if (message_decode(&repository_answer_type, encoded.data, encoded.len, &answer, NULL) < 0 || !answer.committed)
		rc = err_set(e, -ESTALE, "this node no longer owns the repository; the next run continues");
	r->request.revision += rc == 0;
	r->must_yield |= answer.must_yield;
	buf_free(&encoded);
	return rc;
}
