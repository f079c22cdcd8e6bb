/* SPDX-License-Identifier: Apache-2.0
 * Compares the sessions in memory with the rows that name this node, and requests what is missing. A lost request is
 * repeated at the next comparison. */
#include "features/identity/api/listed_sessions.h"

#include "agent/api/requests/ctl_internal.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/shared_sessions.h"

#include <string.h>

#define COMPARE_EVERY (2 * USEC_PER_SEC)
#define REQUESTS_MAX  8 /* additions per comparison */

static bool has_row(struct api *api, const struct auth_session *s)
{
	struct store_resource row;
	char id[NAME_BYTES_MAX];

	session_row_name(s->digest, id);
	return store_resource(api->store, SESSION_KIND, id, &row);
}

bool listed_sessions_has_ended(struct api *api, const struct auth_session *s)
{
	return s->is_listed && !has_row(api, s);
}

static void add_missing_rows(struct api *api, struct auth_sessions *all)
{
	usec_t now = clock_boottime();
	unsigned n_requests = 0;

	for (struct auth_session *s = all->v; s < all->v + all->n; s++) {
		struct auth_session row = *s;
		char id[NAME_BYTES_MAX];

		if (s->is_code || s->is_listed || s->expires <= now)
			continue;
		s->is_listed = has_row(api, s);
		if (s->is_listed || n_requests++ >= REQUESTS_MAX)
			continue;
		row.node = api->self;
		session_row_name(s->digest, id);
		session_row_submit(api, id, &row, s->expires - now);
	}
}

static bool is_in_memory(const struct auth_sessions *all, const char *id)
{
	for (size_t i = 0; i < all->n; i++)
		if (strncmp(all->v[i].digest, id, strlen(id)) == 0)
			return true;
	return false;
}

static void delete_orphans(struct api *api, const struct auth_sessions *all)
{
	char ids[AUTH_SESSIONS_MAX][NAME_BYTES_MAX];
	struct auth_session s;

	for (size_t i = 0, n = store_resource_names(api->store, SESSION_KIND, "", ids, ARRAY_LEN(ids)); i < n; i++)
		if (!is_in_memory(all, ids[i]) && session_row_load(api, ids[i], &s, NULL) && s.node == api->self)
			shared_sessions_delete(api, ids[i]);
}

void listed_sessions_step(struct api *api, struct auth_sessions *all)
{
	if (clock_boottime() < identity_state(api)->next_session_comparison)
		return;
	identity_state(api)->next_session_comparison = clock_boottime() + COMPARE_EVERY;
	if (!node_lease_valid(api->node))
		return;
	if (all->n > 0)
		add_missing_rows(api, all);
	delete_orphans(api, all);
}
