/* SPDX-License-Identifier: Apache-2.0
 * Server operations for users and their tokens, which only administrators and auditors can see. */
#include "agent/api/kinds.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/token_expiry.h"
#include "features/identity/api/users.h"
#include "agent/api/apply/apply_volume.h"
#include "base/features.h"
#include "features/identity/api/people.h"

#include <string.h>

/* With projects, the role is required even if it is the default. */
static void amend_yaml(struct api *, const void *spec, struct buf *text)
{
	const struct user_spec *user = spec;

	if (user->n_projects > 0 && strcmp(user->role, "viewer") == 0)
		buf_printf(text, "role: viewer\n");
}

static void status(struct api *api, const char *name, struct pack *p)
{
	struct user_spec user = {0};

	(void)kind_load(api, &user_ops, name, &user);
	accounts_pack_status(api, resource_key(user_kind.name, name),
			     user.disabled            ? "disabled"
			     : !user.password_hash[0] ? "no-password"
						      : NULL,
			     p);
}

/* Enabling ends the credentials too, because a user who was disabled below this level still has them. */
static void accompany(const struct plan *plan, struct change *c)
{
	const struct user_spec *old = plan->old, *user = plan->spec;

	if (old && old->disabled != user->disabled && store_level(plan->api->store) >= FEATURE_ENDED_LOGINS)
		people_end_credentials(plan->api, plan->name, c, plan->places->effects);
	user_certificates_follow(plan, c);
	accounts_follow_user(plan, c);
}

const struct kind_ops user_ops = {.kind = &user_kind,
				  .access.read = NET_ROLE_AUDITOR,
				  .limit = 256,
				  .outlasts_grant = true,
				  .gives_access = true,
				  .keeps_status = true,
				  .accompany = accompany,
				  .release = user_certificates_release,
				  .deletion_effects = user_certificates_effects,
				  .status = status,
				  .status_result = &user_status_result,
				  .amend_yaml = amend_yaml};

const struct kind_ops user_token_ops = {.kind = &user_token_kind,
					.access.read = NET_ROLE_AUDITOR,
					.limit = USER_TOKENS_MAX,
					.outlasts_grant = true,
					.gives_access = true,
					.keeps_status = true,
					.status = token_expiry_status,
					.status_result = &token_status_result,
					.deleted_with = KIND_ANY};
