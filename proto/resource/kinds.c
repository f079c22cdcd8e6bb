/* SPDX-License-Identifier: Apache-2.0
 * The registry of resource kinds. */
#include "proto/resource/kinds.h"

#include "proto/resource/internal.h"

#include <errno.h>

#define ROW(name) &name##_kind,
static const struct kind *const kinds[] = {KINDS(ROW)};

const struct kind *kind_at(size_t i)
{
	return i < ARRAY_LEN(kinds) ? kinds[i] : NULL;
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
		buf_printf(&names, "%s, ", kinds[i]->name);
	(void)mistake_set(m, at, "unknown kind '%.40s': expected %.*sor another kind from kedge explain", name,
			  (int)names.len, (const char *)names.data);
	buf_free(&names);
	return -EINVAL;
}
