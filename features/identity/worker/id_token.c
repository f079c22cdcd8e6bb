/* SPDX-License-Identifier: Apache-2.0
 * Decides which keys, algorithms and claims an ID token may have. libjose checks the signature. */
#include "features/identity/worker/id_token.h"

#include <errno.h>
#include <jose/jose.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SECONDS_MAX 253402300800.0 /* the year 10000 */

/* Neither `none` nor HMAC, whose key would be the public key or the client secret. */
static const struct algorithm {
	const char *name, *key_type, *curve;
} algorithms[] = {
	{"RS256", "RSA", ""},     {"RS384", "RSA", ""},     {"RS512", "RSA", ""},
	{"PS256", "RSA", ""},     {"PS384", "RSA", ""},     {"PS512", "RSA", ""},
	{"ES256", "EC", "P-256"}, {"ES384", "EC", "P-384"}, {"ES512", "EC", "P-521"},
};

const char *id_token_text(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

static bool is_text(const json_t *value, const char *text)
{
	return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

bool id_token_lists(const json_t *value, const char *text)
{
	for (size_t i = 0; i < json_array_size(value); i++)
		if (is_text(json_array_get(value, i), text))
			return true;
	return is_text(value, text);
}

/* ---- the signature ---- */

/* The compact serialization as a flattened JWS; NULL: it is not one. */
static json_t *split(struct message_bin token, size_t *ret_signed_bytes)
{
	const char *p = (const char *)token.p, *first, *last;

	if (token.n == 0 || token.n > OIDC_TOKEN_BYTES_MAX || !(first = memchr(p, '.', token.n)))
		return NULL;
	last = memrchr(p, '.', token.n);
	if (first == last || memchr(first + 1, '.', (size_t)(last - first - 1)))
		return NULL;
	*ret_signed_bytes = (size_t)(last - p);
	return json_pack("{ss% ss% ss%}", "protected", p, (size_t)(first - p), "payload", first + 1,
			 (size_t)(last - first - 1), "signature", last + 1, token.n - *ret_signed_bytes - 1);
}

/* Duplicate members are refused, because parsers disagree about them. */
static json_t *decode(const json_t *jws, const char *part)
{
	const json_t *encoded = json_object_get(jws, part);
	size_t size = json_string_length(encoded) + 1;
	char *text = xcalloc(1, size);
	size_t n = jose_b64_dec(encoded, text, size);
	json_t *value = n < size ? json_loadb(text, n, JSON_REJECT_DUPLICATES, NULL) : NULL;

	free(text);
	return value;
}

static bool has_accepted_type(const json_t *header)
{
	const char *type = id_token_text(header, "typ");

	if (strncasecmp(type, "application/", strlen("application/")) == 0)
		type += strlen("application/");
	return !json_object_get(header, "typ") || strcasecmp(type, "JWT") == 0 || strcasecmp(type, "at+jwt") == 0;
}

static bool fits(const json_t *key, const struct algorithm *a)
{
	return strcmp(id_token_text(key, "kty"), a->key_type) == 0 &&
	       strcmp(id_token_text(key, "crv"), a->curve) == 0 &&
	       (!json_object_get(key, "alg") || is_text(json_object_get(key, "alg"), a->name)) &&
	       (!json_object_get(key, "use") || is_text(json_object_get(key, "use"), "sig"));
}

/* Keys and URLs in the header are ignored. */
static int check_signature(const json_t *jws, const json_t *header, const struct algorithm *a, const json_t *keys,
			   struct err *e)
{
	const json_t *list = json_object_get(keys, "keys"), *id = json_object_get(header, "kid");
	bool is_known = false;

	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *key = json_array_get(list, i);

		if (id && !json_equal(id, json_object_get(key, "kid")))
			continue;
		is_known = id != NULL;
		if (fits(key, a) && jose_jws_ver(NULL, jws, NULL, key, false))
			return 0;
	}
	if (is_known)
		return err_set(e, -EACCES, "the ID token has an invalid signature");
	return err_set(e, -ENOKEY,
		       "the ID token is signed with an unknown key; if the key is new, try again in a minute");
}

static int check_jws(const json_t *jws, const json_t *header, const json_t *keys, struct err *e)
{
	if (!json_is_object(header))
		return err_set(e, -EACCES, "the ID token is not a signed JWT");
	if (!has_accepted_type(header) || json_object_get(header, "crit"))
		return err_set(e, -EACCES, "the token has an unsupported typ or crit header: present an ID token");
	for (size_t i = 0; i < ARRAY_LEN(algorithms); i++)
		if (is_text(json_object_get(header, "alg"), algorithms[i].name))
			return check_signature(jws, header, &algorithms[i], keys, e);
	return err_set(e, -EACCES, "the ID token uses an unsupported algorithm: configure RS256, PS256 or ES256");
}

/* ---- the claims ---- */

static int check_parties(const struct oidc_policy *policy, const json_t *claims, struct err *e)
{
	const json_t *audience = json_object_get(claims, "aud"), *party = json_object_get(claims, "azp");
	const json_t *nonce = json_object_get(claims, "nonce");

	if (!is_text(json_object_get(claims, "iss"), policy->issuer))
		return err_set(e, -EACCES, "the ID token is from another issuer: check oidc.issuer");
	if (!id_token_lists(audience, policy->client_id) ||
	    ((party || json_array_size(audience) > 1) && !is_text(party, policy->client_id)))
		return err_set(e, -EACCES, "the ID token is for another audience: check oidc.client-id");
	if (!id_token_text(claims, "sub")[0] || json_object_get(claims, "events"))
		return err_set(e, -EACCES, "the token is not an ID token");
	if ((nonce || policy->needs_nonce) && (!policy->nonce[0] || !is_text(nonce, policy->nonce)))
		return err_set(e, -EACCES, "the ID token has the wrong nonce: it belongs to another login");
	return 0;
}

static bool get_time(const json_t *claims, const char *name, uint64_t *ret)
{
	const json_t *value = json_object_get(claims, name);
	double seconds = json_number_value(value);

	if (!json_is_number(value) || seconds < 0 || seconds > SECONDS_MAX)
		return false;
	*ret = (uint64_t)seconds;
	return true;
}

static int check_times(uint64_t now, const json_t *claims, uint64_t *ret_issued, struct err *e)
{
	uint64_t issued, expires, begins = 0;

	if (!get_time(claims, "iat", &issued) || !get_time(claims, "exp", &expires) ||
	    (json_object_get(claims, "nbf") && !get_time(claims, "nbf", &begins)))
		return err_set(e, -EACCES, "the ID token lacks a valid iat, exp or nbf");
	if (issued > now + OIDC_SKEW_SEC || begins > now + OIDC_SKEW_SEC)
		return err_set(e, -EACCES, "the ID token is not valid yet: check the clocks of the nodes");
	if (now >= expires + OIDC_SKEW_SEC)
		return err_set(e, -EACCES, "the ID token has expired: log in again, or check the clocks of the nodes");
	if (now > issued + OIDC_AGE_SEC_MAX)
		return err_set(e, -EACCES,
			       "the ID token is older than %d minutes: log in again, or check the clocks of the nodes",
			       OIDC_AGE_SEC_MAX / 60);
	*ret_issued = issued;
	return 0;
}

/* A name with a dot is a path into nested objects, unless a claim has the whole name. */
static const json_t *find_claim(const json_t *claims, const char *name)
{
	char key[OIDC_TEXT_BYTES_MAX] = "";
	size_t n = strcspn(name, ".");

	if (json_object_get(claims, name) || !name[n])
		return json_object_get(claims, name);
	memcpy(key, name, n);
	return find_claim(json_object_get(claims, key), name + n + 1);
}

/* An entry with a newline would count as two. */
static void add_entry(const json_t *value, struct buf *ret)
{
	if (json_is_string(value) && !strchr(json_string_value(value), '\n'))
		buf_printf(ret, "%s\n", json_string_value(value));
}

static void read_list(const json_t *value, struct buf *ret)
{
	add_entry(value, ret);
	for (size_t i = 0; i < json_array_size(value); i++)
		add_entry(json_array_get(value, i), ret);
}

/* Entra ID has an optional claim instead of email_verified. */
static bool is_unverified(const json_t *claims, const char *name)
{
	return strcmp(name, "email") == 0 && !json_is_true(json_object_get(claims, "email_verified")) &&
	       !json_is_true(json_object_get(claims, "xms_edov")) && !is_text(json_object_get(claims, "xms_edov"), "1");
}

static int read_user(const struct oidc_policy *policy, const json_t *claims, struct id_token *ret, struct err *e)
{
	const char *user = json_string_value(find_claim(claims, policy->user_claim));

	if (!user || strlen(user) >= sizeof ret->user)
		return err_set(e, -EACCES,
			       "the ID token has no usable claim '%.64s': correct oidc.user-claim or oidc.scopes",
			       policy->user_claim);
	if (is_unverified(claims, policy->user_claim))
		return err_set(e, -EACCES,
			       "the email address is not verified: verify it, add the optional claim xms_edov in Entra "
			       "ID, or change oidc.user-claim");
	memcpy(ret->user, user, strlen(user) + 1);
	return 0;
}

static bool copy_name(const char *name, char ret[OIDC_TEXT_BYTES_MAX])
{
	if (!name[0] || strlen(name) >= OIDC_TEXT_BYTES_MAX || text_mistake(name) || strpbrk(name, "\t\r\n"))
		return false;
	memcpy(ret, name, strlen(name) + 1);
	return true;
}

/* A subject that was cut could be someone else's. Section 2 limits it to 255 ASCII characters. */
static int read_person(const json_t *claims, struct id_token *ret, struct err *e)
{
	static const char *const names[] = {"preferred_username", "email", "upn"};

	if (!copy_name(id_token_text(claims, "sub"), ret->subject))
		return err_set(e, -EACCES, "the claim 'sub' of the ID token must have at most 255 printable bytes");
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcasecmp(id_token_text(claims, names[i]), ret->user) != 0 &&
		    copy_name(id_token_text(claims, names[i]), ret->alias))
			break;
	(void)get_time(claims, "auth_time", &ret->authenticated_sec);
	return 0;
}

