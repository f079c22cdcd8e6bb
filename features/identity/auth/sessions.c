/* SPDX-License-Identifier: Apache-2.0
 * Login sessions and one-time codes. They are kept in one node's memory, so logging in needs no quorum. */
#include "features/identity/auth/auth.h"

#include <stdlib.h>
#include <string.h>

void auth_sessions_remove(struct auth_sessions *all, const struct auth_session *s)
{
	free(s->identity);
	all->n--;
	memmove(&all->v[s - all->v], &all->v[all->n], sizeof *s);
}

static void make_room(struct auth_sessions *all, const char *user, usec_t now)
{
	const struct auth_session *first = NULL, *first_own = NULL;
	size_t n_own = 0;

	for (size_t i = all->n; i > 0; i--)
		if (all->v[i - 1].expires <= now)
			auth_sessions_remove(all, &all->v[i - 1]);
	for (size_t i = 0; i < all->n; i++) {
		const struct auth_session *s = &all->v[i];

		if (!first || s->expires < first->expires)
			first = s;
		if (strcmp(s->user, user) != 0)
			continue;
		n_own++;
		if (!first_own || s->expires < first_own->expires)
			first_own = s;
	}
	if (n_own >= AUTH_SESSIONS_PER_USER || all->n >= AUTH_SESSIONS_MAX)
		auth_sessions_remove(all, first_own ? first_own : first);
}

void auth_sessions_insert(struct auth_sessions *all, const struct auth_session *s, usec_t now, const char *secret)
{
	make_room(all, s->user, now);
	all->v = xrealloc(all->v, (all->n + 1) * sizeof *s);
	all->v[all->n] = *s;
	auth_digest(secret, all->v[all->n++].digest);
}

void auth_sessions_add(struct auth_sessions *all, const struct auth_session *s, usec_t now,
		       char ret_secret[AUTH_SECRET_BYTES])
{
	auth_secret_new(ret_secret);
	auth_sessions_insert(all, s, now, ret_secret);
}

const struct auth_session *auth_sessions_find(const struct auth_sessions *all, const char *secret, usec_t now)
{
	char digest[DIGEST_BYTES_MAX];

	auth_digest(secret, digest);
	for (size_t i = 0; i < all->n; i++)
		if (strcmp(all->v[i].digest, digest) == 0 && now < all->v[i].expires)
			return &all->v[i];
	return NULL;
}

void auth_sessions_free(struct auth_sessions *all)
{
	for (size_t i = 0; i < all->n; i++)
		free(all->v[i].identity);
	free(all->v);
	*all = (struct auth_sessions){0};
}
