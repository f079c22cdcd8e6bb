/* SPDX-License-Identifier: Apache-2.0
 * The logins in the cluster state. A row's spec is {user, source, created, expires, ca, bytes}, and its secret
 * part is {identity}. */
#include "features/identity/api/logins.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/kinds.h"
#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/identity/api/last_use.h"
#include "features/identity/api/feature.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOGINS_PER_USER 8
#define SPEC_BYTES      512 /* of a row, at most */
#define LOGOUT_BYTES    256 /* of a login.end request, at most */
#define LOG_IN_AGAIN    "log in again (kedge login)"

struct row {
	char id[NAME_BYTES_MAX];
	char user[PRINCIPAL_BYTES_MAX], source[ADDRESS_BYTES_MAX];
	usec_t created, expires, last_used; /* clock_cluster() */
	uint64_t bytes;                     /* of the secret part */
};

/* A login from before a CA rotation counts as expired. */
static bool load_row(struct api *api, const char *id, struct row *ret)
{
	char ca[NET_KEY_ID_BYTES];
	struct buf stored = {0};
	struct unpack u;
	bool found = store_resource_part(api->store, LOGIN_KIND, id, RESOURCE_SPEC, &stored);
	const struct msgpack_object *spec = kind_open(&u, &stored);

	*ret = (struct row){0};
	text_fit(ret->id, sizeof ret->id, id);
	(void)unpack_str(unpack_key(spec, "user"), ret->user, sizeof ret->user);
	(void)unpack_str(unpack_key(spec, "source"), ret->source, sizeof ret->source);
	(void)unpack_u64(unpack_key(spec, "created"), &ret->created);
	(void)unpack_u64(unpack_key(spec, "bytes"), &ret->bytes);
	if (unpack_str(unpack_key(spec, "ca"), ca, sizeof ca) && strcmp(ca, api->ca->id) == 0)
		(void)unpack_u64(unpack_key(spec, "expires"), &ret->expires);
	unpack_free(&u);
	buf_free(&stored);
	return found;
}

static bool load_identity(struct api *api, const char *id, struct identity *ret)
{
	struct buf stored = {0};
	const uint8_t *bytes;
	struct unpack u;
	bool found;
	size_t n;

	(void)store_resource_part(api->store, LOGIN_KIND, id, RESOURCE_SECRET, &stored);
	found = unpack_bin(unpack_key(kind_open(&u, &stored), "identity"), &bytes, &n) &&
		message_decode(&identity_type, bytes, n, ret, NULL) == 0;
	unpack_free(&u);
	buf_free(&stored);
	return found;
}

bool logins_load(struct api *api, const char *id, struct auth_session *ret, struct identity *ret_identity)
{
	struct row row;
	bool found = load_row(api, id, &row) && load_identity(api, id, ret_identity);

	*ret = (struct auth_session){.created = row.created, .expires = row.expires};
	memcpy(ret->user, row.user, sizeof ret->user);
	memcpy(ret->source, row.source, sizeof ret->source);
	return found;
}

static int compare_newest_first(const void *a, const void *b)
{
	const struct row *x = a, *y = b;

	return x->created != y->created ? (x->created < y->created) - (x->created > y->created) : strcmp(x->id, y->id);
}

/* Newest first. The caller frees the result. */
static struct row *load_rows(struct api *api, size_t *ret_n)
{
	char (*ids)[NAME_BYTES_MAX] = xcalloc(LOGINS_MAX, sizeof *ids);
	size_t n = store_resource_names(api->store, LOGIN_KIND, "", ids, LOGINS_MAX);
	struct row *rows = xcalloc(n + 1, sizeof *rows);

	for (size_t i = 0; i < n; i++)
		(void)load_row(api, ids[i], &rows[i]);
	qsort(rows, n, sizeof *rows, compare_newest_first);
	free(ids);
	*ret_n = n;
	return rows;
}

/* ---- authentication ---- */

