/* SPDX-License-Identifier: Apache-2.0
 * A session's row has no spec. Its secret part is {session, identity}: two messages, of which the second is optional.
 */
#include "features/identity/api/session_rows.h"

#include "agent/api/kinds.h"
#include "agent/api/requests/ctl_internal.h"
#include "features/identity/api/identity.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STATUS_BYTES 64 /* of a row, at most */

static_assert(sizeof(enum net_role) == sizeof(uint32_t), "roles are stored as U32");

#define F(kind, field) MESSAGE_FIELD(struct auth_session, kind, field)
static const struct message_field fields[] = {
	F(STR, user),      F(U64, expires),     F(U32, role), F(STR, grant.project),        F(U32, grant.role),
	F(STR, proof.key), F(STR, proof.ca_id), F(U64, uid),  F(STR, password_digest),      F(U64, created),
	F(U64, index),     F(STR, source),      F(U64, node), F(BOOL, must_change_password)};
static const struct message_type session_type = {1, "session", sizeof(struct auth_session), ARRAY_LEN(fields), fields};

struct row {
	struct resource_key key;
	struct auth_session session;
	size_t bytes;
};

static bool read_message(const struct message_type *type, const struct msgpack_object *map, void *ret)
{
	const uint8_t *bytes;
	size_t n;

	return unpack_bin(unpack_key(map, type->name), &bytes, &n) && message_decode(type, bytes, n, ret, NULL) == 0;
}

void session_row_name(const char *digest, char ret[NAME_BYTES_MAX])
{
	(void)snprintf(ret, NAME_BYTES_MAX, "%.48s", digest);
}

void session_row_submit(struct api *api, const char *id, const struct auth_session *s, usec_t lifetime)
{
	struct buf encoded = {0}, secret = {0};
	struct pack p = {.out = &secret};
	struct auth_session stored = *s;

	stored.expires = clock_cluster() + lifetime;
	message_encode(&session_type, &stored, &encoded);
	pack_map(&p);
	pack_key(&p, session_type.name);
	pack_bin(&p, encoded.data, encoded.len);
	if (s->identity) {
		encoded.len = 0;
		message_encode(&identity_type, s->identity, &encoded);
		pack_key(&p, identity_type.name);
		pack_bin(&p, encoded.data, encoded.len);
	}
	pack_end(&p);
	call_change(api_caller(api), "session.add", ARGS(ARG_STR("id", id), ARG_PACKED("secret", &secret)), NULL, NULL);
	buf_free(&encoded);
	buf_free(&secret);
}

bool session_row_load(struct api *api, const char *id, struct auth_session *ret, struct identity *room)
{
	const struct msgpack_object *secret;
	struct buf stored = {0};
	struct unpack u;
	bool is_found;

	*ret = (struct auth_session){0};
	(void)store_resource_part(api->store, SESSION_KIND, id, RESOURCE_SECRET, &stored);
	secret = kind_open(&u, &stored);
	is_found = read_message(&session_type, secret, ret);
	ret->identity = room && read_message(&identity_type, secret, room) ? room : NULL;
	unpack_free(&u);
	buf_free(&stored);
	return is_found;
}

static int compare_latest_first(const void *a, const void *b)
{
	const struct row *x = a, *y = b;

	return (x->session.expires < y->session.expires) - (x->session.expires > y->session.expires);
}

/* Delete the expired sessions and, at a limit, the one that expires first. The new row has @bytes. */
static void make_room(struct api *api, const char *user, size_t bytes, struct change *c)
{
	char ids[AUTH_SESSIONS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, SESSION_KIND, "", ids, ARRAY_LEN(ids)), n_kept = 1, n_own = 0;
	struct row *rows = xcalloc(n + 1, sizeof *rows);

	for (size_t i = 0; i < n; i++) {
		struct buf stored = {0};

		rows[i].key = resource_key(SESSION_KIND, ids[i]);
		(void)store_resource_part(api->store, SESSION_KIND, ids[i], RESOURCE_SECRET, &stored);
		rows[i].bytes = stored.len;
		buf_free(&stored);
		(void)session_row_load(api, ids[i], &rows[i].session, NULL);
	}
	qsort(rows, n, sizeof *rows, compare_latest_first);
	for (const struct row *row = rows; row < rows + n; row++) {
		if (row->session.expires <= clock_cluster() || n_kept == AUTH_SESSIONS_MAX ||
		    bytes + row->bytes + (n_kept + 1) * STATUS_BYTES > RESOURCE_KIND_BYTES_MAX ||
		    (strcmp(row->session.user, user) == 0 && ++n_own >= AUTH_SESSIONS_PER_USER)) {
			change_add(c, &command_resource_delete_type, &(struct command_resource_delete){row->key});
		} else {
			n_kept++;
			bytes += row->bytes;
		}
	}
	free(rows);
}

int method_session_add(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_put put = {
		.key = {.kind = SESSION_KIND}, .project = PROJECT_DEFAULT, .limit = AUTH_SESSIONS_MAX};
	struct auth_session session;
	struct store_resource row;
	struct buf secret = {0};

	if (!unpack_str(unpack_key(params, "id"), put.key.name, sizeof put.key.name) ||
	    !read_message(&session_type, unpack_key(params, "secret"), &session))
		return err_set(e, PROTO_E_INVALID, "the request requires id and secret");
	if (store_resource(api->store, SESSION_KIND, put.key.name, &row))
		return 0;
	unpack_copy(unpack_key(params, "secret"), &secret);
	make_room(api, session.user, secret.len, c);
	put.secret = (struct message_bin){secret.data, secret.len};
	change_add(c, &command_resource_put_type, &put);
	buf_free(&secret);
	return 0;
}

int method_session_delete(struct api *api, const struct msgpack_object *params, struct change *c, struct err *)
{
	const struct msgpack_object *ids = unpack_key(params, "ids");
	struct command_resource_delete body = {.key = {.kind = SESSION_KIND}};
	struct store_resource row;

	for (size_t i = 0; unpack_str(unpack_at(ids, i), body.key.name, sizeof body.key.name); i++)
		if (store_resource(api->store, SESSION_KIND, body.key.name, &row))
			change_add(c, &command_resource_delete_type, &body);
	return 0;
}
