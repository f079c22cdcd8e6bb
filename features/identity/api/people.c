/* SPDX-License-Identifier: Apache-2.0
 * Finds the person whom a name means, and deletes that person's logins, web sessions and tokens.
 *
 * Kedge cannot query a provider without a user's password, so it knows a person only from what is present. The name
 * selects some of that, which must all belong to one subject, and the subject then selects the rest, under whatever
 * name it began. What was stored without a subject goes by its user name.
 *
 * A node without a quorum cannot list its new sessions. A revocation therefore also writes a row of REVOCATION_KIND for
 * the person, whose revision ends the sessions that began earlier. */
#include "features/identity/api/people.h"

#include "agent/api/kinds.h"
#include "agent/api/objects/effects.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/last_use.h"
#include "features/identity/api/logins.h"
#include "features/identity/api/session_rows.h"
#include "features/identity/kinds/user.h"
#include "agent/api/apply/apply.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REVOCATION_KIND "login-revocation"
#define REVOCATION_TIME (USEC_PER_SEC * 25 * 3600) /* longer than any session */
#define REVOCATIONS_MAX 512

const struct param params_login_revoke[] = {
	{"id", PARAM_STRING, .help = "the ID of one login or web session"},
	{"user", PARAM_STRING, .help = "a local user, or PROVIDER/NAME with any name or the stable ID of a person"},
	{0},
};

struct revocation {
	struct api *api;
	struct change *change;
	struct buf *effects;
	struct presence *all;
	size_t n;
	char user[PRINCIPAL_BYTES_MAX]; /* as Kedge calls the person */
	const struct identity *person;  /* NULL: a local user, or nobody who is present */
	uint64_t n_logins, n_sessions, n_tokens;
	const char *namesake;
};

struct presence *people_present(struct api *api, size_t *ret_n)
{
	char (*rows)[NAME_BYTES_MAX] = xcalloc(LOGINS_MAX + AUTH_SESSIONS_MAX, sizeof *rows);
	size_t n_logins = store_resource_names(api->store, LOGIN_KIND, "", rows, LOGINS_MAX), n = 0;
	size_t n_rows =
		n_logins + store_resource_names(api->store, SESSION_KIND, "", rows + n_logins, AUTH_SESSIONS_MAX);
	struct presence *all = xcalloc(n_rows + 1, sizeof *all);

	for (size_t i = 0; i < n_rows; i++) {
		struct presence *p = &all[n];

		*p = (struct presence){.kind = i < n_logins ? LOGIN_KIND : SESSION_KIND};
		memcpy(p->row, rows[i], sizeof p->row);
		(void)(i < n_logins ? logins_load : session_row_load)(api, p->row, &p->session, &p->identity);
		p->session.identity = NULL;
		p->last_used = last_use_stored(api, p->kind, p->row, p->session.created);
		n += p->session.expires > clock_cluster();
	}
	free(rows);
	*ret_n = n;
	return all;
}

/* ---- revocation rows ---- */

/* @who is a user's name or the result of identity_person(). */
static struct resource_key revocation_key(const char *who)
{
	char digest[DIGEST_BYTES_MAX];

	auth_digest(who, digest);
	digest[32] = '\0';
	return resource_key(REVOCATION_KIND, digest);
}

static bool is_revoked(struct api *api, const char *who, uint64_t index)
{
	struct resource_key key = revocation_key(who);
	struct store_resource row;

	return store_resource(api->store, key.kind, key.name, &row) && row.revision > index;
}

bool people_session_has_ended(struct api *api, const struct auth_session *s)
{
	char person[PERSON_BYTES];

	if (is_revoked(api, s->user, s->index))
		return true;
	if (!s->identity)
		return false;
	identity_person(s->identity, person);
	return is_revoked(api, person, s->index) || logins_is_too_old(api, s->user, s->created);
}

/* One change can end the sessions of several users, and the store refuses to delete a row twice. */
static void delete_row(struct change *c, const char *kind, const char *name)
{
	struct command_resource_delete body;

	for (size_t at = 0; apply_next_body(c, &command_resource_delete_type, &at, &body);)
		if (strcmp(body.key.name, name) == 0 && strcmp(body.key.kind, kind) == 0)
			return;
	change_add(c, &command_resource_delete_type, &(struct command_resource_delete){resource_key(kind, name)});
}

static void delete_old_revocations(struct api *api, struct change *c)
{
	char (*names)[NAME_BYTES_MAX] = xcalloc(REVOCATIONS_MAX, sizeof *names);
	size_t n = store_resource_names(api->store, REVOCATION_KIND, "", names, REVOCATIONS_MAX);

	for (size_t i = 0; i < n; i++) {
		struct buf stored = {0};
		usec_t expires = 0;
		struct unpack u;

		(void)store_resource_part(api->store, REVOCATION_KIND, names[i], RESOURCE_SPEC, &stored);
		(void)unpack_u64(unpack_key(kind_open(&u, &stored), "expires"), &expires);
		if (expires <= clock_cluster())
			delete_row(c, REVOCATION_KIND, names[i]);
		unpack_free(&u);
		buf_free(&stored);
	}
	free(names);
}

