/* SPDX-License-Identifier: Apache-2.0
 * All methods: those of methods.c, those that other headers of the core declare, and those of the features. */
#include "agent/api/cluster/certs.h"
#include "agent/api/requests/disk_stream.h"
#include "agent/api/requests/dry_run.h"
#include "agent/api/feature.h"
#include "agent/api/cluster/members.h"
#include "agent/api/vms/migration.h"
#include "agent/api/vms/placement.h"
#include "agent/api/cluster/power.h"
#include "agent/api/vms/qos.h"
#include "agent/api/cluster/witness.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
static const struct method further_methods[] = {
	CERTS_METHODS,
	DISK_STREAM_METHODS,
	DRY_RUN_METHODS,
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

/* They are found by name, but not listed. A row of a table replaces the generated one. */
static struct dry_run {
	struct method method;
	char name[32];
} dry_runs[128];
static size_t n_dry_runs;

static struct dry_run *add_dry_run(const struct method *m)
{
	CHECK(n_dry_runs < ARRAY_LEN(dry_runs));
	dry_runs[n_dry_runs].method = *m;
	dry_runs[n_dry_runs].method.result = &dry_run_result;
	return &dry_runs[n_dry_runs++];
}

/* Every public change has one, unless it has the parameter instead. */
static void generate_dry_run(const struct method *m)
{
	struct dry_run *d;

	if (!m->change || m->is_internal || method_has_param(m, "dry_run"))
		return;
	d = add_dry_run(m);
	CHECK(snprintf(d->name, sizeof d->name, DRY_RUN "%s", m->name) < (int)sizeof d->name);
	d->method.name = d->name;
}

static void register_table(const struct method *table)
{
	for (const struct method *m = table; m->name; m++)
		if (method_is_dry_run(m))
			(void)add_dry_run(m);
		else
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
	for (size_t i = 0; registry_at(&methods, i); i++)
		generate_dry_run(registry_at(&methods, i));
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
			return m;
	for (size_t i = 0; i < n_dry_runs; i++)
		if (strcmp(dry_runs[i].method.name, name) == 0)
			return &dry_runs[i].method;
	return NULL;
}
