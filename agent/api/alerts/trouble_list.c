/* SPDX-License-Identifier: Apache-2.0
 * Keeps a list of alerts, each with its key and the project that owns it. */
#include "agent/api/alerts/troubles.h"

#include "agent/api/requests/scope.h"
#include "base/shorten.h"
#include "store/vms/drill.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* An alert that was recorded under its name alone keeps that key, so that an upgrade does not announce it again.
 * The name tells no project if it is that of a deleted VM, or of a volume's backups. */
void trouble_set_owner(const struct trouble_list *l, struct trouble *t, uint64_t id, const char *project)
{
	struct store *store = l->api->store;
	char recorded[NAME_BYTES_MAX];

	text_fit(t->project, sizeof t->project, project);
	alert_key(t->code, t->object, t->key);
	if (store_has_alert(store, t->key)) {
		alert_project(store, t->key, t->object, recorded);
		if (!recorded[0] || strcmp(recorded, project) == 0)
			return;
	}
	alert_key_of_object(t->code, t->object, id, project, t->key);
}

static void find_owner(const struct trouble_list *l, struct trouble *t)
{
	struct store_resource row;

	if (!store_resource(l->api->store, t->code->object_kind, t->object, &row) &&
	    !store_project_of(l->api->store, t->code->object_kind, t->object, row.project))
		row.project[0] = '\0';
	t->object_kind = t->code->object_kind;
	t->uid = row.uid;
	trouble_set_owner(l, t, row.uid, row.project);
}

struct trouble *trouble_add(struct trouble_list *l, const struct alert_type *code, const char *object, const char *fmt,
			    ...)
{
	struct trouble *t;
	char text[4 * sizeof t->text];
	va_list ap;

	if (l->n == l->cap) {
		l->cap = l->cap ? 2 * l->cap : 16;
		l->v = xrealloc(l->v, l->cap * sizeof *l->v);
	}
	t = &l->v[l->n++];
	*t = (struct trouble){.code = code, .severity = code->severity};
	alert_key(code, object, t->key);
	alert_remedy(code, object, t->remedy);
	(void)snprintf(t->object, sizeof t->object, "%s", object);
	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	text_shorten(t->text, sizeof t->text, text);
	if (code->object_kind)
		find_owner(l, t);
	return t;
}

void trouble_drop_drills(struct trouble_list *l)
{
	size_t kept = 0;

	for (size_t i = 0; i < l->n; i++)
		if (!l->v[i].object_kind || !store_is_drill(l->api->store, l->v[i].object_kind, l->v[i].object))
			l->v[kept++] = l->v[i];
	l->n = kept;
}

void troubles_refresh(struct api *api, struct store_alert *alerts, size_t n)
{
	struct trouble *v = NULL;
	size_t found = n > 0 ? troubles_find(api, true, &v) : 0;

	for (struct store_alert *a = alerts; a < alerts + n; a++) {
		const struct trouble *t = v;

		while (t < v + found && strcmp(t->key, a->key) != 0)
			t++;
		if (t < v + found && !t->begins)
			text_shorten(a->text, sizeof a->text, t->text);
	}
	free(v);
}
