/* SPDX-License-Identifier: Apache-2.0
 * Asks the leader to add and delete sessions, and watches this node's applied state for the outcome. */
#include "features/identity/api/shared_sessions.h"

#include "agent/api/requests/ctl_internal.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/users.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE    (5 * USEC_PER_SEC)
#define RETRY_EVERY (2 * USEC_PER_SEC)

/* A row that is expected to appear, or to disappear. */
struct session_change {
	struct session_change *next;
	char id[NAME_BYTES_MAX];
	char random[AUTH_SECRET_BYTES]; /* "": the session has ended */
	bool is_shared;
	usec_t deadline;
	shared_sessions_done done; /* NULL: nobody waits */
	void *ctx;
};

void shared_sessions_id(const char *secret, char ret[NAME_BYTES_MAX])
{
	char random[AUTH_SECRET_BYTES], digest[DIGEST_BYTES_MAX];

	(void)snprintf(random, sizeof random, "%.64s", secret);
	auth_digest(random, digest);
	session_row_name(digest, ret);
}

static struct session_change *expect(struct api *api, shared_sessions_done done, void *ctx)
{
	struct session_change *c = xcalloc(1, sizeof *c);

	*c = (struct session_change){.next = identity_state(api)->session_changes, .done = done, .ctx = ctx};
	c->deadline = node_lease_valid(api->node) ? clock_boottime() + PATIENCE : 0;
	identity_state(api)->session_changes = c;
	return c;
}

static bool is_changing(struct api *api, const char *id)
{
	const struct session_change *c = identity_state(api)->session_changes;

	while (c && strcmp(c->id, id) != 0)
		c = c->next;
	return c != NULL;
}

void shared_sessions_enable(struct api *api, bool is_enabled)
{
	identity_state(api)->shares_sessions = is_enabled;
}

void shared_sessions_add(struct api *api, struct auth_session s, usec_t lifetime, shared_sessions_done done, void *ctx)
{
	bool is_shared = identity_state(api)->shares_sessions;
	struct session_change *c;

	if (!node_lease_valid(api->node)) {
		done(ctx, NULL);
		return;
	}
	c = expect(api, done, ctx);
	auth_secret_new(c->random);
	shared_sessions_id(c->random, c->id);
	c->is_shared = is_shared;
	s.node = is_shared ? 0 : api->self;
	session_row_submit(api, c->id, &s, lifetime);
}

int shared_sessions_find(struct api *api, const char *secret, struct auth_session *ret, struct identity *room)
{
	char id[NAME_BYTES_MAX];

	if (strlen(secret) < AUTH_SECRET_BYTES || strcspn(secret, ".") != AUTH_SECRET_BYTES - 1)
		return PROTO_E_DENIED;
	shared_sessions_id(secret, id);
	if (session_row_load(api, id, ret, room))
		return !ret->node && clock_cluster() < ret->expires && !is_changing(api, id) ? 0 : PROTO_E_DENIED;
	return store_applied(api->store) < strtoull(secret + AUTH_SECRET_BYTES, NULL, 10) ? PROTO_E_NO_LEADER
											  : PROTO_E_DENIED;
}

/* The applied state shows the outcome. */
static void submit_deletions(struct api *api)
{
	struct buf ids = {0};
	struct pack p = {.out = &ids};

	identity_state(api)->next_session_deletion = clock_boottime() + RETRY_EVERY;
	pack_array(&p);
	for (const struct session_change *c = identity_state(api)->session_changes; c; c = c->next)
		if (!c->random[0])
			pack_str(&p, c->id);
	pack_end(&p);
	call_change(api_caller(api), "session.delete", ARGS(ARG_PACKED("ids", &ids)), NULL, NULL);
	buf_free(&ids);
}

void shared_sessions_end(struct api *api, const char *secret, shared_sessions_done done, void *ctx)
{
	shared_sessions_id(secret, expect(api, done, ctx)->id);
	submit_deletions(api);
}

void shared_sessions_delete(struct api *api, const char *id)
{
	if (!is_changing(api, id))
		text_fit(expect(api, NULL, NULL)->id, NAME_BYTES_MAX, id);
}

void shared_sessions_end_all(struct api *api)
{
	char ids[AUTH_SESSIONS_MAX][NAME_BYTES_MAX];
	struct auth_session s;

	for (size_t i = 0, n = store_resource_names(api->store, SESSION_KIND, "", ids, ARRAY_LEN(ids)); i < n; i++)
		if (session_row_load(api, ids[i], &s, NULL) && !s.node)
			shared_sessions_delete(api, ids[i]);
}

static void notify(struct session_change *c, const char *secret)
{
	if (c->done)
		c->done(c->ctx, secret);
	c->done = NULL;
}

/* True: @c is finished. A row that appears too late is harmless, because nobody has its secret. */
static bool advance(struct api *api, struct session_change *c)
{
	char secret[USERS_SECRET_BYTES_MAX];
	struct store_resource row;
	bool exists = store_resource(api->store, SESSION_KIND, c->id, &row);

	if (c->random[0] && exists) {
		(void)snprintf(secret, sizeof secret, "%s.%llu", c->random, (unsigned long long)row.uid);
		notify(c, c->is_shared ? secret : c->random);
	} else if ((!c->random[0] && !exists) || clock_boottime() >= c->deadline) {
		notify(c, NULL);
	}
	return c->random[0] ? !c->done : !exists;
}

static void drop(struct session_change **at)
{
	struct session_change *c = *at;

	*at = c->next;
	notify(c, NULL);
	explicit_bzero(c, sizeof *c);
	free(c);
}

void shared_sessions_step(struct api *api)
{
	struct identity_feature_state *state = identity_state(api);
	bool has_deletions = false;

	for (struct session_change **at = &state->session_changes; *at;) {
		if (advance(api, *at)) {
			drop(at);
		} else {
			has_deletions |= !(*at)->random[0];
			at = &(*at)->next;
		}
	}
	if (has_deletions && clock_boottime() >= state->next_session_deletion)
		submit_deletions(api);
}

void shared_sessions_close(struct api *api)
{
	shared_sessions_enable(api, false);
	while (identity_state(api)->session_changes)
		drop(&identity_state(api)->session_changes);
}