static void end_unlisted_sessions(const struct revocation *r)
{
	struct command_resource_put body = {.project = PROJECT_DEFAULT, .limit = REVOCATIONS_MAX};
	char person[PERSON_BYTES] = "";
	struct buf spec = {0};

	CHECK(!r->person || r->n_logins + r->n_sessions > 0); /* the match itself belongs to the person */
	if (r->person)
		identity_person(r->person, person);
	delete_old_revocations(r->api, r->change);
	call_params(ARGS(ARG_U64("expires", clock_cluster() + REVOCATION_TIME)), &spec);
	body.key = revocation_key(person[0] ? person : r->user);
	body.spec = (struct message_bin){spec.data, spec.len};
	change_add(r->change, &command_resource_put_type, &body);
	buf_free(&spec);
}

/* ---- selection ---- */

static void end(struct revocation *r, const struct presence *p)
{
	char id[PEOPLE_ID_LENGTH + 1];

	(void)snprintf(id, sizeof id, "%.*s", PEOPLE_ID_LENGTH, p->row);
	delete_row(r->change, p->kind, p->row);
	effect_add(r->effects, EFFECT_REMOVE, p->kind, id, "of %s is revoked", p->session.user);
	*(strcmp(p->kind, LOGIN_KIND) == 0 ? &r->n_logins : &r->n_sessions) += 1;
}

static int revoke_id(struct revocation *r, const char *id, struct err *e)
{
	for (const struct presence *p = r->all; p < r->all + r->n; p++)
		if (strlen(id) == PEOPLE_ID_LENGTH && strncmp(p->row, id, PEOPLE_ID_LENGTH) == 0) {
			end(r, p);
			return 0;
		}
	return err_set(e, PROTO_E_NOT_FOUND, "no login or web session has the ID '%s' (kedge access ls)", id);
}

static void end_tokens(struct revocation *r)
{
	char (*names)[NAME_BYTES_MAX] = xcalloc(USER_TOKENS_MAX, sizeof *names);
	size_t n = store_resource_names(r->api->store, user_token_kind.name, "", names, USER_TOKENS_MAX);
	struct user_token_spec token;

	for (size_t i = 0; i < n; i++)
		if (kind_load(r->api, &user_token_ops, names[i], &token) && strcmp(token.user, r->user) == 0) {
			delete_row(r->change, user_token_kind.name, names[i]);
			effect_add(r->effects, EFFECT_REMOVE, user_token_kind.name, names[i], "of %s is revoked",
				   r->user);
			r->n_tokens++;
		}
	free(names);
}

static void end_listed_sessions(struct revocation *r)
{
	for (const struct presence *p = r->all; p < r->all + r->n; p++)
		if (strcmp(p->session.user, r->user) == 0)
			end(r, p);
}

void people_end_sessions(struct api *api, const char *user, struct change *c)
{
	struct revocation r = {.api = api, .change = c};

	text_fit(r.user, sizeof r.user, user);
	r.all = people_present(api, &r.n);
	end_listed_sessions(&r);
	end_unlisted_sessions(&r);
	free(r.all);
}

void people_end_credentials(struct api *api, const char *user, struct change *c, struct buf *effects)
{
	struct revocation r = {.api = api, .change = c, .effects = effects};

	text_fit(r.user, sizeof r.user, user);
	people_end_sessions(api, user, c);
	end_tokens(&r);
}

/* A session from a link has the name of a certificate, which need not be that of a user. */
static int revoke_local_user(struct revocation *r, struct err *e)
{
	struct store_resource row;

	end_listed_sessions(r);
	if (r->n_sessions == 0 && !store_resource(r->api->store, user_kind.name, r->user, &row))
		return err_set(e, PROTO_E_NOT_FOUND,
			       "no local user or web session is named '%s': for a company account, specify "
			       "PROVIDER/NAME (kedge access ls)",
			       r->user);
	end_tokens(r);
	return 0;
}

static bool has_subject(const struct identity *id, const char *provider, const char *subject)
{
	return subject[0] && strcmp(id->provider, provider) == 0 && strcmp(id->subject, subject) == 0;
}

static bool belongs(const struct revocation *r, const struct presence *p)
{
	if (p->identity.subject[0])
		return has_subject(&p->identity, r->person->provider, r->person->subject);
	for (const struct presence *other = r->all; other < r->all + r->n; other++)
		if (has_subject(&other->identity, r->person->provider, r->person->subject) &&
		    strcmp(other->session.user, p->session.user) == 0)
			return true;
	return strcmp(p->session.user, r->user) == 0;
}

static void choose(struct revocation *r, const struct presence *p)
{
	r->person = &p->identity;
	memcpy(r->user, p->session.user, sizeof r->user);
}

static bool is_called(struct api *api, const struct presence *p, const char *provider, const char *name)
{
	return strcmp(p->identity.provider, provider) == 0 &&
	       identity_is_called(providers_find(api, provider), &p->identity, name);
}

