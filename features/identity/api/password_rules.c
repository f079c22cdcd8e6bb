/* SPDX-License-Identifier: Apache-2.0
 * Checks passwords against the login policy. A user's earlier hashes are a write-only field, separated by spaces.
 *
 * A hash does not show whether its password meets a rule. A node sees the password when it is set and at each login,
 * and then reports the rule that it meets to the leader. The account keeps that rule, not the actual length, until the
 * hash changes. If the report is lost, the next login repeats it. */
#include "features/identity/api/password_rules.h"

#include "agent/api/kinds.h"
#include "agent/api/requests/ctl_internal.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"
#include "features/identity/kinds/user.h"

#include <stdio.h>
#include <string.h>

static_assert((PASSWORD_HISTORY_MAX - 1) * PASSWORD_HASH_BYTES_MAX <= USER_HISTORY_BYTES_MAX, "the hashes must fit");

const char *password_rule(const struct login_policy_spec *policy, char ret[PASSWORD_RULE_BYTES])
{
	(void)snprintf(ret, PASSWORD_RULE_BYTES, "at least %u characters%s", policy->password_length,
		       policy->letters_and_digits ? " including a letter and a digit" : "");
	return ret;
}

bool password_rule_is_strict(const struct login_policy_spec *policy)
{
	return policy->password_length > PASSWORD_CHARACTERS_MIN || policy->letters_and_digits;
}

/* Every character beyond ASCII counts as a letter. */
bool password_obeys(const struct login_policy_spec *policy, const char *password)
{
	bool has_letter = false, has_digit = false;
	size_t n = 0;

	for (const unsigned char *c = (const unsigned char *)password; *c; c++) {
		n += (*c & 0xc0) != 0x80;
		has_letter |= *c >= 0x80 || (*c >= 'a' && *c <= 'z') || (*c >= 'A' && *c <= 'Z');
		has_digit |= *c >= '0' && *c <= '9';
	}
	return n >= policy->password_length && (!policy->letters_and_digits || (has_letter && has_digit));
}

/* Without a stricter rule than the default, a hash from a file may stand for any password. */
bool password_must_change(struct api *api, const char *user, const char *password)
{
	struct login_policy_spec policy;
	struct account a;

	accounts_policy(api, &policy);
	(void)accounts_load(api, resource_key(user_kind.name, user), &a);
	if (policy.change_first_password && !a.has_own_password)
		return true;
	return password_rule_is_strict(&policy) && !password_obeys(&policy, password);
}

/* ---- what is known about stored passwords ---- */

void password_report_check(struct api *api, const char *user, const char *password, const char *hash)
{
	struct login_policy_spec policy;
	char digest[DIGEST_BYTES_MAX];

	accounts_policy(api, &policy);
	if (!password_rule_is_strict(&policy) || !password_obeys(&policy, password))
		return;
	auth_digest(hash, digest);
	call_change(api_caller(api), "user.password_checked",
		    ARGS(ARG_STR("name", user), ARG_STR("digest", digest), ARG_U64("length", policy.password_length),
			 ARG_BOOL("letters_and_digits", policy.letters_and_digits)),
		    NULL, NULL);
}

/* A report about a password that has been replaced, or one without news, changes nothing. */
int method_user_password_checked(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char hash[PASSWORD_HASH_BYTES_MAX], checked[DIGEST_BYTES_MAX], stored[DIGEST_BYTES_MAX];
	struct resource_key key = resource_key(user_kind.name, "");
	bool letters_and_digits;
	struct account a;
	uint64_t length;

	if (!unpack_str(unpack_key(params, "name"), key.name, sizeof key.name) ||
	    !unpack_str(unpack_key(params, "digest"), checked, sizeof checked) ||
	    !unpack_u64(unpack_key(params, "length"), &length) ||
	    !unpack_bool(unpack_key(params, "letters_and_digits"), &letters_and_digits))
		return err_set(e, PROTO_E_INVALID, "the request requires name, digest, length and letters_and_digits");
	kind_load_secret(api, key.kind, key.name, "password-hash", hash, sizeof hash);
	auth_digest(hash, stored);
	if (!accounts_load(api, key, &a) || strcmp(checked, stored) != 0 ||
	    (length <= a.checked_length && (!letters_and_digits || a.checked_letters_and_digits)))
		return 0;
	a.checked_length = length > a.checked_length ? length : a.checked_length;
	a.checked_letters_and_digits |= letters_and_digits;
	accounts_store(api, key, &a, c);
	return 0;
}

size_t password_count_unchecked(struct api *api, char ret_first[NAME_BYTES_MAX])
{
	struct login_policy_spec policy;
	struct user_spec user;
	struct account a;
	size_t n = 0;

	accounts_policy(api, &policy);
	for (struct resource_key key = resource_key(user_kind.name, ""); accounts_next(api, &key);) {
		if (!kind_load(api, &user_ops, key.name, &user) || user.disabled || !user.password_hash[0] ||
		    !accounts_load(api, key, &a) || account_password_is_checked(&a, &policy))
			continue;
		if (n++ == 0)
			text_fit(ret_first, NAME_BYTES_MAX, key.name);
	}
	return n;
}

/* ---- history ---- */

void password_history_load(struct api *api, const char *user, struct password_history *ret)
{
	char earlier[USER_HISTORY_BYTES_MAX];
	struct login_policy_spec policy;
	size_t wanted;

	accounts_policy(api, &policy);
	wanted = policy.password_history < PASSWORD_HISTORY_MAX ? policy.password_history : PASSWORD_HISTORY_MAX;
	*ret = (struct password_history){.n_kept = wanted > 0 ? wanted - 1 : 0};
	if (wanted == 0 && !policy.change_first_password)
		return;
	kind_load_secret(api, user_kind.name, user, "password-hash", ret->hashes[0], sizeof ret->hashes[0]);
	kind_load_secret(api, user_kind.name, user, USER_HISTORY_FIELD, earlier, sizeof earlier);
	ret->n = ret->hashes[0][0] != '\0';
	for (const char *at = earlier; *(at += strspn(at, " ")) && ret->n < wanted; at += strcspn(at, " "))
		(void)snprintf(ret->hashes[ret->n++], sizeof ret->hashes[0], "%.*s", (int)strcspn(at, " "), at);
}

bool password_history_has(const struct password_history *h, const char *password)
{
	for (size_t i = 0; i < h->n; i++)
		if (password_matches(h->hashes[i], password))
			return true;
	return false;
}

void password_history_pack(const struct password_history *h, struct pack *p)
{
	struct buf text = {0};

	for (size_t i = 0; i < h->n && i < h->n_kept; i++)
		buf_printf(&text, "%s%s", i > 0 ? " " : "", h->hashes[i]);
	buf_append(&text, "", 1);
	pack_kv_str(p, USER_HISTORY_FIELD, text.len > 1 ? (const char *)text.data : "none");
	buf_free(&text);
}
