/* SPDX-License-Identifier: Apache-2.0
 * The last use of web sessions and CLI logins, and the idle timeout of the former. */
#include "features/identity/api/last_use.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/kinds.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/logins.h"
#include "features/identity/api/shared_sessions.h"

#include <string.h>

#define ACTIVITIES_MAX (2 * AUTH_SESSIONS_MAX + LOGINS_MAX) /* local and shared sessions, and logins */
#define RECORD_EVERY   (USEC_PER_SEC * 5 * 60)
#define RECORDS        10 /* per timeout, at most */

struct activity {
	char id[NAME_BYTES_MAX];
	usec_t at, recorded_at;
};

/* A new entry replaces the oldest. */
static struct activity *activity_of(struct api *api, const char *id, usec_t created)
{
	struct activity *all = identity_state(api)->activities, *oldest;

	if (!all)
		all = identity_state(api)->activities = xcalloc(ACTIVITIES_MAX, sizeof *all);
	oldest = all;
	for (struct activity *a = all; a < all + ACTIVITIES_MAX; a++) {
		if (strcmp(a->id, id) == 0)
			return a;
		if (a->at < oldest->at)
			oldest = a;
	}
	*oldest = (struct activity){.at = created, .recorded_at = created};
	text_fit(oldest->id, sizeof oldest->id, id);
	return oldest;
}

usec_t last_use_stored(struct api *api, const char *kind, const char *id, usec_t created)
{
	struct buf stored = {0};
	usec_t at = created;
	struct unpack u;

	(void)store_resource_part(api->store, kind, id, RESOURCE_STATUS, &stored);
	(void)unpack_u64(unpack_key(kind_open(&u, &stored), "active"), &at);
	unpack_free(&u);
	buf_free(&stored);
	return at;
}

static void note(struct api *api, const char *kind, struct activity *a, usec_t timeout)
{
	usec_t every = timeout > 0 ? timeout / RECORDS : USEC_INFINITY;
	struct store_resource row;

	if (every > RECORD_EVERY)
		every = RECORD_EVERY;
	a->at = clock_cluster();
	if (a->at < a->recorded_at || a->at - a->recorded_at < every || !node_lease_valid(api->node) ||
	    !store_resource(api->store, kind, a->id, &row))
		return;
	a->recorded_at = a->at;
	call_change(api_caller(api), "session.touch", ARGS(ARG_STR("id", a->id), ARG_U64("at", a->at)), NULL, NULL);
}

bool idle_has_expired(struct api *api, const char *secret, usec_t created, usec_t timeout, bool is_activity)
{
	usec_t now = clock_cluster();
	char id[NAME_BYTES_MAX];
	struct activity *a;

	shared_sessions_id(secret, id);
	a = activity_of(api, id, created);
	if (timeout > 0 && now >= a->at + timeout && now >= last_use_stored(api, SESSION_KIND, id, 0) + timeout)
		return true;
	if (timeout == 0 || is_activity)
		note(api, SESSION_KIND, a, timeout);
	return false;
}

void last_use_note_login(struct api *api, const char *id, usec_t created)
{
	note(api, LOGIN_KIND, activity_of(api, id, created), 0);
}

int method_session_touch(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_status body = {.key = {.kind = SESSION_KIND}};
	struct store_resource row;
	struct buf status = {0};
	usec_t at;

	if (!unpack_str(unpack_key(params, "id"), body.key.name, sizeof body.key.name) ||
	    !unpack_u64(unpack_key(params, "at"), &at))
		return err_set(e, PROTO_E_INVALID, "the request requires id and at");
	if (strlen(body.key.name) < LOGIN_ID_BYTES) /* the names of sessions are longer */
		text_fit(body.key.kind, sizeof body.key.kind, LOGIN_KIND);
	if (!store_resource(api->store, body.key.kind, body.key.name, &row))
		return 0;
	call_params(ARGS(ARG_U64("active", at)), &status);
	body.uid = row.uid;
	body.status = (struct message_bin){status.data, status.len};
	change_add(c, &command_resource_status_type, &body);
	buf_free(&status);
	return 0;
}

void method_user_activity(struct api *, struct request *r)
{
	ctl_answer(r, 0, "", NULL);
}