/* A subject takes precedence, because another user might choose it as a name. */
static int find_person(struct revocation *r, const char *provider, const char *name, struct err *e)
{
	const struct presence *p, *end = r->all + r->n;

	for (p = r->all; p < end; p++)
		if (has_subject(&p->identity, provider, name)) {
			choose(r, p);
			return 0;
		}
	for (p = r->all; p < end; p++)
		if (is_called(r->api, p, provider, name) && (!r->person || !r->person->subject[0]))
			choose(r, p);
	for (p = r->all; r->person && p < end; p++)
		if (is_called(r->api, p, provider, name) && !belongs(r, p))
			return err_set(
				e, PROTO_E_CONFLICT,
				"'%.64s' matches several people, such as %.64s (%.64s) and %.64s (%.64s): specify "
				"%s/SUBJECT (kedge access ls --json)",
				name, r->user, r->person->subject, p->session.user, p->identity.subject, provider);
	return 0;
}

static int revoke_person(struct revocation *r, const char *typed, struct err *e)
{
	const char *name = strchr(typed, IDENTITY_SEPARATOR) + 1;
	char provider_name[PRINCIPAL_BYTES_MAX];

	(void)snprintf(provider_name, sizeof provider_name, "%.*s", (int)(name - 1 - typed), typed);
	if (find_person(r, provider_name, name, e) < 0)
		return PROTO_E_CONFLICT;
	for (const struct presence *p = r->all; r->person && p < r->all + r->n; p++)
		if (belongs(r, p))
			end(r, p);
	if (r->person)
		return 0;
	if (!providers_find(r->api, provider_name))
		return err_set(e, PROTO_E_NOT_FOUND, "identity provider '%s' not found (kedge identity-provider ls)",
			       provider_name);
	return err_set(e, PROTO_E_NOT_FOUND,
		       "no login or web session matches '%s', so nothing was revoked: look for the person "
		       "under another name (kedge access ls)",
		       typed);
}

static int revoke_user(struct revocation *r, const char *typed, struct err *e)
{
	int rc;

	text_fit(r->user, sizeof r->user, typed);
	rc = strchr(typed, IDENTITY_SEPARATOR) ? revoke_person(r, typed, e) : revoke_local_user(r, e);
	if (rc < 0)
		return rc;
	end_unlisted_sessions(r);
	return 0;
}

/* One person may have an account at each provider and a local one, which Kedge cannot tell from a namesake's. */
static const char *find_namesake(const struct revocation *r, const char *typed)
{
	const char *separator = strchr(typed, IDENTITY_SEPARATOR), *name = separator ? separator + 1 : typed;
	char provider[PRINCIPAL_BYTES_MAX];

	(void)snprintf(provider, sizeof provider, "%.*s", separator ? (int)(separator - typed) : 0, typed);
	for (const struct presence *p = r->all; p < r->all + r->n; p++)
		if (strcmp(p->identity.provider, provider) != 0 &&
		    (p->identity.provider[0] ? is_called(r->api, p, p->identity.provider, name)
					     : identity_name_equals(p->session.user, name)))
			return p->session.user;
	return NULL;
}

static void put_people(const void *row, struct result_out *out)
{
	const struct revocation *r = row;

	result_put_row(out, r->user[0] ? r : nullptr);
}

#define S struct revocation
static const struct result_key person_keys[] = {
	{"user", RESULT_STRING, FROM(user)},
	{"subject", RESULT_STRING | OR_NULL, VIA(person, subject), .help = "the provider's stable ID"},
	{0},
};
static const struct result person_result = {"RevokedPerson", person_keys};

static const struct result_key revocation_keys[] = {
	{"revoked", RESULT_INTEGER, FROM(n_logins), .help = "how many logins of the CLI ended"},
	{"sessions", RESULT_INTEGER, FROM(n_sessions), .help = "how many web sessions ended"},
	{"tokens", RESULT_INTEGER, FROM(n_tokens), .help = "how many tokens were revoked"},
	{"namesake", RESULT_STRING | OR_ABSENT, FROM(namesake),
	 .help = "a user of that name with a login or a session through another provider, or locally"},
	{"people", RESULT_OBJECT | AS_LIST, .put = put_people, .of = &person_result},
	{0},
};
#undef S
const struct result revocation_result = {"LoginRevocation", revocation_keys};

int method_login_revoke(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct msgpack_object *id = unpack_key(params, "id"), *user = unpack_key(params, "user");
	char typed[NAME_BYTES_MAX + IDENTITY_SUBJECT_BYTES_MAX];
	struct revocation r = {.api = api, .change = c, .effects = c->effects};
	int rc;

	if (!id == !user || !unpack_str(id ? id : user, typed, sizeof typed))
		return err_set(e, PROTO_E_INVALID, "login.revoke: specify either id or user");
	r.all = people_present(api, &r.n);
	rc = id ? revoke_id(&r, typed, e) : revoke_user(&r, typed, e);
	r.namesake = id ? NULL : find_namesake(&r, typed);
	if (rc == 0)
		result_encode(&revocation_result, &r, &c->result);
	free(r.all);
	return rc;
}
