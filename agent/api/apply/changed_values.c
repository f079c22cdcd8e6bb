/* SPDX-License-Identifier: Apache-2.0
 * Notes the values of a change while it is planned, because the old ones are gone afterwards. A record is three
 * terminated strings. */
#include "agent/api/apply/changed_values.h"

#include "agent/api/apply/apply.h"
#include "proto/resource/resource.h"

#include <stdlib.h>
#include <string.h>

/* The owner is not stored in the spec. @new has the one that the request gives it, or else keeps its own. */
static void name_projects(struct api *api, const struct kind *k, const char *name, const struct change *c, void *old,
			  void *new)
{
	char *before = kind_spec_project(k, old), *after = kind_spec_project(k, new);
	const char *given = c->applying ? c->applying->places.project : "";

	if (!before)
		return;
	if (!store_project_of(api->store, k->name, name, before))
		before[0] = '\0';
	text_fit(after, NAME_BYTES_MAX, given[0] ? given : before);
}

/* The trail has neither dry runs nor what the cluster does by itself. */
static bool is_recorded(const struct api *api, const struct change *c)
{
	return !c->effects && !(c->applying && c->applying->dry_run) && api->caller &&
	       api->caller->role != NET_ROLE_NODE;
}

void changed_values_add(struct api *api, const struct kind_ops *ops, const char *name, const void *spec,
			struct change *c)
{
	static const struct principal auditor = {.role = NET_ROLE_VIEWER, .is_auditor = true};
	const struct kind *k = ops->kind;
	size_t start = c->values.len, text;
	void *old, *new;
	bool exists;

	if (!is_recorded(api, c))
		return;
	old = xcalloc(1, k->size);
	new = xcalloc(1, k->size);
	exists = kind_load(api, ops, name, old);
	if (spec)
		memcpy(new, spec, k->size);
	name_projects(api, k, name, c, old, new);
	buf_printf(&c->values, "object.%s%c%s/%s%c",
		   !spec    ? "delete"
		   : exists ? "update"
			    : "create",
		   0, k->name, name, 0);
	text = c->values.len;
	if (exists || spec)
		kind_summarize(k, exists ? old : NULL, spec ? new : NULL, authorize(&auditor, VERB_READ, k->name, name),
			       &c->values);
	if (c->values.len == text)
		c->values.len = start;
	else
		buf_append(&c->values, "", 1);
	free(old);
	free(new);
}

void changed_values_add_move(struct api *api, const struct kind_ops *ops, const char *name, struct change *c)
{
	void *spec = xcalloc(1, ops->kind->size);

	if (kind_load(api, ops, name, spec))
		changed_values_add(api, ops, name, spec, c);
	free(spec);
}

static const char *next_string(const struct buf *b, size_t *at)
{
	const char *text = (const char *)b->data + *at;

	*at += strlen(text) + 1;
	CHECK(*at <= b->len);
	return text;
}

bool changed_values_next(const struct change *c, size_t *at, struct changed_values *ret)
{
	if (*at == c->values.len)
		return false;
	ret->action = next_string(&c->values, at);
	ret->object = next_string(&c->values, at);
	ret->text = next_string(&c->values, at);
	return true;
}