/* A certificate's name is "ID.INDEX". Returns the index of the log entry that created the row. */
static uint64_t parse_name(const struct net_identity *certificate, char ret_id[LOGIN_ID_BYTES])
{
	const char *dot = strchrnul(certificate->name, '.');

	(void)snprintf(ret_id, LOGIN_ID_BYTES, "%.*s", (int)(dot - certificate->name), certificate->name);
	return *dot ? strtoull(dot + 1, NULL, 10) : 0;
}

static const struct identity_provider *provider_of(struct api *api, const char *user)
{
	char name[NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, "%.*s", (int)(strchrnul(user, IDENTITY_SEPARATOR) - user), user);
	return providers_find(api, name);
}

/* The provider's lifetime may have been lowered since the login. */
static bool is_too_old(const struct identity_provider *provider, usec_t created)
{
	return provider && clock_cluster() >= created + provider->spec.session_lifetime;
}

bool logins_is_too_old(struct api *api, const char *user, usec_t created)
{
	return is_too_old(provider_of(api, user), created);
}

bool logins_has_ended(struct api *api, const struct net_identity *certificate)
{
	const struct identity_provider *provider;
	char id[LOGIN_ID_BYTES];
	struct row row;

	if (store_applied(api->store) < parse_name(certificate, id))
		return false;
	provider = load_row(api, id, &row) ? provider_of(api, row.user) : NULL;
	return !provider || provider->spec.disabled || clock_cluster() >= row.expires ||
	       is_too_old(provider, row.created);
}

int logins_authenticate(struct api *api, const struct net_identity *certificate, const char *source,
			struct principal *ret, struct err *e)
{
	char id[LOGIN_ID_BYTES];
	uint64_t index = parse_name(certificate, id);
	struct identity identity;
	struct row row;

	if (store_applied(api->store) < index)
		return err_set(e, PROTO_E_NO_LEADER, "node %s has not received this login yet: retry, or " LOG_IN_AGAIN,
			       api->name);
	if (!load_row(api, id, &row) || !load_identity(api, id, &identity))
		return err_set(e, PROTO_E_DENIED, "the login was revoked or has expired: " LOG_IN_AGAIN);
	if (clock_cluster() >= row.expires || is_too_old(provider_of(api, row.user), row.created))
		return err_set(e, PROTO_E_DENIED, "the login has expired: " LOG_IN_AGAIN);
	last_use_note_login(api, id, row.created);
	if (identity_principal(api, &identity, source, ret, e) < 0)
		return PROTO_E_DENIED;
	principal_set_credential(ret, LOGIN_KIND, id);
	return 0;
}

static void audit_refusal(struct api *api, struct net_conn *conn, const char *reason)
{
	char id[LOGIN_ID_BYTES];
	struct row row;

	(void)parse_name(net_conn_identity(conn), id);
	(void)load_row(api, id, &row);
	api->refused(api->ctx, net_conn_host(conn), "a login has ended or gives no rights");
	audit_record(audit_state(api)->audit, AUDIT_CREDENTIAL,
		     &(struct audit_event){{[AUDIT_USER] = row.user,
					    [AUDIT_SOURCE] = net_conn_host(conn),
					    [AUDIT_VIA] = "tls",
					    [AUDIT_ACTION] = "authenticate",
					    [AUDIT_DETAIL] = reason,
					    [AUDIT_OUTCOME] = proto_error_symbol(PROTO_E_DENIED)}});
}

static bool is_logout(const uint8_t *request, size_t n)
{
	char method[sizeof "login.end"];
	struct unpack u = {0};
	bool ret = n <= LOGOUT_BYTES && unpack_open(&u, request, n) == 0 &&
		   unpack_str(unpack_at(u.root, 2), method, sizeof method) && strcmp(method, "login.end") == 0;

	unpack_free(&u);
	return ret;
}

