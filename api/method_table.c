/* SPDX-License-Identifier: Apache-2.0
 * All methods: the core methods of methods.c, and the rows that each feature declares in its header. */
#include "api/audit.h"
#include "api/backups.h"
#include "api/certs.h"
#include "api/disk_stream.h"
#include "api/encryption.h"
#include "api/fleet.h"
#include "api/logins.h"
#include "api/members.h"
#include "api/metrics.h"
#include "api/migration.h"
#include "api/placement.h"
#include "api/planning.h"
#include "api/policies.h"
#include "api/power.h"
#include "api/qos.h"
#include "api/sites.h"
#include "api/sources.h"
#include "api/witness.h"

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
