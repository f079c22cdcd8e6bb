/* SPDX-License-Identifier: Apache-2.0
 * All methods: those of methods.c, those that other headers of the core declare, and those of the features. */
#include "agent/api/certs.h"
#include "agent/api/disk_stream.h"
#include "agent/api/feature.h"
#include "agent/api/members.h"
#include "agent/api/migration.h"
#include "agent/api/placement.h"
#include "agent/api/power.h"
#include "agent/api/qos.h"
#include "agent/api/witness.h"

#include <pthread.h>
#include <string.h>

/* clang-format off */
static const struct method further_methods[] = {
	CERTS_METHODS,
	DISK_STREAM_METHODS,
	MEMBERS_METHODS,
	MIGRATION_METHODS,
	PLACEMENT_METHODS,
	POWER_METHODS,
	QOS_METHODS,
	TIMING_METHODS,
	{0},
};
/* clang-format on */

static struct registry methods;

static void register_table(const struct method *table)
{
	for (const struct method *m = table; m->name; m++)
		registry_add(&methods, m, m->name, m->after);
	registry_end_table(&methods);
}

static void register_all(void)
{
	register_table(core_methods);
	register_table(further_methods);
	FEATURES_WITH (methods)
		register_table((*f)->methods);
	registry_sort(&methods);
}

const struct method *method_at(size_t i)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	CHECK(pthread_once(&once, register_all) == 0);
	return registry_at(&methods, i);
}

const struct method *method_find(const char *name)
{
	const struct method *m;

	for (size_t i = 0; (m = method_at(i)); i++)
		if (strcmp(m->name, name) == 0)
			break;
	return m;
}
