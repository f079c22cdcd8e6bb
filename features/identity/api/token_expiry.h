/* SPDX-License-Identifier: Apache-2.0
 * When a token expires: its renewal by use, and the alert before and after. [loop] */
#ifndef KEDGE_FEATURES_IDENTITY_API_TOKEN_EXPIRY_H
#define KEDGE_FEATURES_IDENTITY_API_TOKEN_EXPIRY_H

#include "agent/api/requests/methods.h"
#include "agent/api/alerts/troubles.h"
#include "features/identity/kinds/user.h"

usec_t token_expiry(struct api *api, const struct user_token_spec *token);
/* 0: none is recorded. */
usec_t token_last_use(struct api *api, const struct user_token_spec *token);
/* A client has presented @token. False: it has expired. */
bool token_expiry_admits(struct api *api, const struct user_token_spec *token);
int method_user_token_seen(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
void token_expiry_status(struct api *api, const char *name, struct pack *p);
void token_expiry_find_alerts(struct trouble_list *l);
/* On the leader: delete the oldest expired tokens while the cluster is near its limit of tokens. */
void token_expiry_step(struct api *api, usec_t now);

#endif