/* A login that is refused now may be accepted again later, so it must be able to revoke itself. */
static int authenticate_logout(struct api *api, struct net_conn *conn, struct principal *ret, struct err *e)
{
	char id[LOGIN_ID_BYTES];
	struct row row;

	(void)parse_name(net_conn_identity(conn), id);
	if (!load_row(api, id, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "the login has already ended");
	*ret = (struct principal){.role = NET_ROLE_VIEWER};
	text_fit(ret->name, sizeof ret->name, row.user);
	text_fit(ret->source, sizeof ret->source, net_conn_host(conn));
	return 0;
}

enum login_admission logins_admit(struct api *api, struct net_conn *conn, const uint8_t *request, size_t n,
				  struct principal *ret)
{
	struct buf response = {0};
	struct err e = {0};

	if (logins_authenticate(api, net_conn_identity(conn), net_conn_host(conn), ret, &e) == 0)
		return LOGIN_ADMITTED;
	if (e.code == PROTO_E_DENIED && is_logout(request, n) && authenticate_logout(api, conn, ret, &e) == 0)
		return LOGIN_LOGOUT_ONLY;
	if (e.code == PROTO_E_DENIED)
		audit_refusal(api, conn, e.text);
	ctl_pack_error(&response, 1, e.code, e.text);
	(void)net_conn_send(conn, response.data, response.len); /* the close follows in any case */
	net_conn_close(conn);
	buf_free(&response);
	return LOGIN_REFUSED;
}

/* ---- adding ---- */

void logins_add(struct ctl *ctl, const struct principal *who, const char *id, const struct identity *identity,
		usec_t lifetime, reply_fn done, void *ctx)
{
	struct principal relayed = *who;
	struct buf encoded = {0};

	relayed.is_relayed = true;
	message_encode(&identity_type, identity, &encoded);
	call_change(ctl_caller_as(ctl, &relayed), "login.add",
		    ARGS(ARG_STR("id", id), ARG_U64("lifetime", lifetime),
			 ARG_MAP("secret", ARGS(ARG_BIN("identity", encoded.data, encoded.len)))),
		    done, ctx);
	buf_free(&encoded);
}

static void add_deletion(const struct row *row, struct change *c)
{
	change_add(c, &command_resource_delete_type,
		   &(struct command_resource_delete){resource_key(LOGIN_KIND, row->id)});
}

/* Delete what has expired, and the oldest logins that leave no room for one with @bytes in its secret part. */
static void make_room(struct api *api, uint64_t bytes, struct change *c)
{
	size_t n, n_kept = 1, n_own = 0;
	struct row *rows = load_rows(api, &n);

	for (size_t i = 0; i < n; i++) {
		if (rows[i].expires <= clock_cluster() || n_kept == LOGINS_MAX ||
		    bytes + rows[i].bytes + (n_kept + 1) * SPEC_BYTES > RESOURCE_KIND_BYTES_MAX ||
		    (strcmp(rows[i].user, api->caller->name) == 0 && ++n_own >= LOGINS_PER_USER)) {
			add_deletion(&rows[i], c);
		} else {
			n_kept++;
			bytes += rows[i].bytes;
		}
	}
	free(rows);
}

int method_login_add(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_put body = {
		.key = {.kind = LOGIN_KIND}, .project = PROJECT_DEFAULT, .limit = LOGINS_MAX};
	struct buf spec = {0}, secret = {0};
	struct pack p = {.out = &spec};
	usec_t now = clock_cluster(), lifetime;

	if (!unpack_str(unpack_key(params, "id"), body.key.name, LOGIN_ID_BYTES) ||
	    !unpack_u64(unpack_key(params, "lifetime"), &lifetime) || !unpack_is_map(unpack_key(params, "secret")))
		return err_set(e, PROTO_E_INVALID, "the request requires id, lifetime and secret");
	unpack_copy(unpack_key(params, "secret"), &secret);
	make_room(api, secret.len, c);
	pack_map(&p);
	pack_kv_str(&p, "user", api->caller->name);
	pack_kv_str(&p, "source", api->caller->source);
	pack_kv_u64(&p, "created", now);
	pack_kv_u64(&p, "expires", now + lifetime);
	pack_kv_str(&p, "ca", api->ca->id);
	pack_kv_u64(&p, "bytes", secret.len);
	pack_end(&p);
	body.spec = (struct message_bin){spec.data, spec.len};
	body.secret = (struct message_bin){secret.data, secret.len};
	change_add(c, &command_resource_put_type, &body);
	buf_free(&spec);
	buf_free(&secret);
	return 0;
}

#define S struct store_resource
static const struct result_key index_keys[] = {{"index", RESULT_INTEGER, FROM(uid)}, {0}};
#undef S
const struct result login_index_result = {"LoginIndex", index_keys};

int method_login_added(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char id[LOGIN_ID_BYTES] = "";
	struct store_resource row;

	(void)unpack_str(unpack_key(params, "id"), id, sizeof id);
	if (!store_resource(api->store, LOGIN_KIND, id, &row))
		return err_set(e, PROTO_E_CONFLICT, "the login was revoked: " LOG_IN_AGAIN);
	result_pack(out, &login_index_result, &row);
	return 0;
}

/* ---- listing, and logging out ---- */

void logins_find_addresses(struct api *api, struct login_addresses *ret)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_hosts(api->store, nodes, NODES_MAX);

	ret->n = 0;
	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; i < n; i++)
			if ((nodes[i].node == api->self) == (pass == 0))
				text_fit(ret->v[ret->n++], sizeof *ret->v, nodes[i].address);
}

