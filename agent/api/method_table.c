/* SPDX-License-Identifier: Apache-2.0
 * All methods: the core methods of methods.c, and the rows that each feature declares in its header. */
#include "features/audit/api/audit.h"
#include "features/backup/api/backups.h"
#include "agent/api/certs.h"
#include "agent/api/disk_stream.h"
#include "features/encryption/api/encryption.h"
#include "features/fleet/api/fleet.h"
#include "features/identity/api/logins.h"
#include "agent/api/members.h"
#include "features/metrics/api/metrics.h"
#include "agent/api/migration.h"
#include "agent/api/placement.h"
#include "features/planning/api/planning.h"
#include "features/policy/api/policies.h"
#include "agent/api/power.h"
#include "agent/api/qos.h"
#include "features/backup/api/sites.h"
#include "features/gitops/api/sources.h"
#include "agent/api/witness.h"

#include <string.h>

/* clang-format off */
static const struct method feature_methods[] = {
	AUDIT_METHODS,
	BACKUP_METHODS,
	CERTS_METHODS,
	DISK_STREAM_METHODS,
	ENCRYPTION_METHODS,
	FLEET_METHODS,
	LOGIN_METHODS,
	MEMBERS_METHODS,
	METRICS_METHODS,
	MIGRATION_METHODS,
	PLACEMENT_METHODS,
	PLANNING_METHODS,
	POLICY_METHODS,
	POWER_METHODS,
	QOS_METHODS,
	SITE_METHODS,
	SOURCE_METHODS,
	TIMING_METHODS,
};
/* clang-format on */

const struct method *method_at(size_t i)
{
	if (i < n_core_methods)
		return &core_methods[i];
	return i - n_core_methods < ARRAY_LEN(feature_methods) ? &feature_methods[i - n_core_methods] : NULL;
}

const struct method *method_find(const char *name)
{
	const struct method *m;

	for (size_t i = 0; (m = method_at(i)); i++)
		if (strcmp(m->name, name) == 0)
			break;
	return m;
}
