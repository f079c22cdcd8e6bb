/* SPDX-License-Identifier: Apache-2.0
 * Server operations for identity providers, which only administrators can see. */
#include "api/identity.h"
#include "api/kinds.h"

const struct kind_ops identity_provider_ops = {.kind = &identity_provider_kind, .limit = IDENTITY_PROVIDERS_MAX};