#define S struct row
static const struct result_key login_keys[] = {
	{"id", RESULT_STRING, FROM(id), COLUMN(1, "ID")},
	{"user", RESULT_STRING, FROM(user), COLUMN(2, "USER")},
	{"source", RESULT_STRING, FROM(source), COLUMN(3, "FROM")},
	{"created", RESULT_TIME, FROM(created), COLUMN(4, "CREATED")},
	{"expires", RESULT_TIME, FROM(expires), COLUMN(5, "EXPIRES")},
	{"last_used", RESULT_TIME, FROM(last_used)},
	{0},
};
#undef S
static const struct result login_result = {"CliLogin", login_keys};

struct login_list {
	const char *fingerprint;
	struct login_addresses addresses;
	struct row *rows;
	size_t n;
};

#define S struct login_list
static const struct result_key login_list_keys[] = {
	{"fingerprint", RESULT_STRING, FROM(fingerprint), .help = "of the cluster's CA"},
	{"addresses", RESULT_STRING | AS_LIST, EACH(addresses.v, addresses.n), .help = "of the hosts"},
	{"logins", RESULT_OBJECT | AS_LIST, EACH_BEHIND(rows, n), .of = &login_result, .help = "newest first"},
	{0},
};
#undef S
const struct result login_list_result = {"CliLogins", login_list_keys};

int method_login_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct login_list list = {.fingerprint = api->ca_fingerprint};
	size_t n;

	list.rows = load_rows(api, &n);
	for (struct row *row = list.rows; row < list.rows + n; row++) {
		row->last_used = last_use_stored(api, LOGIN_KIND, row->id, row->created);
		if (row->expires > clock_cluster())
			list.rows[list.n++] = *row;
	}
	logins_find_addresses(api, &list.addresses);
	result_pack(out, &login_list_result, &list);
	free(list.rows);
	return 0;
}

static void ended_cb(void *ctx, const struct reply *reply)
{
	struct request *r = ctx;
	int code = reply->error.code == PROTO_E_NOT_FOUND ? 0 : reply->error.code;

	audit_record(audit_state(r->ctl->api)->audit, AUDIT_ACCESS,
		     &(struct audit_event){{[AUDIT_USER] = r->who.name,
					    [AUDIT_CREDENTIAL_ID] = r->who.credential,
					    [AUDIT_ROLE] = principal_role_name(&r->who),
					    [AUDIT_SOURCE] = r->who.source,
					    [AUDIT_VIA] = "tls",
					    [AUDIT_ACTION] = "logout",
					    [AUDIT_OUTCOME] = code == 0 ? "ok" : proto_error_symbol(code)}});
	ctl_answer(r, code, reply->error.text, NULL);
}

void method_login_end(struct api *, struct request *r)
{
	char id[LOGIN_ID_BYTES];

	if (!r->conn || !net_identity_is_login(net_conn_identity(r->conn))) {
		ctl_answer(r, PROTO_E_NOT_FOUND, "this is not a control connection from kedge login", NULL);
		return;
	}
	(void)parse_name(net_conn_identity(r->conn), id);
	call_change(ctl_caller_for(r), "login.delete", ARGS(ARG_STR("id", id)), ended_cb, r);
}
