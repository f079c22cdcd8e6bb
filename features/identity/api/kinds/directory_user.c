/* SPDX-License-Identifier: Apache-2.0
 * Server operations for directory users, which only administrators and auditors can see. */
#include "features/identity/kinds/directory_user.h"

#include "agent/api/kinds.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"

#include <string.h>

/* An object from a file may have a name that no account has. */
static void status(struct api *api, const char *name, struct pack *p)
{
	bool is_sid = strncmp(name, "S-1-", 4) == 0 && !name[1 + strspn(name + 1, "-0123456789")];

	accounts_pack_status(api, resource_key(directory_user_kind.name, name), is_sid ? NULL : "not-a-sid", p);
}

const struct kind_ops directory_user_ops = {.kind = &directory_user_kind,
					    .access.read = NET_ROLE_AUDITOR,
					    .limit = DIRECTORY_USERS_MAX,
					    .outlasts_grant = true,
					    .gives_access = true,
					    .keeps_status = true,
					    .status = status,
					    .status_result = &directory_user_status_result};
