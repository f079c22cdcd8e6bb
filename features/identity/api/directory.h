/* SPDX-License-Identifier: Apache-2.0
 * Password logins with Active Directory, and the health of its domain controllers. Everything is [loop]. */
#ifndef KEDGE_API_DIRECTORY_H
#define KEDGE_API_DIRECTORY_H

#include "features/identity/api/identity.h"

struct trouble_list;

struct directory_result {
	const struct identity *identity; /* NULL: the login failed */
	char user[PRINCIPAL_BYTES_MAX];  /* for the audit trail; may be empty */
	struct err error;                /* for the client */
	char detail[REASON_BYTES_MAX];   /* the reason, for the audit trail */
};

/* Check the {user, password, totp, secret} in @params with the LDAP @provider, within the rate limits of the IP address
 * @from.
 * @done is called once, possibly before this function returns. */
void directory_check(struct api *api, const struct identity_provider *provider, const struct msgpack_object *params,
		     const char *from, void (*done)(void *ctx, const struct directory_result *result), void *ctx);

/* users_login() for a user of a directory. False: @params do not name one, and @done is not called. */
bool directory_login(struct api *api, const struct msgpack_object *params, const char *from, reply_fn done, void *ctx);

/* Once per second: the leader checks the domain controllers. */
void directory_step(struct api *api);
/* After the loop has ended. */
void directory_free(struct api *api);

/* Fill in the status of the LDAP @provider. */
void directory_view(struct api *api, const struct identity_provider *provider, struct provider_view *ret);
void directory_find_alerts(struct trouble_list *l);

#endif
