/* SPDX-License-Identifier: Apache-2.0
 * The identity providers of the cluster, and the rights of their users. Everything is [loop]. */
#ifndef KEDGE_API_IDENTITY_H
#define KEDGE_API_IDENTITY_H

#include "agent/api/requests/methods.h"
#include "features/identity/identity.h"

struct trouble_list;

/* ---- identity.c ---- */

/* The rights of @id in a request from the IP address @source, by the current rules. Call it for every request.
 * PROTO_E_DENIED: it has none, and @e explains why. */
[[nodiscard]] int identity_principal(struct api *api, const struct identity *id, const char *source,
				     struct principal *ret, struct err *e);

/* ---- identity_providers.c ---- */

/* The provider as applied, even if it is disabled; NULL: there is none. Valid until the next entry is applied. */
const struct identity_provider *providers_find(struct api *api, const char *name);
/* The same for the @i-th, in the order of their names. */
const struct identity_provider *providers_at(struct api *api, size_t i);

/* identity_run() for a login; it is cancelled when kedged stops. PROTO_E_UNREACHABLE: too many are in progress. */
[[nodiscard]] int providers_run(struct api *api, const char *kind, struct buf *input, identity_run_done done, void *ctx,
				struct err *e);

/* The status of a provider. Each type has its own part of it. */
struct provider_view {
	const char *type, *state, *node;
	bool is_oidc, has_device_flow;
	const char *error;
	uint64_t n_keys;
	usec_t keys_fetched;
	size_t n_controllers;
	struct controller_view {
		const char *url, *state, *error;
	} controllers[IDENTITY_LDAP_URLS_MAX];
};

/* For an existing OpenID Connect provider. */
void providers_view_oidc(struct api *api, const char *name, struct provider_view *ret);
void providers_find_alerts(struct trouble_list *l);

#endif
