/* SPDX-License-Identifier: Apache-2.0
 * Orders the items of a registry. */
#include "proto/resource/registry.h"

#include <stdlib.h>
#include <string.h>

static bool has(const struct registry *r, const char *name)
{
	for (size_t i = 0; name && i < r->n; i++)
		if (strcmp(r->rows[i].name, name) == 0)
			return true;
	return false;
}

void registry_add(struct registry *r, const void *item, const char *name, const char *after)
{
	CHECK(!has(r, name));
	r->rows = xrealloc(r->rows, (r->n + 1) * sizeof *r->rows);
	r->rows[r->n++] = (struct registry_row){name, after ? after : r->last, item};
	r->last = name;
}

void registry_end_table(struct registry *r)
{
	r->last = NULL;
}

/* Of the items that follow @row, the one added last comes first: it was inserted before the others. */
static void append(const struct registry *r, const struct registry_row *row, struct registry *sorted)
{
	sorted->rows[sorted->n++] = *row;
	for (size_t i = r->n; i-- > 0;)
		if (r->rows[i].after && strcmp(r->rows[i].after, row->name) == 0)
			append(r, &r->rows[i], sorted);
}

void registry_sort(struct registry *r)
{
	struct registry sorted = {.rows = xcalloc(r->n, sizeof *r->rows)};

	for (size_t i = 0; i < r->n; i++)
		if (!has(r, r->rows[i].after))
			append(r, &r->rows[i], &sorted);
	CHECK(sorted.n == r->n);
	free(r->rows);
	*r = sorted;
}

const void *registry_at(const struct registry *r, size_t i)
{
	return i < r->n ? r->rows[i].item : NULL;
}
