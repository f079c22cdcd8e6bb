/* SPDX-License-Identifier: Apache-2.0
 * The entries of a revocation, as kedged and kedge-fleet both read them. */
#include "features/fleet/protocol.h"

#include "base/version.h"

#include <stdio.h>
#include <string.h>

bool fleet_revoked_next(const struct fleet_revocation *r, size_t *at, struct fleet_revoked *ret)
{
	size_t used;

	if (*at >= r->sites.n ||
	    message_decode(&fleet_revoked_type, r->sites.p + *at, r->sites.n - *at, ret, &used) < 0)
		return false;
	*at += used;
	return ret->state < FLEET_REVOKED_STATES;
}

static void add_count(const struct msgpack_object *result, const char *key, uint32_t *sum)
{
	uint64_t n = 0;

	(void)unpack_u64(unpack_key(result, key), &n);
	*sum = n < UINT16_MAX - *sum ? *sum + (uint32_t)n : UINT16_MAX;
}

bool fleet_revoked_subject(const char *user, const struct msgpack_object *result, char *ret, size_t size)
{
	char subject[PRINCIPAL_BYTES_MAX];
	size_t provider = strcspn(user, "/");

	if (!user[provider] ||
	    !unpack_str(unpack_key(unpack_at(unpack_key(result, "people"), 0), "subject"), subject, sizeof subject) ||
	    !subject[0] || provider + 1 + strlen(subject) >= size || strcmp(user + provider + 1, subject) == 0)
		return false;
	(void)snprintf(ret, size, "%.*s/%s", (int)provider, user, subject);
	return true;
}

/* The empty result is that of a repeated request. */
void fleet_revoked_add(struct fleet_revoked *entry, const char *user, const struct msgpack_object *result)
{
	add_count(result, "revoked", &entry->logins);
	add_count(result, "sessions", &entry->sessions);
	add_count(result, "tokens", &entry->tokens);
	entry->has_matched = true;
	(void)fleet_revoked_subject(user, result, entry->detail, sizeof entry->detail);
}

const char *fleet_revoked_reason(enum fleet_revoked_state state)
{
	static const char *const reasons[FLEET_REVOKED_STATES] = {
		[FLEET_REVOKED_PENDING] = "has not responded yet",
		[FLEET_REVOKED_OFFLINE] = "gets it when it returns",
		[FLEET_REVOKED_REFUSED] =
			"has not given the hub the role admin: run `kedge login rm --user NAME` there",
		[FLEET_REVOKED_OUTDATED] = ("is too old: upgrade it to Kedge " RELEASE_LOWEST
					    ", or run `kedge login rm --user NAME` there"),
		[FLEET_REVOKED_FAILED] = "has failed to apply it, and is asked again every minute",
		[FLEET_REVOKED_REMOVED] = "left the fleet before it got it",
	};

	return reasons[state];
}
