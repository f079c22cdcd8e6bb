/* SPDX-License-Identifier: Apache-2.0
 * Server operations for users and their tokens, which only administrators and auditors can see. */
#include "agent/api/kinds.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/second_factor.h"
#include "features/identity/api/token_expiry.h"
#include "features/identity/api/users.h"

#include <string.h>

/* An earlier release would read the role none as its default, viewer. */
static int validate(struct plan *plan, struct mistake *m KEDGE_UNUSED)
{
	if (strcmp(((const struct user_spec *)plan->spec)->role, USER_ROLE_NONE) == 0) {
		plan->level = FEATURE_PROJECTS;
		plan->feature = "the role none";
	}
	return 0;
}

/* With projects, the role is required even if it is the default. */
static void amend_yaml(struct api *api KEDGE_UNUSED, const void *spec, struct buf *text)
{
	const struct user_spec *user = spec;

	if (user->n_projects > 0 && strcmp(user->role, "viewer") == 0)
		buf_printf(text, "role: viewer\n");
}

/* The stored status is private to second_factor.c. */
static void status(struct api *api, const char *name, struct pack *p)
{
	struct second_factor_claim claim;

	second_factor_load(api, name, &claim);
	pack_map(p);
	pack_kv_bool(p, "totp", claim.secret[0] != '\0');
	pack_end(p);
	explicit_bzero(&claim, sizeof claim);
}

const struct kind_ops user_ops = {.kind = &user_kind,
				  .access.read = NET_ROLE_AUDITOR,
				  .limit = 256,
				  .outlasts_grant = true,
				  .gives_access = true,
				  .validate = validate,
				  .accompany = user_certificates_follow,
				  .release = user_certificates_release,
				  .deletion_effects = user_certificates_effects,
				  .status = status,
				  .amend_yaml = amend_yaml};

const struct kind_ops user_token_ops = {.kind = &user_token_kind,
					.access.read = NET_ROLE_AUDITOR,
					.limit = USER_TOKENS_MAX,
					.outlasts_grant = true,
					.gives_access = true,
					.keeps_status = true,
					.status = token_expiry_status,
					.deleted_with = "user"};
