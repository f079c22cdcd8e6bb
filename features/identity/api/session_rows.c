/* SPDX-License-Identifier: Apache-2.0
 * A session's row has no spec. Its secret part is {session, identity}: two messages, of which the second is optional.
 */
#include "features/identity/api/session_rows.h"

#include "agent/api/kinds.h"
#include "features/identity/identity.h"

#include <stdlib.h>
#include <string.h>

_Static_assert(sizeof(enum net_role) == sizeof(uint32_t), "roles are stored as U32");

#define F(kind, field) MESSAGE_FIELD(struct auth_session, kind, field)
static const struct message_field fields[] = {F(STR, user),          F(U64, expires),    F(U32, role),
					      F(STR, grant.project), F(U32, grant.role), F(STR, proof.key),
					      F(STR, proof.ca_id),   F(U64, uid),        F(STR, password_digest),
					      F(U64, created),       F(U64, index)};
static const struct message_type session_type = {1, "session", sizeof(struct auth_session), ARRAY_LEN(fields), fields};

struct row {
	struct resource_key key;
	struct auth_session session;
};

static void pack_message(const struct message_type *type, const void *message, struct pack *p)
{
	struct buf encoded = {0};

	message_encode(type, message, &encoded);
	pack_key(p, type->name);
	pack_bin(p, encoded.data, encoded.len);
	buf_free(&encoded);
}

static bool read_message(const struct message_type *type, const struct msgpack_object *map, void *ret)
{
	const uint8_t *bytes;
	size_t n;

	return unpack_bin(unpack_key(map, type->name), &bytes, &n) && message_decode(type, bytes, n, ret, NULL) == 0;
}

void session_row_pack(const struct auth_session *s, struct pack *p)
{
	pack_map(p);
	pack_message(&session_type, s, p);
	if (s->identity)
		pack_message(&identity_type, s->identity, p);
	pack_end(p);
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

/* Delete the expired sessions and, at a limit, the one that expires first. */
static void make_room(struct api *api, const char *user, struct change *c)
{
	char ids[AUTH_SESSIONS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, SESSION_KIND, "", ids, ARRAY_LEN(ids)), n_kept = 1, n_own = 0;
	struct row *rows = xcalloc(n + 1, sizeof *rows);

	for (size_t i = 0; i < n; i++) {
		rows[i].key = resource_key(SESSION_KIND, ids[i]);
		(void)session_row_load(api, ids[i], &rows[i].session, NULL);
	}
	qsort(rows, n, sizeof *rows, compare_latest_first);
	for (const struct row *row = rows; row < rows + n; row++) {
		if (row->session.expires <= clock_cluster() || n_kept == AUTH_SESSIONS_MAX ||
		    (strcmp(row->session.user, user) == 0 && ++n_own >= AUTH_SESSIONS_PER_USER))
			change_add(c, &command_resource_delete_type, &(struct command_resource_delete){row->key});
		else
			n_kept++;
	}
	free(rows);
}

int method_session_add(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_put put = {
		.key = {.kind = SESSION_KIND}, .project = PROJECT_DEFAULT, .limit = AUTH_SESSIONS_MAX};
	struct auth_session session;
	struct buf secret = {0};

	if (!unpack_str(unpack_key(params, "id"), put.key.name, sizeof put.key.name) ||
	    !read_message(&session_type, unpack_key(params, "secret"), &session))
		return err_set(e, PROTO_E_INVALID, "the request requires id and secret");
	make_room(api, session.user, c);
	unpack_copy(unpack_key(params, "secret"), &secret);
	put.secret = (struct message_bin){secret.data, secret.len};
	change_add(c, &command_resource_put_type, &put);
	change_require_level(c, FEATURE_MANAGEMENT);
	buf_free(&secret);
	return 0;
}

int method_session_delete(struct api *api, const struct msgpack_object *params, struct change *c,
			  struct err *e KEDGE_UNUSED)
{
	const struct msgpack_object *ids = unpack_key(params, "ids");
	struct command_resource_delete body = {.key = {.kind = SESSION_KIND}};
	struct store_resource row;

	for (size_t i = 0; unpack_str(unpack_at(ids, i), body.key.name, sizeof body.key.name); i++)
		if (store_resource(api->store, SESSION_KIND, body.key.name, &row))
			change_add(c, &command_resource_delete_type, &body);
	change_require_level(c, FEATURE_MANAGEMENT);
	return 0;
}
