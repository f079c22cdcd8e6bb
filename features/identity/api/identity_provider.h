/* SPDX-License-Identifier: Apache-2.0
 * What identity_providers.c and oidc.c share. Everything is [loop]. */
#ifndef KEDGE_API_IDENTITY_PROVIDER_H
#define KEDGE_API_IDENTITY_PROVIDER_H

#include "features/identity/api/identity.h"

/* It stays in memory, even if it is removed from the cluster, while @n_users is not 0. */
struct provider {
	struct provider *next;
	struct api *api;
	struct identity_provider applied;
	unsigned n_users;

	struct identity_cache cache;
	bool is_dirty;       /* the cache differs from its file */
	usec_t next_refetch; /* for an unknown key */

	bool is_checking;
	usec_t next_check;
	unsigned failures; /* of checks, in a row */
	bool was_checked;
	char error[ANSWER_BYTES_MAX];
};

struct providers {
	struct provider *first;
	struct identity_runs runs;
	uint8_t ticket_key[IDENTITY_TICKET_KEY_BYTES];
	usec_t next_look;
	bool is_saving, is_closed;
};

/* identity_providers.c: NULL: there is none. */
struct provider *providers_load(struct api *api, const char *name);

/* oidc.c: NULL: it is not an enabled OpenID Connect provider. */
struct provider *oidc_load(struct api *api, const char *name, struct err *e);

/* oidc.c: start to fetch the metadata. */
void oidc_check(struct provider *p);

#endif
