/* SPDX-License-Identifier: Apache-2.0
 * Server operations for the audit policy. */
#include "features/audit/kinds/audit_policy.h"

#include "agent/api/kinds.h"
#include "features/audit/api/audit.h"
#include "features/audit/api/feature.h"

const struct kind_ops audit_policy_ops = {.kind = &audit_policy_kind, .access.read = NET_ROLE_VIEWER, .limit = 1};

usec_t audit_required_retention(struct api *api)
{
	struct audit_policy_spec policy;

	return kind_load(api, &audit_policy_ops, AUDIT_POLICY_NAME, &policy) ? policy.retention : 0;
}