int id_token_read_claims(const struct oidc_policy *policy, const json_t *claims, struct id_token *ret, struct err *e)
{
	const json_t *groups = find_claim(claims, policy->groups_claim);

	if (check_parties(policy, claims, e) < 0 || check_times(policy->now_sec, claims, &ret->issued_sec, e) < 0 ||
	    read_user(policy, claims, ret, e) < 0 || read_person(claims, ret, e) < 0)
		return -EACCES;
	read_list(groups, &ret->groups);
	read_list(find_claim(claims, policy->roles_claim), &ret->roles);
	read_list(find_claim(claims, policy->mfa_claim), &ret->methods);
	ret->lacks_groups = !groups;
	ret->has_overage = !groups && (json_object_get(json_object_get(claims, "_claim_names"), policy->groups_claim) ||
				       json_object_get(claims, "hasgroups"));
	return 0;
}

void id_token_add_userinfo(const struct oidc_policy *policy, const json_t *userinfo, struct id_token *t)
{
	const json_t *groups = find_claim(userinfo, policy->groups_claim);

	if (!groups || !is_text(json_object_get(userinfo, "sub"), t->subject) ||
	    is_unverified(userinfo, policy->groups_claim))
		return;
	read_list(groups, &t->groups);
	t->lacks_groups = false;
}

int id_token_verify(const struct oidc_policy *policy, const json_t *keys, struct message_bin token,
		    struct id_token *ret, struct err *e)
{
	json_t *jws = split(token, &ret->signed_bytes);
	json_t *header = jws ? decode(jws, "protected") : NULL, *claims = NULL;
	int rc = check_jws(jws, header, keys, e);

	if (rc == 0) {
		claims = decode(jws, "payload");
		rc = claims ? id_token_read_claims(policy, claims, ret, e)
			    : err_set(e, -EACCES, "the claims of the ID token are not valid JSON");
	}
	json_decref(claims);
	json_decref(header);
	json_decref(jws);
	return rc;
}

void id_token_free(struct id_token *t)
{
	buf_free(&t->groups);
	buf_free(&t->roles);
	buf_free(&t->methods);
}
