/* SPDX-License-Identifier: Apache-2.0
 * Lockout and inactivity.
 *
 * An account has two counters. Every failure counts in the first, whose lockout refuses all clients but the familiar
 * ones. Their failures also count in the second, whose lockout refuses them too. So nobody gets more guesses than the
 * policy allows, and a stranger cannot keep an administrator from the usual workplace. Failures during a lockout
 * neither count nor extend it. */
#include "features/identity/account.h"

#include "features/identity/auth/auth.h"
#include "proto/proto.h"

#include <stddef.h>
#include <string.h>

static bool is_locked(const struct account_failures *f, const struct login_policy_spec *policy, usec_t now)
{
	return policy->lockout_attempts > 0 && f->locked_at && now < f->locked_at + policy->lockout_duration;
}

/* The end of a lockout also ends its series of failures. */
static struct account_failures current(struct account_failures f, const struct login_policy_spec *policy, usec_t now)
{
	return f.locked_at && !is_locked(&f, policy, now) ? (struct account_failures){0} : f;
}

usec_t account_locked_until(const struct account *a, const struct login_policy_spec *policy, enum account_client client,
			    usec_t now)
{
	const struct account_failures *f = &a->failures[client];

	return is_locked(f, policy, now) ? f->locked_at + policy->lockout_duration : 0;
}

bool account_is_inactive(const struct account *a, const struct login_policy_spec *policy, usec_t now)
{
	usec_t since = a->last_login > a->activated_at ? a->last_login : a->activated_at;

	return policy->inactivity_limit > 0 && since > 0 && now > since && now - since >= policy->inactivity_limit;
}

bool account_password_is_checked(const struct account *a, const struct login_policy_spec *policy)
{
	return (policy->password_length <= PASSWORD_CHARACTERS_MIN || a->checked_length >= policy->password_length) &&
	       (!policy->letters_and_digits || a->checked_letters_and_digits);
}

static size_t find_address(const struct account *a, const char *address)
{
	size_t i = 0;

	while (i < ACCOUNT_ADDRESSES && strcmp(a->addresses[i], address) != 0)
		i++;
	return i;
}

bool account_has_address(const struct account *a, const char *address)
{
	return address[0] && find_address(a, address) < ACCOUNT_ADDRESSES;
}

bool account_fail(struct account *a, const struct login_policy_spec *policy, enum account_client client, usec_t now)
{
	CHECK(client < CLIENT_TYPES);
	if (policy->lockout_attempts == 0 || is_locked(&a->failures[client], policy, now))
		return false;
	for (struct account_failures *f = a->failures; f <= &a->failures[client]; f++) {
		if (is_locked(f, policy, now))
			continue;
		*f = current(*f, policy, now);
		if (++f->n >= policy->lockout_attempts)
			f->locked_at = now;
	}
	return true;
}

/* A familiar client's login does not end the lockout of the others. */
void account_succeed(struct account *a, const struct login_policy_spec *policy, const char *address, usec_t now)
{
	size_t i = find_address(a, address);

	for (struct account_failures *f = a->failures; f < a->failures + CLIENT_TYPES; f++)
		if (!is_locked(f, policy, now))
			*f = (struct account_failures){0};
	a->generation++;
	a->last_login = now;
	memmove(a->addresses[1], a->addresses[0], (i < ACCOUNT_ADDRESSES ? i : i - 1) * sizeof a->addresses[0]);
	text_fit(a->addresses[0], sizeof a->addresses[0], address);
}

void account_activate(struct account *a, usec_t now)
{
	memset(a->failures, 0, sizeof a->failures);
	a->generation++;
	a->activated_at = now;
}

void account_merge(struct account *a, const struct account_failures counted[CLIENT_TYPES],
		   const struct login_policy_spec *policy, usec_t now)
{
	for (size_t i = 0; i < CLIENT_TYPES; i++) {
		struct account_failures own = current(a->failures[i], policy, now),
					other = current(counted[i], policy, now);

		a->failures[i] = own.locked_at || (!other.locked_at && own.n >= other.n) ? own : other;
	}
}

/* ---- the stored form ---- */

#define AT(member) offsetof(struct account, member)

static const struct {
	const char *key;
	size_t offset;
} numbers[] = {
	{"totp_key", AT(totp_key)},
	{"totp_step", AT(totp_step)},
	{"totp_attempt", AT(totp_attempt)},
	{"failures", AT(failures[CLIENT_ANY].n)},
	{"locked_at", AT(failures[CLIENT_ANY].locked_at)},
	{"familiar_failures", AT(failures[CLIENT_FAMILIAR].n)},
	{"familiar_locked_at", AT(failures[CLIENT_FAMILIAR].locked_at)},
	{"generation", AT(generation)},
	{"last_login", AT(last_login)},
	{"activated_at", AT(activated_at)},
	{"checked_length", AT(checked_length)},
};

void account_pack(const struct account *a, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_map(&p);
	for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
		uint64_t value;

		memcpy(&value, (const char *)a + numbers[i].offset, sizeof value);
		if (value)
			pack_kv_u64(&p, numbers[i].key, value);
	}
	if (a->has_own_password)
		pack_kv_bool(&p, "has_own_password", true);
	if (a->checked_letters_and_digits)
		pack_kv_bool(&p, "checked_letters_and_digits", true);
	if (a->user[0])
		pack_kv_str(&p, "user", a->user);
	if (a->addresses[0][0]) {
		pack_key(&p, "addresses");
		pack_array(&p);
		for (size_t i = 0; i < ACCOUNT_ADDRESSES && a->addresses[i][0]; i++)
			pack_str(&p, a->addresses[i]);
		pack_end(&p);
	}
	pack_end(&p);
}

void account_read(const struct msgpack_object *map, struct account *ret)
{
	memset(ret, 0, sizeof *ret);
	for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
		uint64_t value = 0;

		(void)unpack_u64(unpack_key(map, numbers[i].key), &value);
		memcpy((char *)ret + numbers[i].offset, &value, sizeof value);
	}
	(void)unpack_bool(unpack_key(map, "has_own_password"), &ret->has_own_password);
	(void)unpack_bool(unpack_key(map, "checked_letters_and_digits"), &ret->checked_letters_and_digits);
	(void)unpack_str(unpack_key(map, "user"), ret->user, sizeof ret->user);
	for (size_t i = 0; i < ACCOUNT_ADDRESSES; i++)
		(void)unpack_str(unpack_at(unpack_key(map, "addresses"), i), ret->addresses[i],
				 sizeof ret->addresses[i]);
}
