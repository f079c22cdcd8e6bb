/* SPDX-License-Identifier: Apache-2.0
 * Time-limited roles: their effect on principals, and their expiry. Everything is [loop]. */
#ifndef KEDGE_API_ROLE_GRANTS_H
#define KEDGE_API_ROLE_GRANTS_H

#include "agent/api/requests/methods.h"

struct identity;
struct identity_provider;
struct role_grant_spec;

/* Add the unexpired grants to @who, which already has its own roles, and set who->is_temporary if one raises a role. */
void role_grants_add_for_user(struct api *api, const char *user, struct principal *who);
void role_grants_add_for_identity(struct api *api, const struct identity_provider *provider, const struct identity *id,
				  struct principal *who);

/* The number of grants of the local @user, other than the one named @except. */
size_t role_grants_count(struct api *api, const char *user, const char *except);
/* For kind_ops.release: end the sessions of a local user who has no role but this grant of a console. */
void role_grants_release(struct api *api, const char *name, struct change *c);

/* The current name of the VM whose console @g gives. It is valid until the loop continues. */
const char *role_grants_vm_name(struct api *api, const struct role_grant_spec *g);

/* The wall time that expiries are compared with. */
usec_t role_grants_now(struct api *api);

/* On the leader, record the terms of the grants among @documents, which @who has just applied. */
void role_grants_audit(struct api *api, const struct principal *who, const struct msgpack_object *documents);

#endif
