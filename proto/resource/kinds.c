/* SPDX-License-Identifier: Apache-2.0
 * The registry of resource kinds. */
#include "proto/resource/kinds.h"

#include "proto/resource/internal.h"
#include "proto/resource/registry.h"

#include <errno.h>
#include <pthread.h>

extern const struct kind_row *const registered_kinds[];

static struct registry kinds;

static void register_all(void)
{
	static const struct kind *const core[] = {&vm_kind,           &volume_kind,          &network_kind,
						  &secret_kind,       &project_kind,         &device_kind,
						  &node_profile_kind, &placement_policy_kind};

	for (size_t i = 0; i < ARRAY_LEN(core); i++)
		registry_add(&kinds, core[i], core[i]->name, NULL);
	for (size_t i = 0; registered_kinds[i]; i++) {
		registry_end_table(&kinds);
		for (const struct kind_row *row = registered_kinds[i]; row->kind; row++)
			registry_add(&kinds, row->kind, row->kind->name, row->after);
	}
	registry_sort(&kinds);
}

const struct kind *kind_at(size_t i)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	CHECK(pthread_once(&once, register_all) == 0);
	return registry_at(&kinds, i);
}

char *kind_spec_name(const struct kind *k, const void *spec)
{
	return &MEMBER_AT(char, spec, kind_field(k, "name")->offset);
}

char *kind_spec_project(const struct kind *k, const void *spec)
{
	const struct field *f = kind_field(k, "project");

	return f ? &MEMBER_AT(char, spec, f->offset) : NULL;
}

#define KINDS_NAMED 5 /* all of them would not fit into a message */

int kind_unknown(const char *name, const struct msgpack_object *at, struct mistake *m)
{
	struct buf names = {0};

	for (size_t i = 0; i < KINDS_NAMED; i++)
		buf_printf(&names, "%s, ", kind_at(i)->name);
	(void)mistake_set(m, at, "unknown kind '%.40s': expected %.*sor another kind from kedge explain", name,
			  (int)names.len, (const char *)names.data);
	text_fit(m->keys.detail, sizeof m->keys.detail, DETAIL_UNKNOWN_KIND);
	buf_free(&names);
	return -EINVAL;
}
