/* SPDX-License-Identifier: Apache-2.0
 * Server operations for secrets. */
#include "api/kinds.h"

/* Whoever may refer to a secret can have it sent somewhere, so that right is as restricted as writing. */
const struct kind_ops secret_ops = {
	.kind = &secret_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN, .grants = ACCESS_OWNED},
	.limit = 1024,
};
